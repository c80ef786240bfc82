//! Explains why nodes ended or do not answer: with their logs, and with the step at which they wait.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Instant;

use nix::sys::signal::Signal;

use crate::cluster::log_marks::LogMarks;
use crate::cluster::log_search::{self, Log, Question, Reach, Span};
use crate::cluster::programs::End;
use crate::cluster::{Crash, Diagnosis};
use crate::network::addresses::NodeId;
use crate::store::cause::{Cause, Kind, LogLine, Sign};
use crate::util::sync::lock;

pub(super) fn length(log: &Path) -> u64 {
    std::fs::metadata(log).map_or(0, |file| file.len())
}

impl Diagnosis<'_> {
    /// Returns the path of the log of the node's program under test.
    pub fn log(self, node: NodeId) -> PathBuf {
        self.log_of(node, self.tested(node))
    }

    fn tested(&self, node: NodeId) -> Option<&str> {
        let tested = self.0.programs[&node]
            .iter()
            .find(|program| program.is_tested);
        tested.and_then(|program| program.name.as_deref())
    }

    pub(super) fn log_of(self, node: NodeId, program: Option<&str>) -> PathBuf {
        let log = self.0.addresses.log(node);
        program.map_or(log.clone(), |name| {
            log.with_extension(format!("{name}.log"))
        })
    }

    /// Notes that a program starts now. Older lines of its log explain nothing that follows.
    pub(super) fn mark_start(self, node: NodeId, program: Option<&str>) {
        let log = self.log_of(node, program);
        let marks = LogMarks::starting_at(length(&log));
        let mut all = lock(&self.0.log_marks);
        all.entry(node).or_default().insert(log, marks);
    }

    /// Notes the end of a probe of the node.
    pub(super) fn mark_probe(self, node: NodeId, has_answered: bool) {
        for (log, marks) in lock(&self.0.log_marks).entry(node).or_default() {
            marks.probed(Instant::now(), length(log), has_answered);
        }
    }

    /// Returns what a program has printed since its last start.
    pub(super) fn span(self, node: NodeId, program: Option<&str>) -> Span {
        let (all, log) = (lock(&self.0.log_marks), self.log_of(node, program));
        let marks = all.get(&node).and_then(|marks| marks.get(&log));
        marks.map_or_else(Span::default, |marks| {
            marks.span(Instant::now(), length(&log))
        })
    }

    /// Returns the log of the program that has crashed, or else of that under test. Also returns its last
    /// lines since its last start.
    pub fn last_lines(self, node: NodeId, most: usize) -> (PathBuf, Vec<String>) {
        let crash = self.lasting_crash(node);
        let program = crash.as_ref().map_or(self.tested(node), Crash::program);
        let log = self.log_of(node, program);
        let lines = log_search::last_lines(&log, self.span(node, program), most);
        (log, lines)
    }

    /// Returns true if a program of the node has asked for a restart in its log, since its last start.
    pub fn needs_restart(self, node: NodeId) -> bool {
        let patterns = self.0.deployment.log_patterns().needs_restart;

        self.0.programs[&node].iter().any(|program| {
            let name = program.name.as_deref();
            log_search::has_line(&self.log_of(node, name), self.span(node, name), &patterns)
        })
    }

    /// Returns the names of the clues that any node has logged, also before its last start.
    pub fn clues(self) -> BTreeSet<String> {
        let logs: Vec<PathBuf> = lock(&self.0.log_marks)
            .values()
            .flat_map(|marks| marks.keys().cloned())
            .collect();

        let mut clues = self.0.deployment.log_patterns().clues;
        clues.retain(|_, pattern| {
            logs.iter().any(|log| {
                self.own_parts(log).into_iter().any(|part| {
                    let span = Span {
                        begin: part.start,
                        end: part.end,
                        ..Span::default()
                    };
                    log_search::has_line(log, span, std::slice::from_ref(pattern))
                })
            })
        });
        clues.into_keys().collect()
    }

    fn search(self, path: &Path, span: Span, question: Question, reach: Reach) -> Option<LogLine> {
        let log = Log {
            folder: self.0.addresses.folder(),
            path,
            patterns: &self.0.deployment.log_patterns(),
        };
        log_search::search(log, span, question, reach)
    }

    /// Returns the line of a span that explains an end.
    pub(super) fn why_ended(
        self,
        node: NodeId,
        end: &End,
        span: Span,
        reach: Reach,
    ) -> Option<LogLine> {
        let log = self.log_of(node, end.program.name.as_deref());
        self.why_ended_in(&log, end, span, reach)
    }

    /// Does the same for any log in the run's directory.
    pub(super) fn why_ended_in(
        self,
        log: &Path,
        end: &End,
        span: Span,
        reach: Reach,
    ) -> Option<LogLine> {
        // A program has no last words for SIGKILL, and a clean end needs none.
        let least = match end.exit.signal() {
            Some(signal) if signal == Signal::SIGKILL as i32 => Sign::Fatal,
            None if end.exit.status.success() => Sign::Error,
            _ => Sign::LastLine,
        };
        // A program sends SIGABRT to itself, after it has said why.
        let question = match end.exit.signal() {
            Some(signal) if signal != Signal::SIGABRT as i32 => Question::Signal,
            _ => Question::End,
        };
        let line = self.search(log, span, question, reach);
        line.filter(|line| line.sign >= least)
    }

    /// Returns the gravest line of all programs of a node that runs but does not work.
    fn why_silent(self, node: NodeId) -> Option<LogLine> {
        let lines = self.0.programs[&node].iter().filter_map(|program| {
            let name = program.name.as_deref();
            let (log, span) = (self.log_of(node, name), self.span(node, name));
            let line = self.search(&log, span, Question::Silence, Reach::Full)?;
            Some((line, program.is_tested))
        });
        let gravest = lines.max_by_key(|(line, is_tested)| (line.sign, *is_tested));
        gravest.map(|(line, _)| line)
    }

    /// Describes how the node has just ended: `exited with 2: panic: no log`.
    pub(super) fn describe_end(self, node: NodeId, end: &End) -> String {
        let span = self.span(node, end.program.name.as_deref());
        match self.why_ended(node, end, span, Reach::Quick) {
            Some(line) => format!("{}: {}", end.status_only(), line.text),
            None => end.status_only(),
        }
    }

    /// Returns the nodes that have not answered since a moment, each with the step at which it waits.
    pub async fn waits(self, since: Instant) -> Vec<(NodeId, String)> {
        let answered = self.0.members().statuses_since(since);
        let mut waits = Vec::new();
        for node in self.0.nodes() {
            if !self.0.processes().has_completed(node)
                && !answered.iter().any(|(known, _)| *known == node)
            {
                waits.push((node, self.0.deployment.waits_for(node).await));
            }
        }
        waits
    }

    /// Explains why the cluster has not become ready since a moment. Each node that has not answered
    /// gets a cause, and so does each other one whose log has a grave line.
    pub async fn why_not_ready(self, kind: Kind, since: Instant) -> Vec<Cause> {
        let (waits, time_ns) = (self.waits(since).await, self.0.now_ns());
        let mut causes = Vec::new();
        for node in self.0.nodes() {
            self.0.processes().look_after(node);
            if let Some(crash) = self.lasting_crash(node) {
                causes.push(self.cause_of(&crash, kind));
                continue;
            }
            let waits_for = waits.iter().find(|(silent, _)| *silent == node);
            // Nodes that work complain about those that do not.
            let least = match (waits_for, waits.is_empty()) {
                (Some(_), _) => Sign::Complaint,
                (None, true) => Sign::Error,
                (None, false) => Sign::Fatal,
            };
            let is_telling =
                |sign: Sign| sign >= least || sign == Sign::Warning && least < Sign::Fatal;
            let line = self.why_silent(node).filter(|line| is_telling(line.sign));
            if waits_for.is_some() || line.is_some() {
                causes.push(Cause {
                    kind,
                    node: node.to_string(),
                    time_ns,
                    exit: None,
                    end: None,
                    waits_for: waits_for.map(|(_, step)| step.clone()),
                    line,
                });
            }
        }
        causes.sort_by_key(|cause| {
            let sign = cause.line.as_ref().map(|line| line.sign);
            std::cmp::Reverse((cause.exit.is_some(), sign))
        });
        causes
    }
}

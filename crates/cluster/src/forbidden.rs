//! Collects the lines of all nodes' logs and of the commands' output that fail a run by themselves.

use crate::Diagnosis;
use crate::log_search::{self, Log, Place};
use crate::programs::End;
use records::cause::{Cause, Kind, LogLine, Sign, Site};
use records::logs;
use records::node::NodeId;
use util::clock::nanos;

/// ThreadSanitizer and Go's race detector turn the code of a clean exit into this one, if they have reported anything.
const RACED: i32 = 66;

impl Diagnosis<'_> {
    /// Returns the reports of sanitizers and the lines of `[log] never`, also those before a node's last start.
    pub fn forbidden_lines(self) -> Vec<Cause> {
        let patterns = &self.0.profile().log_patterns;
        let folder = self.0.addresses.folder();

        let mut causes: Vec<Cause> = Vec::new();
        for file in logs::Log::all(folder) {
            let owner = file.source.owner();
            let owner = owner.strip_prefix("hooks-").unwrap_or(owner);
            let mut nodes = self.0.programs.keys();
            let Some(&node) = nodes.find(|node| node.to_string() == owner) else {
                continue;
            };

            let log = Log {
                folder,
                path: &file.path,
                patterns,
                has_client: false,
            };
            let cause = |(line, place): (LogLine, Place)| Cause {
                kind: Kind::ForbiddenLine,
                node: node.to_string(),
                time_ns: file.time_ns(line.offset).unwrap_or(self.0.now_ns()),
                exit: None,
                end: None,
                waits_for: None,
                line: Some(line),
                former: None,
                probed: None,
                site: self.site(node, place),
            };
            causes.extend(
                log_search::forbidden_lines(log, &self.own_parts(&file.path))
                    .into_iter()
                    .map(cause),
            );
        }

        self.add_reports_of_commands(&mut causes);
        causes
    }

    /// Adds what commands have printed or died of, unless `causes` has that already.
    pub fn add_reports_of_commands(self, causes: &mut Vec<Cause>) {
        for report in self.0.addresses.tools().reports() {
            let is_added =
                |line: &LogLine| line.log == report.line.log && line.offset == report.line.offset;
            if causes.iter().flat_map(|cause| &cause.line).any(is_added) {
                continue;
            }

            let time_ns = nanos(report.began.saturating_duration_since(self.0.began()));
            let node = (report.node).map_or(logs::NO_NODE.into(), |node| node.to_string());

            // A server often logs the error that it sends. Only the command's copy names the command.
            let is_same = |line: &LogLine| {
                line.log != report.line.log
                    && line.sign == Sign::Pattern
                    && report.line.text.contains(&line.message)
            };
            let is_copy = |cause: &mut Cause| {
                cause.node == node
                    && cause.time_ns >= time_ns
                    && cause.line.as_ref().is_some_and(is_same)
            };
            let copy = causes
                .extract_if(.., is_copy)
                .next()
                .and_then(|cause| cause.line);

            let mut line = report.line;
            line.message = copy.map_or(line.message, |logged| logged.message);
            causes.push(Cause {
                kind: Kind::ForbiddenLine,
                node,
                time_ns,
                exit: None,
                end: None,
                waits_for: None,
                line: Some(line),
                former: None,
                probed: None,
                site: Site {
                    functions: report.place.functions,
                    source: None,
                    is_uncertain: report.place.is_uncertain,
                },
            });
        }

        causes.sort_by_key(|cause| cause.time_ns);
    }

    /// Returns true if an exit code only repeats that the log has a race, which fails the run anyway.
    pub(super) fn only_recalls_race(self, node: NodeId, end: &End) -> bool {
        if end.exit.code() != Some(RACED) {
            return false;
        }

        let program = end.program.name.as_deref();
        let span = self.span(node, program);
        let log = Log {
            folder: self.0.addresses.folder(),
            path: &self.log_of(node, program),
            patterns: &self.0.profile().log_patterns,
            has_client: false,
        };
        let lines = log_search::forbidden_lines(log, std::slice::from_ref(&(span.begin..span.end)));
        lines.iter().any(|(line, _)| line.sign == Sign::Panic)
    }
}

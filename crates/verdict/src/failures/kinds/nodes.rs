//! The failures of nodes: crashes, forbidden lines in their logs, and a failed recovery.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use super::in_place;
use crate::failures::evidence::{Evidence, FailedRecovery, NodeFailure};
use crate::failures::last_answers::LastAnswers;
use crate::failures::{CheckFailure, Class, Interval, Records, Symptom, wording};
use records::result::failure::LONGEST_LINE;
use records::result::failure::keys::{obstacle_key, with_cause};
use records::result::failure::wording::Host;
use records::run::cause::{Cause, End, LogLine, Obstacle, Sign, Status, Unrecovered};
use records::run::observation;

impl CheckFailure {
    /// Describes why a node ended or did not recover. `None` if the node still runs, and has logged no error.
    pub fn of_node(cause: &Cause, run: Records<'_>) -> Option<CheckFailure> {
        let host = run.host();
        let end = cause.end.as_ref();
        let symptom = placed_symptom(end, cause.line.as_ref(), &cause.site.functions, host)?;

        // The last line of a program that a signal has ended is chance, so it is neither shown nor matched.
        let reason = cause.line.as_ref().filter(|line| is_reason(line, end));
        let has_exited = end.is_some_and(|end| matches!(end.status, Status::Code(_)));
        let quoted = reason.or(cause.line.as_ref().filter(|_| has_exited));
        let name = name_of(cause, quoted, host)?;

        let node = NodeFailure {
            cause: cause.clone(),
            lines: quoted.map_or(Vec::new(), |line| quoted_and_raw(line, run.directory)),
            last_line: quoted.filter(|_| reason.is_none()).cloned(),
        };
        let failure = CheckFailure {
            evidence: Evidence::Node(Box::new(node)),
            ..CheckFailure::new(symptom, &name, &cause.to_string())
        };
        Some(failure.seen(Some(cause.node.clone()), Some(cause.time_ns)))
    }

    /// Describes a line that fails a run although its node went on. `None` if the line is not even an error.
    pub(crate) fn forbidden_line(cause: &Cause, run: Records<'_>) -> Option<CheckFailure> {
        let mut failure = CheckFailure::of_node(cause, run)?;
        failure.symptom.class = Class::Logged;

        Some(failure)
    }

    /// Describes a failed recovery: by the errors in the logs, or else by the state of the cluster.
    pub(crate) fn failed_recovery(
        causes: &[Cause],
        summary: &str,
        answers: &LastAnswers,
        run: Records<'_>,
    ) -> Vec<CheckFailure> {
        let explained = causes
            .iter()
            .filter_map(|cause| CheckFailure::of_node(cause, run));
        let mut failures: Vec<CheckFailure> = explained.collect();

        if failures.is_empty() {
            for obstacle in obstacles(run) {
                let key = obstacle_key(&obstacle, run.host());
                let failure = CheckFailure::summarized(Class::NoRecovery, &key, summary);
                failures.push(failure.seen(obstacle.node, None));
            }
        }

        for failure in &mut failures {
            failure.date_recovery(causes, answers, run);
        }
        failures
    }

    /// Lets a failed recovery begin at the last answer of a silent node. If all nodes answer, it begins at the last heal.
    fn date_recovery(&mut self, causes: &[Cause], answers: &LastAnswers, run: Records<'_>) {
        let failed = self.nodes.first();
        let all_silent = run.ending.map_or(&[][..], |ending| &ending.silent);
        let silent = failed
            .into_iter()
            .chain(all_silent)
            .find(|node| all_silent.contains(node) && answers.stayed_silent(node));

        let healed_ns = run.ending.map(|ending| ending.main_phase_ended_ns);
        // Without a cause, only the last probe shows until when Ordeal has waited.
        let of_causes_ns = causes.iter().map(|cause| cause.time_ns).max();
        let given_up_ns =
            of_causes_ns.or_else(|| run.observations.last().map(observation::time_ns));
        self.time = Interval {
            shown_ns: silent.map_or(healed_ns, |node| answers.last_ns(node)),
            certain_ns: given_up_ns.max(healed_ns),
        };

        let telling = causes
            .iter()
            .filter(|cause| cause.line.is_some() && silent.is_none_or(|node| cause.node == *node))
            .min_by_key(|cause| Some(&cause.node) != failed);
        self.evidence = Evidence::Recovery(Box::new(FailedRecovery {
            node: self.node_failure().cloned(),
            silent: silent.cloned(),
            line: telling.and_then(|cause| cause.line.clone()),
        }));
    }
}

/// Returns what kept the cluster from recovering. That is never nothing, because a failed recovery must give a failure.
fn obstacles(run: Records<'_>) -> Vec<Obstacle> {
    match run.ending {
        Some(ending) if !ending.obstacles.is_empty() => ending.obstacles.clone(),
        _ => vec![Obstacle {
            state: Unrecovered::Behind,
            node: None,
            error: None,
        }],
    }
}

/// Returns the name of a node's failure: the line without its data, or else the exit status.
fn name_of(cause: &Cause, line: Option<&LogLine>, host: Host<'_>) -> Option<String> {
    let of_line = line.map(|line| wording::normalized(&line.message, host));
    of_line.or(cause.exit.clone())
}

/// Returns the symptom of a node with its place: these `functions`, or else those in the trace of its line.
fn placed_symptom(
    end: Option<&End>,
    line: Option<&LogLine>,
    functions: &[String],
    host: Host<'_>,
) -> Option<Symptom> {
    let traced = line.map_or(&[][..], |line| &line.place);
    let reason = line.filter(|line| is_reason(line, end)).map(|line| {
        let key = wording::key_of_cause(&line.message, !traced.is_empty(), host);
        (line.sign, key)
    });
    let mut symptom = node_symptom(end, reason)?;

    let place = if functions.is_empty() {
        traced
    } else {
        functions
    };
    if !place.is_empty() {
        symptom.key += &in_place(place);
    }
    Some(symptom)
}

/// Returns true if a line says why a node has ended, or why it does not work.
fn is_reason(line: &LogLine, end: Option<&End>) -> bool {
    // A program that exits says why in its last line. Any other was in the middle of something, which is chance.
    let has_exited = end
        .is_some_and(|end| matches!(end.status, Status::Code(_)) && end.status.signal().is_none());

    line.sign >= Sign::Error || has_exited && line.sign >= Sign::LastLine
}

/// Returns the symptom of a node that has ended or does not work. `reason` has the sign and the key of its line.
fn node_symptom(end: Option<&End>, reason: Option<(Sign, String)>) -> Option<Symptom> {
    Some(match (end, reason) {
        (Some(end), None) => Symptom::new(Class::Crash, end.to_string()),
        (Some(end), Some((Sign::LastLine, key))) => {
            Symptom::new(Class::Crash, with_cause(&end.to_string(), &key))
        }
        (Some(_), Some((_, key))) => Symptom::new(Class::Crash, key),
        (None, Some((sign, key))) if sign >= Sign::Fatal => Symptom::new(Class::Stuck, key),
        (None, Some((_, key))) => Symptom::new(Class::NoRecovery, key),
        (None, None) => return None,
    })
}

/// Returns the quote of a line, and the line as the log has it, unless that is the same or the log is gone.
fn quoted_and_raw(line: &LogLine, directory: &Path) -> Vec<String> {
    let mut bytes = [0; LONGEST_LINE];
    let length =
        File::open(directory.join(&line.log)).and_then(|log| log.read_at(&mut bytes, line.offset));
    let text = String::from_utf8_lossy(&bytes[..length.unwrap_or(0)]);
    let raw = text.lines().next().filter(|raw| *raw != line.text);

    [line.text.as_str()]
        .into_iter()
        .chain(raw)
        .map(String::from)
        .collect()
}

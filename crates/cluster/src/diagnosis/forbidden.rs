//! Collects the lines of all nodes' logs and of the commands' output that fail a run by themselves, and the fatal lines that only get a remark.

use std::ops::Range;

use crate::Diagnosis;
use crate::nodes::programs::End;
use log_search::{Log, Place};
use records::faults;
use records::node::NodeId;
use records::run::cause::{Cause, Kind, LogLine, Sign, Site};
use records::run::run_end::FatalLine;
use records::run::{load, logs};
use stdx::clock::nanos;

/// ThreadSanitizer and Go's race detector turn the code of a clean exit into this one, if they have reported anything.
const RACED: i32 = 66;

impl Diagnosis<'_> {
    /// Returns the reports of sanitizers and the lines of `[log] never`, also those before a node's last start.
    pub fn forbidden_lines(self) -> Vec<Cause> {
        let patterns = &self.0.profile().log_patterns;
        let folder = self.0.addresses.folder();

        // Without these files, no line gets the excuse of damage either.
        let injections = load::injections(folder).unwrap_or_default();
        let has_damage = injections
            .iter()
            .any(|injection| faults::may_have_damaged(injection, None));
        let observations = has_damage.then(|| load::observations(folder).ok());
        let observations = observations.flatten().unwrap_or_default();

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
                site: self.site(node, place),
            };

            // A search keeps only the first line of each kind. One that damage excuses must not hide the same line later.
            let damaged = faults::damaged_files(&node.to_string(), &injections, &observations);
            let moments_ns = damaged
                .iter()
                .flat_map(|file| [file.time_ns.start, file.time_ns.end]);
            let cuts: Vec<u64> = moments_ns
                .map(|time_ns| length_at(&file, time_ns))
                .collect();

            for parts in alternate(&self.own_parts(&file.path), cuts) {
                causes.extend(
                    log_search::forbidden_lines(log, &parts)
                        .into_iter()
                        .map(cause),
                );
            }
        }

        self.add_reports_of_commands(&mut causes);
        causes
    }

    /// Returns the distinct lines that nodes have logged at the level fatal or critical.
    pub fn fatal_lines(self) -> Vec<FatalLine> {
        log_search::fatal_lines(self.0.addresses.folder(), &self.0.profile().log_patterns)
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
    pub(crate) fn only_recalls_race(self, node: NodeId, end: &End) -> bool {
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

/// Returns the length of a log just before a moment.
fn length_at(log: &logs::Log, time_ns: u64) -> u64 {
    let earlier = log.stamps().take_while(|stamp| stamp.time_ns < time_ns);
    earlier.last().map_or(0, |stamp| stamp.bytes)
}

/// Cuts the parts of a log at some offsets. Returns the pieces that follow an even number of cuts, and the others.
fn alternate(parts: &[Range<u64>], mut cuts: Vec<u64>) -> [Vec<Range<u64>>; 2] {
    cuts.extend([0, u64::MAX]);
    cuts.sort_unstable();

    let mut pieces = [Vec::new(), Vec::new()];
    for (number, between) in cuts.windows(2).enumerate() {
        let clipped = parts
            .iter()
            .map(|part| part.start.max(between[0])..part.end.min(between[1]));
        pieces[number % 2].extend(clipped.filter(|piece| !piece.is_empty()));
    }
    pieces
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_node_printed_during_damage_is_searched_apart() {
        let [healthy, damaged] = alternate(&[0..40, 50..100], vec![30, 60, 80, 90]);

        assert_eq!(healthy, [0..30, 60..80, 90..100]);
        assert_eq!(damaged, [30..40, 50..60, 80..90]);
    }
}

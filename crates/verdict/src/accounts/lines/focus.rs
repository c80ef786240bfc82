//! The times and nodes that explain a detection, and the lines of a log that stand out in them.

use std::cmp::Reverse;
use std::collections::HashSet;
use std::ops::RangeInclusive;

use crate::accounts::lines::line::{self, Severity};
use crate::accounts::mention::Mention;
use crate::accounts::{Run, focus, losses};
use crate::metrics::fault_windows::Window;
use records::result::account::Kind;
use records::result::failure::Detection;

pub const SECOND: u64 = 1_000_000_000;

/// Times and nodes that explain a detection.
pub struct Focus {
    /// Key moments, the most important first.
    pub moments: Vec<u64>,
    periods: Vec<RangeInclusive<u64>>,
    pub nodes: Vec<String>,
    /// Names of the files that power losses changed.
    files: Vec<String>,
}

impl Focus {
    /// Returns the focus of a detection. `None` if its time is unknown.
    pub fn on(run: &Run, detection: &Detection) -> Option<Focus> {
        let at_ns = detection.at_ns?;
        let began_ns = detection.began_ns()?;
        let fault = detection.fault();
        let first_ns = detection
            .proof
            .as_ref()
            .map_or(at_ns, |violation| focus::first_ns(violation, at_ns));
        let good_ns = detection.interval_ns.map(|[from_ns, _]| from_ns);
        let linked_ns = detection.blame.linked().first().map(|first| first.from_ns);
        let from_ns = linked_ns
            .or(good_ns)
            .unwrap_or(0)
            .min(first_ns)
            .min(began_ns);

        let periods = match (&detection.kind, fault) {
            (Kind::FailedStart, _) => vec![0..=u64::MAX],
            // A node that an earlier fault broke can go on answering for a while.
            (Kind::NoRecovery, _) => {
                let hits = |window: &Window<'_>| {
                    detection
                        .node_id
                        .iter()
                        .any(|node| window.injection.targets.contains(node))
                };
                let windows = Window::all(&run.in_force, u64::MAX);
                let hit = windows
                    .iter()
                    .rfind(|window| window.from_ns <= at_ns && hits(window));
                vec![hit.map_or(from_ns, |hit| hit.from_ns.min(from_ns))..=u64::MAX]
            }
            (Kind::Other, _) => vec![from_ns..=detection.certain_ns.unwrap_or(at_ns)],
            // Nodes roll writes back when they meet again, long before a final read shows it.
            (_, Some(fault)) if detection.lost_write().is_some() => {
                let met_ns = fault
                    .to_ns
                    .unwrap_or(u64::MAX)
                    .max(began_ns)
                    .saturating_add(5 * SECOND);
                let shown = at_ns.saturating_sub(SECOND / 4)..=at_ns + SECOND / 4;
                vec![fault.from_ns.min(began_ns)..=met_ns, shown]
            }
            _ => vec![from_ns..=detection.certain_ns.unwrap_or(at_ns).max(at_ns) + SECOND / 4],
        };

        let mut moments = vec![at_ns, began_ns];
        moments.dedup();
        let suspects = losses::suspects(run, detection);
        let changes = suspects.iter().flat_map(|loss| &loss.changes);
        Some(Focus {
            moments,
            periods,
            nodes: [&detection.holder_id, &detection.node_id]
                .into_iter()
                .flatten()
                .cloned()
                .collect(),
            files: changes
                .flat_map(losses::file_names)
                .map(String::from)
                .collect(),
        })
    }

    /// Returns a focus on the interval of a detection alone. The harness may see a line a little after it was written.
    pub(super) fn on_interval(detection: &Detection) -> Option<Focus> {
        let [from_ns, to_ns] = detection.interval_ns?;

        Some(Focus {
            moments: Vec::new(),
            periods: vec![from_ns..=to_ns.saturating_add(SECOND / 4)],
            nodes: Vec::new(),
            files: Vec::new(),
        })
    }

    pub fn includes(&self, time_ns: u64) -> bool {
        self.periods.iter().any(|period| period.contains(&time_ns))
    }

    pub fn distance(&self, time_ns: u64) -> u64 {
        let distances = self.moments.iter().map(|moment| moment.abs_diff(time_ns));
        distances.min().unwrap_or(0)
    }
}

/// Returns the severities and positions of the striking lines in the focus, the most striking first, and only the
/// first line of each message.
pub fn striking(lines: &[(u64, &str)], focus: &Focus) -> impl Iterator<Item = (Severity, usize)> {
    let (mut before, mut within) = (HashSet::new(), HashSet::new());
    let mut found = Vec::new();
    for (at, (time_ns, text)) in lines.iter().enumerate() {
        if focus.periods.iter().all(|period| time_ns > period.end()) {
            break;
        }
        let shape = line::shape(text);
        if !focus.includes(*time_ns) {
            before.insert(shape);
        } else if within.insert(shape) {
            let mut mentions = focus.files.iter().map(|file| Mention::of(file, text));
            let severity = match mentions.any(|mention| mention == Some(Mention::File)) {
                true => Severity::Fatal,
                false => Severity::of(text),
            };
            // A warning that the database prints at every start explains nothing.
            let is_new = !before.contains(&shape);
            if is_new || severity == Severity::Fatal {
                found.push((Reverse((is_new, severity)), at));
            }
        }
    }
    found.sort_unstable();
    found
        .into_iter()
        .map(|(Reverse((_, severity)), at)| (severity, at))
}

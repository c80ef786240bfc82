//! The few rows that a reader sees first: what happened from the fault to the first incident.
//!
//! A database can log a thousand lines in that time. The digest has the line that explains a
//! crash, the lines next to each key moment, and messages that are alarming or new in their log.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashSet};
use std::ops::RangeInclusive;

use crate::metrics::fault_windows::Window;
use crate::report::account::incidents::Found;
use crate::report::account::losses;
use crate::report::data::Data;
use crate::report::timeline::events::Event;
use crate::report::timeline::excerpt::Excerpt;
use crate::report::timeline::line::{self, Tone};
use crate::report::{Run, focus};
use crate::store::account::Kind;
use crate::store::logs::Log;

const SECOND: u64 = 1_000_000_000;
/// Most rows of faults, processes and leaders.
const EVENTS: usize = 24;
/// Lines of each log before and after a key moment.
const NEXT_TO: (usize, usize) = (2, 1);
/// Most striking lines of the log of a node that the incident concerns, and of another log.
const STRIKING: (usize, usize) = (10, 3);

/// Row of the digest.
pub enum Row<'a> {
    /// Event of the harness.
    Event(&'a Event),
    /// Line of a log.
    Line {
        /// Its time.
        time_ns: u64,
        /// Its log.
        log: &'a Log,
        /// Its text.
        text: &'a str,
        /// True if it explains an incident.
        is_cause: bool,
    },
}

impl Row<'_> {
    /// Returns its time, in nanoseconds since the run began.
    pub fn time_ns(&self) -> u64 {
        match self {
            Row::Event(Event { time_ns, .. }) | Row::Line { time_ns, .. } => *time_ns,
        }
    }
}

/// Times and nodes that explain an incident.
pub struct Focus {
    /// Key moments, the most important first.
    pub moments: Vec<u64>,
    periods: Vec<RangeInclusive<u64>>,
    nodes: Vec<String>,
    /// Names of the files that power losses changed.
    files: Vec<String>,
}

impl Focus {
    /// Returns the focus of an incident. `None` if its time is unknown.
    pub fn on(run: &Run, found: &Found<'_>) -> Option<Focus> {
        let incident = &found.incident;
        let (at_ns, began_ns) = (incident.at_ns?, incident.began_ns()?);
        let fault = incident.fault();
        let first_ns =
            (found.violation).map_or(at_ns, |violation| focus::first_ns(violation, at_ns));
        let from_ns = fault
            .map_or(0, |fault| fault.from_ns)
            .min(first_ns)
            .min(began_ns);

        let periods = match (&incident.kind, fault) {
            (Kind::FailedStart, _) => vec![0..=u64::MAX],
            // A node that an earlier fault broke can go on answering for a while.
            (Kind::NoRecovery, _) => {
                let hits = |window: &Window<'_>| {
                    found
                        .node
                        .iter()
                        .any(|node| window.injection.targets.contains(node))
                };
                let windows = Window::all(&run.injections, u64::MAX);
                let hit = windows
                    .iter()
                    .rfind(|window| window.from_ns <= at_ns && hits(window));
                vec![hit.map_or(from_ns, |hit| hit.from_ns.min(from_ns))..=u64::MAX]
            }
            (Kind::Other, _) => vec![from_ns..=incident.certain_ns.unwrap_or(at_ns)],
            // Nodes roll writes back when they meet again, long before a final read shows it.
            (_, Some(fault)) if incident.lost_write().is_some() => {
                let met_ns = fault
                    .to_ns
                    .unwrap_or(u64::MAX)
                    .max(began_ns)
                    .saturating_add(5 * SECOND);
                let shown = at_ns.saturating_sub(SECOND / 4)..=at_ns + SECOND / 4;
                vec![fault.from_ns.min(began_ns)..=met_ns, shown]
            }
            _ => vec![from_ns..=at_ns + SECOND / 4],
        };

        let mut moments = vec![at_ns, began_ns];
        moments.dedup();
        let suspects = losses::suspects(run, found);
        let changes = suspects.iter().flat_map(|loss| &loss.changes);
        Some(Focus {
            moments,
            periods,
            nodes: [&found.holder, &found.node]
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

    fn includes(&self, time_ns: u64) -> bool {
        self.periods.iter().any(|period| period.contains(&time_ns))
    }

    fn distance(&self, time_ns: u64) -> u64 {
        let distances = self.moments.iter().map(|moment| moment.abs_diff(time_ns));
        distances.min().unwrap_or(0)
    }
}

/// Returns the rows in the order of time.
pub fn rows<'a>(
    data: &Data<'_>,
    focus: &Focus,
    events: &'a [Event],
    logs: &'a [(&'a Log, Excerpt)],
) -> Vec<Row<'a>> {
    // Operations of other violations would read as part of this one.
    let is_shown = |event: &&Event| match event.incident {
        Some(number) => number == 0,
        None => focus.includes(event.time_ns),
    };
    let mut shown: Vec<(usize, &Event)> = events.iter().filter(is_shown).enumerate().collect();
    shown.sort_by_key(|(_, event)| (event.incident.is_none(), focus.distance(event.time_ns)));
    shown.truncate(EVENTS);
    shown.sort_by_key(|(at, _)| *at);
    let mut rows = Vec::new();
    for (log, excerpt) in logs {
        let lines: Vec<(u64, &str)> = excerpt.lines().collect();
        let causes = causes(data, log, excerpt);
        let is_concerned = focus.nodes.iter().any(|node| node == log.source.owner());
        let most = if is_concerned { STRIKING.0 } else { STRIKING.1 };
        let mut chosen: BTreeSet<usize> = striking(&lines, focus)
            .take(most)
            .map(|(_, at)| at)
            .collect();
        for moment_ns in &focus.moments {
            let at = lines.partition_point(|(time_ns, _)| time_ns <= moment_ns);
            let near = at.saturating_sub(NEXT_TO.0)..lines.len().min(at + NEXT_TO.1);
            chosen.extend(near.filter(|at| focus.distance(lines[*at].0) <= 5 * SECOND));
        }
        for at in &causes {
            chosen.extend(at.saturating_sub(3)..lines.len().min(at + 3));
        }
        rows.extend(chosen.into_iter().map(|at| Row::Line {
            time_ns: lines[at].0,
            log,
            text: lines[at].1,
            is_cause: causes.contains(&at),
        }));
    }
    rows.extend(shown.into_iter().map(|(_, event)| Row::Event(event)));
    rows.sort_by_key(Row::time_ns);
    rows
}

/// Returns the positions of the lines of a log that explain incidents.
pub fn causes(data: &Data<'_>, log: &Log, excerpt: &Excerpt) -> Vec<usize> {
    let lines = data
        .incidents
        .iter()
        .filter_map(|found| found.incident.line.as_ref());
    let own = lines.filter(|line| line.log == log.name());
    own.filter_map(|line| excerpt.position(line.offset))
        .collect()
}

/// Returns the tones and positions of the striking lines in the focus, the most striking first, and only the
/// first line of each message.
pub fn striking(lines: &[(u64, &str)], focus: &Focus) -> impl Iterator<Item = (Tone, usize)> {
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
            let tone = match focus.files.iter().any(|file| text.contains(file.as_str())) {
                true => Tone::Grave,
                false => Tone::of(text),
            };
            // A warning that the database prints at every start explains nothing.
            let is_new = !before.contains(&shape);
            if is_new || tone == Tone::Grave {
                found.push((Reverse((is_new, tone)), at));
            }
        }
    }
    found.sort_unstable();
    found.into_iter().map(|(Reverse((_, tone)), at)| (tone, at))
}

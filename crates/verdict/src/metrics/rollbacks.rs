//! Log entries that nodes dropped because they conflicted with those of a leader, and whether any
//! had been acknowledged.

use std::collections::{HashMap, HashSet};

use checker::{History, Kind};

use records::run::observation::Observation;

/// Log entries that one node dropped at one time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rollback {
    /// Time at which the harness noticed it, in nanoseconds since the run began.
    pub time_ns: u64,
    /// Name of the node that dropped the entries.
    pub node: String,
    /// Dropped entries, such as `5@3` (index 5, term 3).
    pub entries: Vec<String>,
}

/// Acknowledged write whose log entry a node dropped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Betrayed {
    /// Name of the log entry.
    pub entry: String,
    /// Name of the node that dropped it.
    pub node: String,
    /// Time at which the harness noticed it, in nanoseconds since the run began.
    pub time_ns: u64,
    /// Index of the acknowledgement in the history.
    pub event: u64,
}

/// All rollbacks of a run.
#[derive(Debug, Default)]
pub struct Rollbacks {
    /// Rollbacks in the order in which the harness noticed them.
    pub all: Vec<Rollback>,
    /// Acknowledged writes that were rolled back, each with the first node that dropped it. They may have come back.
    pub betrayed: Vec<Betrayed>,
    /// Number of acknowledged log entries, if any entry was rolled back. If it is 0, the replies name
    /// no entries, and an empty `betrayed` proves nothing.
    pub acknowledged: usize,
    /// True if the nodes log their rollbacks. Otherwise an empty `all` proves nothing.
    pub are_logged: bool,
}

impl Rollbacks {
    /// Finds the rollbacks and compares them with the acknowledgements. O(events + entries).
    pub fn new(history: &History, observations: &[Observation]) -> Rollbacks {
        let dropped = (observations.iter()).filter_map(|observation| match observation {
            Observation::RolledBack { entries, .. } => Some(entries),
            _ => None,
        });
        // The first acknowledgement of each dropped entry.
        let mut acknowledged: HashMap<&str, Option<u64>> = (dropped.flatten())
            .map(|entry| (entry.as_str(), None))
            .collect();
        // The same lines of a log have the changes of roles.
        let mut observed = observations.iter();
        let mut rollbacks = Rollbacks {
            are_logged: observed.any(|seen| {
                matches!(
                    seen,
                    Observation::Transition { .. } | Observation::RolledBack { .. }
                )
            }),
            ..Rollbacks::default()
        };
        if acknowledged.is_empty() {
            return rollbacks;
        }
        let columns = history.columns();
        for event in (0..columns.len()).filter(|event| columns.kind(*event) == Kind::Ok) {
            let Some(entry) = columns.to_entry(event) else {
                continue;
            };
            rollbacks.acknowledged += 1;
            if let Some(first) = acknowledged.get_mut(entry.as_str()) {
                first.get_or_insert(event as u64);
            }
        }
        for observation in observations {
            let Observation::RolledBack {
                time_ns,
                node,
                entries,
            } = observation
            else {
                continue;
            };
            for entry in entries {
                if let Some(Some(event)) = acknowledged.remove(entry.as_str()) {
                    rollbacks.betrayed.push(Betrayed {
                        entry: entry.clone(),
                        node: node.clone(),
                        time_ns: *time_ns,
                        event,
                    });
                }
            }
            rollbacks.all.push(Rollback {
                time_ns: *time_ns,
                node: node.clone(),
                entries: entries.clone(),
            });
        }
        rollbacks
    }

    /// Returns the number of dropped entries. Several nodes may drop one entry, and a node that gets it again may drop it again.
    pub fn entries(&self) -> u64 {
        let all = self.all.iter().flat_map(|rollback| &rollback.entries);
        HashSet::<&String>::from_iter(all).len() as u64
    }
}

/// Splits the name of an entry into index and term.
pub(crate) fn parse_entry(entry: &str) -> Option<(u64, u64)> {
    let (index, term) = entry.split_once('@')?;
    Some((index.parse().ok()?, term.parse().ok()?))
}

/// Joins consecutive entries of one term into ranges: `5@3–9@3, 11@4`.
pub fn ranges(entries: &[String]) -> String {
    let runs = entries.chunk_by(|entry, next| {
        let (index, term) = parse_entry(entry).unwrap_or((0, 0));
        parse_entry(next) == Some((index + 1, term))
    });
    let runs = runs.map(|run| match run {
        [first, .., last] => format!("{first}–{last}"),
        _ => run.concat(),
    });
    Vec::from_iter(runs).join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consecutive_entries_of_a_term_are_drawn_together() {
        let entries =
            |list: &[&str]| -> Vec<String> { list.iter().map(|e| e.to_string()).collect() };
        assert_eq!(
            ranges(&entries(&["5@3", "6@3", "7@3", "8@4"])),
            "5@3–7@3, 8@4"
        );
        assert_eq!(ranges(&entries(&["5@3"])), "5@3");
        assert_eq!(ranges(&entries(&["odd", "5@3"])), "odd, 5@3");
        assert_eq!(ranges(&[]), "");
    }
}

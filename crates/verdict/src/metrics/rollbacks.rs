//! Log entries that nodes dropped because they conflicted with those of a leader, and whether any
//! had been acknowledged.

use std::collections::HashMap;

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
    /// Acknowledged writes that were rolled back. Empty if the database is correct and its
    /// replication mode keeps every acknowledged write.
    pub betrayed: Vec<Betrayed>,
    /// Number of acknowledged log entries, if any entry was rolled back. If it is 0, the replies name
    /// no entries, and an empty `betrayed` proves nothing.
    pub acknowledged: usize,
}

impl Rollbacks {
    /// Finds the rollbacks and compares them with the acknowledgements. O(events + entries).
    pub fn new(history: &History, observations: &[Observation]) -> Rollbacks {
        let dropped = (observations.iter()).filter_map(|observation| match observation {
            Observation::RolledBack { entries, .. } => Some(entries),
            _ => None,
        });
        // The last acknowledgement of each dropped entry.
        let mut acknowledged: HashMap<&str, Option<u64>> = (dropped.flatten())
            .map(|entry| (entry.as_str(), None))
            .collect();
        let mut rollbacks = Rollbacks::default();
        if acknowledged.is_empty() {
            return rollbacks;
        }
        let columns = history.columns();
        for event in (0..columns.len()).filter(|event| columns.kind(*event) == Kind::Ok) {
            let Some(entry) = columns.to_entry(event) else {
                continue;
            };
            rollbacks.acknowledged += 1;
            if let Some(last) = acknowledged.get_mut(entry.as_str()) {
                *last = Some(event as u64);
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
                if let Some(Some(event)) = acknowledged.get(entry.as_str()) {
                    rollbacks.betrayed.push(Betrayed {
                        entry: entry.clone(),
                        node: node.clone(),
                        time_ns: *time_ns,
                        event: *event,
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

    /// Returns the number of dropped entries. An entry that several nodes dropped counts once for
    /// each of them.
    pub fn entries(&self) -> u64 {
        (self.all.iter())
            .map(|rollback| rollback.entries.len() as u64)
            .sum()
    }
}

/// Joins consecutive entries of one term into ranges: `5@3–9@3, 11@4`.
pub fn ranges(entries: &[String]) -> String {
    let parse = |entry: &str| -> Option<(u64, u64)> {
        let (index, term) = entry.split_once('@')?;
        Some((index.parse().ok()?, term.parse().ok()?))
    };
    let mut out: Vec<String> = Vec::new();
    let mut run: Option<(&str, &str, (u64, u64))> = None;
    let mut close = |run: Option<(&str, &str, (u64, u64))>| match run {
        Some((first, last, _)) if first != last => out.push(format!("{first}–{last}")),
        Some((first, ..)) => out.push(first.to_string()),
        None => {}
    };
    for entry in entries {
        let at = parse(entry).unwrap_or((0, 0));
        run = match run {
            Some((first, _, (index, term))) if at == (index + 1, term) => Some((first, entry, at)),
            before => {
                close(before);
                Some((entry, entry, at))
            }
        };
    }
    close(run);
    out.join(", ")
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

//! Looks up every acknowledged log entry in what the
//! nodes have applied at the end of the run.
//!
//! Some databases name their log entries, for example `5@3` for index 5 in term 3. They acknowledge
//! each write with the name of its entry. At the end, each node reports its last applied entry and
//! the first entry of each term.
//!
//! These few names show for every acknowledged entry whether it is still in the log. Terms never
//! decrease along a log, and a name always means the same entry. This also works if a snapshot
//! replaced the start of a log, or if a node lost the end of its log.

use std::collections::HashMap;

use checker::{History, Kind};

use super::{Search, missing};
use crate::checks::Output;
use crate::checks::losses::Losses;
use crate::failures::{CheckFailure, Class};
use crate::metrics::rollbacks::parse_entry;
use records::result::checks::{Facts, Kept};
use records::result::verdict::LostWrite;
use records::run::observation::Observation;
use records::run::run_end::AppliedLog;

/// Applied log of a node, described by its last entry and the first entry of each term.
pub struct Log<'a> {
    node: &'a str,
    last: (u64, u64),
    begins: Vec<(u64, u64)>,
}

impl<'a> Log<'a> {
    fn new(log: &'a AppliedLog) -> Option<Log<'a>> {
        Some(Log {
            node: &log.node,
            last: parse_entry(&log.applied)?,
            begins: log
                .terms
                .iter()
                .map(|entry| parse_entry(entry))
                .collect::<Option<_>>()?,
        })
    }

    /// Returns the longest of these logs. `None` if no node named its entries.
    pub fn longest(logs: &'a [AppliedLog]) -> Option<Log<'a>> {
        let known = logs.iter().filter_map(Log::new);
        known.max_by_key(|log| log.last.0)
    }

    /// Returns whether this log, the longest at the end of the run, has an entry such as `5@3`. `None` if it does
    /// not show that.
    pub fn has(&self, entry: &str) -> Option<bool> {
        match fate(parse_entry(entry)?, self, false) {
            Fate::Kept => Some(true),
            Fate::Lost => Some(false),
            Fate::Undecided => None,
        }
    }

    /// Compares with the newest term of the log, not with the entry that now has this index. That entry may be older,
    /// because a later leader can bring back entries of an earlier leader.
    pub(super) fn has_later_term(&self, entry: &str) -> bool {
        parse_entry(entry).is_none_or(|(_, term)| self.last.1 > term)
    }

    /// Returns the term of entry `index`. `None` if the log ends before it,
    /// or no longer remembers it.
    fn term_at(&self, index: u64) -> Option<u64> {
        let behind = self.begins.partition_point(|(first, _)| *first <= index);
        let (_, term) = self.begins.get(behind.checked_sub(1)?)?;
        (index <= self.last.0).then_some(*term)
    }

    /// Returns the lowest index at which both logs have an entry, but not the same one.
    fn differs_from(&self, other: &Log<'_>) -> Option<u64> {
        let begins = self
            .begins
            .iter()
            .chain(&other.begins)
            .map(|(first, _)| *first);
        let differs = |index: &u64| match (self.term_at(*index), other.term_at(*index)) {
            (Some(a), Some(b)) => a != b,
            _ => false,
        };
        begins.filter(differs).min()
    }
}

/// Result of looking up an acknowledged entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Kept,
    Lost,
    /// The known part of the log does not reach this entry.
    Undecided,
}

/// Looks up an entry, given as index and term, in the longest log. `is_complete` means that every
/// node has applied all entries.
fn fate((index, term): (u64, u64), longest: &Log<'_>, is_complete: bool) -> Fate {
    let (last, newest) = longest.last;
    match longest.term_at(index) {
        Some(now) if now == term => Fate::Kept,
        Some(_) => Fate::Lost,
        // The log no longer remembers entries as old as this one.
        None if index <= last => Fate::Undecided,
        // The entry is beyond the end of the log. It is lost if the log has entries of a later
        // term, or if the log is complete.
        None if newest > term || is_complete => Fate::Lost,
        None => Fate::Undecided,
    }
}

/// Looks up every acknowledged write in the nodes' logs and returns the verdict.
/// `recovered` is true if all nodes had applied all entries at the end.
///
/// Returns `None` if no reply names a log entry, because then there is nothing to look up.
pub(super) fn check(
    history: &History,
    observations: &[Observation],
    losses: Losses<'_>,
    recovered: bool,
) -> Option<Output> {
    let columns = history.columns();
    let acknowledged = || {
        let ok = (0..columns.len()).filter(|event| columns.kind(*event) == Kind::Ok);
        ok.filter_map(|event| Some((event, columns.entry_id(event)?)))
    };
    let count = acknowledged().count();
    if count == 0 {
        return None;
    }
    let only_count = Facts {
        writes: Some(Kept {
            acknowledged: count as u64,
            ..Kept::default()
        }),
        ..Facts::default()
    };

    let known: Vec<Log<'_>> = losses.logs.iter().filter_map(Log::new).collect();
    let Some(longest) = known.iter().max_by_key(|log| log.last.0) else {
        let summary = "no node answered at the end, so its applied entries are unknown";
        return Some(Output::undecided(summary).with_facts(only_count));
    };
    for log in &known {
        if let Some(index) = log.differs_from(longest) {
            let summary = format!(
                "{} and {} have applied different entries at index {index}",
                log.node, longest.node
            );
            let failure = CheckFailure::summarized(Class::Anomaly, "diverged logs", &summary);
            return Some(Output::failed(summary, vec![failure]).with_facts(only_count));
        }
    }
    let mut search = Search {
        acknowledged: count,
        ..Search::default()
    };
    let evidence = Evidence::new(observations);
    for (event, (index, term)) in acknowledged() {
        match fate((index, term), longest, recovered) {
            Fate::Kept => {}
            Fate::Undecided => search.undecided += 1,
            Fate::Lost => search.missing.push(LostWrite {
                led_by: evidence.leader(term),
                dropped_by: evidence.dropped(&format!("{index}@{term}")),
                ..missing(history, event)
            }),
        }
    }
    (search.missing).sort_by(|a, b| (&a.key, a.index).cmp(&(&b.key, b.index)));
    // Transactions that only read are log entries too, so do not call them writes.
    let what = match acknowledged().any(|(event, _)| columns.verb(event) == "txn") {
        true => "transactions",
        false => "writes",
    };
    Some(search.decide(losses, what))
}

/// Leader of each term, and nodes that dropped each entry, as far as the nodes' logs show it.
#[derive(Default)]
struct Evidence<'a> {
    leaders: HashMap<u64, &'a str>,
    dropped: HashMap<&'a str, Vec<(String, u64)>>,
}

impl<'a> Evidence<'a> {
    fn new(observations: &'a [Observation]) -> Evidence<'a> {
        let mut evidence = Evidence::default();
        for observation in observations {
            match observation {
                Observation::Transition {
                    node, role, term, ..
                } if role.leads() => {
                    evidence.leaders.insert(*term, node);
                }
                Observation::RolledBack {
                    time_ns,
                    node,
                    entries,
                } => {
                    for entry in entries {
                        let dropped = evidence.dropped.entry(entry).or_default();
                        dropped.push((node.clone(), *time_ns));
                    }
                }
                _ => {}
            }
        }
        evidence
    }

    fn leader(&self, term: u64) -> Option<String> {
        self.leaders.get(&term).map(ToString::to_string)
    }

    fn dropped(&self, entry: &str) -> Vec<(String, u64)> {
        self.dropped.get(entry).cloned().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use checker::{Event, Process, Valid};
    use serde_json::json;

    use super::*;
    use records::plan::replication::{AckGuarantee, Replication};
    use records::result::excuse::Excuse;

    fn acknowledged(entries: &[&str]) -> History {
        let event = |(number, entry): (usize, &&str)| {
            let event = |kind, entry: Option<&str>| Event {
                key: Some("k1".into()),
                entry: entry.map(Into::into),
                ..Event::new(0, Process::Client(0), kind, "write", json!(number))
            };
            [event(Kind::Invoke, None), event(Kind::Ok, Some(entry))]
        };
        let events = entries.iter().enumerate().flat_map(event);
        let events = events.enumerate().map(|(index, event)| Event {
            index: index as u64,
            ..event
        });
        History::new(events).expect("a history")
    }

    fn promise(mode: Replication, nodes: u16) -> AckGuarantee {
        AckGuarantee {
            mode,
            nodes,
            strict: false,
        }
    }

    fn log(node: &str, applied: &str, terms: &[&str]) -> AppliedLog {
        AppliedLog {
            node: node.into(),
            applied: applied.into(),
            terms: terms.iter().map(ToString::to_string).collect(),
        }
    }

    fn judge(entries: &[&str], mode: Replication, logs: &[AppliedLog]) -> (Valid, Vec<LostWrite>) {
        let history = acknowledged(entries);
        let verdict =
            check(&history, &[], Losses::of(promise(mode, 5), logs), true).expect("entries");
        (verdict.valid(), verdict.lost_writes())
    }

    #[test]
    fn an_entry_is_kept_lost_or_beyond_what_the_log_tells() {
        // The log no longer has entries 1 to 4. Entries 5 to 7 are of term
        // 2, and 8 and 9 of term 4.
        let log = Log {
            node: "n1",
            last: (9, 4),
            begins: vec![(5, 2), (8, 4)],
        };
        for (entry, is_complete, expected) in [
            ((5, 2), false, Fate::Kept),
            ((9, 4), false, Fate::Kept),
            ((8, 2), false, Fate::Lost),
            ((7, 3), false, Fate::Lost),
            ((4, 1), true, Fate::Undecided),
            ((10, 3), false, Fate::Lost),
            ((10, 4), false, Fate::Undecided),
            ((10, 4), true, Fate::Lost),
        ] {
            assert_eq!(fate(entry, &log, is_complete), expected, "{entry:?}");
        }
    }

    #[test]
    fn what_another_terms_entry_replaced_is_lost_and_the_rest_is_kept() {
        let logs = [
            log("n1", "9@4", &["1@1", "6@2", "8@4"]),
            log("n2", "7@2", &["1@1", "6@2"]),
        ];
        let entries = ["5@1", "6@1", "6@2", "8@2", "9@4", "10@3"];
        let (valid, lost) = judge(&entries, Replication::Async, &logs);
        let lost: Vec<Option<&str>> = lost.iter().map(|lost| lost.entry.as_deref()).collect();
        let named = ["6@1", "8@2", "10@3"].map(Some).to_vec();
        assert_eq!((valid, lost), (Valid::Yes, named));
        let (valid, lost) = judge(&entries, Replication::Majority, &logs);
        assert_eq!((valid, lost.len()), (Valid::No, 3));
        assert_eq!(judge(&["5@1"], Replication::Majority, &logs).0, Valid::Yes);
    }

    #[test]
    fn no_mode_may_lose_a_write_without_a_later_leader() {
        let logs = [log("n1", "9@4", &["1@1", "6@4"])];
        assert_eq!(judge(&["10@4"], Replication::Async, &logs).0, Valid::No);
        assert_eq!(judge(&["7@5"], Replication::Async, &logs).0, Valid::No);
        assert_eq!(judge(&["7@3"], Replication::Async, &logs).0, Valid::Yes);
        // The leader of term 6 still had entries of term 2 and brought them back.
        let logs = [log("n1", "90@6", &["1@1", "88@2", "90@6"])];
        assert_eq!(judge(&["89@5"], Replication::Async, &logs).0, Valid::Yes);
    }

    #[test]
    fn semi_sync_may_lose_what_two_of_five_have_and_not_what_two_of_three_have() {
        let logs = [log("n1", "9@4", &["1@1", "6@4"])];
        let of = |nodes| {
            let history = acknowledged(&["7@3"]);
            let promise = promise(Replication::SemiSync, nodes);
            check(&history, &[], Losses::of(promise, &logs), true).map(|output| output.valid())
        };
        assert_eq!((of(5), of(3)), (Some(Valid::Yes), Some(Valid::No)));
    }

    #[test]
    fn nodes_that_applied_different_entries_are_a_violation_in_every_mode() {
        let logs = [
            log("n1", "9@4", &["1@1", "6@4"]),
            log("n2", "8@4", &["1@1", "7@4"]),
        ];
        assert_eq!(judge(&["1@1"], Replication::Async, &logs).0, Valid::No);
    }

    #[test]
    fn what_nobody_can_look_up_is_unknown() {
        assert_eq!(
            judge(&["1@1"], Replication::Majority, &[]).0,
            Valid::Unknown
        );
        let history = acknowledged(&["10@4"]);
        let logs = [log("n1", "9@4", &["1@1", "6@4"])];
        let cut_short = check(
            &history,
            &[],
            Losses::of(promise(Replication::Majority, 5), &logs),
            false,
        );
        assert_eq!(cut_short.map(|output| output.valid()), Some(Valid::Unknown));
        let forgotten = [log("n1", "9@4", &["6@4"])];
        assert_eq!(
            judge(&["2@1"], Replication::Majority, &forgotten).0,
            Valid::Unknown
        );
    }

    #[test]
    fn strict_checks_count_until_leadership_changes() {
        let calm = [log("n1", "9@1", &["1@1"])];
        let changed = [log("n1", "9@2", &["1@1", "5@2"])];
        let excuse = |mode, logs| Losses::of(promise(mode, 5), logs).excuse();
        assert_eq!(excuse(Replication::Async, &calm), None);
        assert!(matches!(
            excuse(Replication::Async, &changed),
            Some(Excuse::LeaderChanged { .. })
        ));
        assert!(matches!(
            excuse(Replication::Async, &[]),
            Some(Excuse::UnknownLeaders { .. })
        ));
        assert_eq!(excuse(Replication::Majority, &changed), None);
        let strict = AckGuarantee {
            strict: true,
            ..promise(Replication::Async, 5)
        };
        assert_eq!(Losses::of(strict, &changed).excuse(), None);
        let logs = [log("n1", "9@4", &["1@1", "6@4"])];
        let kept = check(
            &acknowledged(&["7@3"]),
            &[],
            Losses::of(strict, &logs),
            true,
        )
        .expect("entries");
        assert_eq!(kept.valid(), Valid::No);
        let said = &kept.failures()[0].explanation;
        assert!(said.contains("--strict"), "{said}");
    }
}

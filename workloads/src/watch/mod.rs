//! Workload `watch`: transactions write and delete keys, and some clients watch the changes.
//!
//! Each reply to a transaction names its revision. So it is known which changes a watch must report.
//!
//! If a request for old revisions fails, the watcher searches for the oldest revision that the database still has. So with an action
//! that compacts, some watches begin at exactly the compacted revision. That search takes about 3 s.

mod clients;

use std::collections::{BTreeMap, BTreeSet};

use checker::{AnomalyKind, Checker, Event, History, Involved, Outcome, Valid, Verdict, Violation};
use serde_json::{Value, json};
use smol_str::SmolStr;

use crate::generator::{Generator, Request};
use crate::revisions::Renumbered;
use crate::transactions::Transactions;
use crate::translate::{only, undecided};
use crate::violation::violation;
use crate::{Load, Terms, Workload};
use clients::Clients;

/// Workload in which a watch must report every change once and in order, also if it is resumed at
/// another node.
pub struct Watch;

/// Beginning of the names of the keys that are deleted, too.
///
/// A delete whose reply is lost leaves no trace of its revision, so the check of transactions could not place it. These keys
/// have transactions of their own, which only the watches judge.
const BRIEF: &str = "k-brief-";

/// Beginning of all watched keys.
pub(crate) const PREFIX: &str = "k";

/// Revision of the first change. An empty store has revision 1.
pub(crate) const FIRST: u64 = 2;

/// Returns the revision of the last change in the reply to a watch. `None` if the reply has no change.
pub(crate) fn last_revision(reply: &Event) -> Option<u64> {
    reply.value.as_array()?.last()?[0].as_u64()
}

/// Returns true for a key that the workload deletes, also in a mix.
pub(crate) fn is_brief(key: &str) -> bool {
    key.contains(BRIEF)
}

impl Workload for Watch {
    fn name(&self) -> &'static str {
        "watch"
    }

    fn about(&self) -> &'static str {
        "clients watch the changes that transactions make; each must come once, in order, also after a resume"
    }

    fn verbs(&self) -> &'static [&'static str] {
        &["conditional-txn", "watch"]
    }

    fn generator(&self, settings: &Load) -> Box<dyn Generator> {
        Box::new(Clients::new(settings))
    }

    fn final_reads(&self, settings: &Load) -> Vec<Request> {
        Transactions.final_reads(settings)
    }

    fn checkers_under(&self, _terms: &Terms) -> Vec<Box<dyn Checker>> {
        vec![Box::new(Changes)]
    }
}

/// Checker for watches. It also judges the transactions, as the workload `transactions` does.
struct Changes;

/// A changed key with its new value.
type Changed = (SmolStr, Option<i64>);

/// What the history shows about the changes of each revision.
#[derive(Default)]
struct Truth {
    /// Changes by revision, each with the operation that proves it.
    all: BTreeMap<u64, BTreeMap<Changed, usize>>,
    /// Changes that may have any revision, because the outcome of their transaction is unknown.
    unknown: BTreeSet<Changed>,
}

/// Returns what a step of a transaction changes. `None` for a get.
fn change_of(act: &Value) -> Option<Changed> {
    let key = act[1].as_str().filter(|_| act[0] != "get")?;
    Some((key.into(), act[2].as_i64()))
}

impl Truth {
    fn add_acknowledged(&mut self, operation: usize, acts: &Value, answer: &Value) {
        let Some(revision) = answer[1].as_u64() else {
            return;
        };

        let mut existing = BTreeSet::new();
        for (position, act) in acts.as_array().into_iter().flatten().enumerate() {
            match change_of(act) {
                None if answer[2][position].is_null() => {}
                None => existing.extend(act[1].as_str()),
                // The delete of a missing key changes nothing.
                Some((key, None)) if !existing.contains(key.as_str()) => {
                    self.unknown.insert((key, None));
                }
                Some(change) => {
                    self.all
                        .entry(revision)
                        .or_default()
                        .insert(change, operation);
                }
            }
        }
    }
}

/// Names a change in a sentence.
fn words((key, value): &Changed) -> String {
    match value {
        Some(value) => format!("{value} for {key}"),
        None => format!("the delete of {key}"),
    }
}

/// A successful watch.
struct Seen {
    operation: usize,
    from: u64,
    changes: Vec<(u64, Changed)>,
}

fn read(history: &History) -> (Truth, Vec<Seen>) {
    let (mut truth, mut watches) = (Truth::default(), Vec::new());
    for (number, operation) in history.operations().iter().enumerate() {
        let argument = history.argument(operation).to_value();
        let answer = history.answer(operation).map(|answer| answer.to_value());
        if history.verb(operation) == "watch" {
            let change = |change: &Value| {
                let key = change[1].as_str()?.into();
                Some((change[0].as_u64()?, (key, change[2].as_i64())))
            };
            let changes = answer.as_ref().and_then(|answer| answer.as_array());
            if let (Some(changes), Some(from)) = (changes, argument.as_u64()) {
                watches.push(Seen {
                    operation: number,
                    from,
                    changes: changes.iter().filter_map(change).collect(),
                });
            }
            continue;
        }
        match (operation.outcome, answer) {
            (Outcome::Ok, Some(answer)) => truth.add_acknowledged(number, &argument[1], &answer),
            (Outcome::Info, _) => {
                let acts = argument[1].as_array().into_iter().flatten();
                truth.unknown.extend(acts.filter_map(change_of));
            }
            _ => {}
        }
    }
    for watch in &watches {
        for (revision, change) in &watch.changes {
            let known = truth.all.entry(*revision).or_default();
            if truth.unknown.contains(change) {
                known.entry(change.clone()).or_insert(watch.operation);
            }
        }
    }
    (truth, watches)
}

/// Returns what is wrong with a watch: the anomaly, a sentence, and the operation that contradicts it.
fn wrong(truth: &Truth, watch: &Seen) -> Option<(AnomalyKind, String, Option<usize>)> {
    let mut seen = BTreeSet::new();
    let mut last = watch.from;
    for (revision, change) in &watch.changes {
        let report = format!("It reported {} at revision {revision}", words(change));
        if !seen.insert((*revision, change.clone())) {
            return Some((
                AnomalyKind::RepeatedChange,
                format!("{report} twice."),
                None,
            ));
        }
        if *revision < last {
            let text = format!("{report}, after it had come to revision {last}.");
            return Some((AnomalyKind::ReorderedChange, text, None));
        }
        last = *revision;
        let known = truth.all.get(revision);
        if !known.is_some_and(|known| known.contains_key(change)) {
            let text = format!("{report}, which no transaction wrote there.");
            return Some((AnomalyKind::InventedChange, text, None));
        }
    }
    watch.changes.last()?;

    let mut first_delete = None;
    for (revision, changes) in truth.all.range(watch.from..=last) {
        for (change, proof) in changes {
            if !seen.contains(&(*revision, change.clone())) {
                let text = format!(
                    "It went from revision {} to {last}, but did not report {} at revision {revision}.",
                    watch.from,
                    words(change)
                );
                // A compaction can have this one effect, and its known entry must not excuse other gaps.
                if change.1.is_some() || *revision > watch.from {
                    return Some((AnomalyKind::MissedChange, text, Some(*proof)));
                }
                first_delete.get_or_insert((AnomalyKind::MissedFirstDelete, text, Some(*proof)));
            }
        }
    }
    first_delete
}

impl Checker for Changes {
    fn name(&self) -> &'static str {
        "watch"
    }

    fn check(&self, history: &History) -> Verdict {
        let (truth, watches) = read(history);
        let found = watches.iter().filter_map(|watch| {
            let (anomaly, text, proof) = wrong(&truth, watch)?;
            let numbers = [Some(watch.operation), proof].into_iter().flatten();
            let operations = numbers.map(|number| Involved::new(history, number, true));
            let watcher = Involved::new(history, watch.operation, true);
            let node = watcher.node.unwrap_or_default();
            let text = format!("Client {} watched {node}. {text}", watcher.process);
            Some(violation(None, anomaly, text, operations.collect()))
        });
        let violations: Vec<Violation> = found.collect();
        let reported: usize = watches.iter().map(|watch| watch.changes.len()).sum();
        let (valid, summary) = match (violations.first(), reported) {
            (Some(first), _) => {
                let (wrong, all) = (violations.len(), watches.len());
                let text = format!(
                    "Invalid: {wrong} of {all} watches are wrong ({}).",
                    first.anomaly
                );
                (Valid::No, text)
            }
            (None, 0) => (
                Valid::Unknown,
                "Unknown: no watch reported a change.".into(),
            ),
            _ => (
                Valid::Yes,
                format!(
                    "Valid: {reported} reported changes came once, in order and without a gap."
                ),
            ),
        };
        let watch = Verdict {
            checker: self.name().into(),
            valid,
            summary,
            violations,
            details: json!({ "watches": watches.len(), "changes": reported }),
        };
        let of_lasting_keys = only(history, |number| {
            let asked = history.argument(&history.operations()[number]).to_value();
            !asked[1][0][1].as_str().is_some_and(is_brief)
        });
        let transactions = match of_lasting_keys {
            Ok(history) => Renumbered.check(&history),
            Err(reason) => undecided(self.name(), &reason),
        };
        match transactions.valid > watch.valid {
            true => Verdict {
                checker: watch.checker,
                ..transactions
            },
            false => watch,
        }
    }
}

#[test]
fn a_missed_first_delete_hides_no_other_gap() {
    let mut truth = Truth::default();
    for (revision, value) in [(2, None), (3, Some(3)), (4, Some(4))] {
        let change = ("k0".into(), value);
        truth.all.insert(revision, [(change, 0)].into());
    }

    let watch = Seen {
        operation: 1,
        from: 2,
        changes: vec![(4, ("k0".into(), Some(4)))],
    };
    let anomaly = wrong(&truth, &watch).map(|(anomaly, ..)| anomaly);
    assert_eq!(anomaly, Some(AnomalyKind::MissedChange));
}

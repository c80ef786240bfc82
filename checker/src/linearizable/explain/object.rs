//! Explains why a history of any object but a register is not linearizable.

use smol_str::SmolStr;

use crate::anomaly::AnomalyKind;
use crate::history::{History, Outcome};
use crate::limits::{Limits, Meter};
use crate::linearizable::decide::{Decided, decide};
use crate::linearizable::exact::{Exact, transactions};
use crate::linearizable::explain::proof::calls_contradict;
use crate::linearizable::explain::reason::{Case, Explained, Reason};
use crate::linearizable::explain::{bounded, late};
use crate::linearizable::minimize::object::{Contradiction, reduce};
use crate::linearizable::part::{AT_FIRST, Part};
use crate::linearizable::shortest::{Shortest, shortest};
use crate::linearizable::{LISTED, TELLABLE};
use crate::models::ModelKind;
use crate::models::register::{Key, by_key, ends};
use crate::models::txn::Txn;
use crate::verdict::{Involved, NO_EVENT, Valid, Violation};
use crate::words::{Words, transaction};

/// States that one check of an explanation may reach.
const CHECKED: usize = 20_000;

/// Explains why a part is not linearizable. `found` has the result for the whole part, and `model`
/// creates the model without what it has learned from the part.
pub(crate) fn violation<M: Explained>(
    history: &History,
    (kind, key): (ModelKind, &Key),
    model: &dyn Fn() -> M,
    (part, found): (&Part<M>, &Decided),
    limits: Limits,
    meter: &Meter<'_>,
) -> Violation {
    let (short, limits) = (limits.for_prefix(), limits.explaining());
    let guess = part.event(found.time).unwrap_or_default();
    let shortest = shortest(&ends(history, key), guess, |event| {
        if meter.is_over() {
            return None;
        }
        let known = Part::of(history, key, model(), Some(event)).ok()?;
        match decide(&known.model, &known.calls, short, meter, false).valid {
            Valid::Yes => Some(false),
            Valid::No => Some(true),
            Valid::Unknown => None,
        }
    });
    let again = Part::of(history, key, model(), Some(shortest.event));
    let known = again.as_ref().unwrap_or(part);
    let (essential, anomaly) = contradiction(kind, known, limits, meter);
    let reason = |words: &Words<'_>, listed: &[u32]| {
        M::reason(&Case {
            history,
            words,
            model: &known.model,
            calls: &known.calls,
            listed,
        })
    };
    let calls = known.calls.iter().map(|call| Ended {
        operation: call.operation,
        event: known.event(call.end),
    });
    let explainer = Explainer {
        history,
        kind,
        key: known.key.clone(),
        calls: calls.collect(),
        reason: &reason,
        shortest,
        anomaly,
    };
    let mut violation = explainer.violation(&essential);
    let operations = essential
        .iter()
        .map(|at| known.calls[*at as usize].operation);
    let mut operations: Vec<u32> = operations.collect();
    operations.sort_unstable();
    late::rename(history, part, &operations, &mut violation);
    bounded(violation)
}

/// Finds transactions of the model `txn` that contradict each other, whatever their store held at first.
pub fn violation_from_any_start(history: &History) -> Option<Violation> {
    by_key(history).ok()?.iter().find_map(|key| {
        let part = Part::of(history, key, Txn::default(), None).ok()?;
        let Exact::Wrong { mut calls, name } = transactions::from_any_start(&part.calls)? else {
            return None;
        };
        calls.sort_unstable();
        let all = part.calls.iter().map(|call| Ended {
            operation: call.operation,
            event: part.event(call.end),
        });
        let explainer = Explainer {
            history,
            kind: ModelKind::Txn,
            key: part.key.clone(),
            calls: all.collect(),
            reason: &|_, _| None,
            shortest: Shortest {
                event: history.columns().len() - 1,
                is_exact: false,
            },
            anomaly: name,
        };
        Some(bounded(explainer.violation(&calls)))
    })
}

/// Returns a few calls that contradict each other, and the name of the anomaly.
fn contradiction<M: Explained>(
    kind: ModelKind,
    known: &Part<M>,
    limits: Limits,
    meter: &Meter<'_>,
) -> Contradiction {
    let (model, calls) = (&known.model, &known.calls);
    let found = match model.exact(calls) {
        Exact::Wrong { calls, name } if !meter.is_over() => Some((calls, name)),
        _ => None,
    };
    let name = found
        .as_ref()
        .map_or(AnomalyKind::NotLinearizable, |(_, name)| *name);
    // Two contradicting calls need no reduction, and the explanation needs both.
    let is_pair =
        |pair: &[u32]| pair.len() == 2 && matches!(kind, ModelKind::Txn | ModelKind::Lock);
    if let Some((pair, _)) = found.as_ref().filter(|(pair, _)| is_pair(pair)) {
        let mut pair = pair.clone();
        pair.sort_unstable();
        if calls_contradict(model, calls, &pair, true, CHECKED) != Some(false) {
            return (pair, name);
        }
    }
    // The fast check names only transactions that it needs. A search for fewer would be slow.
    if let Some((few, _)) = found
        .as_ref()
        .filter(|(few, _)| kind == ModelKind::Txn && !is_pair(few))
    {
        let mut few = few.clone();
        few.sort_unstable();
        return (few, name);
    }
    let core = found.as_ref().map(|(core, _)| core.as_slice());
    (reduce(model, calls, core, limits, meter), name)
}

/// The operation of a call, and the event that ended it. A call that never ended has an event after all
/// others.
struct Ended {
    operation: u32,
    event: Option<usize>,
}

/// Writes the explanation. It knows no model, so the compiler builds it only once.
struct Explainer<'a> {
    history: &'a History,
    kind: ModelKind,
    key: Option<SmolStr>,
    calls: Vec<Ended>,
    /// Calls [`Explained::reason`].
    reason: &'a dyn Fn(&Words<'_>, &[u32]) -> Option<Reason>,
    shortest: Shortest,
    anomaly: AnomalyKind,
}

impl Explainer<'_> {
    fn violation(&self, essential: &[u32]) -> Violation {
        let (history, calls) = (self.history, &self.calls);
        let end = self.shortest.event;
        let mut listed: Vec<u32> = essential.to_vec();
        if listed.len() > LISTED {
            // The list is too long to read. Only the call whose end made the violation certain
            // stays. If the prefix is not the shortest one, its last call may be innocent.
            let is_exact = self.shortest.is_exact;
            listed.retain(|at| is_exact && calls[*at as usize].event == Some(end));
        }
        let number = |at: &u32| calls[*at as usize].operation;
        let numbers: Vec<usize> = (listed.iter().map(number))
            .filter(|number| *number != AT_FIRST)
            .map(|number| number as usize)
            .collect();
        let words = Words::new(history, numbers.iter().copied()).until(end);
        // Two contradicting transactions. In every anomaly that `point` describes, the first one
        // wrote.
        let pair = <[usize; 2]>::try_from(numbers.as_slice()).ok();
        let pair = pair.filter(|_| self.kind == ModelKind::Txn);
        let point = pair.and_then(|pair| {
            let turned = [pair[1], pair[0]];
            transactions::point(history, self.anomaly, pair)
                .or_else(|| transactions::point(history, self.anomaly, turned))
        });
        let keys = pair.map_or_else(Vec::new, |pair| transaction::pair::shared(history, pair));
        let mut anomaly = self.anomaly;
        let explanation = match listed.len() {
            ..=TELLABLE if listed.len() == essential.len() => {
                let sentences = numbers.iter().map(|number| words.sentence(*number));
                let sentences = sentences.collect::<Vec<_>>().join(" ");
                match point {
                    Some(point) => format!("{point} {sentences}"),
                    None => {
                        let (name, reason) = self.reason(&words, &listed);
                        anomaly = name;
                        format!("{sentences} {reason}")
                    }
                }
            }
            0 if !self.shortest.is_exact => format!(
                "The operations up to event {end} fit no order. The budget ended before the checker found the few that show it."
            ),
            many => {
                let last = listed.iter().max_by_key(|at| calls[**at as usize].event);
                let last = last.map(number).filter(|last| *last != AT_FIRST);
                let last = last.map_or_else(String::new, |last| words.sentence(last as usize));
                let others = match many == essential.len() {
                    true => format!("the {} other operations that are listed", many - 1),
                    false => "the operations before it".into(),
                };
                format!("{last} That fits no order of {others}.")
            }
        };
        let explanation = explanation + &self.failed(&words, &numbers);
        let mut all = words.named();
        all.extend(numbers);
        all.sort_unstable();
        all.dedup();
        Violation {
            key: self.key.clone(),
            anomaly: anomaly.into(),
            explanation,
            prefix_end: if self.shortest.is_exact {
                end as u64
            } else {
                NO_EVENT
            },
            operations: all
                .into_iter()
                .map(|number| {
                    let operation = &history.operations()[number];
                    Involved {
                        words: transaction::naming(history, operation, &keys),
                        ..Involved::new(history, number, true)
                    }
                })
                .collect(),
        }
    }

    /// Says that the operation at whose end the history became wrong had failed. While it was open, it
    /// could have taken effect.
    fn failed(&self, words: &Words<'_>, named: &[usize]) -> String {
        let all = self.history.operations();
        let ends = |number: &usize| all[*number].complete() == Some(self.shortest.event);
        let failed = (0..all.len()).find(ends);
        let failed = failed.filter(|number| all[*number].outcome == Outcome::Fail);
        match failed.filter(|number| !named.contains(number)) {
            None => String::new(),
            Some(number) => format!(
                " And {} failed at {}, so it did not happen.",
                words.noun(number),
                words.ended(number)
            ),
        }
    }

    /// Returns the name of the anomaly, and the sentence that explains it. It follows the sentences
    /// about the operations.
    fn reason(&self, words: &Words<'_>, listed: &[u32]) -> Reason {
        if let Some((name, text)) = (self.reason)(words, listed) {
            let is_nameless = self.anomaly == AnomalyKind::NotLinearizable;
            return (if is_nameless { name } else { self.anomaly }, text);
        }
        let text = match self.anomaly {
            AnomalyKind::SameRevision => {
                "Every transaction that writes raises the revision of the store by one: no two can have made the same.".into()
            }
            AnomalyKind::StaleTransaction => {
                "The second began after the first had ended, yet it tells of an older store.".into()
            }
            AnomalyKind::TransactionDoneTwice => "One transaction made two revisions.".into(),
            AnomalyKind::HalfTransaction => {
                "A transaction happens as a whole: whoever sees one of its writes must see the others, too.".into()
            }
            AnomalyKind::OverwrittenValue => {
                "By the revision that the one tells of, the other had written that key.".into()
            }
            AnomalyKind::ConditionNoLongerHeld => {
                "The condition no longer held, because another transaction had written that key.".into()
            }
            AnomalyKind::UnwrittenValue => {
                "It read a value that no transaction had written to that key.".into()
            }
            AnomalyKind::RevisionOfOtherWrite => "A key has the revision of a transaction that did not write it.".into(),
            AnomalyKind::ReadOfDeletedKey => "By the revision of the read, that key had been deleted.".into(),
            AnomalyKind::KeyOutlivedLease => {
                "By the revision of the read, the lease had been revoked, which deletes its keys.".into()
            }
            AnomalyKind::PutWithRevokedLease => "A lease that was revoked takes no keys.".into(),
            _ if self.kind == ModelKind::Txn => {
                "No store that does transactions one after the other, in whatever order, answers so.".into()
            }
            _ => format!("No {} answers so, in whatever order.", self.kind),
        };
        (self.anomaly, text)
    }
}

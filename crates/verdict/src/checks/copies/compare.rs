//! Compares the contents of a copy with the writes of the run.

use std::collections::HashMap;

use serde_json::Value;
use workloads::ledger::Effect;

use super::writes::{self, Fate, NEVER, Write, Writes};
use console::counts::{count, counted};
use records::run::copies::{Contents, FlawKind};

/// The demands on one copy.
#[derive(Clone, Copy)]
pub struct Demands {
    /// It owes the writes that were acknowledged before this time.
    pub(super) before_ns: u64,
    /// The time by which its files were saved.
    pub(super) ended_ns: u64,
    /// True if it owes only those that the final reads have shown, because the cluster itself may have lost others.
    pub(super) only_survivors: bool,
    /// False if the cluster itself has had wrong values or broken transactions.
    pub(super) is_consistent: bool,
    /// Start of one more write that it owes, because the reply had arrived before the history got it.
    pub(super) acknowledged: Option<u64>,
}

#[derive(Default)]
pub(super) struct Comparison {
    /// Number of writes that the copy owes.
    pub(super) owed: usize,
    /// True if a part of a transaction could have shown.
    pub(super) has_transactions: bool,
    /// True if a key of the old data is missing.
    pub(super) lacks_old_data: bool,
    /// Each has words that follow the name of the copy.
    pub(super) flaws: Vec<(FlawKind, String)>,
}

/// A write with its key.
type Keyed<'a> = (&'a str, &'a Write);

pub(super) fn compare(contents: &Contents, writes: &Writes, demands: Demands) -> Comparison {
    let mut comparison = Comparison::default();
    let mut unwritten = None;
    let mut lacked: Vec<Keyed<'_>> = Vec::new();
    let mut all_fates = Vec::new();
    let until_ns = first_missing_ns(contents, writes).max(demands.ended_ns);

    for (key, found) in contents
        .iter()
        .filter(|(key, _)| !writes.accounts.contains(*key))
    {
        let own = writes.of_key(key);
        if let Some(number) = writes::unwritten(found, own) {
            unwritten.get_or_insert((key.as_str(), number));
            continue;
        }

        let fates = writes::fates(found, own, until_ns);
        let at_end = writes::fates(writes.at_end.get(key).unwrap_or(&Value::Null), own, NEVER);
        for ((write, fate), at_end) in own.iter().zip(fates).zip(at_end) {
            let keyed = (key.as_str(), write);
            let is_due = write.acknowledged_ns < demands.before_ns
                || demands.acknowledged == Some(write.began_ns);
            if is_due && (at_end == Fate::Shown || !demands.only_survivors) {
                comparison.owed += 1;
                lacked.extend((fate == Fate::Missing).then_some(keyed));
            }
            all_fates.push((keyed, fate));
        }
    }

    comparison.lacks_old_data = lacked.iter().any(|(_, write)| write.is_loading());
    comparison.note_lacked(&lacked, contents, demands);
    if !demands.only_survivors {
        comparison.check_accounts(contents, writes, demands.before_ns);
    }
    if demands.is_consistent {
        comparison.note_unwritten(unwritten);
        comparison.check_transactions(&all_fates, contents);
        comparison.check_total(contents, writes);
    }
    comparison
}

/// Returns the first acknowledgement of a write that a copy lacks.
///
/// A restore may replay an archive, and so go beyond the end of its backup. But it has stopped before this write.
fn first_missing_ns(contents: &Contents, writes: &Writes) -> u64 {
    let with_fates = contents.iter().flat_map(|(key, found)| {
        let own = writes.of_key(key);
        own.iter().zip(writes::fates(found, own, NEVER))
    });

    let missing = with_fates.filter(|(_, fate)| *fate == Fate::Missing);
    let times = missing.map(|(write, _)| write.acknowledged_ns);
    times.min().unwrap_or(NEVER)
}

impl Comparison {
    fn note_lacked(&mut self, lacked: &[Keyed<'_>], contents: &Contents, demands: Demands) {
        let Some(&(key, write)) = lacked.iter().min_by_key(|(_, write)| write.acknowledged_ns)
        else {
            return;
        };

        // The sentence about a state has just named the write whose reply has caused it.
        let is_named = |write: &Write| demands.acknowledged == Some(write.began_ns);
        let lacks_named = !is_named(write) && lacked.iter().any(|(_, other)| is_named(other));

        let words = format!(
            "lacks {} of {}{}. The first is {}, acknowledged at {}{}",
            count(lacked.len() as u64),
            counted(self.owed, "earlier write"),
            if lacks_named {
                ", including that one"
            } else {
                ""
            },
            describe((key, write)),
            // The history stamps a reply a moment after the client got it.
            moment(write.acknowledged_ns.min(demands.ended_ns)),
            instead(&contents[key]),
        );
        self.flaws.push((FlawKind::MissingWrites, words));
    }

    fn note_unwritten(&mut self, unwritten: Option<(&str, i64)>) {
        let words = match unwritten {
            None => return,
            Some((key, protocol::TORN)) => format!("has a torn or mixed value in {key}"),
            Some((key, number)) => {
                format!("has {number} in {key} more often than a write can have put it there")
            }
        };
        self.flaws.push((FlawKind::UnwrittenValue, words));
    }

    fn check_transactions(&mut self, fates: &[(Keyed<'_>, Fate)], contents: &Contents) {
        let shown: HashMap<usize, Keyed<'_>> = fates
            .iter()
            .filter(|(_, fate)| *fate == Fate::Shown)
            .filter_map(|&((key, write), _)| Some((write.transaction?, (key, write))))
            .collect();

        for &((key, write), fate) in fates {
            let Some(&(other_key, other)) = write.transaction.and_then(|number| shown.get(&number))
            else {
                continue;
            };
            self.has_transactions |= key != other_key;
            if fate == Fate::Missing {
                let words = format!(
                    "has {}, but not {} from the same transaction at {}{}",
                    describe((other_key, other)),
                    describe((key, write)),
                    moment(write.began_ns),
                    instead(&contents[key]),
                );
                return self.flaws.push((FlawKind::PartialTransaction, words));
            }
        }
    }

    /// An absent account holds 0. So the total shows that some are missing, but not that all are.
    fn check_accounts(&mut self, contents: &Contents, writes: &Writes, before_ns: u64) {
        let is_absent = |account| contents.get(account) == Some(&Value::Null);

        if let Some(first_ns) = writes.first_transfer_ns.filter(|ns| *ns < before_ns)
            && writes.accounts.iter().all(is_absent)
        {
            let words = format!(
                "has no account, although a transfer was acknowledged at {}",
                moment(first_ns)
            );
            self.flaws.push((FlawKind::MissingWrites, words));
        }
    }

    fn check_total(&mut self, contents: &Contents, writes: &Writes) {
        let mut total = 0_i128;
        for account in &writes.accounts {
            match contents.get(account).and_then(Value::as_i64) {
                Some(protocol::TORN) => {
                    return self.note_unwritten(Some((account, protocol::TORN)));
                }
                Some(balance) => {
                    self.has_transactions = true;
                    total += i128::from(balance);
                }
                None => {}
            }
        }
        if total != 0 {
            let words =
                format!("has accounts with a total of {total}, but each transfer keeps it at 0");
            self.flaws.push((FlawKind::PartialTransaction, words));
        }
    }
}

fn describe((key, write): Keyed<'_>) -> String {
    match (write.effect, write.effect.value()) {
        (Effect::Append(element), _) => format!("the append of {element} to {key}"),
        (_, Some(value)) => format!("the write of {value} to {key}"),
        (_, None) => format!("the delete of {key}"),
    }
}

fn instead(found: &Value) -> String {
    match found {
        Value::Null => ". That key is absent".into(),
        Value::Array(_) => String::new(),
        value => format!(". That key holds the older {value}"),
    }
}

fn moment(time_ns: u64) -> String {
    format!("{:.3} s", time_ns as f64 / 1e9)
}

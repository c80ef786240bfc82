//! Jepsen's bank: transfers move money between accounts, so each read of all accounts finds the same total.
//! Snapshot isolation keeps that promise.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use serde_json::Value;

use crate::anomaly::AnomalyKind;
use crate::hash::Map;
use crate::history::Datum;
use crate::invariants::part::{Finding, Outcome, Part, Tally};
use crate::words::count;

/// Accounts with their balances. A balance is `None` if the reply has null for it.
struct Balances(Vec<(String, Option<i128>)>);

impl Balances {
    /// Parses a map from accounts to balances, or a list of balances.
    fn of(reply: Datum<'_>) -> Option<Balances> {
        let entries: Vec<(String, Value)> = match reply.to_value() {
            Value::Null => Vec::new(),
            Value::Object(accounts) => accounts.into_iter().collect(),
            Value::Array(all) => (0..).map(|at: u64| at.to_string()).zip(all).collect(),
            _ => return None,
        };
        let parse = |(account, balance): (String, Value)| match balance {
            Value::Null => Some((account, None)),
            balance => Some((account, Some(whole(&balance)?))),
        };
        let all: Option<_> = entries.into_iter().map(parse).collect();
        all.map(Balances)
    }

    /// Returns the total, or `None` if a balance is missing.
    fn total(&self) -> Option<i128> {
        self.0.iter().map(|(_, balance)| *balance).sum()
    }

    /// Returns the first account for which `is_wrong` is true.
    fn find(&self, is_wrong: impl Fn(&str, Option<i128>) -> bool) -> Option<&str> {
        let mut all = self.0.iter();
        let found = all.find(|(account, balance)| is_wrong(account, *balance));
        found.map(|(account, _)| account.as_str())
    }
}

/// Returns a whole number, which a program may have printed as `7.0`.
fn whole(value: &Value) -> Option<i128> {
    let double = value
        .as_f64()
        .filter(|double| double.fract() == 0.0 && double.abs() < 1e15);
    value
        .as_number()?
        .as_i128()
        .or(double.map(|double| double as i128))
}

/// Returns the total and the accounts, as far as the user has named them.
fn at_first(initial: Datum<'_>) -> Result<(Option<i128>, Option<BTreeSet<String>>), String> {
    if initial.is_null() || initial.as_i64().is_some() {
        return Ok((initial.as_i64().map(i128::from), None));
    }
    match Balances::of(initial).filter(|balances| balances.total().is_some()) {
        Some(balances) => {
            let total = balances.total();
            let accounts = balances.0.into_iter().map(|(account, _)| account);
            Ok((total, Some(accounts.collect())))
        }
        None => Err(format!(
            "a bank cannot hold {initial} at first; it can hold a total, or a map from accounts to balances"
        )),
    }
}

/// O(size of the replies).
pub(super) fn judge(part: &Part<'_>, allows_debts: bool) -> Result<Outcome, String> {
    let (given, accounts) = at_first(part.history.initial())?;
    let (mut reads, mut totals, mut has_money) = (0, Vec::new(), false);
    let [mut wrong, mut strange, mut missing, mut negative] = [(); 4].map(|()| Tally::default());
    for (number, call) in part.all() {
        let reply = match (call.verb(), call.answer()) {
            ("read", Some(reply)) => reply,
            ("read" | "transfer", _) => continue,
            _ => return call.unknown_verb("a bank knows transfer and read"),
        };
        let Some(balances) = Balances::of(reply) else {
            return call.wrong_value("a map from accounts to whole numbers");
        };
        reads += 1;
        // With debts, transfers can cancel each other and leave only zeros.
        has_money |= balances
            .find(|_, balance| allows_debts || balance != Some(0))
            .is_some();
        totals.extend(balances.total().map(|total| (number, total)));
        let note = |tally: &mut Tally, anomaly, account: Option<&str>, fact: &str| {
            if let Some(account) = account {
                tally.add(|| Finding {
                    anomaly,
                    operations: vec![number],
                    reason: format!("Account {account} {fact}."),
                });
            }
        };
        let is_strange =
            |account: &str, _| accounts.as_ref().is_some_and(|all| !all.contains(account));
        note(
            &mut strange,
            AnomalyKind::UnexpectedAccount,
            balances.find(is_strange),
            "did not exist at first",
        );
        let unset = balances.find(|_, balance| balance.is_none());
        note(
            &mut missing,
            AnomalyKind::MissingBalance,
            unset,
            "has no balance",
        );
        let debtor =
            balances.find(|_, balance| !allows_debts && balance.is_some_and(i128::is_negative));
        note(
            &mut negative,
            AnomalyKind::NegativeBalance,
            debtor,
            "has less than nothing",
        );
    }
    // A history does not record the total, but all reads must agree on it.
    let usual = most_common(&totals).filter(|_| given.is_none());
    let expected = given.or(usual.map(|(_, total)| total)).unwrap_or_default();
    for &(number, total) in totals.iter().filter(|(_, total)| *total != expected) {
        wrong.add(|| Finding {
            anomaly: AnomalyKind::WrongTotal,
            operations: usual.iter().map(|(first, _)| *first).chain([number]).collect(),
            reason: match usual {
                Some(_) => format!(
                    "A transfer keeps the total, but one read found {expected} and the other {total}."
                ),
                None => format!("The accounts hold {total} in all, but held {expected} at first."),
            },
        });
    }
    let all = count(reads, "read");
    let found = [wrong, strange, missing, negative].map(|tally| tally.of(&all));
    let debts = match allows_debts {
        true => "",
        false => " and no negative balance",
    };
    Ok(
        Outcome::invalid(found.into_iter().flatten()).unwrap_or_else(|| match reads {
            0 => Outcome::unknown("no read of the accounts succeeded".into()),
            _ if !has_money => Outcome::unknown("no read found any money in the accounts".into()),
            _ => Outcome::valid(format!("{all} found a total of {expected}{debts}")),
        }),
    )
}

/// Name of the anomaly that some banks allow.
pub const NEGATIVE: &str = AnomalyKind::NegativeBalance.name();

/// Returns the total that most reads found, and the first of these reads.
fn most_common(totals: &[(usize, i128)]) -> Option<(usize, i128)> {
    let mut seen: Map<i128, (u64, Reverse<usize>)> = Map::default();
    for (number, total) in totals {
        seen.entry(*total).or_insert((0, Reverse(*number))).0 += 1;
    }
    let (total, (_, Reverse(first))) = seen.into_iter().max_by_key(|(_, rank)| *rank)?;
    Some((first, total))
}

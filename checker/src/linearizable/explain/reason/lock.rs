//! Reasons for locks and semaphores: who held them.

use crate::anomaly::AnomalyKind;
use crate::linearizable::exact::Judged;
use crate::linearizable::explain::reason::{Case, Explained, Reason, and, named};
use crate::linearizable::part::AT_FIRST;
use crate::models::fenced_lock::{self, FencedLock};
use crate::models::lock::{self, Lock};
use crate::models::semaphore::{self, Semaphore};
use crate::words::{begin, count};

impl Explained for Lock {
    fn reason(case: &Case<'_, Self>) -> Option<Reason> {
        let is_acquire = |op: &lock::Op| *op == lock::Op::Acquire;
        let name = match is_acquire(&case.last()?.1.op) {
            true => AnomalyKind::HeldTwice,
            false => AnomalyKind::ReleasedThoughFree,
        };
        held(case, is_acquire).map(named(name))
    }
}

impl Explained for FencedLock {
    fn reason(case: &Case<'_, Self>) -> Option<Reason> {
        use fenced_lock::Op::{Acquire, Release};
        let (at, last) = case.last()?;
        // A token that is not greater than an earlier one.
        let older = case.certain().find_map(|(old, call)| {
            let (before, now) = (call.reply?, last.reply?);
            (call.end < last.start && before >= now).then_some((old, before, now))
        });
        if let Some((old, before, now)) = older {
            let (who, what) = (
                case.who(old),
                if before == now {
                    "the same as"
                } else {
                    "less than"
                },
            );
            let text = format!(
                "Each token must be greater than all before, but {now} is {what} {before}, which {who} had got at {}.",
                case.ended(old)
            );
            return Some((AnomalyKind::TokenNotGreater, text));
        }
        if let Release(Some(token)) = last.op {
            let got = case.all().any(|(_, call)| call.reply == Some(token));
            let unknown = case
                .all()
                .any(|(_, call)| call.op == Acquire && call.reply.is_none());
            if !got && !unknown {
                let text = format!("Nobody had got the token {token} by then.");
                return Some((AnomalyKind::UnknownToken, text));
            }
        }
        let text = held(case, |op| *op == Acquire)?;
        let name = match last.op {
            Acquire => AnomalyKind::HeldTwice,
            Release(_) => AnomalyKind::ReleasedThoughFree,
        };
        let is_alone = !case.certain().any(|(other, _)| other != at);
        (!is_alone).then_some((name, text))
    }
}

impl Explained for Semaphore {
    fn reason(case: &Case<'_, Self>) -> Option<Reason> {
        use semaphore::Op::{Acquire, Release};
        let (at, last) = case.last()?;
        let permits = u64::from(case.model.permits);
        let sum = |taking: bool, all: &mut dyn Iterator<Item = semaphore::Op>| -> u64 {
            all.map(|op| match op {
                Acquire(some) if taking => some.into(),
                Release(some) if !taking => some.into(),
                _ => 0,
            })
            .sum()
        };
        let first = case.certain().map(|(_, call)| call.start).min()?;
        let near = || {
            case.all()
                .filter(|(_, call)| call.end > first && call.start < last.end)
        };
        let taken = sum(true, &mut case.certain().map(|(_, call)| call.op));
        let returned = sum(false, &mut near().map(|(_, call)| call.op));
        let Acquire(wanted) = last.op else {
            let Release(some) = last.op else { return None };
            let taken = sum(true, &mut case.all().map(|(_, call)| call.op));
            let given = sum(false, &mut case.certain().map(|(_, call)| call.op));
            let reported = (taken < given).then(|| {
                format!(
                    "So many were never held: {} can have been taken by then, and {} returned {some} more.",
                    count(taken, "permit"),
                    case.who(at)
                )
            });
            return reported.map(named(AnomalyKind::ReleasedThoughFree));
        };
        if taken <= permits + returned {
            return None;
        }
        let holders = case
            .certain()
            .filter(|(other, call)| *other != at && matches!(call.op, Acquire(_)));
        let holders: Vec<String> = holders
            .map(|(other, call)| match call.op {
                Acquire(some) => format!("{} ({some})", case.who(other)),
                Release(_) => case.who(other),
            })
            .collect();
        let back = match returned {
            0 => "nobody returned one in time".into(),
            some => format!("at most {some} can have been returned in time"),
        };
        let held = match holders.is_empty() {
            true => String::new(),
            false => format!("{} held them, and {back}. ", begin(&and(&holders))),
        };
        let text = format!(
            "There {} only {}. {held}{} cannot have got {wanted} more.",
            if permits == 1 { "is" } else { "are" },
            count(permits, "permit"),
            begin(&case.who(at))
        );
        Some((AnomalyKind::TooManyHeld, text))
    }
}

/// Explains why a lock was held, or free, when the last call took effect.
fn held<M: Judged>(case: &Case<'_, M>, takes: impl Fn(&M::Op) -> bool) -> Option<String> {
    let (at, last) = case.last()?;
    let is_acquire = takes(&last.op);
    // Calls of the same kind, and the calls of the other kind that can have come between them.
    let same = case
        .certain()
        .filter(|(_, call)| takes(&call.op) == is_acquire);
    let same: Vec<u32> = same.map(|(at, _)| at).collect();
    let first = same.iter().map(|at| case.call(*at).start).min()?;
    let between = case.all().filter(|(_, call)| {
        takes(&call.op) != is_acquire && call.end > first && call.start < last.end
    });
    let between: Vec<u32> = between.map(|(at, _)| at).collect();
    let others: Vec<u32> = same.iter().copied().filter(|other| *other != at).collect();
    let who = case.who(at);
    if others.is_empty() && !is_acquire {
        let taken = case.all().any(|(_, call)| takes(&call.op));
        return (!taken).then(|| "Nobody had begun to acquire the lock by then.".into());
    }
    let holder = |at: u32| match case.call(at).operation {
        AT_FIRST => "somebody".into(),
        _ => case.who(at),
    };
    match (others.as_slice(), between.len()) {
        ([], _) => None,
        ([one], 0) if is_acquire && case.call(*one).end < last.start => Some(format!(
            "{} held the lock since {}, and nobody released it before {who} got it, too.",
            begin(&holder(*one)),
            case.ended(*one)
        )),
        ([one], 0) if is_acquire => Some(format!(
            "Nobody released the lock between these two, so {} still held it when {who} got it, or the other way round.",
            holder(*one)
        )),
        ([one], 0) => Some(format!(
            "The lock was free: {} had released it, and nobody acquired it before {who} released it again.",
            holder(*one)
        )),
        (_, some) if some < others.len() => {
            let mut holders: Vec<String> = others.iter().map(|at| holder(*at)).collect();
            holders.dedup();
            let (verb, needed) = match is_acquire {
                true => ("acquired", "releases"),
                false => ("released", "acquires"),
            };
            let reported = match between.as_slice() {
                [] => "there was none".into(),
                [only] => format!("there was only {}", case.noun(*only)),
                some => format!("there were only {}", case.nouns(some)),
            };
            Some(format!(
                "Between the {} times that {} and {who} {verb} the lock there must be {} {needed}, but {reported}.",
                same.len(),
                and(&holders),
                others.len()
            ))
        }
        _ => None,
    }
}

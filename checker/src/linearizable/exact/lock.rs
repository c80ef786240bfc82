//! Exact check for locks, and for semaphores on which all calls take or return the same number of
//! permits. On these objects the algorithm never has to choose between calls.
//!
//! **No choice.** A free lock can only be acquired, and a held lock can only be released. So the
//! kind of call that takes effect next is known. A call takes effect only when the end of a call
//! forces it. This loses no linearization (Lowe's just-in-time linearization). Two rules select one
//! of the open calls of the required kind:
//!
//! - The call that ends first goes first. If a linearization uses a later-ending call while both
//!   are open, the two can be swapped.
//! - A call that must take effect goes before a call of unknown outcome. If a linearization uses
//!   the unknown one first, the two can be swapped, because the unknown one may take effect at any
//!   later time.
//!
//! So there is only one way to continue. If it is blocked, the history is not linearizable from
//! exactly that point on.
//!
//! **Several permits.** Here the call that ends can usually take effect at once. Only if all
//! permits are held must a release come before an acquire. Only if none is held must an acquire
//! come before a release. So no more calls of either kind take effect than every linearization
//! needs.
//!
//! The proof is by induction over the ends. Compare a linearization that has completed the same
//! number of acquires. It has completed at least as many releases as the algorithm needed for them,
//! and the same holds with the kinds exchanged. So the algorithm uses no call that another
//! linearization would keep for later. If it has no call left to use, there is no linearization.
//! The two rules above select among calls of one kind.
//!
//! These objects do not check which client returns a permit, so a call gives no other information.

use crate::anomaly::AnomalyKind;
use crate::linearizable::exact::Exact;
use crate::models::Call;
use crate::models::lock::Op;
use crate::models::semaphore::{self, Semaphore};

/// A call of a lock.
pub type LockCall = Call<Op, ()>;

/// Open calls of one kind: acquires or releases.
#[derive(Default)]
struct Kind {
    /// End and position of each call that must take effect. The first to end is at the end of the
    /// list.
    open: Vec<(u32, u32)>,
    unknown: Vec<u32>,
}

impl Kind {
    fn begin<Op>(&mut self, call: &Call<Op, ()>, at: u32) {
        if !call.must {
            self.unknown.push(at);
            return;
        }
        let to = self.open.partition_point(|(end, _)| *end > call.end);
        self.open.insert(to, (call.end, at));
    }

    fn next(&mut self) -> Option<u32> {
        let first = self.open.pop().map(|(_, at)| at);
        first.or_else(|| self.unknown.pop())
    }
}

/// Judges the calls of a lock that is free at first. A linearizable result includes the order.
/// O(n log n) if each client has at most one open call.
pub fn judge(calls: &[LockCall]) -> Exact {
    match turns(calls, 1, |op| *op == Op::Acquire) {
        Ok(order) => Exact::Linearizable(Some(order)),
        Err((ended, held)) => wrong(calls, &ended, held),
    }
}

/// Judges the calls of a semaphore that is free at first, in the same way as [`judge`]. It applies
/// only if all calls take or return the same number of permits.
pub fn judge_semaphore(model: &Semaphore, calls: &[Call<semaphore::Op, ()>]) -> Exact {
    let amount = |op: semaphore::Op| match op {
        semaphore::Op::Acquire(some) | semaphore::Op::Release(some) => some,
    };
    let each = calls.first().map_or(1, |call| amount(call.op));
    if each == 0 || calls.iter().any(|call| amount(call.op) != each) {
        return Exact::NotForThis;
    }
    let takes = |op: &semaphore::Op| matches!(op, semaphore::Op::Acquire(_));
    match turns(calls, model.permits / each, takes) {
        Ok(order) => Exact::Linearizable(Some(order)),
        Err((ended, held)) => Exact::Wrong {
            calls: ended.iter().map(|(_, at)| *at).collect(),
            name: match held {
                true => AnomalyKind::TooManyHeld,
                false => AnomalyKind::ReleasedThoughFree,
            },
        },
    }
}

/// Ends and positions of the calls, up to one that cannot take effect. The flag is true if the
/// reason is that all permits are held.
type Stuck = (Vec<(u32, u32)>, bool);

/// Returns the linearization if there is one. A call takes one permit if `takes` returns true for
/// it, and returns one otherwise.
fn turns<Op>(
    calls: &[Call<Op, ()>],
    permits: u32,
    takes: impl Fn(&Op) -> bool,
) -> Result<Vec<u32>, Stuck> {
    let mut ends: Vec<(u32, u32)> = (0..)
        .zip(calls)
        .filter(|(_, call)| call.must)
        .map(|(at, call)| (call.end, at))
        .collect();
    ends.sort_unstable();
    let mut done = vec![false; calls.len()];
    let mut order = Vec::with_capacity(calls.len());
    let (mut held, mut next) = (0, 0);
    let [mut acquires, mut releases] = [Kind::default(), Kind::default()];
    for (number, &(end, at)) in ends.iter().enumerate() {
        while let Some(call) = calls.get(next).filter(|call| call.start < end) {
            match takes(&call.op) {
                true => acquires.begin(call, next as u32),
                false => releases.begin(call, next as u32),
            }
            next += 1;
        }
        let ends_taking = takes(&calls[at as usize].op);
        while !done[at as usize] {
            // The call that ends takes effect, unless a call of the other kind must come first.
            let taking = if ends_taking {
                held < permits
            } else {
                held == 0
            };
            let kind = if taking { &mut acquires } else { &mut releases };
            // Without any permits, no call can take effect.
            let Some(taken) = kind.next().filter(|_| permits > 0) else {
                ends.truncate(number + 1);
                return Err((ends, !taking));
            };
            done[taken as usize] = true;
            order.push(taken);
            held = if taking { held + 1 } else { held - 1 };
        }
    }
    Ok(order)
}

/// Number of recent calls of one kind among which [`wrong`] looks for the second call of a pair.
const NEAR: usize = 16;

/// Returns the last call and another of its kind, if no call of the other kind can have taken
/// effect between them in either order. Otherwise returns all calls that had ended.
fn wrong(calls: &[LockCall], ended: &[(u32, u32)], held: bool) -> Exact {
    let name = if held {
        AnomalyKind::HeldTwice
    } else {
        AnomalyKind::ReleasedThoughFree
    };
    let call = |at: u32| &calls[at as usize];
    let any_between = |first: &LockCall, then: &LockCall| {
        let (from, to) = (first.start.min(then.start), first.end.max(then.end));
        let mut begun = calls.iter().take_while(|other| other.start < to);
        begun.any(|other| other.op != then.op && other.end > from)
    };
    let pair = ended.split_last().and_then(|((_, then), before)| {
        let same = before.iter().rev().map(|(_, at)| *at);
        let mut same = same.filter(|at| call(*at).op == call(*then).op).take(NEAR);
        let first = same.find(|at| !any_between(call(*at), call(*then)))?;
        Some(vec![first, *then])
    });
    Exact::Wrong {
        calls: pair.unwrap_or_else(|| ended.iter().map(|(_, at)| *at).collect()),
        name,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reported(calls: &[(Op, u32, u32)]) -> Vec<u32> {
        let call = |&(op, start, end): &(Op, u32, u32)| LockCall {
            operation: 0,
            start,
            end,
            must: true,
            op,
            reply: None,
        };
        let calls: Vec<LockCall> = calls.iter().map(call).collect();
        match judge(&calls) {
            Exact::Wrong { calls, .. } => calls,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn both_holders_are_told_though_they_began_at_the_same_time() {
        use Op::{Acquire, Release};
        let before = [(Acquire, 1, 2), (Release, 3, 4)];
        let at_once = [(Acquire, 5, 8), (Acquire, 6, 7), (Release, 9, 10)];
        assert_eq!(reported(&[&before[..], &at_once].concat()), [3, 2]);
        // The release may lie between the first two acquires, but not between the last two.
        let three = [
            (Acquire, 5, 8),
            (Release, 6, 9),
            (Acquire, 10, 11),
            (Acquire, 12, 13),
        ];
        assert_eq!(reported(&[&before[..], &three].concat()), [4, 5]);
        // The release may lie between any two acquires, so only all calls together show the
        // contradiction.
        let any = [
            (Acquire, 5, 8),
            (Acquire, 6, 9),
            (Acquire, 7, 10),
            (Release, 4, 11),
        ];
        let mut any = [&before[..1], &any].concat();
        any.sort_by_key(|(_, start, _)| *start);
        assert_eq!(reported(&any).len(), 3);
    }
}

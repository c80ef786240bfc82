//! Finds the shortest non-linearizable prefix for any object, and reduces it to a few operations
//! that show the violation.

use std::collections::BTreeSet;

use crate::anomaly::AnomalyKind;
use crate::limits::{Limits, Meter};
use crate::linearizable::exact::{Exact, Judged};
use crate::linearizable::search::jit::{Found, search_ahead};
use crate::models::register::NEVER;
use crate::models::{Call, Calls, Model};

/// Maximum number of checks while a violation is reduced.
const TRIES: usize = 300;

/// Upper limit for the number of last calls that are tried on their own.
const LAST: usize = 256;

/// Returns the calls as they were known right after the event at `time`.
fn prefix<M: Model>(calls: &Calls<M>, time: u32) -> Calls<M> {
    let known = calls.iter().take_while(|call| call.start <= time);
    let open = |call: &Call<M::Op, M::Reply>| Call {
        end: NEVER,
        must: false,
        reply: None,
        ..call.clone()
    };
    known
        .map(|call| {
            if call.end <= time {
                call.clone()
            } else {
                open(call)
            }
        })
        .collect()
}

/// Calls that contradict each other, by position, and the name of the contradiction.
pub(crate) type Contradiction = (Vec<u32>, AnomalyKind);

/// Finds the end of the shortest prefix that the exact algorithm rejects. If the time runs out, it returns
/// the shortest one found so far.
///
/// `core` has calls that contradict each other. Usually the history becomes wrong when the last of them
/// ends. So the search begins there, and goes on by bisection over the ends.
pub(crate) fn shortest<M: Judged>(
    model: &M,
    calls: &Calls<M>,
    core: &[u32],
    meter: &Meter<'_>,
) -> u32 {
    let ends = calls.iter().map(|call| call.end);
    let mut ends: Vec<u32> = ends.filter(|end| *end != NEVER).collect();
    ends.sort_unstable();
    let ended = core.iter().map(|at| calls[*at as usize].end);
    let last = ended.filter(|end| *end != NEVER).max();
    let last = last.map(|last| ends.partition_point(|end| *end < last));
    let (mut low, mut high) = (0, ends.len());
    let mut found = ends.last().copied().unwrap_or(0);
    // If the guess is right, the history is not wrong one event earlier.
    let guesses = last
        .into_iter()
        .flat_map(|last| [Some(last), last.checked_sub(1)]);
    let mut guesses = guesses.flatten();
    while low < high && !meter.spent(calls.len() as u64) {
        let guess = guesses.next().filter(|next| (low..high).contains(next));
        let next = guess.unwrap_or(low + (high - low) / 2);
        match model.exact(&prefix::<M>(calls, ends[next])) {
            Exact::Wrong { .. } => (found, high) = (ends[next], next),
            _ => low = next + 1,
        }
    }
    found
}

/// Calls that only stay or go together: the number of a [`Judged::unit`], or the position of a single
/// call.
type Unit = (Option<u32>, usize);

/// Reduces non-linearizable calls to a few that contradict each other. Returns their positions, in the
/// order of their invocations.
///
/// `core` has calls that are known to contradict each other.
pub(crate) fn reduce<M: Judged>(
    model: &M,
    known: &Calls<M>,
    core: Option<&[u32]>,
    limits: Limits,
    meter: &Meter<'_>,
) -> Vec<u32> {
    let unit = |(at, call)| match model.unit(call) {
        None => (None, at),
        unit => (unit, 0),
    };
    let units: Vec<Unit> = known.iter().enumerate().map(unit).collect();
    let without = |kept: &BTreeSet<Unit>| -> Calls<M> {
        let mut weaker: Calls<M> = Vec::new();
        for (unit, call) in units.iter().zip(known) {
            if kept.contains(unit) {
                weaker.push(call.clone());
            } else if unit.0.is_none() && model.changes(&call.op) {
                weaker.push(Call {
                    end: NEVER,
                    must: false,
                    ..call.clone()
                });
            }
        }
        weaker
    };
    let (mut tries, mut steps) = (TRIES, limits.steps);
    // Returns whether the kept units still contradict each other, or `None` if the budget is used
    // up.
    let mut wrong = |kept: &BTreeSet<Unit>| {
        tries = tries.saturating_sub(1);
        if tries == 0 || steps == 0 || meter.spent(known.len() as u64) {
            return None;
        }
        let weaker = without(kept);
        Some(match model.exact(&weaker) {
            Exact::Wrong { .. } => true,
            Exact::Linearizable(_) => false,
            _ => {
                let within = Limits {
                    // One expensive check must leave budget for the others.
                    steps: (limits.steps / 10).min(steps),
                    ..limits
                };
                let searched = search_ahead(model, &weaker, within, meter);
                steps = steps.saturating_sub(searched.steps);
                matches!(searched.found, Found::Stuck { .. })
            }
        })
    };
    let musts = (0..known.len()).filter(|at| known[*at].must);
    let musts = musts.map(|at| (known[at].end, at)).collect();
    let kept = debug(&units, musts, core, &mut wrong);
    (0..known.len())
        .filter(|at| kept.contains(&units[*at]))
        .map(|at| at as u32)
        .collect()
}

/// Finds a few units that are still `wrong` together, by delta debugging (Zeller and Hildebrandt, TSE
/// 28(2), 2002). `musts` has the ends and positions of the calls that certainly took effect.
///
/// It knows no model, so the compiler builds it only once.
fn debug(
    units: &[Unit],
    mut musts: Vec<(u32, usize)>,
    core: Option<&[u32]>,
    wrong: &mut dyn FnMut(&BTreeSet<Unit>) -> Option<bool>,
) -> BTreeSet<Unit> {
    let mut kept: BTreeSet<_> = musts.iter().map(|(_, at)| units[*at]).collect();
    if let Some(calls) = core {
        let core: BTreeSet<_> = calls.iter().map(|at| units[*at as usize]).collect();
        if wrong(&core) == Some(true) {
            kept = core;
        }
    }
    // Usually a few of the last calls are enough.
    musts.sort_by_key(|(end, _)| std::cmp::Reverse(*end));
    let sizes = (2..).map(|power| 1_usize << power);
    for size in sizes.take_while(|size| *size < kept.len().min(LAST)) {
        let last = musts.iter().take(size);
        let core: BTreeSet<_> = last.map(|(_, at)| units[*at]).collect();
        if wrong(&core) == Some(true) {
            kept = core;
            break;
        }
    }
    let mut chunk = kept.len().div_ceil(2);
    while chunk > 0 {
        let mut at = 0;
        while at < kept.len() {
            let fewer: BTreeSet<_> = kept
                .iter()
                .enumerate()
                .filter(|(position, _)| !(at..at + chunk).contains(position))
                .map(|(_, unit)| *unit)
                .collect();
            match wrong(&fewer) {
                Some(true) => kept = fewer,
                Some(false) => at += chunk,
                None => return kept,
            }
        }
        chunk /= 2;
    }
    kept
}

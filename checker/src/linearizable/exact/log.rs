//! Exact and near-linear check for logs on which each entry is appended once and reads return all
//! entries.
//!
//! A log grows only at its end, so every read is a prefix of the longest read. The longest read
//! therefore gives the order of all entries that were read. The linearization follows this order:
//! the append of an entry, then the reads that end with this entry. Appends that no read saw come
//! last. Reads of equal length do not affect each other, nor do appends that no read saw, so these
//! go in the order of their starts. An append of unknown outcome is left out if no read saw it. A
//! linearization exists iff this order keeps real time. If it does not, two calls contradict each other:
//! one had to come before the other, but began after its end.

use std::collections::{HashMap, HashSet};

use crate::anomaly::AnomalyKind;
use crate::linearizable::exact::Exact;
use crate::models::Call;
use crate::models::container::Item;
use crate::models::log::Op;

/// Judges appends and reads. O(m + n log n) for n calls whose reads return m entries in total.
pub fn judge(calls: &[Call<Op, Vec<Item>>]) -> Exact {
    let length = |call: &Call<Op, Vec<Item>>| call.reply.as_ref().map_or(0, Vec::len);
    let longest = (0..).zip(calls).max_by_key(|(_, call)| length(call));
    let (reader, longest) = longest.map_or((0, None), |(at, call)| (at, call.reply.as_deref()));
    let longest = longest.unwrap_or_default();
    let wrong = |calls: &[u32]| Exact::Wrong {
        calls: calls.to_vec(),
        name: AnomalyKind::NotLinearizable,
    };
    let places: HashMap<Item, usize> = longest.iter().copied().zip(0..).collect();
    let (mut appended, mut seen) = (0, HashSet::new());
    // Place in the order, start, and position in the calls.
    let mut order: Vec<(usize, u32, u32)> = Vec::with_capacity(calls.len());
    let mut other = None;
    for (at, call) in (0..).zip(calls) {
        let place = match (&call.op, &call.reply) {
            (Op::Append(item), _) => {
                if !seen.insert(*item) {
                    return Exact::NotForThis;
                }
                match places.get(item) {
                    Some(place) => {
                        appended += 1;
                        2 * place + 1
                    }
                    None if call.must => 2 * longest.len() + 1,
                    None => continue,
                }
            }
            (Op::Read, Some(all)) if longest.starts_with(all) => 2 * all.len(),
            (Op::Read, Some(_)) => {
                other = Some(at);
                continue;
            }
            (Op::Read, None) => continue,
        };
        order.push((place, call.start, at));
    }
    if let Some(at) = other {
        return wrong(&[reader, at]);
    }
    // If the longest read has an entry twice, `places` is shorter than that read.
    if appended != longest.len() || places.len() != longest.len() {
        return wrong(&[reader]);
    }
    order.sort_unstable();
    let mut latest = (0, 0);
    for &(_, start, at) in &order {
        latest = latest.max((start, at));
        if calls[at as usize].end < latest.0 {
            return wrong(&[at, latest.1, reader]);
        }
    }
    Exact::Linearizable(Some(order.into_iter().map(|(.., at)| at).collect()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::linearizable::Limits;
    use crate::linearizable::search::jit::{Found, certifies, search};
    use crate::models::log::Log;
    use crate::models::register::NEVER;

    /// Creates random appends and reads that overlap. Some of these histories are linearizable by
    /// chance.
    fn drawn(seed: u64) -> Vec<Call<Op, Vec<Item>>> {
        let mut dice = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
        let mut below = move |n: u64| {
            dice ^= dice << 13;
            dice ^= dice >> 7;
            dice ^= dice << 17;
            dice % n
        };
        let (mut log, mut calls) = (Vec::new(), Vec::new());
        for number in 0..2 + below(6) as u32 {
            let start = 2 * number + 1;
            let (op, reply) = match below(2) {
                0 => (Op::Append(number), None),
                _ => {
                    let many = log.len().saturating_sub(below(2) as usize);
                    (Op::Read, Some(log[..many].to_vec()))
                }
            };
            if let Op::Append(item) = op {
                let at = log.len() - (below(4) == 0 && !log.is_empty()) as usize;
                if below(6) > 0 {
                    log.insert(at, item);
                }
            }
            let must = op == Op::Read || below(4) > 0;
            let end = if must {
                start + 1 + 2 * below(4) as u32
            } else {
                NEVER
            };
            calls.push(Call {
                operation: number,
                start,
                end,
                must,
                op,
                reply,
            });
        }
        calls
    }

    #[test]
    fn it_agrees_with_a_search_and_can_prove_it() {
        let (mut yes, mut no) = (0, 0);
        let limits = Limits {
            configurations: 1 << 12,
            steps: 1 << 20,
            bytes: 1 << 28,
        };
        for seed in 1..20_000 {
            let calls = drawn(seed);
            let model = Log::default();
            let found = search(&model, &calls, limits).found;
            match judge(&calls) {
                Exact::Linearizable(Some(order)) => {
                    yes += 1;
                    assert!(certifies(&model, &calls, &order), "{calls:?}");
                }
                other => {
                    no += 1;
                    assert!(matches!(other, Exact::Wrong { .. }), "{other:?}");
                    assert!(matches!(found, Found::Stuck { .. }), "{calls:?}");
                }
            }
        }
        assert!(yes > 1000 && no > 1000, "{yes} {no}");
    }
}

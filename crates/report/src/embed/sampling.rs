//! Selection of the operations that the page contains. A short run has all of them. A long run has
//! the important ones and a stratified sample of the others.

use std::collections::BTreeSet;

use crate::embed::operations::Op;
use crate::units;
use verdict::metrics::operations::Answer;

/// Maximum number of operations for which the page contains all of them. Each takes about 13 bytes, and
/// the rest of the main command's page takes over 1 MB of its 3 MB.
pub const ALL: usize = 100_000;
/// Approximate number of served operations to select from a longer run.
const SERVED: usize = 90_000;
/// Maximum number of important operations for which the page contains all of them. An operation is
/// important if it was not served, is a final read, or is near an anomaly.
const MATTER: usize = 260_000;
/// Number of operations to select from each group: the fastest, the slowest, and others at equal
/// distances in the order of latency.
const EACH: usize = 6;

/// Selected operation, with the number of operations that it represents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Chosen {
    /// Position in the list of operations.
    pub at: usize,
    /// Number of operations that it represents, including itself.
    pub weight: u32,
}

/// Result of the selection.
#[derive(Debug)]
pub struct Choice {
    /// Selected operations, in the order of their invocations.
    pub chosen: Vec<Chosen>,
    /// Sentence about the operations that were left out. `None` if there are none.
    pub left_out: Option<String>,
    /// Length in nanoseconds of the periods for which the counts are exact. 0 if all counts are
    /// exact.
    pub stretch_ns: u64,
}

/// Selects the operations for the page. `op` returns the operation at a position below `length`. They are
/// in the order of their invocations. `windows` are the periods in nanoseconds whose operations all
/// matter. Takes O(n log n) time.
///
/// Operations form a group if they have the same verb, node and outcome and began in the same
/// period. Small groups are kept whole. In a larger group, the fastest and the slowest operation
/// represent only themselves. Four others, at equal distances in the order of latency, represent
/// the rest.
///
/// Extremes are therefore exact, counts are exact for each period, and quantiles are approximate.
pub fn choose(
    length: usize,
    op: impl Fn(usize) -> Op,
    windows: &[(u64, u64)],
    end_ns: u64,
) -> Choice {
    if length <= ALL {
        let chosen = (0..length).map(|at| Chosen { at, weight: 1 });
        return Choice {
            chosen: chosen.collect(),
            left_out: None,
            stretch_ns: 0,
        };
    }
    let near = |op: &Op| {
        windows
            .iter()
            .any(|(from, to)| op.start_ns <= *to && *from <= op.end_ns)
    };
    let matters = |op: &Op| !op.answer.served() || op.is_final || near(op);
    let all = || (0..length).map(|at| (at, op(at)));
    let matter = || all().filter(|(_, op)| matters(op));
    let rest = || all().filter(|(_, op)| !matters(op));
    let matter_count = matter().count();
    let mut chosen = Vec::with_capacity(SERVED + matter_count.min(MATTER));
    let whole = matter_count <= MATTER;
    if whole {
        chosen.extend(matter().map(|(at, _)| Chosen { at, weight: 1 }));
    } else {
        sample(matter, MATTER, end_ns, &mut chosen);
    }
    let rest_count = length - matter_count;
    let stretch_ns = sample(rest, SERVED, end_ns, &mut chosen);
    chosen.sort_unstable_by_key(|chosen| chosen.at);
    let count = |number: usize| units::count(number as u64);
    let mattering = if whole {
        format!(
            "every one of the {} that were not served or happened around an anomaly",
            count(matter_count)
        )
    } else {
        format!(
            "a layered sample of the {} that were not served",
            count(matter_count)
        )
    };
    let left_out = format!(
        "Interactive plots hold {} of {} operations: {mattering}, and of the {} others the fastest, the slowest and up to {} between of every group of one verb and node in a short stretch of time. Numbers and extremes are exact; quantiles are near. history.jsonl has them all.",
        count(chosen.len()),
        count(length),
        count(rest_count),
        EACH - 2,
    );
    Choice {
        chosen,
        left_out: Some(left_out),
        stretch_ns,
    }
}

/// Verb, node and outcome of an operation.
type Kind = (u32, u32, Answer);

/// Selects about `most` of the operations that `from` lists with their positions. Returns the length of a
/// group's period in nanoseconds.
fn sample<I: Iterator<Item = (usize, Op)>>(
    from: impl Fn() -> I,
    most: usize,
    end_ns: u64,
    chosen: &mut Vec<Chosen>,
) -> u64 {
    let kind = |op: &Op| (op.verb, op.node, op.answer);
    // `collect` would first copy and sort the kinds of all operations.
    let mut kinds = BTreeSet::new();
    kinds.extend(from().map(|(_, op)| kind(&op)));
    let stretches = (most / EACH / kinds.len().max(1)).max(1) as u64;
    let width_ns = end_ns / stretches + 1;
    // The operations come in the order of time, so the groups of one period are complete when the next
    // period begins.
    let mut began = 0;
    let mut keyed: Vec<(Kind, u64, usize)> = Vec::new();
    for (at, op) in from() {
        let stretch = op.start_ns / width_ns;
        if stretch != began {
            represent(&mut keyed, chosen);
            began = stretch;
        }
        keyed.push((kind(&op), op.latency_ns(), at));
    }
    represent(&mut keyed, chosen);
    width_ns
}

/// Selects operations from the groups of one period, and removes all from `keyed`. It has the kind, the
/// latency and the position of each.
fn represent(keyed: &mut Vec<(Kind, u64, usize)>, chosen: &mut Vec<Chosen>) {
    keyed.sort_unstable();
    for group in keyed.chunk_by(|a, b| a.0 == b.0) {
        let last = group.len() - 1;
        if group.len() <= EACH {
            chosen.extend(group.iter().map(|(.., at)| Chosen { at: *at, weight: 1 }));
            continue;
        }
        let middles = EACH - 2;
        let inner = group.len() - 2;
        for (rank, number) in [(0, 1), (last, 1)] {
            chosen.push(Chosen {
                at: group[rank].2,
                weight: number,
            });
        }
        for middle in 0..middles {
            // The ranks from 1 to `last - 1` are divided into equal parts. The operation in the
            // middle of a part represents that part.
            let (from, to) = (inner * middle / middles, inner * (middle + 1) / middles);
            chosen.push(Chosen {
                at: group[1 + usize::midpoint(from, to)].2,
                weight: u32::try_from(to - from).unwrap_or(u32::MAX),
            });
        }
    }
    keyed.clear();
}

#[cfg(test)]
mod tests {
    use super::*;

    fn op(number: u64, answer: Answer) -> Op {
        Op {
            start_ns: number * 1_000,
            end_ns: number * 1_000 + (number * 7_919) % 1_000_000,
            answer,
            verb: (number % 2) as u32,
            node: (number % 3) as u32,
            ..Op::default()
        }
    }

    #[test]
    fn a_sample_keeps_all_that_matters_all_extremes_and_the_exact_number() {
        let ops: Vec<Op> = (0..500_000)
            .map(|number| {
                let answer = if number % 50 == 7 {
                    Answer::Info
                } else {
                    Answer::Ok
                };
                op(number, answer)
            })
            .collect();
        let windows = [(100_000_000, 101_000_000)];
        let choice = choose(ops.len(), |at| ops[at], &windows, 500_000_000);
        let chosen = &choice.chosen;
        assert!(chosen.len() < 160_000, "{}", chosen.len());
        assert!(chosen.windows(2).all(|pair| pair[0].at < pair[1].at));
        let weight: u64 = chosen.iter().map(|c| u64::from(c.weight)).sum();
        assert_eq!(weight, 500_000);
        let infos = chosen.iter().filter(|c| ops[c.at].answer == Answer::Info);
        assert_eq!(infos.count(), 10_000);
        let inside = (100_000..=101_000).filter(|at| chosen.iter().any(|c| c.at == *at));
        assert_eq!(inside.count(), 1_001);
        let slowest = |all: &mut dyn Iterator<Item = &Op>| all.map(Op::latency_ns).max();
        assert_eq!(
            slowest(&mut ops.iter()),
            slowest(&mut chosen.iter().map(|c| &ops[c.at]))
        );
        assert!(choice.left_out.is_some());
    }

    #[test]
    fn a_short_run_is_embedded_whole() {
        let ops: Vec<Op> = (0..10).map(|number| op(number, Answer::Ok)).collect();
        let choice = choose(ops.len(), |at| ops[at], &[], 10_000);
        assert_eq!(choice.chosen.len(), 10);
        assert_eq!(choice.left_out, None);
    }
}

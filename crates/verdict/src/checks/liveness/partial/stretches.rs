//! Finds the long times in which all tries of one part of the service failed.

use std::collections::HashMap;
use std::ops::Range;

/// Fewest tries of a stretch.
const FEWEST_TRIES: usize = 5;

/// A kind of operation. Only a transaction needs more than its verb.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Kind<'a> {
    pub verb: &'a str,
    pub writes: bool,
}

/// The operations with a node, a key and a kind. `None` stands for any.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Part<'a> {
    pub key: Option<&'a str>,
    pub kind: Option<Kind<'a>>,
    pub node: Option<&'a str>,
}

impl<'a> Part<'a> {
    /// Returns which of its fields are set, as bits.
    pub(super) fn shape(self) -> u8 {
        u8::from(self.node.is_some())
            | (u8::from(self.kind.is_some()) << 1)
            | (u8::from(self.key.is_some()) << 2)
    }

    /// Keeps only the fields of a shape.
    pub(super) fn widened(self, shape: u8) -> Part<'a> {
        Part {
            node: self.node.filter(|_| shape & 1 != 0),
            kind: self.kind.filter(|_| shape & 2 != 0),
            key: self.key.filter(|_| shape & 4 != 0),
        }
    }

    pub(super) fn contains(self, other: Part<'a>) -> bool {
        other.widened(self.shape()) == self
    }

    /// Returns the parts that contain it, except for the whole service.
    fn containers(self) -> impl Iterator<Item = Part<'a>> {
        let shapes = (1..8).filter(move |shape| shape & self.shape() == *shape);
        shapes.map(move |shape| self.widened(shape))
    }
}

/// An operation that a core had to serve.
#[derive(Clone, Debug)]
pub(super) struct Try<'a> {
    pub part: Part<'a>,
    pub time_ns: Range<u64>,
    pub is_served: bool,
}

impl Try<'_> {
    pub(super) fn writes(&self) -> bool {
        self.part.kind.is_some_and(|kind| kind.writes)
    }
}

/// Tries of a part that failed one after the other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Stretch<'a> {
    pub part: Part<'a>,
    pub time_ns: Range<u64>,
    pub tries: usize,
}

/// Returns the stretches that outlast a limit, in any order. The tries are in the order of their starts. O(tries).
///
/// A stretch ends if nobody asks for half the limit. Nobody knows what an answer would have been.
pub(super) fn find<'a>(tries: impl Iterator<Item = Try<'a>>, limit_ns: u64) -> Vec<Stretch<'a>> {
    let mut long = Vec::new();
    let mut close = |stretch: Stretch<'a>| {
        if stretch.tries >= FEWEST_TRIES && stretch.time_ns.end > stretch.time_ns.start + limit_ns {
            long.push(stretch);
        }
    };

    let mut open: HashMap<Part<'a>, Stretch<'a>> = HashMap::new();
    let mut swept_ns = 0;
    for next in tries {
        let now_ns = next.time_ns.start;
        let is_over = |stretch: &Stretch<'_>| now_ns > stretch.time_ns.end + limit_ns / 2;

        // Most keys of a long run are never used again.
        if now_ns > swept_ns + limit_ns {
            for (_, stretch) in open.extract_if(|_, stretch| is_over(stretch)) {
                close(stretch);
            }
            swept_ns = now_ns;
        }
        if next.is_served && open.is_empty() {
            continue;
        }

        for part in next.part.containers() {
            if (next.is_served || open.get(&part).is_some_and(is_over))
                && let Some(mut stretch) = open.remove(&part)
            {
                stretch.time_ns.end = stretch.time_ns.end.min(now_ns);
                close(stretch);
            }

            if !next.is_served {
                let stretch = open.entry(part).or_insert(Stretch {
                    part,
                    time_ns: now_ns..now_ns,
                    tries: 0,
                });
                stretch.time_ns.end = stretch.time_ns.end.max(next.time_ns.end);
                stretch.tries += 1;
            }
        }
    }

    open.into_values().for_each(close);
    long
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    /// The oracle takes the tries of one part at a time, and cuts them at each success and each lull.
    #[test]
    fn stretches_agree_with_a_search_for_each_part() {
        let mut total = 0;

        for seed in 0..100 {
            let rng = &mut StdRng::seed_from_u64(seed);
            let draw = |at| Try {
                part: Part {
                    node: Some(["n1", "n2"][rng.random_range(0..2)]),
                    key: [None, Some("a"), Some("b")][rng.random_range(0..3)],
                    kind: Some(Kind {
                        verb: "txn",
                        writes: rng.random(),
                    }),
                },
                time_ns: at..at + 1,
                is_served: rng.random_bool(0.15),
            };
            let tries: Vec<_> = (0..150).map(draw).collect();

            let mut parts: BTreeSet<_> = (0..8)
                .flat_map(|shape| tries.iter().map(move |next| next.part.widened(shape)))
                .collect();
            parts.remove(&Part::default());

            let mut expected = Vec::new();
            for part in parts {
                let own: Vec<_> = tries
                    .iter()
                    .filter(|next| part.contains(next.part))
                    .collect();
                let failed = own.split(|next| next.is_served).flat_map(|failed| {
                    failed.chunk_by(|left, right| right.time_ns.start <= left.time_ns.end + 10)
                });
                expected.extend(failed.map(|failed| Stretch {
                    part,
                    time_ns: failed[0].time_ns.start..failed[failed.len() - 1].time_ns.end,
                    tries: failed.len(),
                }));
            }
            expected.retain(|stretch| stretch.tries >= 5 && stretch.time_ns.clone().count() > 20);

            let mut found = find(tries.into_iter(), 20);
            found.sort_by_key(|stretch| (stretch.part, stretch.time_ns.start));
            assert_eq!(found, expected, "seed {seed}");
            total += found.len();
        }
        assert!(total > 500, "{total}");
    }
}

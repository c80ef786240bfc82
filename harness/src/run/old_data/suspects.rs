//! Keeps the unexpected answers of a run in bounded memory.
//!
//! Promises may allow thousands of them during a failover. Those must not crowd out one at another time, or of another kind.

use std::collections::BTreeMap;

use records::node::NodeId;
use records::run::old_data::OldKey;

const MOST_KEPT: usize = 500;
/// At first, one answer of each node and kind is kept for each period of this length.
const SHORTEST_PERIOD_NS: u64 = 100_000_000;

/// A read that did not return the last acknowledged value.
#[derive(Clone, Copy, Debug)]
pub(super) struct Suspect {
    pub(super) position: u32,
    pub(super) node: NodeId,
    pub(super) value: Option<i64>,
    pub(super) began_ns: u64,
    pub(super) ended_ns: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    /// The result of a change that was not acknowledged yet.
    Early,
    Absent,
    Outdated,
    Unwritten,
}

#[derive(Debug, Default)]
pub(super) struct Suspects {
    /// The first answer of each period.
    kept: BTreeMap<(u64, NodeId, Kind), Suspect>,
    /// Number of times that the periods have doubled.
    doublings: u32,
}

impl Suspects {
    /// `key` has the change as it was at the end of the read.
    pub(super) fn add(&mut self, suspect: Suspect, key: &OldKey) {
        let is_of_change = key.change.map(|change| change.value) == Some(suspect.value);
        let kind = match suspect.value {
            _ if is_of_change => Kind::Early,
            None => Kind::Absent,
            Some(value) if value == key.loaded => Kind::Outdated,
            Some(_) => Kind::Unwritten,
        };
        let period = (suspect.ended_ns / SHORTEST_PERIOD_NS) >> self.doublings;
        self.kept
            .entry((period, suspect.node, kind))
            .or_insert(suspect);

        if self.kept.len() > MOST_KEPT && self.doublings < u32::BITS {
            self.doublings += 1;
            for ((period, node, kind), suspect) in std::mem::take(&mut self.kept) {
                self.kept.entry((period / 2, node, kind)).or_insert(suspect);
            }
        }
    }

    /// Returns them in the order of their periods.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Suspect> {
        self.kept.values()
    }
}

#[test]
fn a_flood_of_stale_answers_leaves_room_for_other_times_and_kinds() {
    const SECOND_NS: u64 = 1_000_000_000;
    let preload = records::run::old_data::Preload {
        keys: 1,
        value_size: 0,
        seed: 1,
    };
    let key = records::run::old_data::DataSet::new(preload, "register").untouched(0);

    let mut suspects = Suspects::default();
    let mut add = |value, ended_ns| {
        let suspect = Suspect {
            position: 0,
            node: NodeId(1),
            value,
            began_ns: ended_ns,
            ended_ns,
        };
        suspects.add(suspect, &key);
    };
    (0..60_000).for_each(|step| add(None, step * SECOND_NS / 100));
    add(Some(0), 600 * SECOND_NS);
    add(None, 610 * SECOND_NS);

    assert!(suspects.iter().count() <= MOST_KEPT);
    assert!(suspects.iter().any(|kept| kept.value == Some(0)));
    assert!(suspects.iter().any(|kept| kept.ended_ns == 610 * SECOND_NS));
}

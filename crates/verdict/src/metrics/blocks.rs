//! The times in which nodes were paused or links were cut.

use std::collections::BTreeMap;
use std::ops::Range;

use records::run::observation::Observation;

/// A time in which a node was paused, or its link to a `receiver` was cut.
pub(crate) struct Block<'a> {
    pub(crate) node: &'a str,
    pub(crate) receiver: Option<&'a str>,
    pub(crate) time_ns: Range<u64>,
}

/// Returns the recorded pauses and cuts. The last heal ends all of them without a record.
pub(crate) fn recorded(observations: &[Observation], last_heal_ns: u64) -> Vec<Block<'_>> {
    let mut blocks: Vec<Block<'_>> = Vec::new();
    let mut open = BTreeMap::new();

    for observation in observations {
        let Observation::Block {
            time_ns,
            fault,
            node,
            receiver,
            is_blocked,
        } = observation
        else {
            continue;
        };

        if *is_blocked {
            open.insert((fault, node, receiver), blocks.len());
            blocks.push(Block {
                node,
                receiver: receiver.as_deref(),
                time_ns: *time_ns..last_heal_ns,
            });
        } else if let Some(position) = open.remove(&(fault, node, receiver)) {
            blocks[position].time_ns.end = *time_ns;
        }
    }
    blocks
}

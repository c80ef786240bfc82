//! The operations that a fault orders in place of the workload's own.
//!
//! Each write has a key of its own, so no later write hides its loss or its return, and the checks of
//! [lasting writes](crate::lasting) judge it. A database's own queue gets messages instead, which the final drain must find.

use smol_str::{SmolStr, format_smolstr};

use crate::{Load, Op, Workload, lasting, native_queue};

/// Values are above those of all workloads and of lasting writes, and fit into 32 bits.
const VALUES_ABOVE: i64 = 1_900_000_000;

/// The kind of operation with which a database takes ordered writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ordered {
    /// Writes and reads of keys.
    Keys,
    /// Messages in a queue.
    Messages,
}

impl Ordered {
    /// Returns the kind that the checks of a workload can judge.
    ///
    /// # Errors
    /// They can judge neither kind. The text is the reason, as a clause.
    pub fn of(workload: &dyn Workload, load: &Load) -> Result<Ordered, &'static str> {
        match lasting::obstacle(workload, load) {
            None => Ok(Ordered::Keys),
            Some(_) if workload.name() == native_queue::NAME => Ok(Ordered::Messages),
            Some(obstacle) => Err(obstacle),
        }
    }

    /// Returns the write with this number. A run must use each number once.
    pub fn write(self, number: u32) -> Op {
        let value = VALUES_ABOVE + i64::from(number);
        match self {
            Ordered::Keys => Op::Write {
                key: key(number),
                value,
            },
            Ordered::Messages => native_queue::QueueAct::Publish(value).op(),
        }
    }

    /// Returns the read that shows whether that write has happened. `None` for a queue, because a consume changes it.
    pub fn read(self, number: u32) -> Option<Op> {
        (self == Ordered::Keys).then(|| Op::Read { key: key(number) })
    }
}

fn key(number: u32) -> SmolStr {
    format_smolstr!("{}s{number}", lasting::PREFIX)
}

//! Keeps the values of the parts of a mix distinct and short. Each part counts from 1, and a last digit names the part.

use checker::Event;
use serde_json::Value;

use crate::op::{Act, ConditionalTxn, LeaseAct, Op, ReadWriteTxn, Step};

/// Workloads that can use a lane. The others compute with their values.
const USERS: [&str; 7] = [
    "register", "append", "watch", "lease", "wr", "set", "delete",
];

const LANES: i64 = 10;

/// The values of one part: every tenth number after `start`.
#[derive(Clone, Copy)]
pub(crate) struct Lane {
    start: i64,
}

impl Lane {
    /// Returns the lane of a workload, if it can use one.
    pub(crate) fn of(workload: &str, values_above: i64) -> Option<Lane> {
        let digit = USERS.iter().position(|user| *user == workload)?;
        Some(Lane {
            start: values_above + digit as i64,
        })
    }

    /// Replaces the part's own values with those of the lane.
    pub(crate) fn enter(self, op: &mut Op) {
        let replace =
            |value: &mut i64| *value = value.saturating_mul(LANES).saturating_add(self.start);

        match op {
            Op::Write { value, .. }
            | Op::Lease {
                act: LeaseAct::Put { value, .. },
                ..
            } => replace(value),
            Op::Cas { old, new, .. } => old.iter_mut().chain([new]).for_each(replace),
            ReadWriteTxn(steps) => {
                for step in steps {
                    if let Step::Write(_, value) | Step::Append(_, value) = step {
                        replace(value);
                    }
                }
            }
            ConditionalTxn(transaction) => {
                for act in transaction
                    .then
                    .iter_mut()
                    .chain(&mut transaction.otherwise)
                {
                    if let Act::Put(_, value) = act {
                        replace(value);
                    }
                }
            }
            _ => {}
        }
    }

    /// Restores the part's own values in an event of a register. No user of a lane looks at the values of other events.
    pub(crate) fn leave(self, event: &mut Event) {
        if !["read", "write", "cas"].contains(&event.f.as_str()) {
            return;
        }

        let values = match &mut event.value {
            Value::Array(pair) => pair.as_mut_slice(),
            single => std::slice::from_mut(single),
        };
        for value in values.iter_mut().chain(&mut event.current) {
            if let Some(number) = value.as_i64() {
                *value = (number.saturating_sub(self.start) / LANES).into();
            }
        }
    }
}

//! Transactions that write or read many old keys in one request.

use std::ops::Range;

use records::plan::Plan;
use records::run::old_data::{DataSet, OldKey};
use workloads::{
    Act, ConditionalReply, ConditionalTxn, Found, Op, ReadWriteReply, ReadWriteTxn, Reply, Step,
    Transaction,
};

/// Most keys of a transaction. etcd takes 128 operations.
pub(super) const MOST_KEYS: u32 = 100;
/// Most bytes of a transaction. ZooKeeper takes 1 MB.
const MOST_BYTES: usize = 256_000;

/// The kind of transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Batch {
    Conditional,
    Steps,
}

impl Batch {
    /// Returns the kind that the clients of a plan know.
    pub(super) fn spoken(plan: &Plan) -> Option<Batch> {
        let load = plan.for_workload();
        let is_spoken = |batch: &Batch| load.speaks(batch.read(&[]).verb());

        [Batch::Conditional, Batch::Steps]
            .into_iter()
            .find(is_spoken)
    }

    /// Returns the number of keys that fit into one transaction.
    pub(super) fn size(value_size: usize) -> u32 {
        (MOST_BYTES / value_size.max(1)).clamp(1, MOST_KEYS as usize) as u32
    }

    pub(super) fn write(self, data: DataSet, numbers: Range<u32>) -> Op {
        let pairs = numbers.map(|number| (data.key(number), data.value(number)));

        match self {
            Batch::Conditional => ConditionalTxn(Transaction {
                then: pairs.map(|(key, value)| Act::Put(key, value)).collect(),
                ..Transaction::default()
            }),
            Batch::Steps => {
                ReadWriteTxn(pairs.map(|(key, value)| Step::Write(key, value)).collect())
            }
        }
    }

    pub(super) fn read(self, keys: &[(u32, OldKey)]) -> Op {
        let names = keys.iter().map(|(_, old)| old.key.as_str().into());

        match self {
            Batch::Conditional => ConditionalTxn(Transaction {
                then: names.map(Act::Get).collect(),
                ..Transaction::default()
            }),
            Batch::Steps => ReadWriteTxn(names.map(Step::Read).collect()),
        }
    }
}

/// Returns the values in the reply to [`Batch::read`]. `None` if it has anything else.
pub(super) fn values(reply: Reply) -> Option<Vec<Option<i64>>> {
    let of_step = |found: Found| match found {
        Found::Nothing => Some(None),
        Found::Value(value) => Some(Some(value)),
        Found::List(_) | Found::Rows(_) => None,
    };

    match reply {
        ConditionalReply { got, .. } => {
            let values = got.into_iter().map(|got| got.map(|(value, _)| value));
            Some(values.collect())
        }
        ReadWriteReply(found) => found.into_iter().map(of_step).collect(),
        _ => None,
    }
}

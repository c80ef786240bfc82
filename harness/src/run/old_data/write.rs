//! Loads old data through the database's clients: several at a time, and in transactions where those work.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use futures_util::future::try_join_all;
use workloads::{
    Act, ConditionalReply, ConditionalTxn, Op, ReadWriteReply, ReadWriteTxn, Reply, Step,
    Transaction,
};

use super::{OldKeys, invoke};
use cluster::deployment::{Client, Error};
use records::old_data::DataSet;
use util::sync::lock;

/// Most keys and bytes of a transaction. etcd takes 128 operations, and ZooKeeper 1 MB.
const BATCH_KEYS: usize = 100;
const BATCH_BYTES: usize = 256_000;

/// Number of clients with transactions, and without. Single writes must share their syncs to be quick.
const FEW_CLIENTS: usize = 3;
const MANY_CLIENTS: usize = 12;

/// Factor for the time limit of an operation.
const PATIENCE: u32 = 10;
/// Tries of a transaction after which its keys are written one by one.
const BATCH_TRIES: usize = 3;
/// Time between two tries.
const PAUSE: Duration = Duration::from_millis(50);

/// A way to write many keys in one request.
#[derive(Clone, Copy)]
enum Batch {
    Conditional,
    Steps,
}

impl Batch {
    fn op(self, data: DataSet, numbers: Range<u32>) -> Op {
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
}

struct Loading<'a> {
    old: &'a OldKeys<'a>,
    timeout: Duration,
    in_doubt: Mutex<BTreeSet<u32>>,
}

/// Writes all keys. Returns those of which a try had an unknown outcome.
///
/// # Errors
/// A write has failed for as long as a recovery may take.
pub(super) async fn all(old: &OldKeys<'_>) -> Result<BTreeSet<u32>, String> {
    let loading = Loading {
        old,
        timeout: old.plan.limits().operation() * PATIENCE,
        in_doubt: Mutex::default(),
    };
    let keys = old.data.preload.keys;
    let size = (BATCH_BYTES / old.data.preload.value_size.max(1)).clamp(1, BATCH_KEYS) as u32;
    let batch = loading.working_batch(keys..keys + size).await;

    let starts = Mutex::new((0..keys).step_by(size as usize));
    let next = || lock(&starts).next();
    let starting = tokio::sync::Mutex::new(());
    let work = async |_| {
        // Programs that start together may all miss their time limit, and a small load needs only the first ones.
        let turn = starting.lock().await;
        if lock(&starts).len() == 0 {
            return Ok(());
        }
        let mut client = old.writer(loading.timeout).await;
        drop(turn);

        while let Some(start) = next() {
            loading
                .write(&mut *client, batch, start..keys.min(start + size))
                .await?;
        }
        Ok::<_, String>(())
    };

    let clients = batch.map_or(MANY_CLIENTS, |_| FEW_CLIENTS);
    try_join_all((0..clients).map(work)).await?;
    Ok(std::mem::take(&mut *lock(&loading.in_doubt)))
}

impl Loading<'_> {
    /// Tries a transaction on `spare` keys. A database may refuse one that spans shards, and a client may keep the keys of
    /// transactions apart from those of `read`.
    async fn working_batch(&self, spare: Range<u32>) -> Option<Batch> {
        let data = self.old.data;
        let load = self.old.plan.for_workload();
        let is_spoken = |batch: &Batch| load.speaks(batch.op(data, spare.clone()).verb());
        let batch = [Batch::Conditional, Batch::Steps]
            .into_iter()
            .find(is_spoken)?;

        let mut client = self.old.writer(self.timeout).await;
        self.write_batch(&mut *client, batch, spare.clone()).await?;

        let read = Op::Read {
            key: data.key(spare.start),
        };
        let found = invoke(&mut *client, &read, self.timeout).await.ok()?;
        (found == Reply::Value(Some(data.value(spare.start)))).then_some(batch)
    }

    async fn write(
        &self,
        client: &mut dyn Client,
        batch: Option<Batch>,
        numbers: Range<u32>,
    ) -> Result<(), String> {
        if let Some(batch) = batch
            && self
                .write_batch(client, batch, numbers.clone())
                .await
                .is_some()
        {
            return Ok(());
        }

        for number in numbers {
            let key = self.old.data.key(number);
            let op = Op::Write {
                key: key.clone(),
                value: self.old.data.value(number),
            };

            let end = Instant::now() + self.timeout + self.old.cluster.profile().recovers_within;
            while let Err(why) = self.attempt(client, &op, number..number + 1).await {
                if Instant::now() > end {
                    return Err(format!("the write of {key} kept failing: {why}"));
                }
            }
        }
        Ok(())
    }

    async fn write_batch(
        &self,
        client: &mut dyn Client,
        batch: Batch,
        numbers: Range<u32>,
    ) -> Option<()> {
        let op = batch.op(self.old.data, numbers.clone());

        for _ in 0..BATCH_TRIES {
            if self.attempt(client, &op, numbers.clone()).await.is_ok() {
                return Some(());
            }
        }
        None
    }

    async fn attempt(
        &self,
        client: &mut dyn Client,
        op: &Op,
        numbers: Range<u32>,
    ) -> Result<(), String> {
        let why = match invoke(client, op, self.timeout).await {
            Ok(
                Reply::Done { .. }
                | ReadWriteReply(_)
                | ConditionalReply {
                    succeeded: true, ..
                },
            ) => return Ok(()),
            Ok(_) => "the database refused it".into(),
            Err(Error::Definite(why)) => why,
            Err(Error::Indefinite(why)) => {
                lock(&self.in_doubt).extend(numbers);
                why
            }
        };

        tokio::time::sleep(PAUSE).await;
        Err(why)
    }
}

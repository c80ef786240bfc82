//! Loads old data through the database's clients: several at a time, and in transactions where those work.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use futures_util::future::try_join_all;
use workloads::{ConditionalReply, Op, ReadWriteReply, Reply};

use super::batch::Batch;
use super::{OldKeys, Spare, invoke};
use cluster::deployment::{Client, Error};
use stdx::sync::lock;

/// Number of clients with transactions, and without. Single writes must share their syncs to be quick.
const FEW_CLIENTS: usize = 3;
const MANY_CLIENTS: usize = 12;

/// Factor for the time limit of an operation.
const PATIENCE: u32 = 10;
/// Tries of a transaction after which its keys are written one by one.
const BATCH_TRIES: usize = 3;
/// Time between two tries.
const PAUSE: Duration = Duration::from_millis(50);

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
    let loading = Loading::new(old);
    let keys = old.data.preload.keys;
    let size = Batch::size(old.data.preload.value_size);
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

/// Returns the error of a database that answers reads, but takes no new key for as long as a recovery may take.
pub(super) async fn why_full(old: &OldKeys<'_>) -> Option<String> {
    let loading = Loading::new(old);
    let number = old.spare_number(Spare::Room);
    let key = old.data.key(number);
    let write = Op::Write {
        key: key.clone(),
        value: old.data.value(number),
    };

    let mut client = old.writer(loading.timeout).await;
    let end = Instant::now() + old.cluster.profile().recovers_within;
    let why = loop {
        let attempt = loading.attempt(&mut *client, &write, number..number + 1);
        let why = attempt.await.err()?;
        if Instant::now() > end {
            break why;
        }
    };

    // One that answers nothing is stuck, which is its own fault. A failed request moves the client on to the next node.
    let mut client = old.writer(loading.timeout).await;
    let read = Op::Read { key };
    for _ in old.serving_nodes() {
        if invoke(&mut *client, &read, loading.timeout).await.is_ok() {
            return Some(why);
        }
    }
    None
}

impl<'a> Loading<'a> {
    fn new(old: &'a OldKeys<'a>) -> Loading<'a> {
        Loading {
            old,
            timeout: old.plan.limits().operation() * PATIENCE,
            in_doubt: Mutex::default(),
        }
    }

    /// Tries a transaction on `spare` keys. A database may refuse one that spans shards, and a client may keep the keys of
    /// transactions apart from those of `read`.
    async fn working_batch(&self, spare: Range<u32>) -> Option<Batch> {
        let data = self.old.data;
        let batch = Batch::spoken(self.old.plan)?;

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
        let op = batch.write(self.old.data, numbers.clone());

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

//! Chooses the keys to ask a restored cluster for, and reads them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::path::Path;
use std::time::{Duration, Instant};

use checker::{Event, Kind, Process};
use serde_json::Value;
use workloads::{Op, ReadWriteTxn, Step, ledger};

use crate::run::outcome;
use crate::run::worker::FINAL_PATIENCE;
use cluster::Cluster;
use cluster::deployment::{Client, Error, Pinning};
use records::backups::{Backup, Contents, Outcome};
use records::node::NodeId;
use records::old_data::OldData;
use records::run_end::RunEnd;
use util::clock::nanos;
use util::exit;
use verdict::checks::backup::accounts;

/// Most keys that were written last before the end of the backup, and most others.
const SAMPLE: usize = 1000;
/// Most keys that were first written after the backup. They show whether a restore has also replayed later writes.
const LATER: usize = 50;
/// Time between two tries of a read.
const PAUSE: Duration = Duration::from_millis(200);

/// Returns the keys to read, each with its operation.
pub(super) fn choose(
    run: &Path,
    backup: &Backup,
    ending: &RunEnd,
) -> Result<Vec<(String, Op)>, exit::Error> {
    let mut written = HashMap::<String, (u64, Op)>::new();
    let mut later = BTreeMap::<String, Op>::new();
    records::each_line(&run.join(records::HISTORY), |event: Event| {
        if event.kind != Kind::Invoke {
            return;
        }
        for (key, _) in ledger::writes(&event, &event) {
            if nanos(event.time) <= backup.ended_ns {
                written.insert(key.into(), (event.index, ledger::read_after(&event, key)));
            } else if later.len() < LATER && !written.contains_key(key) {
                later.insert(key.into(), ledger::read_after(&event, key));
            }
        }
        // The total needs every account.
        for key in accounts(&event) {
            written.insert(
                key.into(),
                (u64::MAX, ReadWriteTxn(vec![Step::Read(key.into())])),
            );
        }
    })?;

    let mut newest: Vec<_> = written.into_iter().collect();
    newest.sort_by_key(|(_, (index, _))| Reverse(*index));
    let older = newest.split_off(SAMPLE.min(newest.len()));
    let step = older.len().div_ceil(SAMPLE).max(1);
    let chosen = newest.into_iter().chain(older.into_iter().step_by(step));
    let mut reads: Vec<_> = chosen.map(|(key, (_, op))| (key, op)).collect();
    reads.extend(later);

    if let Some(OldData::Loaded { sample, .. }) = &ending.old_data {
        reads.extend(sample.iter().map(|old| {
            (
                old.key.clone(),
                Op::Read {
                    key: old.key.as_str().into(),
                },
            )
        }));
    }
    Ok(reads)
}

/// Reads at the leader. `timeout` is the time limit of a usual operation.
pub(super) async fn run(cluster: &Cluster, reads: Vec<(String, Op)>, timeout: Duration) -> Outcome {
    let timeout = timeout * FINAL_PATIENCE;
    let serves = |node: &NodeId| cluster.addresses().layout().service_of(*node).has_clients;
    let first = cluster
        .members()
        .leader()
        .filter(serves)
        .unwrap_or(NodeId(1));
    let mut client = cluster
        .deployment()
        .client(Pinning::FollowsLeader(first), timeout);
    client.prepare().await;

    let mut contents = Contents::new();
    for (key, op) in reads {
        let end = Instant::now() + cluster.profile().recovers_within;
        let value = loop {
            match read(&mut *client, &op, timeout).await {
                Ok(value) => break value,
                Err(error) if Instant::now() > end => return Outcome::Unreadable { key, error },
                Err(_) => tokio::time::sleep(PAUSE).await,
            }
        };
        contents.insert(key, value);
    }
    Outcome::Read(contents)
}

async fn read(client: &mut dyn Client, op: &Op, timeout: Duration) -> Result<Value, String> {
    let reply = tokio::time::timeout(3 * timeout, client.invoke(op)).await;
    let end = outcome::ending(
        op,
        reply.unwrap_or_else(|_| Err(Error::Indefinite("timed out".into()))),
    );
    if let Some(error) = end.error {
        return Err(error.into());
    }

    let event = |kind, value| Event {
        key: op.key().cloned(),
        ..Event::new(0, Process::Nemesis, kind, op.f(), value)
    };
    let invocation = event(Kind::Invoke, op.value());
    let completion = event(Kind::Ok, end.value);
    let found = ledger::reads(&invocation, &completion).pop();
    found
        .map(|(_, value)| value.clone())
        .ok_or_else(|| "the reply has no value".into())
}

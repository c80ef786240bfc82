//! The reads and writes of a copy. They are outside the history.

use std::time::{Duration, Instant};

use checker::{Event, Kind, Process};
use serde_json::Value;
use workloads::{Op, ledger};

use crate::run::outcome;
use crate::run::phases::Testbed;
use crate::run::worker::FINAL_PATIENCE;
use cluster::Cluster;
use cluster::deployment::{Client, Error, Pinning};
use records::run::copies::{Contents, Outcome};

/// Time between two tries of an operation.
const PAUSE: Duration = Duration::from_millis(100);

/// A client that repeats each operation until it succeeds.
pub(super) struct PatientClient<'a> {
    cluster: &'a Cluster,
    client: Box<dyn Client>,
    timeout: Duration,
    /// Time for all tries of one operation.
    pub(super) patience: Duration,
}

impl<'a> PatientClient<'a> {
    pub(super) async fn new(testbed: Testbed<'a>, pinning: Pinning) -> PatientClient<'a> {
        let cluster = &**testbed.cluster;
        let timeout = testbed.plan.limits().operation() * FINAL_PATIENCE;
        let mut client = cluster.deployment().client(pinning, timeout);
        client.prepare().await;

        PatientClient {
            cluster,
            client,
            timeout,
            patience: cluster.profile().recovers_within,
        }
    }

    /// Reads each key with its operation.
    pub(super) async fn read_all(&mut self, reads: &[(String, Op)]) -> Result<Contents, Outcome> {
        let mut contents = Contents::new();

        for (key, op) in reads {
            let found = self.invoke(op).await.and_then(|reply| value_in(op, reply));
            let key = key.clone();
            match found {
                Ok(value) => contents.insert(key, value),
                Err(error) => return Err(Outcome::Unreadable { key, error }),
            };
        }
        Ok(contents)
    }

    /// Returns the value of the reply, or the last error.
    pub(super) async fn invoke(&mut self, op: &Op) -> Result<Value, String> {
        let deadline = Instant::now() + self.patience;

        loop {
            let reply = tokio::time::timeout(3 * self.timeout, self.client.invoke(op)).await;
            let reply = reply.unwrap_or_else(|_| Err(Error::Indefinite("timed out".into())));
            let end = outcome::ending(op, reply);
            let Some(error) = end.error else {
                return Ok(end.value);
            };

            if Instant::now() > deadline || self.cluster.diagnosis().first_crash().is_some() {
                return Err(error.into());
            }
            tokio::time::sleep(PAUSE).await;
        }
    }
}

/// Returns what the reply to a read says about its key.
fn value_in(op: &Op, reply: Value) -> Result<Value, String> {
    let event = |kind, value| Event {
        key: op.key().cloned(),
        ..Event::new(0, Process::Nemesis, kind, op.f(), value)
    };
    let invocation = event(Kind::Invoke, op.value());
    let completion = event(Kind::Ok, reply);

    let found = ledger::reads(&invocation, &completion).pop();
    let (_, value) = found.ok_or("the reply has no value")?;
    Ok(value.clone())
}

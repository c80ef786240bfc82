//! One client of a node's program. All clients of a node share its standard streams.

use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use protocol::padding;
use sandbox::process::Pipes;
use serde_json::{Value, json};
use tokio::time::{Instant, timeout, timeout_at};

use super::session::{Promise, Session};
use crate::file::child::Silence;
use crate::messages::Hello;
use stdx::sync::lock;

/// A client sends no further request while the program owes it an answer, for at most this many time limits. Nothing can
/// cancel a request, so a slow node would otherwise never get through those that nobody waits for.
const OWED_FOR: u32 = 10;

/// Leads to the latest process of a node.
#[derive(Default)]
pub(crate) struct Endpoint(Mutex<Option<Arc<Session>>>);

impl Endpoint {
    /// Returns the pipes for a new process, which gets all later requests.
    pub fn connect(&self, greeting: &str, log: &Path) -> io::Result<Pipes> {
        let (session, pipes) = Session::open(greeting, log)?;
        *lock(&self.0) = Some(Arc::new(session));
        Ok(pipes)
    }

    fn session(&self) -> Result<Arc<Session>, Silence> {
        lock(&self.0).clone().ok_or(Silence::Down)
    }
}

pub(crate) struct Caller {
    endpoint: Arc<Endpoint>,
    value_size: usize,
    /// Limit for the few values that are larger than the others.
    largest_value: usize,
    /// An answer that is late, and the time until which this client waits for it.
    owed: Option<(Promise, Instant)>,
}

impl Caller {
    pub fn new(endpoint: Arc<Endpoint>, value_size: usize) -> Caller {
        Caller {
            endpoint,
            value_size,
            largest_value: 0,
            owed: None,
        }
    }

    /// Lets some writes have [large values](padding::large_size), up to this size.
    pub fn with_large_values(self, largest_value: usize) -> Caller {
        Caller {
            largest_value,
            ..self
        }
    }

    /// Waits until this client may send a request, at most for `limit`.
    pub async fn ready(&mut self, limit: Duration) -> Result<Arc<Hello>, Silence> {
        let deadline = Instant::now() + limit;
        if let Some((promise, until)) = &mut self.owed
            && Instant::now() < *until
            && timeout_at(deadline, promise).await.is_err()
        {
            return Err(Silence::Busy);
        }
        self.owed = None;

        let session = self.endpoint.session()?;
        match timeout_at(deadline, session.hello()).await {
            Ok(Some(hello)) => hello.map_err(Silence::Broken),
            Ok(None) => Err(Silence::Down),
            Err(_) => Err(Silence::Starting),
        }
    }

    /// Sends a request and waits for its answer.
    pub(crate) async fn exchange(
        &mut self,
        mut request: Value,
        hello: &Hello,
        limit: Duration,
    ) -> Result<Value, Silence> {
        // Old data has another size than the workload's values, and both go to one process.
        if hello.features.pads_values {
            let large = large_size(&request, hello).unwrap_or(0);
            let large = large.min(self.largest_value);
            request["value_size"] = json!(self.value_size.max(large));
        }

        let mut promise = self
            .endpoint
            .session()?
            .send(request)
            .ok_or(Silence::Down)?;
        match timeout(limit, &mut promise).await {
            Ok(Ok(answer)) => answer.map_err(Silence::Broken),
            Ok(Err(_)) => Err(Silence::Ended),
            Err(_) => {
                self.owed = Some((promise, Instant::now() + limit * OWED_FOR));
                Err(Silence::Timeout)
            }
        }
    }
}

/// A client without the verb `write` gets no lasting writes, so the elements of its sets have the large values.
fn large_size(request: &Value, hello: &Hello) -> Option<usize> {
    if request["f"] == "add" && !hello.verbs.iter().any(|verb| verb == "write") {
        padding::large_size_of_number(request["value"].as_i64()?)
    } else {
        padding::large_size(request["key"].as_str()?)
    }
}

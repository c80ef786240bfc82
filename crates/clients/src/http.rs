//! HTTP requests that are never repeated, and what it means when they get no reply.

use std::net::IpAddr;
use std::time::Duration;

use protocol::{Failure, Greeting};
use reqwest::{ClientBuilder, Method, RequestBuilder, Response};
use serde_json::Value;
use tokio::time::{Instant, timeout_at};

/// Time for which a watch collects changes.
const COLLECTS: Duration = Duration::from_millis(250);
/// Maximum number of bytes that one watch collects. One line of etcd may have the values of 1,000 revisions.
const MOST: usize = 64 << 20;

/// Result of a request.
pub type Outcome<T> = Result<T, Failure>;

/// Returns the failure for a reply that cannot be read.
pub fn strange(body: &Value) -> Failure {
    Failure::Unknown(format!("an unexpected answer: {body}"))
}

/// A request certainly did not happen only if there never was a connection.
fn lost(error: reqwest::Error) -> Failure {
    match (error.is_connect(), error.is_timeout()) {
        (true, _) => Failure::NotDone("cannot connect".into()),
        (_, true) => Failure::Unknown("timed out".into()),
        _ => Failure::Unknown("connection lost".into()),
    }
}

/// Prepares an HTTP client that never repeats a request, and connects from this address of the machine.
pub fn builder(from: Option<IpAddr>) -> ClientBuilder {
    reqwest::Client::builder()
        .local_address(from)
        .redirect(reqwest::redirect::Policy::none())
        .retry(reqwest::retry::never())
        .no_proxy()
        .tcp_nodelay(true)
        // An open watch sends nothing, so only a probe tells it that a fault has taken the other end of its connection.
        .tcp_keepalive(Duration::from_secs(2))
        .tcp_keepalive_interval(Duration::from_secs(2))
        .tcp_keepalive_retries(60)
}

/// Client for one operation at a time. All requests of an operation share its time limit.
pub struct Http {
    client: reqwest::Client,
    /// Its `node` gets the next request.
    pub greeting: Greeting,
    /// Node that got the last request.
    pub asked: String,
    /// Leader that a reply has named.
    pub hint: Option<String>,
    /// Time limit of an operation.
    pub limit: Duration,
    /// End of the operation's time.
    pub until: Instant,
    /// The open watch, and the beginning of its next line.
    watch: Option<(Response, Vec<u8>)>,
}

impl Http {
    /// Creates a client of the greeting's node.
    pub fn new(greeting: Greeting, from: Option<IpAddr>) -> Result<Http, String> {
        let limit = Duration::from_millis(greeting.timeout_ms);
        // Shorter than the request's, so that a request without a connection is known as never sent.
        let client = builder(from).connect_timeout(limit * 9 / 10).build();
        Ok(Http {
            client: client.map_err(|error| format!("no HTTP client: {error}"))?,
            asked: greeting.node.clone(),
            greeting,
            hint: None,
            limit,
            until: Instant::now() + limit,
            watch: None,
        })
    }

    /// Begins the next operation.
    pub fn begin(&mut self) {
        self.until = Instant::now() + self.limit;
    }

    /// Ends an operation that has failed. The next watch may begin at another revision or node.
    pub fn failed(&mut self) {
        self.watch = None;
        match self.hint.take() {
            _ if !self.greeting.follows_leader => {}
            Some(leader) if self.greeting.nodes.contains_key(&leader) => {
                self.greeting.node = leader
            }
            _ => self.greeting.move_on(),
        }
    }

    /// Builds a request, without a body if that is `null`.
    pub fn request(&mut self, method: Method, path: &str, body: &Value) -> RequestBuilder {
        self.asked.clone_from(&self.greeting.node);
        let url = format!("http://{}{path}", self.greeting.address());
        let request = self.client.request(method, url);
        match body {
            Value::Null => request,
            body => request.json(body),
        }
    }

    /// Sends a request, without a body if that is `null`. Returns whether the status is one of success, and
    /// the reply.
    pub async fn ask(
        &mut self,
        method: Method,
        path: &str,
        body: &Value,
    ) -> Outcome<(bool, Value)> {
        let request = self.request(method, path, body);
        self.send(request).await
    }

    /// Returns the time that the operation has left.
    pub fn left(&self) -> Duration {
        self.until.saturating_duration_since(Instant::now())
    }

    /// Does the same as [`Http::ask`] with a request that the caller has built.
    pub async fn send(&mut self, request: RequestBuilder) -> Outcome<(bool, Value)> {
        let reply = request.timeout(self.left()).send().await.map_err(lost)?;
        let is_ok = reply.status().is_success();
        Ok((is_ok, reply.json().await.map_err(lost)?))
    }

    /// Sends a request whose reply never ends. Returns the complete lines that arrive within [`COLLECTS`].
    pub async fn lines(&mut self, method: Method, path: &str, body: &Value) -> Outcome<String> {
        let (mut reply, mut bytes) = match self.watch.take() {
            Some(open) => open,
            None => {
                let sent = timeout_at(self.until, self.request(method, path, body).send()).await;
                let sent = sent.map_err(|_| Failure::Unknown("timed out".into()))?;
                (sent.map_err(lost)?, Vec::new())
            }
        };
        if !reply.status().is_success() {
            return Err(Failure::Unknown(reply.status().to_string()));
        }
        let usual_end = self.until.min(Instant::now() + COLLECTS);
        // A long line gets more time, or each new watch would give up on the same one.
        let latest_end = usual_end.max(self.until - self.limit / 4);
        let mut has_ended = false;

        while !has_ended && bytes.len() < MOST {
            let is_in_line = bytes.last().is_some_and(|byte| *byte != b'\n');
            let until = if is_in_line { latest_end } else { usual_end };
            let Ok(chunk) = timeout_at(until, reply.chunk()).await else {
                break;
            };
            let chunk = chunk.map_err(lost)?;
            has_ended = chunk.is_none();
            bytes.extend_from_slice(&chunk.unwrap_or_default());
        }
        let last_break = bytes.iter().rposition(|byte| *byte == b'\n');
        let rest = bytes.split_off(last_break.map_or(0, |at| at + 1));
        if self.greeting.open_watches && !has_ended && rest.len() < MOST {
            self.watch = Some((reply, rest));
        }
        Ok(String::from_utf8_lossy(&bytes).into())
    }
}

//! Client that sends the HTTP requests of a system file.
//!
//! A crash also ends an HTTP reply that has no `Content-Length`, so half a JSON document is no answer. If such a reply
//! to a read has no JSON at all, Ordeal reads the key `ordeal-unwritten`. The first reply means "absent" only if the
//! second one has no JSON either.

use std::collections::BTreeSet;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use protocol::padding::{MARK, pad};
use reqwest::header::{CONTENT_LENGTH, HeaderMap};
use reqwest::{Method, StatusCode};
use serde_json::Value;
use tracing::debug;
use workloads::{Op, Reply};

use super::check::OF_REQUESTS;
use super::config::{Config, Request};
use super::template;
use crate::http::{http_from, lost};
use cluster::deployment::{BoxFuture, Client, Error};
use cluster::network::addresses::RunAddresses;
use records::node::NodeId;

/// A key that nobody writes. Its read shows how a server says "absent".
const UNWRITTEN: &str = "ordeal-unwritten";
/// Time in which a kill reaches all processes of a server.
const DIES_WITHIN: Duration = Duration::from_millis(20);

/// A reply as it has arrived.
struct Received {
    status: u16,
    body: Body,
}

/// The evidence in a reply that it is complete.
///
/// A reply without a length ends when its connection does, and a crash closes that too. A proxy passes such an end on as
/// the last chunk. So only a length or a complete document proves that nothing is missing.
#[derive(Debug, PartialEq)]
enum Body {
    /// It is whole. `null` if it is no JSON.
    Whole(Value),
    /// It is the beginning of a document.
    Cut,
    /// It is a bare number, which may have had more digits.
    Digits(Value),
    /// It has no JSON, and may have had some.
    Blank,
}

impl Body {
    fn of(bytes: &[u8], has_length: bool) -> Body {
        let ends_with_digit = bytes.last().is_some_and(u8::is_ascii_digit);

        match serde_json::from_slice::<Value>(bytes) {
            Ok(number) if ends_with_digit && !has_length => Body::Digits(number),
            Ok(document) => Body::Whole(document),
            Err(error) if error.is_eof() && !bytes.trim_ascii().is_empty() => Body::Cut,
            Err(_) if has_length => Body::Whole(Value::Null),
            Err(_) => Body::Blank,
        }
    }
}

/// The parts of a request that have placeholders, with the values of one operation.
struct Filled {
    path: String,
    body: Option<String>,
    headers: HeaderMap,
}

impl Filled {
    fn of(
        config: &Config,
        request: &Request,
        op: &Op,
        value_size: usize,
    ) -> Result<Filled, String> {
        let of_operation = |name: &str| {
            OF_REQUESTS
                .contains(&name)
                .then(|| value(op, name, value_size))
        };
        let headers = request.headers.filled(|text| {
            Ok(template::fill(text, |name| {
                of_operation(name).or_else(|| config.setting(name))
            }))
        })?;

        Ok(Filled {
            path: template::fill(&request.path, of_operation),
            body: request
                .body
                .as_ref()
                .map(|body| template::fill(body, of_operation)),
            headers,
        })
    }
}

/// Returns the call of `curl` that does a read, and prints the reply with its status. `None` for any other operation.
pub(super) fn curl(
    config: &Config,
    addresses: &RunAddresses,
    node: NodeId,
    op: &Op,
) -> Option<Command> {
    let request = config
        .client
        .read
        .as_ref()
        .filter(|_| matches!(op, Op::Read { .. }))?;
    let filled = Filled::of(config, request, op, 0).ok()?;

    let mut curl = addresses.command("curl");
    curl.args([
        "-sSgL",
        "--noproxy",
        "*",
        "--max-time",
        "5",
        "-X",
        &request.method,
    ]);
    curl.args(["-w", " (status %{http_code} of %{url_effective})\\n"]);
    if let Some(body) = filled.body {
        curl.args(["-H", "content-type: application/json", "--data-raw", &body]);
    }
    for (name, value) in &filled.headers {
        curl.args([
            "-H",
            &format!("{name}: {}", String::from_utf8_lossy(value.as_bytes())),
        ]);
    }
    curl.arg(format!("http://{}{}", addresses.client(node), filled.path));
    Some(curl)
}

/// Connection of one worker.
pub struct Http {
    addresses: Arc<RunAddresses>,
    described: Arc<Config>,
    http: reqwest::Client,
    node: NodeId,
    /// After an error, the client goes on with the next node, as a driver would.
    follows_leader: bool,
    is_of_harness: bool,
    value_size: usize,
    /// Verbs and statuses whose replies have had a document.
    with_documents: BTreeSet<(&'static str, u16)>,
}

impl Http {
    /// Creates a client of one node. `timeout` limits each request. A client of the harness bypasses links and
    /// proxies, so that no fault is spent on a probe.
    pub fn new(
        addresses: &Arc<RunAddresses>,
        described: &Arc<Config>,
        node: NodeId,
        timeout: Duration,
        follows_leader: bool,
        is_of_harness: bool,
    ) -> Http {
        let from = addresses.workers().filter(|_| !is_of_harness);
        Http {
            addresses: addresses.clone(),
            described: described.clone(),
            http: http_from(from, timeout).expect("the same client was built before"),
            node,
            follows_leader,
            is_of_harness,
            value_size: 0,
            with_documents: BTreeSet::new(),
        }
    }

    /// Lets the client pad the values that it writes.
    pub fn padding(self, value_size: usize) -> Http {
        Http { value_size, ..self }
    }

    fn address(&self) -> std::net::SocketAddr {
        if self.is_of_harness {
            self.addresses.client(self.node)
        } else {
            self.addresses.client_address(self.node)
        }
    }

    async fn ask(&mut self, op: &Op) -> Result<Reply, Error> {
        let described = self.described.clone();
        let requests = &described.client;
        let request = match op {
            Op::Read { .. } => &requests.read,
            Op::Write { .. } => &requests.write,
            Op::Cas { .. } => &requests.cas,
            Op::Delete { .. } => &requests.delete,
            _ => &None,
        };
        let Some(request) = request else {
            let text = format!("the system file has no request for {}", op.f());
            return Err(Error::Definite(text));
        };

        let Received { status, body } = self.send(op, request).await?;
        let document = if request.ok.contains(&status) && !request.absent.contains(&status) {
            self.document(op, request, status, body).await?
        } else {
            Value::Null
        };

        let may_be_padded = requests.max_value_size > Some(0);
        reply(op, request, status, &document, may_be_padded)
    }

    /// Returns the document of a successful reply, unless the reply may have broken off.
    async fn document(
        &mut self,
        op: &Op,
        request: &Request,
        status: u16,
        body: Body,
    ) -> Result<Value, Error> {
        let is_read = matches!(op, Op::Read { .. });
        let unwritten = Op::Read {
            key: UNWRITTEN.into(),
        };

        let document = match body {
            Body::Whole(document) => Some(document),
            Body::Cut => None,
            // A server that still answers has ended the number by itself.
            Body::Digits(number) if is_read => {
                self.send(&unwritten, request).await?;
                Some(number)
            }
            Body::Digits(number) => Some(number),
            // It means "absent" only if a living server says the same about a key that is.
            Body::Blank if is_read => {
                tokio::time::sleep(DIES_WITHIN).await;
                let control = self.send(&unwritten, request).await?;
                (control.status == status && control.body == Body::Blank).then_some(Value::Null)
            }
            // A server may send its status before it does the write.
            Body::Blank => {
                let had_document = self.with_documents.contains(&(op.f(), status));
                (!had_document).then_some(Value::Null)
            }
        };

        if document.as_ref().is_some_and(|found| !found.is_null()) {
            self.with_documents.insert((op.f(), status));
        }
        document.ok_or_else(|| Error::Indefinite("the reply broke off".into()))
    }

    async fn send(&self, op: &Op, request: &Request) -> Result<Received, Error> {
        let method = Method::from_bytes(request.method.as_bytes()).expect("it was checked");
        let filled =
            Filled::of(&self.described, request, op, self.value_size).map_err(Error::Definite)?;
        let url = format!("http://{}{}", self.address(), filled.path);
        debug!(
            "HTTP request: {method} {url} {}",
            filled.body.as_deref().unwrap_or_default()
        );

        let mut asked = self.http.request(method.clone(), &url);
        if let Some(body) = filled.body {
            asked = asked.header("content-type", "application/json").body(body);
        }
        let asked = asked.headers(filled.headers);

        let answer = asked.send().await.map_err(|error| lost(&error))?;
        let status = answer.status().as_u16();
        let has_length = answer.headers().contains_key(CONTENT_LENGTH)
            || answer.status() == StatusCode::NO_CONTENT;
        let body = answer.bytes().await.map_err(|error| lost(&error))?;
        debug!(
            "HTTP answer to {method} {url}: {status} {}",
            String::from_utf8_lossy(&body)
        );
        Ok(Received {
            status,
            body: Body::of(&body, has_length),
        })
    }
}

impl Client for Http {
    fn invoke<'a>(&'a mut self, op: &'a Op) -> BoxFuture<'a, Result<Reply, Error>> {
        Box::pin(async move {
            let result = self.ask(op).await;
            if result.is_err() && self.follows_leader {
                self.node = self.addresses.after(self.node);
            }
            result
        })
    }

    fn node(&self) -> NodeId {
        self.node
    }
}

/// Returns the value of a placeholder. Numbers are JSON, and so are the texts: quoted, or `null`.
fn value(op: &Op, name: &str, size: usize) -> String {
    let (name, is_text) = match name.strip_suffix("_text") {
        Some(name) => (name, true),
        None => (name, false),
    };
    let number = match (name, op) {
        ("value", Op::Write { value, .. }) => Some(*value),
        ("old", Op::Cas { old, .. }) => *old,
        ("new", Op::Cas { new, .. }) => Some(*new),
        ("key", op) => return op.key().map_or(String::new(), ToString::to_string),
        _ => None,
    };
    match number {
        None => "null".into(),
        // Without its key no value is empty. Many APIs would leave that out of a reply, like an absent one.
        Some(number) if is_text => format!("\"{}\"", pad("", number, size)),
        Some(number) => number.to_string(),
    }
}

/// Reads a reply. A status that the system file does not name leaves the outcome unknown.
///
/// `may_be_padded` holds for the whole store: a client that pads nothing still reads the old data.
fn reply(
    op: &Op,
    request: &Request,
    status: u16,
    body: &Value,
    may_be_padded: bool,
) -> Result<Reply, Error> {
    if request.not_done.contains(&status) {
        return Err(Error::Definite(format!("status {status}")));
    }
    let mismatch = || Ok(Reply::Mismatch { current: None });
    if request.mismatch.contains(&status) && matches!(op, Op::Cas { .. }) {
        return mismatch();
    }
    let is_read = matches!(op, Op::Read { .. });
    if is_read && request.absent.contains(&status) {
        return Ok(Reply::Value(None));
    }
    if matches!(op, Op::Delete { .. }) && request.absent.contains(&status) {
        return Ok(Reply::Done { entry: None });
    }
    if !request.ok.contains(&status) {
        return Err(Error::Indefinite(format!("status {status}")));
    }
    if let Some(swapped) = &request.swapped {
        match body.pointer(swapped) {
            Some(Value::Bool(true)) => {}
            Some(Value::Bool(false)) => return mismatch(),
            _ => return Err(Error::Indefinite(format!("a reply without {swapped}"))),
        }
    }
    if !is_read {
        return Ok(Reply::Done { entry: None });
    }
    let found = request
        .value
        .as_deref()
        .and_then(|value| body.pointer(value));
    match found {
        None | Some(Value::Null) => Ok(Reply::Value(None)),
        Some(Value::Number(number)) if number.is_i64() => Ok(Reply::Value(number.as_i64())),
        Some(Value::String(text)) if text.parse::<i64>().is_ok() => {
            Ok(Reply::Value(text.parse().ok()))
        }
        Some(Value::String(text)) if may_be_padded || text.starts_with(MARK) => {
            Ok(Reply::Value(Some(clients::number("", text.as_bytes()))))
        }
        Some(other) => Err(Error::Indefinite(format!("an unexpected value: {other}"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn request() -> Request {
        let text = r#"{"path": "/x", "value": "/v", "absent": [404], "mismatch": [409], "not_done": [429]}"#;
        serde_json::from_str(text).unwrap()
    }

    #[test]
    fn no_beginning_of_a_document_passes_for_a_whole_one() {
        for text in [
            r#"{"v": 1600000123, "w": null}"#,
            r#""1600""#,
            "1600",
            "null",
            " [1]",
        ] {
            for end in 0..text.len() {
                let body = Body::of(&text.as_bytes()[..end], false);
                assert!(!matches!(body, Body::Whole(_)), "{}", &text[..end]);
            }
        }

        assert_eq!(Body::of(br#"{"v": 1"#, true), Body::Cut);
        assert_eq!(Body::of(b"16", true), Body::Whole(json!(16)));
        assert_eq!(Body::of(b"16\n", false), Body::Whole(json!(16)));
        assert_eq!(Body::of(b"", true), Body::Whole(Value::Null));
        assert_eq!(Body::of(b"no such key", true), Body::Whole(Value::Null));
    }

    #[test]
    fn only_what_the_file_names_is_certain() {
        let key: smol_str::SmolStr = "k".into();
        let read = Op::Read { key: key.clone() };
        let cas = Op::Cas {
            key,
            old: None,
            new: 2,
        };
        let said = |op: &Op, status, body| reply(op, &request(), status, &body, false);
        assert_eq!(said(&read, 200, json!({"v": 3})), Ok(Reply::Value(Some(3))));
        assert_eq!(
            said(&read, 200, json!({"v": "3"})),
            Ok(Reply::Value(Some(3)))
        );
        let delete = Op::Delete { key: "k".into() };
        assert_eq!(
            said(&delete, 404, json!(null)),
            Ok(Reply::Done { entry: None })
        );
        assert_eq!(said(&read, 404, json!(null)), Ok(Reply::Value(None)));
        assert!(matches!(
            said(&read, 200, json!({"v": "x"})),
            Err(Error::Indefinite(_))
        ));
        assert_eq!(
            said(&cas, 409, json!({})),
            Ok(Reply::Mismatch { current: None })
        );
        assert!(matches!(
            said(&cas, 429, json!({})),
            Err(Error::Definite(_))
        ));
        assert!(matches!(
            said(&cas, 500, json!({})),
            Err(Error::Indefinite(_))
        ));
        assert_eq!(
            (value(&cas, "old", 0), value(&cas, "new_text", 0)),
            ("null".into(), "\"2\"".into())
        );
    }
}

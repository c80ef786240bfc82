//! The store `node`, through the API of `node/README.md`.
//!
//! Its first write creates revision 1, where the protocol has 2. So this module adds or subtracts 1.
//!
//! | error | a write is | reason |
//! |---|---|---|
//! | `"outcome":"not-applied"` | not done | the API guarantees it |
//! | `no-session` at the first attempt in a session | not done | No earlier attempt can have succeeded. On a retry, the outcome is unknown. |

mod session;

use protocol::padding::pad;
use protocol::{Failure, Greeting, Lease, Request};
use reqwest::Method;
use serde_json::{Value, json};

use crate::http::{Http, Outcome, strange};
use crate::store::{Act, Change, Compare, Got, Leased, Ran, Store, Transaction, VERBS, items};
use session::Session;

/// Client's side of the built-in store. By default it sends each request once, and nodes may forward it.
#[derive(Default)]
pub struct Node {
    /// True if a node answers reads from its own state.
    stale: bool,
    /// True if followers refuse requests and name their leader.
    direct: bool,
    /// Session in which writes are repeated. `None` sends each once.
    session: Option<Session>,
    /// True during a `txn`, which takes several calls.
    in_txn: bool,
    /// Log entry of the last write, such as `9@2`.
    pub entry: Option<String>,
}

impl Node {
    /// Creates a client that only the leader serves.
    pub fn of_leader() -> Node {
        Node {
            direct: true,
            ..Node::default()
        }
    }

    /// Creates a client that repeats a write with an unknown outcome at other nodes, in twice the usual time.
    pub fn roaming() -> Node {
        Node {
            session: Some(Session::roaming()),
            ..Node::default()
        }
    }

    /// Returns the query of a request. A conflict sends a client to the next node, so a `txn` must work there too.
    fn query(&self) -> &'static str {
        match self.direct && !self.in_txn {
            true => "?forward=false",
            false => "",
        }
    }

    async fn write(
        &mut self,
        http: &mut Http,
        method: Method,
        path: &str,
        body: Value,
    ) -> Outcome<Value> {
        let path = format!("{path}{}", self.query());
        let reply = match &mut self.session {
            // Under weak replication, another leader could report a conflict for a commit that clients have seen.
            Some(session) if !(session.roams && self.in_txn) => {
                session.write(http, method, &path, &body).await?
            }
            _ => ask(http, method, &path, body).await?,
        };
        self.entry = reply["entry"].as_str().map(String::from);
        Ok(reply)
    }
}

fn revision(body: &Value) -> Outcome<u64> {
    Ok(body["revision"].as_u64().ok_or_else(|| strange(body))? + 1)
}

fn got(body: &Value) -> Option<Got> {
    Some(match body["found"].as_bool()? {
        false => None,
        true => Some((body["value"].as_str()?.into(), revision(body).ok()?)),
    })
}

async fn ask(http: &mut Http, method: Method, path: &str, body: Value) -> Outcome<Value> {
    let reply = http.ask(method, &format!("/v1/{path}"), &body).await?;
    http.hint = reply.1["leader"].as_str().map(String::from);
    outcome(reply)
}

/// Reads a reply. An error is certain only if the reply says so.
fn outcome((is_ok, reply): (bool, Value)) -> Outcome<Value> {
    // A compare-and-set that found another value has a status of failure, but is no error.
    if is_ok || reply["swapped"] == false {
        return Ok(reply);
    }
    let code = reply["error"]["code"].as_str().unwrap_or("no reason given");
    Err(match reply["error"]["outcome"] == "not-applied" {
        true => Failure::NotDone(code.into()),
        false => Failure::Unknown(code.into()),
    })
}

impl Store for Node {
    const VERBS: &[&str] = VERBS.split_at(VERBS.len() - 4).0;
    const COMMANDS: &str = "snapshot, transfer NAME, add-learner NAME, promote NAME, demote NAME, remove NAME, voters NAME...";

    fn new(greeting: &Greeting) -> Result<Node, String> {
        greeting.only(&["reads", "retries"])?;
        let retries = greeting.choice("retries", &["never", "in-session"])?;
        Ok(Node {
            stale: greeting.choice("reads", &["linearizable", "stale"])? == "stale",
            session: (retries != "never").then(Session::default),
            ..Node::default()
        })
    }

    fn begin(&mut self, request: &Request) {
        (self.in_txn, self.entry) = (matches!(request, Request::Txn { .. }), None);
    }

    async fn get(&mut self, http: &mut Http, key: &str) -> Outcome<Got> {
        let query = if self.stale {
            "?stale=true"
        } else {
            self.query()
        };
        let body = ask(http, Method::GET, &format!("kv/{key}{query}"), Value::Null).await?;
        got(&body).ok_or_else(|| strange(&body))
    }

    async fn put(&mut self, http: &mut Http, key: &str, value: &str) -> Outcome<u64> {
        let (path, body) = (format!("kv/{key}"), json!({ "value": value }));
        revision(&self.write(http, Method::PUT, &path, body).await?)
    }

    async fn delete(&mut self, http: &mut Http, key: &str) -> Outcome<()> {
        let path = format!("kv/{key}");
        revision(&self.write(http, Method::DELETE, &path, Value::Null).await?).map(drop)
    }

    async fn cas(
        &mut self,
        http: &mut Http,
        key: &str,
        old: Option<String>,
        new: String,
    ) -> Outcome<Result<u64, Option<String>>> {
        let request = json!({ "expected": old, "new": new });
        let path = format!("kv/{key}/cas");
        let body = self.write(http, Method::POST, &path, request).await?;
        match (body["swapped"].as_bool(), body.get("current")) {
            (Some(true), _) => revision(&body).map(Ok),
            (Some(false), Some(current)) => Ok(Err(current.as_str().map(String::from))),
            _ => Err(strange(&body)),
        }
    }

    async fn transact(&mut self, http: &mut Http, asked: &Transaction) -> Outcome<Ran> {
        let compare = |compare: &Compare| match compare {
            Compare::Value(key, value) => json!({ "key": key, "value": value }),
            Compare::Revision(key, at) => json!({ "key": key, "revision": at.saturating_sub(1) }),
            Compare::NotAfter(..) => unreachable!("the store has no scans"),
        };
        let act = |act: &Act| match act {
            Act::Get(key) => json!({ "op": "get", "key": key }),
            Act::Put(key, value) => json!({ "op": "put", "key": key, "value": value }),
            Act::Delete(key) => json!({ "op": "delete", "key": key }),
        };
        let request = json!({
            "compares": asked.compares.iter().map(compare).collect::<Value>(),
            "success": asked.then.iter().map(act).collect::<Value>(),
            "failure": asked.otherwise.iter().map(act).collect::<Value>(),
        });
        let mut acts = asked.then.iter().chain(&asked.otherwise);
        let body = match acts.all(|act| matches!(act, Act::Get(_))) {
            true => ask(http, Method::POST, &format!("txn{}", self.query()), request).await?,
            false => self.write(http, Method::POST, "txn", request).await?,
        };
        self.entry = body["entry"].as_str().map(String::from);
        let succeeded = body["succeeded"].as_bool().ok_or_else(|| strange(&body))?;
        Ok(Ran {
            succeeded,
            revision: revision(&body)?,
            got: (asked.gets(succeeded, &body["results"], got)).ok_or_else(|| strange(&body))?,
        })
    }

    async fn watch(&mut self, http: &mut Http, prefix: &str, from: u64) -> Outcome<Vec<Change>> {
        let path = format!("/v1/watch?prefix={prefix}&from={}", from.saturating_sub(1));
        let lines = http.lines(Method::GET, &path, &Value::Null).await?;
        let mut changes = Vec::new();
        for data in lines.lines().filter_map(|line| line.strip_prefix("data:")) {
            let event: Value = serde_json::from_str(data).unwrap_or_default();
            for change in items(&event["changes"]) {
                let read = change["key"].as_str().zip(got(change));
                let (key, got) = read.ok_or_else(|| strange(change))?;
                changes.push((revision(change)?, key.into(), got.map(|(value, _)| value)));
            }
        }
        Ok(changes)
    }

    async fn lease(&mut self, http: &mut Http, key: &str, asked: &Lease) -> Outcome<Leased> {
        let (method, path, body) = match asked {
            Lease::Grant { ttl_ms } => (Method::POST, "lease".into(), json!({ "ttl_ms": ttl_ms })),
            Lease::Put { lease, value } => {
                let value = pad(key, *value, http.greeting.value_size);
                // No node names a lease 0, so it refuses a name that is no number.
                let body = json!({ "value": value, "lease": lease.parse::<u64>().unwrap_or(0) });
                (Method::PUT, format!("kv/{key}"), body)
            }
            Lease::KeepAlive { lease } => (
                Method::POST,
                format!("lease/{lease}/keep-alive"),
                Value::Null,
            ),
            Lease::Revoke { lease } => (Method::DELETE, format!("lease/{lease}"), Value::Null),
        };
        let body = match self.write(http, method, &path, body).await {
            Err(Failure::NotDone(code)) if code == "no-lease" => return Ok(Leased::Missing),
            other => other?,
        };
        match body["ttl_ms"].as_u64() {
            Some(ttl_ms) => Ok(Leased::For(body["lease"].to_string(), ttl_ms)),
            None if body["revoked"] == false => Ok(Leased::Missing),
            None => revision(&body).map(|_| Leased::Done),
        }
    }

    async fn status(&mut self, http: &mut Http) -> Outcome<Value> {
        let body = ask(http, Method::GET, "status", Value::Null).await?;
        let members = &body["membership"];
        let mut status = json!({
            "position": body["last"],
            "digest": body["content"],
            "members_index": members["index"],
        });

        for field in [
            "role",
            "term",
            "vote",
            "leader",
            "commit",
            "applied",
            "disk_full",
            "incarnation",
        ] {
            status[field] = body[field].clone();
        }
        for field in ["voters", "outgoing", "learners"] {
            status[field] = members[field].clone();
        }
        Ok(status)
    }

    async fn members(&mut self, http: &mut Http) -> Outcome<Value> {
        let body = ask(http, Method::GET, "admin/membership", Value::Null).await?;
        let settled = body["committed"] == true && body["joint"] == false;
        Ok(json!({ "voters": body["voters"], "learners": body["learners"], "settled": settled }))
    }

    async fn operate(http: &mut Http, command: &[&str]) -> Outcome<Option<Value>> {
        let (path, body) = match *command {
            ["snapshot"] => ("admin/snapshot", Value::Null),
            ["transfer", to] => ("admin/transfer", json!({ "to": to })),
            ["add-learner", name] => ("admin/membership", json!({ "add": name })),
            [change @ ("promote" | "demote" | "remove"), name] => {
                ("admin/membership", json!({ change: name }))
            }
            ["voters", ref names @ ..] => ("admin/membership", json!({ "voters": names })),
            _ => return Ok(None),
        };
        ask(http, Method::POST, path, body).await.map(Some)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_not_applied_is_certain_and_nonsense_is_no_value() {
        let said = |word| outcome((false, json!({"error": {"code": "x", "outcome": word}})));
        assert_eq!(said("not-applied"), Err(Failure::NotDone("x".into())));
        assert_eq!(said("unknown"), Err(Failure::Unknown("x".into())));
        assert_eq!(said("garbage"), said("unknown"));
        assert_eq!(got(&json!({"found": false})), Some(None));
        assert_eq!(got(&json!({"found": true, "value": 40})), None);
    }
}

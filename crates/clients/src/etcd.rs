//! etcd, through its JSON gateway. There 64-bit numbers are texts, and fields that are 0 or false are left out.
//!
//! To acquire an etcd lock, the client gets a lease and calls `/v3/lock/lock`. The fencing token is the reply's
//! revision. If no reply comes within 200 ms, the client revokes the lease and answers `mismatch`.
//!
//! | error | a write is | reason |
//! |---|---|---|
//! | `too many requests`, `request is too large` | not done | `processInternalRaftRequestOnce` in `server/etcdserver/v3_server.go` returns both errors before it proposes the write. |
//! | `database space exceeded` | unknown | `quotaApplierV3` in `server/etcdserver/apply/quota.go` applies the write first. |

pub(crate) mod hashes;
mod lock;

use std::collections::BTreeMap;
use std::time::UNIX_EPOCH;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use protocol::padding::pad;
use protocol::{Answer, Failure, Greeting, Lease, Request};
use reqwest::{Method, Url};
use serde_json::{Value, json};

use crate::http::{Http, Outcome, strange};
use crate::store::{
    Act, Bounds, Change, Compare, Got, Leased, Pair, Ran, Store, Transaction, items,
};

/// Errors that etcd returns only before it proposes a request to the cluster.
///
/// It may return all others later, too. For example, "database space exceeded" also appears on writes that were
/// applied just as the quota was reached.
const BEFORE_PROPOSAL: [&str; 2] = [
    "etcdserver: too many requests",
    "etcdserver: request is too large",
];
/// Error for a lease that has ended or never existed.
const NO_LEASE: &str = "etcdserver: requested lease not found";

pub struct Etcd {
    /// True if a member answers reads from its own state.
    serializable: bool,
    /// Addresses of the nodes, by name.
    nodes: BTreeMap<String, String>,
    /// Names of the nodes, by etcd's ids.
    names: BTreeMap<String, String>,
    held: Option<lock::Held>,
}

fn code(text: impl AsRef<[u8]>) -> String {
    STANDARD.encode(text)
}

fn text(code: &Value) -> Option<String> {
    let bytes = STANDARD.decode(code.as_str().unwrap_or_default()).ok()?;
    Some(String::from_utf8_lossy(&bytes).into())
}

fn number(text: &Value) -> Option<u64> {
    text.as_str()?.parse().ok()
}

/// Returns the revision of a reply. Only a member that executed the request gives one.
fn revision(body: &Value) -> Outcome<u64> {
    number(&body["header"]["revision"]).ok_or_else(|| strange(body))
}

fn got(range: &Value) -> Option<Got> {
    range.as_object()?;
    Some(match range["kvs"].get(0) {
        None => None,
        Some(pair) => Some((text(&pair["value"])?, number(&pair["mod_revision"])?)),
    })
}

fn pairs(range: &Value) -> Option<Vec<Pair>> {
    range.as_object()?;
    let pairs = items(&range["kvs"]).iter();
    pairs
        .map(|pair| text(&pair["key"]).zip(text(&pair["value"])))
        .collect()
}

fn refused(body: &Value) -> Failure {
    // etcd 3.6 and newer do not send the field `error`.
    let reason = ["message", "error"].map(|field| body[field].as_str());
    let reason = reason.into_iter().flatten().find(|text| !text.is_empty());
    match reason.unwrap_or("no reason given") {
        text if BEFORE_PROPOSAL.contains(&text) => Failure::NotDone(text.into()),
        text => Failure::Unknown(text.into()),
    }
}

async fn post(http: &mut Http, path: &str, body: Value) -> Outcome<Value> {
    match http
        .ask(Method::POST, &format!("/v3/{path}"), &body)
        .await?
    {
        (true, reply) => Ok(reply),
        (false, reply) => Err(refused(&reply)),
    }
}

/// Adds a user with a role, and takes each step back.
async fn change_users(http: &mut Http) -> Outcome<Value> {
    // An interrupted call leaves its names behind.
    let now = UNIX_EPOCH.elapsed().unwrap_or_default();
    let name = format!("ordeal-{}", now.as_nanos());

    let key = code("k");
    let permission = json!({ "permType": "READWRITE", "key": key });
    // To hash a password would hold up all writes.
    let options = json!({ "no_password": true });

    for (call, body) in [
        ("role/add", json!({ "name": name })),
        ("role/grant", json!({ "name": name, "perm": permission })),
        ("user/add", json!({ "name": name, "options": options })),
        ("user/grant", json!({ "user": name, "role": name })),
        ("user/revoke", json!({ "name": name, "role": name })),
        ("role/revoke", json!({ "role": name, "key": key })),
        ("role/delete", json!({ "role": name })),
    ] {
        post(http, &format!("auth/{call}"), body).await?;
    }
    post(http, "auth/user/delete", json!({ "name": name })).await
}

fn ran(asked: &Transaction, body: &Value) -> Option<Ran> {
    let succeeded = body["succeeded"] == true;
    Some(Ran {
        succeeded,
        revision: revision(body).ok()?,
        got: asked.gets(succeeded, &body["responses"], |one| {
            got(&one["response_range"])
        })?,
    })
}

fn changes(lines: &str) -> Outcome<Vec<Change>> {
    let change = |event: &Value| {
        let pair = &event["kv"];
        let value = match event["type"] == "DELETE" {
            true => None,
            false => Some(text(&pair["value"])?),
        };
        Some((number(&pair["mod_revision"])?, text(&pair["key"])?, value))
    };
    let mut changes = Vec::new();
    for line in lines.lines() {
        let body: Value = serde_json::from_str(line).unwrap_or_default();
        if body["result"]["canceled"] == true || body.get("error").is_some() {
            return Err(Failure::Unknown(format!("the watch ended: {body}")));
        }
        for event in items(&body["result"]["events"]) {
            changes.push(change(event).ok_or_else(|| strange(event))?);
        }
    }
    Ok(changes)
}

fn leased(asked: &Lease, body: &Value) -> Option<Leased> {
    // The reply to a renewal is the first message of a stream.
    let body = body.get("result").unwrap_or(body);
    // Only a member that executed the request names itself.
    body["header"]["member_id"].as_str()?;
    if matches!(asked, Lease::Put { .. } | Lease::Revoke { .. }) {
        return Some(Leased::Done);
    }
    let lease = body["ID"].as_str()?.into();
    Some(match body.get("TTL") {
        Some(seconds) => Leased::For(lease, number(seconds)? * 1000),
        None => Leased::Missing,
    })
}

/// Returns the id of the member with this name or peer URL.
async fn id_of(http: &mut Http, wanted: &str) -> Outcome<Value> {
    let list = post(http, "cluster/member/list", json!({})).await?;
    let mut members = items(&list["members"]).iter();
    let member = members.find(|one| one["name"] == wanted || one["peerURLs"][0] == wanted);
    let missing = || Failure::NotDone(format!("{wanted} is no member"));
    Ok(member.ok_or_else(missing)?["ID"].clone())
}

impl Etcd {
    /// Returns the node that a member is. Until a new member has started, it has only its peer URL: a host such as
    /// `n2.ordeal`, or the node's own address.
    fn name<'a>(&'a self, member: &Value) -> Option<&'a str> {
        let url = Url::parse(member["peerURLs"][0].as_str()?).ok()?;
        let host = url.host_str()?;
        let by_name =
            |name: &&String| member["name"] == **name || host.split('.').next() == Some(name);
        let by_address = |name: &&String| self.nodes[*name].starts_with(&format!("{host}:"));
        let name = self.nodes.keys().find(by_name);
        Some(name.or_else(|| self.nodes.keys().find(by_address))?)
    }
}

impl Store for Etcd {
    const VERBS: &[&str] = crate::store::VERBS;
    const COMMANDS: &str = "change-users, compact, defragment, hashkv PEER_PORT, transfer NAME, add-learner PEER_URL, add-voter PEER_URL, promote NAME, remove NAME";

    fn new(greeting: &Greeting) -> Result<Etcd, String> {
        greeting.only(&["reads"])?;
        let reads = greeting.choice("reads", &["linearizable", "serializable"])?;
        Ok(Etcd {
            serializable: reads == "serializable",
            nodes: greeting.nodes.clone(),
            names: BTreeMap::new(),
            held: None,
        })
    }

    async fn get(&mut self, http: &mut Http, key: &str) -> Outcome<Got> {
        let range = json!({ "key": code(key), "serializable": self.serializable });
        let body = post(http, "kv/range", range).await?;
        revision(&body)?;
        got(&body).ok_or_else(|| strange(&body))
    }

    async fn put(&mut self, http: &mut Http, key: &str, value: &str) -> Outcome<u64> {
        revision(
            &post(
                http,
                "kv/put",
                json!({ "key": code(key), "value": code(value) }),
            )
            .await?,
        )
    }

    async fn delete(&mut self, http: &mut Http, key: &str) -> Outcome<()> {
        revision(&post(http, "kv/deleterange", json!({ "key": code(key) })).await?).map(drop)
    }

    async fn cas(
        &mut self,
        http: &mut Http,
        key: &str,
        old: Option<String>,
        new: String,
    ) -> Outcome<Result<u64, Option<String>>> {
        let asked = Transaction {
            compares: vec![Compare::Value(key.into(), old)],
            then: vec![Act::Put(key.into(), new)],
            otherwise: vec![Act::Get(key.into())],
        };
        let mut ran = self.transact(http, &asked).await?;
        Ok(match ran.got.pop() {
            None => Ok(ran.revision),
            Some(found) => Err(found.map(|(value, _)| value)),
        })
    }

    async fn transact(&mut self, http: &mut Http, asked: &Transaction) -> Outcome<Ran> {
        let compare = |compare: &Compare| {
            let (key, target, field, value) = match compare {
                Compare::Value(key, Some(value)) => (key, "VALUE", "value", code(value)),
                Compare::Value(key, None) => (key, "VERSION", "version", "0".into()),
                Compare::Revision(key, at) => (key, "MOD", "mod_revision", at.to_string()),
                Compare::NotAfter((from, to), at) => {
                    return json!({
                        "key": code(from), "range_end": code(to),
                        "target": "MOD", "result": "LESS", "mod_revision": (at + 1).to_string(),
                    });
                }
            };
            json!({ "key": code(key), "target": target, "result": "EQUAL", field: value })
        };
        let act = |act: &Act| match act {
            Act::Get(key) => {
                json!({ "request_range": { "key": code(key), "serializable": self.serializable } })
            }
            Act::Put(key, value) => {
                json!({ "request_put": { "key": code(key), "value": code(value) } })
            }
            Act::Delete(key) => json!({ "request_delete_range": { "key": code(key) } }),
        };
        let request = json!({
            "compare": asked.compares.iter().map(compare).collect::<Value>(),
            "success": asked.then.iter().map(act).collect::<Value>(),
            "failure": asked.otherwise.iter().map(act).collect::<Value>(),
        });
        let body = post(http, "kv/txn", request).await?;
        ran(asked, &body).ok_or_else(|| strange(&body))
    }

    async fn scan(&mut self, http: &mut Http, ranges: &[Bounds]) -> Outcome<(u64, Vec<Vec<Pair>>)> {
        let mut requests = Vec::from_iter(ranges.iter().map(|(from, to)| {
            json!({ "key": code(from), "range_end": code(to), "serializable": self.serializable })
        }));

        let body;
        let found = if let [only] = &mut requests[..] {
            body = post(http, "kv/range", only.take()).await?;
            pairs(&body).map(|pairs| vec![pairs])
        } else {
            let steps = requests.iter().map(|one| json!({ "request_range": one }));
            let request = json!({ "success": steps.collect::<Value>() });
            body = post(http, "kv/txn", request).await?;

            let replies = items(&body["responses"]).iter();
            replies.map(|one| pairs(&one["response_range"])).collect()
        };

        let found = found.filter(|found: &Vec<_>| found.len() == ranges.len());
        Ok((revision(&body)?, found.ok_or_else(|| strange(&body))?))
    }

    async fn watch(&mut self, http: &mut Http, prefix: &str, from: u64) -> Outcome<Vec<Change>> {
        let mut end = prefix.as_bytes().to_vec();
        // The range ends before the next text of the same length. No UTF-8 text has the byte 255.
        if let Some(last) = end.last_mut() {
            *last += 1;
        }
        let range = json!({ "key": code(prefix), "range_end": code(end), "start_revision": from.to_string() });
        let request = json!({ "create_request": range });
        changes(&http.lines(Method::POST, "/v3/watch", &request).await?)
    }

    async fn lease(&mut self, http: &mut Http, key: &str, asked: &Lease) -> Outcome<Leased> {
        let (path, body) = match asked {
            // etcd counts in seconds, and grants more if its election timeout needs that.
            Lease::Grant { ttl_ms } => (
                "lease/grant",
                json!({ "TTL": ttl_ms.div_ceil(1000).to_string() }),
            ),
            Lease::Put { lease, value } => {
                let value = code(pad(key, *value, http.greeting.value_size));
                let body = json!({ "key": code(key), "value": value, "lease": lease });
                ("kv/put", body)
            }
            Lease::KeepAlive { lease } => ("lease/keepalive", json!({ "ID": lease })),
            Lease::Revoke { lease } => ("lease/revoke", json!({ "ID": lease })),
        };
        match post(http, path, body).await {
            Ok(body) => leased(asked, &body).ok_or_else(|| strange(&body)),
            Err(Failure::Unknown(why)) if why == NO_LEASE => Ok(Leased::Missing),
            Err(failure) => Err(failure),
        }
    }

    async fn lock(&mut self, http: &mut Http, asked: &Request) -> Outcome<Answer> {
        match asked {
            Request::Acquire {
                key,
                holder,
                ttl_ms,
            } => self.acquire(http, key, *holder, *ttl_ms).await,
            Request::Renew { holder, .. } => self.renew_or_release(http, *holder, true).await,
            Request::Release { holder, .. } => self.renew_or_release(http, *holder, false).await,
            _ => Err(Failure::unsupported()),
        }
    }

    async fn status(&mut self, http: &mut Http) -> Outcome<Value> {
        let body = post(http, "maintenance/status", json!({})).await?;
        let me = body["header"]["member_id"]
            .as_str()
            .ok_or_else(|| strange(&body))?;
        let leader = body["leader"].as_str().filter(|id| *id != "0");
        if leader.is_some_and(|id| !self.names.contains_key(id)) {
            // Ignore an error: the status is of use without the name, and the next one asks again.
            let _ = self.members(http).await;
        }
        let role = match leader {
            Some(leader) if leader == me => "leader",
            Some(_) => "follower",
            None => "candidate",
        };
        let commit = number(&body["raftIndex"]).unwrap_or(0);
        Ok(json!({
            "role": role,
            // The `raftTerm` in the body lags behind that of the header.
            "term": number(&body["header"]["raft_term"]).unwrap_or(0),
            "leader": leader.and_then(|id| self.names.get(id)),
            "position": commit,
            "commit": commit,
            "applied": number(&body["raftAppliedIndex"]).unwrap_or(0),
            "disk_full": body["errors"].to_string().contains("NOSPACE"),
        }))
    }

    async fn members(&mut self, http: &mut Http) -> Outcome<Value> {
        let body = post(http, "cluster/member/list", json!({})).await?;
        let (mut voters, mut learners, mut ids) = (Vec::new(), Vec::new(), BTreeMap::new());
        for member in items(&body["members"]) {
            let known = self.name(member).zip(member["ID"].as_str());
            let (name, id) = known.ok_or_else(|| strange(member))?;
            let name = name.to_owned();
            self.names.insert(id.into(), name.clone());
            ids.insert(name.clone(), id);
            match member["isLearner"] == true {
                true => learners.push(name),
                false => voters.push(name),
            }
        }
        Ok(json!({ "voters": voters, "learners": learners, "ids": ids }))
    }

    async fn operate(http: &mut Http, command: &[&str]) -> Outcome<Option<Value>> {
        let (path, body) = match *command {
            ["change-users"] => return change_users(http).await.map(Some),
            ["compact"] => {
                let now = revision(&post(http, "kv/range", json!({ "key": code("k") })).await?)?;
                (
                    "kv/compaction",
                    json!({ "revision": now.to_string(), "physical": true }),
                )
            }
            ["defragment"] => ("maintenance/defragment", json!({})),
            ["transfer", to] => (
                "maintenance/transfer-leadership",
                json!({ "targetID": id_of(http, to).await? }),
            ),
            ["add-learner", url] => (
                "cluster/member/add",
                json!({ "peerURLs": [url], "isLearner": true }),
            ),
            ["add-voter", url] => ("cluster/member/add", json!({ "peerURLs": [url] })),
            ["promote", name] => (
                "cluster/member/promote",
                json!({ "ID": id_of(http, name).await? }),
            ),
            ["remove", name] => (
                "cluster/member/remove",
                json!({ "ID": id_of(http, name).await? }),
            ),
            _ => return Ok(None),
        };
        post(http, path, body).await.map(Some)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_is_certain_only_where_nothing_was_proposed() {
        for (text, is_certain) in [
            ("etcdserver: too many requests", true),
            ("etcdserver: request is too large", true),
            ("etcdserver: mvcc: database space exceeded", false),
            ("etcdserver: request timed out", false),
            ("etcdserver: leader changed", false),
            ("etcdserver: no leader", false),
            // The gateway's own client says this while it reads a reply, so the request was executed.
            ("grpc: received message larger than max", false),
        ] {
            // The formats before and since etcd 3.6.
            for body in [
                json!({ "error": text, "message": text }),
                json!({ "message": text }),
            ] {
                let found = refused(&body) == Failure::NotDone(text.into());
                assert_eq!(found, is_certain, "{body}");
            }
        }
    }

    #[test]
    fn a_compare_failed_only_where_the_reply_has_what_was_found() {
        let asked = Transaction {
            otherwise: vec![Act::Get("k1".into()), Act::Get("k2".into())],
            ..Transaction::default()
        };
        let found = json!({ "kvs": [{ "key": "azE=", "mod_revision": "4", "value": "NDE=" }] });
        let responses = json!([{ "response_range": found }, { "response_range": {} }]);
        let header = json!({ "revision": "6" });
        let read = ran(&asked, &json!({ "header": header, "responses": responses })).unwrap();
        assert_eq!((read.succeeded, read.revision), (false, 6));
        assert_eq!(read.got, [Some(("41".into(), 4)), None]);
        assert_eq!(ran(&asked, &json!({ "header": header })), None);
        assert_eq!(ran(&asked, &json!({ "responses": responses })), None);
    }

    #[test]
    fn events_and_leases_are_read_as_the_gateway_writes_them() {
        let lines = r#"{"result":{"header":{"revision":"4"},"created":true}}
            {"result":{"events":[{"kv":{"key":"azE=","mod_revision":"5","value":"NDE="}},{"type":"DELETE","kv":{"key":"azE=","mod_revision":"6"}}]}}"#;
        let seen = vec![(5, "k1".into(), Some("41".into())), (6, "k1".into(), None)];
        assert_eq!(changes(lines), Ok(seen));
        assert!(changes(r#"{"result":{"canceled":true,"compact_revision":"9"}}"#).is_err());
        let renewal = Lease::KeepAlive { lease: "7".into() };
        let renewed = |body: Value| leased(&renewal, &json!({ "result": body }));
        let header = json!({ "member_id": "3" });
        let lives = renewed(json!({ "header": header, "ID": "7", "TTL": "2" }));
        assert_eq!(lives, Some(Leased::For("7".into(), 2000)));
        let ended = renewed(json!({ "header": header, "ID": "7" }));
        assert_eq!(ended, Some(Leased::Missing));
        assert_eq!(renewed(json!({})), None);
    }
}

//! Translates operations into requests of the client protocol, and answers into replies.

use protocol::{FIELDS, Lease, PROTOCOL, Request};
use serde::Deserialize as _;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use smol_str::SmolStr;
use workloads::native_lock::LockAct;
use workloads::native_queue::QueueAct;
use workloads::{
    Act, Change, ConditionalReply, ConditionalTxn, Found, Got, LeaseAct, Op, ReadWriteReply,
    ReadWriteTxn, Reply, Row, Step, Transaction,
};

use crate::Features;
use cluster::deployment::{Error, Members};
use records::node::NodeId;

/// Verbs that no workload needs. They concern the cluster.
const OF_CLUSTER: [&str; 3] = ["status", "members", "setup"];

/// What a client announces in its first line.
#[derive(Clone, Debug, Default)]
pub struct Hello {
    /// Verbs that it speaks.
    pub verbs: Vec<String>,
    /// What else it can do.
    pub features: Features,
    /// Names of the maintenance tasks of a library.
    pub maintenance: Vec<String>,
}

/// Reads a program's first line.
///
/// # Errors
/// The line is wrong, or names a verb that this version does not have.
pub fn hello(hello: &Value) -> Result<Hello, String> {
    let verbs = hello["verbs"].as_array();
    let Some(verbs) = verbs.filter(|_| hello["protocol"] == json!(PROTOCOL)) else {
        return Err(format!(
            "the client program greets with {hello}: expected {{\"protocol\":{PROTOCOL},\"verbs\":[…]}}"
        ));
    };
    let all = [&workloads::VERBS[..], &OF_CLUSTER].concat();
    let known = |verb: &Value| match verb.as_str().filter(|verb| all.contains(verb)) {
        Some(verb) => Ok(verb.to_owned()),
        None => Err(format!(
            "the client program names the verb {verb}, which protocol {PROTOCOL} does not have: choose from {}",
            all.join(", ")
        )),
    };
    let limit = &hello["max_value_size"];
    let max_value_size: Option<usize> = serde_json::from_value(limit.clone()).map_err(|_| {
        format!(
            "the client program announces the max_value_size {limit}: expected a number of bytes"
        )
    })?;

    let tasks = &hello["maintenance"];
    let maintenance: Option<Vec<String>> = serde_json::from_value(tasks.clone()).map_err(|_| {
        format!("the client program announces the maintenance {tasks}: expected a list of names, such as [\"checkpoint\"]")
    })?;

    Ok(Hello {
        maintenance: maintenance.unwrap_or_default(),
        verbs: verbs.iter().map(known).collect::<Result<_, _>>()?,
        features: Features {
            pads_values: hello["pads_values"] == true,
            max_value_size: max_value_size.map(|size| size.min(protocol::padding::LARGEST)),
            pauses: hello["pauses"] == true,
            has_tables: hello["has_tables"] == true,
            keeps_watches: hello["keeps_watches"] == true,
        },
    })
}

/// Returns the request for an operation.
pub fn request(op: &Op) -> Request {
    fn as_recorded<T: DeserializeOwned>(op: &Op) -> T {
        T::deserialize(op.value()).expect("histories and requests write transactions alike")
    }
    let key = op.key().map(ToString::to_string).unwrap_or_default();
    match *op {
        Op::Read { .. } => Request::Read { key },
        Op::Delete { .. } => Request::Delete { key },
        Op::Scan(ref range) => Request::Scan {
            from: range.start.to_string(),
            to: range.end.to_string(),
        },
        Op::Write { value, .. } => Request::Write { key, value },
        Op::Cas { old, new, .. } => Request::Cas { key, old, new },
        Op::Transfer {
            ref from,
            ref to,
            amount,
        } => {
            let (from, to) = (from.to_string(), to.to_string());
            Request::Transfer { from, to, amount }
        }
        Op::Queue { act, .. } => match act {
            QueueAct::Publish(value) => Request::Publish { key, value },
            QueueAct::Consume => Request::Consume { key },
            QueueAct::Ack(value) => Request::Ack { key, value },
        },
        Op::Lock { holder, act, .. } => match act {
            LockAct::Acquire { ttl_ms } => Request::Acquire {
                key,
                holder,
                ttl_ms,
            },
            LockAct::Renew => Request::Renew { key, holder },
            LockAct::Release => Request::Release { key, holder },
        },
        ReadWriteTxn(_) => Request::Txn {
            steps: as_recorded(op),
        },
        ConditionalTxn(_) => {
            let (r#if, then, r#else) = as_recorded(op);
            Request::ConditionalTxn { r#if, then, r#else }
        }
        Op::Watch { from, .. } => Request::Watch { prefix: key, from },
        Op::Lease { ref act, .. } => {
            let act = match act.clone() {
                LeaseAct::Grant { ttl_ms } => Lease::Grant { ttl_ms },
                LeaseAct::Put { lease, value } => Lease::Put {
                    lease: lease.into(),
                    value,
                },
                LeaseAct::KeepAlive { lease } => Lease::KeepAlive {
                    lease: lease.into(),
                },
                LeaseAct::Revoke { lease } => Lease::Revoke {
                    lease: lease.into(),
                },
            };
            Request::Lease { key, act }
        }
    }
}

/// Returns the request for an operation on a set, if the client has no transactions.
pub fn request_of_set(op: &Op, client: &Hello) -> Option<Request> {
    let ReadWriteTxn(steps) = op else {
        return None;
    };
    if client.verbs.iter().any(|verb| verb == "txn") {
        return None;
    }

    match &steps[..] {
        [Step::Read(key)] => Some(Request::List {
            key: key.to_string(),
        }),
        [Step::Append(key, value)] => Some(Request::Add {
            key: key.to_string(),
            value: *value,
        }),
        _ => None,
    }
}

/// Reads the answer to such a request. The history records it as a transaction of one step.
pub fn reply_of_set(op: &Op, answer: &Value) -> Result<Reply, Error> {
    let is_list = matches!(op, ReadWriteTxn(steps) if matches!(steps[..], [Step::Read(_)]));
    if answer["type"] != "ok" {
        return reply(op, answer);
    }
    if !is_list {
        return Ok(ReadWriteReply(Vec::new()));
    }

    match Vec::<i64>::deserialize(&answer["value"]) {
        Ok(elements) => Ok(ReadWriteReply(vec![Found::List(elements)])),
        Err(_) => Err(Error::Indefinite(format!("an unexpected answer: {answer}"))),
    }
}

/// Returns the revision of the value that an operation wrote or read. No value has the revision of a delete.
pub fn revision(op: &Op, answer: &Value) -> Option<u64> {
    answer["revision"].as_u64().filter(|_| match op {
        ConditionalTxn(asked) => {
            let mut acts = asked.carried_out(answer["succeeded"] == true).iter();
            acts.any(|act| matches!(act, Act::Put(..)))
        }
        _ => !matches!(op, Op::Delete { .. }),
    })
}

/// Checks that an answer belongs to the request with this id, and has only known fields.
///
/// # Errors
/// The answer breaks the protocol. The text says how.
pub fn checked(answer: &Value, id: u64) -> Result<(), String> {
    let Some(fields) = answer.as_object() else {
        return Err(format!(
            "the client program answered {answer}, which is no object"
        ));
    };
    let is_known = |name: &str| FIELDS.iter().any(|group| group.contains(&name));
    if let Some(strange) = fields.keys().find(|name| !is_known(name)) {
        return Err(format!(
            "the client program answered with the field '{strange}': choose from {}",
            FIELDS.concat().join(", ")
        ));
    }
    match answer["id"] == json!(id) {
        true => Ok(()),
        false => Err(format!(
            "the client program answered with the id {}, not {id}",
            answer["id"]
        )),
    }
}

/// Reads an answer: `ok`, `fail` (it did not happen and never will), `mismatch`, `no-lease` or `info` (unknown).
pub fn reply(op: &Op, answer: &Value) -> Result<Reply, Error> {
    let strange = || Error::Indefinite(format!("an unexpected answer: {answer}"));
    let error = || {
        let reason = answer["error"].as_str().unwrap_or("no reason given");
        reason.to_owned()
    };
    match (answer["type"].as_str(), op) {
        (Some("ok"), _) if matches!(op.verb(), "read" | "consume") => match answer.get("value") {
            Some(Value::Null) => Ok(Reply::Value(None)),
            Some(value) if value.is_i64() => Ok(Reply::Value(value.as_i64())),
            _ => Err(strange()),
        },
        (Some("ok"), ReadWriteTxn(steps)) => found(steps, &answer["txn"])
            .map(ReadWriteReply)
            .ok_or_else(strange),
        (Some("ok"), ConditionalTxn(asked)) => conditional(asked, answer).ok_or_else(strange),
        (Some("ok"), Op::Scan(_)) => rows(&answer["rows"]).map(Reply::Rows).ok_or_else(strange),
        (Some("ok"), Op::Watch { .. }) => changes(&answer["changes"]).ok_or_else(strange),
        (Some("ok"), Op::Lease { act, .. }) => leased(act, answer).ok_or_else(strange),
        (Some("ok"), Op::Write { .. } | Op::Cas { .. } | Op::Delete { .. }) => {
            Ok(Reply::Done { entry: None })
        }
        (Some("ok"), _) if op.verb() == "acquire" => match &answer["token"] {
            token if token.is_null() || token.is_i64() => Ok(Reply::Value(token.as_i64())),
            _ => Err(strange()),
        },
        (Some("ok"), Op::Queue { .. } | Op::Lock { .. } | Op::Transfer { .. }) => {
            Ok(Reply::Done { entry: None })
        }
        (Some("mismatch"), Op::Lock { .. }) => Ok(Reply::Mismatch { current: None }),
        (Some("no-lease"), Op::Lease { .. }) => Ok(Reply::NoLease),
        (Some("mismatch"), Op::Cas { .. }) => Ok(Reply::Mismatch {
            current: answer.get("current").map(Value::as_i64),
        }),
        (Some("fail"), _) => Err(Error::Definite(error())),
        (Some("info"), _) => Err(Error::Indefinite(error())),
        _ => Err(strange()),
    }
}

/// Reads the answer to a conditional transaction. `None` unless it has one result for each get that ran.
fn conditional(asked: &Transaction, answer: &Value) -> Option<Reply> {
    let succeeded = answer["succeeded"].as_bool()?;
    let one = |got: &Value| match got[0].is_null() && got[1] == 0 {
        // An absent key has revision 0.
        true => Some(None),
        false => Got::deserialize(got).ok(),
    };
    let got: Vec<Got> = (answer["got"].as_array()?.iter().map(one)).collect::<Option<_>>()?;
    let acts = asked.carried_out(succeeded).iter();
    let gets = acts.filter(|act| matches!(act, Act::Get(_))).count();
    (got.len() == gets).then_some(ConditionalReply {
        succeeded,
        revision: answer["revision"].as_u64()?,
        got,
        entry: None,
    })
}

fn rows(list: &Value) -> Option<Vec<Row>> {
    Vec::deserialize(list).ok()
}

fn changes(list: &Value) -> Option<Reply> {
    let change = |(revision, key, value)| Change {
        revision,
        key,
        value,
    };
    let list = Vec::<(u64, SmolStr, Option<i64>)>::deserialize(list).ok()?;
    Some(Reply::Changes(list.into_iter().map(change).collect()))
}

fn leased(act: &LeaseAct, answer: &Value) -> Option<Reply> {
    let lease = match act {
        LeaseAct::Put { .. } | LeaseAct::Revoke { .. } => return Some(Reply::Done { entry: None }),
        LeaseAct::Grant { .. } => answer["lease"].as_str()?.into(),
        LeaseAct::KeepAlive { lease } => lease.clone(),
    };
    Some(Reply::Leased {
        lease,
        ttl_ms: answer["ttl_ms"].as_u64()?,
        entry: None,
    })
}

/// Reads the answer to `members`. `None` if it has no voters, or names something that is no node.
pub fn members(answer: &Value) -> Option<Members> {
    let nodes = |list: &Value| {
        let names = list.as_array().into_iter().flatten();
        let nodes = names.map(|name| NodeId::parse(name.as_str()?));
        nodes.collect::<Option<_>>()
    };
    answer["voters"].as_array()?;
    Some(Members {
        voters: nodes(&answer["voters"])?,
        learners: nodes(&answer["learners"])?,
        settled: answer["settled"] != false,
        ids: (answer["ids"].as_object().into_iter().flatten())
            .map(|(name, id)| NodeId::parse(name).zip(id.as_str().map(String::from)))
            .collect::<Option<_>>()?,
    })
}

/// Returns what the reads of a transaction found. `None` if the answer has other steps.
fn found(steps: &[Step], answer: &Value) -> Option<Vec<Found>> {
    let answer = answer.as_array()?;
    if answer.len() != steps.len() {
        return None;
    }
    let reads = steps.iter().zip(answer);
    let reads = reads.filter(|(step, _)| step.only_reads());
    let read = |(step, answer): (&Step, &Value)| match answer.get(2)? {
        // Transactions overwrite keys, so a name alone would not say which write the scan saw.
        list if matches!(step, Step::Scan(_)) => rows(list)
            .filter(|rows| rows.iter().all(|(_, value)| value.is_some()))
            .map(Found::Rows),
        Value::Null => Some(Found::Nothing),
        Value::Array(list) => {
            let list = list.iter().map(Value::as_i64);
            Some(Found::List(list.collect::<Option<_>>()?))
        }
        value => Some(Found::Value(value.as_i64()?)),
    };
    reads.map(read).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_field_or_verb_is_named() {
        let problem = hello(&json!({"protocol": 1, "verbs": ["read", "wite"]})).unwrap_err();
        assert!(problem.contains("\"wite\""), "{problem}");
        assert!(hello(&json!({"protocol": 2, "verbs": []})).is_err());
        assert!(
            checked(&json!({"id": 1, "vaule": 5}), 1)
                .unwrap_err()
                .contains("'vaule'")
        );
        let read = Op::Read { key: "k".into() };
        let without = reply(&read, &json!({"id": 1, "type": "ok"}));
        assert!(
            matches!(without, Err(Error::Indefinite(_))),
            "a read without a value is not a read of nothing"
        );
    }

    #[test]
    fn a_conditional_transaction_needs_a_result_for_each_get_that_ran() {
        let op = ConditionalTxn(Transaction {
            compares: vec![workloads::Compare::Revision("k".into(), 4)],
            then: vec![Act::Delete("k".into())],
            otherwise: vec![Act::Get("k".into()), Act::Get("l".into())],
        });
        let line = json!({
            "f": "conditional-txn",
            "if": [["mod", "k", 4]], "then": [["delete", "k"]], "else": [["get", "k"], ["get", "l"]],
        });
        assert_eq!(json!(request(&op)), line);
        let answer = |succeeded: bool| json!({"type": "ok", "succeeded": succeeded, "revision": 6, "got": [[41, 5], [null, 0]]});
        let refused = ConditionalReply {
            succeeded: false,
            revision: 6,
            got: vec![Some((41, 5)), None],
            entry: None,
        };
        assert_eq!(reply(&op, &answer(false)), Ok(refused));
        let wrong = reply(&op, &answer(true));
        assert!(matches!(wrong, Err(Error::Indefinite(_))), "{wrong:?}");
    }

    #[test]
    fn an_answer_without_its_result_is_an_unknown_outcome() {
        let lease = |act| Op::Lease {
            key: "k".into(),
            act,
        };
        let watch = Op::Watch {
            prefix: "k".into(),
            from: 2,
        };
        for op in [watch, lease(LeaseAct::Grant { ttl_ms: 500 })] {
            let empty = reply(&op, &json!({"type": "ok"}));
            assert!(matches!(empty, Err(Error::Indefinite(_))), "{op:?}");
        }
        assert_eq!(members(&json!({"type": "ok"})), None);
        assert_eq!(members(&json!({"voters": ["n1", "seven"]})), None);
    }

    #[test]
    fn a_scan_keeps_the_order_of_its_rows_and_needs_values_in_a_transaction() {
        let range: workloads::KeyRange = "a".into().."c".into();
        let row = |key: &str, value| (SmolStr::from(key), value);
        let rows = json!([["b", 2], ["a", null]]);

        let alone = Op::Scan(range.clone());
        let found = Reply::Rows(vec![row("b", Some(2)), row("a", None)]);
        assert_eq!(
            reply(&alone, &json!({"type": "ok", "rows": rows})),
            Ok(found)
        );
        assert!(reply(&alone, &json!({"type": "ok"})).is_err());

        let step = ReadWriteTxn(vec![Step::Scan(range)]);
        let line = json!({"f": "txn", "txn": [["scan", "a", "c"]]});
        assert_eq!(json!(request(&step)), line);
        let answer = |rows| reply(&step, &json!({"type": "ok", "txn": [["scan", "a", rows]]}));
        let found = ReadWriteReply(vec![Found::Rows(vec![row("b", Some(2))])]);
        assert_eq!(answer(json!([["b", 2]])), Ok(found));
        assert!(answer(rows).is_err() && answer(json!("c")).is_err());
    }

    #[test]
    fn a_transaction_returns_what_its_reads_found() {
        let steps = vec![
            Step::Append("l".into(), 3),
            Step::Read("l".into()),
            Step::Read("k".into()),
        ];
        let answer = json!({"type": "ok", "txn": [["append", "l", 3], ["r", "l", [1, 3]], ["r", "k", null]]});
        let found = vec![Found::List(vec![1, 3]), Found::Nothing];
        assert_eq!(
            reply(&ReadWriteTxn(steps), &answer),
            Ok(ReadWriteReply(found))
        );
    }
}

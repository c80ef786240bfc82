//! What the replies of Redis and Sentinel mean.

use drivers::{Answer, Failure, register_or_list};
use redis::{RedisError, ServerError, Value};

/// Errors that Redis returns instead of running a command.
const REFUSED: &[&str] = &[
    "LOADING",
    "MISCONF",
    "NOREPLICAS",
    "OOM",
    "READONLY",
    "EXECABORT",
];

/// Errors with which a server of a cluster refuses a command before it runs. As the reply to `EXEC`, they discard the
/// transaction.
const NOT_HERE: &[&str] = &["ASK", "CLUSTERDOWN", "CROSSSLOT", "MOVED", "TRYAGAIN"];

/// Returns the text of an error that means that Redis has run nothing.
fn refusal(error: &ServerError) -> Option<String> {
    match error.code() {
        code if NOT_HERE.contains(&code) => {
            Some(format!("{code} {}", error.details().unwrap_or("")))
        }
        code => REFUSED.contains(&code).then(|| error.to_string()),
    }
}

/// The master according to a Sentinel.
pub struct Master {
    pub address: String,
    /// Rises with each change of the master.
    pub epoch: Option<u64>,
}

/// Reads the reply to `INFO replication`. After a failover two nodes may take themselves for the master:
/// the one that its Sentinel does not name is no leader.
pub fn status(info: &str, master: Option<&Master>, address: &str) -> Answer {
    let field = |name: &str| info.lines().find_map(|line| line.strip_prefix(name));
    let named = master.is_none_or(|master| master.address == address);
    let role = match (field("role:") == Some("master"), named) {
        (true, true) => "leader",
        (true, false) => "candidate",
        (false, _) => "follower",
    };
    // `ROLE` has no offset while a replica is cut off, which is when it falls behind.
    let position = field("master_repl_offset:").and_then(|offset| offset.parse().ok());
    let term = master.and_then(|master| master.epoch);
    Answer::Status(role.into(), term, position)
}

/// Returns true if a reply to `ROLE` comes from a master.
pub fn is_master(role: &[Value]) -> bool {
    matches!(role.first(), Some(Value::BulkString(word)) if word == b"master")
}

/// Returns the results of a transaction, from the replies to `MULTI`, its commands and `EXEC`.
pub fn executed(replies: &[Value]) -> Result<&[Value], Failure> {
    let refusal = |reply: &Value| match reply {
        Value::ServerError(error) => refusal(error),
        _ => None,
    };
    match replies {
        // Redis runs all commands, even if one of them fails.
        [.., Value::Array(results)] if !results.iter().any(is_error) => Ok(results),
        [queued @ .., Value::ServerError(error)]
            if error.code() == "EXECABORT" || NOT_HERE.contains(&error.code()) =>
        {
            // Steps on keys of several shards would be redirected in a circle.
            let causes: Vec<String> = queued.iter().filter_map(refusal).collect();
            let is_split = causes
                .iter()
                .any(|cause| cause.starts_with("MOVED") && *cause != causes[0]);
            let cause = match is_split {
                true => Some("CROSSSLOT the keys are in several slots".into()),
                false => replies.iter().find_map(refusal),
            };
            Err(Failure::NotDone(cause.unwrap_or_default()))
        }
        // Redis refused `MULTI`. If it had accepted a later command, that one would have run alone.
        [queued @ .., _] if queued.iter().all(|reply| refusal(reply).is_some()) => {
            let cause = queued.iter().find_map(refusal);
            Err(Failure::NotDone(cause.unwrap_or_default()))
        }
        _ => Err(strange(replies)),
    }
}

fn is_error(reply: &Value) -> bool {
    matches!(reply, Value::ServerError(_))
}

/// Reads the reply to `GET`.
pub fn number_or_list(key: &str, found: &Value) -> Result<serde_json::Value, Failure> {
    match found {
        Value::BulkString(bytes) => Ok(register_or_list(key, &String::from_utf8_lossy(bytes))),
        Value::Nil => Ok(serde_json::Value::Null),
        other => Err(strange(other)),
    }
}

/// Does the same for a key that must be a register.
pub fn register(key: &str, found: &Value) -> Result<Option<i64>, Failure> {
    serde_json::from_value(number_or_list(key, found)?).map_err(strange)
}

/// Describes a reply that makes no sense, so that the outcome is unknown.
pub fn strange(reply: impl std::fmt::Debug) -> Failure {
    Failure::Unknown(format!("an unexpected reply: {reply:?}"))
}

/// Says what an error means for the request.
pub fn failure(error: RedisError) -> Failure {
    let text = error.to_string();
    let first = error.into_server_errors();
    let refused = first.and_then(|errors| refusal(&errors.first()?.1));
    refused.map_or(Failure::Unknown(text), Failure::NotDone)
}

#[cfg(test)]
mod tests {
    use redis::parse_redis_value;
    use serde_json::json;

    use super::*;

    fn replies(text: &str) -> Vec<Value> {
        let lines = text.split(' ').map(|word| match word {
            "[1]" => "*1\r\n:1\r\n".to_owned(),
            "[error]" => "*2\r\n:1\r\n-WRONGTYPE bad\r\n".to_owned(),
            word if word.chars().all(char::is_uppercase) => format!("-{word} text\r\n"),
            word => format!("+{word}\r\n"),
        });
        lines
            .map(|line| parse_redis_value(line.as_bytes()).unwrap())
            .collect()
    }

    #[test]
    fn only_a_refused_transaction_is_certainly_not_done() {
        assert_eq!(
            executed(&replies("ok queued [1]")),
            Ok(&[Value::Int(1)][..])
        );
        for (text, certain) in [
            ("ok queued READONLY EXECABORT", true),
            ("LOADING LOADING LOADING ERR", true),
            ("ok queued MOVED EXECABORT", true),
            ("ok queued queued CLUSTERDOWN", true),
            // Loading ended after `MULTI`: the write ran alone.
            ("LOADING ok ERR", false),
            ("ok queued [error]", false),
            ("ok queued ERR", false),
        ] {
            let result = executed(&replies(text)).unwrap_err();
            assert_eq!(
                matches!(result, Failure::NotDone(_)),
                certain,
                "{text}: {result:?}"
            );
        }
    }

    #[test]
    fn an_error_is_certain_only_if_redis_documents_that_it_ran_nothing() {
        let error = |text: &str| {
            let reply = parse_redis_value(format!("-{text}\r\n").as_bytes()).unwrap();
            failure(reply.extract_error().unwrap_err())
        };
        for text in [REFUSED, NOT_HERE].concat() {
            assert!(matches!(error(text), Failure::NotDone(_)), "{text}");
        }
        for text in [
            "ERR no such thing",
            "WRONGTYPE a list",
            "UNKNOWNWORD",
            "UNBLOCKED",
        ] {
            assert!(matches!(error(text), Failure::Unknown(_)), "{text}");
        }
        let broken = std::io::Error::from(std::io::ErrorKind::ConnectionReset);
        assert!(matches!(failure(broken.into()), Failure::Unknown(_)));
    }

    #[test]
    fn only_the_master_that_sentinel_names_leads() {
        let info = "# Replication\r\nrole:master\r\nmaster_repl_offset:7\r\n";
        let says = |ip: &str| Master {
            address: format!("{ip}:6379"),
            epoch: Some(3),
        };
        let status = |says: Option<&_>| status(info, says, "10.0.0.1:6379");
        let answer = |word: &str, term| Answer::Status(word.into(), term, Some(7));
        assert_eq!(status(None), answer("leader", None));
        assert_eq!(status(Some(&says("10.0.0.1"))), answer("leader", Some(3)));
        assert_eq!(
            status(Some(&says("10.0.0.2"))),
            answer("candidate", Some(3))
        );
    }

    #[test]
    fn a_text_that_begins_with_a_space_is_a_list() {
        let read = |text: &str| number_or_list("k", &Value::BulkString(text.into()));
        assert_eq!(read("5"), Ok(json!(5)));
        assert_eq!(read(" 5"), Ok(json!([5])));
        assert_eq!(read(" 5 -6"), Ok(json!([5, -6])));
        assert_eq!(number_or_list("k", &Value::Nil), Ok(json!(null)));
        assert_eq!(read("5 6"), Ok(json!(protocol::TORN)));
    }
}

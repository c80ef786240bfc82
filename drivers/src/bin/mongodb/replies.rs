//! What the replies of MongoDB mean.

use drivers::{Answer, Failure, Row, padding};
use mongodb::bson::{Bson, Document, Timestamp};
use mongodb::error::{Error, ErrorKind, WriteFailure};
use serde_json::{Value, json};

/// Errors with which a node refuses a command before it runs, because it is not the primary.
const REFUSED: &[i32] = &[10107, 13435, 13436];
/// A document with this key exists.
pub const DUPLICATE_KEY: i32 = 11000;

/// Returns true if an answer to `hello` comes from the primary.
pub fn leads(hello: &Document) -> bool {
    hello.get_bool("isWritablePrimary").unwrap_or(false)
}

/// Reads the answer to `hello`. Its last write names the term and the position in the log. `None` if the
/// node has not joined the others yet.
pub fn role(hello: &Document) -> Option<Answer> {
    let follows = hello.get_bool("secondary").unwrap_or(false);
    let role = match (leads(hello), follows) {
        (true, _) => "leader",
        (_, true) => "follower",
        _ => return None,
    };
    let last = hello
        .get_document("lastWrite")
        .and_then(|last| last.get_document("opTime"));
    let last = last.ok();
    let term = last.and_then(|last| last.get_i64("t").ok()?.try_into().ok());
    let position = last.and_then(|last| last.get_timestamp("ts").ok());
    let position = position
        .map(|Timestamp { time, increment }| (u64::from(time) << 32) | u64::from(increment));
    Some(Answer::Status(role.into(), term, position))
}

/// Returns the number or the list of a document.
pub fn stored(document: Option<&Document>) -> Result<Value, Failure> {
    let Some(document) = document else {
        return Ok(Value::Null);
    };
    match document.get_array("list") {
        Ok(list) => Ok(json!(
            list.iter().map(whole).collect::<Result<Vec<i64>, _>>()?
        )),
        Err(_) => Ok(json!(number(document)?)),
    }
}

/// Returns a document as the row of a scan.
pub fn row(document: &Document) -> Result<Row, Failure> {
    let key = document.get_str("_id").unwrap_or_default();
    Ok((key.into(), Some(number(document)?)))
}

pub fn number(document: &Document) -> Result<i64, Failure> {
    let key = document.get_str("_id").unwrap_or_default();
    match document.get("value").unwrap_or(&Bson::Null) {
        Bson::String(padded) => Ok(padding::number(key, padded.as_bytes())),
        plain => whole(plain),
    }
}

fn whole(value: &Bson) -> Result<i64, Failure> {
    match value {
        Bson::Int64(number) => Ok(*number),
        Bson::Int32(number) => Ok((*number).into()),
        other => Err(Failure::Unknown(format!("an unexpected value: {other}"))),
    }
}

/// Returns the server's code of an error. `None` if the command was executed and only its replication
/// is in doubt, or if the server did not answer.
pub fn code(error: &Error) -> Option<i32> {
    match &*error.kind {
        ErrorKind::Command(command) => Some(command.code),
        ErrorKind::Write(WriteFailure::WriteError(write)) => Some(write.code),
        _ => None,
    }
}

/// Says what an error means for the request.
pub fn failure(error: Error) -> Failure {
    let refused = code(&error).is_some_and(|code| REFUSED.contains(&code) || code == DUPLICATE_KEY);
    // The crate found no server to which it could send the command.
    if refused || matches!(&*error.kind, ErrorKind::ServerSelection { .. }) {
        Failure::NotDone(error.to_string())
    } else {
        Failure::Unknown(error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use mongodb::bson::doc;

    use super::*;

    #[test]
    fn an_error_is_certain_only_if_the_node_refused_the_command() {
        // The crate's error types can only be created from what a server sends.
        let command = |code: i32| {
            let text = json!({ "code": code, "codeName": "name", "errmsg": "text" });
            Error::from(ErrorKind::Command(serde_json::from_value(text).unwrap()))
        };
        for code in [10107, 13435, 13436, 11000] {
            assert!(
                matches!(failure(command(code)), Failure::NotDone(_)),
                "{code}"
            );
        }
        // The primary stepped down, was interrupted, or ran out of time.
        for code in [189, 11602, 11600, 50, 91, 262] {
            assert!(
                matches!(failure(command(code)), Failure::Unknown(_)),
                "{code}"
            );
        }
        let text = json!({ "code": 10107, "codeName": "name", "errmsg": "text" });
        let replication = WriteFailure::WriteConcernError(serde_json::from_value(text).unwrap());
        let error = Error::from(ErrorKind::Write(replication));
        assert!(
            matches!(failure(error), Failure::Unknown(_)),
            "it was written here"
        );
        let broken = std::io::Error::from(std::io::ErrorKind::ConnectionReset);
        assert!(matches!(failure(broken.into()), Failure::Unknown(_)));
    }

    #[test]
    fn the_role_comes_from_hello() {
        let last = doc! { "opTime": { "ts": Timestamp { time: 2, increment: 3 }, "t": 4_i64 } };
        let hello = doc! { "isWritablePrimary": true, "secondary": false, "lastWrite": last };
        let leader = Answer::Status("leader".into(), Some(4), Some((2 << 32) | 3));
        assert_eq!(role(&hello), Some(leader));
        let hello = doc! { "isWritablePrimary": false, "secondary": true };
        let follower = Answer::Status("follower".into(), None, None);
        assert_eq!(role(&hello), Some(follower));
        assert_eq!(role(&doc! {}), None);
    }
}

//! Answers of a client.

use std::fmt;

use serde_json::{Value, json};

use crate::Step;

/// Fields that an answer may have, by the verbs that use them.
pub const FIELDS: &[&[&str]] = &[
    &["id", "type", "node", "error", "revision", "restart", "path"],
    &["value", "current", "txn", "succeeded", "got", "changes"],
    &["rows", "lease", "ttl_ms", "token", "held"],
    &["role", "term", "position", "leader", "commit", "applied"],
    &["disk_full", "voters", "learners", "settled", "ids"],
    &["vote", "digest", "outgoing", "members_index", "incarnation"],
];

/// Value of a read that found bytes which no single write has stored, such as parts of two objects. No workload writes it.
pub const TORN: i64 = -999_999_999_999;

/// Key that a scan found, and its value. The value is `None` if the database lists only names.
pub type Row = (String, Option<i64>);

/// Answer of the database.
#[derive(Clone, Debug, PartialEq)]
pub enum Answer {
    /// A read found this value. `None` if the key is absent.
    Value(Option<i64>),
    /// A write or compare-and-set happened.
    Done,
    /// A compare-and-set did not happen, because the key held another value. The inner value is what
    /// it held, if the database says so.
    Mismatch(Option<Option<i64>>),
    /// A transaction happened. These are its steps, with the values that it read.
    Txn(Vec<Step>),
    /// A scan found these rows, in the order in which the database returned them.
    Rows(Vec<Row>),
    /// Role of the node (`leader`, `follower` or another word), with its term and the position of its
    /// log if the database has them.
    Status(String, Option<u64>, Option<u64>),
    /// The lease has ended or never existed.
    NoLease,
    /// Any other success: an object with the fields that the manual lists for the verb.
    Fields(Value),
}

/// Reason why a request has no answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The request did not happen and never will. Use it only if the documentation of the database
    /// rules out everything else.
    NotDone(String),
    /// The request may have happened, or may still happen.
    Unknown(String),
}

impl Failure {
    /// Returns the failure for a verb that the client has not announced.
    pub fn unsupported() -> Failure {
        Failure::NotDone("the client has no such verb".into())
    }

    /// Returns what the failure of a preparation means for the request that it was for: this request was
    /// not sent.
    pub fn before_sending(self) -> Failure {
        match self {
            Failure::NotDone(text) | Failure::Unknown(text) => Failure::NotDone(text),
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Failure::NotDone(text) | Failure::Unknown(text)) = self;
        f.write_str(text)
    }
}

impl std::error::Error for Failure {}

/// Returns the line for a result, without its id.
pub fn to_json(result: Result<Answer, Failure>) -> Value {
    match result {
        Ok(Answer::Value(value)) => json!({ "type": "ok", "value": value }),
        Ok(Answer::Done) => json!({ "type": "ok" }),
        Ok(Answer::Mismatch(None)) => json!({ "type": "mismatch" }),
        Ok(Answer::Mismatch(Some(current))) => json!({ "type": "mismatch", "current": current }),
        Ok(Answer::Txn(steps)) => json!({ "type": "ok", "txn": steps }),
        Ok(Answer::Rows(rows)) => json!({ "type": "ok", "rows": rows }),
        Ok(Answer::Status(role, term, position)) => {
            json!({ "type": "ok", "role": role, "term": term, "position": position })
        }
        Ok(Answer::NoLease) => json!({ "type": "no-lease" }),
        Ok(Answer::Fields(mut fields)) => {
            fields["type"] = json!("ok");
            fields
        }
        Err(Failure::NotDone(error)) => json!({ "type": "fail", "error": error }),
        Err(Failure::Unknown(error)) => json!({ "type": "info", "error": error }),
    }
}

//! Code that the shipped clients share. Each client is a program that implements [`Driver`].
//!
//! A deposed primary, whose copy is stale, may wrongly refuse a compare-and-set. So after a refusal, the MongoDB and
//! SQL clients read the key. They answer `mismatch` if the value differs from the expected one, and otherwise `fail`.
//! ZooKeeper's and Redis's refusals are as reliable as their reads, so their clients skip this read.

#[cfg(any(feature = "nats", feature = "rabbitmq"))]
pub mod monitor;
pub mod operator;
pub mod queue;
pub mod sql;

pub use protocol::{Act, Answer, Driver, Failure, Greeting, Request, Row, Step, padding, serve};

/// Decides the outcome of a compare-and-set that changed nothing, from a read that followed it.
///
/// The refusal alone proves no mismatch. A replaced primary or a node that is behind compares with its
/// own copy and asks no majority, so it may see an old value, or one that is rolled back later.
///
/// # Errors
/// The read found the expected value. The text says why the compare-and-set is not done.
pub fn confirm_mismatch(expected: Option<i64>, current: Option<i64>) -> Result<Answer, String> {
    match current == expected {
        true => Err("the comparison failed, but a read found the expected value".into()),
        false => Ok(Answer::Mismatch(Some(current))),
    }
}

/// Decides the outcome of a delete that found no key, from a read that followed it. Such a delete asks no majority either.
///
/// # Errors
/// The read found the key.
pub fn confirm_absence(current: Option<i64>) -> Result<Answer, String> {
    match current {
        Some(_) => Err("the delete found no key, but a read found it".into()),
        None => Ok(Answer::Done),
    }
}

/// Reads the text of a register or, if it begins with a space, of a list.
pub fn register_or_list(key: &str, text: &str) -> serde_json::Value {
    let number = |text: &str| padding::number(key, text.as_bytes());
    if text.starts_with(' ') {
        text.split_whitespace().map(number).collect()
    } else {
        number(text).into()
    }
}

//! Requests of the harness.
#![allow(
    missing_docs,
    reason = "the manual describes each verb and field under the same name"
)]

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Request of the harness. A value of `None` stands for an absent key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "f", rename_all = "kebab-case")]
#[non_exhaustive]
#[rustfmt::skip]
pub enum Request {
    Read { key: String },
    Write { key: String, value: i64 },
    Cas { key: String, old: Option<i64>, new: i64 },
    Delete { key: String },
    Scan { from: String, to: String },
    Txn { #[serde(rename = "txn")] steps: Vec<Step> },
    Transfer { from: String, to: String, amount: i64 },
    ConditionalTxn { r#if: Vec<Compare>, then: Vec<Operation>, r#else: Vec<Operation> },
    Watch { prefix: String, from: u64 },
    Lease { key: String, #[serde(flatten)] act: Lease },
    Publish { key: String, value: i64 },
    Consume { key: String },
    Ack { key: String, value: i64 },
    Acquire { key: String, holder: i64, ttl_ms: u64 },
    Renew { key: String, holder: i64 },
    Release { key: String, holder: i64 },
    Add { key: String, value: i64 },
    List { key: String },
    Maintain { task: String },
    Setup,
    Status,
    Members,
}

impl Request {
    /// Returns true if the request changes nothing.
    pub fn only_reads(&self) -> bool {
        match self {
            Self::Read { .. }
            | Self::Scan { .. }
            | Self::List { .. }
            | Self::Watch { .. }
            | Self::Status
            | Self::Members => true,
            Self::Txn { steps } => steps.iter().all(|step| step.0.only_reads()),
            Self::ConditionalTxn { then, r#else, .. } => {
                then.iter().chain(r#else).all(|one| one.0 == Effect::Get)
            }
            _ => false,
        }
    }
}

/// Step of a transaction, as histories write it: `["r", key, null]`, `["w", key, 5]`,
/// `["append", key, 5]` or `["scan", from, to]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step(pub Act, pub String, pub Value);

/// Kind of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Act {
    /// Reads a register or a list. The answer has the value in place of `null`.
    R,
    /// Sets a register.
    W,
    /// Appends to a list.
    Append,
    /// Reads the keys from the step's key up to, but without, the key in its value. The answer has the [rows](crate::Row) in
    /// place of that value. Only a client with the verb `scan` gets this step.
    Scan,
}

impl Act {
    /// Returns true if the step changes nothing.
    pub fn only_reads(self) -> bool {
        matches!(self, Act::R | Act::Scan)
    }
}

/// Condition on a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Compare(pub Compared, pub String, pub Option<i64>);

/// Property of a key: its value, or the revision that last modified it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Compared {
    Value,
    Mod,
}

/// Operation of a conditional transaction on a key. Only a put has a value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operation(
    pub Effect,
    pub String,
    #[serde(default, skip_serializing_if = "Option::is_none")] pub Option<i64>,
);

/// Kind of an [`Operation`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Effect {
    Get,
    Put,
    Delete,
}

/// Operation on a lease.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "act", rename_all = "kebab-case")]
pub enum Lease {
    Grant { ttl_ms: u64 },
    Put { lease: String, value: i64 },
    KeepAlive { lease: String },
    Revoke { lease: String },
}

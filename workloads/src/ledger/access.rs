//! Finds the writes and reads in an operation, whichever workload asked for it.

use checker::{Event, Kind};
use serde_json::Value;
use smol_str::SmolStr;

use crate::op::{Act, ConditionalTxn, Op, ReadWriteTxn, Step, Transaction};

/// Change that a client asked for on one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Sets the key to this value.
    Set(i64),
    /// Sets the key until its lease ends.
    Lease(i64),
    /// Sets the key to this value if it is absent.
    Create(i64),
    /// Sets the key to `new` if it holds `old`.
    Swap {
        /// Expected value.
        old: i64,
        /// New value.
        new: i64,
    },
    /// Appends this element to the list of the key.
    Append(i64),
    /// Deletes the key.
    Delete,
}

impl Effect {
    /// Returns the value or element that the change writes. `None` for a delete.
    pub fn value(self) -> Option<i64> {
        match self {
            Effect::Set(value)
            | Effect::Lease(value)
            | Effect::Create(value)
            | Effect::Swap { new: value, .. }
            | Effect::Append(value) => Some(value),
            Effect::Delete => None,
        }
    }
}

/// Kind of operation that reaches a key. A database may keep the keys of each kind apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Route {
    Plain,
    ReadWrite,
    Conditional,
}

impl Route {
    /// Returns the route of the operation that this event invokes.
    pub(crate) fn of(invocation: &Event) -> Route {
        match invocation.f.as_str() {
            "txn" if invocation.value[0][0].is_string() => Route::ReadWrite,
            "txn" => Route::Conditional,
            _ => Route::Plain,
        }
    }

    /// Returns the operation that reads one key.
    pub(super) fn read(self, key: SmolStr) -> Op {
        match self {
            Route::Plain => Op::Read { key },
            Route::ReadWrite => ReadWriteTxn(vec![Step::Read(key)]),
            Route::Conditional => ConditionalTxn(Transaction::unconditional(vec![Act::Get(key)])),
        }
    }
}

/// Returns the operation that reads a key which this invocation has written.
pub fn read_after(invocation: &Event, key: &str) -> Op {
    Route::of(invocation).read(key.into())
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// Returns the acts of a conditional transaction that ran. Without a reply, either list may have run.
fn acts<'a>(invocation: &'a Event, end: &Event) -> impl Iterator<Item = &'a Value> {
    let succeeded = end.value[0].as_bool().filter(|_| end.kind == Kind::Ok);
    let lists = [(1, true), (2, false)].into_iter();
    let ran = lists.filter(move |(_, runs_if)| succeeded.is_none_or(|is| is == *runs_if));
    ran.flat_map(|(list, _)| items(&invocation.value[list]))
}

/// Returns the changes that an operation made or may have made, in their order.
pub fn writes<'a>(invocation: &'a Event, end: &Event) -> Vec<(&'a str, Effect)> {
    let of_step = |step: &'a Value| {
        let effect = match step[0].as_str()? {
            "w" | "put" => Effect::Set(step[2].as_i64()?),
            "append" => Effect::Append(step[2].as_i64()?),
            "delete" => Effect::Delete,
            _ => return None,
        };
        Some((step[1].as_str()?, effect))
    };
    let value = &invocation.value;
    let plain = || {
        let effect = match (invocation.f.as_str(), value[0].as_i64()) {
            ("write", _) => Effect::Set(value.as_i64()?),
            ("delete", _) => Effect::Delete,
            ("put", Some(value)) => Effect::Lease(value),
            ("cas", None) => Effect::Create(value[1].as_i64()?),
            ("cas", Some(old)) => {
                let new = value[1].as_i64()?;
                Effect::Swap { old, new }
            }
            _ => return None,
        };
        Some((invocation.key.as_deref()?, effect))
    };
    match Route::of(invocation) {
        Route::Plain => plain().into_iter().collect(),
        Route::ReadWrite => items(value).iter().filter_map(of_step).collect(),
        Route::Conditional => acts(invocation, end).filter_map(of_step).collect(),
    }
}

/// Of the keys that a scan has found absent, only the first of its range is known here. So no scan seems to have read nothing.
fn reads_of_step(step: &Value) -> impl Iterator<Item = (&str, &Value)> {
    const ABSENT: &Value = &Value::Null;

    let first = match step[0].as_str() {
        Some("r") => Some(&step[2]),
        Some("scan") if step[3].is_array() && step[3][0][0] != step[1] => Some(ABSENT),
        _ => None,
    };
    let rows = items(&step[3]).iter();
    let rows = rows.filter_map(|row| Some((row[0].as_str()?, &row[1])));
    step[1].as_str().zip(first).into_iter().chain(rows)
}

/// Returns the keys that a successful operation read, each with a number, a list or `null`.
pub fn reads<'a>(invocation: &'a Event, end: &'a Event) -> Vec<(&'a str, &'a Value)> {
    match Route::of(invocation) {
        Route::Plain => (invocation.key.as_deref().into_iter())
            .filter(|_| invocation.f == "read")
            .map(|key| (key, &end.value))
            .collect(),
        Route::ReadWrite => items(&end.value).iter().flat_map(reads_of_step).collect(),
        Route::Conditional => (acts(invocation, end).zip(items(&end.value[2])))
            .filter(|(act, _)| act[0] == "get")
            .filter_map(|(act, got)| Some((act[1].as_str()?, &got[0])))
            .collect(),
    }
}

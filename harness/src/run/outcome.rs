//! Decides whether the history records an operation as ok, fail or info. No
//! other module decides this.

use checker::Kind;
use checker::history::MISMATCH;
use serde_json::{Value, json};
use smol_str::SmolStr;
use workloads::{
    Change, ConditionalReply, ConditionalTxn, NO_LEASE, Op, ReadWriteReply, ReadWriteTxn, Reply,
    Step,
};

use cluster::deployment::Error;

/// End of an operation, as the history records it.
#[derive(Clone, Debug, PartialEq)]
pub struct Completion {
    /// Ok, fail or info.
    pub kind: Kind,
    /// Value that the database returned, or else the argument of the operation.
    pub value: Value,
    /// Reason why the operation did not succeed; `None` if it did.
    pub error: Option<SmolStr>,
    /// Value that a failed compare-and-set found.
    pub current: Option<Value>,
    /// Log entry of a write, if the database names it.
    pub entry: Option<SmolStr>,
    /// Revision of the value that a successful operation wrote or read, if the database names it.
    pub revision: Option<u64>,
}

/// Classifies the reply to an operation. A read without a reply is fail: it changed nothing and
/// returned nothing. A write without a reply is info: it may still happen.
pub fn ending(op: &Op, result: Result<Reply, Error>) -> Completion {
    let ok = |value: Value, entry: Option<SmolStr>| Completion {
        kind: Kind::Ok,
        value,
        error: None,
        current: None,
        entry,
        revision: None,
    };
    let not_ok = |kind: Kind, error: SmolStr| Completion {
        kind,
        error: Some(error),
        ..ok(op.value(), None)
    };

    match result {
        Ok(Reply::Value(value)) => ok(json!(value), None),
        Ok(Reply::Done { entry }) => ok(op.value(), entry),
        Ok(ConditionalReply {
            succeeded,
            revision,
            got,
            entry,
        }) => match op {
            ConditionalTxn(asked) => ok(asked.answer(succeeded, revision, &got), entry),
            _ => not_ok(Kind::Info, "the answer of a transaction".into()),
        },
        Ok(ReadWriteReply(found)) => match op {
            ReadWriteTxn(steps) => ok(Step::record(steps, &found), None),
            _ => not_ok(Kind::Info, "the answer of a transaction".into()),
        },
        Ok(Reply::Rows(rows)) => match op {
            Op::Scan(range) => ok(json!([range.start, range.end, rows]), None),
            _ => not_ok(Kind::Info, "the answer of a scan".into()),
        },
        Ok(Reply::Changes(changes)) => ok(Change::record(&changes), None),
        Ok(Reply::Leased {
            lease,
            ttl_ms,
            entry,
        }) => ok(json!([lease, ttl_ms]), entry),
        Ok(Reply::NoLease) => not_ok(Kind::Fail, NO_LEASE.into()),
        Ok(Reply::Mismatch { current }) => Completion {
            current: current.map(|found| json!(found)),
            ..not_ok(Kind::Fail, MISMATCH.into())
        },
        Err(Error::Indefinite(error)) if op.may_change() => not_ok(Kind::Info, error.into()),
        Err(Error::Definite(error) | Error::Indefinite(error)) => not_ok(Kind::Fail, error.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_read_is_fail_and_a_lost_write_is_info() {
        let lost = || Err(Error::Indefinite("timed out".into()));
        assert_eq!(
            ending(&Op::Read { key: "k".into() }, lost()).kind,
            Kind::Fail
        );
        assert_eq!(
            ending(
                &Op::Write {
                    key: "k".into(),
                    value: 1
                },
                lost()
            )
            .kind,
            Kind::Info
        );
        let cas = Op::Cas {
            key: "k".into(),
            old: None,
            new: 1,
        };
        assert_eq!(ending(&cas, lost()).kind, Kind::Info);
    }

    #[test]
    fn a_refused_write_is_fail() {
        let refused = Err(Error::Definite("disk-full".into()));
        assert_eq!(
            ending(
                &Op::Write {
                    key: "k".into(),
                    value: 1
                },
                refused
            )
            .kind,
            Kind::Fail
        );
    }

    #[test]
    fn a_failed_compare_says_what_it_found() {
        let cas = Op::Cas {
            key: "k".into(),
            old: Some(1),
            new: 2,
        };
        let ending = ending(
            &cas,
            Ok(Reply::Mismatch {
                current: Some(None),
            }),
        );
        assert_eq!(
            (ending.kind, ending.current),
            (Kind::Fail, Some(Value::Null))
        );
    }
}

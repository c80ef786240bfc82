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
    let bare = |kind, error| Completion {
        kind,
        value: op.value(),
        error,
        current: None,
        entry: None,
        revision: None,
    };
    match result {
        Ok(Reply::Value(value)) => Completion {
            value: json!(value),
            ..bare(Kind::Ok, None)
        },
        Ok(Reply::Done { entry }) => Completion {
            entry,
            ..bare(Kind::Ok, None)
        },
        Ok(ConditionalReply {
            succeeded,
            revision,
            got,
            entry,
        }) => match op {
            ConditionalTxn(asked) => Completion {
                value: asked.answer(succeeded, revision, &got),
                entry,
                ..bare(Kind::Ok, None)
            },
            _ => bare(Kind::Info, Some("the answer of a transaction".into())),
        },
        Ok(ReadWriteReply(found)) => match op {
            ReadWriteTxn(steps) => Completion {
                value: Step::record(steps, &found),
                ..bare(Kind::Ok, None)
            },
            _ => bare(Kind::Info, Some("the answer of a transaction".into())),
        },
        Ok(Reply::Rows(rows)) => match op {
            Op::Scan(range) => Completion {
                value: json!([range.start, range.end, rows]),
                ..bare(Kind::Ok, None)
            },
            _ => bare(Kind::Info, Some("the answer of a scan".into())),
        },
        Ok(Reply::Changes(changes)) => Completion {
            value: Change::record(&changes),
            ..bare(Kind::Ok, None)
        },
        Ok(Reply::Leased {
            lease,
            ttl_ms,
            entry,
        }) => Completion {
            value: json!([lease, ttl_ms]),
            entry,
            ..bare(Kind::Ok, None)
        },
        Ok(Reply::NoLease) => bare(Kind::Fail, Some(NO_LEASE.into())),
        Ok(Reply::Mismatch { current }) => Completion {
            current: current.map(|found| json!(found)),
            ..bare(Kind::Fail, Some(MISMATCH.into()))
        },
        Err(Error::Definite(error)) => bare(Kind::Fail, Some(error.into())),
        Err(Error::Indefinite(error)) if op.may_change() => bare(Kind::Info, Some(error.into())),
        Err(Error::Indefinite(error)) => bare(Kind::Fail, Some(error.into())),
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

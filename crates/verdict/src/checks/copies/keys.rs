//! Chooses the keys that a copy is asked for, and those that it must write.

use std::cmp::Reverse;

use workloads::ledger::Effect;
use workloads::{Op, ReadWriteTxn, Step};

use super::{Debts, Demands};

/// Most keys that were first written after the files were saved. They show whether a restore has replayed later writes.
const LATER: usize = 50;
/// The values of new writes are above all others, and fit into 32 bits.
const VALUES_ABOVE: i64 = 2_100_000_000;
/// Number of keys that a copy overwrites. It gets as many new ones.
const OVERWRITTEN: usize = 2;

/// A write that a copy gets after its first reads.
pub struct NewWrite {
    pub key: String,
    pub value: i64,
    pub op: Op,
    /// The operation that reads its key.
    pub read: Op,
}

impl Debts<'_> {
    /// Returns the keys to read, each with its operation: the `sample` that were written last, as many others, and as many old keys.
    pub fn reads(&self, demands: Demands, sample: usize) -> Vec<(String, Op)> {
        let writes = &self.writes;
        let mut written = Vec::new();
        let mut later = Vec::new();
        let mut old = Vec::new();

        for (key, own) in &writes.by_key {
            let times_ns = own.iter().map(|write| write.began_ns);
            match times_ns
                .filter(|time_ns| *time_ns <= demands.ended_ns)
                .max()
            {
                _ if !writes.reads.contains_key(key) => old.push(key),
                Some(last_ns) => written.push((Reverse(last_ns), key)),
                None => later.push(key),
            }
        }
        written.sort();

        let newest: Vec<&String> = written.iter().map(|(_, key)| *key).collect();
        let (newest, older) = newest.split_at(sample.min(newest.len()));
        let spread = |keys: &[&'_ String]| {
            let step = keys.len().div_ceil(sample).max(1);
            keys.iter()
                .step_by(step)
                .map(|key| (*key).clone())
                .collect::<Vec<String>>()
        };
        later.truncate(LATER.min(sample / 10));

        let keys = [newest, &later]
            .into_iter()
            .flatten()
            .map(|key| (*key).clone());
        let with_read = |key: String| {
            let plain = || Op::Read {
                key: key.as_str().into(),
            };
            let read = writes.reads.get(&key).cloned().unwrap_or_else(plain);
            (key, read)
        };

        // The total needs every account.
        let account = |key: &String| (key.clone(), ReadWriteTxn(vec![Step::Read(key.into())]));
        let chosen = keys.chain(spread(older)).chain(spread(&old)).map(with_read);
        chosen.chain(writes.accounts.iter().map(account)).collect()
    }

    /// Returns writes to some of these keys, and to new keys of the same form. Empty if the workload has no plain writes.
    pub fn new_writes(&self, reads: &[(String, Op)]) -> Vec<NewWrite> {
        let speaks_write = self.run.plan.for_workload().speaks("write");
        let mut writes = Vec::new();

        for (key, read) in reads {
            let own = self.writes.of_key(key);
            let is_list = own
                .iter()
                .any(|write| matches!(write.effect, Effect::Append(_)));
            if own.is_empty()
                || own
                    .iter()
                    .any(|write| matches!(write.effect, Effect::Lease(_)))
            {
                continue;
            }

            for key in [new_key_like(key), key.clone()] {
                let value = VALUES_ABOVE + writes.len() as i64;
                let name = || key.as_str().into();
                let in_transaction = |step| {
                    (
                        ReadWriteTxn(vec![step]),
                        ReadWriteTxn(vec![Step::Read(name())]),
                    )
                };

                let (op, read) = match read {
                    Op::Read { .. } if speaks_write => {
                        (Op::Write { key: name(), value }, Op::Read { key: name() })
                    }
                    Op::Steps(_) if is_list => in_transaction(Step::Append(name(), value)),
                    Op::Steps(_) => in_transaction(Step::Write(name(), value)),
                    _ => continue,
                };
                writes.push(NewWrite {
                    key,
                    value,
                    op,
                    read,
                });
            }
            if writes.len() >= 2 * OVERWRITTEN {
                break;
            }
        }
        writes
    }
}

/// Returns another key for the same table, which an ending such as `.t3` names.
fn new_key_like(key: &str) -> String {
    match key.rsplit_once(".t") {
        Some((name, table)) if table.parse::<u32>().is_ok() => format!("{name}-copy.t{table}"),
        _ => format!("{key}-copy"),
    }
}

#[test]
fn a_new_key_keeps_its_table() {
    assert_eq!(new_key_like("k2-0.t3"), "k2-0-copy.t3");
    assert_eq!(new_key_like("k2"), "k2-copy");
}

//! Transactions on registers that have a scan among their steps.

use std::collections::BTreeMap;

use protocol::padding::pad;
use protocol::{Failure, Row, Step};
use serde_json::json;

use crate::decoder::Decoder;
use crate::http::{Http, Outcome};
use crate::store::{Act, Bounds, Compare, Pair, Store, Transaction};

pub(crate) fn rows(pairs: &[Pair], decoder: &Decoder) -> Vec<Row> {
    let rows = pairs
        .iter()
        .map(|(key, text)| (key.clone(), Some(decoder.number(key, text.as_bytes()))));
    rows.collect()
}

/// Returns the keys that a step uses.
fn bounds(Step(act, key, value): &Step) -> Bounds {
    match value.as_str() {
        Some(to) if *act == protocol::Act::Scan => (key.clone(), to.into()),
        _ => (key.clone(), format!("{key}\0")),
    }
}

/// Reads the keys of all steps at one revision, and then writes if none of them has changed. Also returns the revision of
/// the writes.
pub(crate) async fn transaction(
    store: &mut impl Store,
    http: &mut Http,
    steps: &[Step],
    decoder: &Decoder,
) -> Outcome<(Vec<Step>, Option<u64>)> {
    let ranges = Vec::from_iter(steps.iter().map(bounds));
    let scanned = store.scan(http, &ranges).await;
    let (revision, found) = scanned.map_err(Failure::before_sending)?;

    let mut done = steps.to_vec();
    let mut written: BTreeMap<String, i64> = BTreeMap::new();
    for ((Step(act, key, value), pairs), range) in done.iter_mut().zip(&found).zip(&ranges) {
        let seen = with_own_writes(rows(pairs, decoder), &written, range);
        match act {
            protocol::Act::Scan => *value = json!(seen),
            protocol::Act::R => *value = json!(seen.first().and_then(|row| row.1)),
            protocol::Act::W => _ = written.insert(key.clone(), value.as_i64().unwrap_or_default()),
            protocol::Act::Append => return Err(Failure::unsupported()),
        }
    }
    if written.is_empty() {
        return Ok((done, None));
    }

    // The comparison of a range notices inserts and updates, and is enough where nobody deletes.
    let compares = ranges.into_iter();
    let size = http.greeting.value_size;
    let puts = written.iter();
    let commit = Transaction {
        compares: Vec::from_iter(compares.map(|range| Compare::NotAfter(range, revision))),
        then: Vec::from_iter(
            puts.map(|(key, value)| Act::Put(key.clone(), pad(key, *value, size))),
        ),
        otherwise: Vec::new(),
    };

    let ran = store.transact(http, &commit).await?;
    if !ran.succeeded {
        return Err(Failure::NotDone("conflict".into()));
    }
    Ok((done, Some(ran.revision)))
}

/// Adds the transaction's earlier writes to the rows of a range. It sorts nothing, because the store's order is under test.
fn with_own_writes(
    mut rows: Vec<Row>,
    written: &BTreeMap<String, i64>,
    (from, to): &Bounds,
) -> Vec<Row> {
    for (key, value) in written.iter().filter(|(key, _)| (from..to).contains(key)) {
        match rows.iter_mut().find(|row| row.0 == *key) {
            Some(row) => row.1 = Some(*value),
            None => {
                let position = rows.iter().take_while(|row| row.0 < *key).count();
                rows.insert(position, (key.clone(), Some(*value)));
            }
        }
    }
    rows
}

#[test]
fn a_scan_sees_the_own_writes_in_its_range() {
    let rows = |rows| serde_json::from_value::<Vec<Row>>(rows).unwrap();
    let written = [("a", 1), ("c", 2), ("d", 3), ("f", 4)].map(|(key, value)| (key.into(), value));

    let stored = rows(json!([["b", 8], ["d", 9], ["e", 7], ["e", 7]]));
    let seen = with_own_writes(stored, &written.into(), &("b".into(), "f".into()));
    let expected = json!([["b", 8], ["c", 2], ["d", 3], ["e", 7], ["e", 7]]);
    assert_eq!(seen, rows(expected));
}

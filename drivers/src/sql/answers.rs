//! What the rows of an answer mean.

use serde_json::{Value, json};

use super::template::{Values, of};
use super::{Refusal, Rows};
use crate::{Row, padding};

/// Checks that a write inside a transaction changed a row.
pub(super) fn changed(rows: &Rows) -> Result<(), Refusal> {
    match rows.changed {
        0 => Err(Refusal::Undone("the write changed no row".into())),
        _ => Ok(()),
    }
}

/// Returns the first column of the first row. `None` if there is no row, or if it is `NULL`.
fn text(rows: &Rows) -> Option<&str> {
    rows.all.first()?.first()?.as_deref()
}

/// Returns a register. `None` if the key is absent.
pub(super) fn number(rows: &Rows, asked: Values<'_>) -> Result<Option<i64>, Refusal> {
    text(rows).map(|text| parse(text.trim(), asked)).transpose()
}

fn parse(text: &str, asked: Values<'_>) -> Result<i64, Refusal> {
    if asked.size > 0 || text.starts_with(padding::MARK) {
        return Ok(padding::number(asked.key, text.as_bytes()));
    }
    // Without padding, a strange text more likely comes from a wrong statement than from damage.
    padding::unpad(asked.key, text.as_bytes()).map_err(|_| unexpected(text))
}

/// Returns a register as a number, a list as an array, and an absent key as `null`. Each element of a
/// list ends with a comma, so that a list of one element differs from a register.
pub(super) fn number_or_list(rows: &Rows, asked: Values<'_>) -> Result<Value, Refusal> {
    match text(rows) {
        Some(list) if list.ends_with(',') => {
            let elements = list.trim_end_matches(',').split(',');
            elements.map(|element| parse(element, asked)).collect()
        }
        _ => Ok(json!(number(rows, asked)?)),
    }
}

/// Returns the rows of a scan. `size` is that of padded values.
pub(super) fn scanned(rows: &Rows, size: usize) -> Result<Vec<Row>, Refusal> {
    let rows = rows.all.iter().map(|columns| match &columns[..] {
        [Some(key), Some(text), ..] => {
            let value = parse(text.trim(), Values { size, ..of(key) })?;
            // A column of the type CHAR pads its texts.
            Ok((key.trim_end().into(), Some(value)))
        }
        _ => Err(Refusal::Undone(format!(
            "a scan returned {columns:?}: expected a key and a value"
        ))),
    });
    rows.collect()
}

fn unexpected(text: &str) -> Refusal {
    Refusal::Undone(format!("the key holds {text:?}: expected whole numbers"))
}

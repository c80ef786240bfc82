//! Reads of a range of keys, as a history records them.
//!
//! A scan by itself has the value `[from, to]`, and its reply `[from, to, rows]`. A step of a transaction begins with
//! `"scan"`. A row is `[key, value]`, or `[key, null]` if the database lists only names.

use smol_str::SmolStr;

use super::Datum;
use crate::AnomalyKind;

/// A read of the keys from `from` up to, but without, `to`, in the order of their bytes.
#[derive(Clone, Copy)]
pub struct Scan<'a> {
    /// First key of the range.
    pub from: &'a SmolStr,
    /// First key behind the range.
    pub to: &'a SmolStr,
    /// `None` without a reply.
    rows: Option<Datum<'a>>,
}

impl<'a> Scan<'a> {
    /// Reads the value of a scan by itself. `None` for any other value.
    pub fn alone(value: Datum<'a>) -> Option<Scan<'a>> {
        Scan::of_parts(value.list()?)
    }

    /// Reads a step of a transaction. `None` for any other step.
    pub fn step(step: Datum<'a>) -> Option<Scan<'a>> {
        let mut parts = step.list()?;
        (parts.next()?.name()? == "scan").then(|| Scan::of_parts(parts))?
    }

    fn of_parts(mut parts: impl Iterator<Item = Datum<'a>>) -> Option<Scan<'a>> {
        Some(Scan {
            from: parts.next()?.as_str()?,
            to: parts.next()?.as_str()?,
            rows: parts.next().filter(|rows| rows.list().is_some()),
        })
    }

    /// Returns true if the scan has a reply.
    pub fn is_answered(self) -> bool {
        self.rows.is_some()
    }

    /// Returns each key of the reply with its value, in the order in which the database returned them.
    pub fn rows(self) -> impl Iterator<Item = (&'a SmolStr, Datum<'a>)> {
        let rows = self.rows.and_then(Datum::list).into_iter().flatten();
        let rows = rows.filter_map(Datum::pair);
        rows.filter_map(|[key, value]| Some((key.as_str()?, value)))
    }

    /// Returns the first key of the reply that no state of the database explains, and what is wrong with that key.
    pub fn misplaced_key(self) -> Option<(&'a SmolStr, AnomalyKind)> {
        let mut previous = None;
        for (position, (key, _)) in self.rows().enumerate() {
            if key < self.from || key >= self.to {
                return Some((key, AnomalyKind::KeyOutsideRange));
            }
            if previous.replace(key) >= Some(key) {
                let mut earlier = self.rows().take(position);
                return Some(if earlier.any(|(other, _)| other == key) {
                    (key, AnomalyKind::KeyScannedTwice)
                } else {
                    (key, AnomalyKind::KeysOutOfOrder)
                });
            }
        }
        None
    }

    /// Returns the part of a list that lies in the range. The list must be sorted by `key`. O(log n).
    pub fn select<T>(self, sorted: &[T], key: impl Fn(&T) -> &str) -> &[T] {
        let rest = &sorted[sorted.partition_point(|item| key(item) < self.from.as_str())..];
        &rest[..rest.partition_point(|item| key(item) < self.to.as_str())]
    }
}

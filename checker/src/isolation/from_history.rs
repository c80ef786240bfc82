//! Takes transactions from a recorded [`History`].

use std::ops::Range;

use crate::history::{Datum, History, Malformed, Outcome, Process, Scan};
use crate::isolation::builder::{Builder, DIFFERS, Verb};
use crate::isolation::scalar::{Scalar, Scalars};
use crate::isolation::shorten::cut;
use crate::isolation::transactions::{Kind, Transactions};

/// Reason for refusing the reply to a scan.
const NO_ROWS: &str = "a scan must end with a [key, value] for each key that it found in its range, in ascending order";

/// Returns the transactions of a history. Its events have lists of micro-operations as values, such
/// as `[["append", "x", 5], ["r", "y", null]]`. Events with different values in the field `key` share neither keys
/// nor sessions. O(size of the values).
///
/// A [`Scan`] becomes a read of each key of the history in its range. A key that its reply lacks reads as absent.
///
/// # Errors
/// The history contains something else. The error names the event.
pub fn transactions(history: &History) -> Result<Transactions, Malformed> {
    let columns = history.columns();
    let mut reader = Reader {
        history,
        builder: Builder::default(),
        start: Vec::new(),
        has_parts: None,
        sorted_keys: None,
        holds_lists: history.initial().list().is_some(),
    };
    let is_append = |op| parts(op).is_ok_and(|(verb, ..)| verb == Verb::Append);
    let appends = |event| (columns.value(event).list()).is_some_and(|mut all| all.any(is_append));
    if let Some(elements) = history.initial().list()
        && (0..columns.len()).any(appends)
    {
        let scalars = reader.builder.scalars();
        reader.start = elements.map(|one| scalar(scalars, one)).collect();
        reader.holds_lists = false;
    }
    // A completion may leave out the key of its invocation.
    let mut open = crate::hash::Map::default();
    for event in 0..columns.len() {
        let Process::Client(id) = columns.process(event) else {
            continue;
        };
        let part = columns.key(event).map(smol_str::SmolStr::as_str);
        let part = match (columns.kind(event), part) {
            (crate::Kind::Invoke, Some(part)) => Some(*open.entry(id).insert_entry(part).get()),
            (crate::Kind::Invoke, None) => None,
            (_, part) => open.remove(&id).or(part),
        };
        let taken = reader.event(event, id, part);
        taken.map_err(|reason| Malformed {
            index: event,
            reason,
        })?;
    }
    reader.finish()
}

struct Reader<'a> {
    history: &'a History,
    builder: Builder,
    /// The elements that all lists held at first.
    start: Vec<Scalar>,
    /// Whether the events have the field `key`. `None` before the first one.
    has_parts: Option<bool>,
    /// True once a register is known to hold a list or a set as its value.
    holds_lists: bool,
    /// All keys of the history. `None` before the first scan.
    sorted_keys: Option<Vec<(&'a str, Scalar)>>,
}

impl Reader<'_> {
    fn event(&mut self, event: usize, id: u64, part: Option<&str>) -> Result<(), String> {
        if *self.has_parts.get_or_insert(part.is_some()) != part.is_some() {
            return Err("some transactions have the field key and others lack it; give it to all, or to none".into());
        }
        let part = part.map(|part| self.builder.scalars().text(part));
        self.builder.enter(part);
        let columns = self.history.columns();
        let (time, number, value) = (columns.time_ns(event), event as u32, columns.value(event));
        let first = self.builder.len();
        let outcome = match columns.kind(event) {
            crate::Kind::Invoke => None,
            crate::Kind::Ok => Some(Outcome::Ok),
            crate::Kind::Fail => Some(Outcome::Fail),
            crate::Kind::Info => Some(Outcome::Info),
        };
        match outcome {
            None => {
                self.asked(value)?;
                self.builder.begin(id, number, time, first)?;
            }
            Some(outcome) if self.builder.is_untimed() => {
                // Without its steps, the writes of a transaction that may have happened would look like garbage.
                if outcome != Outcome::Fail || value.list().is_some() {
                    self.asked(value)?;
                }
                if outcome == Outcome::Ok {
                    self.replied(first..self.builder.len(), value)?;
                }
                self.builder.whole(Some(id), number, first, outcome);
            }
            Some(outcome) => {
                if outcome == Outcome::Ok {
                    let transaction = self.builder.open(id)?;
                    self.replied(self.builder.places(transaction), value)?;
                }
                if let Some(node) = columns.node(event) {
                    self.builder.answered_by(id, node)?;
                }
                return self.builder.end(id, number, time, outcome);
            }
        }
        if let Some(node) = columns.node(event) {
            let node = self.builder.scalars().text(node);
            self.builder.sent_to(node);
        }
        Ok(())
    }

    fn asked(&mut self, value: Datum<'_>) -> Result<(), String> {
        for op in operations(value)? {
            if let Some(scan) = Scan::step(op) {
                self.asked_scan(scan)?;
                continue;
            }
            let (verb, key, value) = parts(op)?;
            let key = scalar(self.builder.scalars(), key);
            let value = value.filter(|_| verb != Verb::Read);
            self.holds_lists |= verb == Verb::Write && value.and_then(Datum::list).is_some();
            let value = value.map_or(Scalar::NULL, |value| scalar(self.builder.scalars(), value));
            self.builder.ask(verb, key, value)?;
        }
        Ok(())
    }

    fn asked_scan(&mut self, scan: Scan<'_>) -> Result<(), String> {
        let keys = self
            .sorted_keys
            .get_or_insert_with(|| sorted_keys(self.history, self.builder.scalars()));

        for (_, key) in scan.select(keys, |(name, _)| name) {
            self.builder.ask(Verb::Read, *key, Scalar::NULL)?;
        }
        Ok(())
    }

    fn replied_scan(&mut self, places: &mut Range<usize>, scan: Scan<'_>) -> Result<(), String> {
        let keys = self.sorted_keys.as_deref().ok_or(DIFFERS)?;
        let mut rows = scan.rows().peekable();

        for (name, key) in scan.select(keys, |(name, _)| name) {
            let place = places.next().ok_or(DIFFERS)?;
            self.builder.repeats(place, Verb::Read, *key)?;

            match rows.next_if(|(found, _)| found == name) {
                None => self.builder.replied_null(place),
                Some((_, value)) if value.is_null() => return Err(NO_ROWS.into()),
                Some((_, value)) => {
                    let value = scalar(self.builder.scalars(), value);
                    self.builder.replied(place, value)?;
                }
            }
        }
        if rows.next().is_some() || !scan.is_answered() {
            return Err(NO_ROWS.into());
        }
        Ok(())
    }

    fn replied(&mut self, mut places: Range<usize>, value: Datum<'_>) -> Result<(), String> {
        for op in operations(value)? {
            if let Some(scan) = Scan::step(op) {
                self.replied_scan(&mut places, scan)?;
                continue;
            }
            let place = places.next().ok_or(DIFFERS)?;
            let (verb, key, value) = parts(op)?;
            let key = scalar(self.builder.scalars(), key);
            self.builder.repeats(place, verb, key)?;
            match (verb, value.filter(|value| !value.is_null())) {
                (Verb::Read, None) if self.start.is_empty() => self.builder.replied_null(place),
                (Verb::Read, None) => self.builder.replied_stray(place, Vec::new()),
                (Verb::Read, Some(list)) if list.list().is_some() && !self.holds_lists => {
                    self.replied_list(place, list)?;
                }
                (_, value) => {
                    let scalars = self.builder.scalars();
                    let value = value.map_or(Scalar::NULL, |value| scalar(scalars, value));
                    match verb {
                        Verb::Read => self.builder.replied(place, value)?,
                        _ => self.builder.wrote(place, value)?,
                    }
                }
            }
        }
        if !places.is_empty() {
            return Err(DIFFERS.into());
        }
        Ok(())
    }

    fn replied_list(&mut self, place: usize, list: Datum<'_>) -> Result<(), String> {
        let all = || list.list().into_iter().flatten();
        if list.is_set() && all().nth(1).is_some() {
            return Err(format!(
                "a read returned the set {}, which has no order; record the elements as a list, in the order that the database returned",
                cut(&list.to_string())
            ));
        }
        let (mut elements, scalars) = (all(), self.builder.scalars());
        let is_next =
            |first: &Scalar| elements.next().map(|one| scalar(scalars, one)) == Some(*first);
        if !self.start.iter().all(is_next) {
            let elements = all().map(|one| scalar(scalars, one)).collect();
            self.builder.replied_stray(place, elements);
            return Ok(());
        }
        self.builder.replied_list(place, |scalars| {
            Ok(elements.next().map(|element| scalar(scalars, element)))
        })
    }

    fn finish(mut self) -> Result<Transactions, Malformed> {
        let initial = self.history.initial();
        let kind = self.builder.kind();
        let first = scalar(self.builder.scalars(), initial);
        let mut all = match initial.is_null() {
            true => return self.builder.finish(),
            false => self.builder.finish()?,
        };
        match kind {
            Some(Kind::RwRegister) => all.initial = vec![first; all.keys.len()],
            _ if initial.list().is_some() && !initial.is_set() => all.start = self.start,
            _ => {
                return Err(Malformed {
                    index: 0,
                    reason: format!(
                        "the keys are lists, so they cannot have held {} at first; give --initial a list",
                        cut(&initial.to_string())
                    ),
                });
            }
        }
        Ok(all)
    }
}

/// Returns the keys that a step names or a scan has found. A read of any other key says nothing.
fn sorted_keys<'a>(history: &'a History, scalars: &mut Scalars) -> Vec<(&'a str, Scalar)> {
    let columns = history.columns();
    let steps = (0..columns.len()).filter_map(|event| columns.value(event).list());

    let mut names = crate::hash::Set::default();
    for step in steps.flatten() {
        match Scan::step(step) {
            Some(scan) => names.extend(scan.rows().map(|(key, _)| key.as_str())),
            None => {
                let key = step.list().and_then(|mut parts| parts.nth(1)?.as_str());
                names.extend(key.map(smol_str::SmolStr::as_str));
            }
        }
    }

    let mut names = Vec::from_iter(names);
    names.sort_unstable();
    Vec::from_iter(names.into_iter().map(|name| (name, scalars.text(name))))
}

fn scalar(scalars: &mut Scalars, datum: Datum<'_>) -> Scalar {
    if let Some(number) = datum.as_i64() {
        return scalars.integer(number);
    }
    match datum.as_str() {
        Some(text) => scalars.text(text),
        None if datum.is_null() => Scalar::NULL,
        None => scalars.notated(&datum.to_string(), || datum.to_value()),
    }
}

/// Splits a micro-operation into its verb, key and value. As in Elle, a read may leave out a value of null.
fn parts<'a>(op: Datum<'a>) -> Result<(Verb, Datum<'a>, Option<Datum<'a>>), String> {
    let wrong = || {
        format!(
            "{} is no micro-operation; expected [\"append\", key, element], [\"w\", key, value] or [\"r\", key, null]",
            cut(&op.to_string())
        )
    };
    let parts = op.list().filter(|parts| parts.len() <= 3 && !op.is_set());
    let mut parts = parts.ok_or_else(wrong)?;
    let (Some(verb), Some(key)) = (parts.next(), parts.next()) else {
        return Err(wrong());
    };
    match (Verb::named(verb.name().ok_or_else(wrong)?)?, parts.next()) {
        (Verb::Append | Verb::Write, None) => Err(wrong()),
        (verb, value) => Ok((verb, key, value)),
    }
}

fn operations<'a>(value: Datum<'a>) -> Result<impl ExactSizeIterator<Item = Datum<'a>>, String> {
    let wrong = || {
        format!(
            "{} is no transaction; expected a list of micro-operations",
            cut(&value.to_string())
        )
    };
    value.list().filter(|_| !value.is_set()).ok_or_else(wrong)
}

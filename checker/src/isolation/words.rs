//! Explains anomalies in sentences.

use serde_json::Value;
use smol_str::SmolStr;

use crate::history::Outcome;
use crate::isolation::atomic::shown;
use crate::isolation::direct::Example;
use crate::isolation::models::Anomaly;
use crate::isolation::proof::{Because, Reason};
use crate::isolation::scalar::Scalar;
use crate::isolation::shorten::cut;
use crate::isolation::transactions::{Kind, NEVER, Reply, Transactions};
use crate::isolation::versions::{NOBODY, Versions};
use crate::verdict::Involved;

/// Most elements of a list to show.
const SHOWN: usize = 8;

/// Most micro-operations of a transaction to show, besides those that the explanation names.
const STEPS: usize = 16;

/// Most elements of a list in the data of a report.
const KEPT: usize = 256;

/// Writer of sentences about a few transactions, which it calls T1, T2 and so on.
pub struct Words<'a> {
    history: &'a Transactions,
    /// The transactions by their names.
    pub named: Vec<usize>,
    /// Positions of the micro-operations that the sentences name.
    cited: Vec<usize>,
}

impl<'a> Words<'a> {
    /// Begins an explanation. `first` get the first names.
    pub fn new(history: &'a Transactions, first: Vec<usize>) -> Words<'a> {
        Words {
            history,
            named: first,
            cited: Vec::new(),
        }
    }

    /// Returns the name of a transaction.
    pub fn name(&mut self, transaction: usize) -> String {
        let known = self.named.iter().position(|other| *other == transaction);
        let at = known.unwrap_or_else(|| {
            self.named.push(transaction);
            self.named.len() - 1
        });
        format!("T{}", at + 1)
    }

    fn owner(&mut self, place: usize) -> String {
        self.cited.push(place);
        self.name(self.history.owner(place))
    }

    fn show(&self, scalar: Scalar) -> String {
        match scalar {
            Scalar::NULL => "nothing".into(),
            value => cut(&self.history.scalars.notation(value)),
        }
    }

    /// Returns a scalar for the data of a report.
    fn value(&self, scalar: Scalar) -> Value {
        let notation = self.history.scalars.notation(scalar);
        match cut(&notation) {
            short if short == notation => self.history.scalars.show(scalar),
            short => short.into(),
        }
    }

    fn key(&self, place: usize) -> String {
        let key = self.history.keys[self.history.ops[place].key()];
        match self.history.scalars.show(key) {
            Value::String(name) => cut(&name),
            _ => format!("key {}", self.show(key)),
        }
    }

    /// Returns the independent part of the history that the first transaction belongs to.
    pub fn part_of_history(&self) -> Option<SmolStr> {
        let place = self.history.places(*self.named.first()?).next()?;
        let part = self.history.parts.get(self.history.ops[place].key())?;
        (self.history.scalars.show(*part).as_str()).map(|name| cut(name).into())
    }

    /// Returns what a micro-operation wrote.
    fn written(&self, place: usize) -> String {
        self.show(self.history.written(self.history.ops[place]))
    }

    /// Returns the verb for a write, in the past.
    fn wrote(&self) -> &'static str {
        match self.history.kind {
            Kind::ListAppend => "appended",
            Kind::RwRegister => "wrote",
        }
    }

    /// Returns the elements from `from` to `to` of a list, and the last ones if there are many.
    /// With `has_start` the elements that the list held at first precede them.
    fn part(&self, elements: &[Scalar], (from, to): (usize, usize), has_start: bool) -> String {
        let from = from.max(to.saturating_sub(SHOWN));
        let shown: Vec<String> = elements[from..to]
            .iter()
            .map(|one| self.show(*one))
            .collect();
        let before = if from > 0 || has_start { "… " } else { "" };
        let after = if to < elements.len() { " …" } else { "" };
        format!("[{before}{}{after}]", shown.join(" "))
    }

    /// Returns what a micro-operation read or wrote.
    fn used(&self, place: usize) -> String {
        let op = self.history.ops[place];
        match (
            op.is_read(),
            self.history.reply(op),
            self.history.list(place),
        ) {
            (false, ..) => self.written(place),
            (_, _, Some(list)) => self.part(list, (0, list.len()), self.has_start(place)),
            (_, Reply::Value(value), _) => self.show(value),
            (_, Reply::NotKnown, _) => "?".into(),
            _ => "another list".into(),
        }
    }

    /// Returns true if a read returned the elements that its list held at first, which are not stored.
    fn has_start(&self, read: usize) -> bool {
        !self.history.start.is_empty() && self.history.strays.first() != Some(&(read as u32))
    }

    /// Returns a clause such as `T1 read 5 from x`.
    fn clause(&mut self, place: usize) -> String {
        let (name, used, key) = (self.owner(place), self.used(place), self.key(place));
        match self.history.ops[place].is_read() {
            true => format!("{name} read {used} from {key}"),
            false => format!("{name} {} {used} to {key}", self.wrote()),
        }
    }

    /// Returns a clause about a step of a cycle, from the transaction `from` to `to`.
    pub fn step(&mut self, from: usize, to: usize, reason: Reason) -> String {
        let (first, second) = (self.name(from), self.name(to));
        match reason {
            Reason::Appended { earlier, later } => self.appended(earlier, later),
            Reason::Returned { write, read } => {
                let clause = self.clause(read);
                self.cited.push(write);
                format!(
                    "{clause}, where {first} {} {}",
                    self.wrote(),
                    self.written(write)
                )
            }
            Reason::Lacked { read, write } => {
                let clause = self.clause(read);
                self.cited.push(write);
                format!(
                    "{clause}, without the {} that {second} appended",
                    self.written(write)
                )
            }
            Reason::Older {
                used,
                write,
                because,
            } => {
                let (clause, because) = (self.clause(used), self.because(because, used));
                self.cited.push(write);
                format!(
                    "{clause} before {second} wrote {}, because {because}",
                    self.written(write)
                )
            }
            Reason::Preferred { seen, read, write } => format!(
                "{} before {second} wrote {} there, because {}, where {first} had written that, and {}",
                self.clause(write),
                self.used(read),
                self.clause(seen),
                self.clause(read),
            ),
            Reason::Assumed { used, write } => {
                let clause = self.clause(used);
                format!(
                    "{clause} before {} {} {}",
                    self.owner(write),
                    self.wrote(),
                    self.written(write)
                )
            }
            Reason::Process => {
                let process = self.history.processes[self.history.all[from].process as usize];
                format!("process {process} ran {first} before {second}")
            }
            Reason::Time => format!("{first} had ended before {second} began"),
        }
    }

    fn appended(&mut self, earlier: usize, later: usize) -> String {
        let list = &self.history.lists[self.history.ops[later].key()];
        let at = |place: usize| {
            let element = self.history.written(self.history.ops[place]);
            list.elements.iter().position(|other| *other == element)
        };
        let (from, to) = (at(earlier).unwrap_or(0), at(later));
        let shown = self.part(
            &list.elements,
            (from, to.map_or(list.elements.len(), |to| to + 1)),
            !self.history.start.is_empty(),
        );
        let without = match to {
            None => format!(", without {}", self.written(later)),
            Some(_) => String::new(),
        };
        let (first, second) = (self.owner(earlier), self.clause(later));
        let reader = self.owner(list.longest as usize);
        format!(
            "{second} after {first} had appended {}, because {reader} read {shown}{without}",
            self.written(earlier)
        )
    }

    fn because(&mut self, because: Because, used: usize) -> String {
        match because {
            Because::First => format!("{} is the first value", self.used(used)),
            Because::Session { old, new } => {
                let process = self.history.all[self.history.owner(old)].process;
                format!(
                    "process {} used {} in {} and then {} in {}",
                    self.history.processes[process as usize],
                    self.used(old),
                    self.owner(old),
                    self.used(new),
                    self.owner(new)
                )
            }
            Because::Replaced(place) => format!("{} before that", self.clause(place)),
            Because::Reported { old, new } => {
                let (first, second) = (self.owner(old), self.owner(new));
                format!(
                    "{second} used {} and had read from {first}, which used {}",
                    self.used(new),
                    self.used(old)
                )
            }
            Because::Ended { old, new } => {
                let (first, second) = (self.owner(old), self.owner(new));
                format!(
                    "{first} used {} and ended before {second} began, which used {}",
                    self.used(old),
                    self.used(new)
                )
            }
        }
    }

    /// Explains an anomaly that is no cycle.
    pub fn example(&mut self, versions: &Versions, anomaly: Anomaly, example: Example) -> String {
        let place = example.place as usize;
        let other = (example.other != NEVER).then_some(example.other as usize);
        let clause = self.clause(place);
        match anomaly {
            Anomaly::GarbageRead if self.history.strays.contains(&example.place) => {
                let start = &self.history.start;
                let start = self.part(start, (0, start.len()), false);
                format!("{clause}, which does not begin with {start}, the list's first elements")
            }
            Anomaly::GarbageRead
                if self.history.reply(self.history.ops[place]) == Reply::Value(Scalar::NULL) =>
            {
                let first = self.history.first_value(self.history.ops[place].key());
                format!(
                    "{clause}, but it held {} at first, and no transaction emptied it",
                    self.show(first)
                )
            }
            Anomaly::GarbageRead => {
                let of = self.state(versions, place, |writer| writer == NOBODY);
                format!("{clause}, but no transaction {} {}", self.wrote(), of.0)
            }
            Anomaly::AbortedRead | Anomaly::DirtyUpdate => {
                let history = self.history;
                let failed = |writer: u32| {
                    writer != NOBODY && history.all[writer as usize].outcome == Outcome::Fail
                };
                let (value, writer) = self.state(versions, place, failed);
                let writer = self.name(writer as usize);
                let then = match anomaly {
                    Anomaly::DirtyUpdate => ", and committed appends follow it",
                    _ => "",
                };
                format!(
                    "{clause}, but {writer}, which {} {value}, was aborted{then}",
                    self.wrote()
                )
            }
            Anomaly::IntermediateRead => {
                let writer = versions.writer[versions.of[place] as usize];
                let (writer, key) = (self.name(writer as usize), self.key(place));
                format!("{clause}, though {writer} went on to write {key} in the same transaction")
            }
            Anomaly::DuplicateElements => {
                let key = self.history.ops[place].key() as u32;
                let twice = versions.repeated.iter().find(|(other, _)| *other == key);
                let element =
                    twice.map(|(_, at)| self.history.lists[key as usize].elements[*at as usize]);
                let element = element.map_or_else(String::new, |element| self.show(element));
                format!("{clause}, where {element} stands twice, though it was appended once")
            }
            Anomaly::IncompatibleOrder => {
                let other = other.map_or_else(String::new, |other| self.clause(other));
                match self.history.ops[place].is_read() {
                    true => {
                        format!("{clause}, but {other}, and neither list begins with the other")
                    }
                    false => format!(
                        "{clause} after another element, but {other}, which lacks that element or has it later"
                    ),
                }
            }
            Anomaly::FutureRead => match other {
                Some(read) => format!("{}, and only then {clause}", self.clause(read)),
                None => format!("{clause}, which it only wrote afterwards"),
            },
            Anomaly::Internal => match other {
                Some(before) => format!("{}, and then {clause}", self.clause(before)),
                None => format!("{clause}, which contradicts its own writes"),
            },
            Anomaly::LostUpdate => {
                let other = other.map_or_else(String::new, |other| self.clause(other));
                let before = (self.history.places(self.history.owner(place)).start..place).rev();
                let key = self.history.ops[place].key();
                let mut before = before.filter(|at| self.history.ops[*at].key() == key);
                let seen = before
                    .next()
                    .map_or_else(String::new, |seen| self.used(seen));
                format!(
                    "{clause} after it had seen {seen} there, but {other}, which replaced the same state"
                )
            }
            Anomaly::LostAppend(_) => {
                let read = other.map_or_else(String::new, |other| self.clause(other));
                let element = self.written(place);
                format!(
                    "An acknowledged append is lost: {clause} and committed, but afterwards {read}, and neither this nor a later read has {element}"
                )
            }
            Anomaly::VanishedTransaction | Anomaly::FracturedRead => {
                let (history, write) = (self.history, other.unwrap_or(place));
                let writer = history.owner(write);
                let shows = |read: &usize| {
                    versions.writer[shown(history, versions, *read)].contains(&(writer as u32))
                };
                let seen = history.places(history.owner(place)).find(shows);
                let seen = seen.map_or_else(String::new, |seen| self.clause(seen));
                let (name, wrote) = (self.name(writer), self.clause(write));
                format!("{seen}, so it saw {name}, and {wrote}, but {clause}")
            }
            Anomaly::Cycle(..) | Anomaly::WriteSkew | Anomaly::NoWriteOrder(_) => clause,
        }
    }

    /// Returns a transaction with all data that a report shows.
    pub fn involved(&self, transaction: usize, essential: bool) -> Involved {
        let (history, all) = (self.history, &self.history.all[transaction]);
        let name = self.named.iter().position(|other| *other == transaction);
        let all_places = history.places(transaction);
        let cited = self
            .cited
            .iter()
            .copied()
            .filter(|place| all_places.contains(place));
        let mut places: Vec<usize> = all_places.clone().take(STEPS).chain(cited).collect();
        places.sort_unstable();
        places.dedup();
        let mut actions: Vec<String> = (places.iter().copied())
            .map(|place| match history.ops[place].is_read() {
                true => format!("{} = {}", self.key(place), self.used(place)),
                false => format!("{} ← {}", self.key(place), self.written(place)),
            })
            .collect();
        if places.len() < all_places.len() {
            let more = (all_places.len() - places.len()) as u64;
            actions.push(format!("and {}", crate::words::count(more, "other step")));
        }
        let [start, end] = history.times[transaction];
        let node = history.nodes.get(transaction).map(|node| self.value(*node));
        Involved {
            invoke: history.event(transaction).into(),
            complete: (all.ended != NEVER).then_some(all.ended.into()),
            process: history.processes[all.process as usize],
            node: node.and_then(|node| node.as_str().map(SmolStr::from)),
            f: "txn".into(),
            value: places.iter().map(|place| self.step_value(*place)).collect(),
            words: Some(format!(
                "T{}: {}",
                name.map_or(0, |at| at + 1),
                actions.join(", ")
            )),
            current: None,
            outcome: match all.outcome {
                Outcome::Ok => "ok",
                Outcome::Fail => "fail",
                Outcome::Info => "info",
            }
            .into(),
            start_ns: start,
            end_ns: (all.ended != NEVER).then_some(end),
            essential,
        }
    }

    /// Returns a micro-operation as a history writes it, such as `["append","x",5]`. A long list begins with `"…"`.
    fn step_value(&self, place: usize) -> Value {
        let (history, op) = (self.history, self.history.ops[place]);
        let list = |all: &[Scalar]| {
            let from = all.len().saturating_sub(KEPT);
            let before = (from > 0 || self.has_start(place)).then(|| "…".into());
            before
                .into_iter()
                .chain(all[from..].iter().map(|one| self.value(*one)))
                .collect()
        };
        let (verb, value) = match (op.is_read(), history.kind, history.reply(op)) {
            (false, Kind::ListAppend, _) => ("append", self.value(history.written(op))),
            (false, Kind::RwRegister, _) => ("w", self.value(history.written(op))),
            (true, _, Reply::Value(value)) => ("r", self.value(value)),
            (true, ..) => ("r", history.list(place).map_or(Value::Null, list)),
        };
        Value::Array(vec![verb.into(), self.value(history.keys[op.key()]), value])
    }

    /// Returns the first value in the state that a read returned whose writer is the wanted one.
    fn state(
        &self,
        versions: &Versions,
        place: usize,
        is_wanted: impl Fn(u32) -> bool,
    ) -> (String, u32) {
        let (key, seen) = (self.history.ops[place].key(), versions.of[place]);
        let first = match self.history.kind {
            Kind::ListAppend => versions.first[key] + 1,
            Kind::RwRegister => seen,
        };
        let found = (first..=seen).find(|version| is_wanted(versions.writer[*version as usize]));
        let found = found.unwrap_or(seen);
        let value = match self.history.kind {
            Kind::ListAppend => {
                self.show(self.history.lists[key].elements[(found - first) as usize])
            }
            Kind::RwRegister => self.used(place),
        };
        (value, versions.writer[found as usize])
    }
}

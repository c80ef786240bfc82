//! Says what the operations of a violation contradict, for each kind of object: who held the lock,
//! which element is missing, which two reads disagree.

mod compaction;
mod container;
mod counter;
mod kv;
mod lock;
mod log;
mod set;

use crate::anomaly::AnomalyKind;
use crate::history::{Datum, History};
use crate::linearizable::exact::Judged;
use crate::linearizable::explain::late::Missed;
use crate::linearizable::part::AT_FIRST;
use crate::models::txn::Txn;
use crate::models::{Call, Calls};
use crate::words::{Words, show};

/// Kind of an anomaly, and the sentences that explain it.
pub(crate) type Reason = (AnomalyKind, String);

/// Returns a function that gives a text this name.
fn named(name: AnomalyKind) -> impl Fn(String) -> Reason {
    move |text| (name, text)
}

/// A model whose violations can be explained.
pub(crate) trait Explained: Judged + Sized {
    /// Says in a sentence or two what the listed calls contradict. `None` if nothing special can be
    /// said.
    fn reason(case: &Case<'_, Self>) -> Option<Reason>;

    /// Kinds of anomalies in which a read lacks a write, which may only be late.
    const MISSING: &'static [AnomalyKind] = &[];

    /// Returns a later read that has the writes that a read lacks.
    fn catches_up<'a>(_missed: &Missed<'a, Self>) -> Option<&'a CallOf<Self>> {
        None
    }
}

impl Explained for Txn {
    /// Contradictions of two transactions have sentences of their own.
    fn reason(_: &Case<'_, Self>) -> Option<Reason> {
        None
    }
}

/// Calls that contradict each other, and the prefix that shows it.
pub(crate) struct Case<'a, M: Judged> {
    pub(crate) history: &'a History,
    /// All operations that a text names are listed, too.
    pub(crate) words: &'a Words<'a>,
    pub(crate) model: &'a M,
    /// All calls of the prefix.
    pub(crate) calls: &'a Calls<M>,
    /// The calls that contradict each other, as positions in `calls`, in the order of their starts.
    pub(crate) listed: &'a [u32],
}

/// Most operations that a reason names.
const NAMED: usize = 8;

pub(crate) type CallOf<M> =
    Call<<M as crate::models::Model>::Op, <M as crate::models::Model>::Reply>;

impl<'a, M: Judged> Case<'a, M> {
    fn call(&self, at: u32) -> &'a CallOf<M> {
        &self.calls[at as usize]
    }

    /// Returns the listed calls that certainly took effect.
    fn certain(&self) -> impl Iterator<Item = (u32, &'a CallOf<M>)> + Clone + '_ {
        let all = self.listed.iter().map(|at| (*at, self.call(*at)));
        all.filter(|(_, call)| call.must)
    }

    /// Returns all calls of the prefix with their positions.
    fn all(&self) -> impl Iterator<Item = (u32, &'a CallOf<M>)> + Clone {
        (0..).zip(self.calls)
    }

    /// Returns the listed call that ended last.
    fn last(&self) -> Option<(u32, &'a CallOf<M>)> {
        self.certain().max_by_key(|(_, call)| call.end)
    }

    /// Returns the process of a call, such as `process 3`.
    fn who(&self, at: u32) -> String {
        match self.call(at).operation {
            AT_FIRST => "nobody".into(),
            number => self.words.process(number as usize),
        }
    }

    /// Says who did something, such as `process 3 had added it by 12.204 s`. `action` is `added it`.
    fn had(&self, at: u32, action: &str) -> String {
        match self.call(at).operation {
            AT_FIRST => "it was there from the start".into(),
            _ => format!("{} had {action} by {}", self.who(at), self.ended(at)),
        }
    }

    /// Names a call, such as `process 3's add of 5`.
    fn noun(&self, at: u32) -> String {
        match self.call(at).operation {
            AT_FIRST => "what was there at first".into(),
            number => self.words.noun(number as usize),
        }
    }

    /// Names some calls, or counts them if they are many.
    fn nouns(&self, all: &[u32]) -> String {
        match all.len() {
            ..=NAMED => {
                let nouns: Vec<String> = all.iter().map(|at| self.noun(*at)).collect();
                and(&nouns)
            }
            many => format!("{many} operations"),
        }
    }

    /// Returns the time at which a call ended, such as `12.204 s`.
    fn ended(&self, at: u32) -> String {
        match self.call(at).operation {
            AT_FIRST => "the start".into(),
            number => self.words.ended(number as usize),
        }
    }

    /// Returns the argument of a call.
    fn argument(&self, at: u32) -> Option<Datum<'a>> {
        let operation = self
            .history
            .operations()
            .get(self.call(at).operation as usize)?;
        Some(self.history.argument(operation))
    }

    /// Returns the reply to a call.
    fn answer(&self, at: u32) -> Option<Datum<'a>> {
        let operation = self
            .history
            .operations()
            .get(self.call(at).operation as usize)?;
        self.history.answer(operation)
    }

    /// Returns the members of the list that a call replied, or that the object held at first.
    fn members(&self, at: u32) -> Vec<Datum<'a>> {
        let list = self.answer(at).and_then(Datum::list);
        list.into_iter().flatten().collect()
    }

    /// Returns the value of an element as text. `is` recognises the element.
    fn element(&self, is: impl Fn(Datum<'a>) -> bool) -> String {
        let at_first = self.history.initial().list().into_iter().flatten();
        let reported = self.all().flat_map(|(at, _)| {
            let members = self.members(at);
            let single = [self.argument(at), self.answer(at)].into_iter().flatten();
            members.into_iter().chain(single).collect::<Vec<_>>()
        });
        let found = at_first.chain(reported).find(|value| is(*value));
        found.map_or_else(|| "it".into(), |value| show(&value.to_value()))
    }
}

/// Joins texts to a list such as `a, b and c`.
fn and(all: &[String]) -> String {
    match all.split_last() {
        None => String::new(),
        Some((only, [])) => only.clone(),
        Some((last, others)) => format!("{} and {last}", others.join(", ")),
    }
}

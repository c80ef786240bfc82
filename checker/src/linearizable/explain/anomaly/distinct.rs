//! Explanations of contradictions between values that are written only once.

use crate::anomaly::AnomalyKind;
use crate::history::{Operation, Outcome};
use crate::linearizable::explain::anomaly::{Explained, Explainer};
use crate::models::register::{Action, INITIAL, Step};
use crate::models::register_clusters::NOBODY;
use crate::words::{begin, show};

/// Most failed writes that an explanation names.
const SOURCES: usize = 8;

impl Explainer<'_> {
    pub(super) fn unwritten(&self, by: u32) -> Explained {
        let needs = self.steps[by as usize].action.needs();
        let reported = self.sentence(by);
        let value = self.found(by);
        let later = self
            .all
            .iter()
            .find(|step| needs.is_some() && step.action.installs() == needs);
        if later.is_some() {
            return Explained {
                name: AnomalyKind::FutureValue,
                text: format!("{reported} But by then nobody had begun to write {value}."),
            };
        }
        let failed = self.failed_writers(by);
        let (name, text) = match failed.as_slice() {
            [] => (
                AnomalyKind::UnwrittenValue,
                format!("{reported} But nobody ever wrote {value}."),
            ),
            [only] => (
                AnomalyKind::ReadOfFailedWrite,
                format!(
                    "{reported} But {} failed at {}: it must not have happened, and nobody else wrote {value}.",
                    self.words.noun(*only),
                    self.words.ended(*only)
                ),
            ),
            some => {
                let nouns: Vec<String> = some.iter().map(|one| self.words.noun(*one)).collect();
                let text = format!(
                    "{reported} But whoever wrote {value} had failed, so it must not have happened: {}.",
                    nouns.join(", ")
                );
                (AnomalyKind::ReadOfFailedWrite, text)
            }
        };
        Explained { name, text }
    }

    /// Returns the failed operations that would have written the value that a step found.
    fn failed_writers(&self, by: u32) -> Vec<usize> {
        let (history, columns) = (self.history, self.history.columns());
        let operations = history.operations();
        let reader = &operations[self.number(by)];
        let found = match (self.steps[by as usize].action, reader.complete()) {
            (Action::Cas(..), _) => history.argument(reader).pair().map(|[old, _]| old),
            (_, Some(event)) => Some(
                columns
                    .current(event)
                    .unwrap_or_else(|| columns.value(event)),
            ),
            _ => None,
        };
        let Some(found) = found else {
            return Vec::new();
        };
        let wrote = |operation: &Operation| {
            let argument = history.argument(operation);
            let written = match history.verb(operation).as_str() {
                "write" => Some(argument),
                "cas" => argument.pair().map(|[_, new]| new),
                _ => None,
            };
            operation.outcome == Outcome::Fail
                && history.key(operation) == history.key(reader)
                && written.is_some_and(|written| written.is(found.cell()))
        };
        let all = (0..operations.len()).filter(|number| wrote(&operations[*number]));
        all.take(SOURCES).collect()
    }

    /// Says how long a key holds its initial value if nobody writes it.
    pub(super) fn at_first(&self) -> String {
        match show(&self.history.initial().to_value()).as_str() {
            "no value" => "the key holds no value only until the first write".into(),
            value => format!("the key held {value} only until the first write"),
        }
    }

    pub(super) fn replaced(&self, first: u32, second: u32) -> Explained {
        let value = self.found(first);
        let once = match self.steps[first as usize].action.needs() {
            Some(INITIAL) => begin(&self.at_first()),
            _ => format!("{value} was written only once"),
        };
        Explained {
            name: AnomalyKind::LostUpdate,
            text: format!(
                "{} {} {once}, so after the first of these two it was no longer there, and the second should have failed.",
                self.sentence(first),
                self.sentence(second)
            ),
        }
    }

    pub(super) fn reversed(&self, first: u32, then: u32) -> Explained {
        let wrote = self.steps[first as usize].action.installs();
        let asked = self.steps[then as usize].action.needs();
        if wrote.is_some() && wrote == asked {
            let text = format!(
                "{} But by then nobody had begun to write {}.",
                self.sentence(then),
                self.found(then)
            );
            return Explained {
                name: AnomalyKind::FutureValue,
                text,
            };
        }
        let name = match self.steps[first as usize].action {
            Action::Read(_) => AnomalyKind::StaleRead,
            Action::Cas(..) => AnomalyKind::CasShouldHaveFailed,
            _ => AnomalyKind::NotLinearizable,
        };
        let text = self.although(first, then, then);
        Explained { name, text }
    }

    /// Says that `late` found an old value after `newer` had ended. `replacing` has the value that replaced the old one.
    fn although(&self, late: u32, newer: u32, replacing: u32) -> String {
        let clause = begin(&self.words.clause(self.number(late)));
        let had_ended = self.had_ended(newer);

        let sentence = match self.steps[late as usize].action.needs() {
            Some(INITIAL) => format!("{clause}, although {had_ended}."),
            _ => format!(
                "{clause}, although {} had replaced {} for good: {had_ended}.",
                self.value(replacing),
                self.found(late)
            ),
        };
        sentence + &self.last_write(late, newer).unwrap_or_default()
    }

    /// Names the last write that was acknowledged before `late` began, if it came after `newer`. The proof does not need
    /// it, but it tells best when the key went wrong.
    fn last_write(&self, late: u32, newer: u32) -> Option<String> {
        let between = self.step(newer)?.end..self.step(late)?.start;
        let is_later_write = |at: &u32| {
            let step = &self.steps[*at as usize];
            step.must
                && step.action.installs().is_some()
                && step.start > between.start
                && step.end < between.end
        };

        let writes = (0..self.steps.len() as u32).filter(is_later_write);
        let last = writes.max_by_key(|at| self.steps[*at as usize].end)?;
        Some(format!(
            " The last write before that, of {}, was acknowledged at {}.",
            self.value(last),
            self.words.ended(self.number(last))
        ))
    }

    /// Explains why `old_starts` cannot have found its value after a new one had replaced it. The second argument holds
    /// two operations on the new value: the first to end and the last to start.
    pub(super) fn crossed(&self, old_starts: u32, [new_ends, new_starts]: [u32; 2]) -> Explained {
        let text = self.although(old_starts, new_ends, new_ends.min(new_starts));
        let name = match self.steps[old_starts as usize].action {
            Action::Read(_) if self.is_lost(old_starts, new_ends) => AnomalyKind::LostWrite,
            Action::Read(_) => AnomalyKind::StaleRead,
            Action::Cas(..) => AnomalyKind::CasShouldHaveFailed,
            _ => AnomalyKind::NotLinearizable,
        };
        Explained { name, text }
    }

    /// Returns true if no operation saw the value of `write`, and the next one after `read` saw the
    /// old value again. The write is then lost, not just late for one reader.
    pub(super) fn is_lost(&self, read: u32, write: u32) -> bool {
        let written = self.steps[write as usize].action.installs();
        let stale = self.steps[read as usize];
        let seen = |step: &Step| step.must && step.action.needs() == written;
        if written.is_none() || self.all.iter().any(seen) {
            return false;
        }
        let after = self
            .all
            .iter()
            .filter(|step| step.start > stale.end && step.must);
        let next = after.filter_map(|step| step.action.needs()).next();
        next.is_some() && next == stale.action.needs()
    }

    pub(super) fn throughout(&self, by: u32, before: u32, after: u32) -> Explained {
        let value = self.value(by);
        let (was, once) = match self.steps[by as usize].action {
            Action::Differs(INITIAL) => (
                "the key held no value".to_string(),
                "It does so only until the first write",
            ),
            _ => (format!("{value} was there"), "It was written only once"),
        };
        let since = match before {
            NOBODY => "it was there from the start".into(),
            _ => format!("it was there before, since {}", self.had_ended(before)),
        };
        let text = format!(
            "{} But {was} all the time: {since}, and {} found it still, which began at {}. {once}.",
            self.sentence(by),
            self.noun(after),
            self.words.begun(self.number(after))
        );
        Explained {
            name: AnomalyKind::CasShouldHaveSucceeded,
            text,
        }
    }
}

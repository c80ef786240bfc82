//! Names of contradictions, and explanations why no order of the operations fits.

mod search;

mod distinct;

use crate::anomaly::AnomalyKind;
use crate::history::History;
use crate::linearizable::minimize::register_zones::Reduced;
use crate::models::register::{Action, Step};
use crate::models::register_clusters::{Contradiction, NOBODY};
use crate::words::{Words, show};

/// Name and explanation of a contradiction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Explained {
    /// Kind of the anomaly.
    pub name: AnomalyKind,
    /// Reason why no order of the operations fits.
    pub text: String,
}

/// Explains the operations that [`crate::linearizable::minimize::register_zones`] left of `steps`.
/// These are a prefix of one part, and `all` holds all steps of that part.
pub fn explain(history: &History, all: &[Step], steps: &[Step], reduced: &Reduced) -> Explained {
    let essential = reduced.essential.iter();
    let essential = essential.map(|at| steps[*at as usize].operation as usize);
    let words = Words::new(history, essential);
    explain_with(history, &words, all, steps, reduced)
}

/// Does the same as [`explain`] with these words, which remember all operations that the text names.
pub(crate) fn explain_with(
    history: &History,
    words: &Words<'_>,
    all: &[Step],
    steps: &[Step],
    reduced: &Reduced,
) -> Explained {
    let explainer = Explainer {
        words,
        history,
        all,
        steps,
    };
    match &reduced.contradiction {
        None => explainer.in_general(&reduced.essential),
        Some(Contradiction::Unwritten { by }) => explainer.unwritten(*by),
        Some(Contradiction::Impossible { by }) => Explained {
            name: AnomalyKind::CasShouldHaveSucceeded,
            text: format!(
                "{} That is the very value it had asked for.",
                explainer.sentence(*by)
            ),
        },
        Some(Contradiction::Replaced { first, second }) => explainer.replaced(*first, *second),
        Some(Contradiction::Circle { steps }) => Explained {
            name: AnomalyKind::CircularCas,
            text: format!(
                "{} Each found the value that another of them installed, and nobody else wrote these values: none can have been first.",
                explainer.list(steps)
            ),
        },
        Some(Contradiction::Reversed { first, then }) => explainer.reversed(*first, *then),
        Some(Contradiction::Throughout { by, before, after }) => {
            explainer.throughout(*by, *before, *after)
        }
        Some(Contradiction::Crossed {
            a_ends,
            a_starts,
            b_ends,
            b_starts,
        }) => {
            // The value that was seen last should have been replaced. The initial value is always
            // the older one, because no operation writes it.
            let end = |at: &u32| explainer.step(*at).map_or(0, |step| step.end);
            let a_is_old = match (*a_ends, *b_ends) {
                (NOBODY, _) => true,
                (_, NOBODY) => false,
                _ => end(a_starts) >= end(b_starts),
            };
            if a_is_old {
                explainer.crossed(*a_starts, [*b_ends, *b_starts])
            } else {
                explainer.crossed(*b_starts, [*a_ends, *a_starts])
            }
        }
    }
}

struct Explainer<'a> {
    words: &'a Words<'a>,
    history: &'a History,
    all: &'a [Step],
    steps: &'a [Step],
}

impl Explainer<'_> {
    fn step(&self, at: u32) -> Option<&Step> {
        self.steps.get(at as usize)
    }

    fn number(&self, at: u32) -> usize {
        self.steps[at as usize].operation as usize
    }

    fn sentence(&self, at: u32) -> String {
        self.words.sentence(self.number(at))
    }

    fn noun(&self, at: u32) -> String {
        self.words.noun(self.number(at))
    }

    fn list(&self, steps: &[u32]) -> String {
        steps
            .iter()
            .map(|at| self.sentence(*at))
            .collect::<Vec<_>>()
            .join(" ")
    }

    /// Returns the value that a step found or wrote, as text.
    fn value(&self, at: u32) -> String {
        let number = self.number(at);
        let operation = &self.history.operations()[number];
        let invocation = self.history.invocation(operation);
        let completion = self.history.completion(operation);
        match self.steps[at as usize].action {
            Action::Read(_) => match completion.and_then(|event| event.current) {
                Some(found) => show(&found),
                None => show(&self.history.value(operation)),
            },
            Action::Write(_) => show(&invocation.value),
            Action::Cas(..) => show(&invocation.value[1]),
            _ => show(&invocation.value[0]),
        }
    }

    /// Returns the value that a step found, as text.
    fn found(&self, at: u32) -> String {
        match self.steps[at as usize].action {
            Action::Cas(..) => {
                let operation = &self.history.operations()[self.number(at)];
                show(&self.history.invocation(operation).value[0])
            }
            _ => self.value(at),
        }
    }

    /// Returns a phrase such as `process 2's write of 43 had been acknowledged at 11.990 s`.
    fn had_ended(&self, at: u32) -> String {
        let number = self.number(at);
        match self.step(at).is_some_and(|step| step.must) {
            true => format!(
                "{} had been {} at {}",
                self.noun(at),
                self.words.participle(number),
                self.words.ended(number)
            ),
            false => self.noun(at),
        }
    }
}

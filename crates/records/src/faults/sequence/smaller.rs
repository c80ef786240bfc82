//! The ways to make a sequence shorter or plainer, from which `shrink` makes its experiments.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Control, Event, Links, Means, Role, Roles, Sequence, Step};

/// A sequence with one change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Smaller {
    /// The change in words, such as `without cut B`. It stays the same while other steps go.
    pub change: String,
    /// The changed sequence.
    pub sequence: Sequence,
}

/// Number of steps from which a sequence first loses several steps at once.
const LONG: usize = 8;

impl Sequence {
    /// Returns the sequences that lack steps, and then those with a plainer step. Each has its ending written out.
    ///
    /// A wait for a message goes first, because it makes every other experiment less reliable. Then later steps go before
    /// earlier ones, because all steps after the decisive one are idle.
    pub fn smaller(&self) -> Vec<Smaller> {
        let mut all = self.without_parts();

        let mut steps = Vec::from_iter(self.steps.iter().enumerate().rev());
        steps.sort_by_key(|(_, step)| !step.waits_for_message());
        for (position, step) in steps {
            all.push(Smaller {
                change: format!("without {step}"),
                sequence: self.without(position),
            });
        }

        // A last repair goes with its fault. To drop only the repair gains nothing, because Ordeal then makes it at the end.
        let shorter = 1..self.with_ending().steps.len();
        let mut distinct = BTreeSet::new();
        all.retain_mut(|Smaller { sequence, .. }| {
            *sequence = sequence.without_last_repairs(usize::MAX).with_ending();
            shorter.contains(&sequence.steps.len()) && distinct.insert(sequence.to_string())
        });

        for (position, step) in self.steps.iter().enumerate() {
            for plainer in step.plainer() {
                let change = format!("with {plainer} in place of {step}");
                let mut sequence = self.clone();
                sequence.steps[position] = plainer;
                let sequence = sequence.with_ending();
                all.push(Smaller { change, sequence });
            }
        }
        all
    }

    /// Returns the sequence without a step, and without the step's repair if that is then left with nothing to repair.
    fn without(&self, position: usize) -> Sequence {
        let mut steps = self.steps.clone();
        let dropped = steps.remove(position);

        if let Some(repair) = (position..steps.len()).find(|later| steps[*later].undoes(&dropped)) {
            let before = Sequence {
                steps: steps[..repair].into(),
            };
            if !before.ending().iter().any(|owed| owed.undoes(&dropped)) {
                steps.remove(repair);
            }
        }
        Sequence { steps }
    }

    /// Returns a long sequence without each of its halves, and then without each of its quarters.
    fn without_parts(&self) -> Vec<Smaller> {
        let length = self.steps.len();
        if length < LONG {
            return Vec::new();
        }

        let mut all = Vec::new();
        for size in [length.div_ceil(2), length.div_ceil(4)] {
            for start in (0..length).step_by(size).rev() {
                let mut sequence = self.clone();
                let steps = Vec::from_iter(sequence.steps.drain(start..length.min(start + size)));
                all.push(Smaller {
                    change: format!("without {}", Sequence { steps }),
                    sequence,
                });
            }
        }
        all
    }
}

impl Step {
    fn undoes(&self, earlier: &Step) -> bool {
        matches!(
            (earlier, self),
            (Step::Block(..) | Step::AlsoBlock(..), Step::Heal)
                | (Step::Load { is_on: true }, Step::Load { is_on: false })
                | (
                    Step::Process(Control::Crash, _),
                    Step::Process(Control::Start, _)
                )
                | (
                    Step::Process(Control::Pause, _),
                    Step::Process(Control::Resume, _)
                )
        )
    }

    /// Returns steps that may do the same and are easier to understand. No chain of them leads back to this step.
    fn plainer(&self) -> Vec<Step> {
        match self {
            Step::Block(Means::Hold | Means::Reset, links) => {
                vec![Step::Block(Means::Cut, links.clone())]
            }
            Step::Block(Means::Cut, Links::From(nodes) | Links::To(nodes)) => {
                vec![Step::Block(Means::Cut, Links::Around(nodes.clone()))]
            }
            Step::AlsoBlock(means, links) => vec![Step::Block(*means, links.clone())],
            Step::Release(_) => vec![Step::Heal],
            Step::Write { count: 2.., node } => vec![Step::Write {
                count: 1,
                node: *node,
            }],
            Step::Run {
                action,
                nodes: Roles::All,
                targets,
            } => vec![Step::Run {
                action: action.clone(),
                nodes: Role::Leader.into(),
                targets: targets.clone(),
            }],
            // A wait for service is a wait for the leader and a write.
            Step::Wait(Event::Service) => vec![Step::Wait(Event::Leader)],
            _ => Vec::new(),
        }
    }
}

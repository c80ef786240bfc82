//! The steps of sequences and scenarios, as `observations.jsonl` records them.
//!
//! A sequence is one injected fault, but its cuts, kills and pauses begin and end at different times. Whoever asks which
//! faults were in force at a moment must therefore use [`in_force`].

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::faults::sequence::SKIPPED;
use crate::run::injection::Injection;
use crate::run::observation::Observation;

/// One thing that a sequence or a scenario has done.
///
/// The harness writes two lines with the same `fault` and `number`: one before the step acts, and a complete line when the
/// step is no longer in force. Times are nanoseconds since the run began.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StepRecord {
    /// Start of the step.
    pub time_ns: u64,
    /// Time at which the links were restored, the nodes ran again, or the action or the wait ended. `None` until then.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until_ns: Option<u64>,
    /// Id of the injected fault.
    pub fault: u64,
    /// Number of this record among those of its fault, from 1.
    pub number: u32,
    /// Position in the text of a sequence, from 1. `None` in a scenario, and for the repairs at the end of a sequence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub position: Option<usize>,
    /// Name of the plain fault or of the action that does the same. `None` if the step does no harm, such as a wait.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub acts_as: Option<String>,
    /// True if the step asks for other members.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub changes_members: bool,
    /// The nodes on which the step acts, such as `n1`.
    pub nodes: Vec<String>,
    /// Description as a clause that can follow "while": `n2 was paused`.
    pub description: String,
    /// Measured effect, such as `312 bytes dropped`. `None` if no effect was measured.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub effect: Option<String>,
    /// Why a write, an action or a wait has failed. A write or an action may have taken effect all the same.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// Returns the steps of each injected fault by the fault's id, in the order of their starts. Each is the later of its lines.
pub fn by_fault(observations: &[Observation]) -> BTreeMap<u64, BTreeMap<u32, &StepRecord>> {
    let mut all: BTreeMap<u64, BTreeMap<u32, &StepRecord>> = BTreeMap::new();
    for observation in observations {
        if let Observation::Step(step) = observation {
            all.entry(step.fault).or_default().insert(step.number, step);
        }
    }
    all
}

/// Returns the faults of a run, with the harmful steps of each sequence or scenario in place of the whole. A fault without
/// recorded steps stays whole.
pub fn in_force(injections: &[Injection], observations: &[Observation]) -> Vec<Injection> {
    let recorded = by_fault(observations);

    let mut faults = Vec::new();
    for injection in injections {
        match recorded.get(&injection.id) {
            Some(steps) => {
                let tries = steps.values().filter(|step| {
                    !steps
                        .get(&(step.number + 1))
                        .is_some_and(|next| next.retries(step))
                });
                faults.extend(tries.filter_map(|step| step.as_fault(injection)));
            }
            None if injection.parameters[SKIPPED] == true => {}
            None => faults.push(injection.clone()),
        }
    }
    faults
}

impl StepRecord {
    /// Returns true if it repeats an action that the database has refused. Only the last try counts as a fault.
    fn retries(&self, earlier: &StepRecord) -> bool {
        earlier.error.is_some()
            && self.position.is_some()
            && self.position == earlier.position
            && self.nodes == earlier.nodes
    }

    /// Returns the step as the plain fault that does the same. `None` if the step does no harm.
    fn as_fault(&self, whole: &Injection) -> Option<Injection> {
        let mut acts_as = BTreeSet::from([whole.fault.clone()]);
        if self.changes_members {
            acts_as.insert(crate::faults::MEMBERSHIP.name.into());
        }
        let place = match self.position {
            Some(position) => format!("step {position} of a {}", whole.fault),
            None if crate::faults::of(&whole.fault).directs_clients => {
                format!("at the end of a {}", whole.fault)
            }
            None => format!("a step of {}:{}", whole.fault, whole.shape),
        };

        Some(Injection {
            id: whole.id,
            fault: self.acts_as.clone()?,
            part_of: Some(whole.fault.clone()),
            shape: whole.shape.clone(),
            targets: self.nodes.clone(),
            description: format!("{} ({place})", self.description),
            parameters: whole.parameters.clone(),
            planned_ns: [self.time_ns; 2],
            injected_ns: Some([self.time_ns; 2]),
            healed_ns: self.until_ns.map(|until_ns| [until_ns; 2]),
            effect: self.effect.clone(),
            // Nothing shows that such a step has not acted.
            has_provoked: self.until_ns.is_none() || self.error.is_some(),
            acts_as,
            ..Injection::default()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn step(number: u32, acts_as: Option<&str>, until_ns: Option<u64>) -> Observation {
        Observation::Step(StepRecord {
            time_ns: u64::from(number) * 10,
            until_ns,
            fault: 1,
            number,
            acts_as: acts_as.map(String::from),
            ..StepRecord::default()
        })
    }

    #[test]
    fn harmful_steps_take_the_place_of_their_sequence() {
        let fault = |id, name: &str| Injection {
            id,
            fault: name.into(),
            injected_ns: Some([0, 0]),
            ..Injection::default()
        };
        let skipped = Injection {
            parameters: serde_json::json!({ SKIPPED: true }),
            ..fault(2, "sequence")
        };
        let injections = [fault(0, "kill"), fault(1, "sequence"), skipped];
        let observations = [
            step(1, Some("partition"), None),
            step(2, None, Some(25)),
            step(1, Some("partition"), Some(28)),
            step(3, Some("pause"), None),
        ];

        let faults = in_force(&injections, &observations);
        let found = Vec::from_iter(faults.iter().map(|fault| {
            let until_ns = fault.healed_ns.map(|[_, until_ns]| until_ns);
            (&*fault.fault, fault.injected_ns.unwrap()[0], until_ns)
        }));
        assert_eq!(
            found,
            [
                ("kill", 0, None),
                ("partition", 10, Some(28)),
                ("pause", 30, None)
            ]
        );
    }
}

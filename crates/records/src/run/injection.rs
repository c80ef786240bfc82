//! Record of one injected fault: its plan, its times and its measured effect.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::faults::sequence::SKIPPED;

/// One injected fault, a line of `injuries.jsonl`.
///
/// The harness writes two lines with the same `id`: one before the injection, and a complete one
/// after the heal. Times are nanoseconds since the run began.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Injection {
    /// Number of the injected fault in this run, from 0.
    pub id: u64,
    /// Name of the fault, such as `partition` or `kill` (`ordeal list faults`).
    pub fault: String,
    /// Variant of the fault, such as `isolate-leader`, `halves`, `one-way`, `power-loss` or
    /// `+3600s`.
    pub shape: String,
    /// Nodes that the fault is aimed at, such as `n1`.
    pub targets: Vec<String>,
    /// Description as a clause that can follow "while": `n1 was cut off from n2, n3 and n4`.
    pub description: String,
    /// Everything that is needed to inject the same fault again.
    pub parameters: Value,
    /// Planned start, counted from the moment at which clients and faults started.
    #[serde(default)]
    pub at_ns: u64,
    /// Planned start and end.
    pub planned_ns: [u64; 2],
    /// Start and end of the injection. `None` if the fault was not injected.
    pub injected_ns: Option<[u64; 2]>,
    /// Start and end of the heal. `None` if the fault was not healed.
    pub healed_ns: Option<[u64; 2]>,
    /// Measured effect, such as `312 frames dropped on 8 links`. `None` if no effect was measured.
    /// The fault then does not count towards the verdict.
    pub effect: Option<String>,
    /// Reason why the fault could not be injected or healed, if that failed.
    pub error: Option<String>,
    /// Reason why the harness could not determine the requested target, and chose another node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub guessed: Option<String>,
    /// Failure of an operator action with its output, or the reason why a sequence does not count as played. It says nothing
    /// about the database.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
    /// For a step of an upgrade: true if the node answered, but not with the new program.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub runs_old_program: Option<bool>,
    /// True if it has hurt nodes to prepare its effect, as a failpoint does with a restart. That is no effect of its own.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_provoked: bool,
    /// Simpler faults of which it consists, such as the `pause` and the `kill` of a failpoint.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub acts_as: BTreeSet<String>,
    /// True if it acts within its targets, as on a clock or a disk, and not on links or on the cluster.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_local: bool,
    /// Name of the sequence or the scenario of which it is one step. Only [`in_force`](super::steps::in_force) makes such faults.
    #[serde(skip)]
    pub part_of: Option<String>,
}

/// Shape of a requested fault that could not be injected. Its error says why.
pub const LEFT_OUT: &str = "left-out";

/// Shape of the records that no plan orders: repairs, and the steps of an upgrade.
pub const BY_OPERATOR: &str = "by-operator";

/// The numbers of a run's faults. A fault that was left out does not count.
pub struct FaultCounts {
    /// Number of faults that were injected.
    pub injected: u64,
    /// Number of those that had a measured effect, as a whole or in one of their steps.
    pub with_effect: u64,
}

impl FaultCounts {
    /// Counts these faults.
    pub fn of(injections: &[Injection]) -> FaultCounts {
        let injected = injections.iter().filter(|fault| fault.shape != LEFT_OUT);
        FaultCounts {
            injected: injected.clone().count() as u64,
            with_effect: injected
                .filter(|fault| fault.effect.is_some() || fault.has_missed_goal())
                .count() as u64,
        }
    }
}

/// Returns the end of the last heal. `None` if no fault was healed.
pub fn last_heal_ns(injections: &[Injection]) -> Option<u64> {
    let heals = injections.iter().filter_map(|fault| fault.healed_ns);
    heals.map(|[_, end]| end).max()
}

impl Injection {
    /// Returns true if it did anything to the cluster, and so may be the cause of a failure.
    pub fn has_acted(&self) -> bool {
        self.effect.is_some() || self.has_provoked
    }

    /// Returns true if it was in force at some moment from `from_ns` to `to_ns`, both included.
    pub fn meets(&self, from_ns: u64, to_ns: u64) -> bool {
        self.injected_ns.is_some_and(|[begin, _]| begin <= to_ns)
            && self.healed_ns.is_none_or(|[_, end]| from_ns <= end)
    }

    /// Returns true if it had an effect. A sequence must also have taken all its steps as they are written.
    pub fn is_played(&self) -> bool {
        let is_sequence = crate::faults::of(&self.fault).directs_clients;
        self.effect.is_some() && !(is_sequence && self.failure.is_some())
    }

    /// Returns true for a scenario whose steps have acted, but have not led to the situation that it tests.
    pub fn has_missed_goal(&self) -> bool {
        let has_steps =
            crate::faults::of(&self.fault).is_scenario && self.parameters[SKIPPED] != true;
        has_steps && self.has_provoked && self.effect.is_none()
    }

    /// Returns its description, or else its name and its variant.
    pub fn words(&self) -> String {
        if self.description.is_empty() {
            format!("{} ({}) acted", self.fault, self.shape)
        } else {
            self.description.clone()
        }
    }

    /// Returns its own name, and those of the faults of which it consists.
    pub fn names(&self) -> impl Iterator<Item = &String> {
        [&self.fault].into_iter().chain(&self.acts_as)
    }

    /// Returns true if the nemesis drew it, so that a replay can inject it again.
    pub fn was_drawn(&self) -> bool {
        !self.is_by_operator() && self.shape != LEFT_OUT
    }

    /// Returns true if it followed from the state of the cluster. A replay leaves it out, and does it again by itself.
    pub fn is_by_operator(&self) -> bool {
        self.shape == BY_OPERATOR
    }
}

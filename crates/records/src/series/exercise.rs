//! What a run really did. A repeat that did less than the failing runs could not have shown their bug.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use console::counts::counted;

/// What one run did, or what several runs all did.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Exercise {
    /// Number of faults that acted, by name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub faults: BTreeMap<String, u32>,
    /// The user's commands that were called. A crash cuts off the very call that causes it.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub called: BTreeSet<String>,
    /// Those of which a call ended by itself.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub commands: BTreeSet<String>,
    /// Names of the checks that decided.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub checks: BTreeSet<String>,
    /// Messages of the assertions that were evaluated.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub assertions: BTreeSet<String>,
    /// Mean number of runs on the machine, with this one.
    pub crowd: f64,
    /// Time for which the cluster lived on after the main phase. Of several runs it is the longest.
    pub overtime: Duration,
    /// The part of one run that a failure has cut short. `None` if the run did all that it had planned.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended_early: Option<EarlyEnd>,
}

/// The part of a run that a failure has cut short, so that other failures could no longer show.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EarlyEnd {
    /// The load and the faults have stopped.
    Run,
    /// No further crash state was tested.
    CrashStates,
}

/// The reason why a run without a failure does not show that the failure is absent.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Doubt {
    /// It has no verdict of its own, for this reason.
    NoVerdict(String),
    /// It had a failure with this title, which may hide the other.
    OtherFailure(String),
    /// A fault acted less often than in each failing run.
    Fault {
        /// Its name.
        name: String,
        /// Number of times that it acted.
        acted: u32,
        /// Fewest times that it acted in a failing run.
        needed: u32,
    },
    /// This command did not run to its end.
    Command(String),
    /// This check did not decide.
    Check(String),
    /// The assertion with this message was not reached.
    Assertion(String),
    /// The failure needs a busy machine, and fewer runs went on beside this one than beside each failing run.
    IdleMachine,
}

/// Prints a clause.
impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Doubt::NoVerdict(reason) => f.write_str(reason),
            Doubt::OtherFailure(title) => write!(f, "another failure may hide it: {title}"),
            Doubt::Fault { name, acted: 0, .. } => write!(f, "{name} had no effect"),
            Doubt::Fault {
                name,
                acted,
                needed,
            } => {
                let times = counted(*acted, "time");
                write!(
                    f,
                    "{name} acted {times}, against {needed} or more in each failing run"
                )
            }
            Doubt::Command(name) => write!(f, "{name} did not run to its end"),
            Doubt::Check(name) => write!(f, "the check {name} did not decide"),
            Doubt::Assertion(message) => write!(f, "the assertion \"{message}\" was not reached"),
            Doubt::IdleMachine => f.write_str(
                "it needs a busy machine, and this one was less busy than in the failing runs",
            ),
        }
    }
}

impl Exercise {
    /// Keeps only what another failing run did too. The failure needs nothing that one of its runs lacked.
    pub fn keep_common(&mut self, other: &Exercise) {
        for (name, count) in &mut self.faults {
            *count = other.acted(name).min(*count);
        }
        self.faults.retain(|_, count| *count > 0);

        self.called = &self.called & &other.called;
        self.commands = &self.commands & &other.commands;
        self.checks = &self.checks & &other.checks;
        self.assertions = &self.assertions & &other.assertions;
        self.crowd = self.crowd.min(other.crowd);
        self.overtime = self.overtime.max(other.overtime);
    }

    /// Returns the first thing that `required` has and this run did not do.
    pub fn lack_of(&self, required: &Exercise) -> Option<Doubt> {
        let missing = |required: &BTreeSet<String>, done| required.difference(done).next().cloned();
        let fault = required
            .faults
            .iter()
            .find(|(name, needed)| self.acted(name) < **needed);
        let fault = fault.map(|(name, needed)| Doubt::Fault {
            name: name.clone(),
            acted: self.acted(name),
            needed: *needed,
        });

        missing(&required.commands, &self.commands)
            .or(missing(&required.called, &self.called))
            .map(Doubt::Command)
            .or(missing(&required.checks, &self.checks).map(Doubt::Check))
            .or(missing(&required.assertions, &self.assertions).map(Doubt::Assertion))
            .or(fault)
            .or((self.crowd < required.crowd).then_some(Doubt::IdleMachine))
    }

    fn acted(&self, fault: &str) -> u32 {
        self.faults.get(fault).copied().unwrap_or(0)
    }
}

//! Upgrade of a run, as its records show it: which node ran which version when.

use serde::{Deserialize, Serialize};

use crate::run::injection::Injection;
use crate::run::observation::Observation;

/// Name under which the steps of an upgrade stand among the faults.
pub const NAME: &str = "upgrade";

/// Names of the two programs of an upgrade.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Versions {
    /// The old one.
    pub from: String,
    /// The new one.
    pub to: String,
}

/// Kind of a step.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// A node restarts with the new program.
    #[default]
    Upgrade,
    /// A node restarts with the old program again.
    Rollback,
    /// A leader with the old program gives way to an upgraded node.
    Handover,
}

/// Parameters of a step.
#[derive(Serialize, Deserialize)]
pub struct Parameters {
    #[serde(flatten)]
    pub versions: Versions,
    #[serde(default, rename = "step")]
    pub kind: Kind,
}

fn with_parameters(faults: &[Injection]) -> impl Iterator<Item = (&Injection, Parameters)> {
    let steps = faults
        .iter()
        .filter(|one| one.fault == NAME && one.is_by_operator());
    steps.filter_map(|step| Some((step, Parameters::deserialize(&step.parameters).ok()?)))
}

/// Returns the steps that replace the program of a node.
pub fn steps(faults: &[Injection]) -> impl Iterator<Item = (&Injection, Kind)> {
    let steps = with_parameters(faults).map(|(step, parameters)| (step, parameters.kind));
    steps.filter(|(_, kind)| *kind != Kind::Handover)
}

/// Returns the versions. `None` if no node has had its turn.
pub fn versions(faults: &[Injection]) -> Option<Versions> {
    let (_, parameters) = with_parameters(faults).next()?;
    Some(parameters.versions)
}

/// Returns the times at which a node started with the other program: with the new one, with the old one again, and so on.
pub fn switches_ns(name: &str, faults: &[Injection], observations: &[Observation]) -> Vec<u64> {
    let own = steps(faults)
        .filter(|(step, _)| step.targets == [name] && step.runs_old_program != Some(true));

    own.filter_map(|(step, _)| {
        observations.iter().find_map(|seen| match seen {
            Observation::Process {
                time_ns,
                node,
                event,
                ..
            } if node == name && event == "started" && *time_ns >= step.planned_ns[0] => {
                Some(*time_ns)
            }
            _ => None,
        })
    })
    .collect()
}

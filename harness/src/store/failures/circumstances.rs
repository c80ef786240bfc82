//! The circumstances of a failure, and those without which it does not occur.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use sandbox::disk::{Lost, pattern};
use serde::{Deserialize, Serialize};

use crate::os::host_info::BUILD;
use crate::store::failures::{Class, Detection, Records, RunFailure, versions};
use crate::store::injection::Injection;
use crate::store::observation::{Harm, Observation};
use crate::store::plan::Plan;
use crate::store::verdict::Figures;
use crate::store::{load, upgrade};

/// This fault stops a node for milliseconds at a time, which nobody would call a pause.
const SLOW_CPU: &str = "slow-cpu";

/// What was tested in a run, and what was done to it. Journals of earlier releases lack some of this.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Circumstances {
    /// Name of the database, or of its system file without directory, extension and variant.
    pub system: String,
    /// Variant of a user's file, empty if it ran without one. A shipped system has its variant in `system`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub variant: Option<String>,
    /// Versions that ran, two in an upgrade. Empty unless all are known.
    pub versions: Vec<String>,
    /// Name of the workload.
    pub workload: Option<String>,
    /// Number of nodes, as `--nodes` counts them.
    pub nodes: Option<usize>,
    /// Settings of the system file that the user or the swarm has chosen.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub settings: BTreeMap<String, String>,
    /// The faults that acted, and each [`Harm`] that they did.
    pub faults: BTreeSet<String>,
    /// Only the faults that had a measured effect.
    pub effective: BTreeSet<String>,
    /// Names of the system file's clues that a node has logged.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub clues: BTreeSet<String>,
    /// True if the failure kept the cluster from starting.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_at_start: bool,
    /// Patterns of the files from which power losses took something.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub damaged_files: Vec<String>,
}

impl Circumstances {
    pub(super) fn of(
        run: Records<'_>,
        figures: &Figures,
        detections: &[Detection],
    ) -> Circumstances {
        let effective = effective_faults(run, figures);
        let mut faults = &effective | &harmful_faults(run);

        // An outage can keep a scenario from reaching its goal. The scenario has acted all the same.
        for outage in detections
            .iter()
            .filter(|detection| detection.symptom.class == Class::Outage)
        {
            faults.extend(
                outage
                    .faults_meanwhile(run)
                    .map(|injection| injection.fault.clone()),
            );
        }

        let path = Path::new(&run.plan.target.system);
        let extension = path.extension().and_then(|extension| extension.to_str());
        Circumstances {
            system: path
                .file_stem()
                .unwrap_or_default()
                .to_string_lossy()
                .into(),
            variant: extension.map(|end| end.split_once(':').unwrap_or_default().1.into()),
            versions: versions_of(run).unwrap_or_default(),
            workload: Some(run.plan.stimulus.workload.clone()),
            nodes: Some(run.plan.layout().size().into()),
            settings: run.plan.settings(),
            faults,
            effective,
            damaged_files: damaged_files(run),
            clues: run
                .ending
                .map(|ending| ending.clues.clone())
                .unwrap_or_default(),
            is_at_start: false,
        }
    }

    /// Returns the name of the system with its variant: `mydb:unsafe`.
    pub fn full_system(&self) -> String {
        match self.variant.as_deref() {
            None | Some("") => self.system.clone(),
            Some(variant) => format!("{}:{variant}", self.system),
        }
    }
}

/// Removes from the circumstances of each failure the faults that first acted after it was certain.
pub(super) fn forget_later_faults(failures: &mut [RunFailure], directory: &Path, plan: &Plan) {
    let has_later = |failure: &RunFailure| {
        failure
            .account
            .as_ref()
            .is_some_and(|account| account.later_faults > 0)
    };
    if !failures.iter().any(has_later) {
        return;
    }
    let (Ok(injections), Ok(observations)) =
        (load::injections(directory), load::observations(directory))
    else {
        return;
    };

    let names_until = |until_ns: u64| {
        let mut begun = injections.clone();
        begun.retain(|injection| {
            injection
                .injected_ns
                .is_some_and(|[from_ns, _]| from_ns <= until_ns)
        });

        let mut names = harmful_faults(Records {
            directory,
            plan,
            ending: None,
            injections: &begun,
            observations: &observations,
        });
        names.extend(begun.iter().flat_map(Injection::names).cloned());
        names
    };

    let all = names_until(u64::MAX);
    for failure in failures {
        let later = &all - &names_until(failure.certain_ns().unwrap_or(u64::MAX));
        failure
            .circumstances
            .faults
            .retain(|name| !later.contains(name));
    }
}

fn effective_faults(run: Records<'_>, figures: &Figures) -> BTreeSet<String> {
    let kinds = figures.faults.iter().filter(|kind| kind.with_effect > 0);
    let injections = run
        .injections
        .iter()
        .filter(|injection| injection.was_drawn() && injection.has_acted());
    let parts = injections.flat_map(Injection::names);

    kinds
        .map(|kind| &kind.fault)
        .chain(parts)
        .cloned()
        .collect()
}

/// Returns what was done to the nodes, and the names of the faults that did it.
fn harmful_faults(run: Records<'_>) -> BTreeSet<String> {
    let names: BTreeMap<u64, &str> = run
        .injections
        .iter()
        .map(|injection| (injection.id, injection.fault.as_str()))
        .collect();

    let mut faults = BTreeSet::new();
    for observation in run.observations {
        let (id, harms) = match observation {
            Observation::Harm { fault, harm, .. } => (fault, std::slice::from_ref(harm)),
            Observation::PowerLoss { fault, .. } => (fault, &[Harm::Kill, Harm::PowerLoss][..]),
            _ => continue,
        };
        let Some(&name) = names.get(id) else {
            continue;
        };

        faults.insert(name.to_owned());
        if name != SLOW_CPU {
            faults.extend(harms.iter().map(Harm::to_string));
        }
    }
    faults
}

fn damaged_files(run: Records<'_>) -> Vec<String> {
    let mut all = Lost::default();
    for observation in run.observations {
        if let Observation::PowerLoss { lost, .. } = observation {
            all.add(lost.clone());
        }
    }
    Vec::from_iter(all.damaged.iter().map(|path| pattern(path.as_ref())))
}

fn versions_of(run: Records<'_>) -> Option<Vec<String>> {
    let (_, first) = run
        .ending?
        .environment
        .iter()
        .find(|(label, _)| label == BUILD)?;
    let upgraded = upgrade::versions(run.injections).map(|versions| versions.to);

    [first]
        .into_iter()
        .chain(&upgraded)
        .map(|line| versions::find(line))
        .collect()
}

/// Circumstances without which a failure does not occur.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Needs {
    /// Exactly this number of nodes.
    pub nodes: Option<usize>,
    /// One of these faults. Empty if nothing is claimed.
    pub faults: BTreeSet<String>,
    /// The loss of a change to a file with one of these patterns. Empty if nothing is claimed.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub files: BTreeSet<String>,
}

impl Needs {
    /// Returns true if a run had all that is needed.
    pub fn are_met_by(&self, circumstances: &Circumstances) -> bool {
        let has_nodes = self.nodes.is_none() || self.nodes == circumstances.nodes;
        let has_fault = self.faults.is_empty() || !self.faults.is_disjoint(&circumstances.faults);

        let is_culprit = |lost: &String| self.files.iter().any(|file| is_same_file(file, lost));
        let has_loss = self.files.is_empty() || circumstances.damaged_files.iter().any(is_culprit);

        has_nodes && has_fault && has_loss
    }

    /// Returns each need on its own, the most telling first.
    pub fn parts(&self) -> Vec<Needs> {
        let mut parts = vec![Needs::default(); 3];
        parts[0].files.clone_from(&self.files);
        parts[1].faults.clone_from(&self.faults);
        parts[2].nodes = self.nodes;

        parts.retain(|part| *part != Needs::default());
        parts
    }

    /// Returns the number of needs.
    pub fn count(&self) -> usize {
        self.parts().len()
    }

    /// Adds other needs. Their faults and files are further ones that will do.
    pub fn add(&mut self, other: &Needs) {
        self.nodes = self.nodes.or(other.nodes);
        self.faults.extend(other.faults.iter().cloned());
        self.files.extend(other.files.iter().cloned());
    }
}

/// Returns true if two patterns are those of one kind of file. Each server or shard of a node may have its own `nodes.conf`.
pub fn is_same_file(left: &str, right: &str) -> bool {
    let name = |pattern: &str| pattern.rsplit('/').next().unwrap_or_default().to_owned();
    left == right || name(left) == name(right) && name(left).starts_with(char::is_alphabetic)
}

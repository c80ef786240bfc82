//! A failure, as the files store it and as pages, findings and known entries read it. The crate `verdict` creates it.

pub mod anomalies;
mod detection;
pub mod keys;
pub mod output;
mod queries;
mod symptom;
pub mod wording;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::plan::{CrashCommand, culprits};
use crate::result::account::Account;
use crate::run::crash_states::CrashState;
use console::system_name;

pub use detection::{Detection, LONGEST_LINE, Proof};
pub use queries::Witness;
pub use symptom::{Class, Symptom};

/// One thing that went wrong in one run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    /// What went wrong. It identifies the failure.
    pub symptom: Symptom,
    /// The tested system, and the faults that it has had.
    pub circumstances: Circumstances,
    /// Each occurrence that a check has found. The first one is no mere consequence.
    pub detections: Vec<Detection>,
    /// Its first sign, in nanoseconds since the run began. For a lost write, that is the last reply that showed it.
    pub began_ns: Option<u64>,
    /// The moment at which it was certain. Its circumstances end there. `None` if only the whole run shows it.
    pub certain_ns: Option<u64>,
    /// True if a replay may give the same bug another key. Only the migration sets this.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_provisional_key: bool,
    /// The evidence that its run has about it. No verdict rests on that. `verdict.json` leaves the account to `accounts.json`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub account: Option<Box<Account>>,
}

/// The tested system, and the faults that it has had before a failure.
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
    /// The faults that acted, and each harm that they did.
    pub faults: BTreeSet<String>,
    /// For a lost or missed write, those of `faults` that were over before the write began.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub earlier_faults: BTreeSet<String>,
    /// What the faults have done to the cluster before the failure.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub cluster_events: BTreeSet<ClusterEvent>,
    /// The faults of the whole run that had a measured effect.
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
    /// The same of the other nodes, for a crash or a hang. No entry sees them, but an experiment may show that one matters.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub damaged_elsewhere: Vec<String>,
    /// For single lost writes, the files that were damaged between the write and its loss, if these differ from `damaged_files`.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub damaged_since_writes: BTreeSet<Vec<String>>,
    /// True if a power loss discarded pages whose sync had failed. For lost writes, that came after each of the writes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub failed_sync: bool,
    /// The crash state on which a copy has shown the failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub crash_state: Option<Box<CrashState>>,
    /// If copies have shown the failure: the share of each, and of the run's own cluster, in `faults` and `damaged_files`.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub occasions: BTreeSet<Occasion>,
}

/// A consequence of faults that some bugs need.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClusterEvent {
    /// Between a write and its loss, there was no healthy core, or the node of a stale read was outside the core.
    LostQuorum,
    /// A node has led after its restart.
    RestartedLeader,
    /// A node of the failure, or the last leader, had lost the leadership to another node.
    ReplacedLeader,
}

/// The faults and the damage after which one cluster has shown a failure.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub struct Occasion {
    pub faults: BTreeSet<String>,
    pub damaged_files: Vec<String>,
    /// The kinds of changes whose loss is the proved cause of a crash state's failure.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub undone: BTreeSet<Undone>,
}

/// A kind of change that a crash has undone. A program lacks another sync for each kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Undone {
    /// A change of a file that has kept its name.
    Data,
    /// A change of a file that was renamed afterwards.
    DataBeforeRename,
    /// A creation, a rename or a removal.
    Name,
}

impl Circumstances {
    /// Returns true if some of these faults acted, but all of them were over before the lost or missed write began.
    pub fn were_over(&self, faults: &BTreeSet<String>) -> bool {
        let acted = faults & &self.faults;
        !acted.is_empty() && acted.is_subset(&self.earlier_faults)
    }

    /// Returns the circumstances that follow from the value of `--system` alone.
    pub fn of_system(system: &str) -> Circumstances {
        if CrashCommand::of_system(system).is_some() {
            return Circumstances {
                system: crate::short_name(system),
                ..Circumstances::default()
            };
        }

        let path = Path::new(system);
        let name = path.file_stem().unwrap_or_default();
        let (_, variant) = system_name::split(system);

        Circumstances {
            system: name.to_string_lossy().into(),
            variant: path.extension().map(|_| variant.unwrap_or_default().into()),
            ..Circumstances::default()
        }
    }

    /// Returns the patterns of the files that any node lost changes to before the failure, its own node's first.
    pub fn suspected_files(&self) -> Vec<String> {
        [&self.damaged_files[..], &self.damaged_elsewhere].concat()
    }

    /// Returns the name of the system with its variant: `mydb:unsafe`.
    pub fn full_system(&self) -> String {
        match self.variant.as_deref() {
            None | Some("") => self.system.clone(),
            Some(variant) => format!("{}:{variant}", self.system),
        }
    }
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

        let is_culprit = |lost: &String| {
            self.files
                .iter()
                .any(|file| culprits::is_same_kind(file, lost))
        };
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

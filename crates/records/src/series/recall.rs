//! Results of `ordeal recall`: how the swarm searched for planted and published bugs.

use std::fs;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::result::failure::Failure;
use crate::run::run_end::CpuTime;

/// Name that stands for the healthy node in place of a bug.
pub const HEALTHY: &str = "none";

/// Ending of the file in which a node with a planted bug notes that the bug acted. No check reads it.
const FIRED: &str = ".bug-fired";

/// One try to find one bug: episodes of the swarm until the histories of the clients show a violation, or
/// until the budget is used up.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Try {
    /// Name of the planted bug, [`HEALTHY`], or the real database with its version.
    pub bug: String,
    /// Number of the try, from 1.
    pub number: u32,
    /// Number of episodes.
    pub episodes: u32,
    /// Length of the try in seconds, with starts and checks.
    pub spent_s: f64,
    /// CPU time of its episodes.
    #[serde(default)]
    pub cpu: CpuTime,
    /// Time in seconds until the end of the first episode whose history was wrong. `None` if no client saw
    /// anything wrong.
    pub clients_s: Option<f64>,
    /// The same for the invariants inside the nodes.
    pub inside_s: Option<f64>,
    /// The same for all other checks, such as that of the recovery.
    pub others_s: Option<f64>,
    /// Names of the checks that found something, in the order in which they did.
    pub checks: Vec<String>,
    /// True if the code of the bug ever acted.
    pub fired: bool,
    /// Folder of the first episode in which something was found.
    pub run: Option<String>,
    /// Command that repeats this episode.
    pub command: Option<String>,
    /// Each kind of failure, the first time that it came.
    #[serde(default)]
    pub findings: Vec<Finding>,
}

/// A failure in a try.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Finding {
    /// Cluster, workload, check and anomaly: `1 node, register, kept: acknowledged write lost`.
    pub what: String,
    /// The same as a value.
    pub failure: Failure,
    /// Time in seconds until the end of the episode.
    pub after_s: f64,
    /// Folder of the episode.
    pub run: String,
    /// When it showed, and under which fault.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incident: Option<String>,
}

impl Try {
    /// Returns the time in seconds until any check found something. `None` if none did.
    pub fn found_s(&self) -> Option<f64> {
        let all = [self.clients_s, self.inside_s, self.others_s];
        all.into_iter().flatten().reduce(f64::min)
    }
}

/// Returns true if a planted bug acted in any node of the run in `folder`.
pub fn has_fired(folder: &Path) -> bool {
    let files = fs::read_dir(folder.join("nodes")).into_iter().flatten();
    let mut names = files.flatten().map(|file| file.file_name());
    names.any(|name| name.to_string_lossy().ends_with(FIRED))
}

//! Counts of the situations that runs have reached. They depend on no bug, so they measure a search that finds nothing.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// The situations of one run, or of several runs together.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Situations {
    /// The faults that had an effect, alone or as a step of a sequence or a scenario.
    pub faults: BTreeSet<String>,
    /// Each fault or scenario with an effect, paired with each workload that had operations during it or right after it.
    /// The parts of a mix count as workloads.
    pub pairs: BTreeSet<(String, String)>,
    /// Number of pauses of a connected leader while a client was renewing a lease.
    pub leader_pauses_with_lease: u64,
    /// Number of times that a node with an open watch returned after it had missed acknowledged writes.
    pub catch_ups_with_watch: u64,
    /// Number of successful writing operations in runs that had no faults but tasks.
    pub commits_without_faults: u64,
    /// For each task, the number of its successful runs by the number of old keys in the database.
    pub tasks: BTreeMap<String, BTreeMap<u32, u64>>,
}

impl Situations {
    /// Adds the situations of another run.
    pub fn add(&mut self, other: &Situations) {
        self.faults.extend(other.faults.iter().cloned());
        self.pairs.extend(other.pairs.iter().cloned());
        self.leader_pauses_with_lease += other.leader_pauses_with_lease;
        self.catch_ups_with_watch += other.catch_ups_with_watch;
        self.commits_without_faults += other.commits_without_faults;

        for (name, runs) in &other.tasks {
            let own = self.tasks.entry(name.clone()).or_default();
            for (old_keys, count) in runs {
                *own.entry(*old_keys).or_default() += count;
            }
        }
    }
}

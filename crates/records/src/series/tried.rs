//! The part of the search that a campaign's journal keeps, so that the next night begins with the untried.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::plan::Plan;
use crate::run::seen::{Kinds, MOST_SEQUENCES};

/// Most entries of each list that a night takes over. A longer list begins anew, which keeps the journal small.
const MOST: usize = 5_000;

/// The combinations, functions, disk steps, requests and sequences that episodes have tried.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Tried {
    /// See [`combinations`].
    pub combinations: BTreeSet<String>,
    /// Score of each kind of fault and each named schedule. It grows with their episodes and effects.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub faults: BTreeMap<String, u32>,
    /// Number of threads that failpoints held at each function.
    pub functions: BTreeMap<String, u32>,
    /// Number of crashes at each kind of disk step.
    pub disk_steps: BTreeMap<String, u32>,
    /// Number of crash states of each kind on which a node or a copy has started.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub crash_states: BTreeMap<String, u32>,
    /// Number of damaged files, by damage and kind: `flip: wal-*`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub damage: BTreeMap<String, u32>,
    /// Number of failed requests, by means and kind.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub requests: BTreeMap<String, u32>,
    /// Digests of the sequences that were played.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub sequences: BTreeSet<u32>,
}

/// Pairs each fault of a plan with its workload, its size, its other faults and its settings: `kill + 3 nodes`.
///
/// Whole plans hardly ever repeat, so all of them would count as untried. `is_drawn` selects flags and settings by name,
/// because those of the user may be secrets.
pub fn combinations(plan: &Plan, is_drawn: impl Fn(&str) -> bool) -> BTreeSet<String> {
    let faults = plan
        .stimulus
        .schedule_name
        .as_ref()
        .map_or(&plan.stimulus.nemesis[..], std::slice::from_ref);

    let drawn = plan.values().filter(|(name, _)| is_drawn(name));

    let mut partners = vec![
        plan.stimulus.workload.clone(),
        format!("{} nodes", plan.layout().size()),
    ];
    partners.extend(drawn.map(|(name, value)| format!("{name}={value}")));

    let mut pairs = BTreeSet::new();
    for fault in faults {
        let others = faults.iter().filter(|other| *other > fault);
        pairs.extend(
            others
                .chain(&partners)
                .map(|partner| format!("{fault} + {partner}")),
        );
    }
    pairs
}

impl Tried {
    /// Returns the record of one episode.
    pub fn new(combinations: BTreeSet<String>, seen: &Kinds) -> Tried {
        let held = seen
            .functions
            .iter()
            .filter(|(_, function)| function.holds > 0);

        Tried {
            combinations,
            faults: BTreeMap::new(),
            functions: held
                .map(|(name, function)| (name.clone(), function.holds))
                .collect(),
            disk_steps: seen.crashes.clone(),
            crash_states: seen.states.clone(),
            damage: seen.damage.clone(),
            requests: seen.requests.clone(),
            sequences: seen.sequences.clone(),
        }
    }

    /// Returns true if nothing was tried.
    pub fn is_empty(&self) -> bool {
        *self == Tried::default()
    }

    /// Adds the record of later episodes.
    pub fn add(&mut self, later: &Tried) {
        self.merge(later, u32::saturating_add);
    }

    /// Adds the record of another shard. Both began with the same counts, so a sum would have those twice.
    pub fn join(&mut self, other: &Tried) {
        self.merge(other, u32::max);
    }

    fn merge(&mut self, other: &Tried, combine: fn(u32, u32) -> u32) {
        self.combinations.extend(other.combinations.iter().cloned());
        self.sequences.extend(&other.sequences);

        for (ours, theirs) in [
            (&mut self.faults, &other.faults),
            (&mut self.functions, &other.functions),
            (&mut self.disk_steps, &other.disk_steps),
            (&mut self.crash_states, &other.crash_states),
            (&mut self.damage, &other.damage),
            (&mut self.requests, &other.requests),
        ] {
            for (name, count) in theirs {
                let known = ours.entry(name.clone()).or_default();
                *known = combine(*known, *count);
            }
        }
    }

    /// Halves the counts for a new night, because the database may have changed. No count drops to zero.
    pub fn begin_night(&mut self) {
        if self.combinations.len() > MOST {
            self.combinations.clear();
        }
        if self.sequences.len() > MOST_SEQUENCES {
            self.sequences.clear();
        }

        for counts in [
            &mut self.faults,
            &mut self.functions,
            &mut self.disk_steps,
            &mut self.crash_states,
            &mut self.damage,
            &mut self.requests,
        ] {
            if counts.len() > MOST {
                counts.clear();
            }
            counts
                .values_mut()
                .for_each(|count| *count = count.div_ceil(2));
        }
    }
}

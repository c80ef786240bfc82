//! What the nodes showed in an episode of a swarm (`seen.json`). Later episodes build on it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::run::old_data::Effort;

/// Name of the file in the run's folder.
pub const FILE: &str = "seen.json";

/// Most digests of sequences that a search remembers. Each episode gets a copy, so a longer list begins anew.
pub const MOST_SEQUENCES: usize = 50_000;

/// Kinds of behaviour that the nodes have shown.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Kinds {
    /// Number of crashes at each kind of disk step, such as `running: rename meta after write`.
    pub crashes: BTreeMap<String, u32>,
    /// Number of crash states of each kind on which a node or a copy has started.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub states: BTreeMap<String, u32>,
    /// Number of damaged files, by damage and kind: `flip: wal-*`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub damage: BTreeMap<String, u32>,
    /// Number of failed requests, by means and kind: `refuse: PUT /data/*`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub requests: BTreeMap<String, u32>,
    /// Digests of the sequences that were played, and of the pairs of a step and a drawn value in them.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub sequences: BTreeSet<u32>,
    /// Most new messages that a link has carried in each situation in which a sequence once waited for more.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub messages: BTreeMap<String, u32>,
    /// Number of faults that waited for a request although none had ever passed the proxy.
    #[serde(skip_serializing_if = "crate::is_default")]
    pub blind_waits: u32,
    /// Checksums of their log lines, without the data in them.
    pub lines: BTreeSet<u32>,
    /// Number of times that each of the operator's tasks had an effect.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub tasks: BTreeMap<String, u32>,
    /// Functions that threads reached while a failpoint was armed.
    pub functions: BTreeMap<String, Function>,
}

/// Counts of the hits and holds at one function.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Function {
    /// Number of its breakpoints that were hit in each phase or action.
    pub reached: BTreeMap<String, u32>,
    /// Number of threads that were held there.
    pub holds: u32,
}

impl Kinds {
    /// Adds those of another episode.
    pub fn add(&mut self, other: Kinds) {
        self.lines.extend(other.lines);
        self.sequences.extend(other.sequences);
        if self.sequences.len() > MOST_SEQUENCES {
            self.sequences.clear();
        }
        for (situation, count) in other.messages {
            let most = self.messages.entry(situation).or_default();
            *most = count.max(*most);
        }
        self.blind_waits += other.blind_waits;
        for (name, function) in other.functions {
            let known = self.functions.entry(name).or_default();
            known.holds += function.holds;
            for (phase, times) in function.reached {
                *known.reached.entry(phase).or_default() += times;
            }
        }

        for (ours, theirs) in [
            (&mut self.crashes, other.crashes),
            (&mut self.states, other.states),
            (&mut self.damage, other.damage),
            (&mut self.requests, other.requests),
            (&mut self.tasks, other.tasks),
        ] {
            for (kind, count) in theirs {
                *ours.entry(kind).or_default() += count;
            }
        }
    }
}

/// Content of the file. Times are seconds.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Seen {
    /// Behaviour in this episode. Log lines that earlier episodes had are left out.
    pub kinds: Kinds,
    /// The turns of each fault at the cadence `deck`, by the text of the fault and its settings.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub cards: BTreeMap<String, Plays>,
    /// Time until the cluster was ready, with its setup.
    pub start_s: f64,
    /// CPU time of the run until then.
    pub start_cpu_s: f64,
    /// Times from the start of a node that had ended to its first answer.
    pub restarts_s: Vec<f64>,
    /// True if the nodes report no roles, as in a database without a leader.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_roles: bool,
    /// Times from the loss of a leader to the next one, or to an acknowledged write.
    pub failovers_s: Vec<f64>,
    /// Operations a second that the database served without a rate limit, if the run measured that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peak_rate: Option<f64>,
    /// CPU seconds that this measurement took.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peak_cpu_s: Option<f64>,
    /// Seconds in which the harness read the functions of the nodes' programs.
    pub reading_s: f64,
    /// Operations that met no fault.
    pub undisturbed: Undisturbed,
    /// Cost of its old data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub old_data: Option<Effort>,
}

/// Counts of the turns of one fault.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plays {
    /// Turns that the end of the run did not cut short.
    pub finished: u32,
    /// Turns in which the fault had an effect.
    pub with_effect: u32,
}

/// Counts of the operations that began some time after the last heal, and ended before the next fault.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Undisturbed {
    /// Operations that the database served.
    pub served: u64,
    /// Operations that ran into their time limit.
    pub timed_out: u64,
}

/// What an episode gets from the earlier ones.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Earlier {
    /// What their nodes have shown.
    pub kinds: Kinds,
    /// Folder in which episodes share the results of slow setups.
    pub prepared: Option<PathBuf>,
    /// True if the run repeats one of them, to decide whether a failure is there.
    pub is_repeat: bool,
    /// Time limit for writing the old data, by their speed. `None` if the run needs that data at any cost.
    pub loads_within: Option<Duration>,
    /// True if no later episode needs a copy of its old data.
    pub discards_old_data: bool,
}

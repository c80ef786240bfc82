//! Old data: the keys that a run loads before its clients begin, and the record of what became of them.
//!
//! Names and values follow from a key's number and the seed, so the history needs none of these writes.

use std::collections::BTreeMap;
use std::ops::Not;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use smol_str::{SmolStr, format_smolstr};

/// Most old keys, and most bytes of one value and of all.
pub const MOST_KEYS: u32 = 10_000_000;
pub const LARGEST_VALUE: usize = 60_000;
const MOST_BYTES: u64 = 10_000_000_000;

/// Name of the directory in which episodes share files with old data, beside the results of their setups.
pub const COPIES: &str = "old-data";

/// Time that a reading of all keys gets in a swarm, however quick their loading was.
pub const LEAST_READING_IN_SWARM: Duration = Duration::from_secs(2);

/// The values are above those of all workloads, and fit into 32 bits.
const VALUES_ABOVE: i64 = 1_600_000_000;
/// Distance from the loaded value of a key to the one that overwrites it.
const OVERWRITE: i64 = 200_000_000;

/// Number of hot keys after each of which old keys sort.
const HOT_KEYS: u32 = 20;

/// Bytes a second at which a healthy node may get the old data from a peer.
const SLOWEST_TRANSFER: u64 = 1_000_000;
/// Bytes of a key beside its value.
pub const BYTES_OF_KEY: u64 = 100;

/// The old data of a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Preload {
    /// Number of keys.
    pub keys: u32,
    /// Length to which values are padded, in bytes. 0 for none.
    pub value_size: usize,
    /// Seed of the values. Episodes that share their data share this too.
    pub seed: u64,
}

impl Preload {
    pub fn is_within_limits(self) -> bool {
        (1..=MOST_KEYS).contains(&self.keys)
            && self.value_size <= LARGEST_VALUE
            && u64::from(self.keys) * self.value_size as u64 <= MOST_BYTES
    }

    /// Returns the time that a node may need to get it from a peer.
    pub fn transfer_time(self) -> Duration {
        let bytes_per_key = self.value_size.min(LARGEST_VALUE) as u64 + BYTES_OF_KEY;
        Duration::from_secs(u64::from(self.keys) * bytes_per_key / SLOWEST_TRANSFER)
    }

    /// Returns the flags that ask for it, with a space before them.
    pub fn flags(self) -> String {
        format!(
            " --preload {} --preload-value-size {} --preload-seed {}",
            self.keys, self.value_size, self.seed
        )
    }
}

/// Names and values of the old keys of a run.
#[derive(Clone, Copy, Debug)]
pub struct DataSet {
    pub preload: Preload,
    /// True if clients watch all keys that begin with `k`, and must see no others than their own.
    is_watched: bool,
}

impl DataSet {
    pub fn new(preload: Preload, workload: &str) -> DataSet {
        DataSet {
            preload,
            is_watched: workload == "watch",
        }
    }

    /// Returns a name that sorts among those of the workloads, so that old and hot keys share pages.
    pub fn key(self, number: u32) -> SmolStr {
        let stem = match number % 8 {
            0 | 1 => return format_smolstr!("lasting-{number}-old"),
            2 => "register-k",
            3 => "append-k",
            4 => "a",
            _ if self.is_watched => "j",
            _ => "k",
        };
        format_smolstr!("{stem}{}-{number}-old", number / 8 % HOT_KEYS)
    }

    /// Returns the loaded value. No two keys have the same.
    pub fn value(self, number: u32) -> i64 {
        let offset = i64::from(crc32c::crc32c(&self.preload.seed.to_le_bytes()));
        VALUES_ABOVE + (offset + i64::from(number)) % OVERWRITE
    }

    /// Returns the value of an overwrite.
    pub fn new_value(self, number: u32) -> i64 {
        self.value(number) + OVERWRITE
    }

    /// Returns a key that nobody has changed or read yet.
    pub fn untouched(self, number: u32) -> OldKey {
        OldKey {
            key: self.key(number).into(),
            loaded: self.value(number),
            change: None,
            found: BTreeMap::new(),
            wrong_answer: None,
            stayed_apart: false,
        }
    }
}

/// Result of a run's old data. Part of `ending.json`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OldData {
    /// The database did not get all keys, for this reason.
    NotLoaded(String),
    /// It got them.
    Loaded {
        /// End of the loading, in nanoseconds since the run began.
        at_ns: u64,
        /// Some keys that were read at the end, with the wrong ones. Empty if the run did not come so far.
        sample: Vec<OldKey>,
        /// All counts are 0 if the run has read only the sample.
        #[serde(default)]
        reads: Box<Reads>,
    },
}

/// Counts of the reads of old keys.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Reads {
    /// Number of keys that were read before the first fault.
    pub before_faults: u32,
    /// Number of keys that the database must keep: all that it has acknowledged, or else those that it has shown.
    pub owed: u32,
    /// Number of those that had their turn to be changed.
    pub turns: u32,
    /// Number of answers while clients and faults were at work.
    pub during_run: u64,
    /// Number of keys that were read at the end: by any node, and by each.
    pub at_end: u32,
    pub at_end_by_node: BTreeMap<String, u32>,
    /// Number of acknowledged changes among them.
    pub overwrites: u32,
    pub deletes: u32,
    /// Nodes that served all keys before the first fault, and answered no read at the end.
    pub silent: Vec<String>,
    /// Unexpected answers before the end, the earliest first. Of very many, those that are furthest apart.
    pub suspects: Vec<SuspectRead>,
}

/// A read that did not return the last acknowledged value of an old key. Times are nanoseconds since the run began.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SuspectRead {
    pub key: String,
    pub loaded: i64,
    /// The only later write of the key. It may have begun after this read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub change: Option<Change>,
    pub node: String,
    pub value: Option<i64>,
    pub began_ns: u64,
    pub ended_ns: u64,
}

/// The whole life of one old key.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct OldKey {
    pub key: String,
    pub loaded: i64,
    /// Its only later write.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub change: Option<Change>,
    /// The last answer of each node that gave one.
    pub found: BTreeMap<String, Option<i64>>,
    /// The first of the worst answers in all rounds of reads. A later round may have been right.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wrong_answer: Option<WrongAnswer>,
    /// True if the nodes had the time of a recovery to agree on an unacknowledged change, and did not.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub stayed_apart: bool,
}

/// An answer that a database with fresh reads and no losses never gives.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct WrongAnswer {
    pub node: String,
    pub value: Option<i64>,
}

/// An overwrite or a delete. Times are nanoseconds since the run began.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Change {
    /// `None` for a delete.
    pub value: Option<i64>,
    pub began_ns: u64,
    /// `None` if it has failed, or may or may not have happened.
    pub acknowledged_ns: Option<u64>,
    /// True if it has certainly not happened.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub has_failed: bool,
}

impl OldKey {
    /// Returns its change, unless that has failed.
    pub fn possible_change(&self) -> Option<Change> {
        self.change.filter(|change| !change.has_failed)
    }

    /// Returns the value of its last acknowledged write.
    pub fn last_acknowledged(&self) -> Option<i64> {
        match self.change {
            Some(change) if change.acknowledged_ns.is_some() => change.value,
            _ => Some(self.loaded),
        }
    }

    /// Returns true if a database that loses nothing may give this answer.
    pub fn may_hold(&self, value: Option<i64>) -> bool {
        let is_loaded = value == Some(self.loaded);

        self.possible_change().map_or(is_loaded, |change| {
            value == change.value || is_loaded && change.acknowledged_ns.is_none()
        })
    }

    /// Returns true if neither a lag nor a loss can explain this answer.
    pub fn is_unwritten(&self, value: Option<i64>) -> bool {
        value.is_some_and(|value| value != self.loaded) && !self.may_hold(value)
    }

    /// Takes the answer of a node.
    pub fn note(&mut self, node: String, value: Option<i64>) {
        let is_worse = match &self.wrong_answer {
            None => !self.may_hold(value),
            Some(first) => self.is_unwritten(value) && !self.is_unwritten(first.value),
        };
        if is_worse {
            let node = node.clone();
            self.wrong_answer = Some(WrongAnswer { node, value });
        }

        self.found.insert(node, value);
    }

    /// Returns true if some node has answered in the last round, and none wrongly.
    pub fn is_right(&self) -> bool {
        !self.found.is_empty() && self.found.values().all(|value| self.may_hold(*value))
    }

    /// Returns true if two nodes gave different answers.
    pub fn is_disputed(&self) -> bool {
        self.found.values().min() != self.found.values().max()
    }
}

/// Cost of the old data of an episode. Part of `seen.json`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Effort {
    /// Seconds for writing the keys. `None` if they came from a copy, or if that failed.
    pub write_s: Option<f64>,
    pub has_failed: bool,
    /// True if later episodes can begin with a copy of the files.
    pub has_copy: bool,
}

#[test]
fn old_keys_lie_between_hot_ones_but_outside_watches() {
    let preload = Preload {
        keys: 5000,
        value_size: 0,
        seed: 1,
    };
    let keys = |workload| (0..5000).map(move |number| DataSet::new(preload, workload).key(number));

    for [low, high] in [
        ["k0", "k1"],
        ["k3-1", "k3-2"],
        ["lasting-16", "lasting-17"],
        ["register-k4", "register-k5"],
    ] {
        assert!(keys("mix").any(|key| low < key.as_str() && key.as_str() < high));
    }
    assert!(!keys("mix").any(|key| key.starts_with("watch-k")));
    assert!(!keys("watch").any(|key| key.starts_with('k')));
}

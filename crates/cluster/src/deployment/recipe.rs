//! Recipes from which the swarm draws its episodes. A white box brings its own.

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;

/// Area of an episode of the swarm.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Theme {
    /// Any faults.
    All,
    /// The kinds of fault that have had the least effect so far.
    Breadth,
    /// An operator's actions that no episode has tried yet.
    Actions,
    /// Changes of the voters.
    Members,
    /// Single messages that are lost, late, or there twice.
    Messages,
    /// Disks, files and lost power.
    Disks,
    /// Clocks and stopped processes, with reads on a lease.
    Clocks,
    /// Generated sequences of steps on a cluster without other load.
    Sequences,
    /// Hard cases of consensus, step by step.
    Scenarios,
    /// The same, message by message. Only a white box can add it.
    Frames,
    /// Nodes that catch up from far behind, and the crash states of that catch-up.
    CatchUps,
    /// Power losses and errors at single steps of a disk.
    CrashPoints,
    /// An I/O error at each kind of step in turn, on a single node where that is possible.
    Errors,
    /// Threads that wait at single functions.
    Failpoints,
    /// Majorities that follow each other, with power losses in between.
    Handovers,
    /// Healthy cores that must serve beside half-working nodes.
    Cores,
    /// Single HTTP requests that fail.
    Requests,
    /// An operator's tasks back to back, while clients write as much as possible.
    Tasks,
    /// Faults in the middle of an operator's tasks.
    InterruptedTasks,
    /// A named schedule.
    Schedule,
    /// No faults, but as many transactions as possible.
    Load,
}

/// One kind of episode.
#[derive(Clone, Copy, Debug)]
pub struct Recipe {
    /// Area of its faults.
    pub theme: Theme,
    /// Workloads that come more often than others, with their weights.
    pub workloads: &'static [(&'static str, u32)],
    /// Share of the episodes with a single node. Its losses then show, where others would make up for them.
    pub alone: f64,
    /// Share of the episodes that follow a named schedule in place of the theme.
    pub scheduled: f64,
    /// Draws the load for a number of nodes and a workload.
    pub load: fn(usize, &str, &mut StdRng) -> Load,
}

/// Load of an episode.
#[derive(Default)]
pub struct Load {
    pub clients: usize,
    pub rate: f64,
    pub keys: usize,
    pub is_open: bool,
    pub reads: Option<u8>,
    pub value_size: usize,
}

impl Load {
    /// Draws the loop, the share of reads and the size of values.
    pub fn varied(rng: &mut StdRng) -> Load {
        Load {
            is_open: rng.random_bool(0.3),
            reads: one([None, None, Some(20), Some(50), Some(75)], rng),
            value_size: one([0, 0, 0, 60, 1100], rng),
            ..Load::default()
        }
    }
}

/// Draws one of these values.
pub fn one<T: Copy, const N: usize>(values: [T; N], rng: &mut StdRng) -> T {
    *values.choose(rng).unwrap_or(&values[0])
}

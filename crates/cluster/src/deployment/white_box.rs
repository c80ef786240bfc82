//! Knowledge of a database's insides: the frames of its messages, its events, its planted bugs, the formats of
//! its files and the flags that depend on each other. Only the built-in store offers it.

use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use rand::rngs::StdRng;

pub use records::built_in::PlantedBug;
use records::faults::Facts;

/// Database whose insides the harness knows. Its nodes record events for the white-box check, and proxies can
/// select the frames between them by kind.
pub trait WhiteBox: Debug + Sync {
    /// Returns the package of this workspace that builds the nodes.
    fn package(&self) -> &'static str;
    /// Returns the bugs that a special build can switch on.
    fn planted_bugs(&self) -> PlantedBugs;
    /// Makes a command of the nodes' program verify the data folder of a node that has ended. It fails if the
    /// files are damaged.
    fn verify(&self, program: &mut Command, data: &Path);
    /// Chooses a byte in the data folder of a stopped node. If any bit of this byte changes, the node must refuse
    /// to start. `draw` is a random number that decides the choice. `None` if there is no such byte yet.
    fn corruptible_byte(&self, data: &Path, draw: u64) -> Option<(PathBuf, u64)>;
    /// Returns the cluster sizes for the swarm. One that is there twice is drawn twice as often.
    fn sizes(&self) -> Vec<u16>;
    /// Draws the flags of all nodes for a cluster that gets these faults. `given` has the flags that are set already, which
    /// come last.
    fn draw_flags(&self, faults: &[&Facts], given: &[String], rng: &mut StdRng) -> Vec<String>;
    /// Returns the time of a failover with these flags.
    fn failover(&self, flags: &[String]) -> Duration;
}

/// Planted bugs of a database, and the runs that find them.
#[derive(Clone, Copy)]
pub struct PlantedBugs {
    /// All bugs, sorted by name.
    pub all: &'static [PlantedBug],
    /// Flags that reveal bugs, sorted by the names of the bugs.
    pub demonstrations: &'static [Demonstration],
    /// Bugs that prove the effect of a fault. A run with that fault alone finds the bug, and a run with
    /// `--nemesis none` does not.
    pub prove_a_fault: &'static [&'static str],
}

impl PlantedBugs {
    /// Returns the bug with this name.
    pub fn find(self, name: &str) -> Option<&'static PlantedBug> {
        self.all.iter().find(|bug| bug.name == name)
    }

    /// Returns the names of all bugs.
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        self.all.iter().map(|bug| bug.name)
    }
}

/// Flags of a run that reveals planted bugs. The run takes at most a minute.
pub struct Demonstration {
    /// Names of the bugs, as `--bug` takes them.
    pub bugs: &'static str,
    /// All other flags.
    pub flags: &'static str,
}

//! Schedules that come with Ordeal. Each is a file of this folder, and begins with a line that says what it does.
//!
//! They put faults in an order in which bugs of replication show: a fault alone rarely reaches such a state, and
//! random faults seldom come in the right order.

use std::time::Duration;

use crate::faults::View;
use records::plan::ScheduledFault;

/// Schedule that `--schedule` finds by its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Named {
    /// Name on the command line.
    pub name: &'static str,
    /// Content of the file.
    pub text: &'static str,
}

macro_rules! named {
    ($($name:literal)*) => {
        &[$(Named { name: $name, text: include_str!(concat!($name, ".toml")) }),*]
    };
}

/// All named schedules, sorted by name.
pub const NAMED: &[Named] = named![
    "amnesia"
    "corruption"
    "crash-recovery"
    "disk-trouble"
    "divergence"
    "leader-hop"
    "lost-replies"
    "odd-links"
    "reconfiguration"
    "slow-disk"
    "snapshot-churn"
    "stale-reader"
    "vote-storm"
    "wrong-clocks"
];

impl Named {
    /// Returns what the schedule does, as a clause.
    pub fn about(&self) -> &'static str {
        let first = self.text.lines().next().unwrap_or_default();
        first.trim_start_matches('#').trim()
    }

    /// Returns its faults in a run of this cluster that lasts for `time`. All times are stretched by `scale`: 1 fits
    /// databases that elect a leader within half a second.
    ///
    /// # Errors
    /// The schedule needs more nodes, or more time.
    pub fn faults(
        &self,
        view: &View,
        time: Duration,
        scale: f64,
    ) -> Result<Vec<ScheduledFault>, String> {
        super::parse(self.text, view, time, scale)
    }
}

/// Returns the schedule with this name.
pub fn find(name: &str) -> Option<&'static Named> {
    NAMED.iter().find(|schedule| schedule.name == name)
}

/// Returns the names of all schedules.
pub fn names() -> Vec<&'static str> {
    NAMED.iter().map(|schedule| schedule.name).collect()
}

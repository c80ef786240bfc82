//! The record of a fault: how the nemesis draws and injects it.

use std::ops::Deref;
use std::time::Duration;

use crate::faults::injector::{AnyInjector, Injector};
use crate::faults::{SERVICE, Setting, Settings, TARGETS, View};
use records::faults::half_working::HalfWorking;
use records::faults::{self as facts, Facts};

/// A type of fault.
///
/// The nemesis never draws overlapping faults of the same type. Faults of different types may overlap.
#[derive(Clone, Copy, Debug)]
pub struct Fault {
    /// Its facts, which the readers of a run need too.
    pub facts: &'static Facts,
    /// Whether it has several steps, and other faults would only keep it from reaching the last step.
    pub is_solitary: bool,
    /// Settings that a user can choose. The first one can be given without its name.
    pub settings: &'static [Setting],
    /// Whether a fault of links also acts on packet links, where the harness does not reassemble TCP streams.
    pub acts_on_packets: bool,
    /// Shortest time in which it does what it is for.
    pub least_time: Duration,
    /// Whether it keeps one state for each node. Two of them must not overlap in a schedule, because the heal of one
    /// would end the other.
    pub is_exclusive: bool,
    /// Whether it gives nodes a new disk, for which the run must copy their first files.
    pub replaces_disks: bool,
    /// How its harm shows. The harness needs to know which nodes are healthy under it.
    pub trace: Trace,
    /// Whether it begins only after all other faults, and may then outlast the run's time.
    pub comes_last: bool,
    /// Names of its scenarios, which are its shapes. A scenario waits for events, and ends with its last step.
    pub scenarios: &'static [&'static str],
    /// Faults and actions without which it cannot act. It is refused if `void_under` excludes one of them.
    pub includes: &'static [&'static str],
    /// Refuses settings that cannot act on a cluster, with the reason.
    pub admits: fn(&Settings, &View) -> Result<(), String>,
    /// The code that draws, injects and heals it.
    pub(crate) injector: AnyInjector,
}

impl Deref for Fault {
    type Target = Facts;

    fn deref(&self) -> &Facts {
        self.facts
    }
}

impl Fault {
    /// Returns the record of a fault with these steps and the usual values. Each fault replaces at least its facts.
    pub(super) const fn of<S: Injector>() -> Fault {
        Fault {
            facts: &facts::ACTION,
            is_solitary: false,
            settings: &[TARGETS],
            acts_on_packets: true,
            least_time: Duration::ZERO,
            is_exclusive: false,
            replaces_disks: false,
            trace: Trace::Unknown,
            comes_last: false,
            scenarios: &[],
            includes: &[],
            admits: |_, _| Ok(()),
            injector: AnyInjector::of::<S>(),
        }
    }

    /// Returns its own settings, and then those of every fault.
    pub fn all_settings(&self) -> impl Iterator<Item = &'static Setting> {
        self.settings.iter().chain([&SERVICE])
    }

    /// Returns whether the fault has this setting.
    pub fn has_setting(&self, name: &str) -> bool {
        self.all_settings().any(|setting| setting.name == name)
    }
}

/// How the harness can see which nodes a fault leaves healthy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trace {
    /// It cannot. No core counts as healthy under the fault.
    Unknown,
    /// The state of the links, processes and members shows it.
    Visible,
    /// The same, and the fault lasts long enough to measure a failover.
    Clean,
    /// The targets of the fault half work in this way.
    Impairs(HalfWorking),
}

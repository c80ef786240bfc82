//! The record of a fault: how the nemesis and the swarm draw and inject it.

use std::ops::Deref;
use std::time::Duration;

use crate::faults::injector::{AnyInjector, Injector};
use crate::faults::{SERVICE, Setting, Settings, TARGETS, Theme, View};
use records::faults::half_working::HalfWorking;
use records::faults::{self as facts, Facts};

/// A type of fault.
///
/// The nemesis never draws overlapping faults of the same type. Faults of different types may overlap.
#[derive(Clone, Copy, Debug)]
pub struct Fault {
    /// Its facts, which the readers of a run need too.
    pub facts: &'static Facts,
    /// How often the swarm draws it.
    pub swarm: Weights,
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
            swarm: Weights::USUAL,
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

/// Weights of a fault in the choices of the swarm. A weight of 0 means never.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Weights {
    /// As the first fault of an episode. That is one which often makes another node the leader, or interrupts what it
    /// does, because most bugs show only when leaders change.
    pub first: u32,
    /// As a later fault. It is higher for those that change the order of events, or the members.
    pub later: u32,
    /// As the second fault of an episode with this theme.
    pub theme: Option<(Theme, u32)>,
    /// Whether other faults would only keep it from acting, so that its episodes have none.
    pub is_solitary: bool,
    /// Value of its first setting that leaves few copies of the data. Only episodes that harm no disk may draw it.
    pub risky: Option<&'static str>,
}

impl Weights {
    /// The weights of most faults.
    pub const USUAL: Weights = Weights::new(0, 1);

    /// Returns the weights of a fault that belongs to no theme.
    pub const fn new(first: u32, later: u32) -> Weights {
        Weights {
            first,
            later,
            theme: None,
            is_solitary: false,
            risky: None,
        }
    }

    /// Puts the fault into the foreground of a theme.
    pub const fn theme(mut self, theme: Theme, weight: u32) -> Weights {
        self.theme = Some((theme, weight));
        self
    }

    /// Returns the weight in episodes with this theme.
    pub fn in_theme(self, theme: Theme) -> u32 {
        let own = self.theme.filter(|(own, _)| *own == theme);
        own.map_or(0, |(_, weight)| weight)
    }
}

//! The facts about each fault that the readers of a run need. The crate `nemesis` has the code that injects it.

pub mod damage;
pub mod half_working;
mod injected;
mod kinds;
pub mod names;
pub mod schedule;
pub mod sequence;
mod table;

use workloads::observers::Observers;

use crate::plan::{Plan, Stimulus};

pub use injected::{DamagedFile, cuts_ns, damaged_files, may_have_damaged};
pub use kinds::{Capability, Family, Hatch, Power, Reported};
pub use table::*;

/// Reason why a fault on processes had no effect.
pub const NOT_RUNNING: &str = "none of its targets was running";

/// The setting that aims a fault at one service. Every fault has it.
pub const SERVICE: &str = "service";
/// The setting that names the targets of a fault.
pub const TARGETS: &str = "targets";
/// The setting that aims a fault at one program of a node.
pub const PROGRAM: &str = "program";

/// The scenario of `link-scenario` that changes the members.
pub const NEW_MEMBERS: &str = "new-members";

/// A type of fault.
#[derive(Clone, Copy, Debug)]
pub struct Facts {
    /// Name on the command line.
    pub name: &'static str,
    /// Its description in the manual and in `ordeal list faults`.
    pub about: &'static str,
    /// The capability that the database and the machine must have.
    pub needs: Capability,
    /// Colour and pattern in the report. No two faults have the same.
    pub style: (Family, Hatch),
    /// Size of the smallest cluster in which it can act, and the reason.
    pub least_nodes: (u16, &'static str),
    /// Whether it can kill its targets, or make them end.
    pub ends_nodes: bool,
    /// Whether it takes the unsynced writes of nodes.
    pub power: Power,
    /// Whether a database can keep its promises under it. Otherwise "invalid" is often the right verdict, and lists of
    /// all faults leave it out.
    pub is_survivable: bool,
    /// Whether it damages files that a node may copy before the heal mends them.
    pub leaves_damage: bool,
    /// Whether it can take votes from nodes, which the run must give back at its end.
    pub changes_members: bool,
    /// Whether its purpose is to test the promise `serves_through`.
    pub tests_service: bool,
    /// Whether it can stop a node at a step of its disk, for which the disks must learn the kinds of steps.
    pub sets_traps: bool,
    /// The clause for an injection whose heal measured no effect.
    pub without_effect: Option<&'static str>,
    /// Words by which a log reports the error that it causes, in lower case: the name of the error and its text in glibc.
    pub errors: &'static [&'static str],
    /// Its sign in the status of a node.
    pub reported: Option<Reported>,
    /// Whether it has the setting `targets`.
    pub has_targets: bool,
    /// Whether it has the setting `shape`. Other faults record a drawn value as their shape, such as the offset of a clock.
    pub has_shapes: bool,
    /// Whether it plays scenarios, which wait for events and end with their last step.
    pub is_scenario: bool,
    /// Whether it orders the clients' operations itself, on a cluster without other load and without other faults.
    pub directs_clients: bool,
}

impl Facts {
    /// Returns true if it acts within its targets, and not on links or on the cluster.
    pub fn is_local(&self) -> bool {
        matches!(
            self.style.0,
            Family::Down | Family::Halted | Family::Clock | Family::Resource
        )
    }

    /// Returns the reason why the fault cannot act in a cluster of this size. `None` if it can.
    pub fn unsupported_reason(&self, nodes: u16) -> Option<String> {
        let (least, reason) = self.least_nodes;
        (nodes < least).then(|| reason.into())
    }

    /// Returns true if its name means a user's action.
    pub fn is_hidden(&self) -> bool {
        names::is_claimed(self.name)
    }
}

/// Returns the fault with this name, unless an action hides it.
pub fn find(name: &str) -> Option<&'static Facts> {
    let mut all = ALL.iter().copied();
    all.find(|fault| fault.name == name && !fault.is_hidden())
}

/// Returns the facts about a fault. Each name that is not in the table is that of an operator action.
pub fn of(name: &str) -> &'static Facts {
    find(name).unwrap_or(&ACTION)
}

impl Stimulus {
    /// Returns true if the run plays sequences. Its clients then work only when a step says so.
    pub fn plays_sequences(&self) -> bool {
        self.nemesis.iter().any(|name| of(name).directs_clients)
    }
}

impl Plan {
    /// Returns the clients that go on while a sequence or a scenario has stopped the workload.
    pub fn observers(&self) -> Observers {
        let mut faults = self.stimulus.nemesis.iter().map(|name| of(name));
        let may_be_quiet = faults.any(|fault| fault.directs_clients || fault.is_scenario);
        let Some(workload) = workloads::find(&self.stimulus.workload).filter(|_| may_be_quiet)
        else {
            return Observers::default();
        };

        let load = self.for_workload();
        let mut observers = Observers::of(workload, &load);
        if self.stimulus.plays_sequences() {
            observers.add_readers(load.nodes);
        }
        observers
    }

    /// Returns whether a fault of the run changes the members.
    pub fn changes_members(&self) -> bool {
        let mut faults = self.stimulus.nemesis.iter().map(|name| of(name));
        faults.any(|fault| fault.changes_members)
            || self.named_by("name").any(|name| name == NEW_MEMBERS)
    }

    /// Returns the scenarios that the plan names with this setting, and the shapes of the faults that it replays.
    pub fn named_by<'a>(&'a self, setting: &'a str) -> impl Iterator<Item = &'a str> {
        let scheduled = self.stimulus.schedule.iter();
        let specs = (self.stimulus.specs.iter()).chain(scheduled.clone().map(|fault| &fault.spec));
        let replayed = scheduled.filter_map(|fault| Some(fault.drawn.as_ref()?.shape.as_str()));

        specs
            .filter_map(move |spec| spec.text(setting))
            .chain(replayed)
    }
}

/// The faults that find the most. At the cadence `deck`, they also come beside other faults.
pub const BASIC: [&str; 4] = ["power-loss", "kill", "partition", "pause"];

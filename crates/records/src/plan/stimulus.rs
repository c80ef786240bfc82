//! The part of a plan that says what happens to the database. The swarm or the user chooses it, and a repeat remembers it.

use std::collections::BTreeMap;
use std::time::Duration;

use sandbox_types::disk::DiskModel;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::node::NodeId;
use crate::plan::client_load::ClientLoad;
use crate::plan::culprits;
use crate::plan::layout::{Layout, Service};
use crate::plan::{FaultSpec, TimeLimits};
use crate::run::calls::{self, CommandLoad};
use stdx::word::word_enum;

/// The cluster, the load and the faults of a run.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Stimulus {
    /// Seed of all random choices.
    pub seed: u64,
    /// Duration for which clients work and faults are injected.
    pub time: Duration,
    /// Number of nodes, over all services.
    pub nodes: u16,
    /// Services of a system file, in the order of their nodes. Read them with [`Stimulus::layout`].
    pub services: Vec<Service>,

    /// Name of the workload, such as `register`.
    pub workload: String,
    /// Number of clients that work at the same time.
    pub concurrency: usize,
    /// Maximum number of operations per second over all clients. 0 means no limit.
    pub rate: f64,
    /// Number of independent keys.
    pub keys: usize,
    /// Settings of the clients.
    pub load: ClientLoad,
    /// Choices among the user's own commands, without the skips of the contract. `None` if the system has none.
    pub commands: Option<CommandLoad>,

    /// Names of the faults in the given order, such as `partition` and `kill`. Empty for none.
    pub nemesis: Vec<String>,
    /// Faults with their settings. If this is empty, all faults have the default settings.
    pub specs: Vec<FaultSpec>,
    /// Faults at fixed times. If there are any, the run injects no random ones.
    pub schedule: Vec<ScheduledFault>,
    /// Name of the schedule, if it comes with Ordeal.
    pub schedule_name: Option<String>,
    /// Pace of the faults.
    pub cadence: Cadence,
    /// Time scale of the faults. Each fault, and each pause after it, lasts 0.2 to 1.6 times this.
    pub interval: Duration,
    /// Maximum number of nodes that faults may take down at a time.
    pub most_down: MaxDown,
    /// True if the user chose the faults of an aimed run, so that each must have an effect, as at other cadences.
    pub needs_each_fault: bool,

    /// Flags of the nodes that the swarm has drawn.
    pub drawn_flags: Vec<String>,
    /// Settings of the system file that the swarm has drawn, by name.
    pub drawn_settings: BTreeMap<String, String>,
    /// Names of the flags and settings that each restart of a node draws again.
    pub redrawn: Vec<String>,
    /// Limits that the swarm has fitted to the database. Those of the contract come first.
    pub fitted_limits: TimeLimits,
    /// Ways in which crashes do less harm than the contract allows.
    pub milder: MilderCrashes,
    /// Patterns of the files whose calls get their stacks. Only a run that inspects a finding has a list.
    pub traced_files: Option<Vec<String>>,

    /// True if the run saves crash states, and starts copies on them.
    pub crash_states: bool,
    /// True if nodes that end by themselves start again.
    pub restart_crashed: bool,
    /// True if the run ends as soon as a violation is certain.
    pub stop_on_violation: bool,
    /// True if a violation in the evidence of the nodes ends the run, too, before a client has seen it.
    pub stop_on_evidence: bool,
}

/// Crashes that do less harm than the contract allows. Controls have them, and episodes that avoid a known bug.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MilderCrashes {
    /// True if a kill ends only the process.
    pub kills_keep_power: bool,
    /// True if power losses take no writes, as if only the processes had died.
    pub keeps_unsynced: bool,
    /// A disk model in place of the contract's.
    pub disk_model: Option<DiskModel>,
    /// Files that become durable right before each power loss.
    pub spared: Spared,
    /// Files of which only the names do, as after a sync of their directories.
    pub spared_names: Spared,
    /// True if a power loss takes all unsynced changes, and never a part of them.
    pub never_tears: bool,
}

/// Files that power losses leave alone, by their [patterns](sandbox_types::disk::pattern).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Spared {
    /// None.
    #[default]
    Nothing,
    /// These.
    Only(Vec<String>),
    /// All others than these.
    AllBut(Vec<String>),
}

impl Spared {
    /// Returns true if the files with this pattern are spared.
    pub fn has(&self, pattern: &String) -> bool {
        match self {
            Spared::Nothing => false,
            Spared::Only(patterns) => patterns
                .iter()
                .any(|spared| culprits::covers(spared, pattern)),
            Spared::AllBut(patterns) => !patterns.contains(pattern),
        }
    }

    /// Returns these spared files, and further ones.
    #[must_use]
    pub fn and(&self, further: impl IntoIterator<Item = String>) -> Spared {
        let further = Vec::from_iter(further.into_iter().filter(|pattern| !self.has(pattern)));

        match self {
            Spared::Nothing => Spared::Only(further),
            Spared::Only(patterns) => Spared::Only([&patterns[..], &further].concat()),
            Spared::AllBut(patterns) => {
                let lost = patterns.iter().filter(|pattern| !further.contains(pattern));
                Spared::AllBut(lost.cloned().collect())
            }
        }
    }
}

impl Stimulus {
    /// Returns the services and their nodes.
    pub fn layout(&self) -> Layout {
        Layout::new(&self.services, self.nodes)
    }

    /// Sets the number of nodes of the service under test.
    pub fn resize(&mut self, size: u16) {
        let layout = self.layout().resized(size);
        self.nodes = layout.total();
        if !self.services.is_empty() {
            self.services = layout.services().into();
        }
    }

    /// Returns the faults with their settings.
    pub fn specs(&self) -> Vec<FaultSpec> {
        if self.specs.is_empty() {
            self.nemesis
                .iter()
                .map(|name| FaultSpec::plain(name))
                .collect()
        } else {
            self.specs.clone()
        }
    }

    /// Sets the faults that the run draws from.
    pub fn set_specs(&mut self, specs: Vec<FaultSpec>) {
        self.nemesis.clear();
        for spec in &specs {
            if !self.nemesis.contains(&spec.fault) {
                self.nemesis.push(spec.fault.clone());
            }
        }
        self.specs = specs;
    }

    /// Returns false if the user's commands are the only load.
    pub fn has_clients(&self) -> bool {
        self.workload != calls::WORKLOAD
    }

    /// Returns the drawn flags, and the drawn settings as `NAME=VALUE`.
    pub fn drawn(&self) -> Vec<String> {
        let settings = self
            .drawn_settings
            .iter()
            .map(|(name, value)| format!("{name}={value}"));

        self.drawn_flags.iter().cloned().chain(settings).collect()
    }

    /// Gives these drawn flags and settings their defaults. They are written as by [`Stimulus::drawn`].
    /// A name without a value is no longer drawn at restarts.
    pub fn drop_drawn(&mut self, dropped: &[String]) {
        self.redrawn.retain(|name| !dropped.contains(name));
        self.drawn_flags.retain(|flag| !dropped.contains(flag));
        self.drawn_settings
            .retain(|name, value| !dropped.contains(&format!("{name}={value}")));
    }
}

word_enum! {
    /// Pace of the faults.
    #[derive(Default)]
    pub enum Cadence {
        /// Up to two faults at a time.
        #[default]
        Classic = "classic",
        /// Up to four faults at a time, aimed at leaders, with shorter intervals by default.
        Fast = "fast",
        /// The same, and also aimed at important followers and at new leaders.
        Aimed = "aimed",
        /// Aimed faults that take turns in their given order. Tasks and basic faults also come beside the others.
        Deck = "deck",
    }
}

/// Details of one fault that the harness has chosen but not injected yet.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FaultPlan {
    /// Variant of the fault, such as `isolate-leader`, `majority` or `+60s`.
    pub shape: String,
    /// Nodes that the fault is aimed at.
    pub targets: Vec<NodeId>,
    /// Description as a clause that can follow "while": `n1 was cut off from n2 and n3`.
    pub description: String,
    /// Everything that is needed to inject the same fault again.
    pub parameters: Value,
}

/// Fault that is planned for a fixed time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ScheduledFault {
    /// Start, counted from the moment at which clients and faults start.
    pub at: Duration,
    /// Duration of the fault.
    pub lasts: Duration,
    /// Name and settings of the fault.
    #[serde(rename = "order")]
    pub spec: FaultSpec,
    /// Details from an earlier run, if this run repeats one. Otherwise `None`.
    pub drawn: Option<FaultPlan>,
}

/// Maximum number of nodes that faults may take down at a time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MaxDown {
    /// At most this many nodes, over all active faults.
    Nodes(u16),
    /// One fault alone may take down all its targets. Several together may take down fewer than
    /// half of the nodes, but always one.
    Minority,
    /// No limit.
    #[default]
    All,
}

/// Maximum number of independent keys. At the end of a run every node reads every key, so more keys
/// would take too long.
pub const MOST_KEYS: usize = 100_000;

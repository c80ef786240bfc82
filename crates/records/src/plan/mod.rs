//! Plan of a run (`plan.json`). The harness decides it and writes it before it starts anything.
//!
//! A plan has a part for each party that chooses, and a field's part decides what happens to it when the run is done again.
//!
//! | part of `Plan` | chosen by | holds, for example | when a run is done again |
//! |---|---|---|---|
//! | `target` | the user | system, variant, binary, own flags | today's |
//! | `contract` | the user | promises, `strict`, crash and disk model, skipped commands | today's; `--replay RUN` keeps the old one |
//! | `stimulus` | the swarm, or the user | seed, size, time, load, template, faults, drawn settings, an experiment's change | remembered |
//! | `origin` | Ordeal | version, labels, command, host name | new |
//!
//! The harness's `series::again` joins a stimulus with a target and a contract, for every replay and experiment. `stored.rs` here and
//! the harness's `run/repeat_command.rs` name every field, so the compiler reports a field that lacks its place in `plan.json` or its flag.

pub mod client_load;
mod contract;
mod crash_command;
mod credentials;
pub mod culprits;
pub mod fault_spec;
pub mod layout;
mod limits;
pub mod promises;
pub mod replication;
mod stimulus;
mod stored;
mod target;

use std::collections::BTreeMap;
use std::time::Duration;

use checker::Checker;
use sandbox_types::disk::DiskModel;
use serde::{Deserialize, Serialize};
use workloads::allowances::Allowances;
use workloads::lasting;
use workloads::ordered::Ordered;

use crate::plan::layout::{Layout, Service};
use crate::plan::promises::{Promises, Quorum};
use crate::plan::replication::{AckGuarantee, Replication};
use crate::run::calls::{self, CommandLoad};
use stored::StoredPlan;

pub use crate::plan::fault_spec::FaultSpec;
pub use contract::{Contract, CrashModel};
pub use crash_command::{CrashCommand, Judging};
pub use limits::TimeLimits;
pub use stimulus::{
    Cadence, FaultPlan, MOST_KEYS, MaxDown, MilderCrashes, ScheduledFault, Spared, Stimulus,
};
pub use target::Target;

/// The consistency model that demands linearizable reads of single keys, whatever the database promises.
pub const LINEARIZABLE_MODEL: &str = "strict-serializable";
/// The consistency model that demands sequentially consistent reads of single keys.
pub const SEQUENTIAL_MODEL: &str = "strong-session-serializable";

/// The usual interval between two requests for the status of a node.
const ASK_EVERY: Duration = Duration::from_millis(100);

/// Everything that determines a run. The same plan with the same seed chooses the same operations
/// and faults.
///
/// Where two parts have a say, a method such as [`Plan::limits`] returns the value that acts.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(from = "StoredPlan", into = "StoredPlan")]
pub struct Plan {
    /// The database under test.
    pub target: Target,
    /// What it must survive, and by what it is judged.
    pub contract: Contract,
    /// What happens to it.
    pub stimulus: Stimulus,
    /// Where the plan comes from.
    pub origin: Origin,
}

/// Notes about a plan that have no effect on its run. Each run gets new ones.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Origin {
    /// Version of Ordeal that made the plan.
    pub version: String,
    /// Labels of the user, by name.
    pub labels: BTreeMap<String, String>,
    /// Command that repeats this plan.
    pub command: String,
    /// Directory name of the run whose faults this run injects again. `None` if it repeats no run.
    pub repeats: Option<String>,
    /// Name of the machine, which the keys of failures leave out.
    pub host: Option<String>,
}

impl Origin {
    /// Returns the origin of a plan that is created on this machine.
    pub fn new() -> Origin {
        let machine = nix::sys::utsname::uname().ok();

        Origin {
            version: env!("CARGO_PKG_VERSION").into(),
            host: machine.and_then(|machine| machine.nodename().to_str().map(String::from)),
            ..Origin::default()
        }
    }
}

impl Plan {
    /// Returns true if the load is one call of a program, as in `ordeal crash`. The load then ends when the program does, and the
    /// program is killed when the time is up.
    pub fn runs_one_program(&self) -> bool {
        CrashCommand::of_system(&self.target.system).is_some()
    }

    /// Returns the same target and contract with another stimulus.
    #[must_use]
    pub fn with(&self, stimulus: Stimulus) -> Plan {
        Plan {
            target: self.target.clone(),
            contract: self.contract.clone(),
            stimulus,
            origin: self.origin.clone(),
        }
    }

    /// Returns the flags of every node. The user's come last, so that they win.
    pub fn node_flags(&self) -> Vec<String> {
        [&self.stimulus.drawn_flags[..], &self.target.node_flags].concat()
    }

    /// Returns the settings of the system file that the user or the swarm has chosen.
    pub fn settings(&self) -> BTreeMap<String, String> {
        let mut settings = self.stimulus.drawn_settings.clone();
        settings.extend(self.target.settings.clone());
        settings
    }

    /// Returns the flags of the nodes that have a value, and the settings, as names and values.
    pub fn values(&self) -> impl Iterator<Item = (&str, &str)> {
        let flags = self
            .stimulus
            .drawn_flags
            .iter()
            .chain(&self.target.node_flags);
        let settings = self
            .stimulus
            .drawn_settings
            .iter()
            .chain(&self.target.settings);

        flags
            .filter_map(|flag| flag.split_once('='))
            .chain(settings.map(|(name, value)| (name.as_str(), value.as_str())))
    }

    /// Returns the choices among the user's own commands, with all skips. `None` if the system has no commands.
    pub fn commands(&self) -> Option<CommandLoad> {
        let mut load = self.stimulus.commands.clone()?;
        let own = &self.contract.skipped_commands;

        load.skipped.retain(|name| !own.contains(name));
        load.skipped.splice(..0, own.iter().cloned());
        Some(load)
    }

    /// Returns the limits for an operation, the start and a failover.
    pub fn limits(&self) -> TimeLimits {
        self.contract.limits.or(self.stimulus.fitted_limits)
    }

    /// Returns the failure that SIGKILL simulates.
    pub fn crash_model(&self) -> CrashModel {
        if self.stimulus.milder.kills_keep_power {
            CrashModel::Process
        } else {
            self.contract.crash_model
        }
    }

    /// Returns the file system whose power losses the disks imitate.
    pub fn disk_model(&self) -> DiskModel {
        let milder = self.stimulus.milder.disk_model;
        milder.unwrap_or(self.contract.disk_model)
    }

    /// Moves flags and settings from the target to the stimulus, for a plan that does not say who chose them.
    pub fn mark_as_drawn(&mut self, is_drawn: impl Fn(&String) -> bool) {
        let flags = self.target.node_flags.extract_if(.., |flag| is_drawn(flag));
        self.stimulus.drawn_flags.extend(flags);

        let (drawn, own) = std::mem::take(&mut self.target.settings)
            .into_iter()
            .partition::<BTreeMap<_, _>, _>(|(name, value)| is_drawn(&format!("{name}={value}")));
        self.stimulus.drawn_settings.extend(drawn);
        self.target.settings = own;
    }

    /// Moves the limits, the skips and a mild crash model to the stimulus, for a plan that does not say whether the swarm chose them.
    pub fn mark_contract_as_drawn(&mut self) {
        self.stimulus.commands = self.commands();
        self.contract.skipped_commands.clear();
        self.stimulus.fitted_limits = self.limits();
        self.contract.limits = TimeLimits::default();
        self.stimulus.milder.kills_keep_power = self.crash_model() == CrashModel::Process;
    }

    /// Returns the services and their nodes.
    pub fn layout(&self) -> Layout {
        self.stimulus.layout()
    }

    /// Returns the time to allow for the user's last commands and checks, beside the plan.
    pub fn time_for_last_commands(&self) -> Duration {
        let has_any = self.stimulus.commands.is_some() || !self.contract.checks.is_empty();
        self.limits().command.unwrap_or(calls::TIMEOUT) * u32::from(has_any)
    }

    /// Returns false if the user's commands are the only load.
    pub fn has_clients(&self) -> bool {
        self.stimulus.has_clients()
    }

    /// Returns the settings for the workload.
    pub fn for_workload(&self) -> workloads::Load {
        workloads::Load {
            nodes: self.layout().serving(),
            keys: self.stimulus.keys,
            seed: self.stimulus.seed,
            skew: self.stimulus.load.skew,
            reads: self
                .stimulus
                .load
                .reads
                .map(|percent| f64::from(percent) / 100.0),
            values_above: if self.stimulus.load.lasting_writes {
                workloads::lasting::SHORT_VALUES
            } else {
                0
            },
            verbs: self.target.verbs.clone(),
            shape: workloads::Shape {
                length: self.stimulus.load.txn_length,
                writes_per_key: self.stimulus.load.writes_per_key,
                tables: self.stimulus.load.tables,
                keys_per_table: self.stimulus.load.keys_per_table,
            },
            open_watches: self.stimulus.load.open_watches,
        }
    }

    /// Says why the load cannot have lasting writes, nor old data. `None` if it can.
    pub fn why_no_lasting_writes(&self) -> Option<&'static str> {
        match workloads::find(&self.stimulus.workload) {
            Some(workload) => lasting::obstacle(workload, &self.for_workload()),
            None => Some("commands are the only load"),
        }
    }

    /// Returns the kind of operations that sequences can order.
    ///
    /// # Errors
    /// The load allows none. The text is the reason, as a clause.
    pub fn ordered_operations(&self) -> Result<Ordered, &'static str> {
        match workloads::find(&self.stimulus.workload) {
            Some(workload) => {
                Ordered::of(workload, &self.for_workload(), self.promised().conflicts)
            }
            None => Err("commands are the only load"),
        }
    }

    /// Adds lasting writes if the promises let any write win. A lost overwrite looks like a lost conflict then, so only
    /// writes without a rival show whether the database is durable.
    pub fn add_writes_without_rivals(&mut self) {
        self.stimulus.load.lasting_writes |=
            self.promised().conflicts.are_allowed() && self.why_no_lasting_writes().is_none();
    }

    /// Returns true if a crash of all nodes may take no acknowledged write. A single node has no failover.
    pub fn keeps_writes_through_crash(&self) -> bool {
        let may_lose = match self.promised().lost_writes {
            crate::plan::promises::When::Never => false,
            crate::plan::promises::When::AtFailover => self.stimulus.nodes > 1,
            crate::plan::promises::When::Always => true,
        };
        self.promise().keeps() && !may_lose
    }

    /// Returns the checkers of the clients' history.
    pub fn checkers(&self, allowances: &Allowances) -> Vec<Box<dyn Checker>> {
        let Some(workload) = workloads::find(&self.stimulus.workload) else {
            return Vec::new();
        };

        let terms = self.terms();
        let own = if self.promised().conflicts.are_allowed() {
            workloads::any_winner::checkers(workload, &terms, allowances)
        } else {
            workload.checkers_allowing(&terms, allowances)
        };

        if self.stimulus.load.lasting_writes {
            lasting::beside_checkers(own, workload, &terms, allowances)
        } else {
            own
        }
    }

    /// Returns the terms on which the history is judged.
    pub fn terms(&self) -> workloads::Terms {
        let contract = &self.contract;
        let model = contract.consistency_model.as_deref();
        let model = model.or(contract.documented_model.as_deref());

        workloads::Terms {
            promise: model.and_then(|model| model.parse().ok()),
            is_model_named: contract.consistency_model.is_some(),
            may_be_old: contract.reads_anywhere,
            is_shared: self.stimulus.commands.is_some(),
            scans: self.promised().scans.unwrap_or_default(),
        }
    }

    /// Returns the promises that count in this run: none with `--strict`.
    pub fn promised(&self) -> Promises {
        if self.contract.strict {
            return self.contract.promises.demands();
        }

        let mut promised = self.contract.promises.with_implied();
        if self.contract.consistency_model.as_deref() == Some(LINEARIZABLE_MODEL) {
            promised.stale_reads = promises::When::Never;
            promised.reads = promises::Reads::Linearizable;
        }
        promised
    }

    /// Returns what the check `sessions` demands. `None` with `--strict`, which demands more.
    pub fn sessions(&self) -> Option<workloads::sessions::Sessions> {
        let mut promises = self.contract.promises.clone();
        // The check of transactions tests that model itself.
        let has_single_keys = workloads::find(&self.stimulus.workload)
            .is_some_and(|workload| !workload.verbs().starts_with(&["txn"]));
        if has_single_keys && self.contract.consistency_model.as_deref() == Some(SEQUENTIAL_MODEL) {
            promises.reads = promises::Reads::Sequential;
        }

        let sessions = promises.of_sessions();
        sessions.filter(|_| !self.contract.strict)
    }

    /// Returns true if a check takes each process of the history for a session of the database.
    pub fn checks_sessions(&self) -> bool {
        let model = self.terms().promise;
        self.sessions().is_some()
            || model.is_some_and(|model| model.name().starts_with("strong-session"))
    }

    /// Returns the guarantee that an acknowledged write has in this run.
    pub fn promise(&self) -> AckGuarantee {
        AckGuarantee {
            mode: self.target.replication,
            nodes: self.layout().serving(),
            strict: self.contract.strict,
        }
    }

    /// Returns true if the database promises to serve clients while only a majority of its nodes is connected.
    pub fn serves_with_majority(&self) -> bool {
        let needs_all = |service: &Service| self.promised().of(service).serves_with == Quorum::All;
        let layout = self.layout();
        self.target.replication == Replication::Majority && !layout.services().iter().any(needs_all)
    }

    /// Returns the interval at which the harness asks each node for its status.
    pub fn status_interval(&self) -> Duration {
        // A sequence asks by itself whenever a step waits, and statuses are most of the work of a cluster without load.
        let factor = if self.stimulus.plays_sequences() {
            3
        } else {
            1
        };
        self.limits().stretched(factor * ASK_EVERY)
    }

    /// Returns true if one fault with an effect is enough. In a short episode, some faults have no time to act.
    pub fn takes_any_effect(&self) -> bool {
        self.is_aimed() && !self.stimulus.needs_each_fault
    }

    /// Returns true if the faults follow each other fast and aim at leaders.
    pub fn is_fast(&self) -> bool {
        self.stimulus.cadence != Cadence::Classic
    }

    /// Returns true if the faults also aim at important followers and at new leaders, and clients read
    /// everywhere after each heal.
    pub fn is_aimed(&self) -> bool {
        matches!(self.stimulus.cadence, Cadence::Aimed | Cadence::Deck)
    }
}

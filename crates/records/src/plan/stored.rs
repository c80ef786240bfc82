//! A plan as files have it: one flat object with the values that act in the run.
//!
//! The order of the fields is fixed, because trends compare runs by the checksum of this text.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use sandbox_types::disk::DiskModel;
use sandbox_types::links::LinkBackend;
use serde::{Deserialize, Serialize};

use crate::is_default;
use crate::plan::client_load::ClientLoad;
use crate::plan::layout::Service;
use crate::plan::promises::Promises;
use crate::plan::replication::Replication;
use crate::plan::{
    Cadence, Contract, CrashModel, FaultSpec, MaxDown, MilderCrashes, Origin, Plan, ScheduledFault,
    Spared, Stimulus, Target, TimeLimits,
};
use crate::run::calls::CommandLoad;
use crate::run::old_data::Preload;

/// The fields of `plan.json`.
#[derive(Serialize, Deserialize)]
pub(super) struct StoredPlan {
    version: String,
    system: String,
    workload: String,
    nemesis: Vec<String>,
    #[serde(default)]
    orders: Vec<FaultSpec>,
    #[serde(default, deserialize_with = "crate::migrate::schedule")]
    schedule: Vec<ScheduledFault>,
    #[serde(default, skip_serializing_if = "is_default")]
    schedule_name: Option<String>,
    #[serde(default)]
    repeats: Option<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    needs_each_fault: bool,
    #[serde(default)]
    cadence: Cadence,
    nodes: u16,
    #[serde(default, skip_serializing_if = "is_default")]
    services: Vec<Service>,
    #[serde(default, skip_serializing_if = "is_default")]
    tested: Vec<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    may_kill: Vec<String>,
    concurrency: usize,
    rate: f64,
    keys: usize,
    time: Duration,
    #[serde(default)]
    most_down: MaxDown,
    interval: Duration,
    seed: u64,
    kill_means: CrashModel,
    #[serde(default = "journaled")]
    disk_model: DiskModel,
    #[serde(default, skip_serializing_if = "is_default")]
    keeps_unsynced: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    spared: Spared,
    #[serde(default, skip_serializing_if = "is_default")]
    spared_names: Spared,
    #[serde(default, skip_serializing_if = "is_default")]
    never_tears: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    traced_files: Option<Vec<String>>,
    #[serde(default)]
    replication: Replication,
    #[serde(default)]
    strict: bool,
    #[serde(default, skip_serializing_if = "Promises::is_empty")]
    promises: Promises,
    bugs: Vec<String>,
    #[serde(default)]
    node_flags: Vec<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    settings: BTreeMap<String, String>,
    #[serde(default)]
    environment: BTreeMap<String, Option<String>>,
    #[serde(default, skip_serializing_if = "is_default")]
    compose_variables: Vec<String>,
    #[serde(default)]
    interrupted_is_unknown: bool,
    #[serde(default)]
    events: bool,
    #[serde(default)]
    stop_on_violation: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    stop_on_evidence: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    restart_crashed: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    crash_states: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    redrawn: Vec<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    upgrade_to: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "is_default")]
    binary: Option<PathBuf>,
    #[serde(default)]
    links: LinkBackend,
    #[serde(default, skip_serializing_if = "is_default")]
    labels: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "is_default")]
    host: Option<String>,
    #[serde(default)]
    load: StoredLoad,
    #[serde(default, skip_serializing_if = "is_default")]
    commands: Option<CommandLoad>,
    #[serde(default, skip_serializing_if = "is_default")]
    checks: Vec<String>,
    #[serde(default)]
    limits: TimeLimits,
    command: String,
    #[serde(default, skip_serializing_if = "is_default")]
    drawn: Drawn,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct StoredLoad {
    verbs: Vec<String>,
    open_loop: bool,
    skew: f64,
    reads: Option<u8>,
    isolation: Option<String>,
    reads_anywhere: bool,
    promise: Option<String>,
    consistency_model: Option<String>,
    value_size: usize,
    #[serde(skip_serializing_if = "is_default")]
    txn_length: Option<u32>,
    #[serde(skip_serializing_if = "is_default")]
    writes_per_key: Option<u32>,
    #[serde(skip_serializing_if = "is_default")]
    tables: Option<u32>,
    #[serde(skip_serializing_if = "is_default")]
    keys_per_table: Option<u32>,
    #[serde(skip_serializing_if = "is_default")]
    txn_pause_ms: Option<f64>,
    #[serde(skip_serializing_if = "is_default")]
    open_watches: bool,
    #[serde(skip_serializing_if = "is_default")]
    lasting_writes: bool,
    #[serde(skip_serializing_if = "is_default")]
    measures_peak: bool,
    #[serde(skip_serializing_if = "is_default")]
    preload: Option<Preload>,
}

/// The values among the other fields that the user did not choose.
#[derive(Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct Drawn {
    /// The first of `node_flags`.
    #[serde(skip_serializing_if = "is_default")]
    node_flags: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    settings: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "is_default")]
    skipped: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    limits: TimeLimits,
    /// The user's crash model, if `kill_means` replaces it.
    #[serde(skip_serializing_if = "is_default")]
    kill_means_in_place_of: Option<CrashModel>,
    /// The user's disk model, if `disk_model` replaces it.
    #[serde(skip_serializing_if = "is_default")]
    disk_model_in_place_of: Option<DiskModel>,
}

/// A plan that names no disk model has this one.
fn journaled() -> DiskModel {
    DiskModel::Journaled
}

impl From<Plan> for StoredPlan {
    fn from(plan: Plan) -> StoredPlan {
        let acting_flags = plan.node_flags();
        let acting_settings = plan.settings();
        let acting_commands = plan.commands();
        let acting_limits = plan.limits();
        let acting_crash_model = plan.crash_model();
        let acting_disk_model = plan.disk_model();

        // No pattern has `..`, so that the compiler reports a field that is not stored.
        let Target {
            system,
            binary,
            upgrade_to,
            bugs,
            replication,
            node_flags: _,
            settings: own_settings,
            tested,
            may_kill,
            verbs,
            links,
            events,
            environment,
            compose_variables,
        } = plan.target;
        let Contract {
            promises,
            strict,
            crash_model,
            disk_model,
            isolation,
            reads_anywhere,
            documented_model,
            consistency_model,
            skipped_commands,
            checks,
            limits: own_limits,
            interrupted_is_unknown,
        } = plan.contract;
        let Stimulus {
            seed,
            time,
            nodes,
            services,
            workload,
            concurrency,
            rate,
            keys,
            load,
            commands,
            nemesis,
            specs,
            schedule,
            schedule_name,
            cadence,
            interval,
            most_down,
            needs_each_fault,
            drawn_flags,
            mut drawn_settings,
            redrawn,
            fitted_limits: _,
            milder,
            traced_files,
            restart_crashed,
            crash_states,
            stop_on_violation,
            stop_on_evidence,
        } = plan.stimulus;
        let MilderCrashes {
            kills_keep_power,
            keeps_unsynced,
            disk_model: milder_disk_model,
            spared,
            spared_names,
            never_tears,
        } = milder;
        let ClientLoad {
            open_loop,
            skew,
            reads,
            value_size,
            txn_length,
            writes_per_key,
            tables,
            keys_per_table,
            txn_pause_ms,
            open_watches,
            lasting_writes,
            measures_peak,
            preload,
        } = load;
        let Origin {
            version,
            labels,
            command,
            repeats,
            host,
        } = plan.origin;

        let mut left_out = commands.map(|load| load.skipped).unwrap_or_default();
        left_out.retain(|name| !skipped_commands.contains(name));
        drawn_settings.retain(|name, _| !own_settings.contains_key(name));

        StoredPlan {
            version,
            system,
            workload,
            nemesis,
            orders: specs,
            schedule,
            schedule_name,
            repeats,
            needs_each_fault,
            cadence,
            nodes,
            services,
            tested,
            may_kill,
            concurrency,
            rate,
            keys,
            time,
            most_down,
            interval,
            seed,
            kill_means: acting_crash_model,
            disk_model: acting_disk_model,
            keeps_unsynced,
            spared,
            spared_names,
            never_tears,
            traced_files,
            replication,
            strict,
            promises,
            bugs,
            node_flags: acting_flags,
            settings: acting_settings,
            environment,
            compose_variables,
            interrupted_is_unknown,
            events,
            stop_on_violation,
            stop_on_evidence,
            restart_crashed,
            crash_states,
            redrawn,
            upgrade_to,
            binary,
            links,
            labels,
            host,
            load: StoredLoad {
                verbs,
                open_loop,
                skew,
                reads,
                isolation,
                reads_anywhere,
                promise: documented_model,
                consistency_model,
                value_size,
                txn_length,
                writes_per_key,
                tables,
                keys_per_table,
                txn_pause_ms,
                open_watches,
                lasting_writes,
                measures_peak,
                preload,
            },
            commands: acting_commands,
            checks,
            limits: acting_limits,
            command,
            drawn: Drawn {
                node_flags: drawn_flags,
                settings: drawn_settings,
                skipped: left_out,
                limits: acting_limits.without(own_limits),
                kill_means_in_place_of: kills_keep_power.then_some(crash_model),
                disk_model_in_place_of: milder_disk_model.map(|_| disk_model),
            },
        }
    }
}

impl From<StoredPlan> for Plan {
    fn from(stored: StoredPlan) -> Plan {
        let StoredPlan { drawn, load, .. } = stored;

        let own_flags = stored.node_flags.into_iter().skip(drawn.node_flags.len());
        let mut own_settings = stored.settings;
        own_settings.retain(|name, _| !drawn.settings.contains_key(name));

        let mut commands = stored.commands;
        let mut skipped_commands = Vec::new();
        if let Some(commands) = &mut commands {
            skipped_commands = std::mem::replace(&mut commands.skipped, drawn.skipped);
            skipped_commands.retain(|name| !commands.skipped.contains(name));
        }

        Plan {
            target: Target {
                system: stored.system,
                binary: stored.binary,
                upgrade_to: stored.upgrade_to,
                bugs: stored.bugs,
                replication: stored.replication,
                node_flags: own_flags.collect(),
                settings: own_settings,
                tested: stored.tested,
                may_kill: stored.may_kill,
                verbs: load.verbs,
                links: stored.links,
                events: stored.events,
                environment: stored.environment,
                compose_variables: stored.compose_variables,
            },
            contract: Contract {
                promises: stored.promises,
                strict: stored.strict,
                crash_model: drawn.kill_means_in_place_of.unwrap_or(stored.kill_means),
                disk_model: drawn.disk_model_in_place_of.unwrap_or(stored.disk_model),
                isolation: load.isolation,
                reads_anywhere: load.reads_anywhere,
                documented_model: load.promise,
                consistency_model: load.consistency_model,
                skipped_commands,
                checks: stored.checks,
                limits: stored.limits.without(drawn.limits),
                interrupted_is_unknown: stored.interrupted_is_unknown,
            },
            stimulus: Stimulus {
                seed: stored.seed,
                time: stored.time,
                nodes: stored.nodes,
                services: stored.services,
                workload: stored.workload,
                concurrency: stored.concurrency,
                rate: stored.rate,
                keys: stored.keys,
                load: ClientLoad {
                    open_loop: load.open_loop,
                    skew: load.skew,
                    reads: load.reads,
                    value_size: load.value_size,
                    txn_length: load.txn_length,
                    writes_per_key: load.writes_per_key,
                    tables: load.tables,
                    keys_per_table: load.keys_per_table,
                    txn_pause_ms: load.txn_pause_ms,
                    open_watches: load.open_watches,
                    lasting_writes: load.lasting_writes,
                    measures_peak: load.measures_peak,
                    preload: load.preload,
                },
                commands,
                nemesis: stored.nemesis,
                specs: stored.orders,
                schedule: stored.schedule,
                schedule_name: stored.schedule_name,
                cadence: stored.cadence,
                interval: stored.interval,
                most_down: stored.most_down,
                needs_each_fault: stored.needs_each_fault,
                drawn_flags: drawn.node_flags,
                drawn_settings: drawn.settings,
                redrawn: stored.redrawn,
                fitted_limits: drawn.limits,
                traced_files: stored.traced_files,
                milder: MilderCrashes {
                    kills_keep_power: drawn.kill_means_in_place_of.is_some(),
                    keeps_unsynced: stored.keeps_unsynced,
                    spared: stored.spared,
                    spared_names: stored.spared_names,
                    never_tears: stored.never_tears,
                    disk_model: drawn.disk_model_in_place_of.map(|_| stored.disk_model),
                },
                crash_states: stored.crash_states,
                restart_crashed: stored.restart_crashed,
                stop_on_violation: stored.stop_on_violation,
                stop_on_evidence: stored.stop_on_evidence,
            },
            origin: Origin {
                version: stored.version,
                labels: stored.labels,
                command: stored.command,
                repeats: stored.repeats,
                host: stored.host,
            },
        }
    }
}

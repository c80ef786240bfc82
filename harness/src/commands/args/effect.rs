//! Finds flags that have no effect in a run. A flag is refused if the report would claim an effect
//! of it. Otherwise the harness only prints a note.

use std::collections::BTreeSet;
use std::time::Duration;

use clap::ArgMatches;
use clap::parser::ValueSource;
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use sandbox::isolation::Wanted;

use crate::commands::args::plan::{named, usual_kill};
use crate::commands::args::{RunArgs, usage};
use console::counts::counted;
use console::exit::Error;
use databases::Database;
use nemesis::faults::Parse as _;
use nemesis::faults::View;
use nemesis::support;
use records::node::NodeId;
use records::plan::promises::Promises;
use records::plan::{Cadence, FaultSpec, Plan};
use stdx::word::Word as _;

/// Flags that have an effect together with `--replay`. All others follow from the
/// plan of the earlier run.
const WITH_REPLAY: &[&str] = &[
    "known",
    "replay",
    "assume-changed",
    "binary",
    "out",
    "quiet",
    "verbose",
    "json-lines",
    "live",
    "shell-on-failure",
    "pcap",
    "keep",
    "interrupted-is",
    "slo",
    "sandbox",
    "repeat",
    "env",
    "pass-env",
    "label",
    "junit",
    "github",
    "unknown-is",
    "help",
];

/// Flags that also have an effect on the replay of a finding. They change its target or its contract.
pub const WITH_FINDING: &[&str] = &[
    "system",
    "upgrade-to",
    "node-flag",
    "setting",
    "strict",
    "crash-model",
    "disk-model",
    "isolation",
    "consistency-model",
    "skip-command",
    "operation-timeout",
    "starts-within",
    "fails-over-within",
    "serves-within",
    "command-timeout",
];

/// Flags that a single run refuses unless its faults or its workload give them an effect.
const CONDITIONAL: &[&str] = &["crash-model", "disk-model", "lasting-writes"];

/// Long names, without dashes, of the flags that the user gave.
#[derive(Clone)]
pub struct Given(BTreeSet<String>);

impl Given {
    /// Reads the names from the parsed arguments of `command`.
    pub fn of(command: &clap::Command, matches: &ArgMatches) -> Given {
        let given = command.get_arguments().filter(|argument| {
            matches.value_source(argument.get_id().as_str()) == Some(ValueSource::CommandLine)
        });
        let long = given.filter_map(|argument| argument.get_long());
        Given(long.map(String::from).collect())
    }

    /// Forgets the flags that act only with certain faults or workloads, so that a run without those accepts them.
    #[must_use]
    pub fn without_conditional(mut self) -> Given {
        self.0.retain(|flag| !CONDITIONAL.contains(&flag.as_str()));
        self
    }

    /// Returns the other flags.
    #[must_use]
    pub fn without(&self, flag: &str) -> Given {
        let mut others = self.0.clone();
        others.remove(flag);
        Given(others)
    }

    /// Counts a flag as given, because a subcommand implies it.
    pub(super) fn add(&mut self, flag: &str) {
        self.0.insert(flag.into());
    }

    /// Returns whether the user gave this flag.
    pub fn has(&self, flag: &str) -> bool {
        self.0.contains(flag)
    }

    /// Returns the names of all flags that the user gave.
    pub fn names(&self) -> BTreeSet<String> {
        self.0.clone()
    }

    /// Returns true if a flag changes the target or the contract of a finding.
    pub fn changes_finding(&self) -> bool {
        WITH_FINDING.iter().any(|flag| self.has(flag))
    }

    /// Refuses flags that `--replay` would ignore.
    ///
    /// # Errors
    /// Such a flag was given: exit code 64.
    pub fn check_replay(&self, replayed: &Plan, is_finding: bool) -> Result<(), Error> {
        if let Some(flag) = self
            .0
            .iter()
            .filter(|flag| !is_finding || !WITH_FINDING.contains(&flag.as_str()))
            .find(|flag| !WITH_REPLAY.contains(&flag.as_str()))
        {
            return Err(usage(format!(
                "--{flag} has no effect with --replay, which follows the plan of the earlier run: drop it, or add it to that run's `repeat:` line"
            )));
        }
        if self.has("binary") && !replayed.target.bugs.is_empty() {
            return Err(usage(format!(
                "the run of --replay had planted bugs ({}), which --binary does not have: drop --binary",
                replayed.target.bugs.join(", ")
            )));
        }
        Ok(())
    }
}

/// Flag that has no effect in a run.
struct Idle {
    flag: &'static str,
    why: String,
    /// Whether the report would claim an effect.
    is_claimed: bool,
}

impl Idle {
    fn new(flag: &'static str, why: impl Into<String>, is_claimed: bool) -> Idle {
        Idle {
            flag,
            why: why.into(),
            is_claimed,
        }
    }
}

/// Returns a note for each flag that has no effect but is allowed. `in_all_modes` is true
/// for the command `modes`, and `is_swarm` if a swarm draws the runs.
///
/// # Errors
/// The report would claim an effect of one of the flags: exit code 64.
pub fn idle(
    given: &Given,
    args: &RunArgs,
    plan: &Plan,
    system: &dyn Database,
    (in_all_modes, is_swarm): (bool, bool),
) -> Result<Vec<String>, Error> {
    let mut found = of_system(args, plan, system, in_all_modes);
    // A drawn fault may need any of these flags.
    if is_swarm {
        let why = "a swarm always has the cadence deck";
        found.push(Idle::new("cadence", why, false));
    } else {
        found.extend(of_faults(args, plan, system));
    }
    if given.has("disk-model") {
        found.extend(of_disks(args, plan, system, is_swarm));
    }
    if !is_swarm || given.has("workload") {
        found.extend(of_workload(&plan.stimulus.workload));
        if let Some(why) = plan.why_no_lasting_writes() {
            let has_old_data = plan.stimulus.load.preload.is_some();
            found.push(Idle::new("lasting-writes", why, true));
            found.push(Idle::new("preload", why, has_old_data));
        }
    }
    let mut notes = Vec::new();
    for idle in found.into_iter().filter(|idle| given.has(idle.flag)) {
        let Idle { flag, why, .. } = &idle;
        if idle.is_claimed {
            return Err(usage(format!(
                "--{flag} does not work here: {why}; drop it"
            )));
        }
        notes.push(format!("--{flag} has no effect here: {why}"));
    }
    Ok(notes)
}

/// Returns the flags that shape operations which the workload does not have.
fn of_workload(workload: &str) -> impl Iterator<Item = Idle> {
    const WITH_STEPS: &[&str] = &["append", "wr", "phantom"];
    const WITH_TABLES: &[&str] = &["append", "wr"];

    let flags = [
        ("txn-length", WITH_STEPS),
        ("writes-per-key", WITH_STEPS),
        ("txn-pause", WITH_STEPS),
        ("tables", WITH_TABLES),
        ("keys-per-table", WITH_TABLES),
        ("open-watches", &["watch"]),
    ];
    let idle = flags
        .into_iter()
        .filter(move |(_, users)| workload != "mix" && !users.contains(&workload));
    idle.map(|(flag, users)| Idle {
        flag,
        why: format!("it needs --workload {} or mix", users.join(", ")),
        is_claimed: false,
    })
}

/// Returns the flags that have no effect with this database or this command.
fn of_system(args: &RunArgs, plan: &Plan, system: &dyn Database, in_all_modes: bool) -> Vec<Idle> {
    let name = system.name();
    let mut idle = Vec::new();
    let mut add = |flag, why: String, is_claimed| idle.push(Idle::new(flag, why, is_claimed));
    // Only databases built from this workspace can have planted bugs and record evidence
    // for the white-box check.
    if system.capabilities().white_box.is_none() {
        let why = format!("bugs can be planted in node only, not in {name}");
        add("bug", why, true);
        let why = format!("nodes of {name} write no evidence");
        add("no-events", why, true);
    }
    if args.binary.is_some() {
        let why = "bugs are planted in a build of Ordeal's own, not in --binary";
        add("bug", why.into(), true);
    }
    let model = plan
        .contract
        .consistency_model
        .as_deref()
        .unwrap_or_default();
    if !["append", "wr", "phantom", "mix"].contains(&plan.stimulus.workload.as_str())
        && ![
            records::plan::LINEARIZABLE_MODEL,
            records::plan::SEQUENTIAL_MODEL,
        ]
        .contains(&model)
    {
        let why = format!("{} has no isolation level to check", plan.stimulus.workload);
        add("consistency-model", why, false);
    }

    let others = Promises {
        serves_through: None,
        invariants: Default::default(),
        detects_damage_in: Default::default(),
        ..plan.contract.promises.clone()
    };
    if !others.is_empty() {
        if plan.promised().allow_anomalies() {
            let why = "only the whole run shows what the promises allow; --strict ignores them";
            add("stop-on-violation", why.into(), false);
        }
    } else if plan.stimulus.workload == "native-lock" {
        // --strict makes the holder of an expired lock a violation.
    } else if let [only] = &system.capabilities().replications[..] {
        let why = format!("{name} has no replication mode but {only}, which keeps its promises");
        add("strict", why, true);
    } else if !in_all_modes
        && plan
            .target
            .replication
            .keeps_what_is_acknowledged(plan.stimulus.nodes)
    {
        let (mode, nodes) = (plan.target.replication, plan.stimulus.nodes);
        let why = format!(
            "{mode} with {} keeps every acknowledged write anyway",
            counted(nodes, "node")
        );
        add("strict", why, false);
    }
    if in_all_modes {
        let why = "`ordeal modes` runs the plan in every replication mode";
        add("replication", why.into(), args.replication != "majority");
        let why = "`ordeal modes` runs the plan once in each mode";
        add("repeat", why.into(), args.repeat > 1);
    }
    idle
}

/// Returns the flags about faults that have no effect, because the run lacks such
/// faults or has a schedule.
fn of_faults(args: &RunArgs, plan: &Plan, system: &dyn Database) -> Vec<Idle> {
    let mut idle = Vec::new();
    let mut add = |flag, why: &str, is_claimed| idle.push(Idle::new(flag, why, is_claimed));
    let is_scheduled = !plan.stimulus.schedule.is_empty();
    add("episode", "only --nemesis swarm has episodes", false);
    if !plan.runs_one_program() {
        add("jobs", "only --nemesis swarm has episodes", false);
    }
    add(
        "no-crash-states",
        "only a swarm has them without a flag",
        false,
    );
    add(
        "no-coverage",
        "only swarms and campaigns measure coverage",
        false,
    );
    if is_scheduled {
        let why = "the schedule decides which faults act and when";
        add("nemesis", why, true);
        // The default value is harmless, because the report then claims nothing false. After aimed faults, clients read everywhere.
        if ![Cadence::Aimed.word(), Cadence::Deck.word()].contains(&args.cadence.as_str()) {
            add("cadence", why, args.cadence != Cadence::Classic.word());
        }
        let other = |interval: Duration| interval != Duration::from_secs(1);
        // It stretches the times of a named schedule.
        if plan.stimulus.schedule_name.is_none() {
            add("interval", why, args.interval.is_some_and(other));
        }
        add("max-down", why, true);
        add("allow-quorum-loss", why, false);
    } else if plan.stimulus.nemesis.is_empty() {
        let why = "the run has no faults";
        add("cadence", why, false);
        add("interval", why, false);
        add("max-down", why, false);
        add("allow-quorum-loss", why, false);
    } else if !plan.stimulus.specs.iter().any(takes_nodes_down) {
        let why = "no fault of this run takes nodes down";
        add("max-down", why, false);
        add("allow-quorum-loss", why, false);
    }
    if !support::kills(plan) {
        let sandbox = named("--sandbox", &args.sandbox, &Wanted::NAMED).unwrap_or_default();
        let usual = usual_kill(system, sandbox);
        let why = "it acts only on kill, handover, healthy-core, evict, scenario, link-scenario, sequence and sync-error";
        let other = args
            .crash_model
            .as_deref()
            .is_some_and(|what| what != usual.word());
        add("crash-model", why, other);
    }
    idle
}

/// Returns `--disk-model` if no disk of the harness can lose power in the run.
fn of_disks(args: &RunArgs, plan: &Plan, system: &dyn Database, is_swarm: bool) -> Option<Idle> {
    let sandbox = named("--sandbox", &args.sandbox, &Wanted::NAMED).unwrap_or_default();
    let why: String = match is_swarm {
        true => support::problem_with_disks(sandbox)?,
        false if support::disks_lose_power(plan, system) => return None,
        false => {
            "no fault of this run takes the power of a disk of the harness, as power-loss does"
                .into()
        }
    };
    let is_claimed = !plan.disk_model().is_default();
    Some(Idle::new("disk-model", why, is_claimed))
}

/// Returns whether the fault kills or stops nodes. The answer comes from four
/// random draws of the fault.
fn takes_nodes_down(spec: &FaultSpec) -> bool {
    let view = View {
        nodes: (1..=5).map(NodeId).collect(),
        leader: Some(NodeId(1)),
        primaries: vec![NodeId(1)],
        kill_is_power_loss: false,
        ..View::default()
    };
    // Ignore the settings of the fault. They change which nodes go down, but not whether any does.
    FaultSpec::plain(&spec.fault).check().is_ok_and(|settings| {
        (0..4).any(|seed| settings.plan(&view, &mut StdRng::seed_from_u64(seed)).1 > 0)
    })
}

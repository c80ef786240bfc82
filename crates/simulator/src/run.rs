//! Runs one scenario from start to verdict. After the faults, the cluster must heal, reach equal
//! states, answer reads and stay stable. Then the checks scan the disks and judge the history.
//!
//! 1. The seed picks a cluster of 1 to 5 voters and up to 2 spare nodes, its settings
//!    (`node/swarm.csv`), a workload and faults. Each seed omits about a third of the fault kinds,
//!    because one kind can mask another.
//! 2. Clients work and faults act for `--ms` simulated milliseconds. The workloads use registers,
//!    lists, counters, leases and sessions. Half of the seeds have read-only phases, in which all
//!    logs become equal and any node can be elected.
//! 3. All faults heal. With three or more voters and fixed membership, the simulator connects only
//!    a bare majority, then a different one. Each majority must elect a leader. In between, the
//!    nodes common to both lose power.
//! 4. The simulator restores the original membership. All voters must then reach the same state
//!    without new writes.
//! 5. With three or more voters, up to three failovers follow. First, if lease reads are on, the
//!    leader is partitioned while clients read from it. Second, in some seeds, the leader's disk
//!    fills or stalls. Third, the leader crashes while all delays are equal, so only randomized
//!    timeouts can prevent split votes.
//! 6. Each voter must serve a read of every key, and no term may change for one second.
//! 7. The simulator checks that every disk is recoverable, and checks the history.

use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind};

use checker::linearizable::objects::Objects;
use checker::linearizable::{Limits, Linearizable};
use checker::{Checker, History, Valid, whitebox};

use node::raft::Change;

use crate::coverage::Coverage;
use crate::drill::{depose, elect_in_step, outlive_a_disk, work_by_majorities};
use crate::injection::MILLISECOND;
use crate::process::Process;
use crate::scenario::Scenario;
use crate::workload::model;
use crate::world::{Violation, World};

/// Time in which a healed cluster must restore its first voters, in nanoseconds and in addition to
/// [`catching_up`].
const REJOINING: u64 = 60_000 * MILLISECOND;
/// Time in which all nodes of a healed cluster must become equal without new writes (V22), in
/// nanoseconds and in addition to [`catching_up`].
const CONVERGENCE: u64 = 20_000 * MILLISECOND;
/// Time in which the final reads must then end (V24), in nanoseconds.
const READS: u64 = 5_000 * MILLISECOND;
/// Time in which no term may then change (V28), in nanoseconds.
const CALM: u64 = 1_000 * MILLISECOND;

/// Result of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// The first check that failed; `None` if none did.
    pub violation: Option<Violation>,
    /// Counts of what happened in the run.
    pub coverage: Coverage,
    /// Rare situations that the white-box judge saw.
    pub sometimes: whitebox::Coverage,
    /// Hash of all events of the run, in order.
    pub hash: u64,
    /// Length of the run in simulated nanoseconds.
    pub simulated: u64,
    /// Lines of the trace; empty if the caller did not ask for it.
    pub trace: Vec<String>,
}

thread_local! {
    static PANIC: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Keeps the messages of all later panics instead of printing them. A node panics if it finds a
/// broken invariant, and the run then reports the message.
pub fn keep_panics() {
    std::panic::set_hook(Box::new(|panic| {
        PANIC.with(|kept| *kept.borrow_mut() = Some(panic.to_string()));
    }));
}

/// Runs a scenario and returns its result. With `trace`, the result contains a line for each event.
pub fn run(scenario: &Scenario, trace: bool) -> Outcome {
    let mut world = World::new(scenario.clone(), trace);
    let lived = catch_unwind(AssertUnwindSafe(|| live(&mut world)));
    if lived.is_err() {
        let said = PANIC.with(|kept| kept.borrow_mut().take());
        let said = said.unwrap_or_else(|| "of which nothing is known".to_owned());
        let said = said.split('\n').collect::<Vec<_>>().join(" ");
        world.object("V23", format!("a node panics: {said}"));
    }
    Outcome {
        violation: world.violation.clone(),
        hash: world.hash(),
        simulated: world.now,
        trace: world.take_trace(),
        sometimes: world.evidence.finish(),
        coverage: world.coverage,
    }
}

fn live(world: &mut World) {
    world.run_until(world.scenario.length);
    world.say(format_args!("all is healed"));
    world.heal_all();
    work_by_majorities(world);
    world.clients.working = false;
    rejoin(world);
    converge(world);
    depose(world);
    converge(world);
    outlive_a_disk(world);
    converge(world);
    elect_in_step(world);
    converge(world);
    world.read_finally();
    let end = world.now + READS;
    while world.violation.is_none() && !world.clients.are_idle() {
        if world.now >= end {
            world.object(
                "V24",
                "reads are not answered although nothing is wrong".to_owned(),
            );
        }
        world.run_until(world.now + 10 * MILLISECOND);
    }
    stay_calm(world);
    for id in world.scenario.swarm.ids() {
        world.scan(id);
    }
    judge(world);
}

/// Makes the first voters the only members again, step by step. Then stops the spare nodes for
/// good.
fn rejoin(world: &mut World) {
    let end = world.now + REJOINING + catching_up(world);
    while world.violation.is_none() && world.scenario.swarm.changes {
        match next_step(world) {
            None => break,
            Some(step) if world.now < end => step.into_iter().for_each(|step| world.ask_for(step)),
            Some(_) => world.object(
                "V24",
                format!("members stay as they are: {}", stands(world)),
            ),
        }
        world.run_until(world.now + 50 * MILLISECOND);
    }
    for id in world.scenario.swarm.spares.clone() {
        world.kill(id);
        world.retired.push(id);
    }
}

/// Returns the next change that leads back to the first configuration. `Some(None)` means to wait,
/// for example while there is no leader. `None` means that the first configuration is restored.
fn next_step(world: &World) -> Option<Option<Change>> {
    let Some(running) = world
        .leader()
        .and_then(|leader| world.process(leader).running.as_ref())
    else {
        return Some(None);
    };
    let now = &running.status.configured;
    let voters = &world.scenario.swarm.config.voters;
    let here = &now.configuration;
    if here.is_joint() || now.by.index > running.status.commit {
        return Some(None);
    }
    let stranger = voters.iter().find(|node| !here.is_member(**node));
    let learner = voters.iter().find(|node| here.learners().contains(node));
    let guest = here
        .members()
        .into_iter()
        .find(|node| !voters.contains(node));
    match (stranger, learner, guest) {
        (Some(node), ..) => Some(Some(Change::AddLearner {
            node: *node,
            address: None,
        })),
        (_, Some(node), _) => Some(Some(Change::Promote(*node))),
        (.., Some(node)) => Some(Some(Change::Remove(node))),
        _ => None,
    }
}

fn stands(world: &World) -> String {
    let stands = world
        .processes
        .iter()
        .map(|process| match &process.running {
            None => format!("{} is down", process.id),
            Some(running) => {
                let status = running.replica.status(0.0);
                format!(
                    "{} is {} of {} with last={} commit={} applied={} waiters={} {}",
                    status.id,
                    status.role,
                    status.term,
                    status.last_entry,
                    status.commit,
                    status.applied,
                    status.waiters,
                    running.status.configured.configuration
                )
            }
        });
    stands.collect::<Vec<_>>().join("; ")
}

fn converge(world: &mut World) {
    let end = world.now + CONVERGENCE + catching_up(world);
    while world.violation.is_none() && !is_converged(world) {
        if world.now >= end {
            world.object("V22", format!("not converged: {}", stands(world)));
        }
        world.run_until(world.now + 20 * MILLISECOND);
    }
}

/// Returns the time in nanoseconds that a node may need to fetch the whole log, one entry after the
/// other. The longest log counts, because a leader that replies before the commit can be far ahead
/// of it.
pub(crate) fn catching_up(world: &World) -> u64 {
    let swarm = &world.scenario.swarm;
    let round = 2 * swarm.latency.1 + swarm.sync.1;
    let running = world.processes.iter().filter_map(|it| it.running.as_ref());
    let last = running.map(|running| running.status.last.index.0);
    let entries = last.fold(world.oracle.committed(), u64::max);
    entries * (round * 1000 + 2 * MILLISECOND)
}

fn is_converged(world: &World) -> bool {
    let Some(leader) = world.leader() else {
        return false;
    };
    let Some(leader) = &world.process(leader).running else {
        return false;
    };
    let content = leader.replica.machine().content();
    world.clients.are_idle()
        && voters(world).all(|process| {
            process.running.as_ref().is_some_and(|running| {
                running.status.last == leader.status.last
                    && running.status.term == leader.status.term
                    && running.status.leader == Some(leader.status.id)
                    && running.replica.machine().applied() == leader.status.last.index
                    && running.replica.machine().content() == content
                    && running.replica.waiting() == 0
            })
        })
}

/// Returns the nodes that are voters at the end of the run.
fn voters(world: &World) -> impl Iterator<Item = &Process> {
    let voters = &world.scenario.swarm.config.voters;
    world
        .processes
        .iter()
        .filter(|process| voters.contains(&process.id))
}

fn stay_calm(world: &mut World) {
    if world.violation.is_some() {
        return;
    }
    let terms = |world: &World| voters(world).map(|p| p.term()).collect::<Vec<_>>();
    let before = terms(world);
    world.run_until(world.now + CALM);
    let after = terms(world);
    if before != after {
        let what = format!("terms go from {before:?} to {after:?} without a cause");
        world.object("V28", what);
    }
    // A leader may have written its clock's time to the log, which leases need. So wait until all
    // nodes are equal again.
    converge(world);
}

fn judge(world: &mut World) {
    if world.violation.is_some() {
        return;
    }
    let history = match History::new(std::mem::take(&mut world.clients.history)) {
        Ok(history) => history,
        Err(malformed) => return world.object("history", malformed.to_string()),
    };
    match world.oracle.lost(world.scenario.swarm.may_lose()) {
        Ok(lost) => world.coverage.writes_lost += lost,
        Err((check, what)) => return world.object(check, what),
    }
    if world.scenario.swarm.may_lose() && world.oracle.leadership_changed() {
        world.coverage.not_promised += 1;
        return;
    }
    let limits = Limits {
        configurations: 1024,
        steps: 300_000,
        bytes: 1 << 28,
    };
    let kind = model(world.scenario.swarm.workload);
    let verdict = match kind {
        checker::models::ModelKind::Register => Linearizable {
            limits,
            ..Linearizable::default()
        }
        .check(&history),
        _ => Objects {
            kind,
            limits,
            minimum: Default::default(),
        }
        .check(&history),
    };
    match verdict.valid {
        Valid::Yes => world.coverage.judged += 1,
        Valid::Unknown => world.coverage.undecided += 1,
        Valid::No => {
            let reported = verdict.violations.first().map(|v| v.explanation.as_str());
            let what = format!("{} {}", verdict.summary, reported.unwrap_or_default());
            world.object(
                "linearizable",
                what.split('\n').collect::<Vec<_>>().join(" "),
            );
        }
    }
}

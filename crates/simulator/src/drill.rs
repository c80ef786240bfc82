//! Tests whether a healed cluster always finds a leader: with only a majority of its nodes, and when
//! all its timers run in step.

use node::raft::{NodeId, Replication};

use crate::inflict::Handover;
use crate::injection::MILLISECOND;
use crate::rng::Rng;
use crate::run::catching_up;
use crate::world::World;

/// Number that stands for the cuts of a drill among those of the faults.
const NUMBER: usize = usize::MAX;
/// Time in which a majority must have a leader that commits (V24), in nanoseconds and in addition to
/// [`catching_up`].
const ELECTION: u64 = 20_000 * MILLISECOND;
/// Number of the longest election timeouts in which nodes whose timers run in step must elect a
/// leader (V24). Random timeouts rarely need more than one.
const ROUNDS: u32 = 20;

/// Duration of a sync on a disk that does not respond, in microseconds.
const NEVER: (u64, u64) = (1_000_000_000, 1_000_000_001);

/// Lets only a bare majority work, and then only another one. The nodes that belong to both lose
/// power in between. What the faults have left behind is still there: the nodes have not become
/// equal yet.
pub fn work_by_majorities(world: &mut World) {
    let voters = world.scenario.swarm.voters();
    // While members change, it is not clear which nodes are a majority.
    if voters.len() < 3 || world.scenario.swarm.changes {
        return;
    }
    let mut rng = Rng::new(world.scenario.seed, 8);
    let handover = Handover::draw(NUMBER, &voters, &mut rng);
    let (first, second) = (handover.first(), handover.second());
    world.begin_handover(handover);
    await_leader(world, &first);
    let longest = world.scenario.swarm.config.election_timeout.1.as_nanos() as u64;
    world.run_until(world.now + rng.below(longest));
    world.hand_over(NUMBER);
    await_leader(world, &second);
    world.network.heal(Some(NUMBER));
}

/// Waits until one of these nodes leads and has committed an entry of its term.
fn await_leader(world: &mut World, ids: &[NodeId]) {
    let end = world.now + ELECTION + catching_up(world);
    let leads = |world: &World| {
        ids.iter().any(|id| {
            let process = world.process(*id);
            process.leads()
                && process.running.as_ref().is_some_and(|running| {
                    running.replica.core().position().commit.term == running.status.term
                })
        })
    };
    while world.violation.is_none() && !leads(world) {
        if world.now >= end {
            let what = format!("{ids:?} are a majority and find no leader");
            world.object("V24", what);
        }
        world.run_until(world.now + 10 * MILLISECOND);
    }
}

/// Deposes a leader that may hold a lease, while clients go on reading from it. Nobody writes, so that any
/// other node can win an election. The leader must stop to answer in time.
pub fn depose(world: &mut World) {
    let swarm = &world.scenario.swarm;
    let (Some(leader), None) = (world.leader(), &world.violation) else {
        return;
    };
    if swarm.voters().len() < 3 || swarm.config.lease_drift_percent.is_none() {
        return;
    }
    let timeout = swarm.config.election_timeout;
    let (least, most) = (timeout.0.as_nanos() as u64, timeout.1.as_nanos() as u64);
    let voters = swarm.voters();
    let others: Vec<NodeId> = voters.into_iter().filter(|id| *id != leader).collect();
    let mut rng = Rng::new(world.scenario.seed, 9);
    if rng.chance(50) {
        // Another node is cut off until it wants to lead. It then reaches all others first.
        let back = rng.one_of(&others);
        world.part(NUMBER, &[back], &[&others[..], &[leader]].concat());
        world.run_until(world.now + most);
        world.network.heal(Some(NUMBER));
        world.part(NUMBER, &[back], &[leader]);
        world.armed_for_vote.push((NUMBER, back, Some(0)));
    } else {
        // The leader hears late that the others have heard it.
        world.answer_late(NUMBER, rng.between(least, 2 * least));
        world.run_until(world.now + 2 * most);
        world.silence_leader(NUMBER, 0);
    }
    let end = world.now + 2 * most;
    while world.violation.is_none() && world.now < end {
        world.read_at(leader);
        world.run_until(world.now + least / 20);
    }
    world.armed_for_vote.clear();
    world.network.heal(Some(NUMBER));
}

/// Breaks the leader's disk while clients write: it fills up, or syncs no longer end. Other nodes must
/// take over, so that clients get answers.
pub fn outlive_a_disk(world: &mut World) {
    let (Some(leader), None) = (world.leader(), &world.violation) else {
        return;
    };
    let mut rng = Rng::new(world.scenario.seed, 10);
    let fills_up = rng.chance(50);
    let swarm = &world.scenario.swarm;
    // With this mode, clients wait for every disk, also for the broken one.
    let all = swarm.config.replication == Replication::Sync;
    // Busy clients cost much time, so only some seeds do this.
    if swarm.voters().len() < 3 || all || !rng.chance(25) {
        return;
    }
    match fills_up {
        true => world.process(leader).disk.set_space(Some(0)),
        false => world.process_mut(leader).slow = Some(NEVER),
    }
    world.begin_all();
    let timeout = world.scenario.swarm.config.election_timeout.1.as_nanos() as u64;
    let lull = world.scenario.swarm.lull * MILLISECOND;
    for _ in 0..if fills_up { 4 } else { 1 } {
        world.run_until(world.now + 3 * timeout);
        let before = world.coverage.writes_acknowledged;
        let end = world.now + lull + u64::from(ROUNDS) * timeout;
        while world.violation.is_none() && world.coverage.writes_acknowledged == before {
            if world.now >= end {
                let what = format!("{leader}'s disk is broken, and no node takes over");
                world.object("V24", what);
            }
            world.run_until(world.now + 10 * MILLISECOND);
        }
    }
    world.clients.working = false;
    world.crash(leader);
    let process = world.process_mut(leader);
    process.disk.set_space(None);
    process.slow = None;
    world.restart(leader);
}

/// Stops the leader while the other nodes are in step: all clocks, messages and disks take equally
/// long. The others must still elect a leader, which only their random timeouts make possible.
pub fn elect_in_step(world: &mut World) {
    let leader = world.leader();
    let (Some(leader), None) = (leader, &world.violation) else {
        return;
    };
    if world.scenario.swarm.voters().len() < 3 {
        return;
    }
    world.keep_step(true);
    let timeout = world.scenario.swarm.config.election_timeout;
    world.run_until(world.now + timeout.0.as_nanos() as u64);
    world.crash(leader);
    world.retired.push(leader);
    let end = world.now + (timeout.1 * ROUNDS).as_nanos() as u64;
    while world.violation.is_none() && world.leader().is_none() {
        if world.now >= end {
            let what = format!("{leader} is gone, and {ROUNDS} election timeouts bring no leader");
            world.object("V24", what);
        }
        world.run_until(world.now + MILLISECOND);
    }
    world.keep_step(false);
    world.retired.retain(|id| *id != leader);
    world.restart(leader);
}

//! Injects the faults of a scenario. Each fault draws its details from its own random numbers, and
//! its effects are undone when it ends.

use node::events::Event as Reported;
use node::raft::{Change, Membership, NodeId};

use crate::disk::Failing;
use crate::injection::{Injection, Kind, MILLISECOND};
use crate::network::{Link, Rule};
use crate::rng::Rng;
use crate::world::{Event, World};

/// Groups of message kinds that one fault disturbs together, as their numbers on the wire.
const FAMILIES: &[&[u8]] = &[
    &[2, 3],
    &[4],
    &[5],
    &[4, 5],
    &[6],
    &[7],
    &[6, 7],
    &[8],
    &[9],
    &[10, 11],
    &[12],
    &[13],
    &[14],
    &[15],
    &[14, 15],
    &[16],
];

/// Fault that lets two bare majorities work, one after the other.
#[derive(Debug)]
pub struct Handover {
    /// Number of the fault.
    number: usize,
    /// Nodes that only the first majority has.
    gone: Vec<NodeId>,
    /// Nodes that belong to both majorities.
    shared: Vec<NodeId>,
    /// Nodes that only the second majority has.
    later: Vec<NodeId>,
    /// Message kinds of the shared nodes that end the first half early, as a bit set.
    kinds: u32,
}

impl Handover {
    /// Draws two majorities that share as few nodes as possible. The second half begins when
    /// [`World::hand_over`] is called.
    pub fn draw(number: usize, ids: &[NodeId], rng: &mut Rng) -> Handover {
        let mut ids = ids.to_vec();
        for place in (1..ids.len()).rev() {
            ids.swap(place, rng.below(place as u64 + 1) as usize);
        }
        let majority = ids.len() / 2 + 1;
        let later = ids.split_off(majority);
        let gone = ids.split_off(majority - later.len());
        Handover {
            number,
            gone,
            shared: ids,
            later,
            kinds: 0,
        }
    }

    /// Returns the nodes of the first majority.
    pub fn first(&self) -> Vec<NodeId> {
        [&self.gone[..], &self.shared].concat()
    }

    /// Returns the nodes of the second majority.
    pub fn second(&self) -> Vec<NodeId> {
        [&self.shared[..], &self.later].concat()
    }
}

/// Minimum and maximum duration of a sync on a disk that is slow for a while, in microseconds.
const SLOW: &[(u64, u64)] = &[(5_000, 30_000), (20_000, 120_000), (200_000, 900_000)];

/// All message kinds.
const ANY: u32 = u32::MAX;

fn bits(kinds: &[u8]) -> u32 {
    kinds.iter().fold(0, |all, kind| all | 1 << kind)
}

impl World {
    /// Injects a fault, by its position in the scenario's list.
    pub fn inject(&mut self, place: usize) {
        if !self.faults {
            return;
        }
        let injection = self.scenario.injections[place].clone();
        let mut rng = Rng::new(injection.seed, 3);
        let ids = self.ids(|_| true);
        let victim = match (self.leader(), rng.chance(60)) {
            // Faults that hit the leader find the most bugs.
            (Some(leader), true) => leader,
            _ => rng.one_of(&ids),
        };
        if self.is_traced() {
            let ms = injection.length / MILLISECOND;
            self.say(format_args!(
                "fault {}: {:?} at {victim} for {ms} ms",
                injection.number, injection.kind
            ));
        }
        self.note(7, injection.number as u64);
        self.inflict(&injection, victim, &ids, &mut rng);
        // Trouble seldom comes alone: a machine that fails in one way often has a slow disk, too.
        if rng.chance(25) {
            self.process_mut(victim).slow = Some(rng.one_of(SLOW));
            self.slowed.push((injection.number, victim));
        }
        self.after(injection.length, Event::Heal(place));
    }

    fn inflict(&mut self, injection: &Injection, victim: NodeId, ids: &[NodeId], rng: &mut Rng) {
        let number = injection.number;
        let now = self.now;
        let others: Vec<NodeId> = ids.iter().copied().filter(|id| *id != victim).collect();
        match injection.kind {
            Kind::Isolate => self.network.cut(number, between(&[victim], &others)),
            Kind::Halves => {
                let (some, rest) = split(ids, rng);
                self.network.cut(number, between(&some, &rest));
            }
            Kind::OneWay => {
                let mut links = between(&[victim], &others);
                links.retain(|_| rng.chance(45));
                self.network.cut(number, links);
            }
            Kind::Bridge => {
                let (some, rest) = split(&others, rng);
                self.network.cut(number, between(&some, &rest));
            }
            Kind::LeaderPlusOne => {
                if let Some(spared) = others.get(rng.below(others.len().max(1) as u64) as usize) {
                    let cut: Vec<NodeId> = others.iter().copied().filter(|n| n != spared).collect();
                    self.network.cut(number, between(&[victim, *spared], &cut));
                }
            }
            Kind::Hold => {
                let mut links = between(&[victim], &others);
                links.retain(|_| rng.chance(60));
                self.network.hold(number, links);
            }
            Kind::ByKind => {
                let rule = Rule {
                    kinds: bits(FAMILIES[rng.below(FAMILIES.len() as u64) as usize]),
                    percent: rng.one_of(&[30, 100, 100]),
                    loss: rng.one_of(&[0, 0, 30, 100]),
                    twice: rng.one_of(&[0, 50]),
                    late: (5_000, rng.one_of(&[6_000, 50_000, 450_000])),
                };
                self.network.rule(number, rule);
            }
            Kind::Noise => {
                let rule = Rule {
                    kinds: ANY,
                    percent: rng.one_of(&[5, 20, 50]),
                    loss: rng.one_of(&[0, 50, 100]),
                    twice: rng.one_of(&[0, 30]),
                    late: (0, rng.one_of(&[1_000, 20_000, 200_000])),
                };
                self.network.rule(number, rule);
            }
            Kind::PowerLoss => self.crash_for(victim, injection.length / rng.one_of(&[1, 4, 20])),
            Kind::PowerLossInWrite => {
                let operations = rng.between(1, 14);
                self.process(victim).disk.die_after(operations);
            }
            Kind::PowerLossOnWord => {
                let kinds = bits(FAMILIES[rng.below(FAMILIES.len() as u64) as usize]);
                self.armed.push((number, kinds));
            }
            Kind::Blackout => {
                for id in ids {
                    let length = injection.length / rng.one_of(&[2, 4, 20]);
                    self.crash_for(*id, length);
                }
            }
            Kind::Kill => {
                self.kill(victim);
                self.coverage.kills += 1;
                self.after(injection.length / 4, Event::Restart(victim));
            }
            Kind::Stop => self.stop(victim, injection.length),
            Kind::Pause => self.pause(victim, injection.length),
            Kind::SlowDisk => {
                self.process_mut(victim).slow = Some(rng.one_of(SLOW));
                self.slowed.push((number, victim));
            }
            Kind::FullDisk => {
                let space = rng.one_of(&[0, 100, 1000, 5000]);
                self.process(victim).disk.set_space(Some(space));
            }
            Kind::DiskError => {
                let failing = [
                    Failing::Write,
                    Failing::SyncAndForget,
                    Failing::SyncAndPretend,
                ];
                let failing = rng.one_of(&failing);
                self.process(victim).disk.set_failing(Some(failing));
            }
            Kind::BitFlip => self.flip(victim, rng),
            Kind::ClockRate => self.change_clock(victim, rng),
            Kind::ClockJump => {
                // Leases tolerate clocks with a wrong rate, but not clocks that jump.
                if self.scenario.swarm.clocks_may_jump() {
                    self.coverage.clock_faults += 1;
                    let by = rng.between(1, 1000) * MILLISECOND;
                    self.process_mut(victim).clock.jump(now, by);
                    let by_ms = (by / MILLISECOND) as i64;
                    if self.process(victim).is_up() {
                        self.tell(victim, || Reported::ClockStep { by_ms });
                    }
                    self.turn_soon(victim);
                }
            }
            Kind::Transfer => {
                let to = rng.chance(50).then(|| rng.one_of(ids));
                let time = self.process(victim).clock.at(now);
                if let Some(running) = &mut self.process_mut(victim).running {
                    running.replica.transfer(time, to, Box::new(|_| {}));
                    self.turn_soon(victim);
                }
            }
            Kind::Snapshot => {
                if let Some(running) = &mut self.process_mut(victim).running {
                    running.replica.snapshot(Box::new(|_| {}));
                    self.turn_soon(victim);
                }
            }
            Kind::NewLeader => self.armed_for_leader.push((number, injection.length)),
            Kind::LateAnswers => {
                let longest = self.scenario.swarm.config.election_timeout.0.as_nanos() as u64;
                self.answer_late(number, longest * rng.between(30, 200) / 100);
                self.halfway_later(injection);
            }
            Kind::OldLeader => {
                if let Some(back) = others.get(rng.below(others.len().max(1) as u64) as usize) {
                    let rest: Vec<NodeId> = ids.iter().copied().filter(|n| n != back).collect();
                    self.network.cut(number, between(&[*back], &rest));
                    self.armed_for_vote.push((number, *back, None));
                    self.halfway_later(injection);
                }
            }
            Kind::Handover => {
                let mut handover = Handover::draw(number, ids, rng);
                if rng.chance(50) {
                    handover.kinds = bits(FAMILIES[rng.below(FAMILIES.len() as u64) as usize]);
                }
                self.begin_handover(handover);
                self.halfway_later(injection);
            }
            Kind::Asleep => {
                self.network.cut(number, between(&[victim], &others));
                self.pause(victim, injection.length * rng.between(30, 95) / 100);
            }
            Kind::LostDisk => self.lose_disk(victim),
            Kind::ClockSet => {
                self.coverage.clock_faults += 1;
                let by_ms = rng.between(1_000, 86_400_000) as i64;
                let by_ms = if rng.chance(50) { by_ms } else { -by_ms };
                self.process_mut(victim).clock.set_wall(by_ms);
                if self.process(victim).is_up() && !self.process(victim).is_stranger() {
                    self.tell(victim, || Reported::ClockStep { by_ms });
                }
            }
            Kind::Membership => self.change(ids, rng),
            Kind::VoteStorm => self.storm(victim, &others, rng, number),
        }
    }

    /// Cuts off `victim`, mostly the leader, and delays votes. If clocks may jump, the election
    /// timers of several other nodes end at almost the same time.
    fn storm(&mut self, victim: NodeId, others: &[NodeId], rng: &mut Rng, number: usize) {
        self.network.cut(number, between(&[victim], others));
        let late = Rule {
            kinds: bits(&[4, 5]),
            percent: 60,
            loss: 0,
            twice: 30,
            late: (5_000, rng.one_of(&[20_000, 450_000])),
        };
        self.network.rule(number, late);
        if self.scenario.swarm.clocks_may_jump() {
            let now = self.now;
            let by = self.scenario.swarm.config.election_timeout.1.as_nanos() as u64;
            for id in others {
                if rng.chance(70) {
                    self.coverage.clock_faults += 1;
                    let little = rng.below(4 * MILLISECOND);
                    self.process_mut(*id).clock.jump(now, by + little);
                    self.turn_soon(*id);
                }
            }
        }
    }

    /// Cuts all links between two groups of nodes.
    pub fn part(&mut self, number: usize, some: &[NodeId], others: &[NodeId]) {
        let others: Vec<NodeId> = others
            .iter()
            .copied()
            .filter(|id| !some.contains(id))
            .collect();
        self.network.cut(number, between(some, &others));
    }

    /// Delays all replies to leaders, by at most `longest` nanoseconds and mostly much.
    pub fn answer_late(&mut self, number: usize, longest: u64) {
        let rule = Rule {
            kinds: bits(&[7, 9]),
            percent: 100,
            loss: 0,
            twice: 0,
            late: (longest / 2000, longest / 1000),
        };
        self.network.rule(number, rule);
    }

    fn pause(&mut self, id: NodeId, length: u64) {
        self.coverage.pauses += 1;
        let until = self.now + length;
        let process = self.process_mut(id);
        process.paused_until = process.paused_until.max(until);
    }

    /// Cuts off all nodes except the first majority of a handover.
    pub fn begin_handover(&mut self, handover: Handover) {
        let links = between(&handover.later, &handover.first());
        self.network.cut(handover.number, links);
        self.handovers.push(handover);
    }

    /// Lets the second majority of a handover work. The nodes that belong to both lose power.
    pub fn hand_over(&mut self, number: usize) {
        let Some(place) = self.handovers.iter().position(|it| it.number == number) else {
            return;
        };
        let handover = self.handovers.remove(place);
        self.network.heal(Some(number));
        let links = between(&handover.gone, &handover.second());
        self.network.cut(number, links);
        self.release();
        for id in handover.shared {
            let length = self.rng.between(1, 40) * MILLISECOND;
            self.crash_for(id, length);
        }
    }

    /// Asks the leader for a random change of members. The leader refuses many of them.
    fn change(&mut self, ids: &[NodeId], rng: &mut Rng) {
        if !self.scenario.swarm.changes {
            return;
        }
        let node = rng.one_of(ids);
        let change = match rng.below(8) {
            0 | 1 => Change::AddLearner {
                node,
                address: None,
            },
            2 | 3 => Change::Promote(node),
            4 => Change::Demote(node),
            5 => Change::Remove(node),
            _ if self.scenario.swarm.config.membership == Membership::Single => {
                Change::Promote(node)
            }
            _ => Change::Replace(ids.iter().copied().filter(|_| rng.chance(60)).collect()),
        };
        self.ask_for(change);
        // A second operator does not wait until the first change is complete.
        if rng.chance(30) {
            self.change(ids, rng);
        }
    }

    /// Asks the leader for a change of members.
    pub fn ask_for(&mut self, change: Change) {
        let Some(leader) = self.leader() else { return };
        let now = self.now;
        if self.is_traced() {
            self.say(format_args!("{leader} is asked for {change:?}"));
        }
        let process = self.process_mut(leader);
        let time = process.clock.at(now);
        if process.paused_until <= now
            && let Some(running) = &mut process.running
        {
            running.replica.change(time, change, Box::new(|_| {}));
            self.turn_soon(leader);
        }
    }

    fn halfway_later(&mut self, injection: &Injection) {
        self.later(injection.number, injection.length / 2, Event::Halfway);
    }

    /// Starts the second half of a fault that has two.
    pub fn halfway(&mut self, place: usize) {
        if !self.faults {
            return;
        }
        let injection = self.scenario.injections[place].clone();
        match injection.kind {
            Kind::LateAnswers => self.silence_leader(injection.number, injection.length),
            Kind::Handover => self.hand_over(injection.number),
            Kind::OldLeader => {
                self.network.heal(Some(injection.number));
                self.release();
                let leader = self.leader();
                let ours = |(number, ..): &&mut (usize, NodeId, _)| *number == injection.number;
                if let Some((_, back, length)) = self.armed_for_vote.iter_mut().find(ours) {
                    *length = Some(injection.length);
                    // It reaches all others first, so the leader cannot calm it.
                    let leader: Vec<NodeId> = leader.into_iter().filter(|id| id != back).collect();
                    self.network
                        .cut(injection.number, between(&[*back], &leader));
                }
            }
            _ => {}
        }
    }

    /// Loses all that the present leader says. It still hears the others until one of them asks for
    /// votes. The cut then lasts for `length` nanoseconds.
    pub fn silence_leader(&mut self, number: usize, length: u64) {
        let Some(leader) = self.leader() else { return };
        let others = self.ids(|process| process.id != leader);
        let links = others.iter().map(|other| (leader, *other)).collect();
        self.network.cut(number, links);
        let armed = others.into_iter().map(|id| (number, id, Some(length)));
        self.armed_for_vote.extend(armed);
    }

    /// Cuts the present leader off from all other nodes.
    fn cut_leader(&mut self, number: usize) {
        if let Some(leader) = self.leader() {
            let others = self.ids(|process| process.id != leader);
            self.network.cut(number, between(&[leader], &others));
        }
    }

    fn crash_for(&mut self, id: NodeId, length: u64) {
        self.crash(id);
        self.after(length, Event::Restart(id));
    }

    fn stop(&mut self, id: NodeId, length: u64) {
        let now = self.now;
        let process = self.process_mut(id);
        let time = process.clock.at(now);
        let boot = process.boot;
        if let Some(running) = &mut process.running {
            running.replica.on_stop(time);
            self.coverage.kills += 1;
            self.turn(id);
            self.after((length / 4).min(500 * MILLISECOND), Event::Kill(id, boot));
            self.after(length / 2, Event::Restart(id));
        }
    }

    /// Cuts a node's power, flips a bit on its disk and starts it again. A majority of the disks
    /// always stays undamaged.
    fn flip(&mut self, id: NodeId, rng: &mut Rng) {
        // While members change, it is not clear which nodes are a minority.
        if self.scenario.swarm.changes {
            return;
        }
        let damaged = self.ids(|process| process.flipped.is_some());
        if (damaged.len() + 1) * 2 >= self.processes.len() || damaged.contains(&id) {
            return;
        }
        self.crash(id);
        if self.process(id).is_up() || self.process(id).boot == 0 {
            return;
        }
        let process = self.process_mut(id);
        process.flipped = process.disk.flip(rng);
        if let Some((name, at, _)) = process.flipped.clone() {
            self.coverage.bits_flipped += 1;
            self.say(format_args!("{id}'s disk flips a bit in {name} at {at}"));
        }
        self.after(10 * MILLISECOND, Event::Restart(id));
    }

    fn change_clock(&mut self, id: NodeId, rng: &mut Rng) {
        let drift = self.scenario.swarm.clock_drift_ppm;
        let rate = 1_000_000 - drift + rng.below(2 * drift + 1);
        let now = self.now;
        self.coverage.clock_faults += u64::from(drift > 0);
        self.process_mut(id).clock.set_rate(now, Some(rate));
        // The node set its alarm by the old rate, so it must set a new one.
        self.turn_soon(id);
    }

    /// Schedules an event of the fault with this number. A drill has a number that no fault has, and ends by itself.
    fn later(&mut self, number: usize, delay: u64, event: fn(usize) -> Event) {
        let mut injections = self.scenario.injections.iter();
        if let Some(place) = injections.position(|injection| injection.number == number) {
            self.after(delay, event(place));
        }
    }

    /// Triggers the faults that wait until a node sends a message of this kind.
    pub fn spoken(&mut self, from: NodeId, kind: u8) {
        const VOTE: u8 = 4;
        let asked = |(_, node, length): &(usize, NodeId, Option<u64>)| {
            *node == from && kind == VOTE && length.is_some()
        };
        if let Some(position) = self.armed_for_vote.iter().position(asked)
            && let (number, _, Some(length)) = self.armed_for_vote[position]
        {
            self.armed_for_vote.retain(|(other, ..)| *other != number);
            // From now on, the answers are for the next leader.
            self.network.end_rule(number);
            self.cut_leader(number);
            self.later(number, length, Event::Heal);
        }
        let handover = (self.handovers.iter())
            .find(|it| it.kinds >> kind & 1 == 1 && it.shared.contains(&from));
        if let Some(number) = handover.map(|it| it.number) {
            return self.hand_over(number);
        }
        let armed = self
            .armed
            .iter()
            .position(|(_, kinds)| kinds >> kind & 1 == 1);
        if let Some(position) = armed {
            self.armed.remove(position);
            let length = self.rng.between(5, 200) * MILLISECOND;
            self.crash_for(from, length);
        }
    }

    /// Cuts off a new leader if a fault waits for one, and ends all other network faults. The
    /// leader's first entry then reaches no other node. So logs end in entries of several terms,
    /// and any of them may be the longest.
    pub fn new_leader(&mut self, id: NodeId) {
        if let Some((number, length)) = self.armed_for_leader.pop() {
            self.network.heal(None);
            let others: Vec<NodeId> = self.ids(|process| process.id != id);
            self.network.cut(number, between(&[id], &others));
            self.later(number, length, Event::Heal);
            self.release();
        }
    }

    /// Ends a fault and undoes its effects.
    pub fn heal(&mut self, place: usize) {
        let injection = self.scenario.injections[place].clone();
        self.note(8, injection.number as u64);
        self.network.heal(Some(injection.number));
        self.release();
        self.armed_for_vote
            .retain(|(number, ..)| *number != injection.number);
        let over = |(number, _): &mut (usize, NodeId)| *number == injection.number;
        for (_, id) in self.slowed.extract_if(.., over).collect::<Vec<_>>() {
            self.process_mut(id).slow = self.scenario.swarm.slow_disk(id);
        }
        let now = self.now;
        match injection.kind {
            Kind::PowerLossOnWord => self.armed.retain(|(number, _)| *number != injection.number),
            Kind::Handover => self.handovers.retain(|it| it.number != injection.number),
            Kind::LostDisk => {
                for id in self.ids(|process| process.is_stranger()) {
                    self.return_disk(id);
                }
            }
            Kind::FullDisk => self.processes.iter().for_each(|p| p.disk.set_space(None)),
            Kind::ClockRate => {
                for process in &mut self.processes {
                    process.clock.set_rate(now, None);
                }
                for id in self.ids(|process| process.is_up()) {
                    self.turn_soon(id);
                }
            }
            _ => {}
        }
    }

    /// Delivers the held messages of all links that are no longer held.
    pub fn release(&mut self) {
        for (link, boot, message) in std::mem::take(&mut self.held) {
            match self.network.is_held(link) {
                true => self.held.push((link, boot, message)),
                false => self.after(1000, Event::Deliver(link, boot, message)),
            }
        }
    }

    /// Ends all faults, repairs all disks and starts all nodes.
    pub fn heal_all(&mut self) {
        self.faults = false;
        self.armed.clear();
        self.armed_for_leader.clear();
        self.armed_for_vote.clear();
        self.handovers.clear();
        self.slowed.clear();
        self.network.heal(None);
        self.release();
        let now = self.now;
        for id in self.ids(|_| true) {
            let process = self.process_mut(id);
            process.paused_until = process.paused_until.min(now);
            process.slow = None;
            process.disk.set_space(None);
            process.disk.set_failing(None);
            if process.is_up() {
                process.disk.revive();
            }
            process.clock.set_rate(now, None);
            if let Some((name, at, bits)) = process.flipped.take() {
                // Undo the damage, as a restore from a backup would.
                process.disk.flip_at(&name, at, bits);
            }
            self.return_disk(id);
            self.turn(id);
            self.restart(id);
        }
    }

    /// Lets all clocks, messages and disks take equally long, or lets them differ again.
    pub fn keep_step(&mut self, in_step: bool) {
        let now = self.now;
        self.network.in_step = in_step;
        for id in self.ids(|_| true) {
            let clock = &mut self.process_mut(id).clock;
            clock.set_rate(now, in_step.then_some(1_000_000));
            self.turn(id);
        }
    }
}

/// Returns all links between two groups, in both directions.
fn between(some: &[NodeId], others: &[NodeId]) -> Vec<Link> {
    let pairs = some
        .iter()
        .flat_map(|a| others.iter().map(move |b| (*a, *b)));
    pairs.flat_map(|(a, b)| [(a, b), (b, a)]).collect()
}

fn split(ids: &[NodeId], rng: &mut Rng) -> (Vec<NodeId>, Vec<NodeId>) {
    ids.iter().partition(|_| rng.chance(50))
}

//! The grammars of sequences.
//!
//! Most published bugs of replication need one node whose state has become stale, and then a majority that depends on
//! that node. A write in between often repairs the state, so many sequences have none there.

use records::faults::sequence::{Control, Event, Form, Links, Means, Role, Roles, Step};

use super::Generated;
use super::draft::{A, Absence, Draft, Happening};
use crate::faults::prelude::*;

/// The usual ways to be absent. A node that is cut off goes on working with its stale state.
const ABSENCES: [(Absence, u32); 5] = [
    (Absence::Isolated, 12),
    (Absence::OneWay, 3),
    (Absence::OneLink, 1),
    (Absence::Crashed, 3),
    (Absence::Paused, 1),
];
/// The ways after which the other nodes must serve.
const CLEAN_ABSENCES: [(Absence, u32); 2] = [(Absence::Isolated, 3), (Absence::Crashed, 1)];
/// The ways for a node that the others should miss at once.
const SUDDEN_ABSENCES: [(Absence, u32); 2] = [(Absence::Disconnected, 1), (Absence::Crashed, 1)];

/// Events at the majority.
const AT_MAJORITY: [(Happening, u32); 4] = [
    (Happening::Writes, 4),
    (Happening::Task, 4),
    (Happening::Transfer, 1),
    (Happening::Restart, 2),
];
/// Events at a leader that does not know yet that it is cut off. They leave work that never finishes.
const AT_OLD_LEADER: [(Happening, u32); 3] = [
    (Happening::Writes, 6),
    (Happening::Task, 1),
    (Happening::Transfer, 2),
];

/// The steps of a protocol that a fault can interrupt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Situation {
    /// A node that lags returns, and the majority needs it at once.
    Rejoin,
    /// The nodes elect a successor for an absent leader.
    Failover,
    /// A node that lags returns to a working majority.
    CatchUp,
    /// A follower that misses the leader starts an election, while the leader still has a majority.
    Challenge,
    /// One of the events, on a whole cluster.
    Of(Happening),
}

const SITUATIONS: [(Situation, u32); 9] = [
    (Situation::Rejoin, 6),
    (Situation::Failover, 6),
    (Situation::CatchUp, 3),
    (Situation::Challenge, 2),
    (Situation::Of(Happening::Transfer), 2),
    (Situation::Of(Happening::MemberChange), 1),
    (Situation::Of(Happening::Writes), 1),
    (Situation::Of(Happening::Task), 1),
    (Situation::Of(Happening::Restart), 1),
];

/// The faults with which a sequence hits one end of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Hit {
    /// That end stays absent.
    Absence,
    /// That end restarts, or loses its connections for a moment. Then the other end is absent.
    Swap,
}

impl Draft<'_> {
    /// Picks a step of the protocol for the form [`Form::Message`].
    pub(super) fn pick_situation(mut self) -> Situation {
        let mut situations = SITUATIONS.to_vec();
        situations.retain(|(situation, _)| match situation {
            Situation::Of(happening) => {
                self.can(*happening) && !self.is_silent(&format!("{situation:?}"))
            }
            Situation::Challenge => !self.is_silent(&format!("{situation:?}")),
            Situation::Rejoin | Situation::Failover | Situation::CatchUp => true,
        });
        self.pick(&situations)
    }

    pub(super) fn of_form(mut self, form: Form, situation: Situation) -> Generated {
        match form {
            Form::Absence | Form::Grid | Form::Given => self.absences(0),
            Form::Members => self.absences(8),
            Form::Message => self.interruption(situation),
            Form::Random => self.walk(),
        }

        let changes_members = self.steps.iter().any(super::super::changes_members);
        if form == Form::Members && !changes_members && self.can(Happening::MemberChange) {
            self.change_members(self.leader);
        }
        self.finish(form)
    }

    /// One minority after another is absent. `members` is the weight of changes of members among the events.
    fn absences(&mut self, members: u32) {
        let mut at_majority = AT_MAJORITY.to_vec();
        let mut at_old_leader = AT_OLD_LEADER.to_vec();
        if members > 0 {
            at_majority.push((Happening::MemberChange, members));
            at_old_leader.push((Happening::MemberChange, members));
        }

        let before = if members > 0 { 0.5 } else { 0.15 };
        while self.steps.len() < 3 && self.chance(before) {
            self.happen(self.leader, &at_majority);
        }

        let rounds = self.pick(&[(1, 1), (2, 6), (3, 2)]);
        for round in 1..=rounds {
            let leader = self.leader;
            let hits_leader = self.chance(if round == 1 { 0.55 } else { 0.7 });
            let first = if hits_leader { leader } else { self.follower() };
            let victims = self.minority_with(first);
            let absence = self.absence(&ABSENCES);
            self.take_away(victims, absence);

            let isolates_first_leader = first == A && hits_leader && absence == Absence::Isolated;
            let is_complete = if isolates_first_leader && members > 0 && self.chance(0.5) {
                self.let_minority_act_alone()
            } else if hits_leader && !matches!(absence, Absence::Crashed | Absence::Paused) {
                let events = self.pick(&[(0, 1), (1, 3), (2, 1)]);
                for _ in 0..if round == 1 { events } else { events / 2 } {
                    self.happen(leader, &at_old_leader);
                }
                self.disturb_old_leader(leader, absence, round < rounds)
            } else {
                false
            };
            if is_complete {
                return;
            }

            if round > 1 && round == rounds {
                return self.let_majority_work();
            }
            if hits_leader || round > 1 {
                self.wait_for(Event::Leader);
            }
            for _ in 0..self.pick(&[(1, 3), (2, 3), (3, 1)]) {
                self.happen(self.leader, &at_majority);
            }
            if round < rounds && self.chance(0.4) {
                self.let_return();
            }
        }
    }

    /// Lets the first leader try to go on without the majority. Returns true if the sequence ends with these steps.
    fn let_minority_act_alone(&mut self) -> bool {
        self.remove_other_side();

        // A task may store the change of members, although the change will be rolled back. A restart shows that.
        if self.chance(0.5) {
            self.run_task(A);
            self.maybe_restart_absent(A);
        }

        let is_complete = self.chance(0.5);
        if is_complete {
            self.wait_for(Event::Service);
        }
        is_complete
    }

    /// May pause or restart a leader that is absent but running. Returns true if the sequence ends with these steps.
    fn disturb_old_leader(&mut self, leader: Role, absence: Absence, has_next_round: bool) -> bool {
        if absence == Absence::Isolated && self.repertoire.may_pause && self.chance(0.15) {
            self.pause_until_replaced(leader);

            // The reads after the last step are a test by themselves, and short sequences come first.
            return self.chance(0.5);
        }

        if has_next_round && self.chance(0.5) {
            self.maybe_restart_absent(leader);
        }
        false
    }

    /// Pauses a leader that is cut off, until its successor serves. A leader that is only paused hears of its successor as
    /// soon as it resumes, so it rarely answers a request in its old role.
    fn pause_until_replaced(&mut self, leader: Role) {
        self.steps
            .push(Step::Process(Control::Pause, leader.into()));
        self.wait_for(Event::Service);

        // By now, the role `leader` stands for the successor.
        let paused = if leader == Role::Leader {
            Roles::All
        } else {
            leader.into()
        };
        self.steps.push(Step::Process(Control::Resume, paused));
    }

    /// Lets the absent nodes return for a while, so that they take over a part of the majority's state.
    fn let_return(&mut self) {
        let named = self.absent().first().copied();
        let named = named.filter(|role| *role != Role::Leader);
        self.bring_back();

        // The next fault may interrupt the catch-up.
        let has_missed_writes = self
            .steps
            .iter()
            .any(|step| matches!(step, Step::Write { .. }));
        match named {
            Some(node) if has_missed_writes && self.chance(0.3) => {
                return self.wait_for_message("Return", self.leader, node);
            }
            _ if self.chance(0.2) => return self.wait(0.0..0.5),
            _ => {}
        }
        self.wait_for(Event::CatchUp);

        // A restart shows what the node has stored, and leadership shows what it believes.
        match named {
            Some(node) if self.can(Happening::Restart) && self.chance(0.3) => {
                self.restart(node.into());
            }
            Some(node) if self.can(Happening::Transfer) && self.chance(0.2) => {
                self.transfer(self.leader, node);
            }
            _ => {}
        }
    }

    /// Ends a sequence with the question whether the last majority works.
    pub(super) fn let_majority_work(&mut self) {
        let event = self.pick(&[(Event::Service, 3), (Event::Leader, 1)]);
        self.wait_for(event);
    }

    /// A fault hits one end of a message within a step of the protocol.
    fn interruption(&mut self, situation: Situation) {
        // Some bugs need an unusual log. These events leave the leader in place.
        if self.chance(0.2) {
            self.happen(A, &[(Happening::Writes, 1), (Happening::Task, 2)]);
        }

        let ends = self.provoke(situation);
        let name = format!("{situation:?}");
        if situation == Situation::Challenge && self.chance(0.7) {
            return self.interrupt_by_cutting_off_leader(&name, ends);
        }
        let remaining = self.interrupt(&name, ends);

        // The node that was absent returns into the next election, and a fault can interrupt that election too.
        let has_returned = matches!(situation, Situation::Failover | Situation::Rejoin);
        if has_returned && self.chance(0.25) {
            let others = [self.absent(), &[remaining]].concat();
            let partner = self.node_beside(&others);
            if !others.contains(&partner) {
                self.interrupt("Aftermath", [remaining, partner]);
            }
        }
        self.let_majority_work();
    }

    /// Waits for a message between two followers, and cuts off the leader. If their election succeeds, the cluster has two
    /// leaders, long before a timeout could have ended the role of the first.
    fn interrupt_by_cutting_off_leader(&mut self, situation: &str, [first, second]: [Role; 2]) {
        self.wait_for_message(situation, first, second);
        self.take_away(vec![A], Absence::Isolated);
        self.wait_for(Event::Service);
    }

    /// Waits for a message between two nodes, and makes one of them absent. Returns the other node.
    fn interrupt(&mut self, situation: &str, [first, second]: [Role; 2]) -> Role {
        self.wait_for_message(situation, first, second);
        let [end, other_end] = self.pick(&[([first, second], 1), ([second, first], 1)]);

        match self.pick(&[(Hit::Absence, 1), (Hit::Swap, 1)]) {
            Hit::Absence => {
                let victims = self.minority_with(end);
                let absence = self.absence(&ABSENCES);
                self.take_away(victims, absence);
                other_end
            }
            Hit::Swap => {
                if self.can(Happening::Restart) && self.chance(0.6) {
                    self.steps.push(Step::Process(Control::Restart, end.into()));
                } else {
                    let means = self.means();
                    self.steps
                        .push(Step::Block(means, Links::Around(end.into())));
                    self.wait(0.05..1.5);
                }

                // The block above must end, so this absence is one of links too.
                let victims = self.minority_with(other_end);
                self.take_away(victims, Absence::Isolated);
                end
            }
        }
    }

    /// Begins a step of the protocol. Returns two nodes that talk to each other in it.
    pub(super) fn provoke(&mut self, situation: Situation) -> [Role; 2] {
        match situation {
            Situation::Rejoin => {
                let laggard = self.let_fall_behind(false);
                let partner = self.follower();
                let victims = self.minority_with(partner);
                let absence = self.absence(&SUDDEN_ABSENCES);
                self.take_away(victims, absence);
                [A, laggard]
            }
            Situation::CatchUp => {
                let was_leader = self.chance(0.4);
                let laggard = self.let_fall_behind(was_leader);
                if self.chance(0.6) {
                    self.run_task(self.leader);
                }
                self.bring_back();
                [self.leader, laggard]
            }
            Situation::Failover => {
                self.lose_leader();
                let first = self.node_beside(&[A]);
                [first, self.node_beside(&[A, first])]
            }
            Situation::Challenge => {
                let challenger = self.follower();
                self.separate_from_leader(challenger);
                [challenger, self.follower()]
            }
            Situation::Of(Happening::Writes) => {
                self.write(A);
                [A, self.follower()]
            }
            Situation::Of(Happening::Task) => {
                self.run_task(A);
                [A, self.follower()]
            }
            Situation::Of(Happening::Transfer) => {
                let target = self.follower();
                self.transfer(A, target);
                [self.node_beside(&[target]), target]
            }
            Situation::Of(Happening::MemberChange) => [A, self.change_members(A)],
            Situation::Of(Happening::Restart) => {
                let node = self.follower();
                self.steps
                    .push(Step::Process(Control::Restart, node.into()));
                [A, node]
            }
        }
    }

    /// Makes the first leader absent, often with writes that no other node has.
    fn lose_leader(&mut self) {
        let victims = self.minority_with(A);
        let absence = self.absence(&CLEAN_ABSENCES);
        self.take_away(victims, absence);

        if absence == Absence::Isolated && self.chance(0.7) {
            self.write(A);
            self.maybe_restart_absent(A);
        }
    }

    /// A node that restarts while it is cut off keeps its stale data, but loses its role and its unsent messages. The
    /// replies to those messages would otherwise update the node as soon as it returns.
    fn maybe_restart_absent(&mut self, node: Role) {
        if node == Role::Leader || !self.can(Happening::Restart) || !self.chance(0.5) {
            return;
        }

        // Without a reset, the kernel goes on sending for a process that has ended.
        let mut newest_first = self.steps.iter_mut().rev();
        let block = newest_first.find(|step| matches!(step, Step::Block(..)));
        if let Some(Step::Block(means, Links::Around(_))) = block {
            *means = Means::Reset;
        }
        self.steps
            .push(Step::Process(Control::Restart, node.into()));
    }

    /// Makes a node miss writes. Returns that node, which is still absent.
    fn let_fall_behind(&mut self, is_leader: bool) -> Role {
        let laggard = if is_leader {
            self.lose_leader();
            self.wait_for(Event::Leader);
            A
        } else {
            let follower = self.follower();
            let victims = self.minority_with(follower);
            let absence = self.absence(&SUDDEN_ABSENCES);
            self.take_away(victims, absence);
            follower
        };

        self.write(self.leader);
        laggard
    }

    /// Any faults and events, in any order, at any nodes.
    fn walk(&mut self) {
        let mut happenings = AT_MAJORITY.to_vec();
        happenings.push((Happening::MemberChange, 1));

        let mut absences = ABSENCES.to_vec();
        absences.push((Absence::Staged, 2));

        let length = self.rng.random_range(3..=9);
        let mut has_fault = false;
        while self.steps.len() < length || !has_fault {
            let any_node = self.node_beside(&[]);
            let node = self.pick(&[(self.leader, 1), (any_node, 1)]);

            match self.rng.random_range(0..10) {
                0..3 if !self.absent().contains(&node) => {
                    let absence = self.absence(&absences);
                    self.take_away(vec![node], absence);
                    self.release_in_stages();
                    has_fault = true;
                }
                3 => self.bring_back(),
                4 if has_fault => self.wait(0.0..2.0),
                5 if has_fault => self.let_majority_work(),
                // A whole cluster must accept each request, and a follower may refuse it.
                _ if !has_fault => self.happen(self.leader, &happenings),
                _ => self.happen(node, &happenings),
            }
        }
    }
}

//! A sequence while it is generated, and the small pieces from which the forms build it.

use std::ops::Range;

use cluster::deployment::actions::{On, SET_VOTERS, TRANSFER_LEADER};
use cluster::health::behaviour::Behaviour;
use records::faults::sequence::{
    Control, Event, Form, Letter, Links, Means, Role, Roles, Sequence, Step,
};

use super::{Generated, Repertoire, Task};
use crate::faults::prelude::*;

/// The first leader.
pub(super) const A: Role = Role::Named(Letter::A);

/// Highest number of a message. An election alone can take half of that.
const LAST_MESSAGE: u32 = 12;
/// Share of the waits for a later message than a situation is known to have. Such a wait is often in vain.
const FURTHER: f64 = 0.06;
/// Numbers of writes in a burst. One log is then longer than another by more than a few entries.
pub(super) const BURST: Range<u32> = 4..13;
/// Numbers of writes in a flood. It fills the windows of replication, and makes a database take a snapshot by itself.
pub(super) const FLOOD: Range<u32> = 30..130;

/// The ways in which nodes can be absent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Absence {
    Isolated,
    /// They are isolated by resets, so the other nodes notice that at once.
    Disconnected,
    /// They can only send, or only receive.
    OneWay,
    /// One link of one of them is blocked.
    OneLink,
    /// The links of one of them begin to hold their messages one after another, and release them in another order.
    Staged,
    Crashed,
    Paused,
}

/// The events between faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Happening {
    Writes,
    Task,
    Transfer,
    MemberChange,
    Restart,
}

/// The steps so far, and the state that the cluster probably has after them.
pub(super) struct Draft<'a> {
    pub(super) repertoire: &'a Repertoire,
    earlier: &'a Behaviour,
    pub(super) rng: &'a mut StdRng,
    pub(super) steps: Vec<Step>,
    pub(super) situation: Option<String>,
    /// [`A`] until another node may lead.
    pub(super) leader: Role,
    /// True if this sequence may crash nodes.
    may_crash: bool,
    /// Number of the letters in use.
    letters: u8,
    absent: Option<(Vec<Role>, Absence)>,
    /// The links of a staged absence that still hold their messages.
    held: Vec<Links>,
}

impl<'a> Draft<'a> {
    pub(super) fn new(
        repertoire: &'a Repertoire,
        earlier: &'a Behaviour,
        rng: &'a mut StdRng,
    ) -> Draft<'a> {
        Draft {
            may_crash: rng.random_bool(repertoire.crashes.share()),
            repertoire,
            earlier,
            rng,
            steps: Vec::new(),
            situation: None,
            leader: A,
            letters: 1,
            absent: None,
            held: Vec::new(),
        }
    }

    pub(super) fn finish(self, form: Form) -> Generated {
        Generated {
            sequence: Sequence { steps: self.steps },
            form,
            situation: self.situation,
        }
    }

    pub(super) fn chance(&mut self, probability: f64) -> bool {
        self.rng.random_bool(probability)
    }

    pub(super) fn pick<T: Copy>(&mut self, choices: &[(T, u32)]) -> T {
        weighted(choices, self.rng)
    }

    pub(super) fn absent(&self) -> &[Role] {
        self.absent.as_ref().map_or(&[], |(roles, _)| roles)
    }

    /// Picks a node that is none of `others`, if there is one.
    pub(super) fn node_beside(&mut self, others: &[Role]) -> Role {
        // A new letter goes to a follower. A letter in use may belong to the leader by now.
        let has_new_letter = self.letters < self.repertoire.nodes;
        let mut used = Vec::from_iter((0..self.letters).map(|letter| Role::Named(Letter(letter))));
        used.retain(|role| !others.contains(role));

        if has_new_letter && (used.is_empty() || self.chance(0.6)) {
            self.letters += 1;
            return Role::Named(Letter(self.letters - 1));
        }
        used.choose(self.rng).copied().unwrap_or(A)
    }

    /// Returns all nodes that are none of `others`.
    pub(super) fn nodes_beside(&mut self, others: &[Role]) -> Vec<Role> {
        self.letters = self.repertoire.nodes;
        let all = (0..self.letters).map(|letter| Role::Named(Letter(letter)));
        all.filter(|role| !others.contains(role)).collect()
    }

    /// Picks a node that probably follows, and is not absent.
    pub(super) fn follower(&mut self) -> Role {
        let others = [self.absent(), &[self.leader]].concat();
        self.node_beside(&others)
    }

    /// Picks a node other than the leader. It may be absent.
    pub(super) fn other_node(&mut self) -> Role {
        self.node_beside(&[self.leader])
    }

    /// Returns a minority with this node. Only the largest one makes the majority depend on each remaining node.
    pub(super) fn minority_with(&mut self, first: Role) -> Vec<Role> {
        let largest = usize::from(self.repertoire.nodes - 1) / 2;
        let size = if self.chance(0.8) { largest } else { 1 };

        let mut minority = vec![first];
        while minority.len() < size {
            let others = [&minority, self.absent(), &[self.leader]].concat();
            let next = self.node_beside(&others);
            if minority.contains(&next) {
                break;
            }
            minority.push(next);
        }
        minority
    }

    /// Picks one of the ways that the database allows.
    pub(super) fn absence(&mut self, ways: &[(Absence, u32)]) -> Absence {
        let mut ways = ways.to_vec();
        ways.retain(|(way, _)| match way {
            Absence::Crashed => self.may_crash,
            Absence::Paused => self.repertoire.may_pause,
            _ => true,
        });
        self.pick(&ways)
    }

    /// Makes these nodes absent in place of those that are absent now.
    pub(super) fn take_away(&mut self, victims: Vec<Role>, absence: Absence) {
        let roles = Roles::These(victims.clone());
        let step = match absence {
            Absence::Isolated => Step::Block(self.means(), Links::Around(roles)),
            Absence::Disconnected => Step::Block(Means::Reset, Links::Around(roles)),
            Absence::OneWay => {
                // A reset would end both directions of a connection.
                let means = self.pick(&[(Means::Cut, 2), (Means::Hold, 1)]);
                let direction = self.pick(&[(Links::From as fn(_) -> _, 1), (Links::To, 1)]);
                Step::Block(means, direction(roles))
            }
            Absence::OneLink => match self.node_beside(&victims) {
                peer if victims.contains(&peer) => Step::Block(self.means(), Links::Around(roles)),
                peer => Step::Block(self.means(), Links::Between(victims[0], peer)),
            },
            // The role `leader` may stand for another node at each stage.
            Absence::Staged if victims[0] == Role::Leader => {
                Step::Block(Means::Hold, Links::Around(roles))
            }
            Absence::Staged => return self.hold_in_stages(victims[0]),
            Absence::Crashed => Step::Process(Control::Crash, roles),
            Absence::Paused => Step::Process(Control::Pause, roles),
        };
        self.take_away_by(step, victims, absence);
    }

    /// Does the same with this step.
    pub(super) fn take_away_by(&mut self, step: Step, victims: Vec<Role>, absence: Absence) {
        // The absent nodes must not come back first, or the old majority would repair them. But a step for all nodes
        // would undo the new fault.
        let comeback = self.comeback();
        match (&step, comeback) {
            (Step::Block(..), Some(Step::Heal)) | (_, None) => self.steps.push(step),
            (Step::Process(..), Some(comeback @ Step::Process(_, Roles::All))) => {
                self.steps.extend([comeback, step]);
            }
            (_, Some(comeback)) => self.steps.extend([step, comeback]),
        }

        if victims.contains(&self.leader) {
            self.leader = Role::Leader;
        }
        self.absent = Some((victims, absence));
    }

    /// Holds two or more of the links between a node and two other nodes, one link after another.
    fn hold_in_stages(&mut self, node: Role) {
        let first = self.node_beside(&[node]);
        let second = self.node_beside(&[node, first]);
        let mut held = Vec::new();
        for peer in [first, second] {
            held.extend([Links::OneWay(node, peer), Links::OneWay(peer, node)]);
        }
        held.shuffle(self.rng);
        held.truncate(self.rng.random_range(2..=held.len()));

        self.take_away_by(
            Step::Block(Means::Hold, held[0].clone()),
            vec![node],
            Absence::Staged,
        );
        for links in &held[1..] {
            self.pass_stage();
            self.steps.push(Step::AlsoBlock(Means::Hold, links.clone()));
        }
        self.held = held;
    }

    /// Releases the links of a staged absence one after another, except for the last link.
    pub(super) fn release_in_stages(&mut self) {
        let mut held = std::mem::take(&mut self.held);
        held.shuffle(self.rng);

        for links in held.into_iter().skip(1) {
            self.steps.push(Step::Release(links));
            self.pass_stage();
        }
    }

    /// Lets messages pile up or arrive between two stages.
    fn pass_stage(&mut self) {
        if self.chance(0.5) {
            self.wait(0.0..0.5);
        } else {
            self.steps.push(Step::Write {
                count: 1,
                node: self.leader,
            });
        }
    }

    /// Blocks the link between a follower and the leader of a whole cluster.
    pub(super) fn separate_from_leader(&mut self, follower: Role) {
        let step = Step::Block(self.means(), Links::Between(self.leader, follower));
        self.steps.push(step);
        self.absent = Some((vec![follower], Absence::OneLink));
    }

    pub(super) fn means(&mut self) -> Means {
        self.pick(&[(Means::Cut, 4), (Means::Reset, 3), (Means::Hold, 3)])
    }

    /// Lets the absent nodes come back.
    pub(super) fn bring_back(&mut self) {
        self.release_in_stages();
        let comeback = self.comeback();
        self.steps.extend(comeback);
    }

    /// Returns the step with which the absent nodes come back, and forgets them.
    fn comeback(&mut self) -> Option<Step> {
        let (roles, absence) = self.absent.take()?;
        self.held.clear();

        // A node that was the leader at its fault has no name any more.
        let roles = if roles.contains(&Role::Leader) {
            Roles::All
        } else {
            Roles::These(roles)
        };
        Some(match absence {
            Absence::Crashed => Step::Process(Control::Start, roles),
            Absence::Paused => Step::Process(Control::Resume, roles),
            _ => Step::Heal,
        })
    }

    pub(super) fn wait_for(&mut self, event: Event) {
        if self.steps.last() != Some(&Step::Wait(event)) {
            self.steps.push(Step::Wait(event));
        }
    }

    /// Waits for a random time within this range of failovers.
    pub(super) fn wait(&mut self, failovers: Range<f64>) {
        let time = self
            .repertoire
            .failover
            .mul_f64(self.rng.random_range(failovers));
        let millis = time.as_millis().clamp(1, 60_000) as u64;
        self.wait_for(Event::Time(Duration::from_millis(millis)));
    }

    /// Returns true if a situation has never had a message, like an action that concerns only one node.
    pub(super) fn is_silent(&self, situation: &str) -> bool {
        let most = ["forth", "back"].map(|direction| {
            self.earlier
                .most_messages(&format!("{situation} {direction}"))
        });
        most == [Some(0); 2]
    }

    /// Waits for a message between two nodes, in either direction. `situation` names the step of the protocol.
    pub(super) fn wait_for_message(&mut self, situation: &str, first: Role, second: Role) {
        let (from, to, direction) = if self.chance(0.5) {
            (first, second, "forth")
        } else {
            (second, first, "back")
        };
        let situation = format!("{situation} {direction}");

        // A wait in vain counts all messages of the situation, so a slow database needs only one such wait to learn them.
        let known = self.earlier.most_messages(&situation);
        let numbers = match known.map(|most| most.clamp(1, LAST_MESSAGE - 1)) {
            None => 1..=LAST_MESSAGE,
            Some(most) if self.chance(FURTHER) => most + 1..=LAST_MESSAGE,
            Some(most) => 1..=most,
        };

        // The known number is the highest so far, and many plays of the situation have fewer messages.
        let number = self.rng.random_range(numbers.clone());
        let number = number.min(self.rng.random_range(numbers));

        self.situation = Some(situation);
        self.wait_for(Event::Message { number, from, to });
    }

    /// Adds one of the events that the database allows. Writes and requests go to `leader`.
    pub(super) fn happen(&mut self, leader: Role, happenings: &[(Happening, u32)]) {
        let mut happenings = happenings.to_vec();
        happenings.retain(|(happening, _)| self.can(*happening));
        if happenings.is_empty() {
            return;
        }

        match self.pick(&happenings) {
            Happening::Writes => self.write(leader),
            Happening::Task => self.run_task(leader),
            Happening::Transfer => {
                let target = self.node_beside(&[leader]);
                self.transfer(leader, target);
            }
            Happening::MemberChange => {
                self.change_members(leader);
            }
            Happening::Restart => {
                let nodes = self.place(leader, On::Any);
                self.restart(nodes);
            }
        }
    }

    pub(super) fn can(&self, happening: Happening) -> bool {
        match happening {
            Happening::Writes => true,
            Happening::Task => !self.repertoire.tasks.is_empty(),
            Happening::Transfer => self.repertoire.can_transfer,
            Happening::MemberChange => self.repertoire.changes_members(),
            Happening::Restart => self.may_crash,
        }
    }

    pub(super) fn write(&mut self, node: Role) {
        let burst = self.rng.random_range(BURST);
        let flood = self.rng.random_range(FLOOD);

        // A node that is cut off answers no write, so it cannot get more writes than it has clients.
        let floods = u32::from(node == self.leader && !self.absent().contains(&node));
        let count = self.pick(&[(1, 8), (burst, 8), (flood, floods)]);
        self.steps.push(Step::Write { count, node });
    }

    pub(super) fn run_task(&mut self, leader: Role) {
        if let Some(task) = self.repertoire.tasks.choose(self.rng) {
            self.run_this_task(task, leader);
        }
    }

    pub(super) fn run_this_task(&mut self, task: &Task, leader: Role) {
        let nodes = self.place(leader, task.on);
        let targets = task.has_target.then(|| self.other_node().into());
        self.run(&task.name, nodes, targets);
    }

    /// Picks the nodes for a step that has this restriction.
    fn place(&mut self, leader: Role, on: On) -> Roles {
        let places = [(On::Leader, 2), (On::Follower, 1), (On::All, 2)];
        let on = if on == On::Any {
            self.pick(&places)
        } else {
            on
        };

        match on {
            On::Leader | On::Any => leader.into(),
            On::Follower => self.follower().into(),
            On::All => Roles::All,
        }
    }

    pub(super) fn transfer(&mut self, leader: Role, target: Role) {
        self.run(TRANSFER_LEADER, leader.into(), Some(target.into()));
        if leader == self.leader && !self.absent().contains(&target) {
            self.leader = Role::Leader;
        } else if leader == self.leader {
            // This handover cannot finish, and the next fault would hide a leader that never gives it up.
            self.wait_for(Event::Service);
        }
    }

    /// Asks a leader to take the vote of some nodes. Returns a node that the change concerns.
    pub(super) fn change_members(&mut self, leader: Role) -> Role {
        let other = self.node_beside(&[leader]);
        let Some(&action) = self.repertoire.member_changes.choose(self.rng) else {
            return other;
        };

        let concerns_leader = self.chance(0.25);
        let targets = match (action == SET_VOTERS, concerns_leader) {
            (false, false) => vec![other],
            (false, true) => vec![leader],
            (true, false) if self.chance(0.5) => vec![leader],
            (true, false) => vec![leader, other],
            (true, true) => vec![other],
        };
        self.run(action, leader.into(), Some(Roles::These(targets)));

        if concerns_leader && leader == self.leader {
            self.leader = Role::Leader;
        }
        other
    }

    /// Asks the first leader, which is cut off, to take the votes of all nodes on the other side. An operator does that
    /// after mistaking those nodes for dead. The write afterwards shows whether the minority now acts alone.
    pub(super) fn remove_other_side(&mut self) {
        let Some(&action) = self.repertoire.member_changes.choose(self.rng) else {
            return;
        };

        let mut named = self.absent().to_vec();
        if action == SET_VOTERS {
            self.run(action, A.into(), Some(Roles::These(named)));
        } else {
            while named.len() < self.repertoire.nodes.into() {
                let other = self.node_beside(&named);
                self.run(action, A.into(), Some(other.into()));
                named.push(other);
            }
        }
        self.steps.push(Step::Write { count: 1, node: A });
    }

    fn run(&mut self, action: &str, nodes: Roles, targets: Option<Roles>) {
        self.steps.push(Step::Run {
            action: action.into(),
            nodes,
            targets,
        });
    }

    /// Restarts nodes, and waits for a leader if the leader is among them.
    pub(super) fn restart(&mut self, nodes: Roles) {
        let hits_leader = nodes == Roles::All || nodes.listed().contains(&self.leader);
        self.steps.push(Step::Process(Control::Restart, nodes));

        if hits_leader {
            self.leader = Role::Leader;
            self.wait_for(Event::Leader);
        }
    }
}

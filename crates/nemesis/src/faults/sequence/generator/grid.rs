//! The form `grid`: a flat product of a situation, a victim and a means. Every further ingredient is a fair coin flip.
//!
//! A bug often needs three to five ordinary ingredients at once. Weights would make most of those combinations rare.

use cluster::deployment::actions::{On, TRANSFER_LEADER};
use console::closest::no_such;
use records::faults::sequence::{Control, Event, Form, Links, Means, Role, Roles, Step};
use records::plan::FaultSpec;
use records::plan::fault_spec::Chosen;
use workloads::lease::TTLS_MS;

use super::draft::{A, Absence, BURST, Draft, FLOOD, Happening};
use super::forms::Situation;
use super::{Crashes, Generated, Repertoire, Task};
use crate::faults::prelude::*;

/// The settings that choose among the cells.
pub(crate) const SITUATION: &str = "situation";
pub(crate) const VICTIM: &str = "victim";
pub(crate) const MEANS: &str = "means";

/// The ways for the second absence. Links, pauses and crashes get a third each.
const SECOND_ABSENCES: [(Absence, u32); 4] = [
    (Absence::Isolated, 2),
    (Absence::OneWay, 1),
    (Absence::Paused, 3),
    (Absence::Crashed, 3),
];

word_enum! {
    /// The values of the setting `victim`.
    pub enum Victim {
        /// The leader. In an election, that is the winner.
        Leader = "leader",
        /// A follower that has no special part in the situation.
        Follower = "follower",
        /// The node that catches up, or that an action is about.
        Concerned = "concerned",
        /// All nodes at once.
        All = "all",
    }
}

word_enum! {
    /// The values of the setting `means`. The kinds of cuts share one value, so that they do not crowd out the other faults.
    pub enum Blow {
        /// The victim's messages are lost, in both directions or in one, or its connections are reset.
        Cut = "cut",
        /// The victim's messages arrive late.
        Hold = "hold",
        /// The victim stops running.
        Pause = "pause",
        /// The victim is killed.
        Crash = "crash",
        /// The victim hands over its leadership, or gets the leadership.
        Transfer = "transfer-leader",
    }
}

/// The activity of the cluster that the fault meets.
#[derive(Clone, Debug)]
enum Activity {
    Quiet,
    /// A step of the protocol, with its value of the setting `situation`.
    Protocol(&'static str, Situation),
    Task(Task),
}

impl Activity {
    fn name(&self) -> &str {
        match self {
            Activity::Quiet => "quiet",
            Activity::Protocol(name, _) => name,
            Activity::Task(task) => &task.name,
        }
    }

    /// Returns true if one follower has a special part.
    fn concerns_follower(&self) -> bool {
        match self {
            Activity::Quiet => false,
            Activity::Protocol(_, situation) => !matches!(
                situation,
                Situation::Failover | Situation::Of(Happening::Writes)
            ),
            Activity::Task(task) => task.has_target || task.on == On::Follower,
        }
    }
}

/// One combination of the grid.
#[derive(Clone, Debug)]
pub(crate) struct Cell {
    activity: Activity,
    victim: Victim,
    blow: Blow,
}

impl Cell {
    fn settings(&self) -> [(&'static str, &str); 3] {
        [
            (SITUATION, self.activity.name()),
            (VICTIM, self.victim.word()),
            (MEANS, self.blow.word()),
        ]
    }

    /// Adds the settings that choose this cell to a spec.
    pub(crate) fn chosen_in(&self, mut spec: FaultSpec) -> FaultSpec {
        for (name, word) in self.settings() {
            spec = spec.with(name, Chosen::word(word));
        }
        spec
    }

    pub(crate) fn stops_nodes(&self) -> bool {
        matches!(self.blow, Blow::Pause | Blow::Crash)
    }

    /// Returns false if the combination has no meaning on any database.
    fn is_meaningful(&self) -> bool {
        // The target of a handover leads already, and a node without a vote cannot lead.
        let has_changed_role = matches!(
            self.activity,
            Activity::Protocol(
                _,
                Situation::Of(Happening::Transfer | Happening::MemberChange)
            )
        );

        match self.victim {
            Victim::Leader | Victim::Follower => true,
            Victim::Concerned if has_changed_role => self.blow != Blow::Transfer,
            Victim::Concerned => self.activity.concerns_follower(),
            Victim::All => self.stops_nodes(),
        }
    }
}

impl Repertoire {
    fn activities(&self) -> Vec<Activity> {
        let mut all = vec![
            Activity::Quiet,
            Activity::Protocol("write", Situation::Of(Happening::Writes)),
            Activity::Protocol("election", Situation::Failover),
            Activity::Protocol("catch-up", Situation::CatchUp),
        ];
        if self.can_transfer {
            all.push(Activity::Protocol(
                TRANSFER_LEADER,
                Situation::Of(Happening::Transfer),
            ));
        }
        if self.changes_members() {
            all.push(Activity::Protocol(
                "members",
                Situation::Of(Happening::MemberChange),
            ));
        }
        all.extend(self.tasks.iter().cloned().map(Activity::Task));
        all
    }

    /// Returns all cells that the database and the user's limits allow.
    pub(crate) fn cells(&self) -> Vec<Cell> {
        let mut cells = Vec::new();
        for activity in self.activities() {
            for &victim in Victim::ALL {
                for &blow in Blow::ALL {
                    let activity = activity.clone();
                    cells.push(Cell {
                        activity,
                        victim,
                        blow,
                    });
                }
            }
        }
        cells.retain(|cell| cell.is_meaningful() && self.allows_cell(cell));
        cells
    }

    fn allows_cell(&self, cell: &Cell) -> bool {
        let down = if cell.victim == Victim::All {
            self.nodes.into()
        } else {
            1
        };

        match cell.blow {
            Blow::Cut | Blow::Hold => true,
            Blow::Pause => self.may_pause && down <= self.most_down,
            Blow::Crash => self.crashes != Crashes::No && down <= self.most_down,
            Blow::Transfer => self.can_transfer,
        }
    }

    /// Limits the grid to the cells that the settings choose.
    ///
    /// # Errors
    /// No such cell is allowed. The text names the values that are left.
    pub(crate) fn choose_cells(&mut self, settings: &Settings) -> Result<(), String> {
        let mut cells = self.cells();

        for (position, name) in [SITUATION, VICTIM, MEANS].into_iter().enumerate() {
            let Some(chosen) = settings.spec.text(name) else {
                continue;
            };

            let mut left = Vec::from_iter(cells.iter().map(|cell| cell.settings()[position].1));
            left.sort_unstable();
            left.dedup();
            if !left.contains(&chosen) {
                return Err(if name == SITUATION {
                    no_such(name, chosen, &left)
                } else {
                    format!(
                        "the database, --max-down or the other settings rule out {name}={chosen}: choose from {}",
                        left.join(", ")
                    )
                });
            }
            cells.retain(|cell| cell.settings()[position].1 == chosen);
        }

        self.chosen_cells = Some(cells);
        Ok(())
    }

    /// Picks a cell. All cells are equally likely, unless crashes are rare.
    pub(super) fn pick_cell(&self, rng: &mut StdRng) -> Cell {
        let cells = self.chosen_cells.clone().unwrap_or_else(|| self.cells());
        let picked = cells.choose_weighted(rng, |cell| match cell.blow {
            Blow::Crash => self.crashes.share(),
            _ => 1.0,
        });
        picked.expect("a cell is allowed").clone()
    }
}

impl Draft<'_> {
    pub(super) fn of_cell(mut self, cell: &Cell) -> Generated {
        let is_loaded = self.coin();
        let message = self.messages_of(cell).filter(|_| self.coin());

        // The workload's messages would count too, so the load then begins only after the fault.
        if is_loaded && message.is_none() {
            self.steps.push(Step::Load { is_on: true });
            self.wait(0.1..0.4);
        }
        let victim = self.reach(cell, message.as_deref());
        self.strike(cell, victim);
        if is_loaded && message.is_some() {
            self.steps.push(Step::Load { is_on: true });
        }

        if cell.victim == Victim::All {
            self.end_absence_of_all(cell.blow);
        }
        self.let_majority_work();
        self.work_without(victim);
        if cell.victim != Victim::All && self.coin() {
            self.outlast_timers();
        }

        self.release_in_stages();
        if self.coin() {
            self.bring_back();
            self.wait_for(Event::CatchUp);
        }
        if self.coin() {
            self.take_away_another(victim);
        }
        self.finish(Form::Grid)
    }

    fn coin(&mut self) -> bool {
        self.chance(0.5)
    }

    /// Returns the name under which Ordeal counts the messages of a cell's situation. `None` if there are none to wait for.
    fn messages_of(&self, cell: &Cell) -> Option<String> {
        let name = match &cell.activity {
            Activity::Quiet => return None,
            // The winner is known only after the election.
            Activity::Protocol(_, Situation::Failover) if cell.victim == Victim::Leader => {
                return None;
            }
            Activity::Protocol(_, situation) => format!("{situation:?}"),
            Activity::Task(task) => format!("Task {}", task.name),
        };
        (!self.is_silent(&name)).then_some(name)
    }

    /// Brings the cluster into the situation, up to one of its messages if `message` names them. Returns the victim.
    fn reach(&mut self, cell: &Cell, message: Option<&str>) -> Role {
        let [first, second] = match &cell.activity {
            Activity::Quiet => [A, self.follower()],
            Activity::Protocol(_, situation) => self.provoke(*situation),
            Activity::Task(task) => {
                self.run_this_task(task, A);
                let named = self.steps.last().map(Step::roles).unwrap_or_default();
                let concerned = named.into_iter().rfind(|role| *role != A);
                [A, concerned.unwrap_or_else(|| self.follower())]
            }
        };
        if let Some(name) = message {
            self.wait_for_message(name, first, second);
        }

        let leader = match cell.activity {
            Activity::Protocol(_, Situation::Failover) => {
                if cell.victim == Victim::Leader {
                    self.wait_for(Event::Leader);
                } else if message.is_none() {
                    // The election begins only after a timeout.
                    self.wait(0.3..1.0);
                }
                Role::Leader
            }
            Activity::Protocol(_, Situation::CatchUp) => first,
            _ => A,
        };

        match cell.victim {
            Victim::Leader | Victim::All => leader,
            Victim::Follower if cell.activity.concerns_follower() => {
                self.node_beside(&[leader, second])
            }
            Victim::Follower | Victim::Concerned => second,
        }
    }

    /// Adds the fault of a cell.
    fn strike(&mut self, cell: &Cell, victim: Role) {
        let (control, absence) = match cell.blow {
            Blow::Pause => (Control::Pause, Absence::Paused),
            Blow::Crash => (Control::Crash, Absence::Crashed),
            Blow::Hold if self.coin() => return self.take_away(vec![victim], Absence::Staged),
            Blow::Hold => return self.block(victim, Means::Hold, Links::Around),
            Blow::Cut => {
                return match self.rng.random_range(0..4) {
                    0 => self.block(victim, Means::Cut, Links::Around),
                    1 => self.block(victim, Means::Reset, Links::Around),
                    2 => self.block(victim, Means::Cut, Links::From),
                    _ => self.block(victim, Means::Cut, Links::To),
                };
            }
            Blow::Transfer if cell.victim == Victim::Leader => {
                let others = [self.absent(), &[victim]].concat();
                let successor = self.node_beside(&others);
                return self.transfer(self.leader, successor);
            }
            Blow::Transfer => return self.transfer(self.leader, victim),
        };

        if cell.victim == Victim::All {
            self.steps.push(Step::Process(control, Roles::All));
        } else {
            let victims = self.minority_with(victim);
            self.take_away(victims, absence);
        }
    }

    fn block(&mut self, victim: Role, means: Means, direction: fn(Roles) -> Links) {
        let victims = self.minority_with(victim);
        let step = Step::Block(means, direction(Roles::These(victims.clone())));
        self.take_away_by(step, victims, Absence::Isolated);
    }

    /// Lets all nodes run again. No node can work without them, so the other ingredients come afterwards.
    fn end_absence_of_all(&mut self, blow: Blow) {
        if self.coin() {
            self.outlast_timers();
        } else if blow == Blow::Pause {
            // A pause without any time would change nothing.
            self.wait(0.2..1.0);
        }
        self.bring_back();

        let repair = if blow == Blow::Crash {
            Control::Start
        } else {
            Control::Resume
        };
        self.steps.push(Step::Process(repair, Roles::All));
        self.leader = Role::Leader;
    }

    /// Flips a coin each for many writes, for a task, and for a restart of the other nodes.
    fn work_without(&mut self, victim: Role) {
        if self.coin() {
            let counts = if self.coin() { BURST } else { FLOOD };
            let count = self.rng.random_range(counts);
            self.steps.push(Step::Write {
                count,
                node: self.leader,
            });
        }
        if self.coin() {
            self.run_task(self.leader);
        }

        if self.coin() && self.can(Happening::Restart) {
            // Any letter could stand for a victim that has no letter.
            let spared = [self.absent(), &[victim]].concat();
            let others = if spared.contains(&Role::Leader) {
                vec![Role::Leader]
            } else {
                self.nodes_beside(&spared)
            };

            self.restart(Roles::These(others));
            self.leader = Role::Leader;
            self.wait_for(Event::Leader);
        }
    }

    /// Waits for longer than an election timeout and one of the workload's leases together.
    fn outlast_timers(&mut self) {
        let lease_ms = *TTLS_MS.choose(self.rng).expect("leases have times to live");
        let failover_ms = self.repertoire.failover.as_millis() as u64;
        self.wait_for(Event::Time(Duration::from_millis(
            (lease_ms + failover_ms).min(60_000),
        )));
    }

    /// Makes the leader or another node absent, so that the majority needs the first victim.
    fn take_away_another(&mut self, victim: Role) {
        let next = if self.coin() {
            self.leader
        } else {
            self.node_beside(&[victim, self.leader])
        };

        let victims = self.minority_with(next);
        let absence = self.absence(&SECOND_ABSENCES);
        self.take_away(victims, absence);
        self.let_majority_work();
    }
}

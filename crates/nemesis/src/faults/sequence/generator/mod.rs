//! Generates sequences. The result depends only on a seed, on what the database can do, and on the sequences so far.
//!
//! The order of the steps matters more than their timing, so most sequences follow a [form](forms). Some are random walks,
//! because a form finds only what it can express.

mod draft;
mod forms;
pub(super) mod grid;
#[cfg(test)]
mod tests;

use cluster::deployment::actions::{
    self, DEMOTE_MEMBER, On, REMOVE_MEMBER, SET_VOTERS, TRANSFER_LEADER,
};
use cluster::deployment::backups::BACKUP;
use cluster::health::behaviour::Behaviour;
use records::faults::sequence::{Control, Form, Roles, Sequence, Step};
use records::plan::MaxDown;
use stdx::word::word_enum;

use crate::faults::prelude::*;
use draft::Draft;
use grid::Cell;

/// The weight of each form.
const FORMS: [(Form, u32); 5] = [
    (Form::Absence, 7),
    (Form::Message, 8),
    (Form::Members, 3),
    (Form::Random, 2),
    (Form::Grid, 5),
];

/// The weight of [`Form::Members`] if a removed node ends. The node then returns without data, which takes as long as several
/// other sequences.
const MEMBERS_THAT_END: u32 = 1;

/// Most draws in which the generator looks for untried sequences.
const DRAWS: usize = 8;
/// While fewer sequences than each of these numbers were played, one more untried sequence competes for being the shortest.
/// Longer sequences must come soon too, because there are more short ones than a night can play.
const SHORT_UNTIL: [usize; 3] = [50, 150, 400];

word_enum! {
    /// The values of the setting `crashes`.
    pub enum Crashes {
        /// Any sequence may crash nodes.
        Yes = "yes",
        /// Only some sequences may, because a start costs more than a whole sequence without crashes.
        Rare = "rare",
        /// No sequence crashes a node.
        No = "no",
    }
}

impl Crashes {
    /// Returns the share of the sequences that may crash nodes.
    fn share(self) -> f64 {
        match self {
            Crashes::Yes => 1.0,
            Crashes::Rare => 0.25,
            Crashes::No => 0.0,
        }
    }
}

/// The steps that a database allows.
#[derive(Clone, Debug)]
pub(super) struct Repertoire {
    nodes: u8,
    failover: Duration,
    crashes: Crashes,
    may_pause: bool,
    /// Most nodes that may be down at a time.
    most_down: usize,
    can_transfer: bool,
    /// The actions that take votes from nodes.
    member_changes: Vec<&'static str>,
    ends_removed_nodes: bool,
    tasks: Vec<Task>,
    /// The cells of the grid that the settings have chosen. `None` stands for all cells.
    chosen_cells: Option<Vec<Cell>>,
}

/// An action that changes neither the leader nor the members.
#[derive(Clone, Debug)]
struct Task {
    name: String,
    on: On,
    has_target: bool,
}

/// A new sequence.
pub(super) struct Generated {
    pub(super) sequence: Sequence,
    pub(super) form: Form,
    /// Name of the step of the protocol, and of the direction, in which the sequence waits for a message.
    pub(super) situation: Option<String>,
}

impl Repertoire {
    pub(super) fn of(view: &View, failover: Duration, crashes: Crashes) -> Repertoire {
        let is_allowed = |name: &str| !view.promises.are_void_under(name);
        let has = |name: &str| is_allowed(name) && super::has_action(view, name);

        let mut tasks = Vec::new();
        for name in actions::faults(&view.actions) {
            let action = &view.actions[name];
            // A backup costs a second cluster after the run.
            if has(name) && ![TRANSFER_LEADER, BACKUP].contains(&name) {
                tasks.push(Task {
                    name: name.into(),
                    on: action.on.unwrap_or(On::Any),
                    has_target: action.has_target(),
                });
            }
        }

        let mut member_changes = vec![DEMOTE_MEMBER, REMOVE_MEMBER, SET_VOTERS];
        member_changes.retain(|name| has(name) && is_allowed(facts::MEMBERSHIP.name));

        let removal = view.actions.get(REMOVE_MEMBER);
        let most_down = match view.most_down {
            MaxDown::Nodes(most) => most.into(),
            MaxDown::Minority | MaxDown::All => usize::MAX,
        };

        Repertoire {
            nodes: u8::try_from(view.nodes.len()).unwrap_or(u8::MAX),
            failover,
            crashes: if is_allowed(facts::KILL.name) && most_down > 0 {
                crashes
            } else {
                Crashes::No
            },
            may_pause: is_allowed(facts::PAUSE.name),
            most_down,
            can_transfer: has(TRANSFER_LEADER),
            member_changes,
            ends_removed_nodes: removal.is_some_and(|action| action.ends_target),
            tasks,
            chosen_cells: None,
        }
    }

    pub(super) fn changes_members(&self) -> bool {
        !self.member_changes.is_empty()
    }

    /// Returns the forms that this database allows, with their weights.
    pub(super) fn forms(&self) -> Vec<(Form, u32)> {
        let mut forms = Vec::new();
        for (form, weight) in FORMS {
            match form {
                Form::Members if !self.changes_members() => {}
                Form::Members if self.ends_removed_nodes => forms.push((form, MEMBERS_THAT_END)),
                _ => forms.push((form, weight)),
            }
        }
        forms
    }

    /// Returns true if the sequence never has too many nodes down.
    fn allows(&self, sequence: &Sequence) -> bool {
        let mut down: usize = 0;
        for step in &sequence.steps {
            let Step::Process(control, roles) = step else {
                continue;
            };
            let count = match roles {
                Roles::All => self.nodes.into(),
                Roles::These(roles) => roles.len(),
            };

            match control {
                Control::Start | Control::Resume => down = down.saturating_sub(count),
                _ if down + count > self.most_down => return false,
                Control::Crash | Control::Pause => down += count,
                Control::Restart => {}
            }
        }
        true
    }
}

/// Generates a sequence, of the given form if there is one. `values` are the flags and settings that the swarm has drawn.
pub(super) fn generate(
    repertoire: &Repertoire,
    form: Option<Form>,
    earlier: &Behaviour,
    values: &[String],
    rng: &mut StdRng,
) -> Generated {
    let form = form.unwrap_or_else(|| weighted(&repertoire.forms(), rng));

    // All candidates share the situation. Otherwise the situations that need few steps would crowd out the others.
    let situation = Draft::new(repertoire, earlier, rng).pick_situation();

    let cell = (form == Form::Grid).then(|| repertoire.pick_cell(rng));

    // A preference for short sequences would bias the coin flips of the grid.
    let played = earlier.played();
    let rivals = SHORT_UNTIL.iter().filter(|until| played < **until).count();
    let wanted = if cell.is_some() { 1 } else { 1 + rivals };
    let is_tried = |generated: &Generated| earlier.has_played(generated.sequence.digest());

    let mut candidates = Vec::new();
    let mut untried = 0;
    while untried < wanted && candidates.len() < DRAWS {
        let draft = Draft::new(repertoire, earlier, rng);
        let generated = match &cell {
            Some(cell) => draft.of_cell(cell),
            None => draft.of_form(form, situation),
        };
        if repertoire.allows(&generated.sequence) {
            untried += usize::from(!is_tried(&generated));
            candidates.push(generated);
        }
    }

    let best = candidates.into_iter().min_by_key(|generated| {
        let pairs = generated.sequence.digests_of_pairs(values);
        let has_only_tried_pairs = pairs.into_iter().all(|pair| earlier.has_played(pair));
        (
            is_tried(generated),
            has_only_tried_pairs,
            generated.sequence.steps.len(),
        )
    });
    best.expect("the loop ends only with a candidate")
}

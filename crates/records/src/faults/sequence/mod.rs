//! A sequence: a short list of steps on roles, which the fault `sequence` plays on any replicated database.
//!
//! A sequence names no node, so it can be replayed on another cluster, edited and shrunk. Files store its text form.

mod ending;
mod smaller;
#[cfg(test)]
mod tests;
mod text;
mod words;

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::faults::{KILL, PARTITION, PAUSE};
use crate::plan::FaultSpec;
use crate::plan::fault_spec::{Chosen, Value};
use crate::run::injection::Injection;
use stdx::word::{Word as _, word_enum};

pub use smaller::Smaller;

/// The setting of the fault that holds the text form.
pub const STEPS: &str = "steps";

/// The parameter of a recorded sequence that holds the node of each letter.
pub const CAST: &str = "cast";
/// The parameter of a recorded sequence that is true if the cluster was not ready, so that no step was taken.
pub const SKIPPED: &str = "skipped";

/// Steps in their order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Sequence {
    /// The steps.
    pub steps: Vec<Step>,
}

/// One step of a sequence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Blocks these links, and restores all others.
    Block(Means, Links),
    /// Blocks these links, and leaves all others as they are.
    AlsoBlock(Means, Links),
    /// Restores all links.
    Heal,
    /// Restores only these links.
    Release(Links),
    /// Starts or stops the run's workload.
    Load {
        /// True if the workload runs during the following steps.
        is_on: bool,
    },
    /// Acts on the processes of nodes.
    Process(Control, Roles),
    /// Sends writes to one node at the same time.
    Write {
        /// Number of the writes.
        count: u32,
        /// The node that gets them.
        node: Role,
    },
    /// Starts an action of the system file.
    Run {
        /// Name of the action.
        action: String,
        /// The nodes that are asked.
        nodes: Roles,
        /// The nodes that the action is about, such as the next leader.
        targets: Option<Roles>,
    },
    /// Waits for an event. The sequence also goes on if the event does not come.
    Wait(Event),
}

word_enum! {
    /// The way in which a link is blocked.
    pub enum Means {
        /// Messages are lost.
        Cut = "cut",
        /// Messages arrive when the link is restored.
        Hold = "hold",
        /// Connections are reset.
        Reset = "reset",
    }
}

word_enum! {
    /// The things that a step can do to a process.
    pub enum Control {
        /// The node is killed, and stays down.
        Crash = "crash",
        /// A node that is down starts.
        Start = "start",
        /// The node is killed, and starts at once.
        Restart = "restart",
        /// The node stops running.
        Pause = "pause",
        /// A paused node runs again.
        Resume = "resume",
    }
}

/// The links that a step blocks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Links {
    /// Both directions between these nodes and all others.
    Around(Roles),
    /// From these nodes to all others.
    From(Roles),
    /// From all other nodes to these.
    To(Roles),
    /// Both directions between two nodes.
    Between(Role, Role),
    /// From the first node to the second.
    OneWay(Role, Role),
}

/// An event for which a step waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// The connected majority has a leader.
    Leader,
    /// The connected majority acknowledges a write.
    Service,
    /// All connected nodes have reached the position of the leader.
    CatchUp,
    /// A node sends another node its new message with this number, counted from the step before.
    Message {
        /// Number of the message, from 1.
        number: u32,
        /// The sender.
        from: Role,
        /// The receiver.
        to: Role,
    },
    /// This much time has passed.
    Time(Duration),
}

/// Name of a node for a whole sequence, as its position in the alphabet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Letter(pub u8);

impl Letter {
    /// The node that leads when the sequence begins.
    pub const A: Letter = Letter(0);
}

/// One node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The node with this letter. The first step that uses a letter gives it to a node, if possible to a follower.
    Named(Letter),
    /// The node that leads the connected majority at that step, or else a node that still claims to lead.
    Leader,
}

/// One node or several.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Roles {
    /// Every node.
    All,
    /// These nodes.
    These(Vec<Role>),
}

word_enum! {
    /// The kinds of sequences. The generator has a grammar for each kind but the last.
    #[derive(PartialOrd, Ord)]
    pub enum Form {
        /// A node is absent while the others go on. Then another node is absent instead.
        Absence = "absence",
        /// A fault interrupts a step of the protocol at one message.
        Message = "message",
        /// The members change while nodes are absent.
        Members = "members",
        /// Any steps in any order.
        Random = "random",
        /// One situation, one victim and one means. Every further ingredient is a coin flip.
        Grid = "grid",
        /// The user or an earlier run has given the steps.
        Given = "given",
    }
}

impl Form {
    /// Returns the kind of a recorded sequence. `None` for other faults, and for a sequence that was not played.
    pub fn of_injection(injection: &Injection) -> Option<Form> {
        let is_sequence = super::of(&injection.fault).directs_clients;
        Form::named(&injection.shape).filter(|_| is_sequence && injection.is_played())
    }
}

impl From<Role> for Roles {
    fn from(role: Role) -> Roles {
        Roles::These(vec![role])
    }
}

impl Roles {
    /// Returns the roles, or none for all nodes.
    pub fn listed(&self) -> &[Role] {
        match self {
            Roles::All => &[],
            Roles::These(roles) => roles,
        }
    }
}

impl Links {
    fn roles(&self) -> Vec<Role> {
        match self {
            Links::Around(nodes) | Links::From(nodes) | Links::To(nodes) => nodes.listed().into(),
            Links::Between(from, to) | Links::OneWay(from, to) => vec![*from, *to],
        }
    }
}

impl Step {
    /// Returns the single nodes that the step names.
    pub fn roles(&self) -> Vec<Role> {
        match self {
            Step::Block(_, links) | Step::AlsoBlock(_, links) | Step::Release(links) => {
                links.roles()
            }
            Step::Process(_, nodes) => nodes.listed().into(),
            Step::Wait(Event::Message { from, to, .. }) => vec![*from, *to],
            Step::Write { node, .. } => vec![*node],
            Step::Run { nodes, targets, .. } => {
                let targets = targets.iter().flat_map(Roles::listed);
                nodes.listed().iter().chain(targets).copied().collect()
            }
            Step::Heal | Step::Load { .. } | Step::Wait(_) => Vec::new(),
        }
    }

    /// Returns true if the step blocks links.
    pub fn blocks_links(&self) -> bool {
        matches!(self, Step::Block(..) | Step::AlsoBlock(..))
    }

    /// Returns true if the step waits for a message.
    pub fn waits_for_message(&self) -> bool {
        matches!(self, Step::Wait(Event::Message { .. }))
    }

    /// Returns the name of the plain fault or of the action that does the same. `None` if the step does no harm.
    pub fn acts_as(&self) -> Option<&str> {
        match self {
            Step::Block(..) | Step::AlsoBlock(..) => Some(PARTITION.name),
            Step::Process(Control::Crash | Control::Restart, _) => Some(KILL.name),
            Step::Process(Control::Pause, _) => Some(PAUSE.name),
            Step::Run { action, .. } => Some(action),
            Step::Process(..)
            | Step::Heal
            | Step::Release(_)
            | Step::Load { .. }
            | Step::Write { .. }
            | Step::Wait(_) => None,
        }
    }
}

impl Sequence {
    /// Returns the steps in the settings of a fault. `None` for other faults, and if the fault generates its steps.
    pub fn of_spec(spec: &FaultSpec) -> Option<Sequence> {
        spec.text(STEPS)?.parse().ok()
    }

    /// Returns the steps that a recorded fault has played. `None` for other faults.
    pub fn of_injection(injection: &Injection) -> Option<Sequence> {
        injection.parameters[STEPS].as_str()?.parse().ok()
    }

    /// Returns the sequence as the value of the setting [`STEPS`].
    pub fn into_setting(self) -> Chosen {
        Chosen(self.to_string(), Some(Value::Steps(self)))
    }

    /// Returns the size of the smallest cluster that has a node for each letter.
    pub fn least_nodes(&self) -> usize {
        let mut letters = BTreeSet::from([Letter::A]);
        for role in self.steps.iter().flat_map(Step::roles) {
            if let Role::Named(letter) = role {
                letters.insert(letter);
            }
        }
        letters.len()
    }

    /// Returns a checksum of the steps without their times, and with only "one" or "several" as the number of writes.
    /// Sequences with the same digest test the same thing.
    pub fn digest(&self) -> u32 {
        let mut outline = self.clone();
        for step in &mut outline.steps {
            match step {
                Step::Write { count, .. } => *count = (*count).min(2),
                Step::Wait(Event::Time(time)) => *time = Duration::ZERO,
                _ => {}
            }
        }
        crc32c::crc32c(outline.to_string().as_bytes())
    }

    /// Returns a checksum for each pair of a kind of step and one of these values of flags or settings.
    pub fn digests_of_pairs(&self, values: &[String]) -> BTreeSet<u32> {
        let mut digests = BTreeSet::new();
        for kind in self.steps.iter().filter_map(Step::acts_as) {
            for value in values {
                digests.insert(crc32c::crc32c(format!("{kind} + {value}").as_bytes()));
            }
        }
        digests
    }
}

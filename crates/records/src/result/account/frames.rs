//! The steps before a failure, each with the state of the cluster that followed it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use stdx::word::{Word as _, word_enum};

/// The frames of one failure. A failure before any fault has none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Frames {
    /// Name of the sequence or the scenario whose steps these are. `None` if they are single faults.
    pub part_of: Option<String>,
    /// All nodes.
    pub nodes: Vec<String>,
    /// The state before the first step, and then the steps that began before the failure was certain. Numbers may be missing.
    pub list: Vec<Frame>,
    /// `None` if no record dates the failure.
    pub first_wrong: Option<FirstWrong>,
}

/// One step, and the state of the cluster just before the next step or at the failure.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Frame {
    /// 0 before the first step. A step of a sequence has its position in the text form.
    pub number: usize,
    /// The step in a few words: `cut n2`.
    pub name: String,
    /// The step as a sentence.
    pub sentence: String,
    /// True if Ordeal has taken the step by itself, at the end of a sequence.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_repair: bool,
    /// Why a write, an action or a wait has failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Start of the step.
    pub from_ns: u64,
    /// Time of the state.
    pub to_ns: u64,
    /// Senders and receivers of the links that passed nothing, as positions in [`Frames::nodes`].
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub cut_links: Vec<[usize; 2]>,
    /// The state of each node.
    pub nodes: Vec<NodeFrame>,
}

/// The state of one node in a frame.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeFrame {
    /// Whether the node ran, answered, and reached the other nodes.
    pub condition: Condition,
    /// All that the node has reported last, and what clients got from it during the step.
    pub parts: BTreeMap<Part, String>,
    /// Time of the node's last status.
    pub status_ns: Option<u64>,
}

word_enum! {
    /// The state of a node in a frame. If several variants apply, the frame has the first variant.
    #[derive(Default)]
    pub enum Condition {
        /// It did not run.
        Down = "down",
        /// It was stopped.
        Paused = "paused",
        /// It had not answered since its start.
        Starting = "starting",
        /// It did not answer the last request for its status.
        Silent = "no answer",
        /// Its links to a majority of the nodes were cut.
        CutOff = "cut off",
        /// None of these.
        #[default]
        Up = "up",
    }
}

word_enum! {
    /// A part of a node's state.
    #[derive(PartialOrd, Ord)]
    pub enum Part {
        /// Its [`Condition`].
        Process = "process",
        /// Its role.
        Role = "role",
        /// Its term.
        Term = "term",
        /// The leader that it knows.
        Leader = "leader",
        /// The voters that it knows.
        Voters = "voters",
        /// The learners that it knows.
        Learners = "learners",
        /// The last index of its log.
        Position = "log position",
        /// Its commit index.
        Commit = "commit index",
        /// Its applied index.
        Applied = "applied index",
        /// The digest of its state.
        Digest = "digest",
        /// The key of the last read.
        Key = "key read",
        /// The result of that read.
        Read = "value read",
        /// The last write, with its outcome.
        Write = "write",
    }
}

/// The first frame in which the records show that something is wrong.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FirstWrong {
    /// Number of the frame.
    pub frame: usize,
    /// The node that is wrong, as a position in [`Frames::nodes`]. `None` if no record singles a node out.
    pub node: Option<usize>,
    /// The part of the state that is wrong.
    pub part: Option<Part>,
    /// The reason why the frame is marked, as a clause. `None` if the reason is the failure itself.
    pub reason: Option<String>,
    /// A further fact about the marked node in the marked frame, as a sentence without its full stop.
    pub remark: Option<String>,
}

impl Part {
    /// Returns true if a node reports it in its status.
    pub fn is_of_status(self) -> bool {
        (Part::Role..=Part::Digest).contains(&self)
    }
}

impl NodeFrame {
    /// Returns the value of a part. `None` if the records lack it.
    pub fn value(&self, part: Part) -> Option<&str> {
        match part {
            Part::Process => Some(self.condition.word()),
            _ => self.parts.get(&part).map(String::as_str),
        }
    }
}

impl Frame {
    /// Returns true if the last status of a node is older than the step.
    pub fn is_stale(&self, node: usize) -> bool {
        let status_ns = self.nodes[node].status_ns;
        self.number > 0 && status_ns.is_some_and(|at_ns| at_ns < self.from_ns)
    }
}

impl Frames {
    /// Returns true if there is no frame.
    pub fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    /// Returns the number of the first wrong frame, or else of the last frame.
    pub fn focus(&self) -> usize {
        let wrong = self.first_wrong.as_ref().map(|wrong| wrong.frame);
        wrong.unwrap_or(self.steps())
    }

    /// Returns the number of steps, including those that the list lacks.
    pub fn steps(&self) -> usize {
        self.list.last().map_or(0, |last| last.number)
    }

    /// Keeps at most this many frames: the last frame, and those that are nearest to the first wrong frame.
    #[must_use]
    pub fn abridged(mut self, most: usize) -> Frames {
        let focus = self.focus();
        let last = self.steps();

        // The steps before a wrong frame say more about its cause than the steps after it.
        self.list.sort_by_key(|frame| match frame.number {
            number if number == last => 0,
            number if number <= focus => focus - number,
            number => 3 * (number - focus),
        });
        self.list.truncate(most);
        self.list.sort_by_key(|frame| frame.number);
        self
    }
}

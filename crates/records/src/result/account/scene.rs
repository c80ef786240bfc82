//! The state of nodes and links around a failure, from which its picture is drawn.

use checker::isolation::drawing::DrawnStep;
use serde::{Deserialize, Serialize};

/// The cluster from the first event that explains a failure until the failure was certain.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Scene {
    /// All nodes.
    pub nodes: Vec<String>,
    /// The times in which they led, were down or were paused.
    pub states: Vec<NodeState>,
    /// The times in which links were cut, in their order.
    pub cuts: Vec<Cut>,
    /// True if there were more states or cuts than an account keeps.
    pub is_partial: bool,
    /// The steps from T1 to T2 and so on, if transactions form a cycle.
    pub cycle: Vec<DrawnStep>,
    /// Time of the run's last record.
    pub end_ns: u64,
}

/// A time that a node spent in one state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeState {
    /// The node.
    pub node: String,
    /// Its state.
    pub state: State,
    /// The start.
    pub from_ns: u64,
    /// The end.
    pub to_ns: u64,
}

/// A state of a node. A later one hides an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum State {
    /// It claimed to lead, in this term if the database has terms.
    Leads(Option<u64>),
    /// It was stopped, or one of its programs was.
    Paused,
    /// It did not run.
    Down,
}

/// A time in which the same links passed nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cut {
    /// Senders and receivers, as positions in [`Scene::nodes`].
    pub links: Vec<[usize; 2]>,
    /// The start.
    pub from_ns: u64,
    /// The end.
    pub to_ns: u64,
}

//! Types of the parameters of faults, with the form in which runs store them.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use records::node::{CLIENTS, NodeId};
pub(super) use records::plan::fault_spec::{Files, Frames, kinds};

/// A time in milliseconds, with a fraction of three digits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "f64")]
pub(super) struct Millis(pub(super) f64);

impl Millis {
    pub(super) fn of(time: Duration) -> Millis {
        Millis((time.as_secs_f64() * 1e6).round() / 1e3)
    }

    pub(super) fn time(self) -> Duration {
        Duration::try_from_secs_f64(self.0 / 1e3).unwrap_or(Duration::MAX)
    }
}

impl TryFrom<f64> for Millis {
    type Error = String;

    fn try_from(ms: f64) -> Result<Millis, String> {
        let time = Duration::try_from_secs_f64(ms / 1e3);
        time.map(|_| Millis(ms))
            .map_err(|_| format!("{ms} ms is no time"))
    }
}

/// A node by its name, such as `n1`. One end of a link can also be `clients`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(super) struct Named(pub(super) NodeId);

impl Named {
    pub(super) fn all(nodes: &[NodeId]) -> Vec<Named> {
        nodes.iter().copied().map(Named).collect()
    }
}

impl TryFrom<String> for Named {
    type Error = String;

    fn try_from(name: String) -> Result<Named, String> {
        let node = NodeId::parse(&name).or((name == "clients").then_some(CLIENTS));
        node.map(Named).ok_or_else(|| format!("{name} is no node"))
    }
}

impl From<Named> for String {
    fn from(Named(node): Named) -> String {
        match node {
            CLIENTS => "clients".into(),
            node => node.to_string(),
        }
    }
}

//! Measures at the victim that a kill or a pause acts: a node that is dead or paused answers nobody.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Instant;

use crate::ProcessControl;
use records::node::NodeId;
use stdx::sync::lock;

/// Reason why a node cannot answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Silence {
    Dead,
    Paused,
}

impl fmt::Display for Silence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Silence::Dead => "dead",
            Silence::Paused => "paused",
        })
    }
}

/// Number of answers that a fault should have prevented, by node.
pub(crate) type Answers = BTreeMap<(NodeId, Silence), u64>;

impl ProcessControl<'_> {
    /// Notes that a node has just answered a request that began at `asked`. If a fault has kept the
    /// node dead or paused since before that, the fault has missed its server.
    pub fn answered(self, node: NodeId, asked: Instant) {
        // Clients must not wait while a fault changes the node. Such an answer proves nothing anyway.
        let Some(Ok(member)) = self.0.members.get(&node).map(|member| member.try_lock()) else {
            return;
        };
        let covers = |since: Option<Instant>| since.is_some_and(|since| since < asked);
        // While a fault keeps only one program dead or paused, the node may rightly answer.
        let (silence, owners): (_, Vec<u64>) = if covers(member.down_since) {
            let owners = member.down_by.union(&member.may_end_by).copied();
            let owners = owners.filter(|owner| self.aim(*owner).is_none());
            (Silence::Dead, owners.collect())
        } else {
            let pauses = member.paused.iter().filter(|(_, since)| covers(**since));
            (Silence::Paused, pauses.map(|(owner, _)| *owner).collect())
        };
        let mut all = lock(&self.0.unsilenced);
        for owner in owners {
            let answers = all.entry(owner).or_default();
            *answers.entry((node, silence)).or_default() += 1;
        }
    }

    /// Describes which nodes answered while `owner` kept them dead or paused, and forgets it. `None`
    /// if all were silent.
    pub fn missed_by(self, owner: u64) -> Option<String> {
        let answers = lock(&self.0.unsilenced).remove(&owner)?;
        let clause = |((node, silence), count): ((NodeId, Silence), u64)| match count {
            1 => format!("{node} answered a request while it was {silence}"),
            _ => format!("{node} answered {count} requests while it was {silence}"),
        };
        let clauses: Vec<String> = answers.into_iter().map(clause).collect();
        Some(format!(
            "{}; start the server with the node's `command`, and let a client that asks another node name it in `node`",
            clauses.join(", ")
        ))
    }
}

//! The role that a node says it has.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Role of a node. Files store it as its word.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum NodeRole {
    /// It takes itself for the leader.
    Leader,
    /// It follows a leader, or waits for one.
    Follower,
    /// It asks whether it could win an election.
    PreCandidate,
    /// It asks for votes.
    Candidate,
    /// Any other word of a client. The node does not lead.
    Other(String),
}

impl NodeRole {
    /// Returns true if the node takes itself for the leader.
    pub fn leads(&self) -> bool {
        *self == NodeRole::Leader
    }

    /// Returns true if the node says that it has no vote.
    pub fn lacks_vote(&self) -> bool {
        ["learner", "observer", "non-voter"].contains(&self.as_str())
    }

    /// Returns the word, such as `pre-candidate`.
    pub fn as_str(&self) -> &str {
        match self {
            NodeRole::Leader => "leader",
            NodeRole::Follower => "follower",
            NodeRole::PreCandidate => "pre-candidate",
            NodeRole::Candidate => "candidate",
            NodeRole::Other(word) => word,
        }
    }
}

impl From<&str> for NodeRole {
    fn from(word: &str) -> NodeRole {
        use NodeRole::{Candidate, Follower, Leader, PreCandidate};
        let mut known = [Leader, Follower, PreCandidate, Candidate].into_iter();
        let known = known.find(|role| role.as_str() == word);
        known.unwrap_or_else(|| NodeRole::Other(word.into()))
    }
}

impl From<String> for NodeRole {
    fn from(word: String) -> NodeRole {
        word.as_str().into()
    }
}

impl From<NodeRole> for String {
    fn from(role: NodeRole) -> String {
        role.to_string()
    }
}

impl fmt::Display for NodeRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn files_keep_every_word_and_only_a_leader_leads() {
        for word in [
            "leader",
            "follower",
            "pre-candidate",
            "candidate",
            "Leader",
            "recovering",
        ] {
            let role: NodeRole = serde_json::from_value(json!(word)).unwrap();
            assert_eq!(json!(role), word);
            assert_eq!(role.leads(), word == "leader");
        }
    }
}

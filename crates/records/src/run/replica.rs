//! The state of a Raft replica in a status, and the invariants that it can show.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use stdx::word::word_enum;

word_enum! {
    /// The part of an invariant that statuses can show. It has the name of the whole.
    #[derive(PartialOrd, Ord)]
    pub enum StatusRule {
        /// No two nodes claim to lead in one term.
        OneLeader = "V01",
        /// A process keeps its vote for the rest of the term.
        VoteStays = "V02",
        /// The term of a process never goes back.
        TermGrows = "V03",
        /// Nor does its commit index.
        CommitGrows = "V09",
        /// Nor does its applied index.
        AppliedGrows = "V10",
        /// Equal applied indices have equal digests.
        SameState = "V12",
        /// Equal applied indices have equal members.
        SameMembers = "V17",
        /// A candidate is a voter, unless its configuration may be uncommitted.
        VotersCampaign = "V29",
    }
}

impl StatusRule {
    /// Names the property that it demands.
    pub fn property(self) -> &'static str {
        match self {
            StatusRule::OneLeader => "election safety",
            StatusRule::VoteStays => "one vote per term",
            StatusRule::TermGrows => "monotonic term",
            StatusRule::CommitGrows => "monotonic commit index",
            StatusRule::AppliedGrows => "monotonic applied index",
            StatusRule::SameState => "state machine safety",
            StatusRule::SameMembers => "agreement on membership",
            StatusRule::VotersCampaign => "only voters campaign",
        }
    }

    /// Names a violation of it.
    pub fn violation(self) -> &'static str {
        match self {
            StatusRule::OneLeader => "two leaders in one term",
            StatusRule::VoteStays => "a vote changed within a term",
            StatusRule::TermGrows => "the term went back",
            StatusRule::CommitGrows => "the commit index went back",
            StatusRule::AppliedGrows => "the applied index went back",
            StatusRule::SameState => "different states at one applied index",
            StatusRule::SameMembers => "different members at one applied index",
            StatusRule::VotersCampaign => "a non-voter campaigned",
        }
    }

    /// Says what the statuses have lacked if they did not test it.
    pub(crate) fn why_untested(self) -> &'static str {
        match self {
            StatusRule::OneLeader => "no leader reported `term`",
            StatusRule::VoteStays => "no node reported `term` and `vote`",
            StatusRule::TermGrows => "no node reported `term`",
            StatusRule::CommitGrows => "no node reported `commit`",
            StatusRule::AppliedGrows => "no node reported `applied`",
            StatusRule::SameState => "no two nodes reported `digest` for one applied index",
            StatusRule::SameMembers => "no two nodes reported `voters` for one applied index",
            StatusRule::VotersCampaign => "no candidate reported committed `voters`",
        }
    }
}

/// Fields of a status that only the invariants need. `None` stands for one that the node has not reported.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replica {
    /// Changes whenever the server starts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub incarnation: Option<String>,
    /// Node that has its vote in this term.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vote: Option<String>,
    /// The commit index. That of the status may be a copy of the applied index.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub commit: Option<u64>,
    /// Digest of the state at the applied index.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub digest: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub members: Option<Configuration>,
}

/// The members that are in effect on a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Configuration {
    pub voters: BTreeSet<String>,
    /// The old voters of a joint configuration.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub outgoing: BTreeSet<String>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub learners: BTreeSet<String>,
    /// The log entry that has set them is at this index or before it.
    pub index: u64,
}

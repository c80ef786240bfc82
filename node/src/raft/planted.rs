//! Planted bugs that need more than one line of code, kept apart from the correct protocol. Each
//! function does nothing unless its bug is switched on. `planted-bugs.csv` describes all of them.

use super::change::Membership;
use super::core::{Core, State};
use super::types::{Entry, Index, LogId, NodeId};
use crate::bugs::{self, Bug};

impl Core {
    /// Injects the bug `vote-cleared-same-term-stepdown`: a node that steps down forgets its vote,
    /// although the term is the same.
    pub(super) fn clear_vote_by_mistake(&mut self) {
        if bugs::on(Bug::VoteClearedSameTermStepdown) && self.hard_state.vote.is_some() {
            self.hard_state.vote = None;
            self.durability.hard_state_changed();
        }
    }

    /// Injects the bug `duplicate-vote-counted`: a repeated vote counts as the vote of another
    /// node.
    pub(super) fn count_another_vote_by_mistake(&mut self, from: NodeId, is_repeated: bool) {
        if let State::Candidate(ballot) = &mut self.state
            && is_repeated
            && bugs::on(Bug::DuplicateVoteCounted)
        {
            let other = self.members.latest().other_voters(self.config.id);
            (ballot.granted).extend(other.filter(|id| *id != from).take(1));
        }
    }

    /// Injects the bug `commit-quorum-half-even`: half of an even number of voters commits.
    ///
    /// It shows that checks accuse nobody by what clients saw if these could see nothing wrong. So it ends with the first
    /// change of the members, after which it would lose writes. It also needs joint changes: a single-server change
    /// that this leader never saw could give the other half a quorum.
    pub(super) fn half_commits_by_mistake(&self) -> bool {
        self.config.membership == Membership::Joint
            && self.members.configured().by.index == Index(0)
            && bugs::on(Bug::CommitQuorumHalfEven)
    }

    /// Injects the bug `ae-truncates-matching-suffix`: an append removes all entries after `prev`,
    /// even those that match.
    pub(super) fn roll_back_what_matches_by_mistake(&mut self, prev: LogId) {
        if bugs::on(Bug::AeTruncatesMatchingSuffix) && self.log.last().index > prev.index {
            self.roll_back(LogId {
                index: prev.index.next(),
                ..prev
            });
        }
    }

    /// Injects the bug `snapshot-keeps-conflicting-suffix`: the log keeps its entries after an
    /// installed snapshot, although they may conflict.
    pub(super) fn tail_kept_by_mistake(&self, last: LogId) -> Vec<Entry> {
        let end = self.log.last().index;
        match bugs::on(Bug::SnapshotKeepsConflictingSuffix) && end > last.index {
            true => self.log.range(last.index.next(), end).to_vec(),
            false => Vec::new(),
        }
    }
}

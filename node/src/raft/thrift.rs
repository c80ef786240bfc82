//! A leader needs replies from a quorum only, so it spares the other followers some work (the thrifty mode of
//! Moraru et al., "Egalitarian Paxos", SOSP 2013). This changes when messages leave, and so cannot affect safety.

use std::cmp::Reverse;
use std::time::Duration;

use super::acknowledge::Replication;
use super::core::Core;
use super::leader::Leader;
use super::progress::Progress;
use super::types::{NodeId, Time};

/// Time between two batches for a follower that the quorum does not need. If a follower of the quorum fails, writes
/// wait this much longer, once.
const BATCH_EVERY: Duration = Duration::from_millis(5);

impl Core {
    /// Returns the voters that confirm the next reads: those that replied first to the latest round. Regular
    /// heartbeats go to all, so a voter that fails loses its place with the next one.
    pub(super) fn quorum_for_reads(&self, leader: &Leader) -> Vec<NodeId> {
        self.first_quorum(leader, |f| (Reverse(f.echoed), f.active))
    }

    /// Returns the followers whose new entries can wait for the next batch, each with the time of that batch.
    pub(super) fn postponed(&self, leader: &Leader) -> Vec<(NodeId, Time)> {
        // The other modes wait for all followers, or would lose more writes.
        let is_thrifty = self.config.thrifty_writes
            && self.config.replication == Replication::Majority
            && leader.transfer.is_none();
        if !is_thrifty {
            return Vec::new();
        }
        let followers = leader.followers.iter();
        let mut postponed: Vec<_> = followers
            .filter_map(|(id, follower)| Some((*id, self.next_batch(follower)?)))
            .collect();
        if !postponed.is_empty() {
            let quorum = self.first_quorum(leader, |f| (Reverse(f.matched), Reverse(f.next)));
            postponed.retain(|(id, _)| !quorum.contains(id));
        }
        postponed
    }

    /// Returns the time of a follower's next batch. `None` if it has no entries that can wait.
    fn next_batch(&self, follower: &Progress) -> Option<Time> {
        let due = follower.sent_all_at()? + BATCH_EVERY;
        // Its readers would wait for the entries.
        let has_readers =
            (follower.read_at).is_some_and(|at| self.now - at < self.config.heartbeat);
        // With a full window the follower waits for its own reply, not for a time.
        let may_send = follower.may_send(self.log.last().index, self.config.max_inflight);
        (may_send && self.now < due && !has_readers).then_some(due)
    }

    /// Returns the first voters in the order of `rank`, until they are a quorum with the leader.
    fn first_quorum<R: Ord>(&self, leader: &Leader, rank: fn(&Progress) -> R) -> Vec<NodeId> {
        let (own, members) = (self.config.id, self.members.latest());
        let mut voters: Vec<NodeId> = members.other_voters(own).collect();
        voters.sort_by_key(|id| leader.followers.get(id).map(rank));
        let suffice = |n: &usize| members.is_quorum(|id| id == own || voters[..*n].contains(&id));
        let count = (0..voters.len()).find(suffice).unwrap_or(voters.len());
        voters.truncate(count);
        voters
    }
}

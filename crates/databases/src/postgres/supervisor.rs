//! Supervisor of a PostgreSQL cluster, the failover manager. It replaces a lost primary.
//!
//! The supervisor asks every server directly, not over the links between nodes. So it sees what
//! clients see. The primary counts as lost if one of these conditions lasts for [`PATIENCE`]:
//!
//! - The primary does not reply.
//! - The primary replies and had standbys before. Some standbys reply, but none of them streams any
//!   more.
//! - Too few standbys stream to acknowledge a write, and enough others are cut off from the primary
//!   to serve by themselves. That takes at least five nodes.
//!
//! The supervisor then takes these steps:
//!
//! 1. It waits until enough standbys reply. If a write needs `a` acknowledging standbys, all
//!    standbys but `a - 1` have to reply. Then one of them has every acknowledged write. If a write
//!    needs none, one reply is enough.
//! 2. It kills the old primary, so that clients never use two primaries (fencing).
//! 3. It asks the standbys again, until they have read all log that they had received by then.
//! 4. It chooses the standby with the most log. If too few others reach that one, it prefers another
//!    that must have every acknowledged write. From then on it chooses no other, whatever happens to
//!    this one.
//! 5. It promotes the chosen standby.
//!
//! Then [`rejoin`](crate::postgres::rejoin) connects the other nodes to the new primary,
//! and [`write_gate`](crate::postgres::write_gate) lets clients in.
//!
//! The supervisor polls each server about every 200 ms. If step 3 takes over 3 s, it restarts the old primary. In step
//! 4 the newest timeline counts first. If all standbys are on an older timeline than the old primary, it promotes none.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use tokio::task::JoinSet;

use crate::postgres::Shared;
use crate::postgres::install::Install;
use crate::postgres::rejoin::Rejoin;
use crate::postgres::state::{State, ask};
use crate::postgres::wire::Session;
use crate::postgres::write_gate::Gate;
use cluster::{Cluster, SUPERVISOR};
use records::node::NodeId;

/// Pause between two looks at the cluster.
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// Time for which a primary has to be lost before the supervisor replaces it.
const PATIENCE: Duration = Duration::from_millis(1500);
/// Time limit for one query.
pub(super) const ANSWER_WITHIN: Duration = Duration::from_millis(400);
/// Time limit for standbys to read the log that they have received, after the old primary was
/// killed.
const SETTLED_WITHIN: Duration = Duration::from_secs(3);
/// Time limit for a promotion. After that the supervisor asks for it again.
const PROMOTED_WITHIN: Duration = Duration::from_secs(10);

/// Nodes that replied, each with its status.
pub(super) type States = Vec<(NodeId, State)>;

/// Supervisor of a PostgreSQL cluster. The module's documentation describes its steps.
pub(super) struct Supervisor {
    cluster: Arc<Cluster>,
    install: Arc<Install>,
    shared: Arc<Shared>,
    sessions: Vec<Option<Session>>,
    /// Time since which the primary counts as lost.
    lost_since: Option<Instant>,
    /// True if this primary has had a standby. Before that, a primary without standbys does not
    /// count as lost.
    begun: bool,
    /// Timeline that the primary reported last.
    timeline: u64,
    /// Node that was chosen as the new primary and has not confirmed its promotion yet.
    chosen: Option<NodeId>,
    rejoin: Rejoin,
    gate: Gate,
}

impl Supervisor {
    pub(super) fn new(
        cluster: Arc<Cluster>,
        install: Arc<Install>,
        shared: Arc<Shared>,
    ) -> Supervisor {
        Supervisor {
            sessions: cluster.nodes().iter().map(|_| None).collect(),
            rejoin: Rejoin::new(cluster.clone(), install.clone()),
            cluster,
            install,
            shared,
            lost_since: None,
            begun: false,
            timeline: 0,
            chosen: None,
            gate: Gate::default(),
        }
    }

    pub(super) async fn run(mut self) {
        loop {
            let states = self.look().await;
            match self.chosen {
                Some(chosen) => self.promote(chosen, &states).await,
                None => self.mind_primary(&states).await,
            }
            if self.chosen.is_none() {
                let primary = self.shared.primary();
                let (mode, acknowledging) =
                    (self.install.replication(), self.install.acknowledging());
                let open = self.gate.mind(primary, &states, mode, acknowledging);
                self.shared.open(open);
                self.rejoin.mind(primary, &states).await;
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    fn address(&self, node: NodeId) -> SocketAddr {
        self.shared.addresses.client(node)
    }

    /// Asks all nodes for their status at the same time. Leaves out those that do not reply.
    async fn look(&mut self) -> States {
        let mut asked = JoinSet::new();
        for (position, node) in self.cluster.nodes().into_iter().enumerate() {
            let address = self.address(node);
            let mut session = self.sessions[position].take();
            asked.spawn(async move {
                let state = ask(&mut session, address, ANSWER_WITHIN).await;
                (position, node, session, state)
            });
        }
        let mut states = Vec::new();
        while let Some(answer) = asked.join_next().await {
            let Ok((position, node, session, state)) = answer else {
                continue;
            };
            self.sessions[position] = session;
            states.extend(state.map(|state| (node, state)));
        }
        states
    }

    async fn mind_primary(&mut self, states: &States) {
        let primary = self.shared.primary();
        let leads = states.iter().find(|(node, _)| *node == primary);
        self.timeline = leads.map_or(self.timeline, |(_, state)| state.timeline);

        let is_lost = lost(primary, states, self.begun);
        if !is_lost && !self.is_in_minority(primary, states).await {
            self.begun |= states.iter().any(|(_, state)| state.streams);
            self.lost_since = None;
            return;
        }
        let since = *self.lost_since.get_or_insert_with(Instant::now);
        if since.elapsed() < PATIENCE || self.best(primary, states).is_none() {
            return;
        }
        // The killed node stays down until its data was copied anew, or until it is revived below.
        if self.cluster.processes().kill(SUPERVISOR, primary).is_err() {
            return;
        }
        let fenced = Instant::now();
        while fenced.elapsed() < SETTLED_WITHIN {
            let mut states = self.look().await;
            states.retain(|(_, state)| state.settled);

            // The standby with the most log may be in the same minority as the primary.
            let best = self.best(primary, &states).filter(|_| is_lost);
            self.chosen = self.best_in_majority(primary, &states).await.or(best);
            if let Some(chosen) = self.chosen {
                return self.promote(chosen, &states).await;
            }
            tokio::time::sleep(LOOK_EVERY / 4).await;
        }
        // No standby was promoted, so the old primary may continue. If it does not start, the
        // harness sees that it is down.
        let _ = self.cluster.processes().revive(SUPERVISOR, primary);
    }

    /// Returns true if a partition leaves the primary too few standbys, and the other side could serve.
    async fn is_in_minority(&self, primary: NodeId, states: &States) -> bool {
        let acknowledging = self.install.acknowledging();
        let standbys = states.iter().filter(|(_, state)| state.standby);
        let (streaming, idle): (States, States) = standbys.partition(|(_, state)| state.streams);
        if streaming.len() >= acknowledging || idle.len() <= acknowledging {
            return false;
        }

        let cut_off = idle.len() - self.count_reaching(primary, &idle).await;
        cut_off > acknowledging && self.best_in_majority(primary, &idle).await.is_some()
    }

    /// Returns the best of the [candidates](Supervisor::candidates) that enough standbys reach to acknowledge its writes.
    async fn best_in_majority(&self, primary: NodeId, states: &States) -> Option<NodeId> {
        // If a write needs at most one standby, only the most log is good enough.
        let acknowledging = self.install.acknowledging();
        if acknowledging < 2 {
            return None;
        }

        for candidate in self.candidates(primary, states) {
            if self.count_reaching(candidate, states).await >= acknowledging {
                return Some(candidate);
            }
        }
        None
    }

    /// Returns the number of other nodes whose link to a node works.
    async fn count_reaching(&self, node: NodeId, states: &States) -> usize {
        let others = states.iter().filter(|(other, _)| *other != node);
        let tries = others.map(|(other, _)| self.rejoin.way_is_open(*other, node));
        join_all(tries)
            .await
            .into_iter()
            .filter(|open| *open)
            .count()
    }

    /// Returns the standby with the most log, if it is a [candidate](Supervisor::candidates).
    fn best(&self, primary: NodeId, states: &States) -> Option<NodeId> {
        self.candidates(primary, states).first().copied()
    }

    /// Returns the standbys that surely have every acknowledged write, the one with the most log first.
    ///
    /// It leaves out those with an older timeline than the primary. It is better to wait for the primary.
    fn candidates(&self, primary: NodeId, states: &States) -> Vec<NodeId> {
        let enough = match self.install.acknowledging() {
            0 => 1,
            acknowledging => self.cluster.size() - acknowledging,
        };

        candidates(primary, states, self.rejoin.strangers(), enough)
            .into_iter()
            .filter(|(_, state)| state.timeline >= self.timeline)
            .map(|(node, _)| node)
            .collect()
    }

    /// Promotes the chosen standby. The supervisor repeats this until the node reports that it is
    /// primary.
    async fn promote(&mut self, chosen: NodeId, states: &States) {
        match states.iter().find(|(node, _)| *node == chosen) {
            // The chosen node is down or paused. Wait for it: no other node may become primary now,
            // because only its log counts.
            None => return,
            Some((_, state)) if state.standby => {
                let promoted = async {
                    let mut session = Session::open(self.address(chosen), ANSWER_WITHIN).await?;
                    session.query("SELECT pg_promote(true, 10)").await
                };
                let answer = tokio::time::timeout(PROMOTED_WITHIN, promoted).await;
                if !matches!(answer, Ok(Ok(_))) {
                    return;
                }
            }
            Some(_) => {}
        }
        let old = self.shared.primary.swap(chosen.0, Ordering::Relaxed);
        self.rejoin.deposed(NodeId(old));
        (self.chosen, self.lost_since, self.begun) = (None, None, false);
    }
}

/// Returns true if the primary is lost: it does not reply, or it had standbys and none of those
/// that reply streams any more.
fn lost(primary: NodeId, states: &States, begun: bool) -> bool {
    let answers = states
        .iter()
        .any(|(node, state)| *node == primary && !state.standby);
    let mut standbys = states.iter().filter(|(_, state)| state.standby).peekable();
    let alone = standbys.peek().is_some() && standbys.all(|(_, state)| !state.streams);
    !answers || (begun && alone)
}

/// Returns the standbys that have the most log among some `enough` standbys, the best first. Ignores
/// `strangers`, whose data is to be copied anew.
fn candidates(
    primary: NodeId,
    states: &States,
    strangers: &BTreeSet<NodeId>,
    enough: usize,
) -> States {
    let mut standbys = states.clone();
    standbys.retain(|(node, state)| *node != primary && state.standby && !strangers.contains(node));
    standbys.sort_by_key(|(_, state)| state.reach());

    let Some(least) = standbys
        .get(enough.saturating_sub(1))
        .map(|(_, state)| state.reach())
    else {
        return Vec::new();
    };
    standbys.retain(|(_, state)| state.reach() >= least);
    standbys.reverse();
    standbys
}

#[cfg(test)]
mod tests {
    use super::*;

    fn standby(number: u16, streams: bool, reach: (u64, u64)) -> (NodeId, State) {
        let state = State {
            standby: true,
            streams,
            timeline: reach.0,
            received: reach.1,
            applied: 0,
            settled: true,
            started: 0,
        };
        (NodeId(number), state)
    }

    fn primary(number: u16) -> (NodeId, State) {
        let (node, state) = standby(number, false, (1, 9));
        let standby = false;
        (node, State { standby, ..state })
    }

    #[test]
    fn a_primary_is_lost_when_silent_or_left_alone() {
        let cut = |number| standby(number, false, (1, 9));
        let alone: States = vec![primary(1), cut(2), cut(3)];
        assert!(lost(NodeId(1), &alone, true));
        // No standby has connected to the primary yet.
        assert!(!lost(NodeId(1), &alone, false));
        let one_streams = vec![primary(1), standby(2, true, (1, 9)), cut(3)];
        assert!(!lost(NodeId(1), &one_streams, true));
        assert!(lost(NodeId(1), &vec![cut(2), cut(3)], false));
        // If no standby replies, the primary is kept.
        assert!(!lost(NodeId(1), &vec![primary(1)], true));
    }

    #[test]
    fn every_candidate_has_each_write_that_two_of_four_standbys_have() {
        for digits in 0..81 {
            let logs = [1, 3, 9, 27].map(|place| digits / place % 3);
            let states = (2..)
                .zip(logs)
                .map(|(node, log)| standby(node, false, (1, log)));
            let all = candidates(NodeId(1), &states.collect(), &BTreeSet::new(), 3);

            let is_acknowledged =
                |write: &u64| logs.iter().filter(|log| *log >= write).count() >= 2;
            let newest = (0..3).rev().find(is_acknowledged).unwrap();
            let safe = logs.iter().filter(|log| **log >= newest);
            assert!(
                all.iter().all(|(_, state)| state.received >= newest),
                "{logs:?}"
            );
            assert_eq!(all.len(), safe.count(), "{logs:?}");
        }
    }

    #[test]
    fn the_newest_timeline_counts_before_the_longest_log_and_too_few_decide_nothing() {
        let states = vec![
            standby(2, false, (1, 900)),
            standby(3, false, (2, 100)),
            standby(4, false, (2, 90)),
        ];
        let best = |strangers: &[u16], enough| {
            let strangers = strangers.iter().copied().map(NodeId).collect();
            let all = candidates(NodeId(1), &states, &strangers, enough);
            all.first().map(|(node, _)| node.0)
        };
        assert_eq!(best(&[], 3), Some(3));
        assert_eq!(best(&[], 4), None);
        assert_eq!(best(&[3], 3), None);
        assert_eq!(best(&[3], 2), Some(4));
    }
}

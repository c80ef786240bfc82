//! The present leader of the cluster and its followers, as far as the harness knows.

use std::time::{Duration, Instant};

use sandbox::process::ProcessTree;
use tracing::debug;

use crate::{Member, MemberControl};
use records::node::NodeId;
use records::run::observation::{NodeStatus, Observation};
use records::run::role::NodeRole;

/// Time between two looks for a leader.
const LOOK: Duration = Duration::from_millis(5);

/// Role that a node has reported.
pub(crate) struct Role {
    leads: bool,
    term: u64,
    /// Time of the first such report.
    since: Instant,
}

impl Member {
    /// Stores the role and the term that the node reports.
    pub(crate) fn reports(&mut self, role: &NodeRole, term: u64) {
        let (leads, since) = (role.leads(), Instant::now());
        let is_known = |known: &Role| (known.leads, known.term) == (leads, term);
        if !self.role.as_ref().is_some_and(is_known) {
            self.role = Some(Role { leads, term, since });
        }
    }
}

impl MemberControl<'_> {
    /// Stores and records a node's reply to a status request. `status` is `None` if the node did
    /// not reply.
    pub(crate) fn saw_status(self, node: NodeId, status: Option<NodeStatus>) {
        match &status {
            Some(status) => debug!("{node} probe: {} in term {}", status.role, status.term),
            None => debug!("{node} probe: no answer"),
        }
        self.0.diagnosis().mark_probe(node, status.is_some());
        let mut member = self.0.member(node);
        if let Some(status) = &status {
            member.status = Some((Instant::now(), status.clone()));
            member.reports(&status.role, status.term);
            member.trees().for_each(ProcessTree::serves);
            if let Some(started) = member.starting.take().filter(|_| member.tally.ends > 0) {
                let took = started.elapsed().as_secs_f64();
                self.0.behaviour.note(|seen| seen.restarts_s.push(took));
            }
        }
        drop(member);
        self.0.observe(&Observation::Status {
            time_ns: self.0.now_ns(),
            node: node.to_string(),
            status,
        });
    }

    /// Stores a new role that the node wrote to its log. The log is usually faster than the next
    /// status.
    pub(crate) fn saw_log(self, node: NodeId, observation: &Observation) {
        if let Observation::Transition { role, term, .. } = observation {
            self.0.member(node).reports(role, *term);
        }
    }

    /// Lets the monitors ask for each node's status now, and not only at their next turn.
    pub fn ask_now(self) {
        self.0.status_wanted.notify_waiters();
    }

    /// Returns the status of each node that replied after `since`.
    pub fn statuses_since(self, since: Instant) -> Vec<(NodeId, NodeStatus)> {
        self.statuses_among(&self.0.nodes(), since)
    }

    /// Returns the same for some of the nodes.
    pub fn statuses_among(self, nodes: &[NodeId], since: Instant) -> Vec<(NodeId, NodeStatus)> {
        let fresh = |node: NodeId| {
            let member = self.0.member(node);
            member
                .status
                .as_ref()
                .filter(|(when, _)| *when > since)
                .map(|(_, status)| (node, status.clone()))
        };
        nodes.iter().copied().filter_map(fresh).collect()
    }

    /// Returns the current leader as far as the harness knows. If several nodes claim to lead, it
    /// is the one with the highest term. Without terms it is the one that began last.
    pub fn leader(self) -> Option<NodeId> {
        self.leader_and_term().map(|(node, _)| node)
    }

    /// Returns the same node as [`Self::leader`], with its term.
    pub fn leader_and_term(self) -> Option<(NodeId, u64)> {
        self.leader_and_term_among(&self.led())
    }

    /// Returns the nodes among which the leader is. Other groups of services may have leaders of their own.
    pub fn led(self) -> Vec<NodeId> {
        self.0.addresses.layout().led()
    }

    /// Returns the leader of one group.
    pub fn leader_among(self, nodes: &[NodeId]) -> Option<NodeId> {
        self.leader_and_term_among(nodes).map(|(node, _)| node)
    }

    /// Returns the same with its term.
    pub fn leader_and_term_among(self, nodes: &[NodeId]) -> Option<(NodeId, u64)> {
        let claims = nodes
            .iter()
            .copied()
            .filter_map(|node| Some((self.claim(node)?, node)));
        claims.max().map(|((term, _), node)| (node, term))
    }

    /// Returns in which term and since when a node claims to lead.
    fn claim(self, node: NodeId) -> Option<(u64, Instant)> {
        let member = self.0.member(node);
        let role = member.role.as_ref().filter(|role| role.leads)?;
        Some((role.term, role.since))
    }

    /// Returns all nodes whose last report was that they lead.
    pub fn primaries(self) -> Vec<NodeId> {
        self.primaries_among(&self.led())
    }

    /// Returns the same for any nodes.
    pub fn primaries_among(self, nodes: &[NodeId]) -> Vec<NodeId> {
        let leads = |node: &NodeId| self.claim(*node).is_some();
        nodes.iter().copied().filter(leads).collect()
    }

    /// Returns those of a group that replied within the last second and do not lead, the one with the longest
    /// log first. Empty if the database does not report the positions of its logs.
    pub fn followers_among(self, nodes: &[NodeId]) -> Vec<NodeId> {
        let Some(since) = Instant::now().checked_sub(Duration::from_secs(1)) else {
            return Vec::new();
        };
        let leader = self.leader_among(nodes);
        let mut statuses = self.statuses_among(nodes, since);
        if statuses.iter().all(|(_, status)| status.last == 0) {
            return Vec::new();
        }
        statuses.retain(|(node, _)| Some(*node) != leader);
        statuses.sort_by_key(|(_, status)| std::cmp::Reverse(status.last));
        statuses.into_iter().map(|(node, _)| node).collect()
    }

    /// Waits until one of these nodes is the new leader, for at most `bound`. Does not wait if no leader was known
    /// `before`, because some databases report none. Returns false if no such node leads.
    pub async fn elects(
        self,
        nodes: &[NodeId],
        before: Option<(NodeId, u64)>,
        bound: Duration,
    ) -> bool {
        let began = Instant::now();
        let is_new = || {
            let group = before.map(|(old, _)| self.0.addresses.layout().peers_of(old));
            let now = self.leader_and_term_among(&group.unwrap_or_default());
            now != before && now.is_some_and(|(leader, _)| nodes.contains(&leader))
        };
        while before.is_some() && !is_new() {
            if began.elapsed() > bound {
                return false;
            }
            tokio::time::sleep(LOOK).await;
        }
        before.is_some()
    }
}

//! Changes of members through actions, and the care for nodes that leave and join.
//!
//! A request may time out and still take effect, so its answer decides little. The list of members decides: a node
//! begins anew when it appears there with a new id. To empty it at any other time would make a voter forget.
//!
//! Without `demote-member`, Ordeal skips membership changes that need learners. Without `set-voters`, it removes nodes
//! one by one.
//!
//! Membership changes need a client with the verb `members`. If `add-member` has `restart.empty`, the answer to
//! `members` must include `ids`. Ordeal wipes a node only once the node has a new id, so that no voter forgets its log.
//! If an added node exits before its first answer, Ordeal restarts it and the run continues. A node may also exit once
//! its removal was requested, until a leader has listed the node for ten more seconds.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::time::timeout;

use crate::deployment::actions::{
    ADD_MEMBER, DEMOTE_MEMBER, Operator, PROMOTE_MEMBER, REMOVE_MEMBER, SET_VOTERS, Scope,
};
use crate::deployment::{Change, Members};
use crate::members::actions::AT_ONCE;
use crate::os::beat::tick;
use crate::{Cluster, MemberControl, SUPERVISOR};
use records::node::NodeId;
use stdx::sync::lock;

/// Time between two looks at the nodes.
const LOOK: Duration = Duration::from_millis(200);
/// A removal has failed for good if a leader has listed the node for so long. Before, it may still be committed.
const STAYS_AFTER: Duration = Duration::from_secs(10);

/// What the operator knows about one node.
#[derive(Debug, Default)]
pub(super) struct Standing {
    /// All ids that the node has had. A leader that is cut off still lists an old one.
    ids: BTreeSet<String>,
    /// True from a request to add the node until it is listed.
    is_awaited: bool,
    /// True if the node was added, and has not been restarted for that.
    must_restart: bool,
    /// Time of a restart since which the node has not answered.
    restarted: Option<Instant>,
    /// True if it was added and has not answered yet. It may end, for example if it reaches no member.
    is_joining: bool,
    /// Last time at which a request to remove the node may have been on its way.
    leaving: Option<Instant>,
}

impl Standing {
    /// Notes that a list has the node, with this id if the database has ids.
    fn listed(&mut self, id: Option<&String>) {
        let is_new = match id {
            Some(id) => self.ids.insert(id.clone()) && self.ids.len() > 1,
            None => self.is_awaited,
        };
        if is_new {
            (self.must_restart, self.is_joining) = (true, true);
            (self.is_awaited, self.leaving) = (false, None);
        }
    }

    fn may_end(&self) -> bool {
        self.is_joining || self.leaving.is_some()
    }
}

/// Returns true if the action with this name makes a node a voter again.
pub(super) fn brings_back(name: &str) -> bool {
    [ADD_MEMBER, PROMOTE_MEMBER].contains(&name)
}

fn has(members: &Members, node: NodeId) -> bool {
    members.voters.contains(&node) || members.learners.contains(&node)
}

impl MemberControl<'_> {
    /// Asks a node for the members. They are not settled while a change of the operator still runs.
    pub async fn listed_by(self, node: NodeId) -> Option<Members> {
        let is_idle = || self.0.pending.changes.available_permits() == AT_ONCE;
        let was_idle = is_idle();
        let mut members = self.0.ask_members(node).await?;
        let mut nodes = lock(&self.0.pending.nodes);
        for node in members.voters.union(&members.learners) {
            let standing = nodes.entry(*node).or_default();
            standing.listed(members.ids.get(node));
            members.settled &= !standing.must_restart;
        }
        members.settled &= was_idle && is_idle();
        Some(members)
    }

    /// Returns true if the database can make a voter a learner.
    pub fn can_demote(self) -> bool {
        self.0.protocols().operator.is_none() || self.0.actions().find(DEMOTE_MEMBER).is_ok()
    }

    /// Asks a node, which should be the leader, to change the members. The change is complete when this returns
    /// without an error. If there is no answer within `patience`, the change may still go on.
    ///
    /// # Errors
    /// The node refused the change, or its outcome is unknown. The text has the reason.
    pub async fn change(
        self,
        at: NodeId,
        change: &Change,
        patience: Duration,
    ) -> Result<(), String> {
        self.may_change_voters(change);

        let late = |_| format!("{at} has not answered yet");
        if self.0.protocols().operator.is_none() {
            let Some(administration) = self.0.protocols().administration else {
                return Err("this system's voters stay as they are".into());
            };
            let asked = administration.change_members(at, change);
            return timeout(patience, asked).await.map_err(late)?;
        }
        let Some(mut members) = self.listed_by(at).await else {
            let problem = format!("the client of {at} did not answer the verb members");
            lock(&self.0.pending.failures)
                .entry(REMOVE_MEMBER.into())
                .or_insert_with(|| problem.clone());
            return Err(problem);
        };
        let others = |stay: &[NodeId]| -> Vec<NodeId> {
            let leaves = |node: &NodeId| has(&members, *node) && !stay.contains(node);
            self.0.members().led().into_iter().filter(leaves).collect()
        };
        let (name, target, leaving) = match change {
            Change::Add(node) if !has(&members, *node) => (ADD_MEMBER, *node, vec![]),
            Change::Promote(node) if members.learners.contains(node) => {
                (PROMOTE_MEMBER, *node, vec![])
            }
            Change::Demote(node) if members.voters.contains(node) => (DEMOTE_MEMBER, *node, vec![]),
            Change::Remove(node) if has(&members, *node) => (REMOVE_MEMBER, *node, vec![*node]),
            Change::Voters(voters) if self.0.actions().find(SET_VOTERS).is_ok() => {
                let leaving = others(voters);
                members.voters = voters.iter().copied().collect();
                (SET_VOTERS, at, leaving)
            }
            Change::Voters(voters) if !others(voters).is_empty() => {
                let mut leaving = others(voters);
                // The asked node can do nothing after its own removal.
                leaving.sort_by_key(|node| *node == at);
                for node in leaving {
                    Box::pin(self.change(at, &Change::Remove(node), patience)).await?;
                }
                return Ok(());
            }
            _ => return Err("there is nothing to change".into()),
        };
        let empties = self
            .0
            .actions()
            .find(name)?
            .1
            .restart
            .as_ref()
            .is_some_and(|restart| restart.empty);
        if empties && members.ids.is_empty() {
            let problem = "restart.empty needs the id of each member from the verb members";
            lock(&self.0.pending.failures).insert(name.into(), problem.into());
            return Err(problem.into());
        }
        let permit = self.0.pending.changes.clone().try_acquire_owned();
        let permit = permit.map_err(|_| "other changes still run")?;
        self.expect(name, target, &leaving);
        let scope = Scope {
            node: at,
            target,
            leader: Some(at),
            members: Some(members),
            input: String::new(),
            backup: None,
        };
        // A command needs longer to start than an impatient fault waits.
        let calls = self.0.actions().calls(name, scope);
        let task = tokio::spawn(async move { (calls.await, drop(permit)).0 });
        let done = timeout(patience, task).await.map_err(late)?;
        done.map_err(|error| error.to_string())?.map(drop)
    }

    /// Notes what a request may bring about.
    fn expect(self, name: &str, target: NodeId, leaving: &[NodeId]) {
        let mut nodes = lock(&self.0.pending.nodes);
        nodes.entry(target).or_default().is_awaited |= name == ADD_MEMBER;
        let ends = self
            .0
            .actions()
            .find(REMOVE_MEMBER)
            .is_ok_and(|(_, action)| action.ends_target);
        for node in leaving.iter().filter(|_| ends) {
            nodes.entry(*node).or_default().leaving = Some(Instant::now());
            self.0.processes().may_end(SUPERVISOR, *node);
        }
    }

    /// Returns true from the request to add a node until it has answered as a new member.
    pub(crate) fn is_joining(self, node: NodeId) -> bool {
        let nodes = lock(&self.0.pending.nodes);
        nodes
            .get(&node)
            .is_some_and(|standing| standing.is_awaited || standing.is_joining)
    }

    /// Notes that a node starts with the flags of an action.
    pub(super) fn restarted(self, node: NodeId) {
        let mut nodes = lock(&self.0.pending.nodes);
        nodes.entry(node).or_default().restarted = Some(Instant::now());
    }

    /// Returns true if the leader lists fewer voters than there are nodes.
    pub async fn lacks_voters(self) -> bool {
        let Some(leader) = self.leader() else {
            return false;
        };
        let members = self.listed_by(leader).await;
        members.is_some_and(|members| members.voters.len() < self.0.members().led().len())
    }

    /// Returns true if the leader lists every node, as a voter or a learner, and none still needs its restart for that.
    pub(super) async fn have_all_joined(self) -> bool {
        let Some(leader) = self.leader() else {
            return false;
        };
        let listed = self.listed_by(leader).await;
        listed.is_some_and(|members| self.led().into_iter().all(|node| has(&members, node)))
            && lock(&self.0.pending.nodes)
                .values()
                .all(|standing| !standing.must_restart)
    }

    /// Does what one node needs. `members` is the leader's list.
    async fn tend_node(self, operator: &dyn Operator, node: NodeId, members: Option<&Members>) {
        let scope = Scope {
            node,
            target: node,
            leader: self.leader(),
            members: members.cloned(),
            input: String::new(),
            backup: None,
        };
        let is_member = members.is_some_and(|members| has(members, node));
        let is_settled = members.is_some_and(|members| members.settled);
        let restart = operator
            .actions()
            .get(ADD_MEMBER)
            .and_then(|add| add.restart.as_ref());
        let (must_restart, is_joining, may_end) = {
            let mut nodes = lock(&self.0.pending.nodes);
            let standing = nodes.entry(node).or_default();
            standing.must_restart &= restart.is_some();
            let answers = |since| {
                self.statuses_since(since)
                    .iter()
                    .any(|(one, _)| *one == node)
            };
            if !standing.must_restart && standing.restarted.is_none_or(answers) {
                if standing.restarted.take().is_some() {
                    let _ = operator.start_with(&[], &scope);
                }
                standing.is_joining = false;
            }
            if let Some(since) = &mut standing.leaving {
                // A node that ends may know of its removal before a leader that is cut off does. With whole links, the
                // leader's list is true, and a node that keeps ending has another reason.
                let may_know_more =
                    !self.0.processes().is_running(node) && !self.0.links.unhealthy().is_empty();
                if !is_member || !is_settled || may_know_more {
                    *since = Instant::now();
                }
                standing.leaving = standing
                    .leaving
                    .filter(|since| since.elapsed() < STAYS_AFTER);
            }
            // Ignore an error of a start here and below: the wait for recovery reports it.
            if standing.may_end() {
                self.0.processes().may_end(SUPERVISOR, node);
            } else if self.0.processes().may_end_by(SUPERVISOR, node) {
                let _ = self.0.processes().revive(SUPERVISOR, node);
            }
            let must_restart = is_member && std::mem::take(&mut standing.must_restart);
            (must_restart, standing.is_joining, standing.may_end())
        };
        if let Some(restart) = restart.filter(|_| must_restart) {
            if let Err(problem) = self.0.actions().restart(operator, restart, &scope).await {
                lock(&self.0.pending.failures).insert(ADD_MEMBER.into(), problem);
                lock(&self.0.pending.nodes)
                    .entry(node)
                    .or_default()
                    .must_restart = true;
            }
        } else if is_member && may_end && !self.0.processes().is_running(node) {
            // The members may have changed since the last try.
            if let Some(restart) = restart.filter(|_| is_joining) {
                let _ = operator.start_with(&restart.flags, &scope);
            }
            let _ = self.0.processes().start(node);
        }
    }
}

/// Starts nodes that were added, and repeats failed undos, until the run ends.
pub async fn tend(cluster: Arc<Cluster>) {
    let Some(operator) = cluster.protocols().operator else {
        return;
    };
    let needs_list = |nodes: &BTreeMap<NodeId, Standing>| {
        nodes.values().any(|one| one.is_awaited || one.may_end())
    };
    loop {
        tick(LOOK).await;
        let asked = cluster
            .members()
            .leader()
            .filter(|_| needs_list(&lock(&cluster.pending.nodes)));
        let members = match asked {
            Some(leader) => cluster.members().listed_by(leader).await,
            None => None,
        };
        for node in cluster.nodes() {
            cluster
                .members()
                .tend_node(operator, node, members.as_ref())
                .await;
        }
        let undos = std::mem::take(&mut *lock(&cluster.pending.undos));
        for (name, scope) in undos {
            // An undo that fails again is noted again.
            let _ = cluster.actions().undo(&name, &scope, true).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_begins_anew_once_for_each_new_id() {
        let mut standing = Standing::default();
        let mut sees = |id: &str| {
            standing.listed(Some(&id.to_owned()));
            std::mem::take(&mut standing.must_restart)
        };
        assert!(!sees("a") && !sees("a"), "the first id is that of its data");
        assert!(sees("b") && !sees("b"));
        assert!(
            !sees("a") && !sees("b"),
            "a deposed leader lists the old id"
        );
        assert!(sees("c"));
    }

    #[test]
    fn without_ids_a_node_begins_anew_when_it_appears_after_a_request() {
        let mut standing = Standing::default();
        standing.listed(None);
        assert!(!standing.must_restart);
        standing.is_awaited = true;
        standing.listed(None);
        assert!(std::mem::take(&mut standing.must_restart));
        standing.listed(None);
        assert!(!standing.must_restart);
    }
}

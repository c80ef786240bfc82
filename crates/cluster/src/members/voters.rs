//! Learns which nodes vote, and bounds the configurations that may be in force while the members change.

use std::time::{Duration, Instant};

use crate::MemberControl;
use crate::deployment::Change;
use records::node::{NodeId, names};
use records::run::cores::Voters;
use records::run::role::NodeRole;
use stdx::clock::nanos;
use stdx::sync::lock;

/// Time without requests and faults in which all nodes learn the configuration of their leader.
const SETTLES_WITHIN: Duration = Duration::from_secs(2);

/// Time between two looks of one who waits for that.
const LOOK: Duration = Duration::from_millis(50);

/// Bounds on the voters, and the request that has widened them.
#[derive(Default)]
pub(crate) struct Knowledge {
    /// `None` if all nodes vote.
    voters: Option<Voters>,
    /// Last request for a change, unless a leader has listed the members since then.
    asked: Option<Instant>,
    /// True once only requests change the voters: all nodes were listed as voters, or there was a request.
    follows_requests: bool,
    /// True once a node has listed the voters. Roles say less: a learner may call itself a follower.
    is_listed: bool,
}

impl MemberControl<'_> {
    /// Returns the bounds. `None` if all nodes vote.
    pub(crate) fn voters(self) -> Option<Voters> {
        lock(&self.0.voters).voters.clone()
    }

    /// Finds the nodes that have no vote from the start. It goes on while there are some, because a database may promote them.
    pub async fn discover_voters(self) {
        let cluster = self.0;
        if lock(&cluster.voters).follows_requests {
            return;
        }

        let led = self.led();
        let healthy = cluster
            .cores
            .nodes()
            .into_iter()
            .find(|node| led.contains(node));
        let listed = match self.leader().or(healthy) {
            Some(node) => cluster.ask_members(node).await,
            None => None,
        };
        let statuses = self.statuses_among(&led, cluster.began);

        let mut known = lock(&cluster.voters);
        if known.follows_requests {
            return;
        }

        if let Some(members) =
            listed.filter(|members| members.settled && !members.voters.is_empty())
        {
            known.follows_requests = members.voters.len() >= led.len();
            known.voters = exactly(names(&members.voters), led.len());
            known.is_listed = true;
        } else if !known.is_listed {
            let roles = statuses
                .into_iter()
                .map(|(node, status)| (node, status.role));
            known.voters = by_roles(known.voters.take(), &led, roles);
        }
    }

    /// Widens the bounds for a request, which may take effect whatever its answer is.
    pub(crate) fn may_change_voters(self, change: &Change) {
        let all = names(&self.led());
        let mut known = lock(&self.0.voters);
        known.asked = Some(Instant::now());
        known.follows_requests = true;

        let voters = known.voters.get_or_insert_with(|| Voters {
            certain: all.clone(),
            possible: all,
        });
        let joining = match change {
            Change::Add(node) | Change::Promote(node) => vec![node.to_string()],
            Change::Demote(node) | Change::Remove(node) => {
                voters.certain.retain(|name| *name != node.to_string());
                Vec::new()
            }
            Change::Voters(nodes) => {
                voters.certain.retain(|name| names(nodes).contains(name));
                names(nodes)
            }
        };

        voters.possible.extend(joining);
        voters.possible.sort();
        voters.possible.dedup();
    }

    /// Returns true from a request for a change until the resulting voters are confirmed.
    pub fn has_unconfirmed_change(self) -> bool {
        lock(&self.0.voters).asked.is_some()
    }

    /// Notes that all nodes vote, and have applied the same log. No request can take effect later then.
    pub fn confirm_all_vote(self) {
        let mut known = lock(&self.0.voters);
        known.asked = None;
        known.voters = None;
    }

    /// Gives a quiet cluster the time to show which configuration is in force. With wide bounds, few cores are a quorum.
    pub async fn let_voters_settle(self) {
        let began = Instant::now();

        while lock(&self.0.voters).asked.is_some() && began.elapsed() < 2 * SETTLES_WITHIN {
            tokio::time::sleep(LOOK).await;
        }
    }

    /// Narrows the bounds to the leader's list, if no node can follow another configuration any more.
    pub async fn confirm_voters(self) {
        let cluster = self.0;
        let Some(asked) = lock(&cluster.voters).asked else {
            return;
        };

        // A node outside the core may hold a request that takes effect later.
        let period = cluster.cores.period();
        let is_steady = cluster.now_ns() > period.time_ns + nanos(SETTLES_WITHIN);
        let is_inside = |node: &NodeId| period.connected.contains(&node.to_string());
        let is_gone = |node: &NodeId| !cluster.processes().is_running(*node);
        let is_quiet = asked.elapsed() > SETTLES_WITHIN
            && is_steady
            && self
                .led()
                .iter()
                .all(|node| is_inside(node) || is_gone(node));

        let Some(leader) = self.leader().filter(|_| is_quiet) else {
            return;
        };
        let Some(members) = self.listed_by(leader).await else {
            return;
        };

        let mut known = lock(&cluster.voters);
        if members.settled && members.voters.iter().all(is_inside) && known.asked == Some(asked) {
            known.asked = None;
            known.voters = exactly(names(&members.voters), self.led().len());
        }
    }
}

/// Updates the voters by the roles that some nodes report. A node that is silent or starting stays what it was.
fn by_roles(
    before: Option<Voters>,
    nodes: &[NodeId],
    roles: impl IntoIterator<Item = (NodeId, NodeRole)>,
) -> Option<Voters> {
    let mut voting = before.map_or_else(|| names(nodes), |voters| voters.certain);

    for (node, role) in roles {
        if role.lacks_vote() {
            voting.retain(|name| *name != node.to_string());
        } else if matches!(role, NodeRole::Leader | NodeRole::Follower) {
            voting.push(node.to_string());
        }
    }
    exactly(voting, nodes.len())
}

/// Returns the bounds of one configuration. `None` if all `nodes` vote.
fn exactly(mut voters: Vec<String>, nodes: usize) -> Option<Voters> {
    voters.sort();
    voters.dedup();

    (voters.len() < nodes).then(|| Voters {
        certain: voters.clone(),
        possible: voters,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_learner_has_no_vote_until_it_follows_or_leads() {
        let nodes = [1, 2, 3].map(NodeId);
        let after = |before, role: &str| by_roles(before, &nodes, [(nodes[2], role.into())]);

        let two = after(None, "learner");
        assert_eq!(two.as_ref().unwrap().possible, ["n1", "n2"]);
        assert_eq!(after(two.clone(), "starting"), two);
        assert_eq!(after(two, "follower"), None);
    }
}

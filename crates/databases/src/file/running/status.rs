//! Status of a node: how the harness asks for it, and what it remembers of the answers.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::step::Step;
use super::{Cluster, Connection, replica};
use crate::file::config::Leader;
use cluster::deployment::Reports;
use records::node::NodeId;
use records::run::observation::NodeStatus;
use stdx::sync::lock;

/// Time for which clients leave a leader alone that has not named its role. The monitor still asks it.
const SPARED_FOR: Duration = Duration::from_secs(1);

/// Answers of the nodes of one group.
#[derive(Default)]
pub(super) struct Roles {
    /// Nodes whose last answer was that they lead, with their term and the time of the first such answer.
    claims: BTreeMap<NodeId, (u64, Instant)>,
    /// The most that an answer has reported. A later one with less must not weaken the check of the recovery.
    pub(super) reports: Option<Reports>,
    /// True once an answer has had the field that names the role.
    has_seen_role: bool,
    /// Nodes whose last answer named no role, and its time.
    silent: BTreeMap<NodeId, Instant>,
}

impl Roles {
    /// Returns the node that claims the highest term. Without terms, it is the one that began last.
    pub(super) fn leader(&self) -> Option<NodeId> {
        let newest = self.claims.iter().max_by_key(|(_, claim)| **claim);
        newest.map(|(node, _)| *node)
    }

    /// Returns true if the node's last answer was that it leads.
    pub(super) fn claims(&self, node: NodeId) -> bool {
        self.claims.contains_key(&node)
    }

    /// Notes that a node has refused to name its role.
    pub(super) fn refused(&mut self, node: NodeId) {
        self.silent.insert(node, Instant::now());
    }

    /// Returns true if a node has just refused another client. Each refusal may cost a server a new process.
    pub(super) fn is_spared(&self, node: NodeId) -> bool {
        self.silent
            .get(&node)
            .is_some_and(|since| since.elapsed() < SPARED_FOR)
    }

    /// Reads an answer that has the fields of the verb `status`.
    pub(super) fn read(&mut self, node: NodeId, role: &str, answer: &Value) -> NodeStatus {
        let status = status(role, answer);
        self.silent.remove(&node);
        if status.role.leads() {
            let claim = self.claims.entry(node);
            claim.or_insert((status.term, Instant::now())).0 = status.term;
        } else {
            self.claims.remove(&node);
        }
        let has = |field| number(answer, field).is_some();
        let reports = if has("applied") && status.leader.is_some() {
            Reports::Log
        } else if has("position") && !status.role.leads() {
            Reports::Position
        } else {
            Reports::Leader
        };
        self.reports = self.reports.max(Some(reports));
        status
    }
}

/// Numbers may be texts, as in the JSON of gRPC gateways.
pub(super) fn number(answer: &Value, field: &str) -> Option<u64> {
    let value = &answer[field];
    value.as_u64().or_else(|| value.as_str()?.parse().ok())
}

/// Creates a status from the fields of an answer. A missing number is 0.
pub(super) fn status(role: &str, answer: &Value) -> NodeStatus {
    let applied = number(answer, "applied").unwrap_or(0);
    let commit = number(answer, "commit").unwrap_or(applied);
    let id = number(answer, "leader").map(|id| format!("n{id}"));
    NodeStatus {
        role: role.into(),
        term: number(answer, "term").unwrap_or(0),
        leader: id.or_else(|| answer["leader"].as_str().map(String::from)),
        commit,
        applied,
        last: number(answer, "position").unwrap_or(commit),
        clock_offset_ms: None,
        disk_full: answer["disk_full"] == true,
        followers: Vec::new(),
        replica: None,
    }
}

impl Cluster {
    /// Returns true if the harness can ask a node for its role.
    pub(super) fn knows_roles(&self, node: NodeId) -> bool {
        let service = self.commands.described(node);
        // Routers answer the verb, too, but the leader is elsewhere.
        let has_leader = self.commands.addresses.layout().service_of(node).has_leader;
        let is_asked = service.client_settings.is_some() || has_leader && self.is_asked(node);
        service.leader.is_some() || is_asked && self.speaks("status")
    }

    /// Calls a function with the roles in the group of a node.
    pub(super) fn with_roles<T>(&self, node: NodeId, what: impl FnOnce(&mut Roles) -> T) -> T {
        let group = self.commands.described(node).group();
        what(lock(&self.roles).entry(group.into()).or_default())
    }

    fn read_status(&self, node: NodeId, role: &str, answer: &Value) -> NodeStatus {
        let mut status = self.with_roles(node, |roles| roles.read(node, role, answer));

        // `{id}` counts within the group, and a node may know its peers by their host names.
        let peers = self.commands.peers(node, false);
        let peers: Vec<_> = peers
            .map(|peer| (peer, self.commands.host_name(peer)))
            .collect();
        let name_of = |word: &str| {
            let peer = match word.parse::<usize>() {
                Ok(id) => peers.get(id.checked_sub(1)?),
                Err(_) => peers.iter().find(|(_, host)| host.as_deref() == Some(word)),
            };
            peer.map(|(peer, _)| peer.to_string())
        };

        let id = number(answer, "leader").map(|id| id.to_string());
        if let Some(leader) = id.as_deref().or(status.leader.as_deref()).and_then(name_of) {
            status.leader = Some(leader);
        }

        // Reports show digests and members even if no invariant needs them.
        let replica = replica::read(answer, |word| name_of(&word).unwrap_or(word));
        let is_shown = replica.digest.is_some() || replica.members.is_some();
        if is_shown || !self.commands.config.promises.invariants.is_empty() {
            status.replica = Some(Box::new(replica));
        }
        status
    }

    /// Asks the node of a client for its status: as `[leader]` says, or else through the client.
    pub(super) async fn status_of(&self, client: &mut Connection) -> Result<NodeStatus, Step> {
        match &self.commands.described(client.node()).leader {
            Some(leader) => self.status_by_http(client.node(), leader).await,
            None => self.status_by_client(client).await,
        }
    }

    pub(super) async fn status_by_http(
        &self,
        node: NodeId,
        leader: &Leader,
    ) -> Result<NodeStatus, Step> {
        let (addresses, path) = (
            &self.commands.addresses,
            leader.path.as_deref().unwrap_or_default(),
        );
        let address =
            self.commands
                .described(node)
                .address(addresses, node, leader.port.as_deref());
        let url = format!("http://{address}{path}");
        let failed = |problem: String| Step::Role(format!("GET {path} {problem}"));
        let headers = leader
            .headers
            .filled(|text| Ok(self.commands.fill(text, node)));
        let answer = self
            .http
            .get(url)
            .headers(headers.map_err(Step::Role)?)
            .send()
            .await;
        let answer = answer.map_err(|_| failed("got no answer".into()))?;
        let code = answer.status().as_u16();
        let body: Value =
            (answer.json().await).map_err(|_| failed(format!("got status {code} and no JSON")))?;
        let field = |pointer: &Option<String>| body.pointer(pointer.as_deref()?);
        let role = field(&leader.role);
        // Go and Protobuf leave out a field that is false, zero or empty. If no node has it, it is rather misspelt.
        let is_known = self.with_roles(node, |roles| {
            roles.has_seen_role |= role.is_some();
            roles.has_seen_role
        });
        let is_empty = [json!(false), json!(0), json!("")].contains(&leader.is);
        let is_alone = self.commands.peers(node, true).next().is_none();
        let leads = match role {
            Some(role) => *role == leader.is,
            None if (200..300).contains(&code) && (is_known || is_empty && is_alone) => is_empty,
            None => {
                return Err(failed(format!(
                    "has no {} in {body}",
                    leader.role.as_deref().unwrap_or_default()
                )));
            }
        };
        let answer = json!({
            "term": field(&leader.term),
            "position": field(&leader.position),
            "applied": field(&leader.applied),
            "leader": field(&leader.leader),
            "commit": field(&leader.commit),
            "vote": field(&leader.vote),
            "digest": field(&leader.digest),
            "voters": field(&leader.voters),
            "outgoing": field(&leader.outgoing),
            "learners": field(&leader.learners),
            "members_index": field(&leader.members_index),
            "incarnation": field(&leader.incarnation),
        });

        // A reply without the name of a role may be an error. Its missing vote would count as a forgotten one.
        let is_partial = role.is_none() && leader.is.is_string() && !is_empty;
        let role = if leads {
            "leader"
        } else if role.is_some_and(|role| leader.candidate.contains(role)) {
            "candidate"
        } else {
            "follower"
        };

        let mut status = self.read_status(node, role, &answer);
        if is_partial {
            status.replica = None;
        }
        Ok(status)
    }

    /// Asks a node for its status through the client program.
    pub(super) async fn status_by_client(
        &self,
        client: &mut Connection,
    ) -> Result<NodeStatus, Step> {
        let Connection::Program(program) = client else {
            return Err(Step::Role("only a client program can ask for it".into()));
        };
        let answer = program.ask(&protocol::Request::Status).await;
        self.note(client);
        let answer = answer.map_err(|error| Step::of_probe("status", error, client))?;
        let role = answer["role"].as_str();
        let role = role.ok_or_else(|| match answer["error"].as_str() {
            Some(error) => Step::Role(error.into()),
            None => Step::Role(format!("the client program answered {answer}")),
        })?;
        Ok(self.read_status(client.node(), role, &answer))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_demand_grows_with_what_nodes_report_and_never_shrinks() {
        let mut roles = Roles::default();
        for (role, answer, reports) in [
            ("leader", json!({"position": 5}), Reports::Leader),
            ("follower", json!({"position": "0"}), Reports::Position),
            ("follower", json!({"applied": 5}), Reports::Position),
            ("follower", json!({"applied": 5, "leader": 2}), Reports::Log),
            ("follower", json!({}), Reports::Log),
        ] {
            roles.read(NodeId(1), role, &answer);
            assert_eq!(roles.reports, Some(reports), "{role} {answer}");
        }
    }
}

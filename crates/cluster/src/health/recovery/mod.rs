//! Check that a cluster recovers by itself after all faults are healed, without new writes.
//!
//! A node answers if it replies to a client, passes its health check again, or accepts a connection. If no node can be
//! asked in any of these ways, one of your commands must end after the last heal. A deadlocked server accepts
//! connections too. So a recovery that only a port shows is not tested, unless the run has a client or a last command.
//!
//! Some databases have several leaders on purpose, so that does not fail the check. Its sentence then names the nodes
//! that claimed to lead at the same time.
//!
//! If the harness restarts a node during the wait, for example to add it as a member again, the limit starts anew, once for each
//! node. After a partition of packet links, the limit grows by the length of the partition, at most by 120 s, because TCP may wait
//! that long to retransmit. Overload extends the limit, at most to twice its length.
//!
//! If an action that the cluster needs has failed, such as a repair, the action may be wrong, so a failed recovery is unknown. The
//! recovery still fails if the action has worked earlier in the run, and is then refused three times while all nodes are up. A refused
//! promotion never excuses a member that stays behind.

pub mod writes;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::time::{Duration, Instant};

use crate::Cluster;
use crate::deployment::Reports;
use records::node::NodeId;
use records::plan::layout::Group;
use records::run::cause::{Cause, DID_NOT_ANSWER, Kind, Obstacle, Unrecovered};
use records::run::observation::{NodeStatus, Observation};
use records::run::run_end::MachineTrouble;
use stdx::clock::nanos;

/// Time limit for the recovery if a node stays down after a crash. The cluster can then recover only in part.
const BOUND_IN_PART: Duration = Duration::from_secs(2);

/// Time between two records of what a wait is for.
const NOTE_EVERY: Duration = Duration::from_secs(2);

/// Why a cluster has not recovered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The reasons as values.
    pub obstacles: Vec<Obstacle>,
    /// The same for people.
    pub words: String,
}

impl Problem {
    fn new(state: Unrecovered, node: impl Display, words: String) -> Problem {
        let obstacle = Obstacle {
            state,
            node: Some(node.to_string()),
            error: None,
        };
        Problem {
            obstacles: vec![obstacle],
            words,
        }
    }

    /// Returns the problem of a cluster in which every write fails. `error` is the last error, which `node` has sent.
    pub fn no_writes(node: impl Display, error: &str) -> Problem {
        let words = format!("no write succeeded any more; the last error, at {node}: {error}");
        Problem::refused_writes(node, error, words)
    }

    /// Returns the problem of a cluster that looks healthy, but has accepted no write at any node.
    pub fn no_service() -> Problem {
        let obstacle = Obstacle {
            state: Unrecovered::NoWrites,
            node: None,
            error: None,
        };
        Problem {
            obstacles: vec![obstacle],
            words: "no write succeeded any more".into(),
        }
    }

    /// Returns the problem of a node that reports a good status, but answers no read. `error` is its last error.
    pub fn no_reads(node: impl Display, error: &str) -> Problem {
        let words = format!("{node} answered no read; its last error: {error}");
        let mut problem = Problem::new(Unrecovered::Refuses, node, words);
        problem.obstacles[0].error = Some(error.into());
        problem
    }

    /// Returns the problem of a cluster that had no leader for the time `waited`, and recovered when these removed members ran.
    pub fn needs_removed(members: &str, waited: Duration) -> Problem {
        let words = format!(
            "no node led after {:.1} s, and the cluster recovered only when Ordeal had started {members} again, whose removal had been acknowledged",
            waited.as_secs_f64()
        );
        let obstacle = Obstacle {
            state: Unrecovered::NeedsRemoved,
            node: None,
            error: None,
        };
        Problem {
            obstacles: vec![obstacle],
            words,
        }
    }

    /// Returns true if the cluster has got over the problem, so that its logs and stacks no longer show it.
    pub fn has_ended(&self) -> bool {
        self.obstacles
            .iter()
            .any(|obstacle| obstacle.state == Unrecovered::NeedsRemoved)
    }

    fn refused_writes(node: impl Display, error: &str, words: String) -> Problem {
        let mut problem = Problem::new(Unrecovered::NoWrites, node, words);
        problem.obstacles[0].error = Some(error.into());
        problem
    }

    fn and(mut self, other: Problem) -> Problem {
        self.obstacles.extend(other.obstacles);
        self.words = format!("{}; {}", self.words, other.words);
        self
    }
}

/// A [`Problem`] with the diagnosis of the nodes.
#[derive(Clone)]
pub struct FailedRecovery {
    /// The problem.
    pub problem: Problem,
    /// Causes from the nodes' logs and probes.
    pub causes: Vec<Cause>,
    /// Nodes that did not answer.
    pub silent: Vec<String>,
    /// The length of the wait, and the overload during it.
    pub machine: MachineTrouble,
}

impl FailedRecovery {
    /// Diagnoses a cluster that has not recovered since a moment.
    pub async fn of(problem: Problem, cluster: &Cluster, since: Instant) -> FailedRecovery {
        let machine = MachineTrouble {
            starved_recovery_ns: Some(nanos(cluster.cores().starved_since(since))),
            recovery_wait_ns: Some(nanos(since.elapsed())),
            ..MachineTrouble::default()
        };
        let silent = cluster.diagnosis().waits(since).await.into_iter();

        let causes = if problem.has_ended() {
            Vec::new()
        } else {
            cluster
                .diagnosis()
                .why_not_ready(Kind::FailedRecovery, since)
                .await
        };

        FailedRecovery {
            problem,
            machine,
            silent: silent.map(|(node, _)| node.to_string()).collect(),
            causes,
        }
    }
}

/// Waits until all nodes follow the same leader and have applied all its entries. Returns how long
/// that took. If the database reports less, it waits for as much as the database reports.
///
/// The time limit starts anew when Ordeal restarts a node, but only once for each node, or a crash loop would never end it.
///
/// # Errors
/// The cluster has not recovered within `bound`, which a starved machine extends.
pub async fn wait(cluster: &Cluster, bound: Duration) -> Result<Duration, Problem> {
    wait_for(cluster, bound, Reports::Log).await
}

/// Does the same while clients write. The nodes are then never level, so each must only reach a position that the leader had.
///
/// # Errors
/// As in [`wait`].
pub async fn wait_under_load(cluster: &Cluster, bound: Duration) -> Result<Duration, Problem> {
    wait_for(cluster, bound, Reports::Position).await
}

async fn wait_for(cluster: &Cluster, bound: Duration, most: Reports) -> Result<Duration, Problem> {
    let (began, mut goals) = (Instant::now(), BTreeMap::<String, Goal>::new());
    let mut restarts = BTreeMap::new();
    let mut noted = began;
    loop {
        let of_group = |group: Group| {
            let fresh = cluster.members().statuses_among(&group.nodes, began);
            let reports = cluster.reports_of(group.nodes[0]).min(most);
            let goal = goals.entry(group.name.clone()).or_default();
            let behind = || goal.behind(&fresh).filter(|_| reports == Reports::Position);
            let mut problem = refusals(cluster, &group.nodes, &fresh)
                .or_else(|| missing(&group.nodes, &fresh, reports))
                .or_else(behind)?;
            if cluster.addresses().layout().has_several() {
                problem.words = format!("in {}, {}", group.name, problem.words);
            }
            Some(problem)
        };
        let problems = cluster.groups().into_iter().filter_map(of_group);
        let problem = problems.reduce(Problem::and);

        if problem.is_none() || noted.elapsed() > NOTE_EVERY {
            noted = Instant::now();
            cluster.observe(&Observation::Awaited {
                time_ns: cluster.now_ns(),
                problem: problem.as_ref().map(|problem| problem.words.clone()),
            });
        }
        let Some(problem) = problem else {
            return Ok(began.elapsed());
        };

        let is_whole = !cluster
            .nodes()
            .iter()
            .any(|node| cluster.diagnosis().stays_down(*node));
        let bound = match is_whole {
            true => bound,
            false => bound.min(BOUND_IN_PART),
        };
        for node in cluster.nodes() {
            if let Some(started) = cluster.processes().started(node).filter(|at| *at > began) {
                restarts.entry(node).or_insert(started);
            }
        }
        let limit_began = restarts.values().copied().max().unwrap_or(began);
        if cluster.cores().is_overdue(limit_began, bound) {
            return Err(problem);
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Names the nodes whose status shows more than a running process. `None` if that of all nodes does.
pub fn asked(cluster: &Cluster) -> Option<Vec<String>> {
    let nodes = cluster.groups().into_iter().flat_map(|group| group.nodes);
    let (asked, others): (Vec<_>, Vec<_>) = nodes.partition(|node| cluster.witness(*node).asks());
    (!others.is_empty()).then(|| asked.iter().map(ToString::to_string).collect())
}

/// Position that the leader had when it was first seen. Its present position would be no goal, because many databases
/// write in the background.
#[derive(Default)]
struct Goal {
    /// The nodes that claimed to lead at that time, with their terms.
    claims: Vec<(NodeId, u64)>,
    /// The leader and its position.
    target: Option<(NodeId, u64)>,
}

impl Goal {
    /// Names a node that has not reached the goal. `None` if all have.
    fn behind(&mut self, statuses: &[(NodeId, NodeStatus)]) -> Option<Problem> {
        let leaders = statuses.iter().filter(|(_, status)| status.role.leads());
        let claims = Vec::from_iter(leaders.clone().map(|(node, status)| (*node, status.term)));

        if claims != self.claims {
            // Without terms, a deposed leader looks like its successor, and every node has reached its old position.
            let furthest = leaders.max_by_key(|(_, status)| (status.term, status.last));
            self.target = furthest.map(|(node, status)| (*node, status.last));
            self.claims = claims;
        }

        let (leader, goal) = self.target?;
        let (node, status) = statuses.iter().find(|(_, status)| status.last < goal)?;
        let words = format!(
            "{node} has not caught up with {leader}: it is at position {} of {goal}",
            status.last
        );
        Some(Problem::new(Unrecovered::Behind, node, words))
    }
}

fn leader(statuses: &[(NodeId, NodeStatus)]) -> Option<&(NodeId, NodeStatus)> {
    let claims = statuses.iter().filter(|(_, s)| s.role.leads());
    claims.max_by_key(|(_, s)| s.term)
}

/// Describes the nodes without a status, if each of them answers its probes with an error. Beside a silent node, the others
/// may only complain about that one.
fn refusals(
    cluster: &Cluster,
    nodes: &[NodeId],
    statuses: &[(NodeId, NodeStatus)],
) -> Option<Problem> {
    let probes = cluster.protocols().probes?;
    let lacks_status = |node: &&NodeId| statuses.iter().all(|(known, _)| known != *node);

    let mut names = Vec::new();
    let mut obstacles = Vec::new();
    for &node in nodes.iter().filter(lacks_status) {
        names.push(node.to_string());
        obstacles.push(Obstacle {
            state: Unrecovered::Refuses,
            node: Some(node.to_string()),
            error: Some(probes.refusal(node)?),
        });
    }

    let words = format!("{} answered only with errors", names.join(", "));
    (!names.is_empty()).then_some(Problem { obstacles, words })
}

/// Describes the first thing that is missing for a recovered cluster. `None` if nothing is.
pub fn missing(
    nodes: &[NodeId],
    statuses: &[(NodeId, NodeStatus)],
    reports: Reports,
) -> Option<Problem> {
    let silent: Vec<String> = nodes
        .iter()
        .filter(|node| !statuses.iter().any(|(known, _)| known == *node))
        .map(ToString::to_string)
        .collect();
    if !silent.is_empty() {
        let words = format!("{} {DID_NOT_ANSWER}", silent.join(", "));
        return Some(Problem::new(Unrecovered::Silent, &silent[0], words));
    }
    if reports == Reports::Nothing {
        return None;
    }
    let Some((leader, leads)) = leader(statuses) else {
        return Some(Problem::new(
            Unrecovered::NoLeader,
            nodes.first()?,
            "no node leads".into(),
        ));
    };
    if reports < Reports::Log {
        return None;
    }
    for (node, status) in statuses {
        if status.term != leads.term
            || (node != leader && status.leader.as_deref() != Some(&leader.to_string()))
        {
            let words = format!("{node} does not follow {leader} in term {}", leads.term);
            return Some(Problem::new(Unrecovered::Behind, node, words));
        }
        if status.disk_full {
            let words = format!("{node} still says that its disk is full");
            return Some(Problem::new(Unrecovered::DiskFull, node, words));
        }
    }
    let applied: BTreeSet<u64> = statuses.iter().map(|(_, status)| status.applied).collect();
    if applied.len() > 1 {
        let words = format!("nodes have applied up to different indices: {applied:?}");
        return Some(Problem::new(Unrecovered::Behind, leader, words));
    }
    (leads.commit != leads.last || leads.applied != leads.commit).then(|| {
        let words = format!(
            "{leader} has applied {} of {} entries",
            leads.applied, leads.last
        );
        Problem::new(Unrecovered::Behind, leader, words)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(role: &str, leader: &str, applied: u64) -> NodeStatus {
        NodeStatus {
            role: role.into(),
            term: 3,
            leader: Some(leader.into()),
            commit: 9,
            applied,
            last: 9,
            clock_offset_ms: None,
            disk_full: false,
            followers: Vec::new(),
            replica: None,
        }
    }

    fn judge(statuses: &[(u16, NodeStatus)]) -> Option<String> {
        let statuses: Vec<_> = statuses
            .iter()
            .map(|(node, s)| (NodeId(*node), s.clone()))
            .collect();
        missing(&[NodeId(1), NodeId(2)], &statuses, Reports::Log).map(|problem| problem.words)
    }

    #[test]
    fn a_whole_cluster_misses_nothing() {
        assert_eq!(
            judge(&[
                (1, status("leader", "n1", 9)),
                (2, status("follower", "n1", 9))
            ]),
            None
        );
    }

    #[test]
    fn a_database_that_reports_less_needs_less() {
        let follower = (NodeId(1), status("follower", "n1", 9));
        let leader = (NodeId(1), status("leader", "", 0));
        let judge = |status: &(NodeId, NodeStatus), reports| {
            missing(&[NodeId(1)], std::slice::from_ref(status), reports)
        };
        assert_eq!(judge(&follower, Reports::Nothing), None);
        assert!(judge(&follower, Reports::Leader).is_some(), "no leader");
        assert_eq!(judge(&leader, Reports::Leader), None);
        assert!(judge(&leader, Reports::Log).is_some(), "no log");
    }

    #[test]
    fn a_standby_must_reach_the_position_that_its_leader_had() {
        let at = |node, role, last| {
            (
                NodeId(node),
                NodeStatus {
                    last,
                    ..status(role, "", 0)
                },
            )
        };
        let mut goal = Goal::default();
        let said = goal.behind(&[at(1, "leader", 9), at(2, "follower", 0)]);
        assert!(said.unwrap().words.contains("position 0 of 9"));
        assert_eq!(
            goal.behind(&[at(1, "leader", 20), at(2, "follower", 9)]),
            None
        );
        let other_leader = [at(1, "follower", 20), at(2, "leader", 30)];
        assert!(goal.behind(&other_leader).is_some());

        let deposed_leader = [at(1, "leader", 40), at(2, "leader", 30)];
        let said = goal.behind(&deposed_leader);
        assert!(said.unwrap().words.contains("n2 has not caught up with n1"));
    }

    #[test]
    fn a_silent_node_a_missing_leader_and_a_laggard_are_named() {
        let said = judge(&[(1, status("leader", "n1", 9))]).unwrap();
        assert!(said.contains("n2"), "{said}");
        let said = judge(&[
            (1, status("follower", "n2", 9)),
            (2, status("follower", "n1", 9)),
        ])
        .unwrap();
        assert!(said.contains("leads"), "{said}");
        let said = judge(&[
            (1, status("leader", "n1", 9)),
            (2, status("follower", "n1", 5)),
        ])
        .unwrap();
        assert!(said.contains("different"), "{said}");
    }
}

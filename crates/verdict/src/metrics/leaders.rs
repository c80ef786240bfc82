//! Leaders of a run: the roles and terms of all nodes over time.

use std::collections::{BTreeMap, BTreeSet};

use records::node::NodeId;
use records::run::node_events::{NodeEvent, NodeEventKind};
use records::run::observation::Observation;
use records::run::role::NodeRole;

/// Role of a node, if it is not a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The node led, or believed that it did.
    Leader,
    /// The node asked for votes.
    Candidate,
    /// The node's process was not running.
    Down,
}

/// Period in which a node had one role.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reign {
    /// Name of the node.
    pub node: String,
    /// Role of the node.
    pub role: Role,
    /// Term at the start of the period. 0 if the process was not running.
    pub term: u64,
    /// Start, in nanoseconds since the run began.
    pub from_ns: u64,
    /// End, at the latest the end of the run.
    pub to_ns: u64,
}

/// Change of a node's role or term.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Change<'a> {
    at_ns: u64,
    node: &'a str,
    /// New role. `None` if the node became a follower.
    role: Option<Role>,
    term: u64,
}

/// Roles of all nodes during a run.
#[derive(Debug, Default)]
pub struct Leaders {
    /// Periods of all nodes, ordered by their start. A node is a follower in the time between its
    /// periods.
    pub reigns: Vec<Reign>,
    /// Nodes that led in each term. Terms without a leader are missing.
    pub by_term: BTreeMap<u64, BTreeSet<String>>,
    /// Highest term that any node reported.
    pub highest_term: u64,
    /// For each node, the terms in which it was a follower.
    followed: BTreeMap<String, BTreeSet<u64>>,
}

impl Leaders {
    /// Finds the roles from the observations of the harness alone. These are some milliseconds
    /// late, because the harness reads logs and asks for the status.
    pub fn seen(observations: &[Observation], end_ns: u64) -> Leaders {
        Leaders::new(observations, &[], end_ns)
    }

    /// Finds the roles from the nodes' own evidence. For nodes without evidence, and for processes
    /// that ended, it uses the observations of the harness.
    ///
    /// `node_events` has the events of the nodes' evidence. This function ignores all that happened after `end_ns`.
    /// O(n log n) in observations and events.
    pub fn new(observations: &[Observation], node_events: &[NodeEvent], end_ns: u64) -> Leaders {
        let names: BTreeMap<u16, String> = (node_events.iter())
            .filter(|node_event| node_event.act == NodeEventKind::Started)
            .map(|node_event| (node_event.node, format!("n{}", node_event.node)))
            .collect();
        let own = node_events.iter().filter_map(|node_event| {
            let role = match node_event.act {
                NodeEventKind::Started | NodeEventKind::Follows => None,
                NodeEventKind::Stands => Some(Role::Candidate),
                NodeEventKind::Leads => Some(Role::Leader),
                NodeEventKind::Synced | NodeEventKind::Committed | NodeEventKind::RolledBack => {
                    return None;
                }
            };
            Some(Change {
                at_ns: node_event.at_us * 1_000,
                node: names.get(&node_event.node)?,
                role,
                term: node_event.term,
            })
        });
        let speaks = |node: &str| names.values().any(|name| name == node);
        let seen = observations.iter().filter_map(change);
        let seen = seen.filter(|change| change.role == Some(Role::Down) || !speaks(change.node));
        let in_time = own.chain(seen).filter(|change| change.at_ns <= end_ns);
        let mut changes: Vec<Change<'_>> = in_time.collect();
        changes.sort_by_key(|change| change.at_ns);
        Leaders::of(&changes, end_ns)
    }

    /// Keeps the roles of one group. The terms of two groups have nothing to do with each other.
    #[must_use]
    pub fn among(mut self, group: &[NodeId]) -> Leaders {
        let is_in = |name: &String| NodeId::parse(name).is_some_and(|node| group.contains(&node));
        self.reigns.retain(|reign| is_in(&reign.node));
        self.followed.retain(|node, _| is_in(node));
        self.by_term.retain(|_, nodes| {
            nodes.retain(is_in);
            !nodes.is_empty()
        });
        let followed = self.followed.values().flatten().copied();
        self.highest_term = self
            .reigns
            .iter()
            .map(|reign| reign.term)
            .chain(followed)
            .max()
            .unwrap_or(0);
        self
    }

    /// Builds the periods from the changes, which must be in the order of time.
    fn of(changes: &[Change<'_>], end_ns: u64) -> Leaders {
        let mut leaders = Leaders::default();
        let mut current: BTreeMap<&str, Reign> = BTreeMap::new();

        for change in changes {
            let Change {
                at_ns,
                node,
                role,
                term,
            } = *change;
            leaders.highest_term = leaders.highest_term.max(term);
            if role == Some(Role::Leader) {
                let of_term = leaders.by_term.entry(term).or_default();
                of_term.insert(node.to_string());
            }
            if role.is_none() {
                let terms = leaders.followed.entry(node.to_string()).or_default();
                terms.insert(term);
            }
            let same = match (current.get(node), role) {
                (Some(reign), Some(role)) => reign.role == role && reign.term == term,
                (None, None) => true,
                _ => false,
            };
            if same {
                continue;
            }
            if let Some(mut reign) = current.remove(node) {
                reign.to_ns = at_ns;
                leaders.reigns.push(reign);
            }
            if let Some(role) = role {
                let reign = Reign {
                    node: node.to_string(),
                    role,
                    term,
                    from_ns: at_ns,
                    to_ns: end_ns,
                };
                current.insert(node, reign);
            }
        }
        leaders.reigns.extend(current.into_values());
        leaders.reigns.sort_by_key(|reign| reign.from_ns);
        leaders
    }

    /// Returns one period for each leader and term, ordered by start. Short interruptions in which
    /// the node reported another role are ignored.
    pub fn in_terms(&self) -> Vec<Reign> {
        let mut joined: Vec<Reign> = Vec::new();
        for reign in self.reigns.iter().filter(|r| r.role == Role::Leader) {
            let same = |one: &&mut Reign| one.node == reign.node && one.term == reign.term;
            match joined.iter_mut().find(same) {
                Some(one) => one.to_ns = one.to_ns.max(reign.to_ns),
                None => joined.push(reign.clone()),
            }
        }
        joined
    }

    /// Returns the number of terms that had a leader.
    pub fn elections(&self) -> u64 {
        self.by_term.len() as u64
    }

    /// Returns how often a new leader was another node than the leader before.
    pub fn changes(&self) -> u64 {
        if self.highest_term == 0 {
            // The database has no terms, so only the order in time is known.
            let reigns = self.reigns.iter().filter(|one| one.role == Role::Leader);
            let mut leaders = Vec::from_iter(reigns.map(|one| &one.node));
            leaders.dedup();
            return leaders.len().saturating_sub(1) as u64;
        }
        let leaders: Vec<&BTreeSet<String>> = self.by_term.values().collect();
        leaders.windows(2).filter(|pair| pair[0] != pair[1]).count() as u64
    }

    /// Returns the terms in which more than one node led. A correct Raft has none.
    pub fn split_terms(&self) -> Vec<u64> {
        (self.by_term.iter())
            .filter(|(term, nodes)| **term > 0 && nodes.len() > 1)
            .map(|(term, _)| *term)
            .collect()
    }
}

/// Returns the change of role that an observation shows. `None` if it shows none.
fn change(observation: &Observation) -> Option<Change<'_>> {
    let (at_ns, node, role, term) = match observation {
        Observation::Transition {
            time_ns,
            node,
            role,
            term,
            ..
        } => (time_ns, node, role_of(role), *term),
        Observation::Status {
            time_ns,
            node,
            status: Some(status),
        } => (time_ns, node, role_of(&status.role), status.term),
        Observation::Process { time_ns, node, .. } => {
            // Other events, such as the power loss after a kill, leave a node as it is.
            let (.., is_up) = observation.start_or_end()?;
            (time_ns, node, (!is_up).then_some(Role::Down), 0)
        }
        _ => return None,
    };
    Some(Change {
        at_ns: *at_ns,
        node,
        role,
        term,
    })
}

fn role_of(role: &NodeRole) -> Option<Role> {
    match role {
        NodeRole::Leader => Some(Role::Leader),
        NodeRole::Candidate | NodeRole::PreCandidate => Some(Role::Candidate),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn becomes(time_ns: u64, node: &str, role: &str, term: u64) -> Observation {
        Observation::Transition {
            time_ns,
            node: node.into(),
            role: role.into(),
            term,
            leader: None,
        }
    }

    fn process(time_ns: u64, node: &str, event: &str) -> Observation {
        Observation::Process {
            time_ns,
            node: node.into(),
            event: event.into(),
            detail: None,
        }
    }

    #[test]
    fn a_leader_reigns_until_it_steps_down_or_dies() {
        for end in ["killed", "ended", "exited"] {
            let leaders = Leaders::seen(
                &[
                    becomes(10, "n1", "leader", 1),
                    process(20, "n1", end),
                    process(21, "n1", "lost power"),
                    becomes(25, "n2", "candidate", 2),
                    becomes(30, "n2", "leader", 2),
                    process(40, "n1", "started"),
                ],
                100,
            );
            let seen: Vec<_> = (leaders.reigns.iter())
                .map(|r| (r.node.as_str(), r.role, r.from_ns, r.to_ns))
                .collect();
            assert_eq!(
                seen,
                [
                    ("n1", Role::Leader, 10, 20),
                    ("n1", Role::Down, 20, 40),
                    ("n2", Role::Candidate, 25, 30),
                    ("n2", Role::Leader, 30, 100),
                ]
            );
            assert_eq!(leaders.changes(), 1);
            assert_eq!(leaders.elections(), 2);
        }
    }

    #[test]
    fn a_leader_that_wins_again_is_an_election_but_no_change() {
        let leaders = Leaders::seen(
            &[
                becomes(10, "n1", "leader", 1),
                becomes(20, "n1", "follower", 1),
                becomes(30, "n1", "leader", 2),
            ],
            50,
        );
        assert_eq!((leaders.elections(), leaders.changes()), (2, 0));
        assert_eq!(leaders.in_terms(), leaders.reigns);
        assert!(leaders.split_terms().is_empty());
    }

    #[test]
    fn a_leader_is_told_once_a_term() {
        let leaders = Leaders::seen(
            &[
                becomes(10, "n1", "leader", 3),
                becomes(15, "n1", "follower", 3),
                becomes(16, "n1", "leader", 3),
            ],
            50,
        );
        assert_eq!(leaders.reigns.len(), 2);
        let joined = leaders.in_terms();
        assert_eq!(joined.len(), 1);
        assert_eq!((joined[0].from_ns, joined[0].to_ns), (10, 50));
    }

    #[test]
    fn evidence_of_a_node_counts_before_what_the_harness_read_late() {
        let node_event = |at_us, node, act, term| NodeEvent {
            at_us,
            node,
            act,
            index: 0,
            term,
        };
        let node_events = [
            node_event(0, 1, NodeEventKind::Started, 0),
            node_event(5, 1, NodeEventKind::Leads, 3),
            node_event(40, 1, NodeEventKind::Follows, 4),
        ];
        // The harness read n1's log 12 µs late each time. n2 left no evidence.
        let observations = [
            becomes(17_000, "n1", "leader", 3),
            becomes(30_000, "n2", "leader", 4),
            becomes(52_000, "n1", "follower", 4),
            process(60_000, "n1", "killed"),
        ];
        let leaders = Leaders::new(&observations, &node_events, 100_000);
        let reigns: Vec<_> = (leaders.reigns.iter())
            .map(|reign| (reign.node.as_str(), reign.role, reign.from_ns, reign.to_ns))
            .collect();
        let expected = [
            ("n1", Role::Leader, 5_000, 40_000),
            ("n2", Role::Leader, 30_000, 100_000),
            ("n1", Role::Down, 60_000, 100_000),
        ];
        assert_eq!(reigns, expected);
    }

    #[test]
    fn two_leaders_of_one_term_are_noticed() {
        let leaders = Leaders::seen(
            &[
                becomes(10, "n1", "leader", 3),
                becomes(11, "n2", "leader", 3),
            ],
            50,
        );
        assert_eq!(leaders.split_terms(), [3]);
    }
}

//! Rejoining of nodes after a new primary was promoted. This module configures standbys to follow
//! the new primary. If a node's history conflicts with the primary's, it copies the primary's data
//! to the node by a base backup.
//!
//! There are two cases of such a conflict:
//!
//! - A replaced primary may have written log that no other node received.
//! - A standby may have received log that the new primary lacks. It then does not stream for
//!   [`ASTRAY_FOR`], although it can reach the primary.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Child;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::postgres::install::Install;
use crate::postgres::state::State;
use crate::postgres::supervisor::{ANSWER_WITHIN, States};
use crate::postgres::wire::Session;
use cluster::{Cluster, SUPERVISOR};
use records::node::NodeId;

/// Time for which a standby may fail to stream although it can reach the primary. After that its
/// data is copied anew.
const ASTRAY_FOR: Duration = Duration::from_secs(2);
/// First time limit for a base backup. Over a link that is cut it would never end.
const COPIED_WITHIN: Duration = Duration::from_secs(20);

/// State of the nodes that do not follow the current primary yet. The module's documentation
/// describes the steps.
pub(super) struct Rejoin {
    cluster: Arc<Cluster>,
    install: Arc<Install>,
    /// Nodes whose history conflicts with the primary's. Their data is copied anew.
    strangers: BTreeSet<NodeId>,
    /// Base backups in progress.
    copies: BTreeMap<NodeId, Copy>,
    /// Time limit for each. It doubles when one is too slow, or on a busy machine none would ever end.
    copied_within: Duration,
    /// Standbys that do not stream from the primary.
    astray: BTreeMap<NodeId, Astray>,
    /// Current primary, which all other fields refer to.
    primary: Option<NodeId>,
}

/// State of a standby that does not stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Astray {
    /// Time since which the standby could reach the primary and did not stream.
    since: Instant,
    /// True if the standby is configured to follow the current primary.
    notified: bool,
}

/// Next step for a standby.
#[derive(Debug, PartialEq, Eq)]
enum Step {
    /// Do nothing, because the standby streams from the primary.
    LeaveAlone,
    /// Configure the standby to follow the current primary.
    Tell,
    /// Check whether the standby can reach the primary, and since when.
    Watch(Astray),
    /// Copy its data anew, because its history conflicts with the primary's.
    GiveUp,
}

fn step(state: &State, leads: &State, known: Option<Astray>) -> Step {
    match known {
        // The node acts as primary, but another one was chosen. It was replaced while the
        // supervisor could not reach it.
        _ if !state.standby => Step::GiveUp,
        _ if state.streams && state.timeline == leads.timeline => Step::LeaveAlone,
        Some(astray) if !astray.notified => Step::Tell,
        Some(astray) => Step::Watch(astray),
        None => Step::Tell,
    }
}

/// Updates the state of a standby after a check whether it can reach the primary. `open` is the
/// result of the check.
///
/// `None` if it could have streamed for longer than [`ASTRAY_FOR`].
fn watched(astray: Astray, open: bool) -> Option<Astray> {
    let since = if open { astray.since } else { Instant::now() };
    (since.elapsed() <= ASTRAY_FOR).then_some(Astray { since, ..astray })
}

/// Base backup in progress. Dropping this value ends it.
struct Copy {
    program: Child,
    since: Instant,
}

impl Drop for Copy {
    fn drop(&mut self) {
        // Ignore the error of a program that has already ended.
        let _ = self.program.kill();
        let _ = self.program.wait();
    }
}

impl Rejoin {
    pub(super) fn new(cluster: Arc<Cluster>, install: Arc<Install>) -> Rejoin {
        Rejoin {
            cluster,
            install,
            strangers: BTreeSet::new(),
            copies: BTreeMap::new(),
            copied_within: COPIED_WITHIN,
            astray: BTreeMap::new(),
            primary: None,
        }
    }

    /// Returns the nodes whose data is to be copied anew.
    pub(super) fn strangers(&self) -> &BTreeSet<NodeId> {
        &self.strangers
    }

    /// Records that a node is no longer primary. Its data is copied anew.
    pub(super) fn deposed(&mut self, node: NodeId) {
        self.strangers.insert(node);
    }

    /// Takes the next step for every node that does not follow the primary yet.
    pub(super) async fn mind(&mut self, primary: NodeId, states: &States) {
        if self.primary.replace(primary) != Some(primary) {
            // Copies of the old primary's data are useless now, and every standby has to be
            // configured anew.
            self.copies.clear();
            self.astray.clear();
        }
        self.strangers.remove(&primary);
        let Some((_, leads)) = states.iter().find(|(node, _)| *node == primary) else {
            return;
        };
        for (node, state) in states.iter().filter(|(node, _)| *node != primary) {
            if !self.strangers.contains(node) {
                self.mind_standby(*node, state, primary, leads).await;
            }
        }
        for node in self.strangers.clone() {
            self.mind_stranger(node, primary);
        }
    }

    async fn mind_standby(&mut self, node: NodeId, state: &State, primary: NodeId, leads: &State) {
        let known = self.astray.get(&node).copied();
        match step(state, leads, known) {
            Step::LeaveAlone => {
                self.astray.remove(&node);
            }
            Step::GiveUp => self.give_up(node),
            Step::Tell => {
                let notified = self.tell(node, primary).await;
                let since = Instant::now();
                self.astray.insert(node, Astray { since, notified });
            }
            Step::Watch(astray) => {
                let open = self.way_is_open(node, primary).await;
                match watched(astray, open) {
                    Some(astray) => {
                        self.astray.insert(node, astray);
                    }
                    None => self.give_up(node),
                }
            }
        }
    }

    fn give_up(&mut self, node: NodeId) {
        self.astray.remove(&node);
        self.strangers.insert(node);
    }

    /// Configures a standby to follow `primary`. Returns false if that failed.
    async fn tell(&self, node: NodeId, primary: NodeId) -> bool {
        let conninfo = self.install.primary_conninfo(node, primary);
        let notified = async {
            let address = self.cluster.addresses().client(node);
            let mut session = Session::open(address, ANSWER_WITHIN).await?;
            let change = format!("ALTER SYSTEM SET primary_conninfo = '{conninfo}'");
            session.query(&change).await?;
            session.query("SELECT pg_reload_conf()").await
        };
        let answer = tokio::time::timeout(ANSWER_WITHIN * 2, notified).await;
        matches!(answer, Ok(Ok(_)))
    }

    /// Returns true if the node can open a session with the primary over its link.
    pub(super) async fn way_is_open(&self, node: NodeId, primary: NodeId) -> bool {
        let way = self.install.way(node, primary);
        let dialling = self.cluster.dial_as(node, way, ANSWER_WITHIN);
        Session::over(dialling, ANSWER_WITHIN).await.is_ok()
    }

    /// Starts or continues the copy of the primary's data to a node. Starts the node when the copy
    /// is complete. The next call repeats a failed copy.
    fn mind_stranger(&mut self, node: NodeId, primary: NodeId) {
        if self.cluster.diagnosis().is_crashed(node) {
            // The node crashed, and its files are evidence.
            return;
        }
        let Some(copy) = self.copies.get_mut(&node) else {
            if self.cluster.processes().kill(SUPERVISOR, node).is_ok()
                && let Ok(mut backup) = self.install.copy(node, primary)
                && let Ok(program) = self.cluster.links().in_network_of(node, || backup.spawn())
            {
                let since = Instant::now();
                self.copies.insert(node, Copy { program, since });
            }
            return;
        };
        let copied = match copy.program.try_wait() {
            Ok(None) if copy.since.elapsed() < self.copied_within => return,
            Ok(None) => {
                self.copied_within *= 2;
                false
            }
            Ok(Some(status)) => status.success(),
            Err(_) => false,
        };
        self.copies.remove(&node);
        if copied && self.install.follow(node, primary).is_ok() {
            self.strangers.remove(&node);
            self.copied_within = COPIED_WITHIN;
            // The backup did not sync its files, which would take too long here.
            self.cluster.disks().settle(node);
            // If the node does not start, the harness sees that it is down.
            let _ = self.cluster.processes().revive(SUPERVISOR, node);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_standby_is_told_before_it_is_given_up_and_given_up_only_after_a_while() {
        let state = |standby: bool, streams: bool, timeline: u64| State {
            standby,
            streams,
            timeline,
            received: 9,
            applied: 9,
            settled: true,
            started: 0,
        };
        let leads = state(false, false, 2);
        let next = |follows: State, known| step(&follows, &leads, known);
        let known = |notified, ago: Duration| Astray {
            since: Instant::now() - ago,
            notified,
        };
        let long = ASTRAY_FOR * 2;
        assert_eq!(next(state(true, true, 2), None), Step::LeaveAlone);
        let notified = known(true, long);
        assert_eq!(next(state(true, true, 2), Some(notified)), Step::LeaveAlone);
        // The standby streams the log of a node that is no longer primary.
        assert_eq!(next(state(true, true, 1), None), Step::Tell);
        assert_eq!(next(state(true, false, 2), None), Step::Tell);
        let unreported = known(false, long);
        assert_eq!(next(state(true, false, 2), Some(unreported)), Step::Tell);
        assert_eq!(
            next(state(true, false, 2), Some(notified)),
            Step::Watch(notified)
        );
        assert_eq!(next(state(false, false, 2), None), Step::GiveUp);
        // Time counts only while the standby can reach the primary.
        assert_eq!(watched(notified, true), None);
        assert!(watched(notified, false).is_some_and(|now| now.since > notified.since));
        let soon = known(true, Duration::ZERO);
        assert_eq!(watched(soon, true), Some(soon));
    }
}

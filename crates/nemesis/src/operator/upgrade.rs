//! `--upgrade-to`: replaces the program of one node after the other, while clients and faults go on.
//!
//! Like an operator, it takes the next node only when the cluster has recovered in its present mix of versions. Otherwise the
//! next step could cure what the last step has broken.
//!
//! Before each step, the active faults end, all nodes must catch up, and a write must succeed. If these waits delay the upgrade, the
//! run goes on without faults, for at most `recovers_within` after its `--time`.
//!
//! After a step that leaves an old leader, the action `transfer-leader` lets an upgraded node lead. Without that action, the leader
//! is stopped until another node leads. With the order `leader-last`, the old leader gives way only just before its own turn.

use std::iter::repeat_n;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use serde_json::json;
use tokio::sync::watch;

use crate::operator::{LOOK, Step, StepError, Work, has_answered};
use crate::{backoff, sleep};
use cluster::deployment::{Rollback, UpgradeOrder};
use cluster::health::recovery::{self, Problem};
use cluster::members::membership;
use cluster::sdk::Permission;
use records::node::NodeId;
use records::run::upgrade::{Kind, NAME, Parameters, Versions};

/// Time that a node gets to end. Then it is killed, as a service manager does.
const ENDS_WITHIN: Duration = Duration::from_secs(10);
/// Time that the other nodes get to replace an old leader, beyond the usual time of a failover.
const ELECTS_WITHIN: Duration = Duration::from_secs(5);

/// Upgrade that a run shall do.
#[derive(Clone, Debug)]
pub struct Upgrade {
    /// The new program.
    pub binary: PathBuf,
    /// The old one. `None` for an image, which leaves no old program that a script could start.
    pub old: Option<PathBuf>,
    /// Names of the old and the new one.
    pub versions: Versions,
    /// Seed for the order of the nodes.
    pub seed: u64,
    /// True if faults may take the vote of a node.
    pub changes_members: bool,
}

/// An upgrade under way.
struct Rollout<'a> {
    work: &'a Work,
    upgrade: &'a Upgrade,
    /// The nodes with the old and with the new program.
    old: Vec<NodeId>,
    new: Vec<NodeId>,
    /// End of the time of faults.
    until: Instant,
    stop: watch::Receiver<bool>,
}

/// Returns the steps for so many nodes. After a rollback the upgrade begins again, so that each run ends with the new program.
fn steps(nodes: usize, rollback: Rollback) -> Vec<Kind> {
    let taken_back = match rollback {
        Rollback::Never => 0,
        Rollback::Unfinished => nodes.saturating_sub(1),
        Rollback::Always => nodes,
    };

    repeat_n(Kind::Upgrade, taken_back)
        .chain(repeat_n(Kind::Rollback, taken_back))
        .chain(repeat_n(Kind::Upgrade, nodes))
        .collect()
}

impl Work {
    pub(super) async fn upgrade(
        &self,
        upgrade: Option<Upgrade>,
        until: Instant,
        stop: watch::Receiver<bool>,
    ) {
        if let Some(upgrade) = &upgrade {
            let layout = self.nemesis.cluster.addresses().layout();
            let mut rollout = Rollout {
                work: self,
                upgrade,
                old: layout.nodes_where(|service| service.is_tested),
                new: Vec::new(),
                until,
                stop,
            };
            rollout.run().await;
        }
        self.nemesis.is_upgrading.store(false, Relaxed);
    }
}

impl Rollout<'_> {
    /// Does the steps at even intervals, so that clients meet each mix of versions. The last interval is twice as long,
    /// because faults delay the steps. Returns `None` if the upgrade ends early.
    async fn run(&mut self) -> Option<()> {
        let profile = self.work.nemesis.cluster.profile();
        let steps = steps(self.old.len(), profile.rollback);
        let mut rng = StdRng::seed_from_u64(self.upgrade.seed);
        let mut due = Instant::now();
        let interval = self.until.saturating_duration_since(due) / (steps.len() as u32 + 2);

        for (number, kind) in steps.into_iter().enumerate() {
            due += interval;
            self.in_time(tokio::time::sleep_until(due.into())).await?;
            if number > 0 {
                self.recovers().await?;
            }

            let node = self.next_node(kind, &mut rng);
            self.step(kind, node).await?.then_some(())?;
            let (from, to) = if kind == Kind::Upgrade {
                (&mut self.old, &mut self.new)
            } else {
                (&mut self.new, &mut self.old)
            };
            from.retain(|other| *other != node);
            to.push(node);

            // The node must have caught up before it can lead, and the leader may change meanwhile.
            if kind == Kind::Upgrade && self.old_leader(node).is_some() {
                self.recovers().await?;
                if let Some(leader) = self.old_leader(node) {
                    self.step(Kind::Handover, leader).await?;
                }
            }
        }
        Some(())
    }

    /// Does some work, unless the run is stopped, or is over by more than the time of a recovery.
    async fn in_time<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let deadline = self.until + self.work.nemesis.cluster.profile().recovers_within;
        let mut stop = self.stop.clone();

        tokio::select! {
            biased;
            _ = stop.wait_for(|is_stopped| *is_stopped) => None,
            () = tokio::time::sleep_until(deadline.into()) => None,
            done = work => Some(done),
        }
    }

    fn next_node(&self, kind: Kind, rng: &mut StdRng) -> NodeId {
        let cluster = &self.work.nemesis.cluster;
        let mut nodes = if kind == Kind::Upgrade {
            self.old.clone()
        } else {
            self.new.clone()
        };
        let leads = |node: &NodeId| cluster.members().leader_among(&[*node]).is_some();

        nodes.shuffle(rng);
        match cluster.profile().upgrade_order {
            UpgradeOrder::Random => {}
            UpgradeOrder::LeaderLast => nodes.sort_by_key(leads),
            UpgradeOrder::Ascending => nodes.sort(),
            UpgradeOrder::Descending => nodes.sort_by_key(|node| std::cmp::Reverse(*node)),
        }
        nodes[0]
    }

    /// Returns the leader of a node's group, if that leader has the old program and shall give way.
    fn old_leader(&self, node: NodeId) -> Option<NodeId> {
        let cluster = &self.work.nemesis.cluster;
        let mut group = cluster.addresses().layout().peers_of(node);
        let leader = cluster.members().leader_among(&group)?;

        // An operator who takes the leader last lets it step down just before its turn.
        group.retain(|peer| self.old.contains(peer));
        let is_early =
            cluster.profile().upgrade_order == UpgradeOrder::LeaderLast && group.len() > 1;
        (group.contains(&leader) && !is_early).then_some(leader)
    }

    /// Waits for the end of all faults, and then until the cluster has recovered. If it does not, the run has failed the check
    /// `recovery`, and no further fault begins.
    async fn recovers(&self) -> Option<()> {
        let nemesis = &self.work.nemesis;
        let cluster = &nemesis.cluster;

        loop {
            let _no_faults = self.in_time(nemesis.gate.write()).await?;
            let began = Instant::now();
            let repair_is_due = async {
                while !cluster.serving().is_repair_due() {
                    tokio::time::sleep(LOOK).await;
                }
            };
            let result = tokio::select! {
                result = self.in_time(self.serves(began)) => result?,
                // The repair waits for the same gate.
                () = repair_is_due => continue,
            };
            let Err(mut problem) = result else {
                return Some(());
            };

            // A node that has crashed gets less time, and the end of the run judges it.
            if !cluster
                .nodes()
                .iter()
                .any(|node| cluster.diagnosis().stays_down(*node))
            {
                let all = self.old.len() + self.new.len();
                problem.words = format!(
                    "while {} of {all} nodes ran the new version, {}",
                    self.new.len(),
                    problem.words
                );
                cluster.serving().give_up(problem, began);
                nemesis.is_upgrading.store(false, Relaxed);

                let left = self.until.saturating_duration_since(Instant::now());
                sleep(left, self.until, &mut self.stop.clone()).await;
            }
            return None;
        }
    }

    /// Waits until all nodes have caught up, and a client has been served.
    async fn serves(&self, began: Instant) -> Result<(), Problem> {
        let nemesis = &self.work.nemesis;
        let cluster = &nemesis.cluster;
        let serving = cluster.serving();
        let writes_before = serving.writes_asked();
        let limit = cluster.profile().recovers_within
            + backoff::left(&nemesis.injections(), cluster.now_ns());

        if self.upgrade.changes_members || cluster.members().has_unconfirmed_change() {
            // The wait for the recovery names a node that stays out.
            let _ = membership::restore(cluster, limit).await;
        }
        cluster.members().ask_now();
        recovery::wait_under_load(cluster, limit).await?;

        let caught_up = Instant::now();
        while nemesis.has_clients && !serving.has_served_since(began) {
            if cluster.cores().is_overdue(caught_up, limit) {
                let has_tried = serving.writes_asked() > writes_before;
                return if has_tried {
                    Err(Problem::no_service())
                } else {
                    Ok(())
                };
            }
            tokio::time::sleep(LOOK).await;
        }
        Ok(())
    }

    /// Waits until a node may go down. A step keeps out of calms as a fault does.
    async fn reserve(&self, id: u64, node: NodeId) -> Permission {
        let nemesis = &self.work.nemesis;
        loop {
            if let Some(permission) = nemesis.cluster.calm().permit()
                && !nemesis.budget.take(id, &[node], 1).is_empty()
            {
                return permission;
            }
            tokio::time::sleep(LOOK).await;
        }
    }

    /// Does one step, and records it. Returns whether it had its effect, or `None` if the run ended first.
    async fn step(&self, kind: Kind, node: NodeId) -> Option<bool> {
        let id = self.work.nemesis.next_id.fetch_add(1, Relaxed);
        let _permission = self.in_time(self.reserve(id, node)).await?;

        let versions = self.upgrade.versions.clone();
        let description = match kind {
            Kind::Upgrade => format!("{node} was upgraded to {}", versions.to),
            Kind::Rollback => format!("{node} was rolled back to {}", versions.from),
            Kind::Handover => {
                format!("the leader {node} was asked to give way to an upgraded node")
            }
        };
        let step = Step {
            id,
            name: NAME,
            nodes: &[node],
            description,
            parameters: json!(Parameters { versions, kind }),
        };
        let work = async {
            match kind {
                Kind::Handover => self.hand_over(id, node).await,
                Kind::Upgrade | Kind::Rollback => self.replace(id, node, kind).await,
            }
        };
        Some(self.work.record(step, work).await)
    }

    /// Lets an upgraded node lead. If the database has no request for that, the old leader stops until it has a successor.
    async fn hand_over(&self, id: u64, leader: NodeId) -> Result<String, StepError> {
        let nemesis = &self.work.nemesis;
        let cluster = &nemesis.cluster;
        let members = cluster.members();
        let group = cluster.addresses().layout().peers_of(leader);
        let before = members.leader_and_term_among(&group);
        let bound = nemesis.limits.failover() + ELECTS_WITHIN;

        let successor = self.new.iter().rfind(|node| group.contains(node));
        let successor = *successor.ok_or("its group has no upgraded node".to_owned())?;
        if cluster.actions().hand_over(leader, successor).await.is_ok() {
            members.elects(&group, before, bound).await;
        } else {
            // The kill ends a node that has not stopped in time.
            let _ = cluster.processes().term(id, leader, ENDS_WITHIN).await;
            cluster.processes().kill(id, leader)?;
            members.elects(&group, before, bound).await;
            cluster.processes().revive(id, leader)?;
        }

        match members
            .leader_among(&group)
            .filter(|now| self.new.contains(now))
        {
            Some(now) => Ok(format!("{now} became leader")),
            None => Err("no upgraded node became leader".to_owned().into()),
        }
    }

    /// Restarts a node with the other program on the same files, and waits until it answers.
    async fn replace(&self, id: u64, node: NodeId, kind: Kind) -> Result<String, StepError> {
        let cluster = &self.work.nemesis.cluster;
        let began = Instant::now();
        let new = self.upgrade.binary.as_path();
        let is_upgrade = kind == Kind::Upgrade;

        let killed = match cluster.processes().term(id, node, ENDS_WITHIN).await {
            Ok(_) => String::new(),
            Err(problem) => format!("; {problem}"),
        };
        // The last heal of the run starts all nodes, also this one.
        cluster.processes().kill(id, node)?;
        let replace = |data: &Path| match cluster.protocols().reconfiguration {
            Some(reconfiguration) => {
                reconfiguration.use_binary(node, is_upgrade.then_some(new), data)
            }
            None => Err(std::io::ErrorKind::Unsupported.into()),
        };
        let replaced = tokio::task::block_in_place(|| cluster.disks().edit_files(node, replace));
        let (ended, processes) = (Instant::now(), cluster.processes());
        match &self.upgrade.old {
            Some(old) if is_upgrade => processes.expect(node, new, Some(old)),
            Some(old) => processes.expect(node, old, Some(new)),
            None => {}
        }
        cluster.processes().revive(id, node)?;
        replaced.map_err(|error| format!("cannot write the files of {node}: {error}"))?;

        let (age, flag) = if is_upgrade {
            ("new", "--upgrade-to")
        } else {
            ("old", "--binary")
        };
        while !has_answered(cluster, node, ended) {
            if cluster.diagnosis().is_crashed(node) {
                return Err(format!("{node} ended by itself").into());
            }
            if !self.work.goes_on().await && !has_answered(cluster, node, ended) {
                return Err(format!("{node} never answered with the {age} program").into());
            }
        }
        let is_over = || *self.work.is_over.borrow();
        processes
            .runs_expected(node, flag, is_over)
            .await
            .map_err(StepError::OldProgram)?;
        let seconds = began.elapsed().as_secs_f64();
        Ok(format!(
            "{node} answered again after {seconds:.1} s{killed}"
        ))
    }
}

#[test]
fn an_unfinished_upgrade_is_rolled_back_before_its_last_node() {
    let most_before_rollback = |rollback| {
        let steps = steps(3, rollback);
        let upgrades = steps.iter().filter(|kind| **kind == Kind::Upgrade).count();
        assert_eq!(
            2 * upgrades - steps.len(),
            3,
            "all nodes end with the new program"
        );
        steps.iter().position(|kind| *kind == Kind::Rollback)
    };

    assert_eq!(most_before_rollback(Rollback::Never), None);
    assert_eq!(most_before_rollback(Rollback::Unfinished), Some(2));
    assert_eq!(most_before_rollback(Rollback::Always), Some(3));
}

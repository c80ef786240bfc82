//! The cluster in which a scenario plays, and the steps that scenarios share.
//!
//! Times count in units of the scenario: failovers, or election timeouts if it steers single messages.

use std::ops::Range;
use std::time::Instant;

use sandbox::links::LinkBackend;
use tokio::sync::{Mutex, MutexGuard};

use crate::faults::prelude::*;
use crate::faults::step_log::StepLog;
use cluster::health::cores::Standstill;
use cluster::health::recovery;
use console::counts::counted;
use records::run::observation::{Harm, NodeStatus};

/// Effect of a step that has run an action.
pub(super) const SUCCEEDED: &str = "the action succeeded";

/// Pause between two looks for an event.
pub(super) const LOOK: Duration = Duration::from_millis(5);
/// Pause between two looks at a core that serves nobody.
const LOOK_FOR_CORE: Duration = Duration::from_millis(200);
/// Longest wait for an event, in failovers. Restarts of nodes get their time on top.
const PATIENCE: u32 = 5;
/// Longest time that clients need to leave their traces, however slow a failover is.
const LONGEST_WORK: Duration = Duration::from_secs(2);
/// Share of the cuts that leave the minority connected. A quorum that is too small shows only if it can form.
const RIVAL_SIDES: f64 = 0.7;

/// Time of a failover, unless the setting or the system file names one, or the run has measured one.
const USUAL_FAILOVER: Duration = Duration::from_secs(1);
/// Lowest measured time of a failover that counts. With less, waits would end before any reply.
const SHORTEST_FAILOVER: Duration = Duration::from_millis(100);

/// Says what a scenario has done to nodes, in a clause for each kind of harm: `paused n1 and n2`.
pub(super) fn describe_harms(harms: &[(NodeId, Harm)]) -> Vec<String> {
    // The counters of the links say more about a cut, and each power loss adds its own words to an effect.
    const VERBS: [(Harm, &str); 6] = [
        (Harm::Kill, "killed"),
        (Harm::Term, "terminated"),
        (Harm::Pause, "paused"),
        (Harm::DiskStall, "stalled the disk of"),
        (Harm::DiskFull, "filled the disk of"),
        (Harm::DiskError, "failed the disk of"),
    ];

    let mut clauses = Vec::new();
    for (kind, verb) in VERBS {
        let of_kind = harms.iter().filter(|(_, harm)| *harm == kind);
        let nodes = Vec::from_iter(of_kind.map(|(node, _)| *node));
        if !nodes.is_empty() {
            clauses.push(format!("{verb} {}", list(&nodes)));
        }
    }
    clauses
}

/// Says what a scenario has done to the traffic on its links, in a clause for each kind of harm.
pub(super) fn describe_traffic(links: &Counters) -> Vec<String> {
    let mut clauses = Vec::new();
    if links.dropped.bytes > 0 {
        clauses.push(format!("{} dropped", amount(&links.dropped)));
    }
    if links.held > 0 {
        clauses.push(format!("{} bytes held", links.held));
    }
    if links.resets > 0 {
        clauses.push(format!("{} reset", counted(links.resets, "connection")));
    }
    clauses
}

/// The setting `failover`.
pub(super) const FAILOVER: Setting = Setting::new("failover", Kind::Time, "")
    .about("the usual time of a failover, from which all waits follow")
    .otherwise("fails_over_within, or else the measured time, or else 1s");

/// Returns the unit of a scenario's times.
pub(super) fn failover(view: &View, settings: &Settings, rng: &mut StdRng) -> Duration {
    let declared = view.limits.failover.filter(|time| !time.is_zero());
    let measured = view.behaviour.failover_time();
    let measured = measured.map(|time| time.max(SHORTEST_FAILOVER));

    let chosen = settings.time(FAILOVER.name, rng);

    // The swarm's estimate comes from a cluster with other timeouts.
    let chosen =
        chosen.map(|time| time.max(measured.filter(|_| view.follower_aware).unwrap_or(time)));
    chosen.or(declared).or(measured).unwrap_or(USUAL_FAILOVER)
}

/// Leaves the cluster as it is while its core serves nobody, even after the end of the run. A heal would hide that it is
/// stuck. A core that owes no service gets only this `patience`. Returns true if it has served.
pub(super) async fn wait_for_service(cluster: &Cluster, patience: Duration) -> bool {
    let service = cluster.serving();
    let began = Instant::now();

    let mut next_look = began + patience;
    while cluster.members().last_served() < Some(began) {
        if service.is_stopped() || !service.is_awaited() || cluster.cores().is_judged(began) {
            return false;
        }

        if Instant::now() >= next_look {
            // The cluster may need its operator before it owes any service, and the operator waits for the heal.
            let is_owed = |still: Standstill| {
                still.lasted.is_some() && !(still.is_recovering && service.is_repair_due())
            };
            if !cluster.members().standstill().is_some_and(is_owed) {
                return false;
            }
            next_look += LOOK_FOR_CORE;
        }
        tokio::time::sleep(LOOK).await;
    }
    true
}

/// A replay begins each scenario at its recorded time, when the one before may still go on.
static ONE_AT_A_TIME: Mutex<()> = Mutex::const_new(());

/// Parameters of every scenario.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Props {
    draw: u32,
    pub(super) means: CrashModel,
    pub(super) links: Links,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) hides_writes: bool,
    /// The faults and actions that no optional step may do.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    void_under: Vec<String>,
    /// Kills are left out while this many nodes are down.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) most_down: Option<usize>,
}

impl Props {
    pub(super) fn draw(view: &View, rng: &mut StdRng) -> Props {
        Props {
            draw: rng.random(),
            hides_writes: view.hides_writes,
            void_under: view.promises.void_under.clone(),
            most_down: None,
            means: process_faults::means(view),
            links: Links::touching(&view.nodes, &view.hosts(), Direction::Both),
        }
    }

    /// Returns false if the user has excluded the fault or the action with this name.
    pub(super) fn allows(&self, name: &str) -> bool {
        self.void_under.iter().all(|void| void != name)
    }

    /// Returns true if disks may stall before a kill, so that they have something to lose.
    pub(super) fn stalls_disks(&self) -> bool {
        self.means == CrashModel::PowerLoss && self.allows(facts::DISK_STALL.name)
    }

    /// Restores links, disks and processes. Returns what the links have counted since `before`.
    pub(super) fn clear(
        &self,
        cluster: &Cluster,
        fault: &Active,
        before: Counters,
    ) -> Result<Counters, String> {
        let did = self.links.restore(cluster.links(), fault, before);
        process_faults::go_on(cluster, fault, &fault.targets);
        cluster.processes().resume(fault.id, &fault.targets);
        process_faults::revive(cluster, fault).map(|()| did)
    }
}

/// A cluster in which a scenario plays.
pub(super) struct Stage<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) fault: &'a Active,
    pub(super) rng: StdRng,
    /// All nodes in random order. The first one led when the scenario began, if any did.
    pub(super) nodes: Vec<NodeId>,
    /// The nodes that take sides.
    group: Vec<NodeId>,
    pub(super) unit: Duration,
    pub(super) props: &'a Props,
    _alone: MutexGuard<'static, ()>,
}

impl<'a> Stage<'a> {
    /// Waits for the end of the scenario before.
    pub(super) async fn new(
        cluster: &'a Cluster,
        fault: &'a Active,
        props: &'a Props,
        unit: Millis,
    ) -> Stage<'a> {
        Stage {
            _alone: ONE_AT_A_TIME.lock().await,
            cluster,
            fault,
            rng: StdRng::seed_from_u64(props.draw.into()),
            nodes: fault.targets.clone(),
            group: fault.targets.clone(),
            unit: unit.time(),
            props,
        }
    }

    /// Returns the recorder of the steps.
    pub(super) fn step_log(&self) -> StepLog<'a> {
        self.fault.step_log(self.cluster)
    }

    /// Lets these nodes play, and not only the targets of the fault.
    pub(super) fn widen(&mut self, nodes: Vec<NodeId>) {
        self.group.clone_from(&nodes);
        self.nodes = nodes;
    }

    /// Returns true if a node is on this side. The nodes of other services stay with it.
    fn is_with(&self, side: &[NodeId], node: NodeId) -> bool {
        side.contains(&node) || !self.group.contains(&node)
    }

    /// Draws the order of the nodes.
    pub(super) fn cast(&mut self, leader: Option<NodeId>) {
        self.nodes.shuffle(&mut self.rng);
        self.nodes.sort_by_key(|node| Some(*node) != leader);
    }

    /// Lets the clients go on, if the scenario before has left them stopped. `None` if they must not.
    pub(super) async fn end_quiet(&self) -> Option<()> {
        if self.cluster.serving().is_quiet() {
            // New writes would hide that a node has still not caught up.
            self.recovers().await.then_some(())?;
            self.cluster.set_quiet(false);
        }
        Some(())
    }

    /// Waits until the core serves, or has stood still for long enough. Returns true if it has served.
    pub(super) async fn wait_for_service(&self) -> bool {
        self.props.hides_writes || wait_for_service(self.cluster, self.patience()).await
    }

    /// Waits until all nodes are up, and clients write. `None` if they do not.
    pub(super) async fn begin_when_served(&mut self) -> Option<()> {
        let cluster = self.cluster;
        self.end_quiet().await?;

        self.until(|| cluster.processes().are_up(&self.nodes)).await;
        self.serves(&self.nodes).await.then_some(())?;
        self.cast(self.leader_now());
        Some(())
    }

    /// Returns true with this probability.
    pub(super) fn chance(&mut self, probability: f64) -> bool {
        self.rng.random_bool(probability)
    }

    /// Draws a time.
    pub(super) fn time(&mut self, failovers: Range<f64>) -> Duration {
        let factor = self.rng.random_range(failovers);
        self.unit.mul_f64(factor)
    }

    /// Waits for a drawn time.
    pub(super) async fn wait(&mut self, failovers: Range<f64>) {
        tokio::time::sleep(self.time(failovers)).await;
    }

    /// Lets clients work for a drawn time, and read at every node.
    pub(super) async fn work(&mut self, failovers: Range<f64>) {
        self.cluster.serving().stepped();
        tokio::time::sleep(self.work_time(failovers)).await;
    }

    /// Draws a time for the work of clients.
    pub(super) fn work_time(&mut self, failovers: Range<f64>) -> Duration {
        self.time(failovers).min(LONGEST_WORK)
    }

    /// Returns the longest wait for an event.
    pub(super) fn patience(&self) -> Duration {
        self.unit * PATIENCE + 2 * self.cluster.behaviour().restart_time()
    }

    /// Waits for an event. Returns false if it does not come.
    pub(super) async fn until(&self, has_come: impl Fn() -> bool) -> bool {
        let began = Instant::now();
        while !has_come() {
            if began.elapsed() > self.patience() {
                return false;
            }
            tokio::time::sleep(LOOK).await;
        }
        true
    }

    /// Returns the node of the stage that leads at the moment.
    pub(super) fn leader_now(&self) -> Option<NodeId> {
        self.cluster.members().leader_among(&self.nodes)
    }

    /// Returns true if this side has acknowledged a write that began after `since`, by itself or through another service.
    pub(super) fn has_written(&self, side: &[NodeId], since: Instant) -> bool {
        if self.props.hides_writes {
            // One failover, and as much time for writes.
            return since.elapsed() > 2 * self.unit;
        }
        let mut nodes = self.cluster.nodes();
        nodes.retain(|node| self.is_with(side, *node));
        self.cluster.serving().has_written(&nodes, since)
    }

    /// Waits until one of these nodes acknowledges a new write.
    pub(super) async fn serves(&self, nodes: &[NodeId]) -> bool {
        let began = Instant::now();
        self.until(|| self.has_written(nodes, began)).await
    }

    /// Waits until a node has reached the position that the others have now. While clients write, it may never be level
    /// with them.
    pub(super) async fn catches_up(&self, node: NodeId) {
        let began = Instant::now();
        let lately = self
            .cluster
            .members()
            .statuses_among(&self.nodes, began - LONGEST_WORK);
        let goal = lately.iter().map(|(_, status)| status.last).max();
        let has_reached =
            |(asked, status): &(NodeId, NodeStatus)| *asked == node && Some(status.last) >= goal;
        self.until(|| {
            self.cluster
                .members()
                .statuses_since(began)
                .iter()
                .any(has_reached)
        })
        .await;
    }

    /// Waits until one node leads, and all others have caught up with it. Clients must be quiet.
    pub(super) async fn recovers(&self) -> bool {
        recovery::wait(self.cluster, self.patience()).await.is_ok()
    }

    /// Returns all nodes but this one.
    pub(super) fn others(&self, node: NodeId) -> Vec<NodeId> {
        self.nodes
            .iter()
            .copied()
            .filter(|other| *other != node)
            .collect()
    }

    /// Draws a node.
    pub(super) fn any_node(&mut self) -> NodeId {
        self.nodes[self.rng.random_range(0..self.nodes.len())]
    }

    /// Returns false if kills and pauses reach only one program of a node.
    pub(super) fn hits_whole_nodes(&self) -> bool {
        self.cluster.processes().aim(self.fault.id).is_none()
    }

    /// Draws a majority. Nodes with a lower `rank` come first.
    pub(super) fn majority(&mut self, rank: impl Fn(NodeId) -> u8) -> Vec<NodeId> {
        let mut side = self.nodes.clone();
        side.shuffle(&mut self.rng);
        side.sort_by_key(|node| rank(*node));
        side.truncate(side.len() / 2 + 1);
        side
    }

    /// Sets the rule of each link, by its sender and receiver.
    pub(super) fn wire(&self, rule: impl Fn(NodeId, NodeId) -> Rule) {
        let links = self.props.links.0.iter();
        let mut rules = Vec::from_iter(links.map(|&(from, to)| ((from, to), rule(from, to))));
        self.step_log().set_links(&rules);

        // New blocks come first, so that no message passes between two states.
        rules.sort_by_key(|(_, rule)| *rule == Rule::Pass);
        for (link, rule) in rules {
            self.cluster.links().want(self.fault.id, link, rule);
        }
    }

    /// Sets a rule on the links that `is_hit` selects by sender and receiver, and restores all others.
    pub(super) fn disturb(&self, rule: &Rule, is_hit: impl Fn(NodeId, NodeId) -> bool) {
        self.wire(|from, to| {
            if is_hit(from, to) {
                rule.clone()
            } else {
                Rule::Pass
            }
        });
    }

    /// Draws how links are cut: messages get lost, connections end, or messages arrive after the heal.
    pub(super) fn draw_cut(&mut self) -> Rule {
        match self.rng.random_range(0..3) {
            0 => Rule::Drop,
            1 => Rule::Reset,
            _ => Rule::Hold(Duration::from_millis(self.rng.random_range(0..4))),
        }
    }

    /// Returns a rule that lets no message pass, and leaves the opposite link alone.
    pub(super) fn one_way_cut(&self) -> Rule {
        match self.cluster.addresses().way() {
            LinkBackend::Packets => Rule::lose_data(),
            LinkBackend::Proxies | LinkBackend::None => Rule::Drop,
        }
    }

    /// Cuts these nodes off from the others.
    pub(super) fn connect(&mut self, side: &[NodeId]) {
        let cut = self.draw_cut();
        let outside = if self.chance(RIVAL_SIDES) {
            Rule::Pass
        } else {
            cut.clone()
        };

        self.wire(
            |from, to| match [from, to].map(|node| self.is_with(side, node)) {
                [true, true] => Rule::Pass,
                [false, false] => outside.clone(),
                _ => cut.clone(),
            },
        );
    }

    /// Restores all links.
    pub(super) fn connect_all(&self) {
        self.wire(|_, _| Rule::Pass);
    }

    /// Kills these nodes at the same moment. They stay down until [`Stage::start`].
    pub(super) async fn kill(&mut self, nodes: &[NodeId]) -> Result<(), String> {
        if self.props.stalls_disks() && self.chance(0.5) {
            // So they have something to lose.
            let hang = Duration::from_millis(self.rng.random_range(5..60));
            process_faults::hang(self.cluster, self.fault, nodes, hang, None).await;
        }
        self.kill_at_once(nodes).await
    }

    /// Does the same without a stall of their disks.
    pub(super) async fn kill_at_once(&self, nodes: &[NodeId]) -> Result<(), String> {
        let (cluster, fault, how) = (self.cluster, self.fault, How::kill(self.props.means));
        let nodes = &nodes[..nodes.len().min(self.kills_left())];
        self.step_log().begin_kill(nodes);
        if self.hits_whole_nodes() {
            cluster.processes().freeze(nodes);
        }
        for &node in nodes {
            process_faults::end(cluster, fault, node, how, None).await?;
        }
        Ok(())
    }

    /// Returns how many more nodes the scenario may take down.
    pub(super) fn kills_left(&self) -> usize {
        let Some(most) = self.props.most_down else {
            return usize::MAX;
        };
        let processes = self.cluster.processes();
        let down = self
            .group
            .iter()
            .filter(|node| !processes.is_running(**node));
        most.saturating_sub(down.count())
    }

    /// Starts these nodes, if the scenario keeps them down.
    pub(super) fn start(&self, nodes: &[NodeId]) -> Result<(), String> {
        for &node in nodes {
            self.cluster.processes().revive(self.fault.id, node)?;
        }
        self.step_log().release(Harm::Kill, nodes);
        Ok(())
    }

    /// Pauses these nodes until [`Stage::resume`].
    pub(super) fn pause(&self, nodes: &[NodeId]) -> Result<(), String> {
        let step = self.step_log().begin_harm(Harm::Pause, nodes, "paused");

        let mut paused = Vec::new();
        for &node in nodes {
            if self.cluster.processes().pause(self.fault.id, node)? {
                paused.push(node);
                self.step_log()
                    .note(step, Ok(format!("paused {}", list(&paused))));
            }
        }
        Ok(())
    }

    pub(super) fn resume(&self, nodes: &[NodeId]) {
        self.cluster.processes().resume(self.fault.id, nodes);
        self.step_log().release(Harm::Pause, nodes);
    }

    /// Runs an operator's action at a node as one step. Returns true if the action has succeeded.
    pub(super) async fn act(
        &self,
        name: &str,
        node: NodeId,
        action: impl Future<Output = Result<(), String>>,
    ) -> bool {
        let step = self
            .step_log()
            .begin(Some(name), &[node], format!("{name} ran on {node}"));
        let result = action.await;

        let has_succeeded = result.is_ok();
        self.step_log()
            .end_with(step, result.map(|()| SUCCEEDED.into()));
        has_succeeded
    }

    /// Kills these nodes, and starts them again.
    pub(super) async fn restart(&mut self, nodes: &[NodeId]) -> Result<(), String> {
        self.kill(nodes).await?;
        self.start(nodes)
    }
}

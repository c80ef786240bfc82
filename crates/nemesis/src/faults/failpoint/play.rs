//! The course of one failpoint: it sets breakpoints, provokes its event, waits for a thread, and does what follows the hold.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Instant;

use sandbox::failpoint::{Failpoint, Scope};
use sandbox::links::LinkBackend;
use tokio::time::{sleep, sleep_until, timeout};

use super::choice::{Choice, Hit, Wanted};
use super::{Phase, Point, Then};
use crate::faults::action;
use crate::faults::prelude::*;
use console::pattern::Pattern;
use stdx::sync::lock;

const LOOK: Duration = Duration::from_millis(3);
/// Time in which the load reaches its functions. Those that come later belong to an event or to background work.
const LEARNS_FOR: Duration = Duration::from_millis(150);
/// Most further time in which it may still reach new ones.
const LEARNS_ON_FOR: Duration = Duration::from_millis(450);
/// Time after which one more function gets a breakpoint, if no thread has come back to the earlier ones.
const NEXT_AFTER: Duration = Duration::from_millis(30);
/// Longest wait for a tracer, which a large program or a stalled disk delays.
const PATIENCE: Duration = Duration::from_secs(10);

pub(super) struct Play {
    point: Point,
    pub(super) choice: Arc<Choice>,
    armed: Mutex<BTreeMap<NodeId, Failpoint>>,
    began: Instant,
    held_for: OnceLock<Duration>,
}

async fn until(has_come: impl Fn() -> bool) {
    while !has_come() {
        sleep(LOOK).await;
    }
}

impl Play {
    pub(super) fn new(point: &Point, cluster: &Cluster) -> Play {
        let choice = Arc::new(Choice::new(cluster.behaviour().clone()));
        Play {
            point: point.clone(),
            choice,
            armed: Mutex::default(),
            began: Instant::now(),
            held_for: OnceLock::new(),
        }
    }

    /// Reads all names before the first named failpoint of a run. That could take all of its time.
    pub(super) async fn prepare(&self, cluster: &Cluster, fault: &Active) -> Result<(), String> {
        if self.point.function.is_some() && cluster.behaviour().functions().is_empty() {
            self.arm(cluster, fault, &Scope::Named(Arc::new(|_| false)))?;
            let _ = timeout(PATIENCE, self.is_set(cluster)).await;
            lock(&self.armed).clear();
        }
        Ok(())
    }

    fn arm(&self, cluster: &Cluster, fault: &Active, scope: &Scope) -> Result<(), String> {
        for &node in &fault.targets {
            let choice = self.choice.clone();
            let armed = cluster.processes().failpoints(node).arm(
                scope.clone(),
                Arc::new(move |name| choice.reached(node, name)),
            );
            lock(&self.armed).insert(
                node,
                armed.map_err(|error| format!("cannot start a tracer: {error}"))?,
            );
        }
        Ok(())
    }

    /// Extends the failpoint to programs that have started. Returns true if all running targets have their breakpoints.
    fn follow(&self, cluster: &Cluster) -> Result<bool, String> {
        lock(&self.armed)
            .iter()
            .try_fold(true, |all, (node, armed)| {
                let runs = cluster.processes().trace(*node, armed);
                Ok((armed.is_set()? || !runs) && all)
            })
    }

    async fn is_set(&self, cluster: &Cluster) {
        until(|| self.follow(cluster) != Ok(false)).await;
    }

    pub(super) async fn act(&self, cluster: &Cluster, fault: &Active) -> Result<(), String> {
        let hold = async {
            let hit = loop {
                self.follow(cluster)?;
                match self.choice.hit() {
                    Some(hit) => break hit,
                    None => sleep(LOOK).await,
                }
            };
            sleep_until((hit.since + self.point.hold_ms.time().min(fault.lasts)).into()).await;
            self.end_hold(cluster, fault, &hit).await
        };
        tokio::select! {
            given_up = self.search(cluster, fault) => return given_up,
            held = hold => held?,
        }
        if self.point.then == Then::Partition {
            // The others go on without the node, which meanwhile acts on what it knew before.
            let mut others = cluster.nodes();
            others.retain(|node| self.choice.hit().is_none_or(|hit| hit.node != *node));
            serves(cluster, &others).await;
            cluster.serving().stepped();
            sleep(LEARNS_FOR).await;
        }
        Ok(())
    }

    /// Lets threads reach functions until one is held. Returns only if it gives up.
    async fn search(&self, cluster: &Cluster, fault: &Active) -> Result<(), String> {
        let (point, choice, load) = (&self.point, &self.choice, Phase::Load.word());
        let rng = &mut StdRng::seed_from_u64(point.seed.into());
        // The node of the failpoint before may still start. What it has lost shows only when clients come back.
        until(|| {
            fault
                .targets
                .iter()
                .any(|node| cluster.processes().is_up(*node))
        })
        .await;
        let _ = timeout(fault.lasts / 3, serves(cluster, &cluster.nodes())).await;
        let phase = point.action.as_deref().unwrap_or(point.phase.word());
        let (scope, wanted) = match point.function.clone() {
            Some(pattern) => (
                Scope::Named(Arc::new(move |name| pattern.is_match(name.as_bytes()))),
                Wanted::Any,
            ),
            None if point.in_libraries || may_embed_database(cluster, &fault.targets) => {
                (Scope::Libraries, choice.draw_in(phase, rng))
            }
            None => (Scope::Program, choice.draw_in(phase, rng)),
        };
        if point.phase == Phase::Restart {
            for &node in &fault.targets {
                process_faults::end(cluster, fault, node, How::Kill, None).await?;
            }
        }
        let is_named = point.function.is_some();
        choice.want(
            if is_named && point.phase == Phase::Load {
                Wanted::Untried
            } else {
                Wanted::Nothing
            },
            load,
        );
        self.arm(cluster, fault, &scope)?;
        if point.phase != Phase::Restart {
            self.is_set(cluster).await;
            self.learn().await;
        }
        if is_named || point.phase != Phase::Load {
            choice.want(wanted, phase);
            self.provoke(cluster, fault).await?;
        }
        // The event is over without a hold, so the functions of the load are left.
        while choice.hit().is_none() {
            match choice.draw_passed(point.seed) {
                Some((node, function)) => lock(&self.armed)[&node].again(&function),
                None if is_named => {}
                None if point.phase == Phase::Restart => return Ok(()),
                None => choice.want(Wanted::Any, phase),
            }
            sleep(NEXT_AFTER).await;
        }
        std::future::pending().await
    }

    /// Waits until the load has reached its functions. Otherwise the speed of the machine would choose, and not the seed.
    async fn learn(&self) {
        sleep(LEARNS_FOR / 2).await;

        let began = Instant::now();
        loop {
            let before = self.choice.count_passed();
            sleep(LEARNS_FOR / 2).await;
            if self.choice.count_passed() == before || began.elapsed() > LEARNS_ON_FOR {
                return;
            }
        }
    }

    /// Causes the event of the phase, and waits for its end.
    async fn provoke(&self, cluster: &Cluster, fault: &Active) -> Result<(), String> {
        if self.point.event().is_some() {
            fault.provoked();
        }
        match self.point.phase {
            Phase::Load => {}
            Phase::Background => sleep(fault.lasts / 4).await,
            Phase::Failover => {
                let group = Vec::from_iter(self.point.group.iter().map(|node| node.0));
                let leader = cluster
                    .members()
                    .leader_among(&group)
                    .unwrap_or(fault.targets[0]);
                self.cut_off(cluster, fault, leader)?;
                serves(
                    cluster,
                    &Vec::from_iter(cluster.nodes().into_iter().filter(|node| *node != leader)),
                )
                .await;
                // The old leader steps down and catches up, which belongs to the failover.
                self.connect(cluster, fault);
                sleep(2 * LEARNS_FOR).await;
            }
            Phase::Restart => {
                process_faults::revive(cluster, fault)?;
                self.follow(cluster)?;
                until(|| cluster.processes().are_up(&fault.targets)).await;
            }
            Phase::Action => {
                action::run_once(
                    cluster,
                    self.point.action.as_deref().unwrap_or_default(),
                    &fault.targets,
                    self.point.seed,
                )
                .await?;
                sleep(LEARNS_FOR).await;
            }
        }
        Ok(())
    }

    fn links(&self) -> Links {
        let hosts = Vec::from_iter(self.point.hosts.iter().map(|node| node.0));
        Links::touching(&hosts, &hosts, Direction::Both)
    }

    fn cut_off(&self, cluster: &Cluster, fault: &Active, node: NodeId) -> Result<(), String> {
        match cluster.addresses().way() {
            LinkBackend::None => {
                fault.note(format!(
                    "the run has no links, so {node} was paused in place of a cut"
                ));
                cluster.processes().pause(fault.id, node)?;
            }
            _ => self
                .links()
                .of(node)
                .want(cluster.links(), fault, &Rule::Drop),
        }
        Ok(())
    }

    fn connect(&self, cluster: &Cluster, fault: &Active) {
        self.links().want(cluster.links(), fault, &Rule::Pass);
        cluster.processes().resume(fault.id, &cluster.nodes());
    }

    /// Does what follows the hold, unless that has happened.
    async fn end_hold(&self, cluster: &Cluster, fault: &Active, hit: &Hit) -> Result<(), String> {
        if self.held_for.set(hit.since.elapsed()).is_ok() {
            match self.point.then {
                Then::Resume => {}
                Then::Kill => {
                    process_faults::end(cluster, fault, hit.node, How::Kill, None).await?
                }
                Then::PowerLoss => {
                    process_faults::end(cluster, fault, hit.node, How::PowerLoss, None).await?
                }
                Then::Partition => {
                    self.connect(cluster, fault);
                    self.cut_off(cluster, fault, hit.node)?;
                }
            }
            self.end_tracers();
        }
        Ok(())
    }

    /// Returns true when all have ended.
    fn end_tracers(&self) -> bool {
        lock(&self.armed)
            .values()
            .filter(|armed| !armed.end())
            .count()
            == 0
    }

    pub(super) async fn heal(&self, cluster: &Cluster, fault: &Active) -> Healed {
        let hit = self.choice.disarm();
        let ended = match &hit {
            Some(hit) => self.end_hold(cluster, fault, hit).await,
            None => Ok(()),
        };
        // A tracer that is late has removed its breakpoints, and only waits for a thread in the kernel.
        let _ = timeout(PATIENCE, until(|| self.end_tracers())).await;
        self.connect(cluster, fault);
        if let Some(hit) = &hit {
            process_faults::wait_for_successor(cluster, fault, hit.node).await;
        }
        process_faults::revive(cluster, fault).and(ended)?;
        let armed = lock(&self.armed);
        let has_none = |one: &Failpoint| one.is_set() == Ok(true) && !one.has_functions();
        let is_blank = !armed.is_empty() && armed.values().all(has_none);
        if is_blank && let Some(program) = armed.values().find_map(Failpoint::spared) {
            fault.failed(format!(
                "{program} gets no failpoints, because it has a sanitizer for leaks or uses ptrace itself: test a build without that"
            ));
            return Ok(None);
        }

        // A node that is just starting shows no functions yet, so earlier failpoints count too.
        let matches_nothing = |pattern: &Pattern| {
            let reached = cluster.behaviour().functions();
            let was_reached = reached.keys().any(|name| pattern.is_match(name.as_bytes()));
            !was_reached && is_blank
        };
        Ok(match (hit.zip(self.held_for.get()), &self.point.function) {
            (Some((hit, time)), _) => Some(format!(
                "waited {} ms for a thread of {}, and held it for {} ms",
                hit.since.duration_since(self.began).as_millis(),
                hit.node,
                time.as_millis()
            )),
            (None, Some(pattern)) if matches_nothing(pattern) => {
                fault.failed(format!("no function outside the runtime matches {}; a run without function= lists names in seen.json", pattern.as_str()));
                None
            }
            (None, _) => None,
        })
    }
}

/// Waits until one of these nodes acknowledges a new write.
async fn serves(cluster: &Cluster, nodes: &[NodeId]) {
    let began = Instant::now();
    until(|| cluster.serving().has_written(nodes, began)).await;
}

/// Returns true if one of these nodes may have the database as a library, in its program or in commands that run on it.
fn may_embed_database(cluster: &Cluster, nodes: &[NodeId]) -> bool {
    if nodes.iter().any(|node| cluster.embeds_library(*node)) {
        return true;
    }

    let Some(suite) = cluster.protocols().suite else {
        return false;
    };
    let commands = suite
        .templates()
        .iter()
        .flat_map(|template| &template.commands);
    let hosts = commands.flat_map(|command| command.hosts(cluster.addresses().layout()));
    hosts.flatten().any(|host| nodes.contains(&host))
}

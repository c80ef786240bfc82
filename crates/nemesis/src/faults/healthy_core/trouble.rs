//! Injects the half-working faults outside a healthy core.

use std::future::pending;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use sandbox::disk;
use sandbox::links::{Impairment, LinkBackend, Probability};

use super::Way;
use crate::faults::disk_faults::{DISK_SLOW, DISK_STALL, until_it_ends};
use crate::faults::latency::{LATENCY, late};
use crate::faults::link_faults::effect_on;
use crate::faults::prelude::*;
use crate::faults::slow_cpu::{self, SLOW_CPU};
use crate::faults::stage::Stage;
use crate::faults::{DISK_FULL, KILL, PARTITION};
use console::counts::counted;
use records::faults::half_working::HalfWorking;

/// Longest delay of a bad link.
const SLOWEST_LINK: Duration = Duration::from_secs(2);
/// Longest delay of a call to a slow disk.
const SLOWEST_DISK: Duration = Duration::from_millis(200);

word_enum! {
    /// Each kind of half-working fault, and a clean cut for comparison.
    pub(super) enum Trouble {
        OneWayCut = "one-way-cut",
        PartialCut = "partial-cut",
        BadLink = "bad-link",
        Flapping = "flapping",
        Restarts = "restarts",
        StalledDisk = "stalled-disk",
        SlowDisk = "slow-disk",
        FullDisk = "full-disk",
        SlowCpu = "slow-cpu",
        CleanCut = "clean-cut",
    }
}

impl Trouble {
    pub(super) fn of(kind: Option<HalfWorking>) -> Trouble {
        match kind {
            Some(HalfWorking::OneWayCut) => Trouble::OneWayCut,
            Some(HalfWorking::PartialCut) => Trouble::PartialCut,
            Some(HalfWorking::BadLink) => Trouble::BadLink,
            Some(HalfWorking::Flapping) => Trouble::Flapping,
            Some(HalfWorking::Restarts) => Trouble::Restarts,
            Some(HalfWorking::StalledDisk) => Trouble::StalledDisk,
            Some(HalfWorking::SlowDisk) => Trouble::SlowDisk,
            Some(HalfWorking::FullDisk) => Trouble::FullDisk,
            Some(HalfWorking::SlowCpu) => Trouble::SlowCpu,
            None => Trouble::CleanCut,
        }
    }

    /// Returns those that can act and void no promise, each with its weight in the random choice.
    pub(super) fn possible(view: &View) -> Vec<(Trouble, u32)> {
        let can_act = |trouble: &Trouble| {
            let is_void = view.promises.are_void_under(trouble.fault().name);
            let has_disk = view.has_disks || !trouble.needs_disk(view.preloads);
            *trouble == Trouble::CleanCut || has_disk && !is_void
        };
        // A one-way cut has two directions, and each is as different from the other as two kinds are.
        let weight = |trouble| match trouble {
            Trouble::OneWayCut => 4,
            Trouble::PartialCut | Trouble::Flapping => 2,
            _ => 1,
        };

        let all = Trouble::ALL.iter().copied().filter(can_act);
        all.map(|trouble| (trouble, weight(trouble))).collect()
    }

    /// Returns the plain fault of which it consists.
    pub(super) fn fault(self) -> &'static Fault {
        match self {
            Trouble::OneWayCut | Trouble::PartialCut | Trouble::Flapping | Trouble::CleanCut => {
                &PARTITION
            }
            Trouble::BadLink => &LATENCY,
            Trouble::Restarts => &KILL,
            Trouble::StalledDisk => &DISK_STALL,
            Trouble::SlowDisk => &DISK_SLOW,
            Trouble::FullDisk => &DISK_FULL,
            Trouble::SlowCpu => &SLOW_CPU,
        }
    }

    pub(super) fn needs_disk(self, preloads: bool) -> bool {
        self == Trouble::SlowDisk
            || !preloads && matches!(self, Trouble::StalledDisk | Trouble::FullDisk)
    }

    pub(super) fn is_intermittent(self) -> bool {
        matches!(self, Trouble::Flapping | Trouble::Restarts)
    }

    /// Returns what a node does under it, in the past tense.
    pub(super) fn words(self, direction: Way) -> &'static str {
        match (self, direction) {
            (Trouble::OneWayCut, Way::In) => "could send, but not receive",
            (Trouble::OneWayCut, Way::Out) => "could receive, but not send",
            (Trouble::PartialCut, _) => "reached only some nodes",
            (Trouble::BadLink, _) => "had slow or lossy links",
            (Trouble::Flapping, _) => "was cut off again and again",
            (Trouble::Restarts, _) => "restarted again and again",
            (Trouble::StalledDisk, _) => "finished no sync",
            (Trouble::SlowDisk, _) => "had a slow disk",
            (Trouble::FullDisk, _) => "had a full disk",
            (Trouble::SlowCpu, _) => "had a slow CPU",
            (Trouble::CleanCut, _) => "was cut off",
        }
    }
}

/// The nodes outside a core, and their trouble.
pub(super) struct Outside {
    pub(super) nodes: Vec<NodeId>,
    trouble: Trouble,
    direction: Way,
    /// Rule of the links that the trouble leaves alone.
    inside: Rule,
    /// Rule of the others.
    border: Rule,
    /// Nodes of the core that a partial cut leaves connected.
    bridges: Vec<NodeId>,
    seed: u64,
    before: Before,
}

/// Counters from before the trouble.
struct Before {
    links: Counters,
    processes: Tallies,
    disk_calls: u64,
}

impl Outside {
    /// Draws how severe the trouble is.
    pub(super) fn new(
        stage: &mut Stage<'_>,
        nodes: Vec<NodeId>,
        trouble: Trouble,
        direction: Way,
        inside: Rule,
    ) -> Outside {
        let border = match trouble {
            Trouble::OneWayCut => stage.one_way_cut(),
            Trouble::PartialCut | Trouble::Flapping | Trouble::CleanCut => stage.draw_cut(),
            Trouble::BadLink => bad_link(stage),
            _ => inside.clone(),
        };

        // The first node of the core is the leader, unless that is outside. A partial cut always takes it.
        let mut core = stage.nodes.clone();
        core.retain(|node| !nodes.contains(node));
        let bridges = core.split_off(stage.rng.random_range(1..core.len()));

        Outside {
            before: Before {
                links: stage.props.links.crossed(stage.cluster.links()),
                processes: process_faults::before(stage.cluster, stage.fault),
                disk_calls: disk_calls(stage, &nodes),
            },
            nodes,
            trouble,
            direction,
            inside,
            border,
            bridges,
            seed: stage.rng.random(),
        }
    }

    /// Begins the trouble.
    pub(super) fn begin(&self, stage: &mut Stage<'_>) -> Result<(), String> {
        let cluster = stage.cluster;
        let id = stage.fault.id;
        let preloads = cluster.profile().preloads;
        if self.trouble.needs_disk(preloads) && !cluster.disks().are_mounted() {
            return Err(format!(
                "{} needs the harness's disks: see `ordeal doctor`",
                self.trouble
            ));
        }

        self.cut(stage);
        let slow = disk::Rule {
            trouble: disk::Trouble::Slow(stage.time(0.02..0.25).min(SLOWEST_DISK)),
            files: None,
        };
        for &node in &self.nodes {
            match self.trouble {
                Trouble::StalledDisk => cluster.disks().hang(id, node, true),
                Trouble::FullDisk => {
                    // Only the built-in store must go on with a full disk.
                    if !preloads {
                        cluster.processes().may_end(id, node);
                    }
                    cluster.disks().fill(id, node, true);
                }
                Trouble::SlowDisk => {
                    cluster
                        .cores()
                        .set_impaired(id, node, HalfWorking::SlowDisk, true);
                    cluster.disks().of(node).want(id, Some(slow.clone()));
                }
                Trouble::SlowCpu => {
                    cluster
                        .cores()
                        .set_impaired(id, node, HalfWorking::SlowCpu, true)
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn cut(&self, stage: &Stage<'_>) {
        stage.wire(|from, to| {
            let is_hit = match [from, to].map(|node| self.nodes.contains(&node)) {
                [true, true] | [false, false] => false,
                _ if self.trouble == Trouble::PartialCut => {
                    let is_cut =
                        |node: NodeId| stage.nodes.contains(&node) && !self.bridges.contains(&node);
                    is_cut(from) && is_cut(to)
                }
                [is_out, _] if self.trouble == Trouble::OneWayCut => {
                    is_out == (self.direction == Way::Out)
                }
                _ => true,
            };

            let rule = if is_hit { &self.border } else { &self.inside };
            rule.clone()
        });
    }

    /// Keeps the trouble going, and counts how often the nodes have come back. Returns only with an error.
    pub(super) async fn go_on(&self, stage: &Stage<'_>, cycles: &AtomicU32) -> Result<(), String> {
        let cluster = stage.cluster;
        let mut rng = StdRng::seed_from_u64(self.seed);

        if self.trouble == Trouble::SlowCpu {
            let period = Duration::from_millis(rng.random_range(20..120));
            let runs = period.mul_f64(rng.random_range(0.05..0.5));
            return slow_cpu::slow_down(cluster, stage.fault.id, &self.nodes, runs, period - runs)
                .await;
        }
        if !self.trouble.is_intermittent() {
            return pending().await;
        }

        // Some absences end before the others miss the nodes, and some visits before these have caught up.
        let mut pause = || tokio::time::sleep(stage.unit.mul_f64(rng.random_range(0.2..2.5)));
        loop {
            if self.trouble == Trouble::Restarts {
                stage.kill_at_once(&self.nodes).await?;
                pause().await;
                stage.start(&self.nodes)?;
                let are_back = || cluster.processes().are_up(&self.nodes);
                stage.until(are_back).await;
            } else {
                self.cut(stage);
                pause().await;
                stage.wire(|_, _| self.inside.clone());
            }

            pause().await;
            cycles.fetch_add(1, Relaxed);
        }
    }

    /// Ends the trouble. Returns its measured effect, or `None` if it had none.
    pub(super) async fn end(&self, stage: &Stage<'_>) -> Result<Option<String>, String> {
        let cluster = stage.cluster;
        let calls = disk_calls(stage, &self.nodes).saturating_sub(self.before.disk_calls);

        mend_disks(cluster, stage.fault).await?;
        let links = stage.props.clear(cluster, stage.fault, self.before.links)?;
        cluster.cores().healed(stage.fault.id);

        let tallies = process_faults::since(cluster, &self.before.processes);
        let ends: u64 = tallies.iter().map(|tally| tally.ends).sum();
        let stops: u64 = tallies.iter().map(|tally| tally.stops).sum();
        let lost = || {
            let dropped = amount(&links.dropped);
            let resets = counted(links.resets, "connection");
            let has_lost = links.dropped.bytes + links.held + links.resets > 0;
            has_lost.then(|| {
                format!(
                    "{dropped} dropped, {} bytes held, {resets} reset",
                    links.held
                )
            })
        };

        let effect = match self.trouble {
            Trouble::BadLink => late(&links).or_else(lost),
            Trouble::Restarts => (ends > 0).then(|| counted(ends, "restart")),
            Trouble::SlowCpu => (stops > 0).then(|| counted(stops, "stop")),
            // The preloaded library does not count the syncs that it holds.
            Trouble::StalledDisk if !cluster.disks().are_mounted() => {
                Some("its fsyncs were blocked".into())
            }
            Trouble::StalledDisk | Trouble::SlowDisk | Trouble::FullDisk => {
                (calls > 0).then(|| format!("{} hit", counted(calls, "disk call")))
            }
            _ => lost(),
        };
        Ok(effect.map(|effect| {
            let effect = effect_on(cluster, effect);
            format!(
                "{} {} outside: {effect}",
                list(&self.nodes),
                was(&self.nodes)
            )
        }))
    }
}

/// Draws links that are slow, and often also lose data.
fn bad_link(stage: &mut Stage<'_>) -> Rule {
    let delay = stage.time(0.1..1.5).min(SLOWEST_LINK);
    let mut impairment = Impairment {
        delay,
        jitter: delay / 2,
        ..Impairment::default()
    };

    if stage.chance(0.5) {
        let share = Probability::of(stage.rng.random_range(0.02..0.3));
        match stage.cluster.addresses().way() {
            LinkBackend::Packets => impairment.loss = share,
            // A stream cannot lose bytes and go on.
            LinkBackend::Proxies | LinkBackend::None => impairment.reset = share,
        }
    }
    Rule::shape(impairment)
}

fn disk_calls(stage: &Stage<'_>, nodes: &[NodeId]) -> u64 {
    let cluster = stage.cluster;
    let id = stage.fault.id;

    let of_node = |node: &NodeId| {
        let by_disk = cluster
            .disks()
            .are_mounted()
            .then(|| cluster.disks().of(*node).affected(id));
        let by_library =
            (cluster.profile().preloads).then(|| cluster.disks().refused_for_space(id, *node));
        by_disk.unwrap_or(0) + by_library.unwrap_or(0)
    };
    nodes.iter().map(of_node).sum()
}

/// Lets the disks of a fault's targets work again, and waits for the nodes that end over a full one.
pub(super) async fn mend_disks(cluster: &Cluster, fault: &Active) -> Result<(), String> {
    let has_disks = cluster.disks().are_mounted();
    let was_full = fault.shape() == Ok(Trouble::FullDisk);

    for &node in &fault.targets {
        if was_full && (has_disks || cluster.profile().preloads) {
            cluster.disks().fill(fault.id, node, false);
        }
        if has_disks {
            cluster.disks().of(node).want(fault.id, None);
        }
        if was_full
            && has_disks
            && cluster.disks().of(node).affected(fault.id) > 0
            && cluster.processes().is_to_end(fault.id, node)
        {
            until_it_ends(cluster, fault, node).await?;
        }
    }
    Ok(())
}

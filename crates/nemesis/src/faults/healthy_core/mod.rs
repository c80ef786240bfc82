//! The fault `healthy-core` leaves a quorum healthy, and keeps the other nodes half working for many failover times.
//!
//! Random faults heal too soon for that: a cluster that stands still under one of them is saved by the next. The idea is
//! from the liveness mode of TigerBeetle's simulator. The checks `outages` and `calm` judge what follows.
//!
//! - After a change of members, `healthy-core` first gives the cluster up to 4 s to show which configuration is in
//!   force.
//! - From five nodes on, more followers may join the node outside the core.
//! - The randomly picked `latency` is 0, or 3 % of a failover. Loopback has none, and hides races of timers.
//! - The kinds with disks need Ordeal's disks. A kind is never picked if `void_under` has its plain fault, such as
//!   `disk-full`.

mod service;
mod trouble;

use std::sync::atomic::AtomicU32;
use std::time::Instant;

use sandbox::links::Impairment;

use super::prelude::*;
use super::stage::{self, Props, Stage};
use cluster::health::cores::MOST_LATENCY;
use records::faults::half_working::HalfWorking;
use records::plan::promises::Promises;
use service::{CYCLES, Core, fail_handover, let_all_catch_up};
use stdx::word::Word;
use trouble::{Outside, Trouble};

/// The fault `healthy-core`.
pub const HEALTHY_CORE: Fault = Fault {
    facts: &facts::HEALTHY_CORE,
    includes: &[facts::PARTITION.name],
    settings: &[
        Setting::new(KIND, Kind::Words(Trouble::WORDS), "").about("the fault outside the core"),
        Setting::new("outside", Kind::Words(Who::WORDS), "").about("who is outside"),
        Setting::new("direction", Kind::Words(Way::WORDS), "")
            .about("the links of those nodes that a one-way cut takes"),
        Setting::new("handover", Kind::Words(Handover::WORDS), "").about("an operator's handover: one that fails before the fault, or one within the core"),
        Setting::new("moves", Kind::Words(Answer::WORDS), "")
            .about("whether the fault then moves on to the leader, so that a second core needs the nodes that were outside"),
        Setting::new("latency", Kind::Time, "").about("the delay of all links, at most 10ms"),
        stage::FAILOVER,
    ],
    // It ends by itself.
    least_time: Duration::from_secs(3600),
    trace: Trace::Clean,
    comes_last: true,
    scenarios: Trouble::WORDS,
    admits,
    ..Fault::of::<HealthyCore>()
};

/// Name of the setting that chooses the half-working fault.
const KIND: &str = "kind";

/// Share of the faults with latency. Loopback has none, and so hides races that the timers of a real cluster meet.
const WITH_LATENCY: f64 = 0.5;
/// Such latency is this share of a failover.
const LATENCY: f64 = 0.03;
/// Weights of the handovers. One that must fail takes a path that databases rarely test.
const HANDOVERS: [(Handover, u32); 3] = [
    (Handover::Failing, 2),
    (Handover::Within, 1),
    (Handover::No, 2),
];
/// Share of the faults that move on. A cluster that never gets whole in between meets states that no single fault leaves.
const MOVING: f64 = 0.3;

word_enum! {
    /// Role of the first node outside the core.
    enum Who {
        Leader = "leader",
        Follower = "follower",
    }
}

word_enum! {
    /// Links of a node.
    enum Way {
        In = "in",
        Out = "out",
    }
}

word_enum! {
    enum Handover {
        Failing = "failing",
        Within = "within",
        No = "no",
    }
}

word_enum! {
    enum Answer {
        Yes = "yes",
        No = "no",
    }
}

/// Returns true if this choice of the fault needs a disk of the harness, on a database without the preloaded library.
pub fn names_disk(kind: &str, preloads: bool) -> bool {
    Trouble::named(kind).is_some_and(|trouble| trouble.needs_disk(preloads))
}

/// Returns the name of the fault that voids these promises, if a kind consists of such a fault.
pub fn void_under(kind: HalfWorking, promises: &Promises) -> Option<&'static str> {
    Some(Trouble::of(Some(kind)).fault().name).filter(|name| promises.are_void_under(name))
}

/// Returns the name of each kind, with the plain fault of which it consists.
pub(crate) fn kinds() -> impl Iterator<Item = (&'static str, &'static Fault)> {
    Trouble::ALL.iter().map(|kind| (kind.word(), kind.fault()))
}

/// Returns the faults that try one kind from all sides. `None` stands for a clean cut.
pub fn trials(kind: Option<HalfWorking>) -> Vec<String> {
    let trouble = Trouble::of(kind);
    let sides: &[&str] = match trouble {
        Trouble::CleanCut => &["outside=leader"],
        Trouble::OneWayCut => &[
            "outside=leader:direction=in",
            "outside=leader:direction=out",
            "outside=follower:direction=in",
            "outside=follower:direction=out",
        ],
        _ => &["outside=leader", "outside=follower"],
    };

    let name = HEALTHY_CORE.name;
    let trial = |side: &&str| format!("{name}:{trouble}:{side}:handover=no:moves=no:latency=0ms");
    sides.iter().map(trial).collect()
}

fn admits(settings: &Settings, _: &View) -> Result<(), String> {
    if matches!(settings.get("failover"), Some(Value::Time(range)) if range.start().is_zero()) {
        return Err(
            "a failover takes some time: give the usual one, such as failover=500ms".into(),
        );
    }

    match settings.get("latency") {
        Some(Value::Time(range)) if *range.end() > MOST_LATENCY => Err(format!(
            "a core with more than {MOST_LATENCY:?} of latency is not healthy: lower it, or use the fault latency"
        )),
        _ => Ok(()),
    }
}

#[derive(Serialize, Deserialize)]
struct HealthyCore {
    kind: Trouble,
    outside: Who,
    direction: Way,
    handover: Handover,
    moves: bool,
    latency_ms: Millis,
    failover_ms: Millis,
    #[serde(flatten)]
    props: Props,
}

impl Injector for HealthyCore {
    type Before = Counters;

    fn nodes_down(&self, _targets: usize) -> usize {
        1
    }

    fn acts_as(&self) -> Vec<&str> {
        vec![self.kind.fault().name]
    }

    fn plan(view: &View, settings: &Settings, rng: &mut StdRng) -> Planned<Self> {
        let drawn = weighted(&Trouble::possible(view), rng);
        let kind = settings.word(KIND).unwrap_or(drawn);
        let outside = or_drawn(settings.word("outside"), rng);
        let direction = or_drawn(settings.word("direction"), rng);
        let drawn = weighted(&HANDOVERS, rng);
        let handover = settings.word("handover").unwrap_or(drawn);
        let drawn = rng.random_bool(MOVING);
        let moves = settings
            .word::<Answer>("moves")
            .map_or(drawn, |answer| answer == Answer::Yes);

        let failover = stage::failover(view, settings, rng);
        let usual = failover.mul_f64(LATENCY).min(MOST_LATENCY);
        let latency = usual * u32::from(rng.random_bool(WITH_LATENCY));
        let latency = settings.time("latency", rng).unwrap_or(latency);

        let leader = view.leader_in_words();
        let who = match (outside, moves) {
            (_, false) if view.lacks_roles => "one node".into(),
            (_, true) if view.lacks_roles => "one node, and then another node,".into(),
            (Who::Leader, false) => leader.into(),
            (Who::Leader, true) => format!("{leader}, and then its successor,"),
            (Who::Follower, false) => "a follower".into(),
            (Who::Follower, true) => format!("a follower, and then {leader},"),
        };
        let before = if handover == Handover::Failing && view.can_hand_over {
            "a handover failed, and then "
        } else {
            ""
        };

        Planned {
            shape: kind.word(),
            description: format!(
                "{before}{who} {}, beside a healthy core",
                kind.words(direction)
            ),
            targets: view.nodes.clone(),
            parameters: Self {
                kind,
                outside,
                direction,
                handover,
                moves,
                latency_ms: Millis::of(latency),
                failover_ms: Millis::of(failover),
                props: Props::draw(view, rng),
            },
        }
    }

    async fn inject(&self, cluster: &Cluster, _: &Active) -> Result<Counters, String> {
        Ok(self.props.links.crossed(cluster.links()))
    }

    async fn act(&self, cluster: &Cluster, fault: &Active) -> Result<(), String> {
        let mut stage = Stage::new(cluster, fault, &self.props, self.failover_ms).await;
        let began = Instant::now();
        cluster.serving().set_awaited(true);
        if stage.end_quiet().await.is_none() {
            return Ok(());
        }
        cluster.members().let_voters_settle().await;

        let handover = if cluster.actions().can_hand_over() {
            self.handover
        } else {
            Handover::No
        };
        if handover == Handover::Failing
            && !fail_handover(&mut stage).await
            && cluster.cores().is_judged(began)
        {
            fault.count(1);
            return Ok(());
        }

        let first = self.choose_outside(&mut stage, self.outside, &[]);
        self.play(&mut stage, &first, handover).await?;

        // The second core needs the first nodes, which may have to start again.
        let are_back = || cluster.processes().are_up(&first.nodes);
        if self.moves && !cluster.cores().is_judged(began) && stage.until(are_back).await {
            let second = self.choose_outside(&mut stage, Who::Leader, &first.nodes);
            self.play(&mut stage, &second, Handover::No).await?;
        }

        let_all_catch_up(&stage).await;
        Ok(())
    }

    async fn heal(&self, cluster: &Cluster, fault: &Active, before: Counters) -> Healed {
        cluster.serving().set_awaited(false);
        trouble::mend_disks(cluster, fault).await?;
        self.props.clear(cluster, fault, before)?;

        Ok((fault.counted() > 0).then(|| "a quorum stayed healthy".into()))
    }
}

impl HealthyCore {
    /// Draws the nodes outside the core. Those that were outside `before` come last.
    fn choose_outside(&self, stage: &mut Stage<'_>, who: Who, before: &[NodeId]) -> Outside {
        let leader = stage.leader_now();
        stage.cast(leader);
        stage.nodes.sort_by_key(|node| before.contains(node));

        // With all that a quorum can spare, the core needs each of its nodes.
        let most = (stage.nodes.len() - 1) / 2;
        let count = if stage.chance(0.7) { most } else { 1 };
        let first = usize::from(who == Who::Follower);

        let latency = self.latency_ms.time();
        let inside = if latency.is_zero() {
            Rule::Pass
        } else {
            Rule::shape(Impairment {
                delay: latency,
                ..Impairment::default()
            })
        };
        let nodes = stage.nodes[first..][..count].to_vec();
        Outside::new(stage, nodes, self.kind, self.direction, inside)
    }

    /// Keeps the trouble of the outside going for one core.
    async fn play(
        &self,
        stage: &mut Stage<'_>,
        outside: &Outside,
        handover: Handover,
    ) -> Result<(), String> {
        let steps = stage.step_log();
        let description = format!(
            "{} {}, beside a healthy core",
            list(&outside.nodes),
            self.kind.words(self.direction)
        );
        let step = steps.begin_enclosing(self.kind.fault().name, &outside.nodes, description);
        outside.begin(stage)?;

        let core = Core {
            stage,
            outside: &outside.nodes,
            cycles: AtomicU32::new(u32::from(!self.kind.is_intermittent()) * CYCLES),
        };
        let had_core = tokio::select! {
            ended = outside.go_on(stage, &core.cycles) => return ended,
            had_core = core.serve(handover == Handover::Within) => had_core,
        };

        let effect = outside.end(stage).await?;
        if let Some(effect) = &effect {
            steps.note(step, Ok(effect.clone()));
        }
        steps.end_all();
        if let Some(effect) = effect.filter(|_| had_core) {
            stage.fault.count(1);
            stage.fault.note(effect);
        }
        Ok(())
    }
}

fn or_drawn<W: Word>(chosen: Option<W>, rng: &mut StdRng) -> W {
    let drawn = W::ALL[rng.random_range(0..W::ALL.len())];
    chosen.unwrap_or(drawn)
}

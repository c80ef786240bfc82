//! The fault `crash-point` takes the power of a node right before or after one call to its disk, or fails that call.
//!
//! Between two steps of an update lie microseconds, so a power loss at a random time almost never meets them. Nobody has
//! to name the steps: the disk learns their kinds from the running program.
//!
//! A step is one disk call. The harness groups the steps that it observes into kinds, such as `rename snap/*.db after
//! write`. A kind consists of the call, a file name pattern, and the previous call on such a file. Rare kinds are
//! picked as often as frequent ones. The fault prefers the kinds that it has seldom hit, counting earlier episodes of
//! the swarm. Errors are counted apart from power losses, and go through the kinds in turn.
//!
//! With `means=after`, the node runs for up to 20 ms more, so it can acknowledge writes.

use sandbox::disk::{DiskCall, Means, Step, Trap};

use super::prelude::*;
use super::traps;
use super::values::Files;
use records::run::observation::Harm;

/// The fault `crash-point`.
pub const CRASH_POINT: Fault = Fault {
    facts: &facts::CRASH_POINT,
    settings: &[
        TARGETS,
        Setting::new("phase", Kind::Words(Phase::WORDS), "")
            .about("for recovery, the node first loses power and restarts"),
        Setting::new("means", Kind::Words(Means::WORDS), "")
            .about("a power loss before or after the step, or an error"),
        Setting::new("call", Kind::Words(DiskCall::WORDS), "").about("the call of the step"),
        Setting::new("files", Kind::Files, "").about("its file"),
        Setting::new("after", Kind::Words(DiskCall::WORDS), "")
            .about("the call before it on such a file"),
        Setting::new("skip", Kind::Number, "").about("how many steps later it acts"),
    ],
    least_time: Duration::from_secs(1),
    ..Fault::of::<CrashPoint>()
};

/// Longest time that a node goes on after its last step, in milliseconds. It can acknowledge that step meanwhile.
const LINGERS_MS: u32 = 20;

word_enum! {
    /// What the node does when the fault begins to wait.
    enum Phase {
        Running = "running",
        Recovery = "recovery",
    }
}

#[derive(Clone, Serialize, Deserialize)]
struct CrashPoint {
    phase: Phase,
    means: Means,
    call: Option<DiskCall>,
    #[serde(default, skip_serializing_if = "Files::are_all")]
    files: Files,
    after: Option<DiskCall>,
    skip: u32,
    linger_ms: u32,
    /// Seed of the choice among the steps that come.
    #[serde(default)]
    seed: u32,
}

impl CrashPoint {
    fn is_named(&self) -> bool {
        self.call.is_some() || self.after.is_some() || !self.files.are_all()
    }

    fn matches(&self, step: &Step) -> bool {
        self.call.is_none_or(|call| call == step.kind.call)
            && self
                .after
                .is_none_or(|after| Some(after) == step.kind.after)
            && (self.files.0.as_ref()).is_none_or(|files| files.matches_path(&step.path))
    }

    /// Returns the name under which the hits of this phase and these means are counted.
    fn counted_as(&self) -> &'static str {
        match (self.phase, self.means) {
            (Phase::Running, Means::Error) => "error",
            (Phase::Recovery, Means::Error) => "error in recovery",
            (phase, Means::Before | Means::After) => phase.word(),
        }
    }

    fn during(&self) -> &'static str {
        match self.phase {
            Phase::Running => "",
            Phase::Recovery => " in its recovery from a power loss",
        }
    }
}

impl Injector for CrashPoint {
    type Before = ();

    fn nodes_down(&self, _targets: usize) -> usize {
        1
    }

    fn plan(view: &View, settings: &Settings, rng: &mut StdRng) -> Planned<Self> {
        let mut point = CrashPoint {
            phase: settings.word("phase").unwrap_or(Phase::Running),
            means: settings.word("means").unwrap_or(Means::Before),
            call: settings.word("call"),
            files: settings.files(),
            after: settings.word("after"),
            skip: settings.number("skip").unwrap_or(0),
            linger_ms: rng.random_range(0..=LINGERS_MS),
            seed: rng.random(),
        };
        if !point.is_named() {
            let phase = weighted(&[(Phase::Running, 3), (Phase::Recovery, 1)], rng);
            let errors = 2 * u32::from(!view.promises.are_void_under(facts::DISK_ERROR.name));
            let means = weighted(
                &[
                    (Means::Before, 4),
                    (Means::After, 4),
                    (Means::Error, errors),
                ],
                rng,
            );
            point.phase = settings.word("phase").unwrap_or(phase);
            point.means = settings.word("means").unwrap_or(means);

            // An error must hit the chosen call. A power loss may need the steps after a rare call.
            let drawn = traps::draw_skip(rng);
            let skip = if point.means == Means::Error {
                0
            } else {
                drawn
            };
            point.skip = settings.number("skip").unwrap_or(skip);
        }
        // Only the node that is hit may restart, or end because of an error.
        let is_for_one = point.phase == Phase::Recovery || point.means == Means::Error;
        let weights: &[(Shape, u32)] = match is_for_one {
            true => &[(Shape::Leader, 1), (Shape::One, 3)],
            false => &[(Shape::All, 1)],
        };
        let (shape, mut targets) = victims(view, settings, weights, rng);
        let is_drawn =
            settings.word::<Phase>("phase").is_none() && settings.word::<Means>("means").is_none();
        if is_for_one && is_drawn && targets.len() > 1 {
            // The user has named several nodes, which counts more than chance.
            (point.phase, point.means) = (Phase::Running, Means::Before);
        } else if is_for_one {
            targets.truncate(1);
        }
        Planned {
            shape,
            description: format!(
                "a crash point waited on {}{}",
                list(&targets),
                point.during()
            ),
            targets,
            parameters: point,
        }
    }

    async fn inject(&self, cluster: &Cluster, fault: &Active) -> Result<(), String> {
        let nodes = &fault.targets;
        for &node in nodes.iter().filter(|_| self.phase == Phase::Recovery) {
            process_faults::end(cluster, fault, node, How::PowerLoss, None).await?;
            fault.provoked();
        }
        for &node in nodes.iter().filter(|_| self.means == Means::Error) {
            cluster.processes().may_end(fault.id, node);
        }
        // A recovery has few steps, and they come early.
        let time = match self.phase {
            Phase::Running => fault.lasts,
            // A trap waits longer for steps that it has often hit, and the first ones are over by then. So some do not wait.
            Phase::Recovery if self.seed.is_multiple_of(3) && self.means != Means::Error => {
                Duration::ZERO
            }
            Phase::Recovery => cluster.behaviour().restart_time(),
        };
        let point = self.clone();
        let is_rare = traps::rare_steps(cluster, self.counted_as(), time, self.seed);
        // Only a failed sync leaves the cache and the disk different, and few kinds of calls are syncs. The first errors of a run
        // have the most later writes that can build on such a difference.
        let is_early = fault.id < 2;
        let prefers_sync =
            self.phase == Phase::Running && (is_early || self.seed.is_multiple_of(2));
        let has_turn = traps::least_failed_steps(cluster, self.counted_as(), time, prefers_sync);
        let wants = move |step: &Step| match point.means {
            _ if point.is_named() => point.matches(step),
            Means::Error => has_turn(step),
            Means::Before | Means::After => is_rare(step),
        };
        let trap = Trap::new(wants, self.skip, self.means);
        traps::arm(cluster, fault, nodes, trap);
        Ok(())
    }

    async fn act(&self, cluster: &Cluster, fault: &Active) -> Result<(), String> {
        for &node in &fault.targets {
            cluster.processes().let_start(fault.id, node)?;
        }
        let trap = traps::of(cluster, fault);
        trap.ok_or("its trap is gone")?.springs().await;
        if self.means == Means::After {
            tokio::time::sleep(Duration::from_millis(self.linger_ms.into())).await;
        }
        Ok(())
    }

    fn as_acted(&self, cluster: &Cluster, fault: &Active) -> Option<Planned<Self>> {
        let sprung = traps::of(cluster, fault)?.disarm()?;
        let (Step { kind, .. }, skip) = sprung.place();
        Some(Planned {
            shape: "named",
            targets: vec![NodeId(sprung.disk)],
            description: traps::in_words(&sprung) + self.during(),
            parameters: CrashPoint {
                call: Some(kind.call),
                files: kind.files.clone().try_into().ok()?,
                after: kind.after,
                skip,
                ..self.clone()
            },
        })
    }

    async fn heal(&self, cluster: &Cluster, fault: &Active, (): ()) -> Healed {
        let sprung = traps::finish(cluster, fault, self.counted_as())?;
        if let (Some(sprung), Means::Error) = (&sprung, self.means) {
            cluster.record_harm(fault.id, NodeId(sprung.disk), Harm::DiskError);
            super::disk_faults::until_it_ends(cluster, fault, NodeId(sprung.disk)).await?;
        }
        if let Some(sprung) = &sprung {
            process_faults::wait_for_successor(cluster, fault, NodeId(sprung.disk)).await;
        }
        process_faults::revive(cluster, fault)?;
        Ok(sprung.map(|sprung| format!("reached its point on {}", NodeId(sprung.disk))))
    }
}

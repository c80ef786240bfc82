//! A track injects one drawn fault after the other, and sets their pace.
//!
//! The nemesis divides the faults among concurrent loops, called tracks. Each track waits, injects its next fault, and
//! heals it. A kind of fault belongs to one track, so only different kinds overlap. Each wait and each fault lasts 0.2
//! to 1.6 times `--interval`. A track takes its faults in random order, and retries ineffective ones early. Some crashes
//! wait for a recovery, so that a slow server is not always down.
//!
//! The cadence `aimed` also prefers `next-leader` and `laggard`, and follows traffic spikes; on `node`, votes,
//! snapshots and transfers. With `aimed`, clients read every key at every node after heals and elections. If too few
//! operations have succeeded for a verdict, faults wait, and clients may get 10 s more.
//!
//! After a fault that ended nodes, three of four aimed faults wait until clients are served again. The others hit the
//! recovery, as do those that follow an election, but at most two in a row. Faults on the built-in `node` do not wait.
//! An operator's tasks take turns in a fifth track.
//!
//! With `fails_over_within`, the faults that cut links, kill nodes or pause nodes get longer. In each track, the first,
//! third, fifth … such fault lasts one failover time longer, and the wait after it half a failover time longer.
//! Schedules are unaffected.
//!
//! With `aimed`, a leader that dies at a long `crash-point` or `failpoint` stays down until another node leads.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use tokio::sync::watch;

use super::faults::Settings;
use super::moments::{Came, Moment};
use super::{Nemesis, SPREAD, sleep};
use records::faults::Capability;
use records::plan::Plan;

/// Time of a failover at which half of the aimed faults first wait for a write.
const HALF_PATIENT: Duration = Duration::from_secs(4);
/// Share of the aimed faults that do not wait for the end of a recovery.
const INTO_RECOVERY: f64 = 0.25;
/// Share of the aimed faults that wait for a task, if the run has any.
const INTO_TASK: f64 = 0.75;
/// Longest such wait. The next task begins only after the recovery from the last fault.
const TASK_BEGINS_WITHIN: Duration = Duration::from_secs(4);
/// Share of those that first let one task end. Half-done work often does its harm only in the next attempt.
const AFTER_SUCCESS: f64 = 0.6;
/// Time between two looks at the work of the clients.
const LOOK: Duration = Duration::from_millis(10);

pub(super) struct Track {
    nemesis: Arc<Nemesis>,
    rotation: Rotation,
    rng: StdRng,
    interval: Duration,
    time: Duration,
    /// Number of successful operations for which the faults leave time.
    needed: u64,
    /// True if an operator's tasks run beside the tracks.
    has_operator: bool,
    needs_each_fault: bool,
    /// True once a fault of this track has had an effect.
    has_acted: bool,
    /// True if the last fault outlasted a failover.
    was_long: bool,
    /// Time that the last fault took.
    took: Duration,
}

impl Track {
    pub(super) fn new(
        nemesis: Arc<Nemesis>,
        plan: &Plan,
        specs: Vec<Settings>,
        rng: StdRng,
    ) -> Track {
        let workload = workloads::find(&plan.stimulus.workload).filter(|_| plan.is_aimed());
        let mut names = plan.stimulus.nemesis.iter();

        Track {
            has_operator: plan.is_aimed() && names.any(|name| nemesis.is_task(name)),
            needs_each_fault: !plan.takes_any_effect(),
            nemesis,
            rotation: Rotation::new(specs),
            rng,
            interval: plan.stimulus.interval,
            time: plan.stimulus.time,
            needed: workload.map_or(0, |workload| workload.least()),
            has_acted: false,
            was_long: false,
            took: Duration::ZERO,
        }
    }

    /// Says whether an operator's task runs beside the next faults.
    pub(super) fn set_operator(&mut self, has_operator: bool) {
        self.has_operator = has_operator;
    }

    /// Returns true if the next fault would leave the clients too little time for a verdict. Restarts and failovers
    /// outlast the heal, so no interval can ensure that.
    fn are_clients_behind(&self, next: &Settings, until: Instant) -> bool {
        let left = until
            .saturating_duration_since(Instant::now())
            .div_duration_f64(self.time);
        // All are due after half of the time, because a single fault may take the rest.
        // But clients work on while one request fails, and a slow library would get no faults for most of its run.
        let haste = if next.fault.needs == Capability::Requests {
            1.0
        } else {
            2.0
        };
        let due = self.needed as f64 * (haste * (1.0 - left)).min(1.0);

        (self.nemesis.cluster.serving().succeeded() as f64) < due
    }

    pub(super) async fn run(mut self, until: Instant, mut stop: watch::Receiver<bool>) {
        while let Some(spec) = self.rotation.deal(&mut self.rng)
            && let Some(had_effect) = self.play(&spec, Duration::ZERO, until, &mut stop).await
        {
            self.rotation.dealt(spec, had_effect);
        }
    }

    /// Waits for a good moment, injects a fault for at least the time `least`, and heals it. Returns whether the fault had an
    /// effect, or `None` if the time of the faults is over.
    pub(super) async fn play(
        &mut self,
        spec: &Settings,
        least: Duration,
        until: Instant,
        stop: &mut watch::Receiver<bool>,
    ) -> Option<bool> {
        let nemesis = self.nemesis.clone();
        let cluster = &nemesis.cluster;
        let failover = nemesis.limits.failover();

        // A replaced leader needs time to join again.
        let pause = self.draw() + failover.min(self.took) * u32::from(self.was_long) / 2;
        let lasts = self.draw().max(least).max(spec.fault.least_time);
        while self.has_acted && self.are_clients_behind(spec, until) {
            sleep(LOOK, until, stop).await.then_some(())?;
        }
        let mut came = self.wait_for_moment(pause, until, stop).await?;

        // Faults without a break would keep a slow cluster leaderless, and so prevent the failovers that they should test.
        let due = Instant::now();
        let is_patient = self.needed > 0
            && spec.fault.scenarios.is_empty()
            && !failover.is_zero()
            && self
                .rng
                .random_bool(failover.div_duration_f64(failover + HALF_PATIENT));
        while is_patient
            && due.elapsed() < 2 * failover
            && !cluster.serving().has_written(&cluster.nodes(), due)
        {
            sleep(LOOK, until, stop).await.then_some(())?;
            came = Came::default();
        }

        let asked = Instant::now();
        if !self.wait_for_recovery(spec, came.moment, until, stop).await {
            return None;
        }
        if asked.elapsed() > LOOK {
            came = Came::default();
        }

        // A scenario's heal waits for the failover, even after the end of the run.
        if self.has_acted && !spec.fault.scenarios.is_empty() && due + failover > until {
            return Some(false);
        }

        // A short fault costs a slow cluster about as much time as a long one, and shows less.
        self.was_long = (!self.was_long || is_patient && self.rng.random_bool(0.5))
            && nemesis.waits_for_failover(spec);
        if self.was_long && is_patient {
            came.nodes = Vec::from_iter(cluster.members().leader());
        }
        let lasts = lasts + failover * u32::from(self.was_long);

        let began = Instant::now();
        let had_effect = nemesis
            .inject(spec, (None, came), lasts, &mut self.rng, until, stop)
            .await;
        self.has_acted |= had_effect;
        self.took = began.elapsed();
        Some(had_effect)
    }

    /// Pauses before a fault. Returns `None` if the time of the faults is over.
    async fn wait_for_moment(
        &mut self,
        pause: Duration,
        until: Instant,
        stop: &mut watch::Receiver<bool>,
    ) -> Option<Came> {
        let cluster = &self.nemesis.cluster;

        if self.has_operator && self.rng.random_bool(INTO_TASK) {
            let began = Instant::now();
            if self.rng.random_bool(AFTER_SUCCESS) {
                self.nemesis.let_task_succeed(until, stop).await;
            }
            let rest = pause.saturating_sub(began.elapsed());
            sleep(rest, until, stop).await.then_some(())?;

            let moment = Moment::within_action(&mut self.rng);
            return moment.wait(cluster, TASK_BEGINS_WITHIN, until, stop).await;
        }

        if self.nemesis.is_aimed
            && let Some(moment) = Moment::draw(&mut self.rng)
        {
            return moment.wait(cluster, pause, until, stop).await;
        }
        sleep(pause, until, stop).await.then(Came::default)
    }

    /// Lets most faults wait until clients are served again. Returns false if the time of the faults is over.
    async fn wait_for_recovery(
        &mut self,
        spec: &Settings,
        moment: Option<Moment>,
        until: Instant,
        stop: &mut watch::Receiver<bool>,
    ) -> bool {
        let nemesis = &self.nemesis;
        let cluster = &nemesis.cluster;

        // A fault that has not acted yet does not wait, because the run needs its effect.
        let has_acted = self.rotation.has_acted(spec);
        if !nemesis.is_aimed || !nemesis.has_clients {
            let is_exempt = !spec.fault.ends_nodes || !has_acted;
            return is_exempt || nemesis.pacing.wait(cluster, true, until, stop).await;
        }

        // A scenario waits by itself, and the built-in store recovers within milliseconds.
        let is_exempt = !spec.fault.scenarios.is_empty()
            || cluster.protocols().white_box.is_some()
            || self.needs_each_fault && !has_acted;
        if is_exempt {
            return true;
        }

        // A new leader is most vulnerable before its first write.
        let may_hit_recovery =
            moment == Some(Moment::Election) || self.rng.random_bool(INTO_RECOVERY);
        nemesis
            .pacing
            .wait(cluster, may_hit_recovery, until, stop)
            .await
    }

    fn draw(&mut self) -> Duration {
        self.interval.mul_f64(self.rng.random_range(SPREAD))
    }
}

/// The faults of one track, in random order.
///
/// The track injects each fault once before it repeats any. Only a fault without an effect so far
/// may return earlier, because a run in which it never has an effect proves nothing about it.
pub(super) struct Rotation {
    specs: Vec<Settings>,
    /// Faults that are left in this round. The last element is next.
    left: Vec<Settings>,
    /// Faults without an effect so far, and how many times each may still be dealt out of turn.
    without_effect: BTreeMap<String, u32>,
}

/// Number of times that a fault without an effect is dealt out of turn. The limit keeps a fault
/// that cannot act in this cluster from taking the time of all others.
const OUT_OF_TURN: u32 = 4;

impl Rotation {
    pub(super) fn new(specs: Vec<Settings>) -> Rotation {
        let names = specs.iter().map(|one| one.spec.to_string());
        Rotation {
            without_effect: names.map(|name| (name, OUT_OF_TURN)).collect(),
            specs,
            left: Vec::new(),
        }
    }

    pub(super) fn deal(&mut self, rng: &mut StdRng) -> Option<Settings> {
        if self.left.is_empty() {
            self.left.clone_from(&self.specs);
            self.left.shuffle(rng);
        }
        self.left.pop()
    }

    fn has_acted(&self, settings: &Settings) -> bool {
        !self.without_effect.contains_key(&settings.spec.to_string())
    }

    /// Records whether a fault had an effect.
    ///
    /// A fault without an effect so far comes again after the next one. The cluster may be in
    /// another state by then.
    pub(super) fn dealt(&mut self, spec: Settings, had_effect: bool) {
        if had_effect {
            self.without_effect.remove(&spec.spec.to_string());
        } else if let Some(times) = self.without_effect.get_mut(&spec.spec.to_string())
            && *times > 0
        {
            *times -= 1;
            self.left.insert(self.left.len().saturating_sub(1), spec);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults;
    use rand::SeedableRng as _;

    #[test]
    fn a_fault_without_an_effect_is_dealt_again_soon_but_not_for_ever() {
        let names = ["kill", "pause", "loss", "sync-error"];
        let mut rotation = Rotation::new(names.map(faults::parsed).to_vec());
        let mut rng = StdRng::seed_from_u64(1);
        let mut dealt = Vec::new();
        for _ in 0..16 {
            let spec = rotation.deal(&mut rng).unwrap();
            dealt.push(spec.name().to_owned());
            let had_effect = spec.name() != "sync-error";
            rotation.dealt(spec, had_effect);
        }
        let idle: Vec<usize> = (0..dealt.len())
            .filter(|at| dealt[*at] == "sync-error")
            .collect();
        let near = idle.windows(2).filter(|pair| pair[1] - pair[0] <= 2);
        assert!(near.count() >= OUT_OF_TURN as usize, "{dealt:?}");
        for name in names {
            let times = dealt.iter().filter(|fault| *fault == name).count();
            assert!(times >= 2, "{name} is starved: {dealt:?}");
        }
        // A fault that has had an effect waits for its turn.
        let spec = faults::parsed("kill");
        let left = rotation.left.len();
        rotation.dealt(spec, false);
        assert_eq!(rotation.left.len(), left);
    }
}

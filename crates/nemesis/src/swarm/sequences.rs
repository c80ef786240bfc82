//! The episodes that play sequences. They come first, and get about half of the CPU time.
//!
//! A cluster that plays sequences mostly waits, so these episodes have an admission of their own: as many run side by side
//! as their measured CPU time and the memory allow. The other episodes fill the CPUs that are left.

use std::collections::BTreeSet;
use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;

use super::episode::whole_millis;
use super::profile::{Usage, cores};
use super::{Swarm, varied};
use crate::faults::{Crashes, KILL, SEQUENCE, record};
use cluster::deployment::recipe::{Load, Theme, one};
use records::plan::fault_spec::Chosen;
use records::plan::{FaultSpec, Plan};
use stdx::median::median;
use stdx::word::Word as _;

/// Share of the machine's CPU time for sequences.
const SHARE: f64 = 0.5;
/// Most such episodes for each core. More clusters would mostly make each other miss their timeouts.
const PER_CORE: usize = 6;
/// An episode lasts as long as this many failovers, which is enough for about twenty sequences. A start and a verdict cost
/// as much CPU time as six sequences. But state that a sequence leaves behind can fail a later one, and each new cluster
/// has other settings.
const FAILOVERS: u32 = 100;
/// It also lasts as long as this many starts.
const STARTS: u32 = 30;
/// Limits of that time.
const SHORTEST: Duration = Duration::from_secs(26);
const LONGEST: Duration = Duration::from_secs(60);
/// An episode of a slow database lasts at least as long as this many starts or failovers.
const FEWEST_STARTS: u32 = 6;
/// Share of the episodes that take their first draw of varied values, and the number of draws among which the others choose.
const ANY_VALUES: f64 = 0.2;
const DRAWS_OF_VALUES: usize = 8;
/// Time of a restart from which most sequences do without crashes.
const SLOW_RESTART: Duration = Duration::from_millis(700);
/// Share of the episodes whose crashes are power losses. The disks that simulate them cost CPU time at each write.
const POWER_LOSSES: f64 = 0.3;
/// Clients for each node. Half of them are bound to a node, and a node that is cut off keeps its clients waiting.
const CLIENTS_PER_NODE: usize = 6;

/// The episodes so far, as far as they decide whether the next episode plays sequences.
#[derive(Clone, Debug, Default)]
pub struct Sequences {
    /// Seeds of the running episodes with sequences, and of the other running episodes.
    running: BTreeSet<u64>,
    others: BTreeSet<u64>,
    /// Planned time of all episodes with sequences, and of all other episodes.
    time: Duration,
    other_time: Duration,
    /// Cores that each ended episode with sequences has used.
    cores: Vec<f64>,
    /// Most bytes of memory that one of those episodes has used.
    memory: Option<u64>,
}

impl Sequences {
    pub(super) fn begins(&mut self, theme: Theme, plan: &Plan) {
        if theme == Theme::Sequences {
            self.running.insert(plan.stimulus.seed);
            self.time += plan.stimulus.time;
        } else {
            self.others.insert(plan.stimulus.seed);
            self.other_time += plan.stimulus.time;
        }
    }

    pub(super) fn ended(&mut self, plan: &Plan) {
        self.running.remove(&plan.stimulus.seed);
        self.others.remove(&plan.stimulus.seed);
    }

    pub(super) fn has_used(&mut self, usage: Usage) {
        self.cores.push(usage.cpu_time.div_duration_f64(usage.time));
        self.memory = self.memory.max(Some(usage.memory));
    }

    /// Returns the number of running episodes with sequences.
    pub(super) fn running(&self) -> usize {
        self.running.len()
    }
}

impl Swarm {
    /// Returns true if some episodes of this swarm play sequences.
    pub(super) fn plays_sequences(&self) -> bool {
        self.has(&SEQUENCE)
    }

    /// Returns true if the next episode plays sequences.
    pub(super) fn are_sequences_due(&self) -> bool {
        let sequences = &self.sequences;
        if !self.plays_sequences() || self.needs_survey() {
            return false;
        }
        if self.jobs.is_some() {
            return sequences.time <= sequences.other_time;
        }

        // The other faults must not wait until all these clusters have started. On a crowded machine that never happens.
        let waits_for_others = sequences.others.is_empty() && sequences.time > sequences.other_time;
        sequences.running.len() < self.sequences_at_once() && !waits_for_others
    }

    /// Returns the number of episodes with sequences that may run side by side.
    pub(super) fn sequences_at_once(&self) -> usize {
        // Until an episode has ended, a cluster without load counts as two fifths of the survey's cluster.
        let used = median(self.sequences.cores.iter().copied());
        let used = used.unwrap_or(self.profile.cores_used() * 0.4).max(0.01);

        let by_cpu = (cores() as f64 * SHARE / used).ceil() as usize;

        // An episode with old data or large values can need far more memory than a cluster without load.
        let fitting = self.profile.fit_into_memory(self.sequences.memory);
        let by_memory = (fitting as f64 * SHARE) as usize;

        let most = by_cpu.min(by_memory).min(PER_CORE * cores());
        (most / (self.other_swarms + 1)).max(1)
    }

    /// Returns the cores that the episodes without sequences can count on.
    pub(super) fn cores_for_load(&self) -> f64 {
        let taken = if self.plays_sequences() { SHARE } else { 0.0 };
        cores() as f64 * (1.0 - taken)
    }

    /// Returns the length of an episode in which a failover takes this long.
    pub(super) fn length_for_sequences(&self, failover: Duration) -> Duration {
        let least = FEWEST_STARTS * self.profile.start().max(failover);
        let wanted = (FAILOVERS * failover).max(STARTS * self.profile.start());
        let length = wanted.clamp(SHORTEST, LONGEST).max(least);
        Duration::from_secs(length.as_secs())
    }

    /// Draws the varied flags and settings. Most episodes get values with which a failover is fast, because a cluster that
    /// waits for a long timeout costs as much CPU time as a cluster that takes its next step.
    pub(super) fn draw_values_for_fast_failovers(&self, plan: &mut Plan, rng: &mut StdRng) {
        let count = if rng.random_bool(ANY_VALUES) {
            1
        } else {
            DRAWS_OF_VALUES
        };

        let drawn = (0..count).map(|_| {
            let mut candidate = plan.clone();
            varied::draw(&self.varied, &mut candidate, rng);
            candidate
        });
        let fastest = drawn.min_by_key(|candidate| self.profile.failover(candidate));
        *plan = fastest.expect("there is at least one draw");
    }

    /// Lets a plan play sequences. Returns the load, which runs only to show an outage and at the end.
    pub(super) fn draw_sequences(
        &self,
        failover: Duration,
        plan: &mut Plan,
        rng: &mut StdRng,
    ) -> Load {
        let known = self.white_box.map(|own| own.failover(&plan.node_flags()));
        let failover = whole_millis(known.unwrap_or(failover));

        let mut spec = FaultSpec::plain(SEQUENCE.name).with("failover", Chosen::time(failover));
        if !self.has(&KILL) {
            spec = spec.with("crashes", Chosen::word(Crashes::No.word()));
        } else if self.profile.restart() > SLOW_RESTART {
            spec = spec.with("crashes", Chosen::word(Crashes::Rare.word()));
        }
        plan.stimulus.set_specs(vec![spec]);

        let keeps_power = !rng.random_bool(POWER_LOSSES);
        plan.stimulus.milder.kills_keep_power |= keeps_power && !self.given.contains("crash-model");
        if let Some(workload) = self.workload_for_sequences(plan) {
            plan.stimulus.workload = workload;
        }

        Load {
            clients: CLIENTS_PER_NODE * usize::from(plan.layout().serving()),
            rate: 100.0,
            keys: 1,
            value_size: one([0, 0, 60, 1100], rng),
            ..Load::default()
        }
    }

    /// Returns the first workload whose checks can judge the writes of sequences.
    fn workload_for_sequences(&self, base: &Plan) -> Option<String> {
        let mut plan = base.clone();

        for workload in self.drawn_workloads() {
            plan.stimulus.workload = workload.into();
            if plan.ordered_operations().is_ok() {
                return Some(plan.stimulus.workload);
            }
        }
        None
    }

    /// Takes the fault `sequence` out of the choices if no episode of this plan could play it.
    #[must_use]
    pub fn fitted_to(mut self, base: &Plan) -> Swarm {
        let mut plan = base.clone();
        plan.stimulus
            .set_specs(vec![FaultSpec::plain(SEQUENCE.name)]);
        if let Some(workload) = self.workload_for_sequences(base) {
            plan.stimulus.workload = workload;
        }

        if crate::sequences::check(&plan).is_err() {
            self.faults.retain(|name| !record(name).directs_clients);
        }
        self
    }
}

//! Leaves quiet periods between the faults if a promise allows anomalies at a failover.
//!
//! Such a promise excuses the time of the faults around a failover, and a margin on both sides. Faults at the usual pace
//! would merge those windows into one, and the run would test nothing. So a run is divided into rounds, and the faults with
//! their margins may take only a share of each round. A fault that overruns its round shortens the next round's faults.
//!
//! A failover can outlast its fault: a deposed master of Redis follows its successor only after 10 s. That time is disturbed too.
//!
//! The faults and their margins take about 40 % of `--time`, but a schedule keeps its times. In a cluster with one leader, a quiet
//! period begins only when the old leader follows, or at most 30 s and the margin after the fault. After the last fault, the clients
//! go on until the quiet time is 60 % of `--time` and a third of the run. They stop at most 30 s after `--time` or the last margin.

use std::time::{Duration, Instant};

use tokio::sync::watch;

use crate::faults::Settings;
use crate::{Nemesis, sleep};
use records::plan::Plan;
use records::run::role::NodeRole;
use stdx::sync::lock;

/// Share of the time that faults, failovers and their margins may take.
const DISTURBED_SHARE: f64 = 0.4;
/// Time that the faults of one round get, with their two margins, counted in margins.
const ROUND_IN_MARGINS: f64 = 5.0;
/// Share of quiet time up to which clients go on after the last fault. The verdict demands less.
const QUIET_SHARE: f64 = 1.0 / 3.0;
/// Longest time that a failover adds to the last fault, and by which clients then go on after the margin or the planned time.
const LONGEST_TAIL: Duration = Duration::from_secs(30);
/// Number of tries in which a fault that still needs its effect waits for no quiet period.
const FREE_TRIES: usize = 2;
/// Time between two looks at the account or at the leaders.
const LOOK: Duration = Duration::from_millis(100);

/// The wait of a fault for the end of a quiet period.
pub(super) enum Wait {
    None,
    Ended,
    OutOfTime,
}

impl Nemesis {
    /// Returns true if the clients should go on after the last fault, because too little of the run was quiet.
    pub fn needs_quiet_tail(&self) -> bool {
        let periods = self.quiet_periods.as_ref();
        periods.is_some_and(|periods| lock(periods).needs_tail(Instant::now()))
    }

    /// Adds the time in which a cluster lacks a sole leader, or has a deposed leader, to the account. Never ends by itself.
    pub(super) async fn watch_failovers(&self) {
        let (members, began) = (self.cluster.members(), Instant::now());
        let has_one_leader = || members.primaries().len() == 1;

        // Without leaders, or with those of several shards, only the faults count.
        let Some(periods) = self.quiet_periods.as_ref().filter(|_| has_one_leader()) else {
            return std::future::pending().await;
        };
        loop {
            let mut statuses = members.statuses_among(&members.led(), began).into_iter();
            if !has_one_leader() || statuses.any(|(_, status)| status.role == NodeRole::Candidate) {
                lock(periods).note_failover(Instant::now());
            }
            tokio::time::sleep(LOOK).await;
        }
    }

    /// Waits until a drawn fault may begin. A schedule keeps its times.
    pub(super) async fn wait_for_round(
        &self,
        settings: &Settings,
        lasts: Duration,
        until: Instant,
        stop: &mut watch::Receiver<bool>,
    ) -> Wait {
        let Some(periods) = self.quiet_periods.as_ref().filter(|_| !self.is_scheduled) else {
            return Wait::None;
        };

        // The planned time of a scenario is only a limit.
        let lasts = if settings.fault.is_scenario {
            self.limits.failover()
        } else {
            lasts
        };
        if self.needs_effect(settings.name()) || lock(periods).admits(Instant::now(), lasts) {
            return Wait::None;
        }

        // Between sequences, no client would otherwise use the quiet period.
        let directs_clients = settings.fault.directs_clients;
        if directs_clients {
            self.cluster.set_quiet(false);
        }
        let mut is_in_time = true;
        while is_in_time && !lock(periods).admits(Instant::now(), lasts) {
            is_in_time = sleep(LOOK, until.min(self.faults_end), stop).await;
        }
        if directs_clients {
            self.cluster.set_quiet(true);
        }

        if is_in_time {
            Wait::Ended
        } else {
            Wait::OutOfTime
        }
    }

    /// Returns true if no fault with this name has had an effect yet, and a further try is due.
    fn needs_effect(&self, name: &str) -> bool {
        let done = lock(&self.done);
        let tries = Vec::from_iter(done.iter().filter(|tried| tried.fault == name));
        tries.len() < FREE_TRIES && !tries.iter().any(|tried| tried.is_played())
    }
}

/// The account of a run's disturbed time. Its times count from the beginning of the faults.
pub(super) struct QuietPeriods {
    began: Instant,
    /// Planned time of the faults.
    time: Duration,
    margin: Duration,
    round: Duration,
    /// Total time of the faults and failovers so far, with their margins.
    disturbed: Duration,
    /// End of the last margin.
    disturbed_until: Duration,
    has_active_fault: bool,
    /// Last beginning or end of a fault.
    last_fault: Duration,
}

impl QuietPeriods {
    /// Returns `None` unless a failover would excuse something.
    pub(super) fn of(plan: &Plan, began: Instant) -> Option<QuietPeriods> {
        let promises = plan.promised();
        let can_fail_over = plan
            .layout()
            .groups()
            .iter()
            .any(|group| group.nodes.len() > 1);

        (promises.depend_on_failovers() && can_fail_over && plan.has_clients())
            .then(|| QuietPeriods::new(began, plan.stimulus.time, promises.margin()))
    }

    fn new(began: Instant, time: Duration, margin: Duration) -> QuietPeriods {
        let allowed = time.mul_f64(DISTURBED_SHARE);
        let rounds = allowed.div_duration_f64(margin.mul_f64(ROUND_IN_MARGINS));

        QuietPeriods {
            began,
            time,
            margin,
            round: time / (rounds as u32).max(1),
            disturbed: Duration::ZERO,
            disturbed_until: Duration::ZERO,
            has_active_fault: false,
            last_fault: Duration::ZERO,
        }
    }

    /// Notes that a fault has begun or ended, and whether any fault is active from now on.
    pub(super) fn note(&mut self, now: Instant, has_active_fault: bool) {
        self.last_fault = now - self.began;
        self.disturb(self.last_fault);
        self.has_active_fault = has_active_fault;
    }

    /// Notes that a failover is not over yet. A failover that never ends must not stop the faults or prolong the run for ever.
    fn note_failover(&mut self, now: Instant) {
        let now = now - self.began;
        if now < self.last_fault + LONGEST_TAIL {
            self.disturb(now);
        }
    }

    fn disturb(&mut self, now: Duration) {
        self.disturbed = self.disturbed_after(now, Duration::ZERO);
        self.disturbed_until = now + self.margin;
    }

    /// Returns true if a fault of this length may begin now.
    pub(super) fn admits(&self, now: Instant, lasts: Duration) -> bool {
        let now = now - self.began;
        let rounds = now.div_duration_f64(self.round).floor() + 1.0;
        let allowed_s = self.round.as_secs_f64() * rounds * DISTURBED_SHARE;

        self.disturbed_after(now, lasts).as_secs_f64() <= allowed_s
    }

    /// Returns true if the clients should go on after the last fault, as after a schedule, a short episode or a long failover.
    pub(super) fn needs_tail(&self, now: Instant) -> bool {
        let now = now - self.began;
        let quiet = now.max(self.disturbed_until).saturating_sub(self.disturbed);
        let planned = now.min(self.time).mul_f64(1.0 - DISTURBED_SHARE);

        quiet < planned.max(now.mul_f64(QUIET_SHARE))
            && now < self.disturbed_until.max(self.time) + LONGEST_TAIL
    }

    /// Returns the disturbed time that the run would have after a further fault from `now` on.
    fn disturbed_after(&self, now: Duration, lasts: Duration) -> Duration {
        let from = if self.has_active_fault {
            self.disturbed_until
        } else {
            now.saturating_sub(self.margin).max(self.disturbed_until)
        };
        self.disturbed + (now + lasts + self.margin).saturating_sub(from)
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    #[test]
    fn faults_and_their_margins_leave_most_of_a_run_quiet() {
        for seed in 0..200 {
            let rng = &mut StdRng::seed_from_u64(seed);
            let time_s: u64 = rng.random_range(30..600);
            let margin_s: u64 = rng.random_range(1..=5);
            let began = Instant::now();
            let at = |second| began + Duration::from_secs(second);
            let mut periods = QuietPeriods::new(
                began,
                Duration::from_secs(time_s),
                Duration::from_secs(margin_s),
            );

            // The oracle marks each second that a fault or a margin touches.
            let mut is_disturbed = vec![false; 2 * time_s as usize];
            let mut second = 0;
            while second < time_s {
                let lasts_s = rng.random_range(1..=3);
                if periods.admits(at(second), Duration::from_secs(lasts_s)) {
                    periods.note(at(second), true);
                    periods.note(at(second + lasts_s), false);
                    let from = second.saturating_sub(margin_s) as usize;
                    is_disturbed[from..(second + lasts_s + margin_s) as usize].fill(true);
                    second += lasts_s;
                }
                second += 1;
            }

            let disturbed_s = is_disturbed.iter().filter(|it| **it).count() as u64;
            assert_eq!(periods.disturbed.as_secs(), disturbed_s, "seed {seed}");
            let share = disturbed_s as f64 / time_s as f64;
            assert!((0.25..=0.41).contains(&share), "seed {seed}: {share}");
            assert!(!periods.needs_tail(at(time_s + 1)), "seed {seed}");
        }
    }

    #[test]
    fn clients_go_on_after_a_schedule_without_quiet_periods() {
        let began = Instant::now();
        let at = |second| began + Duration::from_secs(second);
        let mut periods = QuietPeriods::new(began, Duration::from_secs(10), Duration::from_secs(3));
        periods.note(at(1), true);
        periods.note(at(9), false);

        assert!(periods.needs_tail(at(10)) && periods.needs_tail(at(17)));
        assert!(!periods.needs_tail(at(19)));
    }

    #[test]
    fn clients_make_up_for_a_failover_that_outlasts_its_fault() {
        for (follows_s, ends_s) in [(13, 60), (24, 70), (1000, 88)] {
            let began = Instant::now();
            let at = |second| began + Duration::from_secs(second);
            let mut periods =
                QuietPeriods::new(began, Duration::from_secs(60), Duration::from_secs(10));
            periods.note(at(1), true);
            periods.note(at(13), false);
            for second in 13..=follows_s {
                periods.note_failover(at(second));
            }

            assert!(!periods.needs_tail(at(ends_s + 1)), "{follows_s}");
            assert_eq!(periods.needs_tail(at(ends_s - 1)), follows_s > 13);
        }
    }
}

//! What a database needs, as the episodes so far have measured it. Their number, length and pace follow from that.
//!
//! Faults that come every 100 ms suit a store that fails over in 300 ms. A database that needs 30 s would never get up
//! between them. So the first episode, the survey, runs alone and causes a failover. Later episodes add their measurements.
//!
//! The survey may be too short for a verdict, so another episode always follows. If the survey takes more than half of
//! `--time`, the swarm says so, and still gives the other episodes one half.

use std::time::Duration;

use super::capacity::Capacity;
use cluster::os::memory;
use records::plan::Plan;
use records::run::seen::Seen;
use stdx::median::median;

/// Shortest episode. A fast database still needs some seconds for enough operations.
const SHORTEST: Duration = Duration::from_secs(8);
/// An episode also lasts at least as long as this many failovers or restarts.
const FAILOVERS: u32 = 8;

/// What a run has used of the machine.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    /// Time for which it was watched.
    pub time: Duration,
    /// CPU time of all its processes.
    pub cpu_time: Duration,
    /// Most memory of all its processes, in bytes.
    pub memory: u64,
    /// Share of its time under load in which the machine was overloaded. It is 0 if the run caused that alone.
    pub overloaded: f64,
}

/// Measurements of one database on this machine. Times are seconds.
#[derive(Clone, Debug, Default)]
pub struct Profile {
    starts_s: Vec<f64>,
    restarts_s: Vec<f64>,
    /// The first failover that was measured, which is usually that of the survey. Each episode corrects it for its settings.
    failover_s: Option<f64>,
    /// True if the database shows no leader. Its failover is then only the time until it serves without a node.
    pub(super) lacks_roles: bool,
    /// Times that episodes took beyond their plan: to start, to recover and to be checked.
    extras_s: Vec<f64>,
    /// Cores that the survey used, with a light load.
    pub(super) usual_cores: f64,
    /// Most bytes of memory that one episode has used.
    memory: u64,
    /// The load that it serves.
    pub capacity: Capacity,
}

pub(super) fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

fn seconds(time_s: f64) -> Duration {
    Duration::try_from_secs_f64(time_s).unwrap_or_default()
}

fn shortest(times_s: &[f64]) -> Option<Duration> {
    times_s.iter().copied().reduce(f64::min).map(seconds)
}

impl Profile {
    /// Returns true if no cluster has run yet.
    pub fn is_empty(&self) -> bool {
        self.starts_s.is_empty()
    }

    /// Adds the measurements of an episode.
    pub(super) fn add(&mut self, plan: &Plan, seen: &Seen, usage: Usage) {
        if self.is_empty() {
            // The first start reads the programs, prepares the data directories and hits most breakpoints of coverage. That
            // work and the second without a rate limit would make all episodes seem costly, so too few would begin.
            let time_s = usage.time.as_secs_f64() - seen.reading_s - seen.start_s;
            let once_cpu_s = seen.start_cpu_s + seen.peak_cpu_s.unwrap_or(0.0);
            let cpu_s = usage.cpu_time.as_secs_f64() - once_cpu_s;
            self.usual_cores = (cpu_s / time_s.max(1.0)).max(0.01);
        }

        // Timeouts with large values say nothing about the rate for small values.
        let stimulus = &plan.stimulus;
        let has_small_values = stimulus.load.value_size <= super::sizes::SMALL;
        if self.is_empty() || has_small_values && !stimulus.plays_sequences() {
            self.capacity.add(stimulus.rate, seen, usage.overloaded);
        }

        // Later failovers of the survey may begin before the cluster is whole again.
        if let Some(usual_s) = median(seen.failovers_s.iter().copied()) {
            self.failover_s
                .get_or_insert(seen.failovers_s[0].min(usual_s));
        }

        let planned = stimulus.time + seconds(seen.reading_s);
        self.extras_s
            .push(usage.time.saturating_sub(planned).as_secs_f64());
        self.starts_s.push(seen.start_s);
        self.restarts_s
            .extend(median(seen.restarts_s.iter().copied()));
        self.lacks_roles = seen.lacks_roles;
        self.memory = self.memory.max(usage.memory);
    }

    /// Returns the most episodes that fit into the machine's memory. A larger cluster than those so far may come.
    pub(super) fn fitting_into_memory(&self) -> usize {
        (memory::total().unwrap_or(u64::MAX) / (2 * self.memory).max(1)) as usize
    }

    /// Returns the time that an episode usually takes beyond its plan.
    pub(super) fn extra(&self) -> Duration {
        seconds(median(self.extras_s.iter().copied()).unwrap_or(0.0))
    }

    /// Returns the length of a short episode in which the recovery from a fault takes this long. A start and a verdict cost
    /// several times as much CPU time as the faults of the same time, and must not take most of it.
    pub(super) fn shortest(&self, recovery: Duration) -> Duration {
        let by_faults = FAILOVERS * recovery;
        let by_start = (20 * self.start()).min(2 * SHORTEST).max(3 * self.start());
        by_faults.max(by_start).max(SHORTEST)
    }

    /// Returns the shortest time in which an episode is likely to reach a verdict.
    pub fn least(&self) -> Duration {
        let fault = self.restart().max(self.failover().unwrap_or_default());
        (2 * fault).max(SHORTEST / 2).max(self.start())
    }

    /// Returns the time until a cluster is ready. The shortest time counts, because a busy machine only adds to it.
    pub fn start(&self) -> Duration {
        let start = shortest(&self.starts_s).unwrap_or_default();
        match (self.starts_s.len(), shortest(&self.restarts_s)) {
            // The first start also prepares the data directories, which later starts copy.
            (1, Some(restart)) => start.min(3 * restart),
            _ => start,
        }
    }

    /// Returns the time until a node that has ended answers again. Other faults can only add to it.
    pub(super) fn restart(&self) -> Duration {
        // A first start has much more to do than a restart.
        let restart = shortest(&self.restarts_s).unwrap_or(self.start() / 2);
        restart.min(self.start())
    }

    /// Returns the time of a failover. `None` if none was seen.
    pub(super) fn failover(&self) -> Option<Duration> {
        self.failover_s.map(|time_s| seconds(time_s.max(0.1)))
    }

    /// Describes the measurements.
    pub fn in_words(&self) -> String {
        let failover = match self.failover_s {
            Some(time) if self.lacks_roles => format!("service without a node in {time:.2} s, "),
            Some(time) => format!("a failover in {time:.2} s, "),
            None if self.lacks_roles => String::new(),
            None => "no failover, ".into(),
        };
        let peak = self.capacity.peak();
        let peak = peak.map_or_default(|peak| format!("{peak:.0} operations a second, "));

        format!(
            "a start in {:.1} s, a restart in {:.1} s, {failover}{peak}{:.2} cores and {} MiB",
            self.start().as_secs_f64(),
            self.restart().as_secs_f64(),
            self.usual_cores,
            self.memory >> 20,
        )
    }
}

#[test]
fn the_first_start_and_the_peak_take_no_room_from_episodes() {
    let usage = Usage {
        time: Duration::from_secs(16),
        cpu_time: Duration::from_secs(13),
        ..Usage::default()
    };
    let seen = Seen {
        start_s: 1.0,
        reading_s: 5.0,
        start_cpu_s: 7.0,
        peak_cpu_s: Some(2.0),
        ..Seen::default()
    };

    let mut profile = Profile::default();
    profile.add(&records::fixture::usual_plan(), &seen, usage);
    assert_eq!(profile.usual_cores, 0.4);
}

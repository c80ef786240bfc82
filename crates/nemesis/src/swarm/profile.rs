//! What a database needs, as the episodes so far have measured it. Their number, length and pace follow from that.
//!
//! Faults that come every 100 ms suit a store that fails over in 300 ms. A database that needs 30 s would never get up
//! between them. So the first episode runs alone, and causes a failover. Later episodes add their own measurements.
//!
//! That episode may be too short for a verdict, so another always follows. If it takes more than half of `--time`, the
//! swarm says so, and still gives the other episodes one half.
//!
//! The built-in store is not measured. Its episodes last 8 s, and two run on each core, or fewer if one would get less
//! than 1 GiB of memory.

use std::collections::BTreeMap;
use std::time::Duration;

use super::admission::Admission;
use super::capacity::Capacity;
use super::old_data::OldDataBudget;
use cluster::os::memory;
use records::plan::Plan;
use records::run::seen::Seen;
use stdx::median::median;

/// Shortest episode. A fast database still needs some seconds for enough operations.
const SHORTEST: f64 = 8.0;
/// An episode lasts as long as this many failovers or restarts.
const FAILOVERS: f64 = 6.0;
/// An episode of scenarios lasts as long as this many of them, up to this many seconds.
const SCENARIO_STEPS: f64 = 50.0;
const LONG: f64 = 30.0;
/// An episode also lasts this many times as long as its start.
const STARTS: f64 = 2.5;
/// Share of the machine's CPU time that episodes may use. The rest is for peaks, such as restarts.
pub(super) const BUSY: f64 = 0.9;
/// Time of an episode on a calm machine without its start, as a multiple of its planned time.
const STRETCH: f64 = 1.3;
/// Cores that the load of an episode may cost, unless the episode is no longer than [`SHORT`].
const CHEAP: f64 = 0.15;
/// Time of an episode that needs its whole load for enough operations.
const SHORT: f64 = 20.0;
/// An episode that is cut short still lasts as long as this many failovers or restarts, and half of [`SHORTEST`].
const FEWEST_FAILOVERS: f64 = 2.0;
/// Most episodes for each core.
const PER_CORE: usize = 5;
/// Factor from which one value of a flag counts as a cause of slower failovers. Smaller ones are chance.
const SLOWER: f64 = 1.7;
/// Largest such factor. More comes from a cluster that waited for a heal, and not for its own timeouts.
const MUCH_SLOWER: f64 = 4.0;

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
    /// The first failover that was measured. That of the survey is the one without drawn flags.
    failover_s: Option<f64>,
    /// True if the database shows no leader. Its failover is then only the time until it serves without a node.
    pub(super) lacks_roles: bool,
    /// Failovers by the name and the value of each drawn flag or setting.
    by_value: BTreeMap<String, BTreeMap<String, Vec<f64>>>,
    /// Times that episodes took beyond their plan: to start, to recover and to be checked.
    extras_s: Vec<f64>,
    /// Cores that the survey used, with a load of usual size.
    pub(super) usual_cores: f64,
    /// Cores that the loading of old data keeps busy: about one for each node.
    loading_cores: usize,
    /// Cores that each episode with a usual load has used.
    cores_of_episodes: Vec<f64>,
    /// Most bytes of memory that one episode has used.
    memory: u64,
    /// The load that it serves.
    pub capacity: Capacity,
    pub old_data: OldDataBudget,
    pub(super) admission: Admission,
}

pub(super) fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Returns the number of episodes of this size that fit into some memory.
fn fit_into(memory: u64, episode_bytes: u64) -> usize {
    // A larger cluster than those so far may come.
    (memory / (2 * episode_bytes).max(1)) as usize
}

fn seconds(time_s: f64) -> Duration {
    Duration::try_from_secs_f64(time_s).unwrap_or_default()
}

fn shortest(times_s: &[f64]) -> Option<Duration> {
    let shortest = times_s.iter().copied().reduce(f64::min);
    shortest.map(Duration::from_secs_f64)
}

impl Profile {
    /// Returns true if no cluster has run yet.
    pub fn is_empty(&self) -> bool {
        self.starts_s.is_empty()
    }

    /// Adds the measurements of an episode.
    pub(super) fn add(&mut self, plan: &Plan, seen: &Seen, mut usage: Usage) {
        let planned = plan.stimulus.time + seconds(seen.reading_s);
        self.extras_s
            .push(usage.time.saturating_sub(planned).as_secs_f64());

        // The first start reads the programs, prepares the data directories and hits most breakpoints of coverage. If
        // that counted, all other episodes would get less room and a lower rate.
        let is_survey = self.is_empty();
        let (once_s, once_cpu_s) = if is_survey {
            (seen.reading_s + seen.start_s, seen.start_cpu_s)
        } else {
            (seen.reading_s, seen.reading_s)
        };
        usage.time = usage.time.saturating_sub(seconds(once_s));
        usage.cpu_time = usage.cpu_time.saturating_sub(seconds(once_cpu_s));

        // Timeouts with large values say nothing about the rate for small ones.
        let has_small_values = plan.stimulus.load.value_size <= super::sizes::SMALL;
        if is_survey || has_small_values && !plan.stimulus.plays_sequences() {
            self.capacity
                .add(plan.stimulus.rate, seen, usage.overloaded);
        }
        self.admission.note_overload(usage.overloaded);
        self.lacks_roles = seen.lacks_roles;
        self.starts_s.push(seen.start_s);
        self.restarts_s
            .extend(median(seen.restarts_s.iter().copied()));
        if let Some(failover_s) = median(seen.failovers_s.iter().copied()) {
            // Later failovers of the survey may begin before the cluster is whole again.
            self.failover_s
                .get_or_insert(seen.failovers_s[0].min(failover_s));
            for (name, value) in plan.values() {
                let of_name = self.by_value.entry(name.into()).or_default();
                of_name.entry(value.into()).or_default().push(failover_s);
            }
        }

        // Heavy loads and the loading of old data work as fast as they can. The others must not make room for them all the time.
        let is_heavy = self.capacity.cores_for(plan.stimulus.rate).is_some()
            || seen.old_data.is_some_and(|effort| effort.write_s.is_some())
            || plan.stimulus.nemesis.is_empty() && plan.stimulus.nodes > 1;
        if is_survey || !is_heavy && !plan.stimulus.plays_sequences() {
            // A busy machine stretches an episode. It would then seem cheap, and still more of them would run.
            // Only the survey runs alone, and it outlasts its plan on purpose.
            let calm = plan.stimulus.time.mul_f64(STRETCH) + self.start();
            let time = if is_survey {
                usage.time
            } else {
                usage.time.min(calm)
            };

            // The survey's second without a rate limit would make all episodes seem costly, so too few would begin.
            let of_peak = seconds(seen.peak_cpu_s.unwrap_or(0.0));
            let cpu_time = usage.cpu_time.saturating_sub(of_peak);
            self.cores_of_episodes
                .push(cpu_time.as_secs_f64() / time.as_secs_f64().max(1.0));
        }
        self.memory = self.memory.max(usage.memory);
        if is_survey {
            self.usual_cores = self.cores_used();
            self.loading_cores = cores().min(plan.layout().serving().into());
        }

        let carried = self.carried_by(self.loading_cores.max(1), u64::MAX);
        self.old_data.displaced = (carried - 1) as f64;
    }

    /// Returns the most episodes at a time, however little CPU time they use.
    pub(super) fn most_at_once(&self) -> usize {
        self.most(cores(), memory::total().unwrap_or(u64::MAX))
    }

    /// Returns the most episodes of this many bytes that fit into the machine's memory. `None` stands for the largest episode.
    pub(super) fn fit_into_memory(&self, bytes: Option<u64>) -> usize {
        fit_into(
            memory::total().unwrap_or(u64::MAX),
            bytes.unwrap_or(self.memory),
        )
    }

    /// Returns the share of its drawn load that an episode of this length gets.
    pub(super) fn share_of_load(&self, time: Duration) -> f64 {
        (CHEAP / self.usual_cores)
            .max(SHORT / time.as_secs_f64())
            .min(1.0)
    }

    /// Returns the time that an episode usually takes beyond its plan.
    pub(super) fn extra(&self) -> Duration {
        Duration::from_secs_f64(median(self.extras_s.iter().copied()).unwrap_or(0.0))
    }

    /// Returns the shortest time in which an episode is likely to reach a verdict.
    pub fn least(&self) -> Duration {
        let fault_s = self
            .restart()
            .as_secs_f64()
            .max(self.failover_s.unwrap_or(0.0));
        Duration::from_secs_f64((fault_s * FEWEST_FAILOVERS).max(SHORTEST / 2.0)).max(self.start())
    }

    /// Returns the time until a cluster is ready. The shortest one counts, because a busy machine only adds to it.
    pub fn start(&self) -> Duration {
        let start = shortest(&self.starts_s).unwrap_or_default();
        match (self.starts_s.len(), shortest(&self.restarts_s)) {
            // The first start also prepares the data directories, which later ones copy.
            (1, Some(restart)) => start.min(3 * restart),
            _ => start,
        }
    }

    /// Returns the time until a node that has ended answers again. Other faults can only add to it.
    pub(super) fn restart(&self) -> Duration {
        let restart = shortest(&self.restarts_s).unwrap_or(Duration::MAX);
        restart.min(self.start())
    }

    /// Returns the time of a failover with the flags and settings of a plan. `None` if none was seen.
    pub(super) fn failover(&self, plan: &Plan) -> Option<Duration> {
        let factor = |(name, value): (&str, &str)| {
            let usual =
                |times: &Vec<f64>| median(times.iter().copied()).filter(|_| times.len() > 1);
            let all = self.by_value.get(name)?;
            let fastest = all.values().filter_map(usual).reduce(f64::min)?;
            Some(usual(all.get(value)?)? / fastest.max(0.05)).filter(|factor| *factor >= SLOWER)
        };
        let factor = plan.values().filter_map(factor).fold(1.0, f64::max);
        let factor = factor.min(MUCH_SLOWER);
        Some(Duration::from_secs_f64(
            (self.failover_s? * factor).max(0.1),
        ))
    }

    /// Returns the length of an episode in which a failover takes this long.
    pub(super) fn length(&self, failover: Duration) -> Duration {
        let by_faults = failover.max(self.restart()).as_secs_f64() * FAILOVERS;
        let by_start = self.start().as_secs_f64() * STARTS;
        Duration::from_secs_f64(by_faults.max(by_start).max(SHORTEST).round())
    }

    /// Returns the same for scenarios. The end cuts the last one off before its hard case, so several must fit.
    pub(super) fn length_for_scenarios(&self, failover: Duration) -> Duration {
        let by_steps = failover.max(self.restart()).as_secs_f64() * SCENARIO_STEPS;
        self.length(2 * failover)
            .max(Duration::from_secs_f64(by_steps.min(LONG).round()))
    }

    /// Returns the same for an operator's tasks. Each must come several times, and one may cause a failover.
    pub(super) fn length_for_tasks(&self, failover: Duration) -> Duration {
        let by_tasks = (failover.as_secs_f64() * FEWEST_FAILOVERS).max(1.5 * SHORTEST);
        self.length(Duration::ZERO)
            .max(Duration::from_secs_f64(by_tasks.round()))
    }

    /// Returns the same for requests. A command may take seconds to load its libraries before it sends any, which shows in
    /// the time that episodes take beyond their plan.
    pub(super) fn length_for_requests(&self) -> Duration {
        let by_commands = self.extra().as_secs_f64().min(LONG).round();
        self.length(Duration::ZERO)
            .max(Duration::from_secs_f64(by_commands))
    }

    /// Returns the cores that an episode with a usual load needs. With a mean, one runaway episode would keep the
    /// machine half idle for minutes.
    pub(super) fn cores_used(&self) -> f64 {
        median(self.cores_of_episodes.iter().copied())
            .unwrap_or(0.0)
            .max(0.01)
    }

    /// Returns the number of episodes that this machine carries at a time.
    pub(super) fn at_once(&self) -> usize {
        self.carried_by(cores(), memory::total().unwrap_or(u64::MAX))
    }

    fn carried_by(&self, cores: usize, memory: u64) -> usize {
        let by_cpu = (cores as f64 * BUSY / self.cores_used()) as usize;
        by_cpu.clamp(1, self.most(cores, memory))
    }

    fn most(&self, cores: usize, memory: u64) -> usize {
        fit_into(memory, self.memory).clamp(1, PER_CORE * cores)
    }

    /// Describes the measurements.
    pub fn in_words(&self) -> String {
        let failover = match self.failover_s {
            Some(time) if self.lacks_roles => format!("service without a node in {time:.2} s, "),
            Some(time) => format!("a failover in {time:.2} s, "),
            None if self.lacks_roles => String::new(),
            None => "no failover, ".into(),
        };
        let peak = self.capacity.peak().map_or_else(String::new, |peak| {
            format!("{peak:.0} operations a second, ")
        });

        format!(
            "a start in {:.1} s, a restart in {:.1} s, {failover}{peak}{:.2} cores and {} MiB",
            self.start().as_secs_f64(),
            self.restart().as_secs_f64(),
            self.cores_used(),
            self.memory >> 20,
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use records::fixture;

    fn seen(start_s: f64, failover_s: f64) -> Seen {
        Seen {
            start_s,
            failovers_s: vec![failover_s],
            ..Seen::default()
        }
    }

    #[test]
    fn the_scarcest_resource_decides_the_number_of_episodes() {
        let mut profile = Profile::default();
        let usage = Usage {
            time: Duration::from_secs(10),
            cpu_time: Duration::from_secs(4),
            memory: 1 << 30,
            overloaded: 0.0,
        };
        let mut plan = fixture::usual_plan();
        plan.stimulus.time = Duration::from_secs(7);

        profile.add(&plan, &seen(1.0, 20.0), usage);
        assert_eq!(profile.carried_by(2, 64 << 30), 4);
        let stretched = Usage {
            time: Duration::from_secs(40),
            ..usage
        };
        profile.add(&plan, &seen(1.0, 20.0), stretched);
        assert_eq!(
            profile.carried_by(2, 64 << 30),
            4,
            "a busy machine must not get more"
        );
        assert_eq!(profile.carried_by(16, 6 << 30), 3);
        assert_eq!(profile.carried_by(16, 1 << 30), 1);
        assert_eq!(
            profile.length(Duration::from_secs(20)),
            Duration::from_secs(120)
        );
    }

    #[test]
    fn the_measurement_of_the_peak_rate_takes_no_room_from_episodes() {
        let mut profile = Profile::default();
        let usage = Usage {
            time: Duration::from_secs(10),
            cpu_time: Duration::from_secs(6),
            memory: 1,
            overloaded: 0.0,
        };
        let with_peak = Seen {
            peak_cpu_s: Some(2.0),
            ..seen(1.0, 1.0)
        };

        profile.add(&fixture::usual_plan(), &with_peak, usage);
        assert_eq!(profile.carried_by(2, 64 << 30), 4);
    }

    #[test]
    fn one_runaway_episode_takes_no_room_from_later_ones() {
        let mut profile = Profile::default();
        let plan = fixture::usual_plan();

        for (time_s, cpu_s) in [(11, 4), (10, 4), (110, 180)] {
            let usage = Usage {
                time: Duration::from_secs(time_s),
                cpu_time: Duration::from_secs(cpu_s),
                ..Usage::default()
            };
            profile.add(&plan, &seen(1.0, 1.0), usage);
        }
        assert_eq!(profile.cores_used(), 0.4);
    }

    #[test]
    fn the_first_start_takes_no_room_from_episodes() {
        let mut profile = Profile::default();
        let usage = Usage {
            time: Duration::from_secs(16),
            cpu_time: Duration::from_secs(11),
            ..Usage::default()
        };
        let with_reading = Seen {
            reading_s: 5.0,
            start_cpu_s: 7.0,
            ..seen(1.0, 1.0)
        };

        profile.add(&fixture::usual_plan(), &with_reading, usage);
        assert_eq!(profile.cores_used(), 0.4);
    }

    #[test]
    fn a_flag_that_slows_failovers_is_learned_whatever_its_name() {
        let mut profile = Profile::default();
        let mut plan = fixture::usual_plan();
        profile.add(&plan, &seen(1.0, 0.5), Usage::default());
        for (a, b, time) in [(1, 1, 0.5), (1, 2, 0.5), (2, 1, 2.0), (2, 2, 2.0)] {
            plan.target.node_flags = vec![format!("--a={a}"), format!("--b={b}")];
            profile.add(&plan, &seen(1.0, time), Usage::default());
        }
        assert_eq!(profile.failover(&plan), Some(Duration::from_secs(2)));
        plan.target.node_flags[0] = "--a=1".into();
        assert_eq!(profile.failover(&plan), Some(Duration::from_millis(500)));
    }
}

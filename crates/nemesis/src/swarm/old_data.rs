//! Gives episodes old data: as much as the database loads in a short time, and as often as a fifth of the time allows.
//!
//! The shapes take turns. A costly one waits until enough time is saved up, so cheap ones cannot crowd it out.
//!
//! A database that loads slowly gets fewer keys. Episodes with an operator's action come first. Those with a healthy
//! core, and those of `node`, get none.
//!
//! - Old data gets a fifth of the time under load, and a third of a campaign's `--disk-limit`, by estimates from the
//!   episodes so far. Loading and reading also pay for the episodes whose CPU time they take.
//! - Clients get three times the estimate to write the keys, and at least 30 s. After that the episode goes on, but is
//!   at best unknown.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::{Swarm, has_core, sizes};
use cluster::deployment::recipe::Theme;
use databases::Features;
use records::plan::{Plan, Stimulus};
use records::run::old_data::{BYTES_OF_KEY, Effort, LEAST_READING_IN_SWARM, Preload};

/// Largest share of the episodes' time.
const TIME_SHARE: f64 = 0.2;
/// Seconds of episodes before the first one with old data. Most bugs need none, and show sooner without.
const FIRST_AFTER_S: f64 = 60.0;
/// Share of the episodes that get old data if there is time.
const EPISODE_SHARE: f64 = 0.7;
/// Seconds from which only one loading goes on at a time. Several would starve the other episodes.
const SLOW_S: f64 = 10.0;
/// Factor by which a loading may outlast its estimate. Drawn settings can make it ten times as slow.
const OVERRUN: f64 = 3.0;
/// Number of episodes that begin with one copy. They all have the same drawn settings.
const USES_OF_COPY: u32 = 6;
/// Failed loadings in a row after which a size of values is left out.
const MOST_FAILURES: u32 = 2;
/// Number of keys that measure the speed of loading. No episode gets fewer than a tenth.
const TRIAL_KEYS: u32 = 1000;
/// Bytes of a value that take as long to load as a further key, until that is measured.
const BYTES_PER_KEY: f64 = 2000.0;

/// Mixed into the seed, so that this choice is independent of the others.
const SALT: u64 = 0x006f_6c64;

#[derive(Clone, Copy, PartialEq)]
struct Shape {
    keys: u32,
    value_size: usize,
    /// Longest loading, in seconds.
    within_s: f64,
}

/// Indexes of several levels.
const MANY: Shape = Shape {
    keys: 100_000,
    value_size: 100,
    within_s: 20.0,
};
const MOST: Shape = Shape {
    keys: 300_000,
    value_size: 30,
    within_s: 20.0,
};
const FEW: Shape = Shape {
    keys: 5000,
    value_size: 1000,
    within_s: 3.0,
};
/// Just below 64 MB, a usual size of log segments. The overwrites then fill the segment during the faults.
const LARGE: Shape = Shape {
    keys: 1965,
    value_size: 32_000,
    within_s: 60.0,
};

const SHAPES: [Shape; 9] = [FEW, MANY, LARGE, MANY, FEW, MANY, MOST, FEW, MANY];

/// The time and the disk space that old data may use, and what it has cost so far.
#[derive(Clone, Debug, Default)]
pub struct OldDataBudget {
    /// Most bytes for the old data of all running episodes.
    pub disk_bytes: Option<u64>,
    /// Number of other episodes whose CPU time a loading takes, because it runs at full speed.
    pub(super) displaced: f64,
    /// Seconds of all ended episodes under load, and the part of them that went into old data.
    worked_s: f64,
    spent_s: f64,
    /// Expected cost of each running episode, by its seed.
    running: BTreeMap<u64, Cost>,
    turn: usize,
    /// Measurements by the size of the values.
    seconds_per_key: BTreeMap<usize, f64>,
    failures: BTreeMap<usize, u32>,
    /// Time of both readings of the keys, as a multiple of the time that one may take.
    readings: f64,
    /// Seconds that an episode needs beside writing and reading the keys.
    overhead_s: f64,
    /// The episode whose files later ones begin with, and how many more may.
    copied: Stimulus,
    uses_left: u32,
    /// The last copied episode with many keys. Tasks need those more often than the time allows to load them.
    for_tasks: Option<Stimulus>,
}

#[derive(Clone, Copy, Debug)]
struct Cost {
    seconds: f64,
    /// These seconds, and those of the episodes that it displaces.
    charged_s: f64,
    bytes: u64,
}

fn is_chosen(seed: u64) -> bool {
    StdRng::seed_from_u64(seed ^ SALT).random_bool(EPISODE_SHARE)
}

/// Returns true if an episode has enough old keys to keep a task busy.
pub(super) fn has_many_keys(plan: &Plan) -> bool {
    let preload = plan.stimulus.load.preload;
    preload.is_some_and(|preload| preload.keys > FEW.keys)
}

/// A database keeps a value in its log, in its tables, and in a snapshot or an index.
fn bytes_per_key(value_size: usize, plan: &Plan) -> u64 {
    3 * (value_size as u64 + BYTES_OF_KEY) * u64::from(plan.layout().serving())
}

fn longest_reading_s(write_s: f64) -> f64 {
    write_s.max(LEAST_READING_IN_SWARM.as_secs_f64())
}

/// Returns the old data of a copied episode, if its files fit the plan.
fn data_of_copy(copied: &Stimulus, plan: &Plan) -> Option<Preload> {
    let fits = plan.stimulus.nodes == copied.nodes && plan.stimulus.drawn() == copied.drawn();
    copied.load.preload.filter(|_| fits)
}

impl OldDataBudget {
    /// Returns the copied episode whose files that of a seed should begin with.
    pub(super) fn offered_copy(&self, seed: u64, theme: Theme) -> Option<&Stimulus> {
        let has_tasks = matches!(theme, Theme::Tasks | Theme::InterruptedTasks);
        let for_tasks = self.for_tasks.as_ref().filter(|_| has_tasks);

        for_tasks.or(self.current_copy().filter(|_| is_chosen(seed)))
    }

    fn current_copy(&self) -> Option<&Stimulus> {
        (self.uses_left > 0).then_some(&self.copied)
    }

    /// Returns true if an episode can begin with a copy of this data.
    fn has_copy(&self, preload: Preload, plan: &Plan) -> bool {
        let mut copies = self.for_tasks.iter().chain(self.current_copy());
        copies.any(|copied| data_of_copy(copied, plan) == Some(preload))
    }

    fn seconds_per_key(&self, value_size: usize) -> Option<f64> {
        let weight = |size: usize| BYTES_PER_KEY + size as f64;
        let measured = self.seconds_per_key.iter();
        let (size, seconds) = measured.min_by_key(|(size, _)| size.abs_diff(value_size))?;

        Some(seconds * weight(value_size) / weight(*size))
    }

    fn write_s(&self, preload: Preload) -> f64 {
        self.seconds_per_key(preload.value_size)
            .map_or(SLOW_S, |seconds| seconds * f64::from(preload.keys))
    }

    fn cost(&self, preload: Preload, plan: &Plan) -> Cost {
        let write_s = if self.has_copy(preload, plan) {
            0.0
        } else {
            self.write_s(preload)
        };
        let busy_s = write_s + self.readings * longest_reading_s(write_s);

        Cost {
            seconds: busy_s + self.overhead_s,
            charged_s: busy_s * (1.0 + self.displaced) + self.overhead_s,
            bytes: u64::from(preload.keys) * bytes_per_key(preload.value_size, plan),
        }
    }

    /// Cuts a shape down to what the database loads and reads within `longest_s`. `None` if too little is left.
    fn fit(
        &self,
        shape: Shape,
        features: Features,
        longest_s: f64,
        plan: &Plan,
    ) -> Option<Preload> {
        let largest = features.max_value_size.unwrap_or(sizes::SMALL);
        let value_size = features.fitted_value_size(shape.value_size.min(largest));
        let failures = self.failures.get(&value_size).copied().unwrap_or(0);

        let within_s = shape.within_s.min(longest_s / (1.0 + self.readings));
        let by_time = self
            .seconds_per_key(value_size)
            .map_or(TRIAL_KEYS, |seconds| (within_s / seconds) as u32);
        // One slow loading must not rule out all further measurements.
        let by_time = by_time.max(TRIAL_KEYS / 2);
        let by_disk = self.disk_bytes.unwrap_or(u64::MAX) / bytes_per_key(value_size, plan);
        let keys = by_disk.min(shape.keys.min(by_time).into()) as u32 / (1 + 3 * failures);

        (keys >= TRIAL_KEYS / 10 && failures < MOST_FAILURES).then_some(Preload {
            keys,
            value_size,
            seed: plan.stimulus.seed,
        })
    }

    /// Returns the old data of an episode, if the budget allows any.
    fn draw(
        &self,
        plan: &Plan,
        features: Features,
        longest_s: f64,
        has_action: bool,
    ) -> Option<Preload> {
        if self.worked_s < FIRST_AFTER_S || !(has_action || is_chosen(plan.stimulus.seed)) {
            return None;
        }

        // An operator's task needs many keys to last long enough for a race. So other episodes leave time for it, unless
        // all are saving up for the costliest shape.
        let is_saving = SHAPES[self.turn % SHAPES.len()] == LARGE;
        let preferred = (has_action && !is_saving).then_some(&MANY);
        let times = if has_action || is_saving { 1.0 } else { 2.0 };

        let in_turn = SHAPES.iter().cycle().skip(self.turn).take(SHAPES.len());
        let mut shapes = preferred.into_iter().chain(in_turn);
        let preload = self
            .for_tasks
            .iter()
            .filter(|_| has_action)
            .chain(self.current_copy())
            .filter_map(|copied| data_of_copy(copied, plan))
            .find(|copy| preferred.is_none_or(|shape| copy.value_size <= shape.value_size))
            .or_else(|| shapes.find_map(|shape| self.fit(*shape, features, longest_s, plan)))?;

        let cost = self.cost(preload, plan);
        let running = || self.running.values();
        let promised_s: f64 = running().map(|other| other.charged_s).sum();
        let bytes = cost.bytes + running().map(|other| other.bytes).sum::<u64>();

        let has_time =
            self.spent_s + promised_s + times * cost.charged_s <= TIME_SHARE * self.worked_s;
        let has_space = self.disk_bytes.is_none_or(|most| bytes <= most);
        let has_cpu = cost.seconds < SLOW_S || running().all(|other| other.seconds < SLOW_S);
        (has_time && has_space && has_cpu).then_some(preload)
    }

    /// Notes that an episode begins.
    pub fn begins(&mut self, plan: &Plan) {
        if let Some(preload) = plan.stimulus.load.preload {
            self.running
                .insert(plan.stimulus.seed, self.cost(preload, plan));
            self.turn += usize::from(!self.has_copy(preload, plan));
            self.uses_left = self.uses_left.saturating_sub(1);
        }
    }

    /// Notes the end of an episode. It has no `effort` if it had no old data, or did not come to its end.
    pub fn ended(&mut self, plan: &Plan, took: Duration, effort: Option<Effort>) {
        // Many clusters play sequences side by side. A fifth of their time would be all the time of the episodes under load.
        if plan.stimulus.plays_sequences() {
            return;
        }

        self.worked_s += took.as_secs_f64();
        self.running.remove(&plan.stimulus.seed);
        let Some(preload) = plan.stimulus.load.preload else {
            return;
        };
        let Some(effort) = effort else {
            self.spent_s += took.as_secs_f64();
            self.uses_left = 0;
            self.for_tasks = None;
            return;
        };
        self.spent_s += effort.total_s;

        if effort.has_failed {
            *self.failures.entry(preload.value_size).or_default() += 1;
            return;
        }
        self.failures.remove(&preload.value_size);

        let write_s = effort.write_s.unwrap_or(0.0);
        let overhead_s = effort.total_s - write_s - effort.read_s;
        self.overhead_s = self.overhead_s.midpoint(overhead_s);
        self.readings = self
            .readings
            .midpoint(effort.read_s / longest_reading_s(write_s));
        self.spent_s += effort.read_s * self.displaced;

        if let Some(write_s) = effort.write_s {
            self.spent_s += write_s * self.displaced;
            self.seconds_per_key
                .insert(preload.value_size, write_s / f64::from(preload.keys));

            // The first estimates are too low. Their copies would keep the data small for many episodes.
            let is_full =
                SHAPES.iter().any(|shape| shape.keys == preload.keys) || write_s >= SLOW_S;
            if !effort.has_copy {
                // An episode that had to load this data anew shows that its copy is gone.
                self.for_tasks
                    .take_if(|copied| copied.load.preload == Some(preload));
            } else if is_full && has_many_keys(plan) {
                self.for_tasks = Some(plan.stimulus.clone());
            }

            if effort.has_copy && is_full && self.uses_left == 0 {
                self.copied = plan.stimulus.clone();
                self.uses_left = USES_OF_COPY;
            }
        }
    }
}

impl Swarm {
    /// Returns the time after which an episode gives up its old data. `None` unless the swarm has drawn any.
    pub fn load_limit(&self, plan: &Plan) -> Option<Duration> {
        let expected_s = self.profile.old_data.write_s(plan.stimulus.load.preload?);
        let limit = Duration::from_secs_f64(OVERRUN * expected_s.max(SLOW_S));

        (!self.given.contains("preload")).then_some(limit)
    }

    /// Draws the old data of an episode that may last for `longest`.
    pub(super) fn draw_old_data(&self, theme: Option<Theme>, longest: Duration, plan: &mut Plan) {
        if plan.why_no_lasting_writes().is_some() {
            plan.stimulus.load.preload = None;
            return;
        }

        // The deadlines of a healthy core were measured on an empty database.
        if has_core(plan)
            || !self.measures()
            || self.needs_survey()
            || self.given.contains("preload")
        {
            return;
        }

        // With slow restarts, a kind would come only a few times, and the other untried ones would have to wait.
        if theme.is_some_and(|theme| theme == Theme::Errors || self.is_first_attempt(theme, plan)) {
            return;
        }

        let has_action = plan
            .stimulus
            .nemesis
            .iter()
            .any(|name| self.view.actions.contains_key(name));
        let budget = &self.profile.old_data;
        let Some(preload) =
            budget.draw(plan, self.features, longest.as_secs_f64() / 3.0, has_action)
        else {
            return;
        };

        // Restarts and tasks take longer with data.
        let cost = Duration::from_secs(budget.cost(preload, plan).seconds as u64);
        if let Some(outage) = &mut plan.stimulus.fitted_limits.outage {
            *outage += cost;
        }
        if self.episode.is_none() && plan.stimulus.schedule.is_empty() {
            let time = plan.stimulus.time;
            let more = cost.min(time);
            plan.stimulus.time = (time + more).min(time.max(longest / 2));
        }
        plan.stimulus.load.preload = Some(preload);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the old data of 400 episodes of 10 s, of which four run at a time.
    fn night(budget: &mut OldDataBudget, effort: impl Fn(Preload) -> Effort) -> Vec<Preload> {
        let features = Features {
            max_value_size: Some(100_000),
            ..Features::ALL
        };
        let mut plans: Vec<Plan> = Vec::new();
        for seed in 0..400 {
            let mut plan = Plan::default();
            plan.stimulus.seed = seed;
            plan.stimulus.nodes = 3;
            plan.stimulus.load.preload = budget.draw(&plan, features, 100.0, seed % 10 == 0);
            budget.begins(&plan);
            plans.push(plan);

            if let Some(ended) = plans.iter().nth_back(3) {
                let effort = ended.stimulus.load.preload.map(&effort);
                let took_s = 10.0 + effort.unwrap_or_default().total_s;
                budget.ended(ended, Duration::from_secs_f64(took_s), effort);
            }
        }
        plans
            .iter()
            .filter_map(|plan| plan.stimulus.load.preload)
            .collect()
    }

    fn at_rate(keys_per_second: f64) -> impl Fn(Preload) -> Effort {
        move |preload| {
            let write_s = f64::from(preload.keys) * (1.0 + preload.value_size as f64 / 1000.0)
                / keys_per_second;
            Effort {
                write_s: Some(write_s),
                total_s: write_s + 1.0,
                ..Effort::default()
            }
        }
    }

    #[test]
    fn the_amount_follows_the_rate_and_takes_a_fifth_at_most() {
        for (rate, most_keys) in [(200.0, 2000..5000), (50_000.0, 300_000..300_001)] {
            let mut budget = OldDataBudget::default();
            let drawn = night(&mut budget, at_rate(rate));

            assert!(drawn.len() > 15, "{}", drawn.len());
            let for_old_data_s = budget.worked_s - 397.0 * 10.0;
            assert!(for_old_data_s <= budget.worked_s / 5.0);
            assert!(most_keys.contains(&drawn.iter().map(|preload| preload.keys).max().unwrap()));
            assert!(
                drawn
                    .iter()
                    .any(|preload| preload.value_size == LARGE.value_size)
            );
        }
    }

    #[test]
    fn a_loading_also_pays_for_the_episodes_that_it_displaces() {
        let mut budget = OldDataBudget {
            displaced: 3.0,
            ..OldDataBudget::default()
        };
        let drawn = night(&mut budget, at_rate(5000.0));

        let efforts = drawn.into_iter().map(at_rate(5000.0));
        let loading_s: f64 = efforts.filter_map(|effort| effort.write_s).sum();
        let night_s = budget.worked_s / 4.0;
        assert!(
            (0.1..=0.2).contains(&(loading_s / night_s)),
            "{loading_s} of {night_s}"
        );
    }

    #[test]
    fn the_readings_count_towards_the_fifth() {
        let with_readings = |preload| {
            let effort = at_rate(5000.0)(preload);
            let read_s = 2.0 * effort.write_s.unwrap();
            Effort {
                read_s,
                total_s: effort.total_s + read_s,
                ..effort
            }
        };
        let mut budget = OldDataBudget {
            displaced: 3.0,
            ..OldDataBudget::default()
        };
        let efforts = night(&mut budget, with_readings)
            .into_iter()
            .map(with_readings);

        let busy_s: f64 = efforts.map(|effort| effort.total_s - 1.0).sum();
        let share = busy_s / (budget.worked_s / 4.0);
        assert!((0.05..=0.2).contains(&share), "{share}");
    }

    #[test]
    fn tasks_keep_a_copy_with_many_keys_beside_one_with_large_values() {
        let mut budget = OldDataBudget::default();
        let effort = Effort {
            write_s: Some(5.0),
            has_copy: true,
            ..Effort::default()
        };
        for shape in [LARGE, MANY] {
            let mut plan = Plan::default();
            plan.stimulus.load.preload = Some(Preload {
                keys: shape.keys,
                value_size: shape.value_size,
                seed: 77,
            });
            budget.ended(&plan, Duration::from_secs(100), Some(effort));
        }

        let drawn = budget
            .draw(&Plan::default(), Features::ALL, 100.0, true)
            .unwrap();
        assert_eq!((drawn.keys, drawn.seed), (MANY.keys, 77));
    }

    #[test]
    fn a_small_disk_limit_gives_less_data() {
        let mut budget = OldDataBudget {
            disk_bytes: Some(30_000_000),
            ..OldDataBudget::default()
        };
        let drawn = night(&mut budget, at_rate(50_000.0));

        let bytes = drawn
            .iter()
            .map(|preload| preload.keys as usize * preload.value_size);
        assert!((1_000_000..4_000_000).contains(&bytes.max().unwrap()));
    }

    #[test]
    fn a_database_that_takes_no_old_data_soon_gets_none() {
        let failed = Effort {
            has_failed: true,
            ..Effort::default()
        };
        assert_eq!(night(&mut OldDataBudget::default(), |_| failed).len(), 8);
    }
}

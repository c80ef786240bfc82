//! Runs with fresh seeds for one set of options. Swarms, campaigns and recall all draw their runs here.

use std::time::Duration;

use crate::run::options::{RunOptions, SharedSetups};
use crate::scheduler::Outcome;
use crate::series::{Job, Slot};
use console::exit::{self, RunVerdict};
use nemesis::swarm::{Swarm, Usage};
use records::run::seen::{self, Seen};
use records::series::record::{Purpose, Record};
use records::series::tried::Tried;
use verdict::findings::Avoidance;

/// Time that a run needs beyond its plan, until one has measured it.
const AROUND: Duration = Duration::from_secs(5);
/// Number of runs in a row without a working client after which no more begin.
const MOST_DEAD: u32 = 3;
/// Share of the machine from which a run has overloaded it without the help of others.
const MOST_OF_MACHINE: f64 = 0.6;

/// Options without a seed, and what their runs have shown of the database.
pub struct Draws {
    /// Options of all runs. If they have a swarm, each seed draws its own plan.
    pub options: RunOptions,
    /// Findings whose needs most episodes leave out.
    pub avoids: Vec<Avoidance>,
    /// Shortest time that a run needed beyond its plan. The first runs may need more, to build programs.
    around: Option<Duration>,
    /// Longest time that a valid run needed beyond its plan, apart from the first run.
    slowest: Duration,
    /// Number of the latest runs in which no client worked.
    dead: u32,
    /// True once a run other than the survey has ended.
    has_searched: bool,
    /// True once a survey has ended, even without a measurement.
    has_surveyed: bool,
    /// True once the database has worked as a single node.
    has_worked_alone: bool,
    _setups: Option<SharedSetups>,
}

/// Returns true if a database with these draws did not start in its latest runs.
pub fn are_dead<'a>(all: impl Iterator<Item = &'a Draws> + Clone) -> bool {
    let has_ever_worked = all.clone().any(|draws| draws.around.is_some());
    let failed_starts: u32 = all.clone().map(|draws| draws.dead).sum();

    failed_starts >= MOST_DEAD && (!has_ever_worked || all.clone().all(|draws| draws.dead > 0))
}

/// Returns what a run has used of the machine, and for how long other work overloaded it.
fn usage(record: &Record, outcome: &Outcome) -> Usage {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let used = outcome.usage.cpu_time.div_duration_f64(outcome.took);
    let is_own_load = used >= MOST_OF_MACHINE * cores as f64;

    let figures = record
        .figures
        .as_ref()
        .filter(|figures| figures.loaded_s > 0.0 && !is_own_load);
    Usage {
        overloaded: figures.map_or(0.0, |figures| figures.overloaded_s / figures.loaded_s),
        ..outcome.usage
    }
}

impl Draws {
    /// Begins without knowledge of the database.
    pub fn new(mut options: RunOptions) -> Draws {
        Draws {
            _setups: options.share_setups(),
            options,
            avoids: Vec::new(),
            around: None,
            has_searched: false,
            has_surveyed: false,
            has_worked_alone: false,
            slowest: Duration::ZERO,
            dead: 0,
        }
    }

    /// Returns the swarm, if there is one.
    pub fn swarm(&self) -> Option<&Swarm> {
        self.options.swarm.as_ref()
    }

    /// Returns the highest rate of the next episodes, if timeouts have lowered it.
    pub fn rate_limit(&self) -> Option<f64> {
        let swarm = self.swarm().filter(|swarm| !swarm.given.contains("rate"))?;
        swarm.profile.capacity.limit()
    }

    /// Returns true if the next run must measure the database, alone.
    pub fn needs_survey(&self) -> bool {
        self.swarm().is_some_and(Swarm::needs_survey)
    }

    /// Returns true if the next run is the first attempt at a survey.
    pub fn needs_first_survey(&self) -> bool {
        self.needs_survey() && !self.has_surveyed
    }

    /// Returns true if the database did not start in its latest runs.
    pub fn is_dead(&self) -> bool {
        self.dead >= MOST_DEAD
    }

    /// Returns true if the machine carries one more episode. Other runs go one at a time.
    pub fn has_room(&self, slot: &Slot) -> bool {
        slot.running.is_empty()
            || self.swarm().is_some_and(|swarm| {
                (swarm.jobs.is_some() || !slot.is_crowded)
                    && swarm.has_room(slot.running.len(), slot.since_last_start, slot.idle_cpus)
            })
    }

    /// Returns true if a plan of this length is likely to end within `left`.
    pub fn fits(&self, time: Duration, left: Duration) -> bool {
        time + self.around.unwrap_or(AROUND) <= left
    }

    /// Returns how much longer than the quickest one a healthy run has taken.
    pub fn spread(&self) -> Duration {
        self.slowest.saturating_sub(self.around.unwrap_or_default())
    }

    /// Returns a time for the first episode after the survey, whose overhead may have been that of a first start.
    pub fn after_survey(&self, left: Duration) -> Option<Duration> {
        let time = Duration::from_secs(left.as_secs() / 4).min(self.options.plan.stimulus.time);
        let is_first = self.swarm().is_some() && self.around.is_some() && !self.has_searched;

        (is_first && time >= AROUND).then_some(time)
    }

    /// Returns the shortest plan that can give a verdict.
    pub fn shortest(&self) -> Duration {
        let time = self.options.plan.stimulus.time;
        self.swarm()
            .map_or(time, |swarm| swarm.profile.least().min(time))
    }

    /// Returns the longest plan that is likely to end within `left`. `None` if that is too short for a verdict.
    pub fn longest(&self, left: Duration) -> Option<Duration> {
        let time = self.options.plan.stimulus.time;

        match self.swarm() {
            Some(swarm) if swarm.given.contains("time") => Some(swarm.fit(left)?.min(time)),
            Some(swarm) => swarm.fit(left),
            None => self.fits(time, left).then_some(time),
        }
    }

    /// Returns the run of a seed, whose plan lasts at most `longest`.
    pub fn job(&self, name: String, position: usize, seed: u64, longest: Duration) -> Job {
        let mut options = self.options.clone();
        options.plan.stimulus.time = longest;

        let mut avoids = Vec::new();
        for Avoidance { id, needs } in &self.avoids {
            if let Some(swarm) = &mut options.swarm
                && swarm.avoid(needs, seed, &mut options.plan)
            {
                avoids.push(id.clone());
            }
        }

        Job {
            avoids,
            deck: options.swarm.as_ref().and_then(Swarm::next_deck),
            name,
            position,
            purpose: if self.needs_survey() {
                Purpose::Survey
            } else {
                Purpose::Search
            },
            is_alone: self.needs_survey(),
            options: options.seeded(seed),
        }
    }

    /// Notes that the run which [`Draws::job`] has just returned begins.
    pub fn job_begins(&mut self, job: &Job) {
        if let Some((swarm, deck)) = self.options.swarm.as_mut().zip(job.deck.as_ref()) {
            swarm.begins(deck, &job.options.plan);
        }
    }

    /// Learns from a drawn run. Returns `None` if it only showed that the database does not start as a single node.
    pub fn learn(&mut self, job: &Job, mut record: Record, outcome: &Outcome) -> Option<Record> {
        self.has_searched |= job.purpose == Purpose::Search;
        self.has_surveyed |= job.purpose == Purpose::Survey;
        record.avoided.clone_from(&job.avoids);

        let plan = &job.options.plan;
        let seen: Option<Seen> = records::read_json(&outcome.folder.join(seen::FILE)).ok();

        if let Some(swarm) = &mut self.options.swarm {
            record.tried = seen.as_ref().map_or_default(|seen| Tried::new(&seen.kinds));
            if let Some((dealt, advance)) = swarm.ended(plan, seen.as_ref(), outcome.usage) {
                record.dealt = Some(dealt);
                record.tried.cards = advance;
            }

            // The old data did not fit. If the swarm has drawn it, later episodes get less, so the database is not dead.
            let effort = seen.as_ref().and_then(|seen| seen.old_data);
            if !record.has_worked() && effort.is_some_and(|effort| effort.has_failed) {
                self.dead += u32::from(swarm.load_limit(plan).is_none());
                return Some(record);
            }
        }

        // The times of a stopped episode would mislead.
        if outcome.interrupted || outcome.cut_short.is_some() {
            return Some(record);
        }

        // A database may refuse to be a single node with a panic. It is a crash only if a single node has worked.
        self.has_worked_alone |= record.has_worked() && plan.layout().size() == 1;
        let has_crashed = !record.start_crashes.is_empty() && self.has_worked_alone;
        let has_begun = outcome.folder.join(records::PLAN).exists();
        if let Some(swarm) = &mut self.options.swarm
            && has_begun
            && !has_crashed
            && swarm.learn(plan, seen, usage(&record, outcome))
        {
            return None;
        }

        if record.has_worked() {
            let around = outcome.took.saturating_sub(job.options.plan.stimulus.time);
            if record.verdict() == RunVerdict::Valid && self.around.is_some() {
                self.slowest = self.slowest.max(around);
            }
            self.around = Some(self.around.map_or(around, |least| least.min(around)));
            self.dead = 0;
            return Some(record);
        }

        // A system file that has passed the survey works, so a busy machine is the likely cause of a failed start
        // without a crash.
        self.dead += 1;
        let has_passed_survey = self.swarm().is_some() && !self.needs_survey();
        record.is_stray_failed_start = record.reported == RunVerdict::Aborted(exit::UNAVAILABLE)
            && has_passed_survey
            && !self.is_dead();
        Some(record)
    }
}

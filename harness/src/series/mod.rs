//! The one loop for many runs: a source of plans, a rule to stop, and a journal.
//!
//! The loop keeps the time, watches the machine, turns each ended run into a [`Record`], and writes the journal. A
//! [`Source`] only says what to run next, and what to keep of a result.

mod again;
mod budget;
mod copies;
mod coverage;
mod draws;
mod episodes;
mod exercise;
mod follow_up;
pub mod record;
mod reproducer;
mod retention;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::run::options::RunOptions;
use crate::scheduler::{Deadline, Outcome, Scheduler, Series, fitting_jobs, short_jobs};
use cluster::os::cpu::Sample;
use console::exit::Error;
use nemesis::swarm::Usage;
use records::plan::Stimulus;
use records::run::build::Build;
use records::series::dealt::DeckName;
use records::series::journal::Journal;
use records::series::record::{Purpose, Record};

pub use again::{Misfit, again, system_of};
pub use budget::Budget;
pub use coverage::CoverageWatch;
pub use draws::{Draws, are_dead};
pub use episodes::{Episodes, Observer};
pub use follow_up::{job_of, misfit, options_for};
pub use reproducer::{freedom, guess_drawn, reproducer, stimulus_of};
pub use retention::Retention;

/// Number of seconds after a crowded one in which the machine still counts as crowded.
const CROWD_LINGERS_S: u32 = 2;

/// A run that a source asks for.
#[derive(Clone, Debug)]
pub struct Job {
    /// Its name in the journal.
    pub name: String,
    /// A number for the source's own use, such as the position of a combination.
    pub position: usize,
    /// Why it is done.
    pub purpose: Purpose,
    /// True if no other run may go on beside it.
    pub is_alone: bool,
    /// IDs of the findings whose needs its plan leaves out.
    pub avoids: Vec<String>,
    /// Its deck, if a swarm has dealt its faults.
    pub deck: Option<DeckName>,
    /// Its plan and options.
    pub options: RunOptions,
}

impl Job {
    /// Returns a run that searches for failures.
    pub fn search(name: String, position: usize, options: RunOptions) -> Job {
        Job {
            name,
            position,
            purpose: Purpose::Search,
            is_alone: false,
            avoids: Vec::new(),
            deck: None,
            options,
        }
    }
}

/// The moment at which a run could begin.
#[derive(Clone, Debug, Default)]
pub struct Slot {
    /// Time for which the series has worked, also in earlier processes.
    pub worked: Duration,
    /// Purposes of the runs that go on.
    pub running: Vec<Purpose>,
    /// Time since the last of them began.
    pub since_last_start: Duration,
    /// CPUs that were idle in the last seconds.
    pub idle_cpus: f64,
    /// True if threads wait so much that another run would only slow the others.
    pub is_crowded: bool,
    /// The times of all runs that have ended, and the memory of the largest.
    pub usage: Usage,
}

impl Slot {
    /// Returns true if a CPU has been mostly idle, also since the last start.
    pub fn has_lull(&self) -> bool {
        self.idle_cpus > 0.7 && self.since_last_start > Duration::from_secs(1)
    }

    /// Returns true if the machine carries this run too, as far as the series has measured its runs.
    pub fn has_room_for(&self, stimulus: &Stimulus) -> bool {
        let running = self.running.len();
        let is_known = stimulus.plays_sequences() || !self.usage.cpu_time.is_zero();

        // A cluster without load needs the CPUs mostly for its start, and a delay there costs no verdict.
        let round = if stimulus.plays_sequences() {
            f64::ceil
        } else {
            f64::floor
        };
        let fits = is_known && !self.is_crowded && running < fitting_jobs(&self.usage, round);

        running == 0 || fits || self.has_lull() && running < short_jobs()
    }

    /// Does the same, unless the user has chosen the number of `jobs`.
    pub fn has_room_among(&self, jobs: Option<usize>, stimulus: &Stimulus) -> bool {
        jobs.map_or(self.has_room_for(stimulus), |jobs| {
            self.running.len() < jobs
        })
    }
}

/// A source of plans, with its rule to stop.
pub trait Source {
    /// What the journal keeps of a run.
    type Entry: Serialize + DeserializeOwned;

    /// Returns the next run, or `None` if none can begin now. The series ends if none goes on either.
    fn next(&mut self, slot: &Slot) -> Option<Job>;

    /// Takes the result of a run. Returns its entry for the journal, or `None` if a resumed series should do it again.
    ///
    /// # Errors
    /// The series cannot go on. All its runs are killed.
    fn ended(
        &mut self,
        job: &Job,
        record: Record,
        outcome: &Outcome,
    ) -> Result<Option<Self::Entry>, Error>;

    /// Is called once the journal has the entry. Only then may the source delete or publish files.
    ///
    /// # Errors
    /// As for [`Source::ended`].
    fn recorded(&mut self) -> Result<(), Error> {
        Ok(())
    }

    /// Is called once a second, with the time for which the series has worked.
    fn tick(&self, _worked: Duration) {}

    /// Returns the watch, if its runs measure their coverage. Then all do: any run can disprove "never reached".
    fn coverage(&mut self) -> Option<&mut CoverageWatch> {
        None
    }

    /// Returns the time limit, if there is one.
    fn budget(&self) -> Option<Budget> {
        None
    }

    /// Returns true if nobody needs the runs that go on. They are then killed and deleted.
    fn is_satisfied(&self) -> bool {
        false
    }
}

/// Why a series has stopped before its source was done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Break {
    /// The user interrupted it.
    Interrupted,
    /// A run could not write its results.
    DiskFull,
}

impl Break {
    /// Returns the reason as a clause.
    pub fn reason(self) -> &'static str {
        match self {
            Break::Interrupted => "interrupted",
            Break::DiskFull => "the disk is full",
        }
    }
}

/// Returns false if a resumed series should do the run again. A failure that was seen stays, whatever ended its run.
pub fn is_final(record: &Record, outcome: &Outcome) -> bool {
    !record.failures.is_empty() || !outcome.interrupted && !outcome.could_not_write()
}

/// Does all runs of a source. `worked` is the time that the series has used so far.
///
/// # Errors
/// The source or the journal fails, or a run cannot start.
pub fn run<S: Source>(
    source: &mut S,
    journal: Option<&mut Journal<S::Entry>>,
    scheduler: &mut Scheduler,
    worked: Duration,
) -> Result<Option<Break>, Error> {
    let now = Instant::now();
    let mut series = Loop {
        source,
        journal,
        worked_before: worked,
        began: now,
        last_start: now,
        shared_until: now,
        running: BTreeMap::new(),
        sample: Sample::now(),
        idle_cpus: 0.0,
        crowded_for_s: 0,
        usage: Usage::default(),
        broken: None,
    };

    let ended = scheduler.run(&mut series);
    series.poll_coverage();
    ended?;

    Ok(series
        .broken
        .or(scheduler.was_interrupted().then_some(Break::Interrupted)))
}

struct Running {
    job: Job,
    /// Its share of the time so far.
    share: Duration,
}

struct Loop<'a, S: Source> {
    source: &'a mut S,
    journal: Option<&'a mut Journal<S::Entry>>,
    worked_before: Duration,
    began: Instant,
    last_start: Instant,
    /// Moment up to which the time is divided among the runs.
    shared_until: Instant,
    running: BTreeMap<u64, Running>,
    sample: Sample,
    idle_cpus: f64,
    crowded_for_s: u32,
    usage: Usage,
    broken: Option<Break>,
}

impl<S: Source> Loop<'_, S> {
    fn worked(&self) -> Duration {
        self.worked_before + self.began.elapsed()
    }

    fn poll_coverage(&mut self) {
        let worked = self.worked();
        if let Some(watch) = self.source.coverage() {
            watch.poll(worked);
        }
    }

    /// Divides the time since the last start or end among the runs that go on.
    fn share_time(&mut self) {
        let elapsed = std::mem::replace(&mut self.shared_until, Instant::now()).elapsed();
        let runs = self.running.len() as u32;

        for running in self.running.values_mut() {
            running.share += elapsed / runs;
        }
    }
}

impl<S: Source> Series for Loop<'_, S> {
    fn next(&mut self, number: u64) -> Option<RunOptions> {
        let jobs = || self.running.values().map(|running| &running.job);
        if self.broken.is_some() || self.source.is_satisfied() || jobs().any(|job| job.is_alone) {
            return None;
        }

        let slot = Slot {
            worked: self.worked(),
            running: jobs().map(|job| job.purpose.clone()).collect(),
            since_last_start: self.last_start.elapsed(),
            idle_cpus: self.idle_cpus,
            is_crowded: self.crowded_for_s > 0,
            usage: self.usage,
        };
        let job = self.source.next(&slot)?;
        let mut options = job.options.clone();
        options.coverage = self.source.coverage().map(|watch| watch.directory.clone());

        self.share_time();
        self.last_start = Instant::now();
        self.running.insert(
            number,
            Running {
                job,
                share: Duration::ZERO,
            },
        );
        Some(options)
    }

    fn begins(
        &mut self,
        number: u64,
        directory: &Path,
        options: &mut RunOptions,
    ) -> Result<(), Error> {
        let Some(Running { job, .. }) = self.running.get_mut(&number) else {
            return Ok(());
        };
        if !matches!(
            job.purpose,
            Purpose::Search | Purpose::Survey | Purpose::Schedule(_)
        ) {
            options.plan.origin.command = follow_up::command(options, directory);
            job.options
                .plan
                .origin
                .command
                .clone_from(&options.plan.origin.command);
        }

        match &mut self.journal {
            Some(journal) => journal.begin(&job.name, directory),
            None => Ok(()),
        }
    }

    fn ended(&mut self, number: u64, mut outcome: Outcome) -> Result<(), Error> {
        self.share_time();
        let Some(Running { job, share }) = self.running.remove(&number) else {
            return Ok(());
        };

        self.usage.time += outcome.usage.time;
        self.usage.cpu_time += outcome.usage.cpu_time;
        self.usage.memory = self.usage.memory.max(outcome.usage.memory);

        outcome.interrupted |= record::had_own_signal(&outcome);
        if outcome.interrupted {
            self.broken = Some(Break::Interrupted);
        } else if outcome.could_not_write() {
            self.broken = Some(Break::DiskFull);
        }

        let mut record = Record {
            worked_s: self.worked().as_secs_f64(),
            share_s: share.as_secs_f64(),
            build: Build::of_run(&outcome.folder),
            ..record::of_job(&job, &outcome)
        };
        if let Some(build) = &mut record.build {
            build.is_assumed_changed = job.options.assumes_change;
        }
        if job.purpose.is_about_finding() {
            record.exercise = Some(exercise::of(&record, &outcome.folder, &job.options.known));
        }

        self.poll_coverage();
        let entry = self.source.ended(&job, record, &outcome)?;

        if let (Some(journal), Some(entry)) = (&mut self.journal, entry) {
            journal.end(&job.name, entry)?;
        }
        self.source.recorded()
    }

    fn tick(&mut self) -> Option<Deadline> {
        let earlier = std::mem::replace(&mut self.sample, Sample::now());
        self.crowded_for_s = self.crowded_for_s.saturating_sub(1);

        if let Some(load) = self.sample.since(&earlier) {
            // A peak counts at once, and a lull only after some seconds.
            self.idle_cpus = load
                .idle_cpus
                .min(0.7 * self.idle_cpus + 0.3 * load.idle_cpus);

            if load.is_crowded {
                self.crowded_for_s = CROWD_LINGERS_S;
            }
        }

        self.poll_coverage();
        self.source.tick(self.worked());

        let budget = self.source.budget()?;
        let moment = |worked: Duration| self.began + worked.saturating_sub(self.worked_before);
        Some(Deadline {
            interrupt: moment(budget.interrupt),
            kill: moment(budget.kill),
        })
    }

    fn is_satisfied(&self) -> bool {
        self.source.is_satisfied()
    }
}

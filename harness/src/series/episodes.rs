//! A swarm as a source of runs. `--nemesis swarm` and each try of `recall` are this.
//!
//! The swarm starts no episode that is unlikely to end within `--time`. With `--stop-on-violation`, the first violation
//! ends all episodes. If a node crashes, its episode runs to the end, and then the swarm stops.
//!
//! The overrun is 150 s, plus the limit of a recovery, three times `fails_over_within`, and with commands or checks
//! `--command-timeout`. The swarm interrupts the remaining episodes 120 s before that, and then kills them. A killed
//! episode is unknown.
//!
//! # If a cluster does not start
//!
//! | when | the swarm |
//! |---|---|
//! | in the first episode, or in three in a row | gives up, because no client has run |
//! | with one node | stops picking that size. Set `cluster.min_nodes` to avoid the attempt. |
//! | in a later episode | counts it as unknown, because a busy machine is the likely cause |
//! | with a panic or a fatal signal | reports a crash; with one node only if that size has worked before |

use std::time::Duration;

use crate::run::options::RunOptions;
use crate::scheduler::Outcome;
use crate::series::{Budget, CoverageWatch, Draws, Job, Slot, Source};
use console::exit::Error;
use nemesis::swarm::{self, Swarm};
use records::series::record::{Purpose, Record};
use verdict::findings::Avoidance;

/// Takes the episodes of a swarm, and may end it.
pub trait Observer {
    /// Is called before an episode begins.
    fn begins(&mut self, job: &mut Job);

    /// Takes the result of an episode.
    ///
    /// # Errors
    /// The swarm cannot go on.
    fn ended(&mut self, job: &Job, record: Record, outcome: &Outcome) -> Result<(), Error>;

    /// Returns the findings of a system that further episodes should meet less often.
    fn to_avoid(&self, _system: &str) -> Vec<Avoidance> {
        Vec::new()
    }

    /// Takes a line about the swarm's own decisions.
    fn note(&self, _line: &str) {}

    /// Is called once a second, and after each episode.
    fn tick(&self, _worked: Duration, _planned: Duration) {}

    /// Returns true if the swarm has found what it was started for.
    fn is_satisfied(&self) -> bool;
}

/// Episodes until the time is over.
pub struct Episodes<O> {
    /// The options, and what the episodes have measured.
    pub draws: Draws,
    /// Receiver of the results.
    pub observer: O,
    /// Number of episodes that have begun and not ended.
    pub running: u32,
    /// The time limit.
    pub budget: Budget,
    /// True if no plan may pass the planned end, because the time is being measured.
    pub is_punctual: bool,
    /// Collector of the reached functions, if they are measured.
    pub coverage: Option<CoverageWatch>,
    begun: u32,
    /// True once a client has worked.
    has_worked: bool,
    is_dead: bool,
}

impl<O: Observer> Episodes<O> {
    /// Plans episodes for this long. Options without a swarm give the same plan with ever new seeds.
    ///
    /// # Errors
    /// The system file cannot be read.
    pub fn new(options: RunOptions, time: Duration, observer: O) -> Result<Episodes<O>, Error> {
        // A stuck cluster and a last command must get their whole time, or their failures would count as unknown.
        let plan = &options.plan;
        let mut grace = 2 * slack(&options)
            + databases::named(&plan.target.system)?
                .capabilities()
                .recovers_within;
        grace += plan.time_for_last_commands();

        Ok(Episodes {
            budget: Budget::soft(time, grace),
            draws: Draws::new(options),
            observer,
            running: 0,
            is_punctual: false,
            coverage: None,
            begun: 0,
            has_worked: false,
            is_dead: false,
        })
    }

    /// Returns the longest plan for the next episode. `None` if the time is over.
    fn longest(&self, worked: Duration) -> Option<Duration> {
        let options = &self.draws.options;
        let left = self.budget.left(worked);
        let slack = if self.is_punctual {
            Duration::ZERO
        } else {
            slack(options)
        };

        // One run with a verdict begins in any case.
        let is_owed = self.begun <= u32::from(!self.is_punctual);
        self.draws
            .longest(left)
            .or(is_owed.then(|| options.plan.stimulus.time.min(left + slack)))
    }

    /// Leaves the other episodes at least half of the time, however long the survey took.
    fn end_survey(&mut self, swarm: &Swarm, worked: Duration) {
        let Budget {
            planned, interrupt, ..
        } = self.budget;

        if worked > planned / 2 && !self.is_punctual {
            self.budget = Budget::soft(worked + planned / 2, interrupt - planned);
            self.observer.note(&format!(
                "the first episode took more than half of --time, so the swarm is now planned for {} s",
                self.budget.planned.as_secs()
            ));
        }
        self.observer.note(&swarm.measurements());
    }
}

/// Returns the time by which the plan of an episode may pass the planned end.
fn slack(options: &RunOptions) -> Duration {
    Duration::from_secs(15) + options.plan.limits().failover().mul_f64(1.5)
}

impl<O: Observer> Source for Episodes<O> {
    type Entry = ();

    fn next(&mut self, slot: &Slot) -> Option<Job> {
        if self.is_dead || !self.draws.has_room(slot) {
            return None;
        }

        let longest = self.longest(slot.worked)?;
        let seed = swarm::seed(self.draws.options.plan.stimulus.seed, self.begun);
        let name = format!("episode {}", self.begun + 1);
        let mut job = self.draws.job(name, 0, seed, longest);

        self.begun += 1;
        self.running += 1;
        self.draws.job_begins(&job);
        self.observer.begins(&mut job);
        Some(job)
    }

    fn ended(&mut self, job: &Job, record: Record, outcome: &Outcome) -> Result<Option<()>, Error> {
        self.running -= 1;
        let rate_limit = self.draws.rate_limit().unwrap_or(f64::INFINITY);
        let Some(mut record) = self.draws.learn(job, record, outcome) else {
            self.observer.note(&format!(
                "{}: a single node did not start, so no more episodes have one node (cluster.min_nodes says that beforehand)",
                job.name
            ));
            return Ok(Some(()));
        };

        // A user waits for the answer, so a database that has never worked gets no second chance.
        self.has_worked |= record.has_worked();
        self.is_dead = !self.has_worked || self.draws.is_dead();

        let worked = Duration::from_secs_f64(record.worked_s);
        record.coverage = self.coverage.as_mut().map(CoverageWatch::take);
        self.observer.ended(job, record, outcome)?;
        self.draws.avoids = self.observer.to_avoid(&job.options.plan.target.system);

        if let Some(lower) = self.draws.rate_limit().filter(|limit| *limit < rate_limit) {
            self.observer.note(&format!(
                "{}: most operations timed out without a fault, so the next episodes get at most {lower:.0} a second",
                job.name
            ));
        }

        if job.purpose == Purpose::Survey
            && let Some(swarm) = self
                .draws
                .swarm()
                .filter(|swarm| !swarm.needs_survey())
                .cloned()
        {
            self.end_survey(&swarm, worked);
        }

        self.tick(worked);
        Ok(Some(()))
    }

    fn tick(&self, worked: Duration) {
        self.observer.tick(worked, self.budget.planned);
    }

    fn coverage(&mut self) -> Option<&mut CoverageWatch> {
        self.coverage.as_mut()
    }

    fn budget(&self) -> Option<Budget> {
        // The survey may have to build programs or to prepare images.
        (!self.draws.needs_survey()).then_some(self.budget)
    }

    fn is_satisfied(&self) -> bool {
        self.observer.is_satisfied()
    }
}

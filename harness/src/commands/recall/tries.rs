//! The tries of `ordeal recall`. Each is a swarm with several episodes at a time, or a series of aimed runs.

use std::cell::Cell;
use std::collections::VecDeque;
use std::path::Path;
use std::sync::Mutex;
use std::thread;
use std::time::Duration;

use checker::Valid;

use super::published::Bug;
use crate::commands::args::RecallArgs;
use crate::run::options::RunOptions;
use crate::scheduler::{Limits, Outcome, Scheduler};
use crate::series::{self, Episodes, Job, Observer, record};
use console::exit::Error;
use console::stdout;
use records::cannot_write;
use records::result::account;
use records::series::journal::{self, Journal};
use records::series::recall::{self, Finding, Try};
use records::series::record::Record;
use report::{counted, terminal};
use stdx::files;
use stdx::sync::lock;
use verdict::checks::catalogue;
use verdict::failures::Failure;
use verdict::keep::{self, Keep};

/// A search that each try repeats.
pub(super) struct Hunt {
    pub(super) name: String,
    pub(super) options: RunOptions,
    pub(super) goal: Goal,
}

/// What ends a try before its budget is used up.
pub(super) enum Goal {
    /// The history of the clients is wrong. Other databases would give no more evidence.
    SeenByClients,
    AnyFailure,
    /// The swarm has found all these bugs.
    Published(Vec<Bug>),
    Aimed(Box<Bug>),
    /// The database should be healthy.
    Nothing,
}

impl Goal {
    fn is_planted(&self) -> bool {
        matches!(self, Goal::SeenByClients | Goal::AnyFailure)
    }

    fn is_reached(&self, one: &Try) -> bool {
        let findings = || one.findings.iter();
        match self {
            Goal::SeenByClients => one.clients_s.is_some(),
            Goal::AnyFailure => one.found_s().is_some(),
            Goal::Published(bugs) => bugs.iter().all(|bug| findings().any(|one| bug.is(one))),
            Goal::Aimed(bug) => findings().any(|one| bug.is(one)),
            Goal::Nothing => false,
        }
    }
}

/// All tries of the command.
pub(super) struct Tries<'a> {
    budget: Duration,
    /// Tries that have not begun.
    waiting: Mutex<VecDeque<(&'a Hunt, Try)>>,
    journal: Mutex<Journal<Try>>,
}

impl<'a> Tries<'a> {
    /// Plans the tries that the journal lacks. The first tries of all bugs come before the second ones.
    pub(super) fn new(hunts: &'a [Hunt], args: &RecallArgs, journal: Journal<Try>) -> Tries<'a> {
        let mut waiting = VecDeque::new();
        for number in 1..=args.tries {
            waiting.extend(hunts.iter().map(|hunt| {
                (
                    hunt,
                    Try {
                        bug: hunt.name.clone(),
                        number,
                        ..Try::default()
                    },
                )
            }));
        }
        waiting.retain(|(_, planned)| journal.result(&name(planned)).is_none());

        Tries {
            budget: super::budget(args),
            waiting: waiting.into(),
            journal: journal.into(),
        }
    }

    /// Returns the number of tries that have not begun.
    pub(super) fn left(&self) -> usize {
        lock(&self.waiting).len()
    }

    /// Returns the number of tries that have ended, now or in earlier calls.
    pub(super) fn stored(&self) -> usize {
        lock(&self.journal).results().len()
    }

    /// Returns all tries that have ended.
    pub(super) fn results(&self) -> Vec<Try> {
        lock(&self.journal).results().values().cloned().collect()
    }

    /// Does the tries, `together` at a time. Each swarm sees the load of the others, and gives way.
    pub(super) fn run(&self, together: u16) -> Result<(), Error> {
        let work = || {
            let mut scheduler = Scheduler::new(Limits::for_source(together.into()))?;
            let next = || lock(&self.waiting).pop_front();

            while let Some((hunt, planned)) = next() {
                self.run_try(hunt, planned, together, &mut scheduler)
                    .inspect_err(|_| lock(&self.waiting).clear())?;
            }
            Ok(())
        };

        thread::scope(|scope| {
            let workers = Vec::from_iter((0..together).map(|_| scope.spawn(work)));
            workers.into_iter().try_for_each(|worker| {
                worker
                    .join()
                    .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
            })
        })
    }

    fn run_try(
        &self,
        hunt: &Hunt,
        so_far: Try,
        together: u16,
        scheduler: &mut Scheduler,
    ) -> Result<(), Error> {
        let name = name(&so_far);
        let mut options = hunt.options.clone();
        options.plan.stimulus.seed =
            crc32c::crc32c(format!("{} {name}", lock(&self.journal).current().seed).as_bytes())
                .into();
        options.keep = Keep::All;

        // It lets the next call delete the episodes that a kill has left.
        let mut own_journal = Journal::open(&journal::path(&options.out, &name), &name)?;
        let mut episodes = Episodes::new(
            options,
            self.budget,
            Search {
                goal: &hunt.goal,
                budget: self.budget,
                is_late: Cell::new(false),
                so_far,
            },
        )?;
        if let Some(swarm) = &mut episodes.draws.options.swarm {
            swarm.other_swarms = usize::from(together) - 1;
        }
        episodes.is_punctual = true;

        let broken = series::run(
            &mut episodes,
            Some(&mut own_journal),
            scheduler,
            Duration::ZERO,
        )?;
        own_journal.delete()?;

        // The next call does a try again that was interrupted, or that searched nothing.
        let ended = episodes.observer.so_far;
        if broken.is_some() {
            lock(&self.waiting).clear();
        } else if ended.episodes > 0 {
            stdout::complain(&in_words(&ended, &hunt.goal));
            lock(&self.journal).end(&name, ended)?;
        }
        Ok(())
    }
}

fn name(planned: &Try) -> String {
    format!("{}, try {}", planned.bug, planned.number)
}

/// A try on its way.
struct Search<'a> {
    goal: &'a Goal,
    budget: Duration,
    /// True once the budget has ended.
    is_late: Cell<bool>,
    so_far: Try,
}

impl Observer for Search<'_> {
    fn begins(&mut self, job: &mut Job) {
        // Once the evidence has shown the bug, episodes go on to learn whether clients see it, too.
        job.options.plan.stimulus.stop_on_evidence = self.so_far.inside_s.is_none();
    }

    fn ended(&mut self, _: &Job, mut record: Record, outcome: &Outcome) -> Result<(), Error> {
        let directory = &outcome.folder;
        if self.so_far.episodes == 0 && !record.has_worked() && !outcome.interrupted {
            stdout::complain(&format!(
                "{} does not count: {}",
                name(&self.so_far),
                record.sentence
            ));
            return Ok(());
        }

        // Such an episode stays on the disk, because its failure is a false alarm or a real bug of the node.
        if self.goal.is_planted() && is_unrelated(&record, directory) {
            self.so_far.episodes += 1;
            stdout::complain(&format!(
                "{}: {} does not count, because it failed although the bug never acted",
                name(&self.so_far),
                directory.display()
            ));
            return Ok(());
        }

        if self.goal.is_planted() && record.worked_s > self.budget.as_secs_f64() {
            record.failures.clear();
        }

        let before = self.so_far.findings.len();
        add(&mut self.so_far, record, outcome);
        let new = &mut self.so_far.findings[before..];
        if new.is_empty() || outcome.interrupted {
            return files::remove(directory).map_err(|error| cannot_write(directory, &error));
        }

        // Nobody needs the files of nodes with a planted bug later. Those of others may explain an alarm.
        if self.goal.is_planted() {
            return keep::trim(directory, Keep::Failed);
        }

        let accounts = account::read(directory);
        for finding in new {
            let symptom = Some(&finding.failure.symptom);
            let own = accounts
                .iter()
                .find(|stored| Some(&stored.symptom) == symptom);
            finding.incident = own.and_then(|stored| terminal::detection_of(&stored.account));
        }
        Ok(())
    }

    fn tick(&self, worked: Duration, _planned: Duration) {
        self.is_late.set(worked > self.budget);
    }

    /// A verdict after the budget is a miss, so only a search for false alarms waits for its last episodes.
    fn is_satisfied(&self) -> bool {
        let has_missed = self.is_late.get() && self.so_far.episodes > 0;
        self.goal.is_reached(&self.so_far) || has_missed && !matches!(self.goal, Goal::Nothing)
    }
}

/// Returns true if an episode has failed although its planted bug never acted. The nodes that start on a crash state
/// leave no such note, so their failures always count.
fn is_unrelated(record: &Record, directory: &Path) -> bool {
    let mut detections = record
        .failures
        .iter()
        .flat_map(|failure| &failure.detections);

    !record.failures.is_empty()
        && !recall::has_fired(directory)
        && detections.all(|detection| detection.check != catalogue::CRASH_STATES.name)
}

/// Adds what an episode found.
fn add(so_far: &mut Try, record: Record, outcome: &Outcome) {
    so_far.episodes += 1;
    so_far.spent_s = record.worked_s;
    if let Some(cpu) = record.figures.as_ref().and_then(|figures| figures.cpu) {
        so_far.cpu.nodes_s += cpu.nodes_s;
        so_far.cpu.ordeal_s += cpu.ordeal_s;
    }
    so_far.fired |= recall::has_fired(&outcome.folder);
    let Some(verdict) = record::verdict(&outcome.folder).filter(|_| !record.failures.is_empty())
    else {
        return;
    };

    for check in verdict
        .verdicts
        .iter()
        .filter(|check| check.valid == Valid::No)
    {
        let found_s = match check.checker.as_str() {
            name if name == catalogue::WHITE_BOX.name => &mut so_far.inside_s,
            name if catalogue::is_of_clients(name) => &mut so_far.clients_s,
            _ => &mut so_far.others_s,
        };
        found_s.get_or_insert(record.worked_s);

        if !so_far.checks.contains(&check.checker) {
            so_far.checks.push(check.checker.to_string());
        }
    }

    let run = record.run.unwrap_or_default();
    for failure in record.failures {
        let names = names_of(&failure);
        let what = names.first().cloned().unwrap_or_default();
        let is_same = |earlier: &Finding| names_of(&earlier.failure) == names;

        if !so_far.findings.iter().any(is_same) {
            so_far.findings.push(Finding {
                what,
                failure,
                after_s: record.worked_s,
                run: run.clone(),
                incident: None,
            });
        }
    }

    so_far.run.get_or_insert(run);
    so_far.command.get_or_insert(record.command);
}

fn in_words(one: &Try, goal: &Goal) -> String {
    let episodes = counted(one.episodes, "episode");
    let mut words = format!("{}, {episodes} in {:.0} s: ", name(one), one.spent_s);

    // A try may meet another failure before its bug, so this line never says that it has found the bug.
    words += &match one.found_s() {
        Some(first_s) => format!("first failure after {first_s:.0} s"),
        None => "no failure".into(),
    };
    if let Some(clients_s) = one.clients_s {
        words += &format!("; clients saw one after {clients_s:.0} s");
    }
    if !one.checks.is_empty() {
        words += &format!("; failed checks: {}", one.checks.join(", "));
    }
    if goal.is_planted() && !one.fired {
        words += "; the bug never acted";
    }

    words
}

/// Names each detection of a failure: `1 node, register, kept: acknowledged write lost`.
fn names_of(failure: &Failure) -> Vec<String> {
    let nodes = counted(failure.circumstances.nodes.unwrap_or(0), "node");
    let workload = failure
        .circumstances
        .workload
        .as_deref()
        .unwrap_or_default();

    let detections = failure.detections.iter();
    Vec::from_iter(detections.map(|detection| {
        format!(
            "{nodes}, {workload}, {}: {}",
            detection.check, detection.what
        )
    }))
}

//! The tries of `harness recall`, one after the other. Each is a swarm with several episodes at a time.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use checker::Valid;

use crate::checks::catalogue;
use crate::commands::args::RecallArgs;
use crate::nemesis::swarm;
use crate::run::options::RunOptions;
use crate::scheduler::{Outcome, Series};
use crate::store::journal::Journal;
use crate::store::keep::{self, Keep};
use crate::store::recall::{self, HEALTHY, Try};
use crate::store::verdict::VerdictFile;
use crate::store::{self, cannot_write};
use crate::util::exit::Failure;
use crate::util::stdout;

/// Shortest time that is worth another episode.
const LEAST: Duration = Duration::from_secs(4);
/// Time that an episode usually needs in addition to its planned time, to start, recover and be checked.
const AROUND: Duration = Duration::from_secs(2);

/// A try on its way.
struct Ongoing {
    /// Position of the bug in the options.
    bug: usize,
    so_far: Try,
    /// Time at which its first episode began.
    began: Option<Instant>,
    /// Number of episodes that have begun.
    begun: u32,
    /// Number of episodes that go on.
    going: u32,
    is_over: bool,
}

/// All tries of the command.
pub(super) struct Tries {
    options: Vec<(String, RunOptions)>,
    budget: Duration,
    tries: Vec<Ongoing>,
    journal: Journal<Try>,
    interrupted: bool,
}

impl Tries {
    /// Plans the tries that the journal lacks. The first tries of all bugs come before the second ones.
    pub(super) fn new(
        options: Vec<(String, RunOptions)>,
        args: &RecallArgs,
        journal: Journal<Try>,
    ) -> Tries {
        let numbers = 1..=args.tries;
        let all = numbers.flat_map(|number| (0..options.len()).map(move |bug| (bug, number)));
        let ongoing = |(bug, number): (usize, u32)| Ongoing {
            so_far: Try {
                bug: options[bug].0.clone(),
                number,
                ..Try::default()
            },
            bug,
            began: None,
            begun: 0,
            going: 0,
            is_over: false,
        };
        let tries = all.map(ongoing);
        Tries {
            tries: tries
                .filter(|one| journal.result(&name(&one.so_far)).is_none())
                .collect(),
            budget: args.budget,
            options,
            journal,
            interrupted: false,
        }
    }

    /// Returns the number of tries that have not ended.
    pub(super) fn left(&self) -> usize {
        self.tries.iter().filter(|one| !one.is_over).count()
    }

    /// Returns the number of tries that have ended, now or in earlier calls.
    pub(super) fn stored(&self) -> usize {
        self.journal.results().len()
    }

    /// Returns all tries that have ended.
    pub(super) fn results(self) -> Vec<Try> {
        self.journal.results().values().cloned().collect()
    }
}

impl Ongoing {
    /// Returns the time since the first episode began.
    fn spent(&self) -> Duration {
        self.began.map_or(Duration::ZERO, |began| began.elapsed())
    }

    /// Returns the time that is left for the next episode, or `None` if that is too little.
    fn left(&self, budget: Duration) -> Option<Duration> {
        let left = budget.saturating_sub(self.spent() + AROUND);
        (!self.is_over && left >= LEAST).then_some(left)
    }
}

fn name(one: &Try) -> String {
    format!("{}, try {}", one.bug, one.number)
}

impl Series for Tries {
    type Id = usize;

    fn next(&mut self) -> Result<Option<(usize, RunOptions)>, Failure> {
        let mut all = self.tries.iter_mut().enumerate();
        let next = all.find_map(|(at, one)| Some((at, one.left(self.budget)?, one)));
        let Some((at, left, one)) = next.filter(|_| !self.interrupted) else {
            return Ok(None);
        };
        one.began.get_or_insert_with(Instant::now);
        let (of_try, episode) = (name(&one.so_far), one.begun);
        one.begun += 1;
        one.going += 1;
        let first = crc32c::crc32c(format!("{} {of_try}", self.journal.current().seed).as_bytes());
        let mut options = self.options[one.bug]
            .1
            .seeded(swarm::seed(first.into(), episode));
        options.plan.time = options.plan.time.min(left).max(Duration::from_secs(1));
        // Once the evidence has shown the bug, episodes go on to learn whether clients see it, too.
        options.plan.stop_on_evidence = one.so_far.inside_s.is_none();
        options.plan.command = options.command.of_run(&options.plan);
        options.keep = Keep::All;
        Ok(Some((at, options)))
    }

    fn begins(&mut self, at: &usize, folder: &Path) -> Result<(), Failure> {
        self.journal.begin(&name(&self.tries[*at].so_far), folder)
    }

    fn ended(&mut self, at: usize, outcome: Outcome) -> Result<(), Failure> {
        self.interrupted |= outcome.interrupted;
        let one = &mut self.tries[at];
        one.going -= 1;
        if outcome.interrupted {
            // The next call does the whole try again.
            one.is_over = true;
            return remove(&outcome.folder);
        }
        one.so_far.spent_s = one.spent().as_secs_f64();
        add(&mut one.so_far, &outcome);
        let found = one.so_far.run.as_deref();
        let is_first = outcome
            .folder
            .file_name()
            .is_some_and(|name| found == name.to_str());
        match is_first {
            false => remove(&outcome.folder)?,
            // Nobody needs the files of nodes with a planted bug later. Those of a healthy node may explain an alarm.
            true if one.so_far.bug != HEALTHY => keep::trim(&outcome.folder, Keep::Failed)?,
            true => {}
        }
        let one = &mut self.tries[at];
        let goes_on = one.going > 0 || one.left(self.budget).is_some();
        if one.so_far.clients_s.is_none() && goes_on {
            return Ok(());
        }
        one.is_over = true;
        let so_far = one.so_far.clone();
        stdout::complain(&in_words(&so_far));
        self.journal.end(&name(&so_far), so_far)
    }

    fn needs(&self, at: &usize) -> bool {
        !self.tries[*at].is_over
    }
}

/// Adds what an episode found.
fn add(one: &mut Try, outcome: &Outcome) {
    let verdict: Option<VerdictFile> = store::read_json(&outcome.folder.join(store::VERDICT)).ok();
    one.episodes += 1;
    one.fired |= recall::has_fired(&outcome.folder);
    let verdicts = verdict.iter().flat_map(|file| &file.verdicts);
    let wrong: Vec<&str> = verdicts
        .filter(|verdict| verdict.valid == Valid::No)
        .map(|verdict| verdict.checker.as_str())
        .collect();
    for check in &wrong {
        let found_s = match *check {
            name if name == catalogue::WHITE_BOX.name => &mut one.inside_s,
            name if catalogue::is_of_clients(name) => &mut one.clients_s,
            _ => &mut one.others_s,
        };
        found_s.get_or_insert(one.spent_s);
        if !one.checks.iter().any(|known| known == check) {
            one.checks.push((*check).into());
        }
    }
    if one.run.is_none() && !wrong.is_empty() {
        let folder = outcome.folder.file_name();
        one.run = folder.map(|name| name.to_string_lossy().into_owned());
        let plan: Option<store::plan::Plan> =
            store::read_json(&outcome.folder.join(store::PLAN)).ok();
        one.command = plan.map(|plan| plan.command);
    }
}

fn in_words(one: &Try) -> String {
    let time = |seconds: Option<f64>| seconds.map_or("never".into(), |s| format!("{s:.0} s"));
    let fired = match one.fired || one.bug == HEALTHY {
        true => "",
        false => "; the bug never acted",
    };
    format!(
        "{}: found after {}, by clients {} ({} episodes in {:.0} s{fired}) {}",
        name(one),
        time(one.found_s()),
        time(one.clients_s),
        one.episodes,
        one.spent_s,
        one.checks.join(", ")
    )
}

fn remove(folder: &Path) -> Result<(), Failure> {
    match folder.exists() {
        true => fs::remove_dir_all(folder).map_err(|error| cannot_write(folder, &error)),
        false => Ok(()),
    }
}

//! The tries of `ordeal recall`. Each is a swarm with several episodes at a time, or a series of aimed runs.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use checker::Valid;

use super::published::Bug;
use crate::checks::catalogue;
use crate::commands::args::RecallArgs;
use crate::commands::repeat::End;
use crate::commands::{ci, redraw};
use crate::nemesis::swarm::{self, Swarm};
use crate::report::{counted, terminal};
use crate::run::options::{RunOptions, SharedSetups};
use crate::scheduler::{Outcome, Series};
use crate::store::failures::RunFailure;
use crate::store::journal::Journal;
use crate::store::keep::{self, Keep};
use crate::store::plan::Plan;
use crate::store::recall::{self, Finding, Try};
use crate::store::verdict::VerdictFile;
use crate::store::{self, cannot_write};
use crate::util::exit::Failure;
use crate::util::stdout;

/// Shortest time that is worth another episode.
const LEAST: Duration = Duration::from_secs(4);
/// Time that an episode usually needs in addition to its planned time, to recover and be checked.
const AROUND: Duration = Duration::from_secs(2);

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
    fn is_reached(&self, one: &Try) -> bool {
        let findings = || one.findings.iter();
        match self {
            Goal::SeenByClients => one.clients_s.is_some(),
            Goal::AnyFailure => one.found_s().is_some(),
            Goal::Published(bugs) => bugs
                .iter()
                .all(|bug| findings().any(|one| bug.is_blindly(one))),
            Goal::Aimed(bug) => findings().any(|one| bug.is(one)),
            Goal::Nothing => false,
        }
    }
}

/// A try on its way.
struct Ongoing {
    /// Position of its hunt.
    hunt: usize,
    /// Options of its episodes. Each try learns about the database by itself.
    options: RunOptions,
    setups: Option<SharedSetups>,
    so_far: Try,
    /// Times at which its first and its last episode began.
    began: Option<[Instant; 2]>,
    /// Number of episodes that have begun.
    begun: u32,
    /// Number of episodes that go on.
    going: usize,
    is_over: bool,
}

/// All tries of the command.
pub(super) struct Tries {
    hunts: Vec<Hunt>,
    budget: Duration,
    /// Number of tries at the same time.
    together: usize,
    tries: Vec<Ongoing>,
    journal: Journal<Try>,
    interrupted: bool,
}

impl Tries {
    /// Plans the tries that the journal lacks. The first tries of all bugs come before the second ones.
    pub(super) fn new(hunts: Vec<Hunt>, args: &RecallArgs, journal: Journal<Try>) -> Tries {
        let numbers = 1..=args.tries;
        let all = numbers.flat_map(|number| (0..hunts.len()).map(move |hunt| (hunt, number)));
        let ongoing = |(hunt, number): (usize, u32)| Ongoing {
            so_far: Try {
                bug: hunts[hunt].name.clone(),
                number,
                ..Try::default()
            },
            options: hunts[hunt].options.clone(),
            hunt,
            setups: None,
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
            budget: super::budget(args),
            together: args.together.into(),
            hunts,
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
        self.began
            .map_or(Duration::ZERO, |[first, _]| first.elapsed())
    }

    /// Returns the time that is left for the next episode, or `None` if that is too little.
    fn left(&self, budget: Duration) -> Option<Duration> {
        let left = budget.checked_sub(self.spent()).filter(|_| !self.is_over)?;
        match &self.options.swarm {
            Some(swarm) if !swarm.profile.is_empty() => swarm.fit(left),
            _ => Some(Duration::from_secs(left.checked_sub(AROUND)?.as_secs()))
                .filter(|left| *left >= LEAST),
        }
    }

    /// Returns true if another episode may begin, while `together` tries share the machine.
    fn has_room(&self, together: usize) -> bool {
        let since = self.began.map_or(Duration::MAX, |[_, last]| last.elapsed());
        let has_room = |swarm: &Swarm| {
            let shares = if swarm.given.contains("jobs") {
                1
            } else {
                together
            };
            swarm.has_room(self.going * shares, since)
        };
        self.going == 0 || self.options.swarm.as_ref().is_some_and(has_room)
    }
}

fn name(one: &Try) -> String {
    format!("{}, try {}", one.bug, one.number)
}

impl Series for Tries {
    type Id = usize;

    fn next(&mut self) -> Result<Option<(usize, RunOptions)>, Failure> {
        let all = self.tries.iter_mut().enumerate();
        // A try that only waits for its last episodes leaves its place to the next one.
        let open = all.filter_map(|(at, one)| Some((at, one.left(self.budget)?, one)));
        let next = open
            .take(self.together)
            .find(|(.., one)| one.has_room(self.together));
        let Some((at, left, one)) = next.filter(|_| !self.interrupted) else {
            return Ok(None);
        };
        if one.began.is_none() {
            one.setups = one.options.share_setups();
        }
        one.began.get_or_insert([Instant::now(); 2])[1] = Instant::now();
        let first = format!("{} {}", self.journal.current().seed, name(&one.so_far));
        let mut base = one.options.clone();
        let is_split = (base.swarm.as_ref()).is_none_or(|swarm| swarm.white_box.is_some());
        if !is_split {
            base.plan.time = left;
        }
        let mut options = base.seeded(swarm::seed(
            crc32c::crc32c(first.as_bytes()).into(),
            one.begun,
        ));
        (one.begun, one.going) = (one.begun + 1, one.going + 1);
        options.plan.time = options.plan.time.min(left);
        // Once the evidence has shown the bug, episodes go on to learn whether clients see it, too.
        options.plan.stop_on_evidence = one.so_far.inside_s.is_none();
        options.plan.command = options.command.of_run(&options.plan);
        options.keep = Keep::All;
        Ok(Some((at, options)))
    }

    fn jobs(&self) -> Option<usize> {
        // Each try has a limit of its own.
        Some(usize::MAX)
    }

    fn looked(&mut self, cores: f64) -> Option<Instant> {
        let swarms = self
            .tries
            .iter_mut()
            .filter_map(|one| one.options.swarm.as_mut());
        swarms.for_each(|swarm| swarm.profile.note_load(cores));
        None
    }

    fn begins(&mut self, at: &usize, folder: &Path) -> Result<(), Failure> {
        self.journal.begin(&name(&self.tries[*at].so_far), folder)
    }

    fn ended(&mut self, at: usize, outcome: Outcome) -> Result<(), Failure> {
        self.interrupted |= outcome.interrupted;
        let one = &mut self.tries[at];
        let goal = &self.hunts[one.hunt].goal;
        one.going -= 1;
        if outcome.interrupted {
            // The next call does the whole try again.
            one.is_over = true;
            return remove(&outcome.folder);
        }
        if one.begun == 1 && End::of(&outcome.folder).is_none() {
            // That is no miss, because nothing was searched. The next call tries again.
            let why = ci::judged(&outcome.folder, outcome.code).sentence;
            stdout::complain(&format!("{} does not count: {why}", name(&one.so_far)));
            (one.is_over, one.setups) = (true, None);
            return Ok(());
        }
        one.so_far.spent_s = one.spent().as_secs_f64();
        let is_too_small = one.options.learn(&outcome.folder, outcome.usage);
        match (!is_too_small && add(&mut one.so_far, &outcome), goal) {
            (false, _) => remove(&outcome.folder)?,
            // Nobody needs the files of nodes with a planted bug later. Those of others may explain an alarm.
            (true, Goal::SeenByClients | Goal::AnyFailure) => {
                keep::trim(&outcome.folder, Keep::Failed)?
            }
            (true, _) => {
                let incident = redraw::checked_run(&outcome.folder)
                    .ok()
                    .and_then(|run| terminal::first_incident(&run));
                for finding in one
                    .so_far
                    .findings
                    .iter_mut()
                    .filter(|finding| outcome.folder.ends_with(&finding.run))
                {
                    finding.incident.clone_from(&incident);
                }
            }
        }
        let goes_on = one.going > 0 || one.left(self.budget).is_some();
        if goes_on && !goal.is_reached(&one.so_far) {
            return Ok(());
        }
        (one.is_over, one.setups) = (true, None);
        stdout::complain(&in_words(&one.so_far, goal));
        self.journal.end(&name(&one.so_far), one.so_far.clone())
    }

    fn needs(&self, at: &usize) -> bool {
        !self.tries[*at].is_over
    }
}

/// Adds what an episode found. Returns true if that is new, so that its folder must stay.
fn add(one: &mut Try, outcome: &Outcome) -> bool {
    one.episodes += 1;
    one.fired |= recall::has_fired(&outcome.folder);
    let verdict: Option<VerdictFile> = store::read_json(&outcome.folder.join(store::VERDICT)).ok();
    let plan: Option<Plan> = store::read_json(&outcome.folder.join(store::PLAN)).ok();
    // A cluster that did not start has met no fault.
    let Some((verdict, plan)) = verdict.filter(|file| file.figures.is_some()).zip(plan) else {
        return false;
    };
    for check in verdict.verdicts.iter().filter(|one| one.valid == Valid::No) {
        let found_s = match check.checker.as_str() {
            name if name == catalogue::WHITE_BOX.name => &mut one.inside_s,
            name if catalogue::is_of_clients(name) => &mut one.clients_s,
            _ => &mut one.others_s,
        };
        found_s.get_or_insert(one.spent_s);
        if !one.checks.contains(&check.checker) {
            one.checks.push(check.checker.to_string());
        }
    }
    let run = outcome
        .folder
        .file_name()
        .unwrap_or_default()
        .to_string_lossy();
    let known = one.findings.len();
    for failure in RunFailure::all_of(&outcome.folder, &plan, &verdict) {
        let what = failure.recall_lines().next().unwrap_or_default();
        let finding = Finding {
            what,
            failure: Some(failure),
            schedule: plan.schedule_name.clone(),
            after_s: one.spent_s,
            run: run.to_string(),
            incident: None,
        };
        if !(one.findings.iter())
            .any(|known| (&known.what, &known.schedule) == (&finding.what, &finding.schedule))
        {
            one.findings.push(finding);
        }
    }
    if one.run.is_none() && one.findings.len() > known {
        (one.run, one.command) = (Some(run.into()), Some(plan.command));
    }
    one.findings.len() > known
}

fn in_words(one: &Try, goal: &Goal) -> String {
    let time = |seconds: Option<f64>| seconds.map_or("never".into(), |s| format!("{s:.0} s"));
    let fired = match goal {
        Goal::SeenByClients | Goal::AnyFailure if !one.fired => "; the bug never acted",
        _ => "",
    };
    // A try may meet another failure before the published bug. The table counts only that bug.
    let found = match goal {
        Goal::Published(_) | Goal::Aimed(_) => "first failure",
        _ => "found",
    };
    format!(
        "{}: {found} after {}, by clients {} ({} in {:.0} s{fired}) {}",
        name(one),
        time(one.found_s()),
        time(one.clients_s),
        counted(one.episodes, "episode"),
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

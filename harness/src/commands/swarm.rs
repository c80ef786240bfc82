//! `--nemesis swarm`: divides a run into short episodes with fresh data, and draws each of them anew.

use std::time::{Duration, Instant};

use serde_json::json;

use crate::commands::ci::{self, Ci};
use crate::commands::repeat::End;
use crate::databases;
use crate::nemesis::swarm::{self, Swarm};
use crate::report::{CiRun, counted};
use crate::run;
use crate::run::binaries;
use crate::run::options::RunOptions;
use crate::run::progress::{Progress, Style};
use crate::scheduler::{CHECKED_WITHIN, Limits, Outcome, Scheduler, Series};
use crate::store::plan::{FaultSpec, Plan};
use crate::store::verdict::VerdictFile;
use crate::store::{self, repeats};
use crate::util::exit::{self, Failure};
use crate::util::stdout::{self, print_line};

/// Does all episodes. Returns the worst exit code. The first violation ends the series if the user asked
/// for that.
///
/// # Errors
/// An episode could not begin, or its results could not be written.
pub fn run(options: &RunOptions, swarm: &Swarm, ci: &Ci<'_>) -> Result<u8, Failure> {
    run::check_installed(options)?;
    let mut options = options.clone();
    let system = databases::named(&options.plan.system)?;
    // A stuck cluster must get its whole time to recover, or its failure would count as unknown.
    let grace = 2 * slack(&options.plan) + system.capabilities().recovers_within;
    if options.binary.is_none()
        && let Some(white_box) = system.capabilities().white_box
    {
        options.binary = Some(binaries::program(
            white_box.package(),
            !options.plan.bugs.is_empty(),
        )?);
    }
    let _setups = options.share_setups();
    let (split, seed) = (swarm.split(options.plan.time), options.plan.seed);
    let progress = Progress::new(options.shown.style);
    progress.say(&match split {
        Some((count, length)) => format!(
            "{} of {:.0} s each, {} at a time, drawn from seed {seed}",
            counted(count, "episode"),
            length.as_secs_f64(),
            swarm.at_once()
        ),
        None => format!(
            "the first episode measures the database; the others are drawn from seed {seed}"
        ),
    });
    let (time_s, over_s) = (
        options.plan.time.as_secs_f64(),
        (grace + CHECKED_WITHIN).as_secs_f64(),
    );
    progress.say(&format!(
        "the swarm is planned for {time_s:.0} s, and runs over by at most {over_s:.0} s"
    ));
    let mut episodes = Episodes {
        began: Instant::now(),
        leader_changes: 0,
        begun: 0,
        count: split.map(|(count, _)| count),
        until: None,
        grace,
        last_began: Instant::now(),
        progress,
        ended: Vec::new(),
        dead: 0,
        going: 0,
        interrupted: false,
        is_over: false,
        options,
        ci,
    };
    let mut scheduler = Scheduler::new(Limits::of_jobs(swarm.at_once()))?;
    scheduler.run(&mut episodes)?;
    episodes.conclude()
}

/// Number of episodes in a row without a working client after which no more begin.
const MOST_DEAD: u32 = 3;

/// Returns the time beyond `--time` that the plan of an episode may take.
fn slack(plan: &Plan) -> Duration {
    Duration::from_secs(15) + plan.limits.failover().mul_f64(1.5)
}

/// The episodes of one command.
struct Episodes<'a> {
    /// Options of all episodes. Each seed draws its own plan from them.
    options: RunOptions,
    ci: &'a Ci<'a>,
    /// Number of episodes that have begun.
    begun: u32,
    /// Number of all episodes, if that is known beforehand.
    count: Option<u32>,
    began: Instant,
    /// Changes of the leader in all episodes that have ended.
    leader_changes: u64,
    /// End of the time, once the survey is over.
    until: Option<Instant>,
    /// Time after the planned end at which episodes are asked to end.
    grace: Duration,
    last_began: Instant,
    progress: Progress,
    ended: Vec<CiRun>,
    /// Number of the latest episodes in which no client worked.
    dead: u32,
    /// Number of episodes that have begun, and have not ended.
    going: u32,
    interrupted: bool,
    /// True if no more episodes begin.
    is_over: bool,
}

impl Episodes<'_> {
    /// Prints how the episodes ended, with the first one that decides the exit code.
    fn conclude(self) -> Result<u8, Failure> {
        let ci = self.ci;
        let codes: Vec<u8> = self.ended.iter().map(|run| ci.code(run)).collect();
        // In some episodes too little happens for a verdict. The others still prove something.
        let valid = codes.iter().filter(|code| **code == exit::VALID).count();
        let is_proved = !self.interrupted && 2 * valid >= codes.len();
        let deciding = codes.iter().copied();
        let deciding = deciding.filter(|code| *code != exit::UNKNOWN || !is_proved);
        let code = match codes.is_empty() {
            true => exit::UNKNOWN,
            false => exit::worst(deciding),
        };
        let results: Vec<u8> = self.ended.iter().map(|run| run.exit_code).collect();
        let mut text = format!("the swarm ran {}", repeats::counted(&results));
        match self.count {
            _ if !self.interrupted => {}
            Some(count) if codes.len() >= count as usize => {}
            Some(count) => text += &format!("; interrupted after {} of {count}", codes.len()),
            None => text += "; interrupted",
        }
        let first = self.ended.iter().find(|run| ci.code(run) == code);
        let first = first.filter(|_| code != exit::VALID);
        if self.going > 0 {
            text += &format!("; it gave up {}", counted(self.going, "other episode"));
        }
        // The episode that began last may have been given up, and its folder deleted.
        if let Some(folder) = first.and_then(|run| run.report.as_ref()?.parent()) {
            store::make_latest(folder).map_err(|error| store::cannot_write(folder, &error))?;
        }
        let (idle, untried) = (self.options.swarm.as_ref())
            .map(Swarm::without_effect)
            .unwrap_or_default();
        if self.options.shown.style == Style::JsonLines {
            stdout::json(&json!({
                "type": "swarm",
                "text": text,
                "exit_code": code,
                "leader_changes": self.leader_changes,
                "without_effect": idle,
                "never_injected": untried,
                "interrupted": self.interrupted,
                "report": first.and_then(|run| run.report.as_ref()),
            }));
            return ci.publish(&self.ended, code);
        }
        self.progress.say(&format!(
            "the episodes took {:.0} s, and had {}",
            self.began.elapsed().as_secs_f64(),
            counted(self.leader_changes, "leader change")
        ));
        print_line!("{text}");
        for (names, why) in [
            (idle, "although injected"),
            (untried, "because never injected"),
        ] {
            if !names.is_empty() {
                print_line!("never had an effect, {why}: {}", names.join(", "));
            }
        }
        if let Some(run) = first {
            let word = exit::word(code);
            print_line!("first {word}: {}: {}", run.title(), run.sentence);
            if let Some(report) = &run.report {
                print_line!("  report: {}", report.display());
            }
            print_line!("  repeat: {}", run.command);
        }
        ci.publish(&self.ended, code)
    }
}

impl Episodes<'_> {
    /// Prints what the survey has measured. Does nothing if its cluster did not start.
    fn end_survey(&mut self) {
        let Some(swarm) = (self.options.swarm.as_ref()).filter(|swarm| !swarm.needs_survey())
        else {
            return;
        };
        let (time, took) = (self.options.plan.time, self.began.elapsed());
        let all = time.max(took + time / 2);
        if all > time {
            self.progress.say(&format!("the first episode took more than half of --time, so the swarm is now planned for {:.0} s", all.as_secs_f64()));
        }
        self.until = Some(self.began + all);
        let (needs, jobs) = (
            swarm.profile.in_words(),
            counted(swarm.at_once() as u64, "episode"),
        );
        self.progress
            .say(&format!("measured {needs}: {jobs} at a time"));
    }

    /// Returns the planned end. `None` during the survey.
    fn end(&self) -> Option<Instant> {
        self.until
            .or(self.count.map(|_| self.began + self.options.plan.time))
    }

    /// Returns the options of the next episode. `None` if none can begin now.
    fn draw(&self) -> Option<RunOptions> {
        let (swarm, now) = (self.options.swarm.as_ref()?, Instant::now());
        // Episodes of a fixed number have a fixed length, and their starts and checks come on top.
        let is_late = |(count, each): (u32, Duration)| {
            self.begun >= count
                || self
                    .end()
                    .is_some_and(|end| now + each > end + slack(&self.options.plan))
        };
        if self.interrupted
            || self.is_over
            || swarm.split(self.options.plan.time).is_some_and(is_late)
            || !swarm.has_room(self.going as usize, self.last_began.elapsed())
        {
            return None;
        }
        let mut options = self.options.clone();
        if let Some(until) = self.until {
            let left = until.saturating_duration_since(now);
            // One episode follows the survey in any case, because the survey gives no verdict.
            let first =
                (self.begun == 1).then(|| options.plan.time.min(left + slack(&options.plan)));
            options.plan.time = swarm.fit(left).or(first)?;
        }
        Some(options.seeded(swarm::seed(options.plan.seed, self.begun)))
    }
}

impl Series for Episodes<'_> {
    type Id = u32;

    fn next(&mut self) -> Result<Option<(u32, RunOptions)>, Failure> {
        let Some(options) = self.draw() else {
            return Ok(None);
        };
        (self.begun, self.going) = (self.begun + 1, self.going + 1);
        self.last_began = Instant::now();
        let (number, [first, second]) = (self.begun, in_words(&options.plan));
        self.progress.say(&match self.count {
            Some(count) => format!("episode {number} of {count}: {first}"),
            None => format!(
                "episode {number}, {:.0} s: {first}",
                options.plan.time.as_secs_f64()
            ),
        });
        if !second.is_empty() {
            self.progress.say(&format!("  {second}"));
        }
        Ok(Some((number, options)))
    }

    fn jobs(&self) -> Option<usize> {
        // The swarm decides in `next`.
        Some(usize::MAX)
    }

    fn looked(&mut self, cores: f64) -> Option<Instant> {
        self.options.swarm.as_mut()?.profile.note_load(cores);
        Some(self.end()? + self.grace)
    }

    fn ended(&mut self, number: u32, outcome: Outcome) -> Result<(), Failure> {
        self.going -= 1;
        let mut run = ci::judged(&outcome.folder, outcome.code);
        let end = End::of(&outcome.folder);
        let has_signal =
            outcome.cut_short.is_none() && end.as_ref().is_some_and(|end| end.interrupted);
        self.interrupted |= outcome.interrupted || has_signal;
        if let Some(why) = outcome
            .cut_short
            .as_ref()
            .filter(|_| outcome.code == exit::UNKNOWN)
        {
            run.sentence = format!("it was ended because {why}");
        }
        let verdict = store::read_json::<VerdictFile>(&outcome.folder.join(store::VERDICT)).ok();
        self.leader_changes += verdict
            .and_then(|file| file.figures)
            .map_or(0, |figures| figures.leader_changes);
        let is_survey = self.count.is_none() && self.until.is_none();
        if self.options.learn(&outcome.folder, outcome.usage) && !self.interrupted {
            self.progress.say(&format!(
                "episode {number}: a single node did not start, so no more are drawn (cluster.min_nodes says that beforehand)"
            ));
            return Ok(());
        }
        // A survey is too short for a verdict, unless it fails.
        let only_measured = is_survey && outcome.code == exit::UNKNOWN && end.is_some();
        let (word, took) = (exit::word(outcome.code), outcome.took.as_secs_f64());
        self.progress.say(&match outcome.code {
            exit::VALID => format!("episode {number}: {word} after {took:.1} s"),
            _ if only_measured => format!("episode {number}: ended after {took:.1} s"),
            _ => format!(
                "episode {number}: {word} after {took:.1} s: {}",
                run.sentence
            ),
        });
        if is_survey {
            self.end_survey();
        }
        self.dead = if end.is_some() { 0 } else { self.dead + 1 };
        // A system file that has passed the survey works, so a busy machine is the likely cause of a failed start.
        let is_forgiven = self.until.is_some() && self.dead < MOST_DEAD;
        if is_forgiven && outcome.code == exit::UNAVAILABLE {
            run.exit_code = exit::UNKNOWN;
        }
        let has_failed = exit::blames_database(self.ci.code(&run));
        self.is_over =
            (has_failed && self.options.plan.stop_on_violation) || (self.dead > 0 && !is_forgiven);
        if !only_measured {
            self.ended.push(run);
        }
        Ok(())
    }

    /// After a violation that ends the swarm, nobody waits for the episodes beside it.
    fn needs(&self, _: &u32) -> bool {
        !self.is_over
    }
}

/// Describes what the swarm drew, in two lines: the run, and the flags of the nodes.
pub fn in_words(plan: &Plan) -> [String; 2] {
    let faults: Vec<String> = plan.specs.iter().map(FaultSpec::to_string).collect();
    let load = &plan.load;
    let mut words = format!(
        "{}, {} on {} by {}, {} operations a second",
        counted(plan.nodes, "node"),
        plan.workload,
        counted(plan.keys as u64, "key"),
        counted(plan.concurrency as u64, "client"),
        plan.rate
    );
    if load.open_loop {
        words += " in an open loop";
    }
    if let Some(reads) = load.reads {
        words += &format!(", {reads} % reads");
    }
    if load.value_size > 0 {
        words += &format!(", {} bytes each", load.value_size);
    }
    words += &load.shape_flags();
    if !plan.has_clients() {
        words = counted(plan.nodes, "node");
    }
    if let Some(own) = &plan.commands {
        let (name, drivers) = (
            own.template.as_deref().unwrap_or_default(),
            counted(own.at_once, "driver"),
        );
        words += &format!(", the template {name} with {drivers} at a time");
        if !own.skipped.is_empty() {
            words += &format!(" and without {}", own.skipped.join(", "));
        }
    }
    let interval = plan.interval.as_secs_f64();
    words += &match &plan.schedule_name {
        None if faults.is_empty() => "; no faults".into(),
        Some(name) => format!("; the schedule {name} at the interval {interval} s"),
        None => format!("; {} every {interval:.2} s", faults.join(" + ")),
    };
    words += &format!("; seed {}", plan.seed);
    let settings = plan
        .settings
        .iter()
        .map(|(name, value)| format!("{name}={value}"));
    let drawn: Vec<String> = plan.node_flags.iter().cloned().chain(settings).collect();
    [words, drawn.join(" ")]
}

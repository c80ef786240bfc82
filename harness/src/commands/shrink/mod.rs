//! `ordeal shrink RUN`: repeats a failed run with fewer faults, nodes, keys and clients and in less time,
//! and writes the smallest schedule that still fails.
//!
//! The search is greedy. It removes parts of the faults, first all, then halves, quarters and so on, as
//! delta debugging does (Zeller and Hildebrandt, "Simplifying and isolating failure-inducing input", 2002).

mod case;
mod tries;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use checker::Valid;

use crate::commands::args::{self, ShrinkArgs};
use crate::metrics::leaders::{Leaders, Role};
use crate::nemesis::{portable, schedule};
use crate::network::addresses;
use crate::report::duration;
use crate::run::options::RunOptions;
use crate::run::repeat_command::RepeatCommand;
use crate::scheduler::{Limits, Scheduler, usual_jobs};
use crate::store::load::StoredRun;
use crate::store::plan::ScheduledFault;
use crate::store::verdict::VerdictFile;
use crate::store::{self, cannot_write, summary, write_whole};
use crate::util::clock::nanos;
use crate::util::exit::{self, Failure};
use crate::util::stdout::{self, print_line};
use case::{Case, Number};
use tries::{Rate, Symptom, Tries};

/// Number of runs that measure how often a candidate fails.
const TRIES: u32 = 4;
/// Number of runs that measure the result. Of many candidates some fail by luck in a few runs.
const LAST_TRIES: u32 = 3 * TRIES;
/// Most faults that the result prints. The schedule has all.
const MOST_LISTED: usize = 5;
/// Name of the file with the smallest schedule.
const SCHEDULE: &str = "schedule.toml";

/// Shrinks a failed run. Returns exit code 0 if something smaller was found, and 2 if not.
///
/// # Errors
/// The run did not fail or had no faults (exit code 64), it does not fail again (69), or runs cannot begin.
pub fn shrink(args: &ShrinkArgs) -> Result<u8, Failure> {
    let run = args.run.display();
    let stored = StoredRun::read(&args.run)?;
    let symptom = Symptom::of(&args.run).ok_or_else(|| {
        let text =
            format!("{run} did not fail, so there is nothing to shrink: name an invalid run");
        Failure::new(exit::USAGE, text)
    })?;
    if stored.injections.iter().all(|one| one.is_by_operator()) {
        let text = format!("{run} had no faults, so it has no schedule to shrink");
        return Err(Failure::new(exit::USAGE, text));
    }
    let name = summary::name_of(&args.run);
    let out = args.out.clone();
    let out = out.unwrap_or_else(|| Path::new("results/shrink").join(name));
    let mut original = args::one_of_many(args.flags(&out))?;
    // A run that stopped at its violation has no later faults, so its planned time would only use up the budget.
    if let Some(ending) = &stored.ending {
        let ran = Duration::from_secs(ending.main_phase_ended_ns.div_ceil(1_000_000_000) + 1);
        original.plan.time = original.plan.time.min(ran);
    }
    let faults = faults(&args.run, &stored)?;
    let mut search = Search {
        until: Instant::now() + args.budget,
        budget: args.budget,
        needed: 1,
        best: Found {
            case: Case::of(&original.plan, faults),
            rate: Rate::default(),
            folder: None,
        },
        earlier: Vec::new(),
        scheduler: Scheduler::new(Limits::of_jobs(usual_jobs()))?,
        run_took: Duration::ZERO,
        original,
        symptom,
        out,
    };
    let rate = search.measure_original()?;
    search.go(moment(&args.run, &stored)?)?;
    let is_cut_short = search.is_over();
    search.verify()?;
    search.conclude(rate, is_cut_short)
}

/// Returns the faults of a run as a schedule of roles. Faults that the user gave as a schedule stay as they
/// are.
fn faults(run: &Path, stored: &StoredRun) -> Result<Vec<ScheduledFault>, Failure> {
    let planned = &stored.plan.schedule;
    if !planned.is_empty() && planned.iter().all(|entry| entry.drawn.is_none()) {
        return Ok(planned.clone());
    }
    let leaders = Leaders::seen(&stored.observations, u64::MAX);
    let layout = stored.plan.layout();
    let led = |at_ns: u64, group: &[addresses::NodeId]| {
        let before = leaders
            .reigns
            .iter()
            .filter(|reign| reign.from_ns <= at_ns && reign.role == Role::Leader);
        before
            .filter_map(|reign| addresses::node(&reign.node))
            .rfind(|node| group.contains(node))
    };
    // Reading the schedule also checks that the file of faults is whole.
    schedule::replay(run)?;
    let mut entries: Vec<ScheduledFault> = (stored.injections.iter())
        .filter(|injection| injection.was_drawn())
        .map(|injection| {
            portable::entry(injection, &layout, |group| {
                led(injection.planned_ns[0], group)
            })
        })
        .collect();
    entries.sort_by_key(|entry| entry.at);
    Ok(entries)
}

/// Returns the time at which a run had failed, counted from the start of its faults, with a second to spare.
/// `None` if no event shows it.
fn moment(run: &Path, stored: &StoredRun) -> Result<Option<Duration>, Failure> {
    let verdict: VerdictFile = store::read_json(&run.join(store::VERDICT))?;
    let failed = verdict.verdicts.iter().filter(|one| one.valid == Valid::No);
    let shown = failed.filter_map(|one| one.violations.first());
    let moments = shown.filter_map(|violation| {
        let last = violation.last_event()?;
        stored.history.events().find(|event| event.index == last)
    });
    let began = stored.injections.first().map_or(0, |injection| {
        injection.planned_ns[0].saturating_sub(injection.at_ns)
    });
    let first = moments.map(|event| event.time).min();
    Ok(first.map(|time| time.saturating_sub(Duration::from_nanos(began)) + Duration::from_secs(1)))
}

/// A case that failed often enough.
#[derive(Clone)]
struct Found {
    case: Case,
    rate: Rate,
    /// Folder of a run that failed.
    folder: Option<PathBuf>,
}

/// The search for a smaller case.
struct Search {
    /// Options of the original run.
    original: RunOptions,
    symptom: Symptom,
    out: PathBuf,
    scheduler: Scheduler,
    /// End of the budget.
    until: Instant,
    budget: Duration,
    /// Number of failures in [`TRIES`] runs that a case needs: half as many as the original.
    needed: u32,
    /// Smallest case so far.
    best: Found,
    /// Larger cases that also failed often enough, the smallest last.
    earlier: Vec<Found>,
    /// Time that the latest run took.
    run_took: Duration,
}

impl Search {
    /// Returns the options of a run of this case.
    fn options(&self, case: &Case) -> RunOptions {
        let mut options = self.original.clone();
        let mut plan = case.plan(&self.original.plan);
        let command = RepeatCommand {
            replay: None,
            schedule: (!case.faults.is_empty()).then(|| self.out.join(SCHEDULE)),
            out: "results".into(),
            ..options.command.clone()
        };
        plan.command = command.of_run(&plan);
        *options.plan = plan;
        options
    }

    /// Runs something `most` times. `enough` is the number of failures after which it can stop.
    fn run(
        &mut self,
        options: RunOptions,
        (most, enough): (u32, Option<u32>),
        until: Instant,
    ) -> Result<(Rate, Option<PathBuf>), Failure> {
        let mut tries = Tries {
            options,
            symptom: &self.symptom,
            most,
            enough,
            until,
            rate: Rate::default(),
            begun: 0,
            failed: None,
            broken: None,
        };
        let began = Instant::now();
        self.scheduler.run(&mut tries)?;
        self.run_took = began.elapsed() / tries.rate.tries.max(1);
        if let Some(broken) = tries.broken.take_if(|_| enough.is_none()) {
            return Err(broken);
        }
        Ok((tries.rate, tries.failed))
    }

    /// Measures how often the original run fails, and whether its schedule of roles fails as well.
    fn measure_original(&mut self) -> Result<Rate, Failure> {
        let (original, case) = (self.original.clone(), self.best.case.clone());
        stdout::complain(&format!("the original: {case}"));
        let (rate, exact) = self.run(original, (TRIES, None), self.until)?;
        stdout::complain(&format!("  failed in {rate}"));
        self.needed = rate.failed.div_ceil(2).max(1);
        let (again, folder) =
            self.run(self.options(&case), (TRIES, Some(self.needed)), self.until)?;
        if let Some(folder) = exact {
            let _ = fs::remove_dir_all(folder);
        }
        stdout::complain(&format!(
            "  with roles in place of nodes: failed in {again}"
        ));
        if again.failed >= self.needed {
            (self.best.rate, self.best.folder) = (again, folder);
            return Ok(rate);
        }
        let text = match (self.scheduler.was_interrupted(), rate.failed + again.failed) {
            (true, _) => "interrupted before anything smaller was found".into(),
            _ if Instant::now() >= self.until => {
                "the budget ended before the search began: give more --budget".into()
            }
            (_, 0) => format!(
                "the run did not fail again in {} tries, so it cannot be shrunk",
                rate.tries + again.tries
            ),
            _ => format!(
                "the run fails in {rate}, but as a schedule only in {again}, so it cannot be shrunk"
            ),
        };
        Err(Failure::new(exit::UNAVAILABLE, text))
    }

    /// Returns true if no more candidates can be tried. It leaves up to a quarter of the budget to measure the
    /// best one again.
    fn is_over(&self) -> bool {
        let reserve = (self.run_took * LAST_TRIES).min(self.budget / 4);
        self.scheduler.was_interrupted() || Instant::now() + reserve >= self.until
    }

    /// Tries a candidate, and keeps it if it fails often enough.
    fn accepts(&mut self, case: Case) -> Result<bool, Failure> {
        if case == self.best.case || self.is_over() {
            return Ok(false);
        }
        let options = self.options(&case);
        let (rate, folder) = self.run(options, (TRIES, Some(self.needed)), self.until)?;
        let is_good = rate.failed >= self.needed;
        let left = self.until.saturating_duration_since(Instant::now());
        stdout::complain(&format!(
            "{} {case}: failed in {rate}; {} left",
            if is_good { "ok" } else { "--" },
            duration(nanos(left))
        ));
        if is_good {
            let found = Found { case, rate, folder };
            let mut before = std::mem::replace(&mut self.best, found);
            // One run is enough to look at.
            if let Some(folder) = before.folder.take() {
                let _ = fs::remove_dir_all(folder);
            }
            self.earlier.push(before);
        } else if let Some(folder) = folder {
            let _ = fs::remove_dir_all(folder);
        }
        Ok(is_good)
    }

    /// Makes the case smaller until nothing helps any more or the time is over.
    ///
    /// `moment` is the time at which the original run had failed. What comes later is seldom needed.
    fn go(&mut self, moment: Option<Duration>) -> Result<(), Failure> {
        if let Some(moment) = moment {
            self.accepts(self.best.case.until(moment))?;
        }
        loop {
            let before = self.best.case.clone();
            self.fewer_faults()?;
            self.accepts(self.best.case.tight())?;
            for number in [Number::Nodes, Number::Keys, Number::Clients] {
                for value in self.best.case.smaller(number) {
                    if self.accepts(self.best.case.with(number, value))? {
                        break;
                    }
                }
            }
            self.accepts(self.best.case.until(self.best.case.time / 2))?;
            if self.best.case == before || self.is_over() {
                return Ok(());
            }
        }
    }

    /// Removes parts of the faults: all, halves, quarters, and in the end single ones.
    fn fewer_faults(&mut self) -> Result<(), Failure> {
        let mut part = self.best.case.faults.len();
        while part > 0 {
            let mut from = 0;
            while from < self.best.case.faults.len() && !self.is_over() {
                if !self.accepts(self.best.case.without(from, from + part))? {
                    from += part;
                }
            }
            part /= 2;
        }
        Ok(())
    }

    /// Measures the best case again. The search prefers cases that were lucky, so a case that now fails too
    /// rarely is dropped for the one before.
    fn verify(&mut self) -> Result<(), Failure> {
        while !self.earlier.is_empty() && !self.scheduler.was_interrupted() {
            // This may take somewhat longer than the budget.
            let until = self.until.max(Instant::now() + self.run_took * TRIES);
            let options = self.options(&self.best.case);
            let (rate, folder) = self.run(options, (LAST_TRIES, None), until)?;
            let is_clear = rate.tries >= TRIES;
            if !is_clear || rate.failed * TRIES >= self.needed * rate.tries {
                if is_clear {
                    self.best.rate = rate;
                }
                if let Some(old) = folder.and_then(|new| self.best.folder.replace(new)) {
                    let _ = fs::remove_dir_all(old);
                }
                return Ok(());
            }
            if let Some(folder) = folder {
                let _ = fs::remove_dir_all(folder);
            }
            stdout::complain(&format!(
                "-- {}: failed only in {rate} this time",
                self.best.case
            ));
            if let Some(found) = self.earlier.pop() {
                if let Some(folder) = self.best.folder.take() {
                    let _ = fs::remove_dir_all(folder);
                }
                self.best = found;
            }
        }
        Ok(())
    }

    /// Writes the schedule and prints the result.
    fn conclude(self, original: Rate, is_cut_short: bool) -> Result<u8, Failure> {
        let Found { case, rate, folder } = &self.best;
        let path = self.out.join(SCHEDULE);
        let command = self.options(case).plan.command;
        if self.scheduler.was_interrupted() {
            stdout::complain("the search was interrupted, so a smaller case may exist");
        } else if self.earlier.is_empty() {
            stdout::complain("nothing smaller was found: more --budget may help");
        } else if is_cut_short {
            stdout::complain("the search ended early: more --budget may find a smaller case");
        }
        print_line!("smallest: {case}");
        if case.faults.len() <= MOST_LISTED {
            for fault in &case.faults {
                print_line!("  fault: {}", fault.spec);
            }
        }
        print_line!("  fails in {rate}; the original in {original}");
        match !case.faults.is_empty() {
            true => {
                let about = format!("Fails in {rate}:\n{command}");
                let text = portable::file(&case.faults, &about);
                write_whole(&path, text.as_bytes()).map_err(|error| cannot_write(&path, &error))?;
                print_line!("  schedule: {}", path.display());
            }
            false => print_line!("  it needs no fault"),
        }
        if let Some(folder) = folder {
            // The search has deleted the run that began last.
            store::make_latest(folder).map_err(|error| cannot_write(folder, &error))?;
            print_line!("  report: {}", folder.join(store::REPORT).display());
        }
        print_line!("  repeat: {command}");
        Ok(match self.earlier.is_empty() {
            true => exit::UNKNOWN,
            false => exit::VALID,
        })
    }
}

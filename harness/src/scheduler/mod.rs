//! Scheduler of runs: executes the runs of a series, each in a process of its own, and several at a
//! time. It keeps them within limits, passes interrupts on, and leaves no process running.
//!
//! The loop in `series` decides which runs these are.

mod limits;
mod process;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use sandbox::process::{Exit, Process};
use tokio::runtime::Runtime;
use tokio::task::JoinSet;

use crate::run::options::RunOptions;
use crate::signals::Interrupts;
use cluster::os::host_info;
use console::exit::{self, Error, RunVerdict};
use console::stdout;
use nemesis::swarm::Usage;
use records::Fresh;
use records::series::journal;

pub use limits::{CHECKED_WITHIN, Deadline, Limits, fitting_jobs, short_jobs, usual_jobs};
pub use process::execute;

/// How often the scheduler compares the runs with their limits.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Name of the file in a run's folder that has the output of the harness.
pub const LOG: &str = records::own_files::HARNESS_LOG;

/// Runs that belong together. The scheduler asks for the next one whenever there is room for it.
pub trait Series {
    /// Returns the run with this number. `None` if none can begin now. The scheduler asks again once a second and
    /// after the end of each run, and stops when no run goes on.
    fn next(&mut self, number: u64) -> Option<RunOptions>;

    /// Is called before a run begins in `folder`.
    ///
    /// # Errors
    /// The series cannot go on. All its runs are killed.
    fn begins(
        &mut self,
        _number: u64,
        _folder: &Path,
        _options: &mut RunOptions,
    ) -> Result<(), Error> {
        Ok(())
    }

    /// Is called when a run has ended.
    ///
    /// # Errors
    /// As for [`Series::begins`].
    fn ended(&mut self, number: u64, outcome: Outcome) -> Result<(), Error>;

    /// Is called once a second. Returns the end of the time for all runs, if there is one.
    fn tick(&mut self) -> Option<Deadline> {
        None
    }

    /// Returns true if nobody needs the runs that go on. The scheduler then kills them and deletes their folders.
    fn is_satisfied(&self) -> bool {
        false
    }
}

/// How a run ended.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// The run's folder. It exists only if the run has begun.
    pub folder: PathBuf,
    /// What the run reported. It is unknown if the scheduler killed the run.
    pub verdict: RunVerdict,
    /// End of the run's process.
    pub exit: Exit,
    /// Time from the start of the process to its end.
    pub took: Duration,
    /// Limit at which the scheduler ended the run, as a clause: `it took longer than 10 min`.
    pub cut_short: Option<String>,
    /// True if an interrupt of the series reached this run.
    pub interrupted: bool,
    /// What it used of the machine.
    pub usage: Usage,
}

impl Outcome {
    /// Returns true if the run could not write its results.
    pub fn could_not_write(&self) -> bool {
        self.verdict == RunVerdict::Aborted(exit::CANNOT_WRITE)
    }
}

/// Run that goes on.
struct Going {
    /// Deletes the run's folder if the run never begins.
    fresh: Fresh,
    process: Arc<Process>,
    began: Instant,
    /// Longest time that the run may take.
    most: Duration,
    /// Limit that the run broke, and when the scheduler asked it to end.
    cut_short: Option<(String, Instant)>,
    usage: Usage,
    /// CPU time of its processes at the last look.
    cpu_time_seen: Duration,
    interrupted: bool,
}

/// Executes series of runs.
pub struct Scheduler {
    /// Limits of the runs.
    pub limits: Limits,
    /// True if the runs use the output of this process. Otherwise each writes a log.
    shown: bool,
    /// Program that does a run. It is the harness itself, except in tests.
    program: PathBuf,
    runtime: Runtime,
    interrupts: Interrupts,
    interrupted: bool,
}

impl Scheduler {
    /// Creates a scheduler for runs that write their output to a log in their folder. From now on,
    /// interrupts no longer end this process.
    ///
    /// # Errors
    /// Exit code 70 if the kernel refuses.
    pub fn new(limits: Limits) -> Result<Scheduler, Error> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(internal)?;
        let interrupts = {
            let _inside = runtime.enter();
            Interrupts::new().map_err(internal)?
        };
        Ok(Scheduler {
            limits,
            shown: false,
            // This also works after cargo has built a new harness.
            program: "/proc/self/exe".into(),
            runtime,
            interrupts,
            interrupted: false,
        })
    }

    /// Creates a scheduler for one run at a time. The user sees the output of the runs.
    ///
    /// # Errors
    /// As for [`Scheduler::new`].
    pub fn with_output() -> Result<Scheduler, Error> {
        let limits = Limits::of_jobs(1);
        let shown = true;
        Ok(Scheduler {
            shown,
            ..Scheduler::new(limits)?
        })
    }

    /// Returns true if the user interrupted a series. No run begins after that.
    pub fn was_interrupted(&self) -> bool {
        self.interrupted
    }

    /// Executes all runs of a series. An interrupt is passed on to the current runs, and no others
    /// begin.
    ///
    /// # Errors
    /// The series cannot go on, or a run cannot start. All current runs are killed.
    pub fn run(&mut self, series: &mut dyn Series) -> Result<(), Error> {
        let Scheduler {
            limits,
            shown,
            program,
            runtime,
            interrupts,
            interrupted,
        } = self;
        let start = |options: &RunOptions, fresh: &Fresh| {
            let log = (!*shown).then(|| journal::log(fresh.path()));
            process::start(program, options, fresh.path(), log.as_deref())
        };
        let mut going: BTreeMap<u64, Going> = BTreeMap::new();
        let done = runtime.block_on(async {
            let mut ends: JoinSet<(u64, Duration, io::Result<Exit>)> = JoinSet::new();
            let mut look = tokio::time::interval(LOOK_EVERY);
            look.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
            let mut number = 0;
            loop {
                while !*interrupted
                    && limits::have_room(going.len(), limits.jobs)
                    && let Some(mut options) = series.next(number)
                {
                    let mut fresh = Fresh::new(&options.out)?;
                    drop(fresh.name(&options.plan, &host_info::utc_compact())?);
                    series.begins(number, fresh.path(), &mut options)?;
                    let process = Arc::new(start(&options, &fresh)?);
                    let one = Going {
                        fresh,
                        process: process.clone(),
                        began: Instant::now(),
                        most: limits::longest(
                            options.plan.stimulus.time + options.plan.time_for_last_commands(),
                        ),
                        cut_short: None,
                        usage: Usage::default(),
                        cpu_time_seen: Duration::ZERO,
                        interrupted: false,
                    };
                    going.insert(number, one);
                    ends.spawn(async move { (number, process.cpu_time_at_end().await, process.exited().await) });
                    number += 1;
                }
                if going.is_empty() {
                    return Ok(());
                }
                tokio::select! {
                    Some(ended) = ends.join_next() => {
                        let (number, cpu_time, exit) = ended.map_err(|error| internal(error.into()))?;
                        let Some(mut one) = going.remove(&number) else { continue };
                        one.note_cpu_time(cpu_time);
                        series.ended(number, one.end(exit.map_err(internal)?))?;
                        while series.is_satisfied() && let Some((_, unneeded)) = going.pop_first() {
                            unneeded.give_up()?;
                        }
                    }
                    () = interrupts.next() => {
                        if !*interrupted && !*shown {
                            stdout::complain("interrupted: no more runs are begun, the others end");
                        }
                        *interrupted = true;
                        for one in going.values_mut() {
                            one.interrupted = true;
                            // Ignore an error: a run that has ended needs no signal.
                            let _ = one.process.ask_to_end(Signal::SIGINT);
                        }
                    }
                    _ = look.tick() => {
                        let deadline = series.tick();
                        going.values_mut().for_each(|run| run.enforce(limits, deadline));
                    }
                }
            }
        });
        // After an error some runs still go on.
        for one in going.values() {
            let _ = one.process.kill();
            one.put_log_away();
        }
        done
    }
}

impl Going {
    fn note_cpu_time(&mut self, cpu_time: Duration) {
        // The time of a process that ends with nobody waiting for it drops out of the sum.
        self.usage.cpu_time += cpu_time.saturating_sub(self.cpu_time_seen);
        self.cpu_time_seen = cpu_time;
        self.usage.time = self.began.elapsed();
    }

    /// Ends the run if it breaks a limit. First asks it to end, so that it checks what it has
    /// recorded. Later kills it.
    fn enforce(&mut self, limits: &Limits, deadline: Option<Deadline>) {
        let took = self.began.elapsed();
        if let Some((_, asked)) = &self.cut_short {
            let is_late = deadline.is_some_and(|deadline| Instant::now() > deadline.kill);
            if is_late || asked.elapsed() > limits::CHECKED_WITHIN {
                let _ = self.process.ask_to_end(Signal::SIGKILL);
            }
            return;
        }
        let memory = self.process.memory_of_all();
        self.usage.memory = self.usage.memory.max(memory);
        self.note_cpu_time(self.process.cpu_time_of_all());
        let (why, signal) = if memory > limits.memory {
            let most = limits.memory >> 20;
            // To check the run would take even more memory.
            (
                format!("it used more than {most} MiB of memory"),
                Signal::SIGKILL,
            )
        } else if took > self.most {
            let most = self.most.as_secs() / 60;
            (format!("it took longer than {most} min"), Signal::SIGINT)
        } else if deadline.is_some_and(|deadline| Instant::now() > deadline.interrupt) {
            ("the budget has ended".into(), Signal::SIGINT)
        } else {
            return;
        };
        self.cut_short = Some((why, Instant::now()));
        let _ = self.process.ask_to_end(signal);
    }

    /// Moves the log into the run's folder. If the run never began, deletes it: the end of the process
    /// has its last lines.
    fn put_log_away(&self) {
        let folder = self.fresh.path();
        let log = journal::log(folder);
        // An error is ignored, because the results do not depend on the log. There is none if the user
        // saw the output.
        let _ = match records::has_begun(folder) {
            true => fs::rename(log, folder.join(LOG)),
            false => fs::remove_file(log),
        };
    }

    /// Kills the run and deletes its folder.
    fn give_up(self) -> Result<(), Error> {
        self.process.kill().map_err(internal)?;
        journal::broken_off::remove(self.fresh.path())
    }

    /// Describes the end of the run.
    fn end(self, exit: Exit) -> Outcome {
        let folder = self.fresh.path().to_owned();
        let code = exit.code().and_then(|code| u8::try_from(code).ok());
        let was_ended = self.interrupted || self.cut_short.is_some();
        let verdict = match code {
            Some(code) => code.into(),
            None if was_ended => RunVerdict::Unknown,
            None => RunVerdict::Aborted(exit::INTERNAL),
        };
        self.put_log_away();
        Outcome {
            folder,
            verdict,
            exit,
            took: self.began.elapsed(),
            cut_short: self.cut_short.map(|(why, _)| why),
            interrupted: self.interrupted,
            usage: self.usage,
        }
    }
}

fn internal(error: io::Error) -> Error {
    let text = format!("cannot start the runs: {error}");
    Error::new(exit::INTERNAL, text)
}

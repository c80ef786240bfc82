//! Executes one plan several times with the same faults, and counts the verdicts. This is `--repeat
//! N`, also together with `--replay`. If the harness was killed, the same command goes on where it
//! stopped.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::commands::ci::Ci;
use crate::run;
use crate::run::options::RunOptions;
use crate::run::progress::{Progress, Style};
use crate::scheduler::{Outcome, Scheduler};
use crate::series::{self, Break, Job, Slot, Source};
use console::exit::{self, Error, RunVerdict};
use console::stdout::{self, print_line};
use records::plan::Plan;
use records::series::journal::{self, Journal};
use records::series::record::Record;
use verdict::keep::{self, Keep};
use verdict::repeats::{counted, name};

/// Executes the run as often as the user asked. Later runs inject the same faults as the first one.
/// Real processes are not deterministic, so the verdicts may differ. The summary counts them.
///
/// # Errors
/// A run could not begin, or its results could not be written.
pub fn run(options: &RunOptions, ci: &Ci<'_>) -> Result<RunVerdict, Error> {
    if options.repeat <= 1 {
        let (verdict, folder) = run::run(options)?;
        return ci.publish_stored(options, [(&*folder, verdict)], false);
    }

    let next = |done: &[Done]| {
        let mut next = options.clone();
        match done.first().and_then(|first| first.plan.clone()) {
            Some(plan) => next.plan = plan,
            // Keep all files for now, because later runs take their faults from them.
            None => next.keep = Keep::All,
        }
        next
    };
    let result = |position: usize,
                  Outcome {
                      folder, verdict, ..
                  }| {
        let mut plan = None;
        if position == 0 {
            plan = Some(plan_after(&folder, options)?);
            keep::apply(&folder, options.keep, verdict)?;
        }

        Ok(Done {
            folder,
            verdict,
            plan,
        })
    };

    let names = (1..=options.repeat).map(|number| number.to_string());
    let what = format!("--repeat {}", options.repeat);
    let repeats = in_turn(options, &what, names.collect(), &next, &result)?;
    if let Some(record) = repeats.failed {
        return ci.publish_records(options, vec![record], false);
    }

    let verdicts: Vec<RunVerdict> = repeats.ended.iter().map(|run| run.verdict).collect();
    let mut text = format!("the same plan {}", counted(&verdicts));
    let is_cut_short = repeats.interrupted && verdicts.len() < options.repeat as usize;
    if is_cut_short {
        text += &format!(
            "; interrupted after {} of {}",
            verdicts.len(),
            options.repeat
        );
    }
    match options.shown.style {
        Style::JsonLines => stdout::json(&json!({
            "type": "repeated",
            "text": text,
            "exit_code": RunVerdict::worst(verdicts),
            "interrupted": repeats.interrupted,
        })),
        _ => print_line!("{text}"),
    }

    ci.publish_stored(
        options,
        repeats.ended.iter().map(|run| (&*run.folder, run.verdict)),
        is_cut_short,
    )
}

/// Returns the plan that repeats the run in `first`.
fn plan_after(first: &Path, options: &RunOptions) -> Result<Box<Plan>, Error> {
    let planned = &options.plan;
    let mut stimulus = series::stimulus_of(first, planned)?;

    // A schedule of the user's names roles, and each run elects its own leader.
    if !planned.stimulus.schedule.is_empty() {
        stimulus.schedule.clone_from(&planned.stimulus.schedule);
    }

    let mut plan = series::options_for(&stimulus, options)
        .map_err(|misfit| {
            Error::new(
                exit::UNAVAILABLE,
                format!("the run cannot be repeated, because {misfit}"),
            )
        })?
        .plan;
    plan.origin.command.clone_from(&planned.origin.command);
    plan.origin.repeats = planned.origin.repeats.clone().or_else(|| name(first));
    Ok(plan)
}

/// Does one run of the plan for each name, one after another. `what` names the command. `next` makes a run's options
/// from the results so far. Runs that ended before the harness was killed keep their results.
///
/// # Errors
/// A run could not begin, or its results could not be written.
pub fn in_turn<T: Clone + Serialize + DeserializeOwned>(
    options: &RunOptions,
    what: &str,
    names: Vec<String>,
    next: &dyn Fn(&[T]) -> RunOptions,
    result: &dyn Fn(usize, Outcome) -> Result<T, Error>,
) -> Result<Results<T>, Error> {
    run::check_installed(options)?;

    // The seed is a part of the plan. So without `--seed` these are always new runs.
    let series = format!("{what}: {}", json!(options.plan));
    let mut journal: Journal<T> = Journal::open(&journal::path(&options.out, &series), &series)?;
    let ended = Vec::from_iter(names.iter().map_while(|name| journal.result(name).cloned()));
    if !ended.is_empty() {
        let text = format!(
            "the same runs were stopped after {} and go on there",
            ended.len()
        );
        Progress::new(options.shown.style).say(&text);
    }

    let mut runs = InTurn {
        names,
        next,
        result,
        ended,
        failed: None,
    };
    let broken = series::run(
        &mut runs,
        Some(&mut journal),
        &mut Scheduler::with_output()?,
        Duration::ZERO,
    )?;
    journal.delete()?;

    Ok(Results {
        ended: runs.ended,
        interrupted: broken == Some(Break::Interrupted),
        failed: runs.failed,
    })
}

/// Result of a run in the journal.
#[derive(Clone, Serialize, Deserialize)]
struct Done {
    folder: PathBuf,
    #[serde(rename = "exit_code")]
    verdict: RunVerdict,
    /// Plan of the later runs. Only the first run has it.
    plan: Option<Box<Plan>>,
}

/// Results of [`in_turn`].
pub struct Results<T> {
    /// Those of the runs that ended, in order.
    pub ended: Vec<T>,
    /// True if the user interrupted the last of them.
    pub interrupted: bool,
    /// A run in which no client worked. The others would end in the same way.
    pub failed: Option<Record>,
}

struct InTurn<'a, T> {
    names: Vec<String>,
    next: &'a dyn Fn(&[T]) -> RunOptions,
    result: &'a dyn Fn(usize, Outcome) -> Result<T, Error>,
    ended: Vec<T>,
    failed: Option<Record>,
}

impl<T: Clone + Serialize + DeserializeOwned> Source for InTurn<'_, T> {
    type Entry = T;

    fn next(&mut self, _: &Slot) -> Option<Job> {
        let position = self.ended.len();
        let name = self.names.get(position).filter(|_| self.failed.is_none())?;

        Some(Job::search(
            name.clone(),
            position,
            (self.next)(&self.ended),
        ))
    }

    fn ended(&mut self, job: &Job, record: Record, outcome: &Outcome) -> Result<Option<T>, Error> {
        if !record.has_worked() {
            self.failed = Some(record);
            return Ok(None);
        }

        let result = (self.result)(job.position, outcome.clone())?;
        self.ended.push(result.clone());
        Ok(Some(result))
    }
}

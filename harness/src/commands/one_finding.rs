//! Follow-ups on a single finding as a source of runs. `shrink` and `--replay FINDING` are this.

use std::path::PathBuf;

use crate::run::options::RunOptions;
use crate::run::progress::Progress;
use crate::scheduler::Outcome;
use crate::series::{self, Budget, Job, Retention, Slot, Source};
use console::exit::{self, Error, RunVerdict};
use records::run::build::Build;
use records::series::exercise::Doubt;
use records::series::record::Record;
use report::cause;
use verdict::findings::{Agenda, Answer, Finding, FollowUp, Night};

/// Runs about one finding, until the agenda wants no more.
pub struct OneFinding {
    /// The night, whose first finding is the one.
    pub night: Night,
    /// Chooses the next run.
    pub choose: fn(Agenda<'_>, &Finding) -> Option<FollowUp>,
    /// The time limit, if there is one.
    pub budget: Option<Budget>,
    /// Deletes the runs that nobody needs. `None` keeps all.
    pub retention: Option<Retention>,
    /// The build that earlier experiments have tested, until a run shows whether it is still the same.
    pub earlier_build: Option<Build>,
    /// The directories of its runs, also of those that were cut short.
    pub runs: Vec<PathBuf>,
    has_started: bool,
    options: RunOptions,
}

impl OneFinding {
    /// Prepares the runs. `options` replay the finding's plan.
    pub fn new(
        mut night: Night,
        options: RunOptions,
        choose: fn(Agenda<'_>, &Finding) -> Option<FollowUp>,
    ) -> OneFinding {
        night.keeps_causes_together = true;

        OneFinding {
            night,
            choose,
            budget: None,
            retention: None,
            earlier_build: None,
            runs: Vec::new(),
            has_started: false,
            options,
        }
    }

    /// Returns the finding.
    pub fn finding(&self) -> &Finding {
        &self.night.findings[0]
    }
}

impl Source for OneFinding {
    type Entry = ();

    fn next(&mut self, slot: &Slot) -> Option<Job> {
        let agenda = Agenda {
            night: &self.night,
            running: &slot.running,
        };
        let follow_up = (self.choose)(agenda, self.finding())?;

        let has_room = slot.running.is_empty()
            || !follow_up.is_alone && slot.has_room_for(&follow_up.stimulus);
        let has_time = self
            .budget
            .is_none_or(|budget| follow_up.stimulus.time <= budget.left(slot.worked));
        if !has_room || !has_time {
            return None;
        }

        let name = follow_up.title.clone();
        series::job_of(follow_up, name, 0, &self.options).ok()
    }

    fn ended(
        &mut self,
        job: &Job,
        mut record: Record,
        outcome: &Outcome,
    ) -> Result<Option<()>, Error> {
        self.runs.push(outcome.folder.clone());
        if !series::is_final(&record, outcome) {
            return Ok(None);
        }

        self.night.judge_start(&mut record);

        // If the first run cannot start, no other will. That says nothing about the finding, whoever is to blame.
        // But an experiment may try a size that the database cannot have.
        let has_usual_size = job.options.plan.stimulus.nodes == self.options.plan.stimulus.nodes;
        self.has_started |= record.has_worked() || !record.failures.is_empty();
        if !self.has_started && has_usual_size && outcome.cut_short.is_none() {
            let code = match record.verdict() {
                RunVerdict::Aborted(code) => code,
                _ => exit::UNAVAILABLE,
            };
            return Err(Error::new(code, record.sentence));
        }

        // On a fixed build, every experiment would look like the cure.
        if let Some(tested) = &record.build
            && self
                .earlier_build
                .take()
                .is_some_and(|earlier| !earlier.is_same_as(tested))
        {
            Progress::new(self.options.shown.style)
                .say("the build has changed, so the counts begin again");
            self.night.findings[0].examination.forget_results();
        }

        let needs_verdict = job
            .options
            .sought
            .iter()
            .all(|sought| !sought.ends_with_sequences);
        let answer = match self.finding().answer(&record) {
            Answer::Failed(..) => "it failed".into(),
            Answer::Passed => "it did not fail".into(),
            Answer::Inconclusive(Doubt::NoVerdict(_)) if !needs_verdict && record.has_worked() => {
                "it did not fail".into()
            }
            Answer::Inconclusive(doubt) => format!("inconclusive: {doubt}"),
        };
        Progress::new(self.options.shown.style).say(&format!("{}: {answer}", job.name));

        if let (Some(retention), Some(run)) = (&mut self.retention, &record.run) {
            retention.add(run)?;
        }

        let earlier_cause = cause::short_text(self.finding());
        self.night.add(record);

        // The remaining experiments can take minutes, and the user may need no more than this.
        let cause = cause::short_text(self.finding());
        if cause != earlier_cause && !cause.is_empty() {
            Progress::new(self.options.shown.style).say(&format!("the cause: {cause}"));
        }
        Ok(Some(()))
    }

    fn recorded(&mut self) -> Result<(), Error> {
        match &mut self.retention {
            Some(retention) => retention.enforce(&self.night),
            None => Ok(()),
        }
    }

    fn budget(&self) -> Option<Budget> {
        self.budget
    }
}

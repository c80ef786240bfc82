//! Finds the cause of each new failure, and keeps the simplest state that shows it.

use std::time::Instant;

use recording::{Crashed, Retest};

use super::Examination;
use crate::run::copies::crash_states::triage::Signature;
use crate::run::copies::crash_states::trial::{Attempt, Bench, Halt, Trial};
use records::run::crash_states::StartedState;
use verdict::failures::{Class, Symptom};

impl Examination<'_> {
    /// Returns true if the store itself keeps a copy from coming back after a crash in its first start.
    pub(super) fn fails_first_start(&self, trial: &Trial) -> bool {
        // A copy gets no setup of the cluster, so a node that still runs may only wait for that setup.
        let saved_files = self.bench.copies.first.cluster.protocols().saved_files;
        let has_crashed = |symptom: &Symptom| symptom.class == Class::Crash;
        let may_await_setup = saved_files.is_some_and(|files| files.has_setup())
            && !trial.judgement.symptoms().iter().any(has_crashed);

        trial.judgement.fails_first_start() && !may_await_setup
    }

    pub(super) fn signature(&self, trial: &Trial) -> Signature {
        let known = &self.bench.copies.options.known;
        Signature::of(self.bench.first, known, &trial.state, &trial.judgement)
    }

    /// Returns true if a kill at the point of a failed power loss fails as a kept kill does.
    async fn repeats_kept_kill(
        &mut self,
        attempt: Attempt<'_>,
        failed: &Signature,
    ) -> Result<bool, Halt> {
        let kill = attempt
            .source
            .timeline
            .kill_instead_of(attempt.crashed.state());
        let Some(kill) = kill.filter(|_| self.triage.has_kill_like(failed)) else {
            return Ok(false);
        };

        let attempt = Attempt {
            crashed: &kill,
            patience: self.short_patience(),
            ..attempt
        };
        Ok(self.bench.test(attempt).await?.judgement.symptoms() == failed.symptoms)
    }

    /// Finds the cause of a failure that no kept state has, and keeps the simplest state that shows it.
    pub(super) async fn note_failure(
        &mut self,
        attempt: Attempt<'_>,
        mut trial: Trial,
    ) -> Result<(), Halt> {
        if trial.has_nothing_at_stake && !self.fails_first_start(&trial) {
            let words = trial.judgement.words().unwrap_or_default();
            self.tally.file.first_start.get_or_insert(format!(
                "after {}, {}",
                trial.state,
                Bench::without_logs(&words)
            ));
            return Ok(());
        }

        self.tally.coverage.failed += 1;
        let signature = self.signature(&trial);
        if !self.triage.needs_search(&signature, &trial.state) {
            return Ok(());
        }
        let number = trial.state.number;
        self.bench.keep_logs(&mut trial, number)?;
        if self.repeats_kept_kill(attempt, &signature).await? {
            return Ok(());
        }
        if self.triage.begin_search(&signature, &trial.state) {
            let progress = self.bench.copies.first.progress;
            progress.say_for_now(&format!(
                "found a failure after {}; searching for the cause",
                trial.state
            ));
        }

        let began = Instant::now();
        let (crashed, cause) = if signature.is_known && self.bench.copies.first.plan.is_aimed() {
            (attempt.crashed.clone(), None)
        } else {
            let (crashed, cause) = self.search_cause(attempt, &mut trial).await;
            (crashed, Some(cause))
        };
        self.spent.beside_budget += began.elapsed();
        self.triage.search_time += began.elapsed();

        let run = self.bench.first.run();
        let mut state = attempt.source.describe(run, &crashed, number, attempt.kind);
        attempt
            .source
            .explain(run, &crashed, &mut state, &trial.result, cause);
        state.late_nodes = trial.state.late_nodes;
        trial.state = state.clone();
        let signature = self.signature(&trial);
        if self.triage.keep(&signature, &state) {
            self.bench.keep_files(&crashed, &state)?;
            self.kept.push(state.clone());
            self.tally.file.copies.push(StartedState {
                state,
                result: trial.result,
            });
        }
        Ok(())
    }

    /// Returns the most severe symptom of a failed copy, if possible one that is neither known nor kept.
    fn newest_symptom(&self, failed: &Trial) -> Option<Symptom> {
        let known = &self.bench.copies.options.known;
        let failures = self.bench.first.events_of(&failed.state, &failed.judgement);
        let is_kept = |symptom| self.triage.kept().any(|it| it.symptoms.contains(symptom));
        let newest = failures
            .iter()
            .min_by_key(|failure| (known.entry(failure).is_some(), is_kept(&failure.symptom)));
        Some(newest?.symptom.clone())
    }

    /// Returns the simplest state that fails like `failed`, which then has the result of that state.
    async fn search_cause(
        &mut self,
        attempt: Attempt<'_>,
        failed: &mut Trial,
    ) -> (Crashed, sandbox_types::disk::crash::CrashCause) {
        let patience = self.short_patience();
        let symptom = self.newest_symptom(failed);
        let number = failed.state.number;
        let run = self.bench.first.run();
        let source = attempt.source;

        // A load only costs time if the first reads have failed already.
        let mut events = failed.result.run.iter().flat_map(|run| &run.events);
        let load = attempt.load.filter(|_| events.any(|event| !event.is_final));

        let runs_checks = symptom.as_ref().is_some_and(|it| {
            matches!(it.class, Class::Assertion | Class::Command | Class::Logged)
        });

        let retest = async |crashed: &Crashed| {
            let mut trial = self
                .bench
                .test(Attempt {
                    crashed,
                    patience,
                    load,
                    runs_checks,
                    ..attempt
                })
                .await
                .ok()?;
            let is_other_period = trial.has_nothing_at_stake != failed.has_nothing_at_stake;
            if is_other_period || !trial.judgement.has_failed() {
                return Some(Retest::Passed);
            }
            if !trial.judgement.symptoms().contains(symptom.as_ref()?) {
                // A copy of the search has little time, so a missed deadline proves nothing.
                return Some(if trial.has_missed_deadline() {
                    Retest::Passed
                } else {
                    Retest::OtherFailure
                });
            }
            self.bench.keep_logs(&mut trial, number).ok()?;
            *failed = trial;
            Some(Retest::SameFailure)
        };
        let limit = self.budget.cause;
        source
            .search_cause(run, attempt.crashed, limit, retest)
            .await
    }
}

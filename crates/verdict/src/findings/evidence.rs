//! Decides whether a run could have shown a finding. Only then does its silence count.
//!
//! If the finding did not show on an idle machine, a replay needs as many runs beside it as a failing run had.
//!
//! A replay counts only if all of these hold:
//!
//! - The replay is valid. It may have another failure only if both failures have shown in one run before, and if that
//!   other failure has ended neither the replay nor its search through the crash states.
//! - The check, command or assertion that failed has decided.
//! - Each kind of fault has acted at least as often as in one of the failing runs.
//! - Each of the user's commands and checks that ran in all failing runs has run.

use crate::checks::catalogue;
use crate::failures::{Failure, Witness};
use crate::findings::control::Control;
use crate::findings::experiment::{Answer, Question};
use crate::findings::finding::Finding;
use records::plan::Contract;
use records::series::exercise::{Doubt, EarlyEnd, Exercise};
use records::series::record::{Purpose, Record};

/// A machine is busy from this mean number of runs on, however idle a failing run was.
const LEAST_CROWD: f64 = 1.5;

/// The result of a restart on a saved crash state, compared with the state's original failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SavedStateAnswer {
    /// The copy has failed in the same way.
    StillThere,
    /// The copy had only other failures. This is the title of the first.
    OtherFailure(String),
    /// The copy has not failed.
    NoFailure,
}

impl SavedStateAnswer {
    /// Judges the replay of a saved crash state, which had these failures. `is_same` recognizes the saved failure.
    pub fn of(failures: &[Failure], is_same: impl Fn(&Failure) -> bool) -> SavedStateAnswer {
        // The replay takes over the history of the first run, whose failures say nothing about today's program.
        let of_copy = Vec::from_iter(
            failures
                .iter()
                .filter(|failure| failure.circumstances.crash_state.is_some()),
        );
        let Some(first) = of_copy.first() else {
            return SavedStateAnswer::NoFailure;
        };

        if of_copy.iter().any(|failure| is_same(failure)) {
            SavedStateAnswer::StillThere
        } else {
            SavedStateAnswer::OtherFailure(first.symptom.title())
        }
    }
}

impl Finding {
    /// Returns what a run says about this finding.
    pub fn answer<'a>(&self, record: &'a Record) -> Answer<'a> {
        let mut failures = record.failures.iter();
        if let Some(failure) = failures.find(|failure| self.shows(failure)) {
            return Answer::Failed(failure, record);
        }

        self.doubt(record)
            .map_or(Answer::Passed, Answer::Inconclusive)
    }

    /// Says why no repeat can show the finding under this contract. `None` if one can.
    pub fn ruled_out_by(&self, contract: &Contract) -> Option<String> {
        let required = self.required(&Purpose::Repeat(self.id.clone()));
        let mut commands = required.commands.union(&required.called);
        if let Some(name) = commands.find(|name| contract.skipped_commands.contains(name)) {
            return Some(format!("it needs {name}, which is skipped"));
        }

        let had = &self.examination.repeated()?.plan.contract.checks;
        let mut checks = required.checks.iter();
        let name = checks.find(|name| had.contains(name) && !contract.checks.contains(name))?;
        Some(format!("the system has no check {name}"))
    }

    fn doubt(&self, record: &Record) -> Option<Doubt> {
        let mut failures = record.failures.iter();
        if let Some(other) = failures.find(|other| self.may_be_hidden_by(other, record)) {
            return Some(Doubt::OtherFailure(other.symptom.title()));
        }
        if !record.has_evidence() {
            let unmet = record.unmet.first().filter(|_| !record.failures.is_empty());
            let reason = unmet.map_or(record.sentence.clone(), ToString::to_string);
            return Some(Doubt::NoVerdict(reason.trim_end_matches('.').into()));
        }

        // A record without an exercise gives no reason for doubt.
        record
            .exercise
            .as_ref()?
            .lack_of(&self.required(&record.purpose))
    }

    /// Returns true if another failure of a run may have kept this finding from showing.
    ///
    /// A failure that has shared a run with the finding is harmless, unless it has ended the test this time.
    fn may_be_hidden_by(&self, other: &Failure, record: &Record) -> bool {
        if !self.has_companion(other) {
            return true;
        }

        match record
            .exercise
            .as_ref()
            .and_then(|exercise| exercise.ended_early)
        {
            None => false,
            Some(EarlyEnd::Run) => true,
            Some(EarlyEnd::CrashStates) => {
                other.circumstances.crash_state.is_some()
                    && self.example().circumstances.crash_state.is_some()
            }
        }
    }

    /// Returns what a run with this purpose must do.
    fn required(&self, purpose: &Purpose) -> Exercise {
        let experiment = match purpose {
            Purpose::Experiment { number, .. } => self.examination.experiment(*number),
            _ => None,
        };
        let case = match experiment {
            Some(_) => self.examination.smallest(),
            None => self.examination.repeated(),
        };
        let common = case.and_then(|case| case.exercise.as_ref());

        let mut required = Exercise::default();
        if let Some(common) = common {
            required.faults.clone_from(&common.faults);
            required.called.clone_from(&common.called);
            required.commands.clone_from(&common.commands);

            // Any of the user's checks may be the one that reports an assertion.
            let own_checks = case.iter().flat_map(|case| &case.plan.contract.checks);
            required.checks.extend(
                own_checks
                    .filter(|name| common.checks.contains(*name))
                    .cloned(),
            );
        } else if let Some(case) = case {
            // Without an exercise, only the faults that acted in the last failing run are known.
            let acted = case
                .failure
                .iter()
                .flat_map(|failure| &failure.circumstances.effective);
            let planned = acted.filter(|name| case.plan.stimulus.nemesis.contains(name));
            required.faults = planned.map(|name| (name.clone(), 1)).collect();
        }

        match case
            .and_then(|case| case.failure.as_ref())
            .unwrap_or(&self.failure)
            .witness()
        {
            Some(Witness::Check(name)) => required.checks.extend([name.into()]),
            Some(Witness::Command(name)) => required.commands.extend([name.into()]),
            // The failing runs lack an `unreachable`, which no run can be asked to reach.
            Some(Witness::Assertion(message))
                if common.is_none_or(|common| common.assertions.contains(message)) =>
            {
                required.assertions.insert(message.into());
            }
            Some(Witness::Assertion(_)) | None => {}
        }

        let Some(experiment) = experiment else {
            // Another control may settle an experiment while its run goes on. That run may have left out crash states.
            if matches!(purpose, Purpose::Experiment { .. }) {
                required.checks.remove(catalogue::CRASH_STATES.name);
            }
            if self.examination.needs(Control::Alone) {
                required.crowd = common.map_or(0.0, |common| common.crowd).max(LEAST_CROWD);
            }
            return required;
        };

        // An experiment leaves things out on purpose.
        let stimulus = &experiment.case.plan.stimulus;
        let planned = |name: &str| {
            stimulus
                .schedule
                .iter()
                .filter(|fault| fault.spec.fault == name)
                .count()
        };
        for (name, count) in &mut required.faults {
            *count = (*count).min(planned(name) as u32);
        }
        if stimulus.load.preload.is_none() {
            required.checks.remove(catalogue::OLD_DATA.name);
        }
        if !stimulus.crash_states {
            required.checks.remove(catalogue::CRASH_STATES.name);
        }
        if experiment.question == Question::Control(Control::NoCrash) {
            required.faults.clear();
        }
        required
    }
}

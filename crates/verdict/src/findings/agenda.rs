//! The runs that follow up on a night's findings, in the order of their urgency.

use std::cmp::Reverse;
use std::time::Duration;

use crate::failures::{Identity, Known};
use crate::findings::control::Control;
use crate::findings::experiment::{Experiment, Question};
use crate::findings::finding::{Counts, Finding, State};
use crate::findings::night::Night;
use crate::findings::{played_at, words};
use records::plan::Stimulus;
use records::series::record::{Purpose, Reproducer};

/// Number of gone findings that a night repeats. They take turns.
const REGRESSIONS: usize = 3;
/// Number of known findings that a night audits. They take turns.
const AUDITED: usize = 3;
/// Most repeats that `--replay` does of a finding that has not reproduced.
const TRIES_WITHOUT_RATE: u32 = 10;
/// Time that a plan gains with each run that had no verdict. A shrunk plan may do too little work for one.
const EXTENSION: Duration = Duration::from_secs(2);

/// A run that follows up on an earlier one.
#[derive(Clone, Debug)]
pub struct FollowUp {
    /// Why it is done.
    pub purpose: Purpose,
    /// The same in words: `lost-write-3f2a again`.
    pub title: String,
    /// The database, as the campaign names it.
    pub system: String,
    /// What happens to it. The target and the contract are today's.
    pub stimulus: Stimulus,
    /// True if no other run may go on beside it.
    pub is_alone: bool,
    /// The failure that it looks for. `None` for a retry.
    pub sought: Option<Identity>,
    /// True if it needs no verdict, and so no workload after its sequences.
    pub ends_with_sequences: bool,
}

impl FollowUp {
    fn retry(retry: &Reproducer) -> FollowUp {
        FollowUp {
            purpose: Purpose::Retry(retry.plan.stimulus.seed),
            title: format!("seed {} again", retry.plan.stimulus.seed),
            system: retry.plan.target.system.clone(),
            stimulus: retry.plan.stimulus.clone(),
            sought: None,
            ends_with_sequences: false,
            is_alone: false,
        }
    }

    fn of(finding: &Finding, purpose: Purpose, title: String, stimulus: Stimulus) -> FollowUp {
        FollowUp {
            purpose,
            title,
            system: finding.system.clone(),
            stimulus,
            is_alone: false,
            sought: Some(finding.identity()),
            ends_with_sequences: false,
        }
    }
}

/// A night, and the runs that have begun but not ended.
#[derive(Clone, Copy)]
pub struct Agenda<'a> {
    /// The night.
    pub night: &'a Night,
    /// Purposes of the runs that go on.
    pub running: &'a [Purpose],
}

impl<'a> Agenda<'a> {
    /// Returns the runs that begin a night: those that were still waiting for a recovery, one repeat of each open finding,
    /// and then the other runs that lacked time.
    pub fn first(self) -> Vec<FollowUp> {
        let retries = self.night.retries.iter();
        let waiting = retries.clone().filter(|retry| retry.was_waiting);
        let others = retries.filter(|retry| !retry.was_waiting);

        let mut open = Vec::from_iter(self.repeatable().filter(|finding| {
            finding.state() == State::Open && finding.tonight == Counts::default()
        }));
        open.sort_by_key(|finding| (Reverse(nights_untested(finding)), finding.symptom().class));

        let repeats = open.into_iter().filter_map(|finding| self.repeat(finding));
        waiting
            .map(FollowUp::retry)
            .chain(repeats)
            .chain(others.map(FollowUp::retry))
            .filter(|run| self.running(&run.purpose) == 0)
            .collect()
    }

    /// Returns the repeats that decide whether an open finding is gone, or a gone one is back.
    pub fn repeats(self) -> Vec<FollowUp> {
        let runnable = self.repeatable().filter(|finding| finding.misfit.is_none());
        let (mut gone, mut open): (Vec<_>, Vec<_>) =
            runnable.partition(|finding| finding.before == Some(State::Gone));

        gone.sort_by_key(|finding| {
            (
                Reverse(nights_untested(finding)),
                finding.passes.saturating_sub(finding.tonight.passed),
            )
        });
        open.extend(gone.into_iter().take(REGRESSIONS));

        // A rare finding needs hundreds of repeats, and must not keep the others waiting.
        open.sort_by_key(|finding| finding.repeats_wanted());
        open.into_iter()
            .filter_map(|finding| self.repeat(finding))
            .collect()
    }

    /// Returns the next experiments on the `most` gravest findings that are not known.
    pub fn experiments(self, known: &Known, most: usize) -> Vec<FollowUp> {
        let mut findings = Vec::from_iter(self.examinable(known));
        findings.sort_by_key(|finding| {
            let examination = &finding.examination;
            (
                !examination.lacks_answer(),
                examination.has_controls(),
                finding.symptom().class,
            )
        });

        findings
            .into_iter()
            .take(most)
            .filter_map(|finding| self.experiment(finding))
            .collect()
    }

    /// Returns true if the gravest finding that can be examined still waits for its first control, or for its cause.
    pub fn lacks_first_answer(self, known: &Known) -> bool {
        let gravest = self
            .examinable(known)
            .min_by_key(|finding| finding.symptom().class);
        gravest.is_some_and(|finding| finding.examination.lacks_answer())
    }

    /// Returns the few experiments that findings with a proven file still need to say what that file lacks.
    pub fn last_steps_of_causes(self, known: &Known) -> Vec<FollowUp> {
        self.examinable(known)
            .filter(|finding| finding.has_cause() && finding.examination.lacks_answer())
            .filter_map(|finding| self.experiment(finding))
            .collect()
    }

    /// Returns the next audits of the known findings whose turn it is.
    pub fn audits_of_known(self, known: &Known) -> Vec<FollowUp> {
        let all = self.night.findings.iter();
        let mut findings = Vec::from_iter(all.filter(|finding| {
            let has_audits =
                finding.audits.runs > 0 || self.night.next_audit(finding, known, 0).is_some();
            finding.is_seen()
                && !finding.fails(known)
                && self.night.graver_of(finding).is_none()
                && has_audits
        }));
        findings.sort_by_key(|finding| Reverse(finding.audits.nights_without));

        let chosen = findings.into_iter().take(AUDITED);
        chosen
            .filter_map(|finding| self.audit(finding, known))
            .collect()
    }

    /// Returns the next audits of the other sightings of findings whose examination has ended with a culprit file.
    pub fn audits_of_examined(self, known: &Known) -> Vec<FollowUp> {
        let all = self.night.findings.iter();
        let examined = all
            .filter(|finding| finding.fails(known) && finding.examination.experiments().is_empty());

        examined
            .filter_map(|finding| self.audit(finding, known))
            .collect()
    }

    fn audit(self, finding: &Finding, known: &Known) -> Option<FollowUp> {
        let is_own = |purpose: &&Purpose| matches!(purpose, Purpose::Audit { finding: id, .. } if *id == finding.id);
        let running = self.running.iter().filter(is_own).count() as u32;
        let (without, stimulus) = self.night.next_audit(finding, known, running)?;

        let title = format!("{}, experiment {}", finding.id, words::without(&without));
        let purpose = Purpose::Audit {
            finding: finding.id.clone(),
            without,
        };
        Some(FollowUp::of(
            finding,
            purpose,
            title,
            extended(stimulus, finding, 0),
        ))
    }

    /// Returns the findings that have appeared on their own.
    fn repeatable(self) -> impl Iterator<Item = &'a Finding> {
        let all = self.night.findings.iter();
        all.filter(move |finding| self.night.graver_of(finding).is_none())
    }

    /// Returns the findings that have a card, open experiments, and no entry.
    fn examinable(self, known: &Known) -> impl Iterator<Item = &'a Finding> {
        self.night.findings.iter().filter(move |finding| {
            can_be_examined(finding)
                && finding.entry(known).is_none()
                && self.night.host_of(finding, known).is_none()
        })
    }

    /// Returns the next repeat of a finding that the user asks about. One without a rate gets more tries than in a night.
    pub fn verification(self, finding: &Finding) -> Option<FollowUp> {
        if finding.is_seen() || finding.passes_missing().is_some() {
            return self.repeat(finding);
        }

        let tries = finding.tonight.passed + finding.tonight.inconclusive;
        self.repeat_if_wanted(finding, TRIES_WITHOUT_RATE.saturating_sub(tries))
    }

    fn repeat(self, finding: &Finding) -> Option<FollowUp> {
        self.repeat_if_wanted(finding, finding.repeats_wanted())
    }

    /// Returns `None` if enough repeats have begun.
    fn repeat_if_wanted(self, finding: &Finding, wanted: u32) -> Option<FollowUp> {
        let purpose = Purpose::Repeat(finding.id.clone());

        // One failure is enough, so further repeats wait until some have passed.
        if self.running(&purpose) >= wanted.min(1 + finding.tonight.passed) {
            return None;
        }

        let stimulus = finding.examination.repeated()?.plan.stimulus.clone();
        let stimulus = extended(stimulus, finding, finding.tonight.inconclusive);
        Some(FollowUp::of(
            finding,
            purpose,
            format!("{} again", finding.id),
            stimulus,
        ))
    }

    /// Returns the next run of a finding's examination. `None` if enough have begun.
    pub fn experiment(self, finding: &Finding) -> Option<FollowUp> {
        let experiments = finding.examination.experiments();
        let purpose = |experiment: &Experiment| Purpose::Experiment {
            finding: finding.id.clone(),
            number: experiment.number,
        };
        let is_alone =
            |experiment: &Experiment| experiment.question == Question::Control(Control::Alone);

        // To empty the machine costs most, so that control comes last.
        let next = experiments
            .iter()
            .filter(|experiment| !is_alone(experiment) || experiments.len() == 1)
            .find(|experiment| {
                self.running(&purpose(experiment)) < finding.examination.runs_at_once(experiment)
            })?;

        let title = format!("{}, experiment {}", finding.id, words::condition(next));

        // Only a run that shall show an absence needs a verdict.
        let mut stimulus = next.case.plan.stimulus.clone();
        if next.question.needs_verdicts() {
            stimulus = extended(stimulus, finding, next.inconclusive);
        }

        Some(FollowUp {
            is_alone: is_alone(next),
            ends_with_sequences: matches!(next.question, Question::Reduce(_))
                && stimulus.plays_sequences()
                && played_at(finding.example()).is_some_and(|played| played.was_playing),
            ..FollowUp::of(finding, purpose(next), title, stimulus)
        })
    }

    fn running(self, purpose: &Purpose) -> u32 {
        self.running
            .iter()
            .filter(|running| *running == purpose)
            .count() as u32
    }
}

/// Returns true if a finding has open experiments that tonight's build can answer.
fn can_be_examined(finding: &Finding) -> bool {
    // On a fixed build every control would pass, and no reduction would fail. A confirmation that fails shows the bug.
    let is_there = finding.is_seen() || finding.is_unchanged;
    let mut open = finding.examination.experiments().iter();

    finding.misfit.is_none()
        && open.any(|experiment| is_there || matches!(experiment.question, Question::Confirm(_)))
}

fn nights_untested(finding: &Finding) -> usize {
    let nights = finding.nights.iter().rev();
    nights
        .take_while(|counts| **counts == Counts::default())
        .count()
}

/// Returns a stimulus that is longer for each run that had no verdict, tonight or earlier.
fn extended(mut stimulus: Stimulus, finding: &Finding, inconclusive: u32) -> Stimulus {
    stimulus.time += EXTENSION * inconclusive.max(finding.extensions);
    stimulus
}

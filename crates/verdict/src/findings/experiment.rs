//! An experiment runs one plan until it answers one question.

use serde::{Deserialize, Serialize};

use crate::failures::Failure;
use crate::findings::control::Control;
use crate::findings::inquiry::Trial;
use crate::findings::rate::Rate;
use crate::findings::reduction::{self, Reduction};
use records::plan::Plan;
use records::series::exercise::{Doubt, Exercise};
use records::series::record::Record;

/// Rates are measured in rounds of this many runs. A failing run may end sooner than a valid one, so a part of a
/// round would be biased.
pub const ROUND: u32 = 5;
/// First tries of an original. Some runs of a bug repeat far better than others, so each gets a quick look.
const FIRST_TRIES: u32 = 2;
/// Most runs that measure a rate. They miss a failure of one in ten with a chance of 4 %.
pub const MOST_TRIES: u32 = 30;
/// Number of failures that are no longer taken for luck.
pub const CONVINCING: u32 = 2;
/// A reduction gets as many runs as would give this many failures at the rate so far.
const EXPECTED_FAILURES: f64 = 3.4;
/// Fewest and most valid runs of a control.
const CONTROL_TRIES: [u32; 2] = [4, 20];
/// A control aims below the chance that a claim needs, because a finding has several controls.
const CONTROL_CHANCE: f64 = 0.01;
/// Number of runs without a verdict after which an experiment or a night's repeats give up.
pub const MOST_INCONCLUSIVE: u32 = 8;

/// A plan, and how often it has shown a finding.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Case {
    /// The plan, with its faults as a schedule.
    pub plan: Plan,
    /// Its failures. The run that first showed the finding does not count.
    pub rate: Rate,
    /// The latest of them.
    pub failure: Option<Failure>,
    /// Directory of that run.
    pub run: Option<String>,
    /// The exercise that all of its failing runs have in common. `None` if it has not failed, or if those runs have no exercise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exercise: Option<Exercise>,
}

impl From<Plan> for Case {
    fn from(plan: Plan) -> Case {
        Case {
            plan,
            rate: Rate::default(),
            failure: None,
            run: None,
            exercise: None,
        }
    }
}

/// What one run says about a finding.
#[derive(Clone, Debug)]
pub enum Answer<'a> {
    /// It had this failure.
    Failed(&'a Failure, &'a Record),
    /// It could have shown the failure, and did not.
    Passed,
    /// It may have missed the failure.
    Inconclusive(Doubt),
}

impl Case {
    /// Returns the case that measures its rate. Repairs that came only after the failure are left to the sequence's end.
    pub(super) fn to_measure(&self) -> Case {
        let played = self.failure.as_ref().and_then(reduction::played_at);
        let stimulus = reduction::with_steps(&self.plan.stimulus, |sequence| {
            let played = played.filter(|played| played.steps == *sequence)?;
            Some(sequence.without_last_repairs(played.later_steps))
        });
        if stimulus == self.plan.stimulus {
            return self.plan.clone().into();
        }

        // Ordeal still makes those repairs, so the runs so far count.
        Case {
            plan: self.plan.with(stimulus),
            ..self.clone()
        }
    }

    /// Counts a run.
    pub fn count(&mut self, answer: &Answer<'_>) {
        self.rate.count(matches!(answer, Answer::Failed(..)));
        let Answer::Failed(failure, record) = answer else {
            return;
        };

        self.failure = Some((*failure).clone().abridged());
        self.run.clone_from(&record.run);
        match (&mut self.exercise, &record.exercise) {
            (Some(common), Some(exercise)) => common.keep_common(exercise),
            (common @ None, exercise) => common.clone_from(exercise),
            (Some(_), None) => {}
        }
    }
}

/// The question of an experiment.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Question {
    /// Does the original at this position fail again?
    Confirm(usize),
    /// Does the smaller plan still fail?
    Reduce(Reduction),
    /// How often does the smallest plan fail? Among many reductions, some were accepted by luck.
    Measure,
    /// Does it fail more often with its fault three times?
    Triple,
    /// Does it fail under this control?
    Control(Control),
    /// A question about its cause.
    Cause(Trial),
}

impl Question {
    /// Returns true if it asks whether a failure is absent. Only a run with a verdict can show that.
    pub(super) fn needs_verdicts(&self) -> bool {
        matches!(self, Question::Control(_) | Question::Cause(_))
    }
}

/// Runs of one plan.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Experiment {
    /// Number within its finding. Records name it, so that a late result goes to no later experiment.
    pub number: u32,
    /// Its question.
    pub question: Question,
    /// Its plan and its results.
    pub case: Case,
    /// The rate to compare with.
    pub baseline: Rate,
    /// Number of a control's runs that had no verdict.
    pub inconclusive: u32,
    /// Fewest valid runs of a control, if it shall show more than that the failure is rarer.
    #[serde(default)]
    pub least_tries: u32,
}

impl Experiment {
    /// Counts a run.
    pub fn count(&mut self, answer: &Answer<'_>) {
        if self.question.needs_verdicts() && matches!(answer, Answer::Inconclusive(_)) {
            self.inconclusive += 1;
        } else {
            self.case.count(answer);
        }
    }

    /// Returns true if its runs also count for another question about a plan.
    pub(super) fn counts_for(&self, question: &Question, plan: &Plan) -> bool {
        // An original keeps its own count, a trace is more than a count, and no plan says that it ran alone.
        let alone = Question::Control(Control::Alone);
        let is_apart = matches!(
            question,
            Question::Confirm(_) | Question::Cause(Trial::Inspect)
        ) || *question == alone
            || self.question == alone;
        let has_evidence = self.question.needs_verdicts()
            || !question.needs_verdicts()
            || self.case.rate.failed > 0;

        self.case.plan == *plan && has_evidence && !is_apart
    }

    /// Returns how many more runs are worth doing at the same time. It is 0 once the question is answered.
    pub fn wanted(&self) -> u32 {
        let Rate { failed, tries } = self.case.rate;
        let share = self.baseline.share().max(1.0 / f64::from(MOST_TRIES));
        let tries_for = |failures: f64| (failures / share).round() as u32;

        match self.question {
            Question::Confirm(_) if self.baseline.tries == 0 => FIRST_TRIES.saturating_sub(tries),
            Question::Confirm(_) => (self.baseline.tries + 1)
                .next_multiple_of(ROUND)
                .saturating_sub(tries),
            Question::Measure | Question::Triple if is_measured(self.case.rate) => 0,
            Question::Measure | Question::Triple => ROUND - tries % ROUND,
            Question::Reduce(_) => {
                let missing = CONVINCING.saturating_sub(failed);
                let left = tries_for(EXPECTED_FAILURES).saturating_sub(tries);
                if left < missing {
                    0
                } else if self.case.plan.stimulus.plays_sequences() {
                    // Other reductions wait for the machine, and this many passes would already answer the question.
                    (left - missing + 1).min(tries_for(missing.into()))
                } else {
                    left.min(tries_for(missing.into()))
                }
            }
            Question::Cause(trial) => {
                trial.wanted(self.case.rate, self.baseline, self.inconclusive)
            }
            Question::Control(_) if failed > 0 || self.inconclusive >= MOST_INCONCLUSIVE => 0,
            Question::Control(_) => {
                let [fewest, most] = CONTROL_TRIES;
                let enough =
                    (fewest..most).find(|passes| self.baseline.chance_of(*passes) < CONTROL_CHANCE);

                // One failure answers the question, so further runs wait until some have passed.
                let left = enough
                    .unwrap_or(most)
                    .max(self.least_tries)
                    .saturating_sub(tries);

                // The cause waits for this one, so the others must not take its place on the machine.
                if self.question == Question::Control(Control::KilledProcess) {
                    left.min(tries_for(3.0) + tries)
                } else {
                    left.min(tries_for(1.0) + tries)
                }
            }
        }
    }
}

/// Returns true if a rate rests on enough whole rounds.
pub fn is_measured(rate: Rate) -> bool {
    let is_enough = rate.failed >= ROUND - 1
        || rate.tries >= MOST_TRIES
        || rate.tries >= 2 * ROUND && rate.failed > CONVINCING;
    is_enough && rate.tries.is_multiple_of(ROUND)
}

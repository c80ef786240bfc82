//! The examination of a finding: guess a small run or shrink a large one, then find what it needs and its cause.
//!
//! This is a state machine without I/O. It names the experiments that it wants, and moves on with their results. So it
//! can stop after any run, and resume in another night.
//!
//! Each of up to eight guesses runs twice. While a run shrinks, its faults hit the same roles, such as the leader, or
//! else the same nodes. A smaller run counts if it shows the symptom twice. The rarer the failure is, the more often
//! each one runs.
//!
//! One damaged file gives many errors. If a crash names a file that a power loss has damaged, `shrink` counts each such
//! crash over that file, and says so. It keeps them apart if `--known` lists any crash. So does a campaign.
//!
//! 1. **Try the suspect.** Ordeal runs the suspected fault alone, on the fewest nodes. Without a suspect it tries up to
//!    three faults, those with a link first. If that fault discarded unsynced writes, it also tries a plain power loss
//!    of all nodes, once and in a loop, and for a crash also right before a sync of that file. For a hang-up or a late
//!    request, it first tries a lost reply, which needs no luck. If one of these fails reliably with the same symptom,
//!    step 2 is skipped.
//! 2. **Otherwise shrink.** Of a long run, Ordeal first replays only the last faults before the failure, on a fresh
//!    cluster. If those pass, it replays the whole run. It then takes away faults, time and nodes. The rarer the failure
//!    is, the longer this takes. Of three or four faults, it first tries each pair. Of sequences, it drops whole
//!    sequences first, and then single steps. These reductions run side by side, and the first that fails twice wins.
//!    Their plans spell out the repairs at a sequence's end, and the result keeps those that came before the failure.
//! 3. **Find what the failure needs, and its cause.** Each experiment changes one thing. `shrink` prints `the cause:`
//!    as soon as it is proven, and Ctrl-C then keeps it.
//! 4. **Drop the details:** randomly picked settings, drivers, keys and clients.
//!
//! A campaign examines the most severe finding first. Examinations get a third of its budget, and two thirds while that
//! finding waits for its first need or its cause. Once a file is proven, the rest of that cause may take more. A late
//! finding may be unexamined at the end of its first night.
//!
//! Step 3 has these experiments:
//!
//! | experiment | it asks whether the failure also comes |
//! |---|---|
//! | `killed-process`: the same crashes, but no unsynced write is lost | without a power loss |
//! | `no-faults` | without a fault |
//! | `no-old-data` | without old data |
//! | `three-nodes`, in place of one | with three nodes |
//! | `no-crash`: a pause in place of each crash | without a crash |
//! | `ext4`: `--disk-model ext4` | under ext4's disk model |
//! | `alone`: no other run on the machine | on an idle machine |
//!
//! An experiment is skipped if an earlier one answers it. `ext4` is skipped once `killed-process` or `no-crash` has
//! failed, `no-crash` once `killed-process` has passed, and all three once `no-faults` has failed. A failure that
//! comes during a sequence gets no `no-faults`, because the reductions have tried that sequence without each fault.
//!
//! An experiment that fails clears its suspects, which then leave the card and the report. "Failed in … tries, but in 0
//! of … tries" rests on Fisher's exact test. Later nights add the experiments for "Needs", if the plan fails in at
//! least half of its runs. A need is that of the smallest run: the same bug may have other ways.

use std::cmp::Reverse;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::failures::Failure;
use crate::findings::control::{Claim, Control};
use crate::findings::experiment::{
    self, Answer, CONVINCING, Case, Experiment, MOST_TRIES, Question, ROUND,
};
use crate::findings::guesses;
use crate::findings::inquiry::Inquiry;
use crate::findings::originals;
use crate::findings::rate::Rate;
use crate::findings::reduction::{self, Reduction};
use records::migrate::{NUMBERS_OF_LATE_FAILURES, NUMBERS_OF_SEQUENCES};
use records::plan::{Plan, Stimulus};
use records::series::record::{Freedom, Reproducer};
use stdx::clock::whole_seconds;

/// Most original plans that take turns until one fails again. A failed run gives up to three.
const MOST_ORIGINALS: usize = 12;
/// Most experiments that keep their counts after their answer.
const MOST_CLOSED: usize = 32;
/// Seconds of unusual overhead until the controls no longer wait for the shrinking. A smaller
/// plan makes the controls cheaper, but not a start or the wait for a failed recovery.
const CONTROLS_AFTER_S: f64 = 50.0;
/// Number of reductions that a slow database gets before its controls, unless one succeeds.
const FIRST_REDUCTIONS: usize = 3;
/// Seconds beyond its plan that any run may take.
const USUAL_OVERHEAD_S: f64 = 10.0;
/// Time that a control, too, waits for its cluster after the main phase.
const USUAL_RECOVERY: Duration = Duration::from_millis(50);
/// Most tries of a control that shall show a need. A rarer failure keeps the weaker claim.
const MOST_TRIES_FOR_NEED: u32 = 60;
/// A plan that fails this often is convenient to debug with, even if its measurement was lucky.
const CONVENIENT: f64 = 0.8;
/// From this rate on, a few more tries of each control cost less than runs of three times the length.
const ENOUGH_FOR_CONTROLS: f64 = 0.5;

/// Most reductions of sequences that are open at once.
const SIDE_BY_SIDE: usize = 8;

/// The result of the same reduction on a larger plan. The most promising result comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Prospect {
    Failed,
    Untried,
    Passed,
}

/// The plan of a run that showed the finding, or a guess at a smaller one.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Original {
    case: Case,
    freedom: Freedom,
    #[serde(default)]
    is_guess: bool,
    /// True if that guess has failed before its tries began, such as a run that was small already.
    #[serde(default)]
    has_failed_before: bool,
}

impl Original {
    /// Returns true if it is worth further tries. A guess must have failed for that.
    fn is_candidate(&self) -> bool {
        !self.is_guess || self.has_failed_before || self.case.rate.failed > 0
    }
}

/// The state of an examination.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Examination {
    /// Plans that may reproduce the finding. Only the best one stays once it is confirmed.
    originals: Vec<Original>,
    /// The confirmed plan, and then ever smaller ones. Empty until it is confirmed.
    cases: Vec<Case>,
    /// The latest rate that was measured, and not just found sufficient.
    measured: Rate,
    /// True if that is the rate of the smallest plan.
    is_measured: bool,
    /// True if the single fault of a small plan was tripled, whatever came of it.
    has_tripled: bool,
    /// Reductions that gave the plans in `cases` since the last measurement.
    accepted: Vec<Reduction>,
    rejected: Vec<Reduction>,
    /// Results of the controls. `None` until they begin.
    claims: Option<Vec<Claim>>,
    /// True if the controls have got their further tries.
    #[serde(default)]
    has_extended: bool,
    /// The search for the cause. It begins after the control with a killed process.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) inquiry: Option<Inquiry>,
    /// Experiments that need more runs.
    open: Vec<Experiment>,
    /// Experiments that have their answer. Another question about the same plan goes on with their counts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    closed: Vec<Experiment>,
    /// Digest of the failure with which it began. `None` until a run with recorded faults is offered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    origin: Option<u32>,
    /// Number of its runs so far.
    #[serde(default)]
    tries: u32,
    experiments: u32,
    overhead_s: f64,
}

impl Examination {
    /// Takes a failed run as one more original, unless the finding is confirmed.
    pub fn offer(&mut self, reproducer: &Reproducer, failure: &Failure) {
        // A plan that was built from a command draws its faults again. Recorded faults are better.
        let lacks_faults = |plan: &Plan| !plan.stimulus.specs.is_empty();
        let is_given_up = self.open.is_empty() && self.cases.is_empty() && self.experiments > 0;
        if is_given_up || self.smallest().is_some_and(|case| lacks_faults(&case.plan)) {
            self.restart();
        }
        let guessed = self
            .originals
            .iter()
            .filter(|original| original.is_guess)
            .count();
        if !self.cases.is_empty() || self.originals.len() - guessed >= MOST_ORIGINALS {
            return;
        }

        if lacks_faults(&reproducer.plan) {
            return self.add_original(reproducer.plan.clone(), &reproducer.freedom, false);
        }
        let plans = originals::first_plans(reproducer, failure);

        self.origin
            .get_or_insert_with(|| digest(reproducer, failure));

        if plans[0].stimulus.time >= originals::LONG && reproducer.faults_began_ns.is_some() {
            self.experiments = self.experiments.max(NUMBERS_OF_LATE_FAILURES);
        }

        let guesses = guesses::all(&plans[0].stimulus, reproducer, failure);
        for guess in guesses.into_iter().filter(|_| guessed < guesses::MOST) {
            self.add_original(reproducer.plan.with(guess), &reproducer.freedom, true);
        }
        for plan in originals::last_faults(reproducer, failure)
            .into_iter()
            .chain(plans)
        {
            self.add_original(plan, &reproducer.freedom, false);
        }
        self.advance();
    }

    fn add_original(&mut self, plan: Plan, freedom: &Freedom, is_guess: bool) {
        let mut all = self.originals.iter_mut();
        if let Some(guess) = all.find(|other| other.is_guess && other.case.plan == plan) {
            guess.has_failed_before |= !is_guess;
            return;
        }

        self.originals.push(Original {
            case: plan.into(),
            freedom: freedom.clone(),
            is_guess,
            has_failed_before: false,
        });
    }

    /// Forgets all plans and results.
    pub fn restart(&mut self) {
        *self = Examination {
            experiments: self.experiments,
            ..Examination::default()
        };
    }

    /// Forgets all results, and begins again with the best plans so far. Counts of one build say nothing about another.
    pub fn forget_results(&mut self) {
        let mut originals = std::mem::take(&mut self.originals);
        for original in &mut originals {
            original.case = self
                .cases
                .first()
                .unwrap_or(&original.case)
                .plan
                .clone()
                .into();
            original.has_failed_before |= self.is_confirmed();
        }

        *self = Examination {
            originals,
            origin: self.origin,
            tries: self.tries,
            experiments: self.experiments,
            ..Examination::default()
        };
        self.advance();
    }

    /// Returns true if it began with the same failure as another one, and has come further.
    pub fn is_ahead_of(&self, other: &Examination) -> bool {
        self.origin.is_some() && self.origin == other.origin && self.tries > other.tries
    }

    /// Returns the number of its runs so far.
    pub fn tries(&self) -> u32 {
        self.tries
    }

    /// Returns true if a later examination of the same failure can go on from this one.
    pub fn has_origin(&self) -> bool {
        self.origin.is_some()
    }

    /// Returns the experiments that need more runs. There are none at the end.
    pub fn experiments(&self) -> &[Experiment] {
        &self.open
    }

    /// Returns how many runs of an open experiment are worth doing at the same time.
    pub fn runs_at_once(&self, experiment: &Experiment) -> u32 {
        let Question::Reduce(reduction) = &experiment.question else {
            return experiment.wanted();
        };

        // The first reduction that succeeds makes the runs of the others useless, so each gets only one look until then.
        let waits = match self.open.iter().find(|open| open.case.rate.failed > 0) {
            Some(favourite) => favourite.number != experiment.number,
            None => {
                self.open.len() > 1
                    && self.open.iter().any(|open| open.case.rate.tries == 0)
                    && self.prospect(reduction) == Prospect::Untried
            }
        };
        if waits {
            u32::from(experiment.case.rate.tries == 0)
        } else {
            experiment.wanted()
        }
    }

    /// Returns true if each way to drop a step of the smallest plan has made the failure rarer.
    pub fn needs_every_step(&self) -> bool {
        let Some((smallest, freedom)) = self.cases.last().zip(self.freedom()) else {
            return false;
        };

        let mut all = Reduction::all(&smallest.plan.stimulus, freedom);
        all.retain(Reduction::changes_steps);
        all.iter()
            .all(|reduction| self.rejected.contains(reduction))
    }

    /// Returns the open experiment with this number.
    pub fn experiment(&self, number: u32) -> Option<&Experiment> {
        self.open.iter().find(|open| open.number == number)
    }

    /// Returns true if this control has shown that the failure is much rarer under it.
    pub fn needs(&self, control: Control) -> bool {
        let mut claims = self.claims().iter();
        claims.any(|claim| claim.control == control && claim.shows_need())
    }

    /// Returns true if the failure has come under this control too.
    pub(super) fn fails_under(&self, control: Control) -> bool {
        let mut claims = self.claims().iter();
        claims.any(|claim| claim.control == control && claim.rate.failed > 0)
    }

    /// Returns the results of the controls.
    pub fn claims(&self) -> &[Claim] {
        self.claims.as_deref().unwrap_or_default()
    }

    /// Returns the search for the cause, once it has begun.
    pub fn inquiry(&self) -> Option<&Inquiry> {
        self.inquiry.as_ref()
    }

    /// Returns true if a plan has failed so often that it can be shrunk.
    pub fn is_confirmed(&self) -> bool {
        !self.cases.is_empty()
    }

    /// Returns true if its measured plan has no fault.
    pub(super) fn fails_without_faults(&self) -> bool {
        let measured = self.cases.first().map(|case| &case.plan.stimulus);
        measured.is_some_and(|stimulus| stimulus.schedule.is_empty() && stimulus.specs.is_empty())
    }

    /// Keeps the first culprit if the inquiry has just proven several, and returns an examination for each other one.
    ///
    /// Each goes on with a plan that spares the others' files, so that a fix of one can be seen.
    pub(super) fn part_by_culprit(&mut self) -> Vec<Examination> {
        let parts = self.inquiry.iter().flat_map(Inquiry::parts);
        let mut parts = Vec::from_iter(parts.map(|(inquiry, case)| self.narrowed(inquiry, case)));

        if !parts.is_empty() {
            *self = parts.remove(0);
        }
        parts
    }

    fn narrowed(&self, inquiry: Inquiry, case: Case) -> Examination {
        let mut narrow = self.clone();

        narrow
            .open
            .retain(|experiment| matches!(experiment.question, Question::Control(_)));
        for control in &mut narrow.open {
            let spared = &mut control.case.plan.stimulus.milder.spared;
            spared.clone_from(&case.plan.stimulus.milder.spared);
        }

        narrow.ask(Question::Measure, case.plan.clone().into(), self.measured);
        narrow.open.rotate_right(1);
        narrow.inquire(inquiry);

        narrow.cases = vec![case];
        narrow.accepted.clear();
        narrow.is_measured = false;
        narrow.close_answered();
        narrow
    }

    /// Returns true if the controls have ended, so that only details are left.
    pub fn has_controls(&self) -> bool {
        let is_control =
            |experiment: &Experiment| matches!(experiment.question, Question::Control(_));
        self.claims.is_some() && !self.open.iter().any(is_control)
    }

    /// Returns true if no control has a result yet, or the search for the cause goes on.
    pub(super) fn lacks_answer(&self) -> bool {
        let is_about_cause = |experiment: &Experiment| {
            matches!(
                experiment.question,
                Question::Cause(_) | Question::Control(Control::KilledProcess)
            )
        };
        self.claims().is_empty() || self.open.iter().any(is_about_cause)
    }

    /// Returns the original that failed most often. Until one has, that is the exact replay of the latest run.
    pub fn original(&self) -> Option<&Case> {
        Some(&self.originals[self.best_original()?].case)
    }

    /// Returns the smallest plan that is known to fail, or else the original.
    pub fn smallest(&self) -> Option<&Case> {
        self.cases.last().or(self.original())
    }

    /// Returns the plan that tests whether the failure is gone: the smallest one whose rate was measured. A reduction
    /// may have been accepted by luck. But reports list the steps of the smallest sequence, so a replay must play those.
    pub fn repeated(&self) -> Option<&Case> {
        self.cases
            .get(self.position_of_repeated())
            .or(self.original())
    }

    fn position_of_repeated(&self) -> usize {
        let mut cases = self.cases.iter();
        cases
            .rposition(|case| case.plan.stimulus.plays_sequences())
            .unwrap_or(0)
    }

    /// Returns what experiments may change in the smallest plan.
    pub fn freedom(&self) -> Option<&Freedom> {
        Some(&self.originals[self.best_original()?].freedom)
    }

    /// Returns the rate of the smallest plan. If nothing has failed again, it has the tries of all originals.
    pub fn reproduced(&self) -> Rate {
        match self.smallest() {
            Some(case) if case.rate.failed > 0 => case.rate,
            _ => Rate {
                failed: 0,
                tries: self.tries_of_originals(),
            },
        }
    }

    /// Returns the directories of the runs that are, or may become, the example of the smallest plan.
    pub fn runs(&self) -> impl Iterator<Item = &str> {
        let originals = self.originals.iter().map(|original| &original.case);
        let experiments = self.open.iter().chain(&self.closed);

        originals
            .chain(experiments.map(|experiment| &experiment.case))
            .chain(&self.cases)
            .filter_map(|case| case.run.as_deref())
            .chain(self.inquiry().into_iter().flat_map(Inquiry::runs))
    }

    /// Counts a repeat that failed after `passes` valid ones.
    pub fn count_repeats(&mut self, passes: u32, failure: &Answer<'_>) {
        let repeated = self.position_of_repeated();
        let original = self
            .best_original()
            .map(|best| &mut self.originals[best].case);

        if let Some(case) = self.cases.get_mut(repeated).or(original) {
            case.rate.tries += passes;
            case.count(failure);
        }
    }

    /// Counts a run of the experiment with this number.
    pub fn count(&mut self, number: u32, answer: &Answer<'_>, took_s: f64) {
        self.tries += 1;

        let Some(position) = self.open.iter().position(|open| open.number == number) else {
            // Failing runs end sooner, so a count without the late ones would be too high.
            if let Some(closed) = self
                .closed
                .iter_mut()
                .find(|closed| closed.number == number)
            {
                closed.count(answer);
            }
            return;
        };

        let experiment = &mut self.open[position];
        self.overhead_s +=
            (took_s - experiment.case.plan.stimulus.time.as_secs_f64() - USUAL_OVERHEAD_S).max(0.0);
        experiment.count(answer);
        if let Question::Confirm(original) = experiment.question
            && let Some(original) = self.originals.get_mut(original)
        {
            original.case.count(answer);
        }

        self.close_answered();
    }

    /// Moves on until each open experiment needs a run. Earlier runs may answer a new one at once.
    fn close_answered(&mut self) {
        while let Some(position) = self.open.iter().position(|open| self.is_answered(open)) {
            let experiment = self.open.remove(position);
            self.closed.push(experiment.clone());
            self.closed
                .drain(..self.closed.len().saturating_sub(MOST_CLOSED));

            self.conclude(experiment);
            self.advance();
        }

        // After the end, only the controls that have passed get further tries.
        if self.open.is_empty() {
            self.closed.retain(|closed| {
                matches!(closed.question, Question::Control(_)) && closed.case.rate.failed == 0
            });
        }
    }

    fn is_answered(&self, experiment: &Experiment) -> bool {
        // The runs of a tripled plan are long, and nobody needs its exact rate unless it is the better one.
        let rate = experiment.case.rate;
        let is_no_better = experiment.question == Question::Triple
            && rate.tries == ROUND
            && rate.share() <= experiment.baseline.share();

        experiment.wanted() == 0 || is_no_better
    }

    fn best_original(&self) -> Option<usize> {
        let share = |position: &usize| self.originals[*position].case.rate.share();
        (0..self.originals.len())
            .filter(|position| self.originals[*position].is_candidate())
            .max_by(|left, right| share(left).total_cmp(&share(right)))
    }

    /// Returns the position of the next guess, unless a plan fails reliably already.
    fn next_guess(&self) -> Option<usize> {
        let is_reliable = |original: &Original| original.case.rate.share() >= CONVENIENT;
        let is_untried = |original: &Original| original.is_guess && original.case.rate.tries == 0;

        let untried = self.originals.iter().position(is_untried);
        untried.filter(|_| !self.originals.iter().any(is_reliable))
    }

    /// Wrong guesses do not count, so that a rare failure keeps all its tries.
    fn tries_of_originals(&self) -> u32 {
        self.originals
            .iter()
            .filter(|original| original.is_candidate())
            .map(|original| original.case.rate.tries)
            .sum()
    }

    /// Takes the answer of an experiment.
    fn conclude(&mut self, experiment: Experiment) {
        let Experiment {
            question,
            case,
            baseline,
            ..
        } = experiment;

        match question {
            Question::Confirm(_) => self.confirm(),
            Question::Reduce(reduction) if case.rate.failed >= CONVINCING => {
                if reduction.selects_faults() {
                    self.rejected.retain(|rejected| {
                        !matches!(rejected, Reduction::DropFaults(_) | Reduction::IdleTime)
                    });
                }
                // The controls about faults are obsolete if the failure needs none.
                if case.plan.stimulus.schedule.is_empty()
                    && let Some(claims) = &mut self.claims
                {
                    self.inquiry = None;
                    claims
                        .retain(|claim| claim.rate.failed > 0 || !claim.control.is_about_faults());
                }
                // The other reductions began with the larger plan. Their counts only say what to try next.
                let is_reduction =
                    |open: &mut Experiment| matches!(open.question, Question::Reduce(_));
                self.closed.extend(self.open.extract_if(.., is_reduction));

                self.accepted.push(reduction);
                self.cases.push(case);
                self.is_measured = false;
            }
            Question::Reduce(reduction) => self.rejected.push(reduction),
            Question::Measure => self.verify(case),
            Question::Triple if case.rate.share() > baseline.share() => self.settle_on(case),
            Question::Triple => {}
            Question::Control(control) => {
                let claim = Claim {
                    control,
                    rate: case.rate,
                    baseline,
                };
                if control == Control::NoFaults && claim.shows_need() {
                    self.rejected.push(Reduction::NoFaults);
                }

                // A longer control that had to give up says less than the first one.
                if claim.rate.failed == 0 && !claim.is_conclusive() && self.needs(control) {
                    return;
                }
                self.open.retain(
                    |open| !matches!(open.question, Question::Control(other) if claim.settles(other)),
                );
                if self.inquiry.is_none()
                    && let Some(inquiry) = self
                        .smallest()
                        .and_then(|case| Inquiry::after(&claim, case))
                {
                    self.inquire(inquiry);
                }

                let claims = self.claims.get_or_insert_default();
                claims.retain(|earlier| earlier.control != control);
                claims.push(claim);
                claims.sort_by_key(|claim| claim.control);
            }
            Question::Cause(_) => {
                if let Some(mut inquiry) = self.inquiry.take() {
                    inquiry.conclude(&case);
                    self.inquire(inquiry);
                }
            }
        }
    }

    /// Opens the next trial of the inquiry. The cause says more than the remaining controls, so it comes first.
    fn inquire(&mut self, inquiry: Inquiry) {
        if let Some((trial, plan, baseline)) = inquiry.trial() {
            self.ask(Question::Cause(trial), plan.into(), baseline);
            self.open.rotate_right(1);
        }
        self.inquiry = Some(inquiry);
    }

    /// Chooses the original to shrink, if one has failed often enough.
    fn confirm(&mut self) {
        let is_last_chance = self.tries_of_originals() >= MOST_TRIES;
        if !is_last_chance && self.next_guess().is_some() {
            return;
        }

        let Some(best) = self
            .best_original()
            .map(|best| self.originals[best].clone())
        else {
            return;
        };

        let Rate { failed, tries } = best.case.rate;
        let is_sure = failed == tries && best.case.plan.stimulus.plays_sequences();
        if failed >= CONVINCING && (tries >= ROUND || is_sure) || failed > 0 && is_last_chance {
            self.settle_on(best.case.clone());
            self.is_measured = experiment::is_measured(best.case.rate)
                && best.case.to_measure().plan == best.case.plan;
            self.originals = vec![best];
        }
    }

    /// Keeps a measured plan, or takes back the last reduction if that has made the failure too rare.
    fn verify(&mut self, mut case: Case) {
        let before = self.measured.share();

        // A step that makes the failure reliable explains more than three copies of the other steps.
        let least = if self.can_triple(&case.plan) && !case.plan.stimulus.plays_sequences() {
            before / 4.0
        } else {
            before * 2.0 / 3.0
        };

        // The first two failures may have been luck, and each reduction has then had too few tries.
        if case.rate.share() < least
            && self.measured.tries < ROUND
            && case.plan.stimulus.plays_sequences()
        {
            self.rejected.clear();
            if !std::mem::take(&mut self.accepted).is_empty() {
                self.cases.truncate(1);
                return self.ask(Question::Measure, self.cases[0].clone(), self.measured);
            }
        }

        if self.accepted.is_empty() || case.rate.share() >= least {
            // The confirmation ran the same plan, and its failures stay true.
            if let Some(confirmed) = self.cases.pop().filter(|_| case.rate.failed == 0) {
                let tries = confirmed.rate.tries + case.rate.tries;
                case = Case {
                    rate: Rate {
                        tries,
                        ..confirmed.rate
                    },
                    ..confirmed
                };
            }
            return self.settle_on(case);
        }

        self.cases.pop();
        self.rejected.extend(self.accepted.pop());
        self.is_measured = self.accepted.is_empty() && experiment::is_measured(self.measured);
    }

    /// Makes a measured plan the one from which further reductions start.
    fn settle_on(&mut self, case: Case) {
        self.measured = case.rate;
        self.is_measured = true;
        self.cases = vec![case];
        self.accepted.clear();
    }

    /// Returns true if the controls wait for no further reduction, because a guess was right or the runs are slow.
    fn is_due_for_controls(&self) -> bool {
        if self.originals.iter().any(|original| original.is_guess) {
            return true;
        }

        let original = self.original().map(|case| &case.plan);
        let has_shrunk = self.cases.last().map(|case| &case.plan) != original;

        self.overhead_s >= CONTROLS_AFTER_S
            && (has_shrunk || self.rejected.len() >= FIRST_REDUCTIONS)
    }

    /// Returns the rate below which a single fault is tripled.
    fn wanted_share(&self) -> f64 {
        let has_guessed = self.originals.iter().any(|original| original.is_guess);

        if has_guessed && self.claims.is_none() {
            ENOUGH_FOR_CONTROLS
        } else {
            CONVENIENT
        }
    }

    fn can_triple(&self, plan: &Plan) -> bool {
        !self.has_tripled && plan.stimulus.schedule.len() == 1
    }

    /// Opens the next experiments, unless some still need runs.
    fn advance(&mut self) {
        if !self.open.is_empty() {
            return;
        }
        let Some((smallest, freedom)) = self.cases.last().cloned().zip(self.freedom().cloned())
        else {
            return self.ask_to_confirm();
        };

        let reductions = self.next_reductions(&smallest.plan.stimulus, &freedom);
        let is_rare = self.is_measured && self.measured.share() < self.wanted_share();
        let tripled =
            reduction::tripled(&smallest.plan.stimulus).filter(|_| is_rare && !self.has_tripled);
        let case_of = |stimulus| Case::from(smallest.plan.with(stimulus));

        if let Some(stimulus) = tripled {
            self.has_tripled = true;
            self.ask(Question::Triple, case_of(stimulus), self.measured);
        } else if !reductions.is_empty() {
            for (reduction, stimulus) in reductions {
                self.ask(
                    Question::Reduce(reduction),
                    case_of(stimulus),
                    self.measured,
                );
            }
        } else if !self.is_measured {
            self.ask(Question::Measure, smallest.to_measure(), self.measured);
        } else if self.claims.is_none() && smallest.failure.is_some() {
            self.claims = Some(Vec::new());
            for control in Control::ALL {
                self.ask_control(control, 0);
            }
        }
    }

    /// Gives the controls that have passed enough tries to show a need, once the rest is done.
    pub fn extend_controls(&mut self) {
        let tries = self.measured.passes_for_need();
        if !self.open.is_empty() || self.has_extended || tries > MOST_TRIES_FOR_NEED {
            return;
        }

        // To empty the machine so often would cost the night too much.
        for claim in self.claims().to_vec() {
            if claim.shows_need() && !claim.is_conclusive() && claim.control != Control::Alone {
                self.has_extended = true;
                self.ask_control(claim.control, tries);
            }
        }
        self.close_answered();
    }

    /// Opens a control of the smallest plan, if it applies.
    fn ask_control(&mut self, control: Control, least_tries: u32) -> Option<()> {
        if control == Control::NoFaults && self.fails_without_workload() {
            return None;
        }

        let smallest = self.cases.last()?;
        let circumstances = &smallest.failure.as_ref()?.circumstances;
        let mut stimulus = control.stimulus(&smallest.plan, circumstances, self.freedom()?)?;

        // A slow restart may have been all that a fault did for the failure, so the control lasts as long.
        if control != Control::Alone {
            let overtime = smallest.exercise.as_ref().map(|failed| failed.overtime);
            stimulus.time +=
                whole_seconds(overtime.unwrap_or_default().saturating_sub(USUAL_RECOVERY));
        }

        let case = Case::from(smallest.plan.with(stimulus));
        self.ask(Question::Control(control), case, self.measured);
        self.open.last_mut()?.least_tries = least_tries;
        Some(())
    }

    /// Gives the next round to the most promising original.
    fn ask_to_confirm(&mut self) {
        if self.tries_of_originals() >= MOST_TRIES {
            return;
        }

        if let Some(position) = self.next_guess() {
            let case = self.originals[position].case.clone();
            return self.ask(Question::Confirm(position), case, Rate::default());
        }

        let all = self.originals.iter().enumerate();
        let candidates = all.filter(|(_, original)| original.is_candidate());
        let cases = candidates.map(|(position, original)| (position, &original.case));
        let next = cases.min_by_key(|(_, case)| {
            // This is the rule of succession. Among equals, no faults leave least to shrink, only roles allow all controls,
            // a short plan answers soon, and many crashes give many chances.
            let tries_per_failure = 1000 * (case.rate.tries + 2) / (case.rate.failed + 1);
            let crashes = case
                .plan
                .stimulus
                .schedule
                .iter()
                .filter(|fault| fault.spec.facts().ends_nodes)
                .count();
            (
                tries_per_failure,
                case.rate.failed == 0,
                !case.plan.stimulus.schedule.is_empty(),
                !reduction::is_by_roles(&case.plan.stimulus),
                Some(case.plan.stimulus.time).filter(|time| *time >= originals::LONG),
                Reverse(crashes),
            )
        });
        if let Some((position, case)) = next {
            let rate = case.rate;
            self.ask(Question::Confirm(position), case.clone(), rate);
        }
    }

    /// Returns the reductions to try next, with their plans. Only sequences get several, because their runs mostly wait.
    fn next_reductions(
        &self,
        stimulus: &Stimulus,
        freedom: &Freedom,
    ) -> Vec<(Reduction, Stimulus)> {
        let mut all = Reduction::all(stimulus, freedom);
        all.retain(|reduction| {
            !(self.rejected.contains(reduction) || self.has_tripled && reduction.selects_faults())
        });
        let with_plan = |reduction: Reduction| {
            let smaller = reduction.apply(stimulus, freedom)?;
            Some((reduction, smaller))
        };

        if !stimulus.plays_sequences() {
            // The controls say more than the last reductions, so a short budget goes to them first.
            let first = all.into_iter().find_map(with_plan);
            return Vec::from_iter(first.filter(|(reduction, _)| {
                self.claims.is_some() || !reduction.is_detail() && !self.is_due_for_controls()
            }));
        }

        // A control asks that question, if it applies.
        all.retain(|reduction| {
            *reduction != Reduction::NoFaults
                || self.claims.is_some() && !self.fails_without_workload()
        });
        all.sort_by_cached_key(|reduction| self.prospect(reduction));

        let mut next = Vec::from_iter(all.into_iter().filter_map(with_plan).take(SIDE_BY_SIDE));
        let best = next.first().map(|(reduction, _)| self.prospect(reduction));
        next.retain(|(reduction, _)| Some(self.prospect(reduction)) == best);

        // Steps that were idle one by one are mostly idle together too.
        if best == Some(Prospect::Failed) {
            let each = next.iter().map(|(reduction, _)| reduction.clone());
            let together = each.reduce(|both, further| both.and(&further).unwrap_or(both));

            next.truncate(1);
            if let Some(untried) = together.filter(|together| !self.rejected.contains(together)) {
                next = Vec::from_iter(with_plan(untried));
            }
        }
        next
    }

    /// Returns true if the smallest plan fails during a sequence. A run without faults has a workload in place of the steps,
    /// so it would be another test.
    fn fails_without_workload(&self) -> bool {
        let failure = self.smallest().and_then(|case| case.failure.as_ref());
        failure
            .and_then(reduction::played_at)
            .is_some_and(|played| played.was_playing)
    }

    /// A step that was needed in a longer sequence is probably still needed, and an idle step is probably still idle.
    fn prospect(&self, reduction: &Reduction) -> Prospect {
        let mut rejected = self.rejected.iter();
        if rejected.any(|earlier| reduction.repeats_change_of(earlier)) {
            return Prospect::Passed;
        }

        let latest = self.closed.iter().rfind(|closed| {
            closed.case.rate.tries > 0
                && matches!(&closed.question, Question::Reduce(earlier) if reduction.repeats_change_of(earlier))
        });
        match latest {
            Some(latest) if latest.case.rate.failed > 0 => Prospect::Failed,
            Some(_) => Prospect::Passed,
            None => Prospect::Untried,
        }
    }

    fn ask(&mut self, question: Question, case: Case, baseline: Rate) {
        // It keeps its number, so the runs that still go on count for it too.
        let mut closed = self.closed.iter();
        if let Some(position) = closed.rposition(|closed| closed.counts_for(&question, &case.plan))
        {
            let earlier = self.closed.remove(position);
            return self.open.push(Experiment {
                question,
                baseline,
                ..earlier
            });
        }

        if case.plan.stimulus.plays_sequences() {
            self.experiments = self.experiments.max(NUMBERS_OF_SEQUENCES);
        }
        self.experiments += 1;
        self.open.push(Experiment {
            number: self.experiments,
            question,
            case,
            baseline,
            inconclusive: 0,
            least_tries: 0,
        });
    }
}

/// Returns a number that tells this failure from those of other runs.
fn digest(reproducer: &Reproducer, failure: &Failure) -> u32 {
    let facts = serde_json::json!([
        reproducer.plan.stimulus.seed,
        reproducer.faults_began_ns,
        failure.symptom,
        failure.began_ns,
        failure.certain_ns,
    ]);
    crc32c::crc32c(facts.to_string().as_bytes())
}

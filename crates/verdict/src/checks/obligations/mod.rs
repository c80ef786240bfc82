//! Makes the verdict. A run is valid only if it has no failure, and has met every obligation of its plan.
//!
//! The submodules answer the obligations from the run's files. One that nobody answers is unmet.

mod clients;
mod commands;
mod conditions;
mod effects;
mod kinds;
mod load;
mod service;
#[cfg(test)]
mod tests;

use checker::Valid;

use crate::checks::{Input, Output, assertions, catalogue, plain, run_end};
use crate::failures::CheckFailure;
use crate::failures::excuse;
use console::exit::RunVerdict;
use records::plan::Plan;
use records::result::checks::CheckVerdict;
use records::result::excuse::Excused;
use records::result::obligations::{Answer, Obligation, Shortfall, Subject, Unmet};
use records::run::calls::Prefix;
use records::run::load::StoredRun;

pub(super) use commands::without_result;
pub(super) use kinds::Coverage;

/// Result of a run.
pub(super) struct Decision {
    pub valid: Valid,
    pub verdict: RunVerdict,
    pub obligations: Vec<Obligation>,
}

/// Returns what a run must show. `cast` has the names of the commands that its seed has chosen.
fn required(plan: &Plan, cast: &[String]) -> Vec<Subject> {
    let check = |name: &str| Subject::Check(name.into());
    let mut subjects = vec![Subject::Records];

    subjects.extend(effects::demanded(plan).into_iter().map(Subject::Effect));
    if plan.has_clients() {
        subjects.extend([
            Subject::Operations,
            Subject::FinalReads,
            check(catalogue::WORKLOAD.name),
        ]);
    }
    if !plan.stimulus.nemesis.is_empty() {
        subjects.extend([Subject::AnyEffect, Subject::LoadMetFaults]);
    }

    if plan.stimulus.commands.is_some() {
        subjects.extend([Subject::Drivers, Subject::Calls]);
    } else if !plan.has_clients() {
        subjects.push(Subject::EntryPoint);
    }
    let must_end = |name: &&String| Prefix::of(name).is_some_and(Prefix::runs_alone);
    subjects.extend(cast.iter().filter(must_end).cloned().map(Subject::Command));

    subjects.extend([Subject::Recovery, check(catalogue::NODES.name)]);
    subjects.extend(
        plan.target
            .upgrade_to
            .iter()
            .map(|_| check(catalogue::UPGRADE.name)),
    );
    subjects.extend(plan.contract.checks.iter().map(|name| check(name)));
    subjects
}

/// Answers the obligations for which the result of a check does not speak.
pub(super) fn answers(input: &Input<'_>) -> Vec<Obligation> {
    let run = input.run;
    let mut answers = vec![records(input)];
    answers.extend(run_end::recovery_awaited(run));

    if let Some(ending) = &run.ending {
        answers.extend(ending.obligations.iter().cloned());
        answers.push(run_end::recovery_observed(
            input.records,
            ending,
            load::follows_last_heal(input),
        ));
    }
    // A known assertion that has failed must not hide this.
    let lost = assertions::lost(
        &input.assertions,
        input.gaps.among(&[records::ASSERTIONS]).as_deref(),
    );
    answers.extend(lost.map(|reason| {
        Subject::Check(catalogue::name_beside(
            catalogue::ASSERTIONS.name,
            &input.run.plan.contract.checks,
        ))
        .unmet(Shortfall::Missing, reason)
    }));

    answers.extend(effects::answers(&run.plan, &run.injections));
    answers.extend(clients::answers(input));
    answers.extend(commands::answers(input));
    answers.extend(load::of_entry_point(input));
    answers.extend(load::met_faults(input));
    // A run needs operations outside the failover windows only if the harness has planned quiet periods for that run.
    let owes_quiet = run
        .ending
        .as_ref()
        .is_none_or(|ending| ending.leaves_quiet_periods);
    if owes_quiet && run.plan.has_clients() && run.plan.promised().depend_on_failovers() {
        answers.push(kinds::outside_failovers(&run.history, input.allowances));
    }
    answers
}

fn records(input: &Input<'_>) -> Obligation {
    let gap = if input.run.ending.is_some() {
        input.gaps.among(&[records::HISTORY, records::INJECTIONS])
    } else {
        Some("the run stopped before its end, or ending.json is missing".into())
    };

    match gap {
        Some(gap) => Subject::Records.unmet(
            Shortfall::Missing,
            format!("{gap}: the checks cover only the recorded part of the run"),
        ),
        None => Subject::Records.met("the run reached its end, and its files are complete"),
    }
}

/// Answers whether each check has decided. A doubt counts also beside a failure, because that may be a known one.
pub(super) fn of_checks(
    run: &StoredRun,
    outputs: &[Output],
    excused: &[Excused],
) -> Vec<Obligation> {
    let results = outputs
        .iter()
        .map(|output| of_check(run, &output.check, output.valid(), plain(&output.summary)));

    let doubts = excused
        .iter()
        .filter(|excused| excuse::is_doubt(&excused.excuse))
        .map(
            |Excused {
                 check,
                 symptom,
                 excuse,
             }| {
                let reason = format!("{}; but {excuse}", symptom.title());
                of_check(run, check, Valid::Unknown, &reason)
            },
        );
    results.chain(doubts).flatten().collect()
}

/// Makes the verdict of a run, from the failures that have no excuse and the answers to its obligations.
pub(super) fn decide(
    run: &StoredRun,
    failures: &[CheckFailure],
    answers: Vec<Obligation>,
) -> Decision {
    let ending = run.ending.as_ref();
    let cast = ending.map_or(&[][..], |ending| &ending.commands);
    let mut obligations = resolve(required(&run.plan, cast), answers);

    // The replay of a crash state runs no load and no fault. Its records of those come from the run that left the state.
    if ending.is_some_and(|ending| ending.replays_state) {
        obligations.retain(|obligation| {
            obligation.unmet().is_none() || !is_about_load_or_faults(&obligation.subject)
        });
    }

    // A store that reads nothing from its disk and then fails had no data elsewhere.
    if !failures.is_empty() {
        obligations.retain(|obligation| {
            let is_chance = obligation.unmet().is_some_and(|it| it.is_forgivable());
            obligation.subject != Subject::PowerLosses || !is_chance
        });
    }

    if failures.iter().any(|failure| {
        catalogue::of(&failure.check, &run.plan.contract.checks).name == catalogue::RECOVERY.name
    }) {
        attribute(&mut obligations, &run.plan, Shortfall::Failure);
    } else if ending.is_some_and(|ending| ending.recovery_cut_short) {
        attribute(&mut obligations, &run.plan, Shortfall::Interrupted);
    }

    let has_evidence = obligations
        .iter()
        .all(|obligation| obligation.unmet().is_none());
    let (valid, verdict) = match worst_verdict(failures) {
        Some(verdict) => (Valid::No, verdict),
        None if has_evidence => (Valid::Yes, RunVerdict::Valid),
        None => (Valid::Unknown, RunVerdict::Unknown),
    };

    Decision {
        valid,
        verdict,
        obligations,
    }
}

/// Makes the verdict of a run whose cluster did not start. That is the verdict of the start's `error`, unless a failed
/// assertion or a reported bug says more.
pub(super) fn decide_failed_start(error: RunVerdict, others: &[CheckFailure]) -> Decision {
    let says_more = worst_verdict(others)
        .filter(|other| *other == RunVerdict::Invalid || error == RunVerdict::Unknown);
    let verdict = says_more.unwrap_or(error);

    Decision {
        valid: if verdict == RunVerdict::Unknown {
            Valid::Unknown
        } else {
            Valid::No
        },
        verdict,
        obligations: Vec::new(),
    }
}

fn is_about_load_or_faults(subject: &Subject) -> bool {
    matches!(
        subject,
        Subject::Effect(_)
            | Subject::AnyEffect
            | Subject::Operations
            | Subject::Operation(_)
            | Subject::Conditions
            | Subject::LoadMetFaults
            | Subject::OutsideFailovers
    )
}

fn worst_verdict(failures: &[CheckFailure]) -> Option<RunVerdict> {
    let gravest = failures.iter().min_by_key(|failure| failure.symptom.rank());
    gravest.map(|failure| failure.class().verdict())
}

/// Gives each subject one answer: the worst, or the first of equal ones. Answers to other subjects count too.
fn resolve(mut subjects: Vec<Subject>, answers: Vec<Obligation>) -> Vec<Obligation> {
    for answer in &answers {
        if !subjects.contains(&answer.subject) {
            subjects.push(answer.subject.clone());
        }
    }

    let worst = |subject: Subject| {
        let own = answers
            .iter()
            .rev()
            .filter(|answer| answer.subject == subject);
        let worst = own.max_by_key(|answer| answer.unmet().map(|unmet| unmet.shortfall));
        worst.cloned().unwrap_or_else(|| {
            let reason = format!("nothing shows that {subject}");
            subject.unmet(Shortfall::Missing, reason)
        })
    };
    subjects.into_iter().map(worst).collect()
}

/// Turns the result of a check into an answer. A check that found a failure has decided, too.
fn of_check(run: &StoredRun, name: &str, valid: Valid, summary: &str) -> Option<Obligation> {
    let row = catalogue::of(name, &run.plan.contract.checks).name;
    let is_own = row == catalogue::OWN.name;
    let subject = match row {
        _ if is_own => Subject::Check(name.into()),
        _ if row == catalogue::RECOVERY.name => Subject::Recovery,
        _ if row == catalogue::COMMANDS.name => Subject::Calls,
        _ => Subject::Check(catalogue::name_beside(row, &run.plan.contract.checks)),
    };

    if valid != Valid::Unknown {
        // The other subjects need more than the absence of a failure.
        return matches!(subject, Subject::Check(_)).then(|| subject.met(summary));
    }

    let is_skipped = |ending: &records::run::run_end::RunEnd| {
        ending.interrupted && !ending.checks.contains_key(name)
    };
    let own_result = run
        .ending
        .as_ref()
        .and_then(|ending| ending.checks.get(name));
    let needs_nodes = own_result.is_some_and(|result| result.needs_nodes);

    let shortfall = if row == catalogue::INTERRUPTED.name
        || is_own && run.ending.as_ref().is_some_and(is_skipped)
    {
        Shortfall::Interrupted
    } else if needs_nodes || !is_own && catalogue::is_unknown_by_chance(row) {
        Shortfall::Chance
    } else {
        Shortfall::Missing
    };
    Some(subject.unmet(shortfall, summary))
}

/// Names the cause of the gaps that follow if the cluster has not recovered.
fn attribute(obligations: &mut [Obligation], plan: &Plan, cause: Shortfall) {
    for Obligation { subject, answer } in obligations {
        let needs_recovery = match subject {
            Subject::LoadMetFaults | Subject::FinalReads | Subject::Calls => true,
            Subject::Effect(_) => plan.stimulus.plays_sequences(),
            Subject::OutsideFailovers => true,
            Subject::Command(name) => Prefix::of(name).is_some_and(Prefix::is_last),
            Subject::Check(name) => {
                plan.contract.checks.contains(name) || catalogue::needs_recovery(name)
            }
            _ => false,
        };
        if needs_recovery && let Answer::Unmet { shortfall, .. } = answer {
            *shortfall = cause;
        }
    }
}

/// Returns the name of the check whose result says why an obligation is unmet.
fn check_for(subject: &Subject, own: &[String]) -> String {
    match subject {
        Subject::Drivers | Subject::Calls | Subject::Command(_) => {
            catalogue::name_beside(catalogue::COMMANDS.name, own)
        }
        Subject::Recovery => catalogue::name_beside(catalogue::RECOVERY.name, own),
        Subject::Check(name) => name.clone(),
        _ => catalogue::name_beside(catalogue::MINIMUM_WORK.name, own),
    }
}

/// The name of a workload's check differs from that of its row.
fn has_name(verdict: &CheckVerdict, name: &str, own: &[String]) -> bool {
    verdict.checker == name || catalogue::of(&verdict.checker, own).name == name
}

/// Returns true if an unknown result has another reason than a failure of its run.
pub(crate) fn may_hide_failure(verdict: &CheckVerdict, unmet: &[Unmet], run: &StoredRun) -> bool {
    // A run that stops at its failure leaves out all later phases. Only trouble of the machine has another cause.
    if (run.ending.as_ref()).is_some_and(|ending| ending.stopped_by_violation) {
        return verdict.checker == catalogue::HARNESS.name;
    }

    // A run that has found a failure has done enough work.
    let is_about_work = verdict.checker == catalogue::MINIMUM_WORK.name;
    let own = &run.plan.contract.checks;
    unmet.iter().any(|gap| {
        let is_moot = gap.follows_from_failure() || is_about_work && gap.is_forgivable();
        !is_moot && has_name(verdict, &check_for(&gap.subject, own), own)
    })
}

/// Puts the reasons into the results of the checks, where the terminal, the report and JUnit files show them.
pub(super) fn show(obligations: &[Obligation], verdicts: &mut Vec<CheckVerdict>, own: &[String]) {
    let unmet: Vec<Unmet> = obligations.iter().filter_map(Obligation::unmet).collect();

    let mut others = Vec::new();
    for unmet in &unmet {
        let name = check_for(&unmet.subject, own);

        // A check that did not pass has given its own reason.
        let has_said_it =
            |verdict: &CheckVerdict| verdict.valid != Valid::Yes && has_name(verdict, &name, own);
        if matches!(unmet.subject, Subject::Check(_) | Subject::Recovery)
            && verdicts.iter().any(has_said_it)
        {
            continue;
        }

        match verdicts.iter_mut().find(|verdict| verdict.checker == name) {
            Some(verdict) if verdict.valid == Valid::Yes => {
                verdict.valid = Valid::Unknown;
                verdict.summary.clone_from(&unmet.reason);
            }
            Some(verdict) if verdict.valid == Valid::Unknown => {
                if verdict.summary != unmet.reason {
                    verdict.summary += &format!("; {}", unmet.reason);
                }
            }
            _ => others.push(unmet),
        }
    }

    // The first of the gravest reasons usually explains the rest. But each idle fault has its own, and so has data
    // that no power loss reaches.
    let Some(gravest) = others.iter().rev().max_by_key(|unmet| unmet.shortfall) else {
        return;
    };
    let is_effect = |unmet: &Unmet| matches!(unmet.subject, Subject::Effect(_));
    let shown = others.iter().filter(|unmet| {
        *unmet == gravest
            || unmet.subject == Subject::PowerLosses
            || is_effect(gravest) && is_effect(unmet)
    });
    let mut reasons = Vec::from_iter(shown.map(|unmet| unmet.reason.as_str()));
    reasons.dedup();
    let output = Output::undecided(reasons.join("; "))
        .by(&catalogue::name_beside(catalogue::MINIMUM_WORK.name, own));
    verdicts.push(output.verdict());
}

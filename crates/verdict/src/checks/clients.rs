//! Runs the checks that need nothing but the history.

use checker::{Checker, History, Involved, Valid, Verdict};
use workloads::{conditions, native_queue};

use crate::checks::{
    Input, MAX_BUDGET, Output, StoredRun, catalogue, failed_operations, kept, plain, redelivery,
    vanished,
};
use crate::failures::{CheckFailure, Class};
use crate::metrics::operations::{Counts, Samples};
use crate::metrics::outages::Outages;
use console::counts::counted;
use records::result::checks::{CheckVerdict, Facts};
use records::result::excuse::Excuse;
use records::result::library;
use records::run::run_end::ClientErrors;

pub(super) fn workload(input: &Input<'_>) -> Vec<Output> {
    let (history, budget) = (&input.run.history, input.budget);
    let mut verdicts = Vec::new();
    for checker in checkers(input) {
        let check = |history: &History| checker.check_with_budget(history, budget);
        let verdict = failed_operations::point_out(check(history), history, check);
        verdicts.push(with_budget_hint(verdict, budget));
    }

    if let Some(excuse) = input.losses.excuse() {
        return verdicts
            .into_iter()
            .map(|strict| excused(strict, &excuse))
            .collect();
    }

    kept::name_old_values(&mut verdicts, input);
    for verdict in &mut verdicts {
        explain_torn_values(verdict);
        redelivery::point_out_held(verdict, input.run);
        vanished::point_out(verdict, input);
    }
    verdicts.into_iter().map(of_library).collect()
}

/// Takes the result of a checker of the libraries. Each of its violations is a contradiction in the history.
pub fn of_library(result: Verdict) -> Output {
    let mut output = match result.valid {
        Valid::Yes => Output::passed(&result.summary),
        Valid::Unknown => Output::undecided(&result.summary),
        Valid::No => Output::failed(&result.summary, failures(&result)),
    };
    output.allowed = library::allowed(&result);
    output.by(&result.checker)
}

fn failures(invalid: &Verdict) -> Vec<CheckFailure> {
    if invalid.violations.is_empty() {
        let key = format!("the check {} fails", invalid.checker);
        return vec![CheckFailure::summarized(
            Class::Anomaly,
            &key,
            &invalid.summary,
        )];
    }
    invalid
        .violations
        .iter()
        .map(|violation| CheckFailure::of_violation(invalid, violation))
        .collect()
}

/// Marks all violations of a result.  Its summary keeps what `--strict` would say.
fn excused(strict: Verdict, excuse: &Excuse) -> Output {
    if strict.valid != Valid::No {
        return of_library(strict);
    }

    let mut failures = failures(&strict);
    for failure in &mut failures {
        failure.excuse_with(Some(excuse.clone()));
    }

    let summary = format!(
        "not counted: {excuse}. The strict result: {}",
        plain(&strict.summary)
    );
    let output = Output::failed(summary, failures).by(&strict.checker);
    output.with_facts(Facts {
        is_lenient: true,
        ..Facts::default()
    })
}

fn checkers(input: &Input<'_>) -> Vec<Box<dyn Checker>> {
    let plan = &input.run.plan;
    if plan.stimulus.workload == native_queue::NAME {
        return vec![native_queue::checker(
            input.allowances,
            redelivery::lost_after(input.run),
        )];
    }

    // If any write may win, no order of the writes says whether a condition was true.
    let checkers = plan.checkers(input.allowances);
    if plan.promised().conflicts.are_allowed() {
        return checkers;
    }

    let spurious = plan.promised().spurious_mismatches;
    let sessions = plan
        .sessions()
        .filter(|_| input.workload.is_some_and(workloads::uses_keys));
    checkers
        .into_iter()
        .map(|checker| conditions::with_mismatches(checker, spurious, input.allowances))
        .chain(
            sessions
                .into_iter()
                .flat_map(|sessions| sessions.checkers(input.allowances)),
        )
        .collect()
}

/// Says what the number means with which a client reports damaged bytes.
fn explain_torn_values(verdict: &mut Verdict) {
    let is_torn = |read: &Involved| read.current.iter().chain([&read.value]).any(has_torn);

    for violation in &mut verdict.violations {
        if violation.operations.iter().any(is_torn) {
            violation.explanation += &format!(
                " {} stands for a torn or mixed object. A client program says in nodes/clients.log what it found.",
                protocol::TORN
            );
        }
    }
}

fn has_torn(value: &serde_json::Value) -> bool {
    *value == protocol::TORN
        || value
            .as_array()
            .is_some_and(|parts| parts.iter().any(has_torn))
}

pub(super) fn availability(input: &Input<'_>) -> [Output; 1] {
    let run = input.run;
    let samples = Samples::new(&run.history);
    let counts: Counts = samples.iter().collect();
    let invoked = samples.iter().count();

    // The page and `verdict.json` have the same outages.
    let longest = Outages::of_run(&samples, &run.observations).longest();
    let outage = longest.map_or_default(|outage| {
        // The cluster may have stayed down after the last request.
        let has_end = samples.served_ns().any(|end_ns| end_ns >= outage.to_ns);
        let until = if has_end { "" } else { " until the load ended" };
        format!(
            "; the longest outage was {:.3} s, from {:.3} s{until}",
            outage.length_ns() as f64 / 1e9,
            outage.from_ns as f64 / 1e9
        )
    });
    [match counts.served() {
        _ if invoked == 0 => Output::undecided("Unknown: no operation was invoked."),
        0 => Output::undecided(format!("Unknown: none of {invoked} operations was served.")),
        served => Output::passed(format!(
            "{:.2} % of {invoked} operations were served{outage}.",
            served as f64 * 100.0 / invoked as f64
        )),
    }]
}

/// Counts the operations that failed in a client program, such as one that has ended. The first unknown result gets the
/// sentence, or else the result on availability.
pub(super) fn add_own_errors(verdicts: &mut [CheckVerdict], run: &StoredRun) {
    let stored = run
        .ending
        .as_ref()
        .and_then(|ending| ending.client_errors.clone());
    let errors = stored.unwrap_or_else(|| count_own_errors(&run.history));
    let verdict = verdicts.iter_mut().find(|verdict| {
        verdict.valid == Valid::Unknown || verdict.checker == catalogue::AVAILABILITY.name
    });

    if let (Some(first), Some(verdict)) = (errors.first, verdict) {
        let count = counted(errors.count, "operation");
        let before = verdict.summary.trim_end_matches('.');
        verdict.summary = format!(
            "{before}. {count} failed in the clients, not in the database; the first because {first}."
        );
    }
}

/// Counts those operations for a run that has not, such as one that was killed.
fn count_own_errors(history: &History) -> ClientErrors {
    let ends = history
        .operations()
        .iter()
        .filter_map(|operation| operation.complete());

    let mut own = ClientErrors::default();
    for error in ends.filter_map(|end| history.columns().error(end)) {
        if error.starts_with("the client program") {
            own.add(error);
        }
    }
    own
}

/// Says how to raise the budget if it has ended a search.
pub(super) fn with_budget_hint(mut verdict: Verdict, budget: u32) -> Verdict {
    if budget < MAX_BUDGET && verdict.undecided_by().is_some() {
        let more = (budget * 4).min(MAX_BUDGET);
        verdict.summary +=
            &format!(" To raise the limits, run: ordeal check --search-budget {more} RUN");
    }
    verdict
}

//! Runs the checks that need nothing but the history.

use std::time::Duration;

use checker::availability::Availability;
use checker::{Checker, History, Involved, Valid, Verdict};
use serde_json::json;
use workloads::{conditions, native_queue};

use crate::checks::{
    Input, MAX_BUDGET, Output, catalogue, failed_operations, kept, plain, redelivery, vanished,
};
use crate::failures::{Class, Detection};
use console::counts::counted;
use records::result::excuse::Excuse;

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
    verdicts.into_iter().map(Output::from).collect()
}

/// Marks all violations of a result. Its details keep what `--strict` would say.
fn excused(strict: Verdict, excuse: &Excuse) -> Output {
    if strict.valid != Valid::No {
        return strict.into();
    }

    let mut detections: Vec<Detection> = strict.violations.iter().map(Detection::anomaly).collect();
    if detections.is_empty() {
        detections.push(Detection::unexplained(Class::Anomaly, &strict.summary));
    }
    for detection in &mut detections {
        detection.excuse_with(Some(excuse.clone()));
    }

    let summary = format!(
        "not counted: {excuse}. The strict result: {}",
        plain(&strict.summary)
    );
    let mut output = Output::failed(summary, detections).with_details(json!({ "strict": strict }));
    output.check = strict.checker;
    output
}

fn checkers(input: &Input<'_>) -> Vec<Box<dyn Checker>> {
    let plan = &input.run.plan;
    if plan.stimulus.workload == native_queue::NAME {
        return vec![native_queue::checker(
            input.allowances,
            redelivery::lost_after(input.run),
        )];
    }

    let spurious = plan.promised().spurious_mismatches;
    let checkers = plan.checkers(input.allowances).into_iter();
    checkers
        .map(|checker| conditions::with_mismatches(checker, spurious, input.allowances))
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

pub(super) fn availability(input: &Input<'_>) -> [Verdict; 1] {
    let heals = input.run.injections.iter().filter_map(|one| one.healed_ns);
    let heals = heals.map(|[_, end]| Duration::from_nanos(end)).collect();
    [Availability { heals }.check(&input.run.history)]
}

/// Counts the operations that failed in a client program, such as one that had not started. The first unknown verdict
/// gets the sentence, or else that on availability.
pub(super) fn add_own_errors(verdicts: &mut [Verdict], history: &History) {
    let fits = |one: &&mut Verdict| {
        one.valid == Valid::Unknown || one.checker == catalogue::AVAILABILITY.name
    };
    let errors = history
        .operations()
        .iter()
        .filter_map(|one| history.columns().error(one.complete()?));
    let mut own = errors.filter(|error| error.starts_with("the client program"));
    if let Some((first, verdict)) = own.next().zip(verdicts.iter_mut().find(fits)) {
        let count = counted(1 + own.count() as u64, "operation");
        let before = verdict.summary.trim_end_matches('.');
        verdict.summary = format!(
            "{before}. {count} failed in the clients, not in the database; the first because {first}."
        );
    }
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

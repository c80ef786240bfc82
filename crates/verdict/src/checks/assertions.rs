//! Checks the assertions that commands and servers reported.

use std::collections::BTreeSet;

use crate::checks::Output;
use crate::failures::CheckFailure;
use console::counts::counted;
use records::result::checks::Facts;
use records::result::failure::wording::Host;
use records::result::verdict::FAULTS_THEN;
use records::run::assertions::{Assertion, Assertions, Claim, Counterexample};
use records::run::injection::Injection;

/// Returns `None` if there was no record. `gap` describes what is missing of their file.
pub(super) fn check(
    found: &Assertions,
    faults: &[Injection],
    gap: Option<&str>,
    host: Host<'_>,
) -> Option<Output> {
    let assertions = &found.assertions;
    let all = counted(assertions.len(), "assertion");
    let failed = assertions
        .iter()
        .filter(|assertion| assertion.failure.is_some());

    let output = match (failed.count(), lost(found, gap)) {
        (0, None) if assertions.is_empty() => return None,
        (0, None) => Output::passed(format!("{all}, and none failed{}", never_held(assertions))),
        (0, Some(lost)) => Output::undecided(lost),
        (count, lost) => {
            let mut summary = format!("{count} of {all} failed: {}", assertions[0]);
            summary.extend(lost.map(|lost| format!("; {lost}")));
            Output::failed(summary, failures(assertions, faults, host))
        }
    };
    Some(output.with_facts(Facts {
        assertions: Some(found.clone()),
        ..Facts::default()
    }))
}

fn never_held(assertions: &[Assertion]) -> String {
    let mut unreached = assertions
        .iter()
        .filter(|assertion| assertion.is_unreached());

    match (unreached.next(), unreached.count()) {
        (None, _) => String::new(),
        (Some(only), 0) => format!("; 1 never held: {only}"),
        (Some(first), others) => format!("; {} never held, such as {first}", others + 1),
    }
}

/// Describes the records that are malformed or missing. Each of them could be a failure.
pub(super) fn lost(found: &Assertions, gap: Option<&str>) -> Option<String> {
    let count = counted(found.malformed.count, "malformed record");
    let malformed = found
        .malformed
        .quoted
        .first()
        .map(|first| format!("{count}: {first}"));

    let clauses = Vec::from_iter(
        [malformed.as_deref(), found.lost.as_deref(), gap]
            .into_iter()
            .flatten(),
    );
    (!clauses.is_empty()).then(|| clauses.join("; "))
}

/// Returns a failure for each counterexample, the first of each assertion first.
fn failures(assertions: &[Assertion], faults: &[Injection], host: Host<'_>) -> Vec<CheckFailure> {
    let mut first = Vec::new();
    let mut further = Vec::new();

    for assertion in assertions {
        let mut causes = BTreeSet::new();
        for example in assertion.counterexamples() {
            let explanation = explanation(assertion, example, faults);
            let mut failure = CheckFailure::assertion(assertion, example, &explanation, host);

            if !causes.insert(failure.key().to_owned()) {
                failure.is_repeat = true;
                further.push(failure);
            } else if causes.len() == 1 {
                first.push(failure);
            } else {
                further.push(failure);
            }
        }
    }

    first.append(&mut further);
    first
}

fn explanation(assertion: &Assertion, example: &Counterexample, faults: &[Injection]) -> String {
    let was = if assertion.claim == Claim::Unreachable {
        "reached"
    } else {
        "false"
    };
    let place = match assertion.location.as_str() {
        "" => String::new(),
        location => format!(" at {location}"),
    };
    let (claim, origin, times) = (
        assertion.claim,
        &example.origin,
        counted(assertion.missed, "record"),
    );
    let mut explanation = format!("`{claim}`{place} was {was} in {origin} ({times}).");
    if !["", "{}"].contains(&example.details.as_str()) {
        explanation += &format!("\nDetails: {}", example.details);
    }
    explanation + &faults_between(faults, example.time_ns, example.time_ns)
}

/// Names the faults that acted in a period, in a line of its own. It is empty if there were none.
pub(super) fn faults_between(faults: &[Injection], from_ns: u64, to_ns: u64) -> String {
    /// Most faults that are named.
    const NAMED: usize = 8;
    let acted = faults.iter().rev().filter(|one| one.meets(from_ns, to_ns));
    let named = Vec::from_iter(
        acted
            .take(NAMED)
            .map(|one| format!("{} ({})", one.fault, one.description)),
    );
    match named.is_empty() {
        true => String::new(),
        false => format!("{FAULTS_THEN}{}.", named.join("; ")),
    }
}

//! Checks the assertions that commands and servers reported.

use std::collections::BTreeSet;

use checker::{NO_EVENT, Valid, Verdict, Violation};
use serde_json::json;

use crate::checks::{Output, catalogue, verdict};
use crate::failures::Detection;
use records::assertions::{Assertion, Assertions, Claim, Counterexample};
use records::injection::Injection;
use records::verdict::FAULTS_THEN;
use util::counts::counted;

/// Returns `None` if there was no record. `gap` describes what is missing of their file.
pub fn check(found: &Assertions, faults: &[Injection], gap: Option<&str>) -> Option<Output> {
    let assertions = &found.assertions;
    let violations: Vec<Violation> = assertions
        .iter()
        .filter_map(|assertion| Some(violation(assertion, assertion.failure.as_ref()?, faults)))
        .collect();
    let (all, mut clauses) = (counted(assertions.len(), "assertion"), Vec::new());
    if !violations.is_empty() {
        clauses.push(format!(
            "{} of {all} failed: {}",
            violations.len(),
            assertions[0]
        ));
    }
    clauses.extend(lost(found, gap));
    let valid = match (violations.is_empty(), clauses.is_empty()) {
        (false, _) => Valid::No,
        (true, false) => Valid::Unknown,
        (true, true) if assertions.is_empty() => return None,
        (true, true) => {
            clauses.push(format!("{all}, and none failed"));
            let unreached = Vec::from_iter(assertions.iter().filter(|one| one.is_unreached()));
            let such = if unreached.len() > 1 {
                ", such as"
            } else {
                ":"
            };
            clauses.extend(
                unreached
                    .first()
                    .map(|first| format!("{} never held{such} {first}", unreached.len())),
            );
            Valid::Yes
        }
    };
    let verdict = Verdict {
        checker: catalogue::ASSERTIONS.name.into(),
        violations,
        details: json!(found),
        ..verdict(valid, clauses.join("; "))
    };
    Some(with_failures(verdict, found, faults))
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

/// Adds a failure for each counterexample, and a violation for each further cause.
fn with_failures(mut verdict: Verdict, found: &Assertions, faults: &[Injection]) -> Output {
    let mut detections = Vec::new();
    for assertion in &found.assertions {
        let mut causes = BTreeSet::new();
        for example in assertion.counterexamples() {
            let violation = violation(assertion, example, faults);
            let detection = Detection::assertion(&assertion.message, example, &violation);

            if causes.insert(detection.key().to_owned()) && causes.len() > 1 {
                let position = verdict.violations.len().to_string();
                verdict.details["further_causes"][position] = json!(example);
                verdict.violations.push(violation);
            }
            detections.push(detection);
        }
    }
    Output {
        verdict,
        detections,
    }
}

fn violation(assertion: &Assertion, example: &Counterexample, faults: &[Injection]) -> Violation {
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
    Violation {
        key: None,
        anomaly: assertion.anomaly(),
        explanation: explanation + &faults_between(faults, example.time_ns, example.time_ns),
        prefix_end: NO_EVENT,
        operations: Vec::new(),
    }
}

/// Names the faults that acted in a period, in a line of its own. It is empty if there were none.
pub(super) fn faults_between(faults: &[Injection], from_ns: u64, to_ns: u64) -> String {
    /// Most faults that are named.
    const NAMED: usize = 8;
    let acted = faults.iter().rev().filter(|one| {
        one.injected_ns.is_some_and(|[begin, _]| begin <= to_ns)
            && one.healed_ns.is_none_or(|[_, end]| from_ns <= end)
    });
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

//! The result of each check, with the sentence that gives its evidence.

use checker::Valid;
use maud::{Html, html};

use crate::data::Data;
use crate::sections::word;
use crate::{Run, crash_state, units};
use records::result::checks::CheckVerdict;
use verdict::checks::{catalogue, plain};

/// Returns the checks that passed, and the others.
fn by_result<'a>(data: &Data<'a>) -> (Vec<&'a CheckVerdict>, Vec<&'a CheckVerdict>) {
    // The page shows the figures and the fatal log lines elsewhere.
    let all = data.run.verdicts.iter();
    all.filter(|check| {
        check.checker != catalogue::AVAILABILITY.name && !catalogue::only_reports(check)
    })
    .partition(|check| check.valid == Valid::Yes)
}

/// Sums up the checks of a run without a failure. `None` if no check ran.
pub(super) fn tally(data: &Data<'_>) -> Option<String> {
    let (passed, others) = by_result(data);

    Some(match (&passed[..], &others[..]) {
        ([], []) => return None,
        ([only], []) => format!("the check {} passed", labels(data.run, &[only])),
        (_, []) => format!("all {} checks passed", passed.len()),
        (_, [only]) => format!("the check {} did not pass", labels(data.run, &[only])),
        _ => format!(
            "{} of {} checks did not pass",
            others.len(),
            others.len() + passed.len()
        ),
    })
}

/// Lists all checks of a run without a failure. Nothing is folded, because a verdict is worth only as much as its evidence.
pub(super) fn evidence(data: &Data<'_>) -> Html {
    let (passed, others) = by_result(data);
    list(data.run, &[others, passed].concat())
}

/// Lists the checks of a run with a failure. Those that passed are folded.
pub(super) fn beside_failure(data: &Data<'_>) -> Html {
    let (passed, others) = by_result(data);

    html! {
        (list(data.run, &others))
        @if !passed.is_empty() {
            details.passed {
                summary { span.badge.valid { (units::counted(passed.len(), "check")) " passed" } ": " (labels(data.run, &passed)) }
                (list(data.run, &passed))
            }
        }
    }
}

/// Lists checks as people know them.
pub fn labels(run: &Run, checks: &[&CheckVerdict]) -> String {
    let own = &run.plan.contract.checks;
    Vec::from_iter(checks.iter().map(|check| catalogue::label(check, own))).join(", ")
}

fn list(run: &Run, checks: &[&CheckVerdict]) -> Html {
    html! {
        @if !checks.is_empty() {
            dl.checks aria-label="Checks" {
                @for check in checks {
                    div {
                        dt { (mark(check.valid)) " " (labels(run, &[check])) }
                        dd { (sentence(check)) }
                    }
                }
            }
        }
    }
}

fn mark(valid: Valid) -> Html {
    let sign = match valid {
        Valid::Yes => "✓",
        Valid::Unknown => "?",
        Valid::No => "✗",
    };
    let word = word(valid);
    html! { span class={ "badge " (word.to_lowercase()) } role="img" aria-label=(word) title=(word) { (sign) } }
}

fn sentence(check: &CheckVerdict) -> Html {
    let summary = plain(&check.summary).trim_end_matches('.');

    if check.valid != Valid::Yes {
        html! { (summary) }
    } else if check.checker == catalogue::CRASH_STATES.name {
        crash_state::html::coverage(plain(&check.summary))
    } else {
        html! { (units::with_separators(summary)) }
    }
}

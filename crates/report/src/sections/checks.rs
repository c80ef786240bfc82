//! The result of each check, with the sentence that gives its evidence.

use checker::Valid;
use maud::{Html, html};

use crate::data::Data;
use crate::sections::word;
use crate::{crash_state, units};
use records::result::checks::CheckVerdict;
use verdict::checks::{catalogue, plain};

/// Returns the checks that passed, and the others.
fn by_result<'a>(data: &Data<'a>) -> (Vec<&'a CheckVerdict>, Vec<&'a CheckVerdict>) {
    // This check only reports figures, so it can neither pass nor fail.
    let all = data.run.verdicts.iter();
    all.filter(|check| check.checker != catalogue::AVAILABILITY.name)
        .partition(|check| check.valid == Valid::Yes)
}

/// Sums up the checks of a run without a failure. `None` if no check ran.
pub(super) fn tally(data: &Data<'_>) -> Option<String> {
    let (passed, others) = by_result(data);

    Some(match (&passed[..], &others[..]) {
        ([], []) => return None,
        ([only], []) => format!("the check {} passed", only.checker),
        (_, []) => format!("all {} checks passed", passed.len()),
        (_, [only]) => format!("the check {} did not pass", only.checker),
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
    list(&[others, passed].concat())
}

/// Lists the checks of a run with a failure. Those that passed are folded.
pub(super) fn beside_failure(data: &Data<'_>) -> Html {
    let (passed, others) = by_result(data);

    html! {
        (list(&others))
        @if !passed.is_empty() {
            details.passed {
                summary { span.badge.valid { (units::counted(passed.len(), "check")) " passed" } ": " (names(&passed)) }
                (list(&passed))
            }
        }
    }
}

fn names(checks: &[&CheckVerdict]) -> String {
    Vec::from_iter(checks.iter().map(|check| check.checker.as_str())).join(", ")
}

fn list(checks: &[&CheckVerdict]) -> Html {
    html! {
        @if !checks.is_empty() {
            dl.checks aria-label="Checks" {
                @for check in checks {
                    div {
                        dt { (mark(check.valid)) " " (check.checker) }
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

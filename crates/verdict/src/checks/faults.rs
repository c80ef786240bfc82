//! Checks that each fault did what its record says, and explains those that had no effect.

use crate::checks::Output;
use records::faults;
use records::plan::Plan;
use records::run::injection::Injection;

/// Returns the verdict unknown if a fault did not act or heal as planned. If faults only had no effect or a guessed
/// target, the verdict is valid and names them. `None` if there is nothing to say.
pub(super) fn check(plan: &Plan, injections: &[Injection]) -> Option<Output> {
    let is_idle =
        |one: &Injection| one.effect.is_none() && !one.has_missed_goal() && one.healed_ns.is_some();
    let is_by_hand =
        !plan.stimulus.schedule.is_empty() && plan.origin.repeats.is_none() && !plan.is_aimed();
    // A random fault may meet a node that is down. In a schedule file, the user asked for exactly this one.
    let has_missed = |one: &Injection| {
        is_by_hand && is_idle(one) && why_no_effect(one) == Some(faults::NOT_RUNNING)
    };
    let failed = group(injections, "did not act or heal as planned", |one| {
        one.error
            .as_deref()
            .or(has_missed(one).then_some(faults::NOT_RUNNING))
    });
    let idle = group(injections, "had no effect", |one| {
        (one.error.is_none() && is_idle(one) && !has_missed(one))
            .then(|| why_no_effect(one).unwrap_or(NOT_MEASURED))
    });
    let unplayed = group(
        injections,
        "had an effect, but did not go as written",
        |one| {
            let has_acted = one.effect.is_some() || one.has_missed_goal();
            (has_acted && one.error.is_none() && !one.is_played())
                .then(|| why_no_effect(one).unwrap_or("an awaited event did not come"))
        },
    );
    let guessed = group(injections, "hit a guessed target", |one| {
        one.guessed.as_deref()
    });

    let has_failed = failed.is_some();
    let clauses: Vec<String> = [failed, idle, unplayed, guessed]
        .into_iter()
        .flatten()
        .collect();
    if has_failed {
        return Some(Output::undecided(clauses.join(". ")));
    }
    (!clauses.is_empty()).then(|| Output::passed(clauses.join(". ")))
}

const NOT_MEASURED: &str = "Ordeal measured no effect on its targets";

/// Returns why a fault had no effect. `None` if its type gives no reason.
pub(super) fn why_no_effect(injection: &Injection) -> Option<&str> {
    let of_type = || faults::find(&injection.fault)?.without_effect;
    (injection.error.as_deref())
        .or(injection.failure.as_deref())
        .or_else(of_type)
}

/// Counts the faults for which `reason` returns one, and names the first of each type with it.
fn group<'a>(
    all: &'a [Injection],
    what: &str,
    reason: impl Fn(&'a Injection) -> Option<&'a str>,
) -> Option<String> {
    /// Number of types of fault that one clause names.
    const NAMED: usize = 3;
    let found: Vec<_> = (all.iter())
        .filter_map(|one| Some((one, reason(one)?)))
        .collect();
    let (mut types, mut examples) = (Vec::new(), Vec::new());
    for (one, reason) in &found {
        if types.len() < NAMED && !types.contains(&&one.fault) {
            types.push(&one.fault);
            examples.push(format!("{} {} ({reason})", one.fault, one.id));
        }
    }
    let before = match found.len() {
        0 => return None,
        count if count == examples.len() => ":",
        _ => ", such as",
    };
    let faults = if all.len() == 1 { "fault" } else { "faults" };
    let (count, examples) = (found.len(), examples.join(", "));
    Some(format!(
        "{count} of {} {faults} {what}{before} {examples}",
        all.len()
    ))
}

//! Finds the operator's actions that do not do what they say, although a core is healthy.
//!
//! Any election can spoil one try, so only several in a row are a breach.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Evidence, Found, although, from_to};
use console::excerpt::excerpt;
use records::result::liveness::Rule;
use records::run::cores::Period;
use records::run::observation::{ActionOutcome, ActionRun};
use stdx::clock::nanos;

/// Fewest tries of a breach.
const FEWEST: usize = 3;
/// Time for which the core must have lasted before a try, beside one failover.
const SETTLED: Duration = Duration::from_millis(500);
/// Most characters that are quoted of an error.
const LONGEST_ERROR: usize = 200;

/// A try in a healthy core.
struct Try<'a> {
    run: &'a ActionRun,
    core: &'a [String],
    /// Its failure in words. `None` if it worked.
    problem: Option<&'a str>,
}

/// Finds the breaches of a run.
pub(super) fn failures(evidence: &Evidence<'_>) -> Vec<Found> {
    let mut by_name: BTreeMap<&str, Vec<Try<'_>>> = BTreeMap::new();
    for run in &evidence.actions {
        by_name
            .entry(&run.name)
            .or_default()
            .extend(fair_try(evidence, run));
    }

    let mut found = Vec::new();
    for tries in by_name.values().filter(|tries| shows_effects(tries)) {
        let streaks = tries.split(|tried| tried.problem.is_none());
        let long = streaks.filter(|streak| streak.len() >= FEWEST);
        found.extend(long.map(|streak| describe(evidence, streak, tries)));
    }
    found
}

/// Returns false if the probe of an action may be wrong, because it has never shown an effect. A handover needs no probe.
fn shows_effects(tries: &[Try<'_>]) -> bool {
    tries
        .iter()
        .any(|tried| tried.run.successor.is_some() || tried.problem.is_none())
}

/// Returns `None` if the action had no fair chance, or if its failure says nothing about the database.
fn fair_try<'a>(evidence: &Evidence<'a>, run: &'a ActionRun) -> Option<Try<'a>> {
    let began_ns = run.time_ns().start;
    let before_ns = began_ns.checked_sub(nanos(SETTLED + evidence.failover()))?;
    let periods = evidence.timeline.during(&(before_ns..run.time_ns));
    let first = periods.first()?;

    let is_steady = |period: &Period| {
        period.connected == first.connected && evidence.changed_voters(period).is_none()
    };
    let mut involved = [&run.node].into_iter().chain(&run.successor);
    if !periods.iter().all(is_steady) || !involved.all(|node| first.connected.contains(node)) {
        return None;
    }

    let problem = match &run.outcome {
        ActionOutcome::Worked => None,
        ActionOutcome::NoEffect(seen) => Some(seen),
        ActionOutcome::Failed(error) if run.successor.is_some() => Some(error),
        // The system file may have the call wrong. The check `faults` reports that.
        ActionOutcome::Failed(_) => return None,
    };

    // A successor that lags cannot take over in time, and an action may change nothing unless clients have written.
    let position = |node: &str, until_ns| {
        Some(
            evidence
                .answers(node, &(0..until_ns))
                .next_back()?
                .1
                .progress(),
        )
    };
    let earlier = position(&run.node, before_ns);
    let is_ready = match &run.successor {
        Some(successor) => position(successor, began_ns) >= earlier,
        None => position(&run.node, began_ns) > earlier,
    };
    let is_fair = is_ready
        && evidence.overload.within_ns(&(before_ns..run.time_ns)) == 0
        && periods.iter().all(|period| !period.has_latency);

    (is_fair || problem.is_none()).then(|| Try {
        run,
        core: &first.connected,
        problem: problem.map(String::as_str),
    })
}

fn describe(evidence: &Evidence<'_>, streak: &[Try<'_>], all: &[Try<'_>]) -> Found {
    let last = &streak[streak.len() - 1];
    let name = &last.run.name;
    let time_ns = streak[0].run.time_ns().start..last.run.time_ns;
    let worked = all.iter().filter(|tried| tried.problem.is_none()).count();

    // Only the faults during the tries matter, and not those between them.
    let of_try = |tried: &Try<'_>| {
        evidence.breach(Rule::ActionWorks, tried.run.time_ns(), tried.core, |under| {
            format!(
                "the action {name} did not do what it says {} times in a row {}, and worked in {worked} of {} tries. The \
                 last one failed{under}, {}: {}",
                streak.len(),
                from_to(&time_ns),
                all.len(),
                although(last.core),
                excerpt(last.problem.unwrap_or_default(), LONGEST_ERROR)
            )
        })
    };

    let mut breach = of_try(last);
    breach.is_promised = streak
        .iter()
        .filter(|tried| of_try(tried).is_promised)
        .count()
        >= FEWEST;
    breach.from_ns = time_ns.start;
    Found {
        breach,
        key: Some(format!("the action {name} does not do what it says")),
        doubt: None,
    }
}

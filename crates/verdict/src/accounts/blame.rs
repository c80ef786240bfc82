//! Chooses the fault that is closest to an incident. That is a hint, and no proof.

use std::collections::BTreeMap;

use crate::accounts::Run;
use records::account::{Blame, Fault, Incident, Kind};
use records::faults::{self, Family, took_power};
use records::injection::LEFT_OUT;
use records::metrics::fault_windows::Window;
use records::observation::{Harm, Observation};
use util::excerpt::shortened;

/// Time that a slow database may need after a restart until it reads a damaged file.
const STARTS_WITHIN_NS: u64 = 30_000_000_000;
/// Time after a power loss in which it explains a crash better than any other fault.
const CRASHES_WITHIN_NS: u64 = 3_000_000_000;
/// Time from a node's last answer to the fault that silenced it. A client may take a second to answer.
const SILENCED_WITHIN_NS: u64 = 2_000_000_000;
/// Most characters of a fault's effect. That of an action is a program's output.
const LONGEST_EFFECT: usize = 300;

/// Returns the faults that were injected. One that was never healed has no end.
pub(super) fn windows(run: &Run) -> Vec<Window<'_>> {
    let mut windows = Window::all(&run.injections, u64::MAX);
    windows.retain(|window| window.injection.shape != LEFT_OUT);

    // A power loss may wait for its moment, and its words are about that moment.
    let mut losses_ns = BTreeMap::new();
    for observation in &run.observations {
        if let Observation::PowerLoss { fault, time_ns, .. }
        | Observation::Harm {
            fault,
            time_ns,
            harm: Harm::PowerLoss,
            ..
        } = observation
        {
            losses_ns.entry(*fault).or_insert(*time_ns);
        }
    }

    // A fault that also cuts links has acted before that.
    for observation in &run.observations {
        if let Observation::Harm {
            fault,
            harm: Harm::Partition,
            ..
        } = observation
        {
            losses_ns.remove(fault);
        }
    }

    for window in &mut windows {
        let is_plain = faults::find(&window.injection.fault)
            .is_some_and(|row| row.is_survivable && !row.is_scenario);
        if let Some(loss_ns) = losses_ns.get(&window.injection.id).filter(|_| is_plain) {
            window.from_ns = (*loss_ns).min(window.to_ns).max(window.from_ns);
        }
    }

    windows.sort_by_key(|window| window.from_ns);
    windows
}

/// Describes a fault with its real times. The planned end of a scenario is only a limit.
pub(super) fn fault(run: &Run, window: &Window<'_>) -> Fault {
    let injection = window.injection;
    let names = run.names();

    Fault {
        name: injection.fault.clone(),
        words: injection.words(),
        targets: injection
            .targets
            .iter()
            .map(|node| names.of(node).into())
            .collect(),
        effect: (injection.effect.as_deref()).map(|effect| shortened(effect, LONGEST_EFFECT)),
        from_ns: window.from_ns,
        to_ns: injection.healed_ns.map(|_| window.to_ns),
    }
}

/// Returns how an incident relates to the faults.
pub(super) fn of(run: &Run, incident: &Incident, windows: &[Window<'_>]) -> Blame {
    let Some(began_ns) = incident
        .began_ns()
        .filter(|_| incident.kind != Kind::FailedStart)
    else {
        return Blame::Unknown;
    };
    if windows.is_empty() {
        return Blame::NoFaults;
    }
    let Some(closest) = closest(incident, began_ns, windows) else {
        return Blame::BeforeAnyFault;
    };
    let closest = split(run, incident, closest, windows).unwrap_or(closest);

    let acting = windows
        .iter()
        .filter(|window| window.meets(began_ns, began_ns));
    Blame::Fault {
        fault: fault(run, closest),
        others: acting
            .filter(|window| !std::ptr::eq(*window, closest))
            .count(),
    }
}

/// Returns the partition in which a node acknowledged a write that another node lacks, unless the `closest` fault hit
/// one of the two. Such a node may go its own way long after the heal.
fn split<'w>(
    run: &Run,
    incident: &Incident,
    closest: &Window<'_>,
    windows: &'w [Window<'w>],
) -> Option<&'w Window<'w>> {
    let holder = incident.holder_id.as_ref()?;
    let replier = incident.node_id.as_ref().filter(|node| *node != holder)?;
    let targets = &closest.injection.targets;
    if targets.contains(holder) || targets.contains(replier) {
        return None;
    }

    let wrong = incident.wrong.as_ref()?;
    let proof = &run.violation_of(incident)?.operations;
    let writes = proof.iter().filter(|operation| {
        operation.essential
            && operation.f != "read"
            && operation.outcome == "ok"
            && operation.invoke < wrong.invoke
    });
    let written_ns = writes.filter_map(|write| write.end_ns).max()?;

    windows.iter().find(|window| {
        window.meets(written_ns, written_ns)
            && window.injection.targets.contains(holder)
            && faults::of(&window.injection.fault).style.0 == Family::Cut
    })
}

/// Returns a fault that acted, if possible on the incident's node. Otherwise the next one after a lost write or a last
/// answer, or else the last one before.
fn closest<'w>(
    incident: &Incident,
    from_ns: u64,
    windows: &'w [Window<'w>],
) -> Option<&'w Window<'w>> {
    let node = incident.holder_id.as_ref().or(incident.node_id.as_ref());
    let hits =
        |window: &&Window<'_>| node.is_some_and(|node| window.injection.targets.contains(node));

    let until_ns = match incident.kind {
        Kind::NoRecovery => from_ns.saturating_add(SILENCED_WITHIN_NS),
        Kind::Gone { .. } | Kind::Undone(_) | Kind::Other => {
            incident.certain_ns.unwrap_or(u64::MAX)
        }
        _ => from_ns,
    };
    let acting = || {
        windows
            .iter()
            .filter(|window| window.meets(from_ns, until_ns))
    };
    let ended = || windows.iter().filter(|window| window.to_ns < from_ns);
    let has_begun = |window: &&Window<'_>| window.from_ns <= from_ns;
    let is_calm = !acting().any(|window| has_begun(&window));

    // Other faults often end together with a power loss, but only that one changes the files.
    let power_losses = || windows.iter().filter(|window| took_power(window.injection));

    let likeliest = match incident.kind {
        // A node usually crashes over its own files, whatever happens to the others meanwhile.
        Kind::Crash => {
            let is_within =
                |window: &Window<'_>, ns: u64| from_ns < window.to_ns.saturating_add(ns);
            let last_on_node = ended().filter(hits).max_by_key(|window| window.to_ns);

            (power_losses().filter(hits).filter(has_begun))
                .rfind(|window| is_within(window, CRASHES_WITHIN_NS))
                .or_else(|| acting().find(hits))
                .or(last_on_node.filter(|last| is_calm || is_within(last, STARTS_WITHIN_NS)))
        }
        Kind::NoRecovery | Kind::Other => acting().find(hits),
        _ => acting().find(hits).filter(|hit| has_begun(hit) || is_calm),
    };
    likeliest
        .or_else(|| acting().next())
        .or_else(|| ended().max_by_key(|window| window.to_ns))
}

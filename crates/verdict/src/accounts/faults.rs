//! The faults of a run, with the times at which they really acted.

use std::collections::BTreeMap;

use crate::accounts::Run;
use crate::metrics::fault_windows::Window;
use console::excerpt::shortened;
use records::faults;
use records::result::account::Fault;
use records::run::injection::LEFT_OUT;
use records::run::observation::{Harm, Observation};

/// Most characters of a fault's effect. That of an action is a program's output.
const LONGEST_EFFECT: usize = 300;

/// Returns the faults that were injected, and the harmful steps of sequences and scenarios. One that was never healed has no end.
pub(super) fn windows(run: &Run) -> Vec<Window<'_>> {
    let mut windows = Window::all(&run.in_force, u64::MAX);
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
        let is_plain = window.injection.part_of.is_none()
            && faults::find(&window.injection.fault)
                .is_some_and(|row| row.is_survivable && !row.is_scenario);
        if let Some(loss_ns) = losses_ns.get(&window.injection.id).filter(|_| is_plain) {
            window.from_ns = (*loss_ns).min(window.to_ns).max(window.from_ns);
        }
    }

    windows.sort_by_key(|window| window.from_ns);
    windows
}

/// Describes a fault with its real times. The planned end of a scenario is only a limit.
pub(super) fn describe(run: &Run, window: &Window<'_>) -> Fault {
    let injection = window.injection;
    let names = run.names();

    Fault {
        name: injection.fault.clone(),
        part_of: injection.part_of.clone(),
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

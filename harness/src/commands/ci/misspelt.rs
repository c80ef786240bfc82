//! Finds misspelt faults in known failures. In `unless`, such a name lets an entry excuse too much.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::series;
use console::closest::closest;
use databases::Database;
use nemesis::faults::{self, FAULTS};
use records::plan::Target;
use records::run::upgrade;
use verdict::failures::{Entry, Known};

/// Returns a sentence for each name that no system of its entry has. Entries for other systems than these are left alone.
pub(super) fn faults<'a>(known: &'a Known, targets: &[&Target]) -> Vec<(&'a Entry, String)> {
    let by_system = BTreeMap::from_iter(targets.iter().map(|target| (&target.system, *target)));
    let mut problems = Vec::new();

    for entry in &known.entries {
        let mut own = Vec::from_iter(by_system.values().copied());
        own.retain(|target| entry.is_for(&target.system));

        // Only the other names make it necessary to read system files.
        let mut doubtful = entry.fault_names();
        doubtful.retain(|name| faults::find(name).is_none());
        if own.is_empty() || doubtful.is_empty() {
            continue;
        }

        let systems = Vec::from_iter(own.into_iter().flat_map(series::system_of));
        let names = fault_names(&systems);
        for name in doubtful {
            if !names.contains(&name) {
                problems.push((entry, problem(name, &names)));
            }
        }
    }

    problems
}

/// Returns every name under which a run of these systems records a fault.
fn fault_names(systems: &[Arc<dyn Database>]) -> Vec<&str> {
    let mut names = Vec::from_iter(FAULTS.iter().map(|fault| fault.name));
    names.push(upgrade::NAME);

    for system in systems {
        let actions = system.capabilities().actions.keys();
        names.extend(actions.map(String::as_str));
    }

    names
}

fn problem(name: &str, names: &[&str]) -> String {
    let advice = match closest(name, names) {
        Some(meant) => format!("did you mean '{meant}'?"),
        None => "`ordeal list faults` has the names".into(),
    };

    format!(
        "warning: this entry names '{}', which is no fault of its system: {advice}",
        name.escape_debug()
    )
}

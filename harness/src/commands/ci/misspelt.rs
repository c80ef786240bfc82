//! Finds misspelt faults in known failures. In `unless`, such a name lets an entry excuse too much.

use std::collections::BTreeMap;

use crate::nemesis::faults::{self, FAULTS};
use crate::series;
use crate::store::failures::{Entry, Known};
use crate::store::plan::Target;
use crate::store::upgrade;
use crate::util::closest::closest;

/// Returns a sentence for each name that no system of its entry has. Entries for other systems than these are left alone.
pub(super) fn faults<'a>(known: &'a Known, targets: &[&Target]) -> Vec<(&'a Entry, String)> {
    let mut actions: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    let mut problems = Vec::new();

    for entry in &known.entries {
        let own = Vec::from_iter(targets.iter().filter(|target| entry.is_for(&target.system)));
        let is_built_in = |name: &&str| faults::find(name).is_some();
        if own.is_empty() || entry.fault_names().iter().all(is_built_in) {
            continue;
        }
        for target in &own {
            actions
                .entry(&target.system)
                .or_insert_with(|| actions_of(target));
        }

        let mut names = Vec::from_iter(FAULTS.iter().map(|fault| fault.name));
        names.push(upgrade::NAME);
        names.extend(
            own.iter()
                .flat_map(|target| &actions[&*target.system])
                .map(String::as_str),
        );

        let wrong = entry
            .fault_names()
            .into_iter()
            .filter(|name| !names.contains(name));
        problems.extend(wrong.map(|name| (entry, problem(name, &names))));
    }
    problems
}

fn actions_of(target: &Target) -> Vec<String> {
    let system = series::system_of(target);
    system.map_or(Vec::new(), |system| {
        system.capabilities().actions.keys().cloned().collect()
    })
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

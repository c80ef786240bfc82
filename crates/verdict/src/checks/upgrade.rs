//! Checks that the upgrade of `--upgrade-to` has reached every node.

use crate::checks::Output;
use console::counts::counted;
use records::plan::Plan;
use records::run::injection::Injection;
use records::run::upgrade;

/// Returns the verdict unknown if the upgrade did not finish. `None` if the run had none.
pub(super) fn check(plan: &Plan, faults: &[Injection]) -> Option<Output> {
    plan.target.upgrade_to.as_ref()?;
    let layout = plan.layout();
    let tested = layout.services().iter().filter(|one| one.is_tested);
    let of = match layout.has_several() {
        true => format!(
            " of {}",
            Vec::from_iter(tested.map(|one| &*one.name)).join(", ")
        ),
        false => String::new(),
    };
    let done = upgrade::steps(faults)
        .filter(|step| step.effect.is_some())
        .count();
    let output = match upgrade::versions(faults) {
        Some(versions) if done == usize::from(plan.layout().size()) => {
            let (from, to) = (versions.from, versions.to);
            Output::passed(format!(
                "every node{of} went from {from} to {to}, and answered again"
            ))
        }
        _ => {
            let why = upgrade::steps(faults).find_map(|step| step.failure.as_deref());
            let why = why.unwrap_or("the run ended first; give it more --time");
            let nodes = plan.layout().size();
            Output::undecided(format!(
                "the upgrade did not finish, it reached {done} of {}: {why}",
                counted(nodes, "node")
            ))
        }
    };
    Some(output)
}

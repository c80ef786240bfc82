//! Decides whether a plan can have crash states, and gives it the load that they need.
//!
//! Most workloads soon overwrite what a state lacks, so the plan gets lasting writes. If the client pads values, they get 60 bytes
//! unless the user names a size. The recording then recognizes the values in the files, and the replies that came before their
//! value was durable are tested first. With any other client, replies are crash points all the same.
//!
//! In a library, every eighth lasting write has 9,000 or 70,000 bytes instead, so that values span pages and exceed 64 KiB. If the
//! client lacks the verb `write`, every eighth `add` has such a size. `client.max_value_size` limits those sizes, and without that
//! field all values have the same size.

use sandbox::isolation::Wanted;

use crate::{faults, support};
use databases::{Database, Features};
use records::faults::Capability;
use records::plan::Plan;
use records::run::observation::Harm;

/// Size of values in a plan that has none. Plain numbers are too short to be recognized in a file.
const VALUE_SIZE: usize = 60;

/// Returns why no run of this database can have crash states here, as a clause.
pub fn problem_with(system: &dyn Database, sandbox: Wanted) -> Option<String> {
    let of_system = system.capabilities().problem_with_states.map(String::from);
    of_system.or_else(|| support::problem_with_disks(sandbox))
}

/// Returns why this plan cannot have any, as a clause.
pub fn obstacle(plan: &Plan) -> Option<String> {
    let promises = plan.promised();
    let kill = Harm::Kill.to_string();
    let may_end_under = |name: &&String| {
        let is_of_clocks =
            faults::find(name).is_some_and(|fault| fault.needs == Capability::Clocks);
        is_of_clocks && promises.may_end_under.contains(name)
    };
    let mut faults = plan.stimulus.nemesis.iter().chain([&kill]);

    if plan.target.upgrade_to.is_some() {
        Some("a copy has only one of the programs of an upgrade".into())
    } else if promises.may_end_under.contains(&kill) {
        Some("the promises let a node end after a kill".into())
    } else if let Some(name) = plan.stimulus.nemesis.iter().find(may_end_under) {
        Some(format!(
            "the promises let a node end under {name}, and the clock of a copy may go back"
        ))
    } else {
        let void = faults.find(|fault| promises.are_void_under(fault))?;
        Some(format!("the promises do not hold under {void}"))
    }
}

/// Turns crash states on. Most workloads soon overwrite a write, and so hide that a state lacks it.
pub fn add_to(plan: &mut Plan, features: &Features) {
    plan.stimulus.crash_states = true;
    plan.stimulus.load.lasting_writes |= plan.why_no_lasting_writes().is_none();

    if plan.stimulus.load.value_size == 0 && features.pads_values {
        plan.stimulus.load.value_size =
            VALUE_SIZE.min(features.max_value_size.unwrap_or(VALUE_SIZE));
    }
}

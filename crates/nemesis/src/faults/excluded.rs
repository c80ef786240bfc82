//! Keeps a fault from doing what `void_under` excludes.
//!
//! A user may still ask for an excluded fault by its own name. Any other fault leaves the excluded steps out, or is refused
//! if it cannot do without them.

use super::prelude::*;
use cluster::deployment::actions::{ADD_MEMBER, REMOVE_MEMBER};
use records::faults::sequence::Sequence;

/// Returns the names of the faults and actions without which a fault cannot act.
fn always_included(settings: &Settings, view: &View) -> Vec<&'static str> {
    // The user has named the steps, or the signal.
    if Sequence::of_spec(&settings.spec).is_some() || settings.spec.text("how").is_some() {
        return Vec::new();
    }
    let fault = settings.fault;
    let mut names = fault.includes.to_vec();

    // A repair is provoked by a kill, and files are damaged while their node is down.
    let action = view.actions.get(settings.name());
    let is_repair = action.is_some_and(|action| action.when.is_some());
    if fault.power == facts::Power::Lost || fault.leaves_damage || is_repair {
        names.push(facts::KILL.name);
    }
    if fault.changes_members {
        names.extend([ADD_MEMBER, REMOVE_MEMBER]);
    }
    names
}

/// Refuses a fault that cannot do without an excluded one.
pub(super) fn admit(settings: &Settings, view: &View) -> Result<(), String> {
    admit_all(&always_included(settings, view), view)
}

/// Refuses something that includes these faults and actions, if one of them is excluded.
pub(super) fn admit_all(included: &[&str], view: &View) -> Result<(), String> {
    match included
        .iter()
        .find(|name| view.promises.are_void_under(name))
    {
        Some(name) => Err(format!(
            "it always includes {name}, which void_under in [promises] excludes: choose another fault, or add --strict"
        )),
        None => Ok(()),
    }
}

#[test]
fn a_fault_that_needs_an_excluded_one_is_refused_but_not_the_excluded_fault_itself() {
    let is_admitted = |fault: &str, void: &str| {
        let mut view = View::default();
        view.promises.void_under = vec![void.into()];
        admit(&parsed(fault), &view).is_ok()
    };

    for (fault, void) in [
        ("sequence", "partition"),
        ("handover", "partition"),
        ("crash-point", "kill"),
        ("bit-rot", "kill"),
        ("failpoint", "pause"),
        ("evict", "membership"),
        ("rolling-restart", "term"),
    ] {
        assert!(!is_admitted(fault, void), "{fault}");
        assert!(is_admitted(fault, "clock-skew"), "{fault}");
        assert!(is_admitted(void, void), "{void}");
    }
    assert!(is_admitted("sequence:cut A; wait for leader", "partition"));
}

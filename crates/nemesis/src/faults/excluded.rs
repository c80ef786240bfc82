//! Keeps a fault from doing what `void_under` excludes.
//!
//! A user may still ask for an excluded fault by its own name. Any other fault leaves the excluded steps out, or is refused
//! if it cannot do without them.

use super::prelude::*;
use cluster::deployment::actions::{ADD_MEMBER, REMOVE_MEMBER};
use records::faults::sequence::Sequence;

/// Returns the names of the faults and actions without which a fault cannot act.
fn always_included(settings: &Settings, view: &View) -> Vec<&'static str> {
    let fault = settings.fault;
    let is_among = |all: &[&facts::Facts]| all.iter().any(|other| other.name == fault.name);
    let action = view.actions.get(settings.name());

    // The user has named each step of a given sequence.
    let generates_steps =
        is_among(&[&facts::SEQUENCE]) && Sequence::of_spec(&settings.spec).is_none();
    let cuts = generates_steps
        || is_among(&[
            &facts::EVICT,
            &facts::HANDOVER,
            &facts::HEALTHY_CORE,
            &facts::LINK_SCENARIO,
        ]);
    // A repair is provoked by a kill, and files are damaged while their node is down.
    let kills = fault.power == facts::Power::Lost
        || fault.leaves_damage
        || action.is_some_and(|action| action.when.is_some())
        || is_among(&[&facts::BIT_FLIP, &facts::EVICT, &facts::WIPE]);

    let mut names = Vec::new();
    names.extend(cuts.then_some(facts::PARTITION.name));
    names.extend(kills.then_some(facts::KILL.name));
    names.extend(is_among(&[&facts::FAILPOINT]).then_some(facts::PAUSE.name));
    if is_among(&[&facts::EVICT, &facts::MEMBERSHIP]) {
        names.extend([facts::MEMBERSHIP.name, ADD_MEMBER, REMOVE_MEMBER]);
    }
    if is_among(&[&facts::ROLLING_RESTART]) && settings.spec.text("how").is_none() {
        names.push(facts::TERM.name);
    }
    names.retain(|name| *name != fault.name);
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

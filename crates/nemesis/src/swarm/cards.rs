//! The cards of each deck. They follow from what the database can do, and from nothing that the swarm has seen.

use super::{Swarm, View};
use crate::faults::Parse as _;
use crate::faults::{
    self, CATCH_UP, CRASH_POINT, DISK_ERROR, FAILPOINT, Fault, HEALTHY_CORE, LINK_SCENARIO,
    MEMBERSHIP, Move, NEW_MEMBERS, OF_DISKS, PROGRAM, REQUEST_POINT, SCENARIO,
};
use records::faults::{Capability, Family, Power};
use records::plan::FaultSpec;
use records::plan::fault_spec::Chosen;

/// Settings that fit a card to the database. They are no part of the card's name.
const FITTED: [&str; 3] = ["failover", "timeout", "crashes"];

/// Returns the name of a card, under which the journal counts it.
pub(super) fn name(card: &FaultSpec) -> String {
    let mut card = card.clone();
    card.settings.retain(|name, _| !FITTED.contains(&&**name));
    card.to_string()
}

pub(super) fn grid(swarm: &Swarm, view: &View) -> Vec<FaultSpec> {
    faults::grid_cards(view, &swarm.programs)
}

pub(super) fn forms(_: &Swarm, view: &View) -> Vec<FaultSpec> {
    faults::form_cards(view)
}

/// Returns the faults that lead a cluster into a hard case in several steps.
pub(super) fn scenarios(swarm: &Swarm, _: &View) -> Vec<FaultSpec> {
    let mut cards = Vec::new();
    for name in LINK_SCENARIO.scenarios {
        if !OF_DISKS.contains(name) && (*name != NEW_MEMBERS || swarm.has(&MEMBERSHIP)) {
            cards.push(variant(&LINK_SCENARIO, name));
        }
    }
    cards.extend(plain(swarm).filter(|card| card.row().is_solitary));

    // Most members are learners only here, where no fault of a disk can take the last copies of the data.
    if swarm.demotes {
        cards.push(variant(&MEMBERSHIP, Move::FewVoters));
    }
    with_programs(swarm, cards)
}

pub(super) fn single_messages(_: &Swarm, _: &View) -> Vec<FaultSpec> {
    let names = SCENARIO.scenarios.iter();
    names.map(|name| variant(&SCENARIO, name)).collect()
}

pub(super) fn healthy_cores(swarm: &Swarm, _: &View) -> Vec<FaultSpec> {
    let kinds = faults::healthy_core::kinds().filter(|(_, fault)| swarm.has(fault));
    kinds
        .map(|(kind, _)| variant(&HEALTHY_CORE, kind))
        .collect()
}

pub(super) fn requests(_: &Swarm, _: &View) -> Vec<FaultSpec> {
    vec![FaultSpec::plain(REQUEST_POINT.name)]
}

pub(super) fn disk_faults(swarm: &Swarm, _: &View) -> Vec<FaultSpec> {
    let of_disks = plain(swarm).filter(|card| is_of_disks(card.row()));
    let mut cards = Vec::from_iter(of_disks.filter(|card| !card.row().leaves_damage));

    // These scenarios need mounted disks, as the fault `disk-error` does.
    if swarm.has(&DISK_ERROR) {
        cards.extend(OF_DISKS.map(|name| variant(&LINK_SCENARIO, name)));
    }
    with_programs(swarm, cards)
}

/// The fault takes the kinds of files and of damage in turn, so one round in another deck would leave most of them untested.
pub(super) fn damage(swarm: &Swarm, _: &View) -> Vec<FaultSpec> {
    let cards = plain(swarm).filter(|card| card.row().leaves_damage);
    with_programs(swarm, cards.collect())
}

pub(super) fn other_faults(swarm: &Swarm, _: &View) -> Vec<FaultSpec> {
    let others = plain(swarm).filter(|card| !is_of_disks(card.row()) && !card.row().is_solitary);
    with_programs(swarm, others.collect())
}

/// The fault takes the kinds of disk calls in turn. Crash states then show whether the data of a failed call is on the disk.
pub(super) fn errors(swarm: &Swarm, _: &View) -> Vec<FaultSpec> {
    let card = FaultSpec::plain(CRASH_POINT.name).with("means", Chosen::word("error"));
    Vec::from_iter(swarm.has(&DISK_ERROR).then_some(card))
}

/// A node writes a received snapshot only in a catch-up, so no other cluster has those crash states.
pub(super) fn catch_ups(swarm: &Swarm, _: &View) -> Vec<FaultSpec> {
    let card = variant(&LINK_SCENARIO, CATCH_UP);
    Vec::from_iter(swarm.saves_states.then_some(card))
}

pub(super) fn failpoints(_: &Swarm, _: &View) -> Vec<FaultSpec> {
    vec![FaultSpec::plain(FAILPOINT.name)]
}

pub(super) fn tasks(swarm: &Swarm, view: &View) -> Vec<FaultSpec> {
    let names = swarm.faults.iter();
    let actions = names.filter(|name| view.actions.contains_key(*name));
    actions.map(|name| FaultSpec::plain(name)).collect()
}

/// Returns the faults that are neither scenarios nor actions, and have no deck of their own.
fn plain(swarm: &Swarm) -> impl Iterator<Item = FaultSpec> {
    let names = swarm.faults.iter().filter(|name| {
        let fault = faults::record(name);
        !fault.is_scenario
            && !swarm.view.actions.contains_key(*name)
            && ![Capability::Tracing, Capability::Requests].contains(&fault.needs)
    });
    names.map(|name| FaultSpec::plain(name))
}

fn is_of_disks(fault: &Fault) -> bool {
    fault.style.0 == Family::Resource || fault.power == Power::Lost
}

/// Returns a fault with a value for its first setting.
fn variant(fault: &Fault, value: impl ToString) -> FaultSpec {
    FaultSpec::plain(fault.name).with(fault.settings[0].name, Chosen::word(value))
}

/// Adds a card for each program of a node, if the fault can hit one program alone.
fn with_programs(swarm: &Swarm, mut cards: Vec<FaultSpec>) -> Vec<FaultSpec> {
    for card in cards.clone() {
        if card.row().has_setting(PROGRAM.name) {
            for program in &swarm.programs {
                cards.push(card.clone().with(PROGRAM.name, Chosen::word(program)));
            }
        }
    }
    cards
}

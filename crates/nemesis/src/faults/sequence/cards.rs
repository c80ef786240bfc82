//! The kinds of sequences as specs, which the swarm deals like cards.

use records::faults::sequence::Form;
use records::plan::fault_spec::Chosen;

use super::generator::{Crashes, Repertoire};
use super::{FORM, SEQUENCE};
use crate::faults::prelude::*;
use crate::faults::{FaultSpec, Parse as _};

/// Returns one spec for each cell of the grid that the database allows. Each pause and each crash also comes once for each
/// of these programs of a node.
pub(crate) fn grid_cards(view: &View, programs: &[String]) -> Vec<FaultSpec> {
    let mut cards = Vec::new();
    for cell in repertoire(view).iter().flat_map(Repertoire::cells) {
        let card = cell.chosen_in(of_form(Form::Grid));

        for program in programs.iter().filter(|_| cell.stops_nodes()) {
            cards.push(card.clone().with(PROGRAM.name, Chosen::word(program)));
        }
        cards.push(card);
    }
    cards
}

/// Returns a spec for each other form that the database allows, as often as the form's weight says.
pub(crate) fn form_cards(view: &View) -> Vec<FaultSpec> {
    let mut cards = Vec::new();
    for (form, weight) in repertoire(view).iter().flat_map(Repertoire::forms) {
        if form != Form::Grid {
            cards.extend((0..weight).map(|_| of_form(form)));
        }
    }
    cards
}

fn of_form(form: Form) -> FaultSpec {
    FaultSpec::plain(SEQUENCE.name).with(FORM, Chosen::word(form))
}

/// Returns the steps that a group of nodes allows, if possible the leader's group. `None` if no group can play sequences.
fn repertoire(whole: &View) -> Option<Repertoire> {
    let settings = FaultSpec::plain(SEQUENCE.name).check().ok()?;
    let views = settings.views(whole).ok()?;

    let view = views
        .iter()
        .max_by_key(|view| view.nodes == view.layout.led())?;
    Some(Repertoire::of(view, Duration::ZERO, Crashes::Yes))
}

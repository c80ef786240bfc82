//! The first screen of a failure: a headline, a sentence, the suspect and one picture.
//!
//! ```text
//! account ─► lanes (what is shown) ─► layout (where) ─► svg
//! ```
//!
//! To stay small, the picture shows only those steps of a transaction that touch the keys involved, and only the relevant element
//! of a list with its neighbours.

mod axis;
mod lanes;
mod layout;
mod rings;
mod svg;
#[cfg(test)]
mod tests;
mod text;
mod wording;

use maud::{Html, html};

use crate::account::words;
use crate::crash_state::{self, FailedCopy};
use crate::document::{self, Block, Fact};
use crate::{frames, pictures, sequence};
use records::result::account::Account;

pub(super) use text::clipped;
pub(super) use wording::{
    LONGEST_HEADLINE, capitalized, headline, quotation, sentence, suspect, taken,
};

/// Widths of the picture in pixels: on a page, on a phone, and in an issue tracker.
const ROOMY: i32 = 1060;
const TIGHT: i32 = 360;
const IN_FILE: i32 = 880;

/// Describes how a failure showed, for a reader who has read its headline. A page and `report.md` begin with this.
pub(super) fn found(account: &Account, headline: &str, more: Vec<Fact>) -> Vec<Block> {
    if let Some(copy) = FailedCopy::of(&account.detection) {
        return copy.description(more);
    }
    let quoted = quotation(&account.detection).filter(|text| !headline.contains(text));
    let facts = frames::first_wrong(&account.frames).into_iter().chain(more);

    let mut blocks = vec![Block::Lead(sentence(account))];
    blocks.extend(
        quoted
            .into_iter()
            .chain(words::logged(account))
            .map(Block::Quotation),
    );
    blocks.push(Block::Facts(facts.collect()));
    blocks
}

/// Returns all that follows the headline on a page. `proven` has a result of experiments, with its label.
pub(super) fn opening(
    account: &Account,
    headline: &str,
    proven: Option<(&'static str, Html)>,
) -> Html {
    if let Some(copy) = FailedCopy::of(&account.detection) {
        return crash_state::html::opening(copy, proven);
    }

    let mut facts = Vec::from_iter(proven.map(|(label, answer)| Fact::proven(label, answer)));
    facts.extend(suspect(account).map(|suspect| Fact::new("Suspect", suspect)));
    facts.extend(words::other_suspects(account).map(|other| Fact::new("Also", other + ".")));
    document::html(&found(account, headline, facts))
}

/// Returns what shows the failure best first: the last calls before a simulated crash, the frames of steps, or the picture.
pub(super) fn illustration(account: &Account, frames: Html) -> Html {
    match &account.detection.crash_state {
        Some(state) if !state.calls().is_empty() => document::html(&[crash_state::calls(state)]),
        _ if account.frames.part_of.is_some() => html! { (frames) (figure(account)) },
        _ => {
            html! { (document::html(&sequence::without_frames(account))) (figure(account)) (frames) }
        }
    }
}

/// Returns the diagram of the links between nodes. The links have the positions of their senders and receivers.
pub(super) fn links(cut_links: &[[usize; 2]], nodes: &[String]) -> Html {
    html! {
        svg viewBox={ "0 0 " (rings::DIAGRAM) " " (rings::DIAGRAM) } role="img" aria-label="The links between the nodes" {
            (rings::partition(cut_links, nodes, [0, 0]))
        }
    }
}

/// Returns the picture for a page. Its text cannot flow, so the style sheet chooses one of two layouts.
pub(super) fn figure(account: &Account) -> Html {
    let description = sentence(account);

    html! {
        figure.story {
            @for (class, width) in [("roomy", ROOMY), ("tight", TIGHT)] {
                @let (content, height) = svg::draw(account, width);
                svg class=(class) viewBox={ "0 0 " (width) " " (height) } role="img" aria-label=(description) { (content) }
            }
        }
    }
}

/// Returns the picture of a failure as an SVG file.
pub fn picture(account: &Account) -> String {
    let (content, height) = svg::draw(account, IN_FILE);
    pictures::file(
        &sentence(account),
        &format!("0 0 {IN_FILE} {height}"),
        &content,
    )
}

/// Returns a text with a button that copies it.
pub(super) fn to_copy(content: &str) -> Html {
    html! {
        div.repeat {
            div {
                pre tabindex="0" { code { (content) } }
                button.copy type="button" hidden { "Copy" }
            }
        }
    }
}

//! The first screen of a failure: a headline, a sentence, the suspect and one picture.
//!
//! ```text
//! account ─► lanes (what is shown) ─► layout (where) ─► svg
//! ```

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
use crate::pictures;
use records::result::account::Account;

pub(super) use text::clipped;
pub(super) use wording::{
    LONGEST_HEADLINE, capitalized, headline, quotation, sentence, suspect, taken,
};

/// Widths of the picture in pixels: on a page, on a phone, and in an issue tracker.
const ROOMY: i32 = 1060;
const TIGHT: i32 = 360;
const IN_FILE: i32 = 880;

/// Returns all that follows the headline. `proven` has a result of experiments, with its label.
pub(super) fn opening(account: &Account, headline: &str, proven: Option<(&str, Html)>) -> Html {
    if let Some(copy) = FailedCopy::of(&account.detection) {
        return crash_state::html::opening(copy, proven);
    }

    html! {
        p.lead { (sentence(account)) }
        @if let Some(quotation) = quotation(&account.detection).filter(|text| !headline.contains(text)) {
            blockquote { pre { (quotation) } }
        }
        @if let Some(logged) = words::logged(account) {
            blockquote { pre { (logged) } }
        }
        dl.why {
            @if let Some((label, answer)) = proven {
                dt.proven { (label) }
                dd { (answer) }
            }
            @if let Some(suspect) = suspect(account) {
                dt { "Suspect" }
                dd { (suspect) }
            }
            @for other in words::other_suspects(account) {
                dt { "Also" }
                dd { (capitalized(&other)) "." }
            }
        }
    }
}

/// Returns what shows the failure best: the last calls before a simulated crash, or else the picture.
pub(super) fn illustration(account: &Account) -> Html {
    match &account.detection.crash_state {
        Some(state) if !state.calls().is_empty() => crash_state::html::calls(state),
        _ => figure(account),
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

//! Frame of all pages, and the parts of those that compare runs.

use std::path::Path;

use maud::{DOCTYPE, Html, html};

use crate::html::finish;
use crate::palette;
use console::exit::RunVerdict;

const STYLE: &str = concat!(include_str!("style.css"), include_str!("plots.css"));

/// Returns a whole page. It loads nothing.
pub fn small_page(title: &str, heading: &str, about: &str, body: Html) -> String {
    let body = html! {
        body {
            main {
                header { h1 { (heading) } p { (about) } }
                (body)
            }
        }
    };
    frame(title, "", body)
}

/// Returns a page with the element `body`. `style` is added to that of all pages.
pub fn frame(title: &str, style: &'static str, body: Html) -> String {
    finish(html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="color-scheme" content="light dark";
                link rel="icon" href="data:,";
                title { (title) }
                style {
                    (Html::from_already_escaped(palette::style_sheet()))
                    (Html::from_already_escaped_const(STYLE))
                    (Html::from_already_escaped_const(style))
                }
            }
            (body)
        }
    })
}

/// Returns the coloured word for a verdict. It links to the report, if the run has a folder.
pub fn verdict(verdict: RunVerdict, run: Option<&Path>) -> Html {
    let tone = match verdict {
        RunVerdict::Valid => " valid",
        RunVerdict::Unknown => "",
        _ => " invalid",
    };
    let word = html! { span class={ "badge" (tone) } { (verdict.word()) } };

    match run {
        Some(run) => html! { a href=(run.join(records::REPORT).display()) { (word) } },
        None => word,
    }
}

//! Frame of all pages, and the parts of those that compare runs.

use std::path::Path;

use maud::{DOCTYPE, Markup, PreEscaped, html};

use crate::html::finish;
use crate::palette;
use console::exit::RunVerdict;

const STYLE: &str = concat!(include_str!("style.css"), include_str!("plots.css"));

/// Returns a whole page. It loads nothing.
pub fn small_page(title: &str, heading: &str, about: &str, body: Markup) -> String {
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
pub fn frame(title: &str, style: &str, body: Markup) -> String {
    finish(html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="color-scheme" content="light dark";
                link rel="icon" href="data:,";
                title { (title) }
                style { (PreEscaped(palette::style_sheet())) (PreEscaped(STYLE)) (PreEscaped(style)) }
            }
            (body)
        }
    })
}

/// Returns the coloured word for a verdict. It links to the report, if the run has a folder.
pub fn verdict(verdict: RunVerdict, run: Option<&Path>) -> Markup {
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

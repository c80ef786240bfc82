//! Frame of the pages that compare runs.

use std::path::Path;

use crate::report::html::{Html, text};
use crate::report::palette;
use crate::store;
use crate::util::exit::RunVerdict;

const STYLE: &str = include_str!("style.css");

/// Returns a whole page. It loads nothing. `about` and `body` are markup.
pub fn small_page(title: &str, heading: &str, about: &str, body: &str) -> String {
    let heading = text(heading);
    let body = format!(
        "<body>\n<main>\n<header>\n<h1>{heading}</h1>\n<p>{about}</p>\n</header>\n{body}</main>\n</body>"
    );
    frame(title, "", &body)
}

/// Returns a page with the element `body`. `style` is added to that of all pages.
pub fn frame(title: &str, style: &str, body: &str) -> String {
    let title = text(title);
    format!(
        "<!DOCTYPE html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <meta name=\"color-scheme\" content=\"light dark\">\n<link rel=\"icon\" href=\"data:,\">\n\
         <title>{title}</title>\n<style>\n{}{STYLE}{style}</style>\n</head>\n{body}\n</html>\n",
        palette::style_sheet(),
    )
}

/// Returns the coloured word for a verdict. It links to the report, if the run has a folder.
pub fn verdict(verdict: RunVerdict, run: Option<&Path>) -> Html {
    let tone = match verdict {
        RunVerdict::Valid => " valid",
        RunVerdict::Unknown => "",
        _ => " invalid",
    };
    let word = format!("<span class=\"badge{tone}\">{}</span>", verdict.word());
    Html::raw(match run {
        Some(run) => {
            let report = text(run.join(store::REPORT).display());
            format!("<a href=\"{report}\">{word}</a>")
        }
        None => word,
    })
}

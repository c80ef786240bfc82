//! Static plots as separate SVG files, for papers and issues. Each file works by itself.

use maud::{Html, html};

use crate::data::Data;
use crate::html::finish;
use crate::{palette, plots, story};
use records::series::campaign::PICTURE;

/// Styles of drawings. The page's style sheet contains the same ones.
const STYLE: &str = ":root{--ground:#fbfbfa;--card:#fff;background:var(--ground);font-family:system-ui,sans-serif}\
@media screen and (prefers-color-scheme:dark){:root{--ground:#14171a;--card:#1b1f24}}\
.band{opacity:.13}.stall{opacity:.4}\
.moment{stroke:var(--moment);stroke-width:2px;vector-effect:non-scaling-stroke}\
.pattern{fill:none;stroke:var(--card);stroke-width:1.5;stroke-opacity:.75}";

/// Returns all plots for which the run has data, each with its file name and its SVG.
pub fn pictures(data: &Data<'_>) -> Vec<(String, String)> {
    let definitions = plots::definitions(data);
    let plots = data.panels().iter().filter_map(|panel| {
        let (open, content) = panel.svg.as_ref().ok()?.split_once('>')?;
        let (content, _) = content.rsplit_once("</svg>")?;
        let view_box = open.split_once("viewBox=\"")?.1.split('"').next()?;

        let picture = file(
            &panel.title,
            view_box,
            &html! { (definitions) (Html::from_already_escaped(content.to_owned())) },
        );
        Some((format!("{}.svg", name(&panel.title)), picture))
    });

    let failure = data
        .account
        .as_ref()
        .map(|account| (PICTURE.into(), story::picture(account)));
    plots.chain(failure).collect()
}

/// Returns an SVG file with the colours that its content refers to.
pub(super) fn file(title: &str, view_box: &str, content: &Html) -> String {
    finish(html! {
        svg xmlns="http://www.w3.org/2000/svg" viewBox=(view_box) role="img" {
            title { (title) }
            style { (Html::from_already_escaped(palette::style_sheet())) (Html::from_already_escaped_const(STYLE)) }
            (content)
        }
    })
}

/// Converts a title to a file name, such as `latency-of-read`.
fn name(title: &str) -> String {
    let letters = title.chars().map(|letter| match letter {
        letter if letter.is_ascii_alphanumeric() => letter.to_ascii_lowercase(),
        _ => '-',
    });
    letters.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use verdict::fixture;

    #[test]
    fn pictures_have_names_of_their_own_and_all_that_they_refer_to() {
        let run = fixture::invalid();
        let pictures = pictures(&Data::new(&run));
        assert!(
            pictures
                .iter()
                .any(|(name, _)| name == "latency-of-read.svg")
        );
        for (at, (name, picture)) in pictures.iter().enumerate() {
            assert!(
                pictures[..at].iter().all(|(other, _)| other != name),
                "{name}"
            );
            assert!(picture.starts_with("<svg xmlns="), "{name}");
            for used in picture.split("var(--").skip(1) {
                let variable = used.split(')').next().unwrap_or("");
                assert!(
                    picture.contains(&format!("--{variable}:")),
                    "{variable} in {name}"
                );
            }
            for used in picture.split("url(#").skip(1) {
                let id = used.split(')').next().unwrap_or("");
                assert!(picture.contains(&format!("id=\"{id}\"")), "{id} in {name}");
            }
        }
    }
}

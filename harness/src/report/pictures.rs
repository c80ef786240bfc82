//! Static plots as separate SVG files, for papers and issues. Each file works by itself.

use crate::report::data::Data;
use crate::report::{html, palette, plots};

/// Styles of drawings. The page's style sheet contains the same ones.
const STYLE: &str = ":root{--ground:#fbfbfa;--card:#fff;background:var(--ground);font-family:system-ui,sans-serif}\
@media screen and (prefers-color-scheme:dark){:root{--ground:#14171a;--card:#1b1f24}}\
.band{opacity:.13}.stall{opacity:.4}\
.moment{stroke:var(--moment);stroke-width:2px;vector-effect:non-scaling-stroke}\
.pattern{fill:none;stroke:var(--card);stroke-width:1.5;stroke-opacity:.75}";

/// Returns all plots for which the run has data, each with its file name and its SVG.
pub fn pictures(data: &Data<'_>) -> Vec<(String, String)> {
    let style = format!("<style>{}{STYLE}</style>", palette::style_sheet());
    let definitions = plots::definitions(data).into_string();
    (data.panels().iter())
        .filter_map(|panel| {
            let svg = panel.svg.as_ref().ok()?;
            let (open, content) = svg.split_once('>')?;
            let open = open.replacen("<svg", "<svg xmlns=\"http://www.w3.org/2000/svg\"", 1);
            let title = html::text(&panel.title);
            let picture =
                format!("{open}>\n<title>{title}</title>\n{style}\n{definitions}{content}\n");
            Some((format!("{}.svg", name(&panel.title)), picture))
        })
        .collect()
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
    use super::super::fixture;
    use super::*;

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

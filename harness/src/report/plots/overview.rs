//! First drawing of the page. It shows faults, the service that clients got, and the anomaly on one
//! time axis.

use crate::metrics::outages::Outage;
use crate::report::account::words;
use crate::report::data::Data;
use crate::report::html::Html;
use crate::report::palette::Colour;
use crate::report::plots::canvas::{Screen, seconds};
use crate::report::plots::strip::{Bar, Row, Words, strip};
use crate::report::plots::{Panel, bands, rate};
use crate::report::units;

/// Returns a strip of faults, outages and the anomaly, with the rate of operations below it.
///
/// The result contains one version for wide screens and one for narrow screens. The style sheet
/// shows the version that fits.
pub fn overview(data: &Data<'_>) -> Html {
    let stacks = [("wide", Screen::Wide), ("narrow", Screen::Narrow)].map(|(class, screen)| {
        let panels: String = (panels(data, screen).iter())
            .map(Panel::to_string)
            .collect();
        format!("<div class=\"{class}\">\n{panels}</div>\n")
    });
    Html::raw(stacks.concat())
}

fn panels(data: &Data<'_>, screen: Screen) -> Vec<Panel> {
    let mut panels = Vec::new();
    let mut rows = bands::rows(data);
    rows.extend(outages(data));
    rows.extend(anomaly(data));
    if !rows.is_empty() {
        panels.push(Panel {
            title: "Faults, and times without service".into(),
            about: "Each bar is one fault (pale: it had no measured effect), or a stretch in which no client of the whole cluster was served.".into(),
            legend: Vec::new(),
            svg: strip(data, screen, 34, &rows),
            left_out: None,
        });
    }
    if let Some((svg, _)) = rate::draw(data, screen, 150) {
        panels.push(Panel {
            title: "What clients got".into(),
            about: "Operations completed a second.".into(),
            legend: rate::legend(data),
            svg,
            left_out: None,
        });
    }
    panels
}

/// Returns the rows of outages. The longest outage has its own row with a label, because the label
/// may not fit between the other bars.
fn outages(data: &Data<'_>) -> Vec<Row> {
    let Some(longest) = data.outages.longest() else {
        return Vec::new();
    };
    let bar = |outage: &Outage, words: Words| Bar {
        from: seconds(outage.from_ns),
        to: seconds(outage.to_ns),
        colour: Colour::HEAT[0],
        opacity: 0.95,
        words,
    };
    let row = |label: &str, bars: Vec<Bar>| Row {
        label: label.into(),
        bars,
    };
    let named = bar(
        &longest,
        Words::Beside(units::duration(longest.length_ns())),
    );
    match data.outages.all.as_slice() {
        [_] => vec![row("no service", vec![named])],
        all => vec![
            row(
                "no service",
                all.iter().map(|one| bar(one, Words::None)).collect(),
            ),
            row("the longest", vec![named]),
        ],
    }
}

/// Returns the row with the moment of the headline. `None` if it has none.
fn anomaly(data: &Data<'_>) -> Option<Row> {
    let first = data.first()?;
    let moment_ns = first.at_ns?;
    let name = units::shortened(&words::name(first), 40);
    Some(Row {
        label: first.violation.map_or("failure", |_| "anomaly").into(),
        bars: vec![Bar {
            from: seconds(moment_ns),
            to: seconds(moment_ns),
            colour: Colour::MOMENT,
            opacity: 1.0,
            words: Words::Beside(format!("{name} at {}", units::moment(moment_ns))),
        }],
    })
}

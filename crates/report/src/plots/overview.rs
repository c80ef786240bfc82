//! First drawing of the page. It shows faults, the service that clients got, and the anomaly on one
//! time axis.

use maud::{Html, html};

use crate::account::words;
use crate::data::Data;
use crate::palette::Colour;
use crate::plots::canvas::Screen;
use crate::plots::strip::{Bar, Row, Words};
use crate::plots::{Panel, bands, outages, rate};
use crate::units;

/// Returns a strip of faults, outages and the anomaly, with the rate of operations below it.
///
/// The result contains one version for wide screens and one for narrow screens. The style sheet
/// shows the version that fits. The script replaces both by plots that zoom.
pub fn overview(data: &Data<'_>) -> Html {
    html! {
        div.overview {
            div id="live-overview" hidden {}
            div class="static" {
                div.wide { @for panel in panels(data, Screen::Wide) { (panel) } }
                div.narrow { @for panel in panels(data, Screen::Narrow) { (panel) } }
            }
        }
    }
}

fn panels(data: &Data<'_>, screen: Screen) -> Vec<Panel> {
    let mut panels = Vec::new();
    panels.extend(bands::panel(data, screen, anomaly(data)));
    panels.extend(outages::panel(data, screen));

    if let Some((svg, _)) = rate::draw(data, screen, 150) {
        let panel = Panel::new("What clients got", "Operations completed a second.", svg);
        panels.push(panel.with_legend(rate::legend(data)));
    }
    panels
}

/// Returns the row with the moment of the headline. `None` if it has none.
fn anomaly(data: &Data<'_>) -> Option<Row> {
    let first = data.first()?;
    let moment_ns = first.at_ns?;
    let name = units::shortened(&words::name(first), 40);
    Some(Row {
        label: first.proof.as_ref().map_or("failure", |_| "anomaly").into(),
        bars: vec![Bar {
            words: Words::Beside(format!("{name} at {}", units::moment(moment_ns))),
            ..Bar::new(moment_ns, moment_ns, Colour::MOMENT, 1.0)
        }],
    })
}

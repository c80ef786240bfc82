//! Faults in the plots: shaded bands behind every plot, the line at the anomaly, and a strip with a
//! row for each kind or shape of fault.

use maud::{Html, html};

use crate::data::Data;
use crate::fault_groups::FaultGroup;
use crate::fault_styles;
use crate::palette::Colour;
use crate::plots::Panel;
use crate::plots::canvas::Screen;
use crate::plots::strip::{Bar, Row, strip};

/// Most faults, and most stalls, that a plot shades. More would be stripes that hide the data.
pub const MOST_SHADED: usize = 30;

/// Returns the SVG definitions `#bands` and `#moment`, each one unit wide and high. The page
/// contains them once, and every plot refers to them.
pub fn definitions(data: &Data<'_>) -> Html {
    let x = |ns: u64| ns as f64 / data.end_ns.max(1) as f64;
    let band = |class: &str, colour: Colour, from_ns: u64, to_ns: u64| {
        let left = x(from_ns);
        let width = (x(to_ns.min(data.end_ns)) - left).max(0.0008);
        html! { rect class=(class) x=(format!("{left:.5}")) width=(format!("{width:.5}")) height="1" fill=(colour.css()) {} }
    };

    html! {
        svg.definitions width="0" height="0" aria-hidden="true" {
            defs {
                (fault_styles::definitions(&data.faults()))
                g id="bands" {
                    @if data.windows.len() <= MOST_SHADED {
                        @for window in &data.windows {
                            (band("band", Colour::fault(&window.injection.fault), window.from_ns, window.to_ns))
                        }
                    }
                    @if data.stalls().count() <= MOST_SHADED {
                        @for (from_ns, to_ns) in data.stalls() { (band("stall", Colour::STALL, from_ns, to_ns)) }
                    }
                }
                g id="moment" {
                    @if let Some(moment_ns) = data.first().and_then(|first| first.at_ns) {
                        @let at = format!("{:.5}", x(moment_ns));
                        line.moment x1=(at) x2=(at) y1="0" y2="1" {}
                    }
                }
            }
        }
    }
}

/// Returns a row for each group of faults, and one for stalls of the harness. A bar is solid if an
/// effect was measured, and pale if not.
fn rows(data: &Data<'_>, groups: &[FaultGroup<'_>]) -> Vec<Row> {
    let mut rows = Vec::new();
    for group in groups {
        let mut bars = Vec::new();
        for window in group.windows(data) {
            let opacity = window.injection.effect.as_ref().map_or(0.3, |_| 0.9);
            let colour = Colour::fault_fill(group.kind);
            bars.push(Bar::new(window.from_ns, window.to_ns, colour, opacity));
        }
        let label = group.label().into();
        rows.push(Row { label, bars });
    }

    let stalls: Vec<Bar> = (data.stalls())
        .map(|(from_ns, to_ns)| Bar::new(from_ns, to_ns, Colour::STALL, 0.9))
        .collect();
    if !stalls.is_empty() {
        rows.push(Row {
            label: "stalls".into(),
            bars: stalls,
        });
    }
    rows
}

/// Returns the plot of faults, with a `last` row below them. `None` if it has no rows.
pub fn panel(data: &Data<'_>, screen: Screen, last: Option<Row>) -> Option<Panel> {
    let groups = FaultGroup::rows(data);
    let mut rows = rows(data, &groups);
    rows.extend(last);

    let shapes = groups.iter().filter(|group| group.shape.is_some());
    let mut legend: Vec<_> = shapes
        .map(|group| {
            (
                Colour::fault(group.kind),
                format!("{}, by shape", group.kind),
            )
        })
        .collect();
    legend.dedup();

    let about = "A pale bar had no measured effect.";
    (!rows.is_empty())
        .then(|| Panel::new("Faults", about, strip(data, screen, 30, &rows)).with_legend(legend))
}

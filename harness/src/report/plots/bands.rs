//! Faults in the plots: shaded bands behind every plot, the line at the anomaly, and a strip with a
//! row for each kind of fault.

use std::fmt::Write;

use crate::report::data::Data;
use crate::report::fault_styles;
use crate::report::html::Html;
use crate::report::palette::Colour;
use crate::report::plots::Panel;
use crate::report::plots::canvas::{Screen, seconds};
use crate::report::plots::strip::{Bar, Row, Words, strip};

/// Returns the SVG definitions `#bands` and `#moment`, each one unit wide and high. The page
/// contains them once, and every plot refers to them.
pub fn definitions(data: &Data<'_>) -> Html {
    let mut out = String::from(
        "<svg class=\"definitions\" width=\"0\" height=\"0\" aria-hidden=\"true\"><defs>\n",
    );
    out.push_str(&fault_styles::definitions(&data.faults()));
    out.push_str("<g id=\"bands\">");
    let x = |ns: u64| ns as f64 / data.end_ns.max(1) as f64;
    let band = |out: &mut String, class: &str, colour: Colour, from_ns: u64, to_ns: u64| {
        let (left, right) = (x(from_ns), x(to_ns.min(data.end_ns)));
        let _ = write!(
            out,
            "<rect class=\"{class}\" x=\"{left:.5}\" width=\"{:.5}\" height=\"1\" fill=\"{}\"/>",
            (right - left).max(0.0008),
            colour.css()
        );
    };
    for window in &data.windows {
        let colour = Colour::fault(&window.injection.fault);
        band(&mut out, "band", colour, window.from_ns, window.to_ns);
    }
    for (from_ns, to_ns) in data.stalls() {
        band(&mut out, "stall", Colour::STALL, from_ns, to_ns);
    }
    out.push_str("</g>\n<g id=\"moment\">");
    if let Some(moment_ns) = data.first().and_then(|first| first.at_ns) {
        let _ = write!(
            out,
            "<line class=\"moment\" x1=\"{at:.5}\" x2=\"{at:.5}\" y1=\"0\" y2=\"1\"/>",
            at = x(moment_ns)
        );
    }
    out.push_str("</g></defs></svg>\n");
    Html::raw(out)
}

/// Returns a row for each kind of fault, and one for stalls of the harness. A bar is solid if an
/// effect was measured, and pale if not.
pub fn rows(data: &Data<'_>) -> Vec<Row> {
    let mut rows: Vec<Row> = (data.faults().iter())
        .map(|kind| Row {
            label: kind.to_string(),
            bars: (data.windows.iter().filter(|w| w.injection.fault == *kind))
                .map(|window| Bar {
                    from: seconds(window.from_ns),
                    to: seconds(window.to_ns),
                    colour: Colour::fault_fill(kind),
                    opacity: if window.injection.effect.is_some() {
                        0.9
                    } else {
                        0.3
                    },
                    words: Words::None,
                })
                .collect(),
        })
        .collect();
    let stalls: Vec<Bar> = (data.stalls())
        .map(|(from_ns, to_ns)| Bar {
            from: seconds(from_ns),
            to: seconds(to_ns),
            colour: Colour::STALL,
            opacity: 0.9,
            words: Words::None,
        })
        .collect();
    if !stalls.is_empty() {
        rows.push(Row {
            label: "stalls".into(),
            bars: stalls,
        });
    }
    rows
}

/// Returns the plot of faults. `None` if there were no faults and no stalls.
pub fn faults(data: &Data<'_>) -> Option<Panel> {
    let rows = rows(data);
    (!rows.is_empty()).then(|| Panel {
        title: "Faults".into(),
        about: "Each bar is one fault, from its injection to its heal. Pale bars had no measured effect. Every plot shades the same times. In a stall this machine did not run the harness, so an outage then may not be the database's.".into(),
        legend: Vec::new(),
        svg: strip(data, Screen::Wide, 30, &rows),
        left_out: None,
    })
}

//! Plot of availability by node: the share of operations sent to a node that it served.

use crate::data::Data;
use crate::palette::Colour;
use crate::plots::Panel;
use crate::plots::bins::Bins;
use crate::plots::canvas::Screen;
use crate::plots::strip::{Bar, Row, strip};
use crate::units;
use verdict::metrics::operations::Counts;

/// Returns the plot, with a row for each node. `None` if there were no operations.
pub fn panel(data: &Data<'_>) -> Option<Panel> {
    let samples = &data.samples;
    if data.counts.total() == 0 {
        return None;
    }
    let bins = Bins::new(data.end_ns, 1_000_000_000);
    let mut counts = vec![vec![Counts::default(); bins.count]; samples.nodes.all.len()];
    for sample in samples.iter() {
        counts[sample.node as usize][bins.of(sample.start_ns)].add(sample.answer);
    }
    let rows: Vec<Row> = (samples.nodes.all.iter().zip(&counts))
        .map(|(node, counts)| Row {
            label: data.names.of(node).into(),
            bars: bars(counts, &bins, data.end_ns),
        })
        .collect();
    let about = format!(
        "Of the operations sent to a node in each {}, how many were served.",
        units::round(bins.width_ns)
    );
    let legend = vec![
        (Colour::HEAT[0], "none served".into()),
        (Colour::HEAT[1], "less than half".into()),
        (Colour::HEAT[2], "less than all".into()),
        (Colour::OK, "all served".into()),
    ];
    let svg = strip(data, Screen::Wide, 32, &rows);
    Some(Panel::new("Availability by node", &about, svg).with_legend(legend))
}

/// Returns the bars of a row. Neighbouring periods of the same colour become one bar.
fn bars(counts: &[Counts], bins: &Bins, end_ns: u64) -> Vec<Bar> {
    let shades: Vec<Option<(Colour, f64)>> = (counts.iter())
        .map(|counts| match (counts.served(), counts.total()) {
            (_, 0) => None,
            (0, _) => Some((Colour::HEAT[0], 0.95)),
            (served, total) if served == total => Some((Colour::OK, 0.3)),
            (served, total) if 2 * served < total => Some((Colour::HEAT[1], 0.95)),
            _ => Some((Colour::HEAT[2], 0.95)),
        })
        .collect();
    let mut bars = Vec::new();
    let mut at = 0;
    for run in shades.chunk_by(|a, b| a == b) {
        if let Some((colour, opacity)) = run[0] {
            let from_ns = bins.width_ns * at as u64;
            let to_ns = from_ns + bins.width_ns * run.len() as u64;
            bars.push(Bar::new(from_ns, to_ns.min(end_ns), colour, opacity));
        }
        at += run.len();
    }
    bars
}

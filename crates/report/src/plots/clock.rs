//! Plots of clock offsets and full disks, as the nodes reported them.

use crate::data::Data;
use crate::palette::Colour;
use crate::plots::bins::Bins;
use crate::plots::canvas::{Axes, Screen};
use crate::plots::strip::{Bar, Row, strip};
use crate::plots::{Panel, node_legend};
use records::faults::{self, DISK_FULL, Reported};
use records::run::observation::{self, NodeStatus};

/// Returns the plots of clock offsets and of full disks, each only if the run had such faults.
pub fn panels(data: &Data<'_>) -> Vec<Panel> {
    let has = |sign| (data.faults().iter()).any(|name| faults::of(name).reported == Some(sign));
    let mut panels = Vec::new();
    if has(Reported::ClockOffset) {
        panels.extend(offsets(data));
    }
    if has(Reported::FullDisk) {
        panels.push(disks(data));
    }
    panels
}

fn statuses<'a>(data: &'a Data<'_>) -> impl Iterator<Item = (u64, usize, Option<&'a NodeStatus>)> {
    observation::probes(&data.run.observations)
        .filter_map(|(time_ns, node, status)| Some((time_ns, data.node(node)?, status)))
}

fn offsets(data: &Data<'_>) -> Option<Panel> {
    let bins = Bins::new(data.end_ns, 200_000_000);
    let mut offsets: Vec<Vec<Option<f64>>> = vec![vec![None; bins.count]; data.nodes.len()];
    let mut any = false;
    for (time_ns, node, status) in statuses(data) {
        if let Some(offset) = status.and_then(|status| status.clock_offset_ms) {
            any = true;
            let widest = &mut offsets[node][bins.of(time_ns)];
            if widest.is_none_or(|widest| offset.abs() > widest.abs()) {
                *widest = Some(offset);
            }
        }
    }
    if !any {
        return None;
    }
    let ticks = [
        (-3_600_000.0, "−1 h"),
        (-60_000.0, "−1 min"),
        (-1_000.0, "−1 s"),
        (0.0, "0"),
        (1_000.0, "+1 s"),
        (60_000.0, "+1 min"),
        (3_600_000.0, "+1 h"),
    ];
    let high = scale(7_200_000.0);
    let ticks = ticks.map(|(ms, label)| (scale(ms), label.to_string()));
    let axes = Axes::wide(data, 210, (-high, high), ticks.into());
    let svg = axes.draw(|canvas| {
        for (node, offsets) in offsets.iter().enumerate() {
            let points = offsets.iter().enumerate();
            let points = points.map(|(at, offset)| {
                (
                    bins.middle(at, data.end_ns),
                    offset.map(|ms| scale(ms).clamp(-high, high)),
                )
            });
            canvas.line(points, Colour::node(node))?;
        }
        Ok(())
    });
    let about = "Each node's wall clock against the harness' own; offsets of less than 10 ms are drawn as none.";
    Some(Panel::new("Clock offset", about, svg).with_legend(node_legend(data)))
}

/// Maps an offset in milliseconds to a logarithmic scale for both signs. Offsets below 10 ms become
/// 0.
fn scale(ms: f64) -> f64 {
    ms.signum() * (ms.abs() / 10.0).max(1.0).log10()
}

fn disks(data: &Data<'_>) -> Panel {
    let mut rows: Vec<Row> = (data.nodes.iter())
        .map(|node| Row {
            label: data.names.of(node).into(),
            bars: Vec::new(),
        })
        .collect();
    let mut full_since: Vec<Option<u64>> = vec![None; data.nodes.len()];
    let mut close = |node: usize, since_ns: Option<u64>, to_ns: u64| {
        if let Some(from_ns) = since_ns {
            let colour = Colour::fault(DISK_FULL.name);
            let bar = Bar::new(from_ns, to_ns.max(from_ns), colour, 0.8);
            rows[node].bars.push(bar);
        }
    };
    for (time_ns, node, status) in statuses(data) {
        // If a node does not reply, its previous status still counts.
        match status.map(|status| status.disk_full) {
            Some(true) => {
                full_since[node].get_or_insert(time_ns);
            }
            Some(false) => close(node, full_since[node].take(), time_ns),
            None => {}
        }
    }
    for (node, since_ns) in full_since.into_iter().enumerate() {
        close(node, since_ns, data.end_ns);
    }
    let about = "While a node reported that its disk takes no more writes.";
    Panel::new("Disk full", about, strip(data, Screen::Wide, 30, &rows))
}

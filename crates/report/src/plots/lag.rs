//! Plot of replication lag: how far each follower's disk was behind the leader's log.

use crate::data::Data;
use crate::palette::Colour;
use crate::plots::bins::Bins;
use crate::plots::canvas::Axes;
use crate::plots::{Panel, node_legend};
use crate::units;
use records::run::observation;

/// Returns the plot. For each period, it shows the largest number of entries that the leader had
/// and a follower's disk did not have. `None` if no leader reported its followers.
pub fn panel(data: &Data<'_>) -> Option<Panel> {
    let bins = Bins::new(data.end_ns, 200_000_000);
    // Only the status of the leader with the highest term counts. A deposed leader does not know
    // which entries are acknowledged elsewhere.
    let mut newest = vec![0; bins.count];
    let mut lags: Vec<Vec<Option<u64>>> = vec![vec![None; bins.count]; data.nodes.len()];
    for (time_ns, _, status) in observation::answers(&data.run.observations) {
        let bin = bins.of(time_ns);
        if !status.role.leads() || status.term < newest[bin] {
            continue;
        }
        if status.term > newest[bin] {
            newest[bin] = status.term;
            for lag in &mut lags {
                lag[bin] = None;
            }
        }
        for follower in &status.followers {
            if let Some(node) = data.node(&follower.node) {
                let lag = status.last.saturating_sub(follower.durable);
                lags[node][bin] = lags[node][bin].max(Some(lag));
            }
        }
    }
    let highest = lags.iter().flatten().flatten().max()?;
    let high = scale(*highest).ceil().max(2.0);
    let ticks = (0..=high as u32).map(|tick| {
        let entries = tick
            .checked_sub(1)
            .map_or(0, |power| 10u64.saturating_pow(power));
        (f64::from(tick), units::count(entries))
    });
    let axes = Axes::wide(data, 190, (0.0, high + 0.1), ticks.collect());
    let svg = axes.draw(|canvas| {
        for (node, lag) in lags.iter().enumerate() {
            let points = lag.iter().enumerate();
            let points = points.map(|(at, lag)| (bins.middle(at, data.end_ns), lag.map(scale)));
            canvas.line(points, Colour::node(node))?;
        }
        Ok(())
    });
    let about = format!(
        "Log entries that the leader had and a follower's disk had not, the most in each {}; as the leader of the highest term saw it.",
        units::round(bins.width_ns)
    );
    Some(Panel::new("Replication lag", &about, svg).with_legend(node_legend(data)))
}

/// Maps a number of entries to a logarithmic scale with a place for 0. The numbers 0, 1, 10, 100
/// become 0, 1, 2, 3.
fn scale(entries: u64) -> f64 {
    match entries {
        0 => 0.0,
        entries => 1.0 + (entries as f64).log10(),
    }
}

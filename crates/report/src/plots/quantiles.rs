//! Plot of latency quantiles over time.

use crate::data::Data;
use crate::palette::Colour;
use crate::plots::bins::Bins;
use crate::plots::canvas::Axes;
use crate::plots::{Panel, latency};
use crate::units;
use verdict::metrics::operations::quantile;

/// Returns the plot of the median, the 95th and the 99th percentile of served operations. `None` if
/// no operation was served.
pub fn panel(data: &Data<'_>) -> Option<Panel> {
    const QUANTILES: [(f64, Colour, &str); 3] = [
        (0.99, Colour::P99, "p99"),
        (0.95, Colour::P95, "p95"),
        (0.5, Colour::P50, "p50"),
    ];
    let (low, high) = (data.latencies?.fastest, data.latencies?.slowest);
    let bins = Bins::new(data.end_ns, 200_000_000);
    let mut latencies: Vec<Vec<u64>> = vec![Vec::new(); bins.count];
    for sample in data.samples.iter().filter(|s| s.answer.served()) {
        latencies[bins.of(sample.end_ns)].push(sample.latency_ns());
    }
    for bin in &mut latencies {
        bin.sort_unstable();
    }
    let decade = |ns: u64| (ns.max(1) as f64).log10();
    let range = (decade(low).floor(), (decade(high) + 0.001).ceil());
    let axes = Axes::wide(data, 210, range, latency::decades(range));
    let svg = axes.draw(|canvas| {
        for (q, colour, _) in QUANTILES {
            let points = latencies.iter().enumerate();
            let points = points
                .map(|(at, bin)| (bins.middle(at, data.end_ns), quantile(bin, q).map(decade)));
            canvas.line(points, colour)?;
        }
        Ok(())
    });
    let about = format!(
        "Of the operations that were served in each {}; a line stops where none was.",
        units::round(bins.width_ns)
    );
    let legend = (QUANTILES.iter().rev())
        .map(|(_, colour, name)| (*colour, name.to_string()))
        .collect();
    Some(Panel::new("Latency quantiles", &about, svg).with_legend(legend))
}

//! Figures for reads and writes separately.

use checker::History;

use crate::metrics::operations::{Latencies, Samples};
use crate::metrics::outages::Outages;
use records::series::modes::Figures;

fn figures_of(samples: &Samples<'_>) -> Figures {
    let latencies = Latencies::of(samples.iter());
    let outages = Outages::new(samples);
    Figures {
        invoked: samples.iter().count() as u64,
        served: samples.served_ns().count() as u64,
        p50_ns: latencies.map(|latencies| latencies.p50),
        p99_ns: latencies.map(|latencies| latencies.p99),
        unavailable_ns: outages.all.iter().map(|outage| outage.length_ns()).sum(),
        longest_outage_ns: outages.longest().map_or(0, |outage| outage.length_ns()),
    }
}

/// Returns the figures of operations that only read, and those of all others. O(n log n).
pub fn figures(history: &History) -> (Figures, Figures) {
    let reads = Samples::only(history, |verb| matches!(verb, "read" | "scan"));
    let writes = Samples::only(history, |verb| !matches!(verb, "read" | "scan"));
    (figures_of(&reads), figures_of(&writes))
}

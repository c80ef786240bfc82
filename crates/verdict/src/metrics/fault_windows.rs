//! Service that clients got while a fault was active.

use std::ops::Range;

use crate::metrics::operations::{Counts, Samples, latencies, quantile};
use crate::metrics::outages::{Outage, Outages};
use records::run::injection::Injection;

/// Length of the periods before an injected fault and after its heal that are compared with it, in
/// nanoseconds.
const BEFORE_NS: u64 = 1_000_000_000;

/// Injected fault and the period in which it was active.
#[derive(Clone, Copy, Debug)]
pub struct Window<'a> {
    /// The injected fault.
    pub injection: &'a Injection,
    /// Start of the injection, in nanoseconds since the run began.
    pub from_ns: u64,
    /// End of the heal. If the fault was never healed, the end of the run.
    pub to_ns: u64,
}

impl<'a> Window<'a> {
    /// Returns the windows of all faults that were injected, ordered by their start.
    pub fn all(injections: &'a [Injection], end_ns: u64) -> Vec<Window<'a>> {
        let mut windows: Vec<Window<'a>> = (injections.iter())
            .filter_map(|injection| {
                let from_ns = injection.injected_ns?[0].min(end_ns);
                let healed_ns = injection.healed_ns.map_or(end_ns, |healed| healed[1]);
                Some(Window {
                    injection,
                    from_ns,
                    to_ns: healed_ns.clamp(from_ns, end_ns),
                })
            })
            .collect();
        windows.sort_by_key(|window| (window.from_ns, window.injection.id));
        windows
    }

    /// Returns true if the window overlaps `[from_ns, to_ns]`.
    pub fn meets(&self, from_ns: u64, to_ns: u64) -> bool {
        self.from_ns <= to_ns && from_ns <= self.to_ns
    }
}

/// Service that clients got in a period.
#[derive(Clone, Debug, Default)]
pub struct Felt {
    /// Number of operations that started in the period, by outcome.
    pub counts: Counts,
    /// Median latency of the served ones, in nanoseconds.
    pub p50_ns: Option<u64>,
    /// 99th percentile of that latency.
    pub p99_ns: Option<u64>,
    /// Length of the longest outage that began in the period, in nanoseconds. It may end later.
    pub longest_outage_ns: u64,
    /// Total length of all outages that began in the period, in nanoseconds.
    pub outage_ns: u64,
    /// Time from the heal to the first served operation that started after it, in nanoseconds.
    /// `None` if there was no heal or no such operation.
    pub recovery_ns: Option<u64>,
}

impl Felt {
    /// Measures the service in one window. O(operations inside · log).
    pub fn during(window: &Window<'_>, samples: &Samples<'_>, outages: &Outages) -> Felt {
        let mut felt = Felt::over(&[(window.from_ns, window.to_ns)], samples, outages);
        felt.recovery_ns = recovery_ns(window, samples);
        felt
    }

    /// Returns the median and the 99th percentile of the latency in the second before a window.
    /// Only operations that ended before the window count.
    pub fn before(window: &Window<'_>, samples: &Samples<'_>) -> (Option<u64>, Option<u64>) {
        let from_ns = window.from_ns.saturating_sub(BEFORE_NS);
        let invoked = samples.invoked_in(from_ns, window.from_ns);
        let sorted = latencies(invoked.filter(|sample| sample.end_ns <= window.from_ns));
        (quantile(&sorted, 0.5), quantile(&sorted, 0.99))
    }

    /// Returns the median and the 99th percentile of the latency in the second after a window. Both
    /// are `None` if the fault was never healed.
    pub fn after(window: &Window<'_>, samples: &Samples<'_>) -> (Option<u64>, Option<u64>) {
        if window.injection.healed_ns.is_none() {
            return (None, None);
        }
        let sorted =
            latencies(samples.invoked_in(window.to_ns, window.to_ns.saturating_add(BEFORE_NS)));
        (quantile(&sorted, 0.5), quantile(&sorted, 0.99))
    }

    /// Measures several periods as if they were one. They must not overlap.
    pub fn over(stretches: &[(u64, u64)], samples: &Samples<'_>, outages: &Outages) -> Felt {
        let inside =
            || (stretches.iter()).flat_map(|&(from_ns, to_ns)| samples.invoked_in(from_ns, to_ns));
        let sorted = latencies(inside());
        let began = stretches.iter().flat_map(|&(from_ns, to_ns)| {
            // An outage starts at the last reply, which is usually a little before the fault. To
            // assign it to the fault, shift its start by half of the shortest outage.
            let reported_ns = move |outage: &Outage| outage.from_ns + outages.shortest_ns / 2;
            let overlapping = outages.overlapping(from_ns, to_ns).iter();
            overlapping.filter(move |outage| (from_ns..to_ns).contains(&reported_ns(outage)))
        });
        let lengths: Vec<u64> = began.map(|outage| outage.length_ns()).collect();
        Felt {
            counts: inside().collect(),
            p50_ns: quantile(&sorted, 0.5),
            p99_ns: quantile(&sorted, 0.99),
            longest_outage_ns: lengths.iter().copied().max().unwrap_or(0),
            outage_ns: lengths.iter().sum(),
            recovery_ns: None,
        }
    }
}

/// Returns the time from the end of the heal to the first served completion of an operation that
/// started after it.
pub(super) fn recovery_ns(window: &Window<'_>, samples: &Samples<'_>) -> Option<u64> {
    window.injection.healed_ns?;
    Some(samples.served_after(window.to_ns)? - window.to_ns)
}

/// Returns the union of the windows, as sorted periods that do not overlap.
pub fn union<'a>(windows: impl IntoIterator<Item = &'a Window<'a>>) -> Vec<(u64, u64)> {
    let periods = joined(
        windows
            .into_iter()
            .map(|window| window.from_ns..window.to_ns),
    );
    Vec::from_iter(periods.iter().map(|period| (period.start, period.end)))
}

/// Returns the union of these periods, as sorted periods that do not overlap.
pub(crate) fn joined(periods: impl IntoIterator<Item = Range<u64>>) -> Vec<Range<u64>> {
    let mut periods = Vec::from_iter(periods);
    periods.sort_by_key(|period| period.start);
    periods.dedup_by(|next, kept| {
        let meets = next.start <= kept.end;
        if meets {
            kept.end = kept.end.max(next.end);
        }
        meets
    });
    periods
}

/// Returns the parts of `[from_ns, to_ns)` that `covered` leaves free. `covered` must be sorted and
/// must not overlap.
pub fn complement(covered: &[(u64, u64)], from_ns: u64, to_ns: u64) -> Vec<(u64, u64)> {
    let mut free = Vec::with_capacity(covered.len() + 1);
    let mut at = from_ns;
    for &(begin, end) in covered {
        if begin > at {
            free.push((at, begin.min(to_ns)));
        }
        at = at.max(end);
    }
    if at < to_ns {
        free.push((at, to_ns));
    }
    free
}

#[cfg(test)]
mod tests {
    use super::*;

    fn injection(id: u64, from_ns: u64, to_ns: u64) -> Injection {
        Injection {
            id,
            fault: "partition".into(),
            shape: "halves".into(),
            targets: vec![],
            description: String::new(),
            parameters: serde_json::Value::Null,
            at_ns: 0,
            planned_ns: [from_ns, to_ns],
            injected_ns: Some([from_ns, from_ns]),
            healed_ns: Some([to_ns, to_ns]),
            effect: None,
            error: None,
            guessed: None,
            has_provoked: false,
            runs_old_program: None,
            acts_as: Default::default(),
            is_local: false,
            part_of: None,
            failure: None,
        }
    }

    #[test]
    fn overlapping_windows_are_counted_once() {
        let injections = [
            injection(0, 10, 30),
            injection(1, 20, 40),
            injection(2, 60, 70),
        ];
        let windows = Window::all(&injections, 100);
        let covered = union(&windows);
        assert_eq!(covered, [(10, 40), (60, 70)]);
        assert_eq!(complement(&covered, 0, 100), [(0, 10), (40, 60), (70, 100)]);
        assert_eq!(complement(&[], 0, 100), [(0, 100)]);
    }

    #[test]
    fn an_injection_that_was_never_inflicted_has_no_window() {
        let mut never = injection(0, 10, 30);
        never.injected_ns = None;
        let mut unhealed = injection(1, 50, 60);
        unhealed.healed_ns = None;
        let injections = [never, unhealed];
        let windows = Window::all(&injections, 100);
        assert_eq!(windows.len(), 1);
        assert_eq!((windows[0].from_ns, windows[0].to_ns), (50, 100));
    }
}

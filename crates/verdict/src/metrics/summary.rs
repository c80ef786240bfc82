//! Figures of a run: for service levels, for `verdict.json`, and second by second for comparisons.

use checker::History;

use crate::metrics::pauses::Pauses;
use crate::metrics::{fault_windows, leaders, operations, outages};
use records::faults::sequence::Form;
use records::node::NodeId;
use records::result::verdict::{FaultFigures, Figures};
use records::run::injection::Injection;
use records::run::observation::Observation;

/// Service that clients got in a run, in the terms of service levels. Times are nanoseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Service {
    /// Longest period in which clients waited and the whole cluster served none of them.
    pub longest_outage_ns: u64,
    /// Total length of all such periods.
    pub outage_ns: u64,
    /// Time for which clients worked, without the start and the final reads.
    pub length_ns: u64,
    /// 99th percentile of the latency of served operations. `None` if none was served.
    pub p99_ns: Option<u64>,
    /// Longest time from the heal of a fault to the first served operation that started after it.
    /// `None` if no client worked after a heal.
    pub worst_recovery_ns: Option<u64>,
    /// True if clients worked after the heal of a fault, but none was served.
    pub never_recovered: bool,
}

/// Measures the service in a run, without the time of Ordeal's own pauses. O(n log n) in operations.
pub fn service(
    history: &History,
    injections: &[Injection],
    observations: &[Observation],
) -> Service {
    let pauses = Pauses::of(observations);
    let samples = operations::Samples::new(history);
    let outages = outages::Outages::of_run(&samples, observations);
    let windows = fault_windows::Window::all(injections, samples.end_ns);

    let unpaused = samples.iter().map(|sample| operations::Sample {
        end_ns: sample.end_ns - pauses.within_ns(sample.due_ns, sample.end_ns),
        ..sample
    });
    let mut service = Service {
        longest_outage_ns: outages.longest().map_or(0, |outage| outage.length_ns()),
        outage_ns: outages.inside_ns(0, samples.end_ns),
        length_ns: samples.length_ns() - pauses.within_ns(samples.begin_ns, samples.end_ns),
        p99_ns: operations::Latencies::of(unpaused).map(|latencies| latencies.p99),
        ..Service::default()
    };

    for window in windows {
        // If no client worked after the heal, the time to recover is unknown.
        if samples.invoked_in(window.to_ns, u64::MAX).next().is_none() {
            continue;
        }
        match fault_windows::recovery_ns(&window, &samples) {
            Some(ns) => {
                let own_ns = ns - pauses.within_ns(window.to_ns, window.to_ns + ns);
                service.worst_recovery_ns = service.worst_recovery_ns.max(Some(own_ns));
            }
            None if window.injection.healed_ns.is_some() => service.never_recovered = true,
            None => {}
        }
    }
    service
}

/// Figures for each second and each injected fault, for tests of significance.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PerSecond {
    /// Number of served operations in each whole second.
    pub served: Vec<f64>,
    /// Median latency of the operations that started in each second, in milliseconds. Seconds
    /// without served operations are left out.
    pub p50_ms: Vec<f64>,
    /// 99th percentile of that latency.
    pub p99_ms: Vec<f64>,
    /// Length of each outage, in milliseconds.
    pub outages_ms: Vec<f64>,
    /// Figures for each injected fault.
    pub injections: Vec<EachInjection>,
}

/// Service that clients got during one injected fault.
#[derive(Clone, Debug, PartialEq)]
pub struct EachInjection {
    /// Name of the fault.
    pub fault: String,
    /// Longest outage that began during the fault, in milliseconds.
    pub longest_outage_ms: f64,
    /// Time from the heal to the first served operation that started after it, in milliseconds.
    pub recovery_ms: Option<f64>,
}

/// Computes the figures of a run, and those for each second. The leader is one of `led`. O(n log n) in operations.
pub fn measured(
    history: &History,
    injections: &[Injection],
    observations: &[Observation],
    led: &[NodeId],
) -> (Figures, PerSecond) {
    const SECOND: u64 = 1_000_000_000;
    let ms = |ns: u64| ns as f64 / 1e6;
    let samples = operations::Samples::new(history);
    let outages = outages::Outages::of_run(&samples, observations);
    let windows = fault_windows::Window::all(injections, samples.end_ns);
    let latencies = operations::Latencies::of(samples.iter());
    let counts: operations::Counts = samples.iter().collect();
    let mut seconds = PerSecond {
        outages_ms: (outages.all.iter())
            .map(|outage| ms(outage.length_ns()))
            .collect(),
        ..PerSecond::default()
    };
    seconds.served = vec![0.0; (samples.length_ns() / SECOND) as usize];
    for served_ns in samples.served_ns() {
        if let Some(served) = seconds
            .served
            .get_mut((served_ns.saturating_sub(samples.begin_ns) / SECOND) as usize)
        {
            *served += 1.0;
        }
    }
    for second in 0..samples.length_ns() / SECOND {
        let from = samples.begin_ns + second * SECOND;
        let inside = operations::latencies(samples.invoked_in(from, from + SECOND));
        seconds
            .p50_ms
            .extend(operations::quantile(&inside, 0.5).map(ms));
        seconds
            .p99_ms
            .extend(operations::quantile(&inside, 0.99).map(ms));
    }
    let mut faults: Vec<FaultFigures> = Vec::new();
    for injection in injections {
        let at = faults
            .iter()
            .position(|known| known.fault == injection.fault);
        let at = at.unwrap_or_else(|| {
            faults.push(FaultFigures {
                fault: injection.fault.clone(),
                ..FaultFigures::default()
            });
            faults.len() - 1
        });
        faults[at].injections += 1;
        faults[at].with_effect += u64::from(injection.effect.is_some());
        if let Some(form) = Form::of_injection(injection) {
            *faults[at].sequences.entry(form).or_default() += 1;
        }
    }
    for kind in &mut faults {
        let of = || {
            windows
                .iter()
                .filter(|window| window.injection.fault == kind.fault)
        };
        let felt = fault_windows::Felt::over(&fault_windows::union(of()), &samples, &outages);
        kind.longest_outage_ms = ms(felt.longest_outage_ns);
        kind.outage_ms = ms(felt.outage_ns);
        kind.p50_ms = felt.p50_ns.map(ms);
        kind.p99_ms = felt.p99_ns.map(ms);
        for window in of() {
            let felt = fault_windows::Felt::during(window, &samples, &outages);
            let recovery_ms = felt.recovery_ns.map(ms);
            seconds.injections.push(EachInjection {
                fault: kind.fault.clone(),
                longest_outage_ms: ms(felt.longest_outage_ns),
                recovery_ms,
            });
            if recovery_ms > kind.worst_recovery_ms {
                kind.worst_recovery_ms = recovery_ms;
            }
        }
    }

    let overloaded_ns = Pauses::overloads(observations).within_ns(samples.begin_ns, samples.end_ns);
    let figures = Figures {
        ok: counts.ok,
        mismatches: counts.mismatches,
        fail: counts.fail,
        info: counts.info,
        seconds: samples.end_ns as f64 / 1e9,
        loaded_s: samples.length_ns() as f64 / 1e9,
        overloaded_s: overloaded_ns as f64 / 1e9,
        served_per_second: counts.served() as f64 * 1e9 / samples.length_ns().max(1) as f64,
        p50_ms: latencies.map(|latencies| ms(latencies.p50)),
        p99_ms: latencies.map(|latencies| ms(latencies.p99)),
        longest_outage_ms: ms(outages.longest().map_or(0, |outage| outage.length_ns())),
        outage_ms: ms(outages.inside_ns(0, samples.end_ns)),
        leader_changes: leaders::Leaders::seen(observations, samples.end_ns)
            .among(led)
            .changes(),
        faults,
        ..Figures::default()
    };
    (figures, seconds)
}

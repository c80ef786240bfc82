//! Service levels: limits on the service that clients get, such as latency and outages. They come
//! from `--slo FILE` and are kept as `slo.json`.

use std::collections::BTreeSet;
use std::path::Path;

use checker::Valid;
use serde::{Deserialize, Serialize};

use crate::checks::{Input, Output};
use crate::failures::CheckFailure;
use crate::metrics::summary::{self, Service};
use console::exit::{self, Error};

/// Limits on the service. `None` means that there is no limit.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Slo {
    /// Longest time in milliseconds in which clients wait and no node of
    /// the cluster serves anybody.
    pub longest_outage_ms: Option<f64>,
    /// Share of the run's time in which no node serves anybody, in percent.
    pub outage_percent: Option<f64>,
    /// 99th percentile of the latency of successful operations, in milliseconds.
    pub p99_ms: Option<f64>,
    /// Longest time in milliseconds from a heal to the first success of an
    /// operation that began after it.
    pub recovery_ms: Option<f64>,
}

/// Reads a file of limits.
///
/// # Errors
/// The file is missing: exit code 66. It is not JSON of this form, has no limit at all, or has a
/// limit that is not a positive number: exit code 65.
pub fn read(path: &Path) -> Result<Slo, Error> {
    let text = text_file::read_at_most(path, 1);
    if let Err(error) = &text
        && error.kind() == std::io::ErrorKind::InvalidData
    {
        return Err(Error::new(
            exit::DAMAGED,
            format!("{} is {error}", path.display()),
        ));
    }

    let slo: Slo = records::parse_json(path, text)?;
    let limits = slo.limits();
    let damaged = |what: &str| {
        let message = format!(
            "{} {what}: give longest_outage_ms, outage_percent, p99_ms or recovery_ms a positive number",
            path.display()
        );
        Err(Error::new(exit::DAMAGED, message))
    };
    if limits.is_empty() {
        return damaged("has no limit");
    }
    if limits
        .iter()
        .any(|limit| !(limit.is_finite() && *limit > 0.0))
    {
        return damaged("has a limit that makes no sense");
    }
    Ok(slo)
}

pub(super) fn check(input: &Input<'_>) -> Option<Output> {
    let Some(slo) = &input.slo else {
        return Some(Output::undecided(input.gaps.among(&[records::SLO])?));
    };
    let run = input.run;
    let output = slo.judge(&summary::service(
        &run.history,
        &run.injections,
        &run.observations,
    ));

    // A part of the run may be better or worse than the whole.
    let Some(gap) = &input.gap else {
        return Some(output);
    };
    let reason = format!("{gap}; of what is left: {}", output.summary);
    Some(Output::undecided(reason))
}

impl Slo {
    fn limits(&self) -> Vec<f64> {
        [
            self.longest_outage_ms,
            self.outage_percent,
            self.p99_ms,
            self.recovery_ms,
        ]
        .into_iter()
        .flatten()
        .collect()
    }

    /// Compares the service that clients got with the limits. If a value was not measured, the
    /// result is unknown, unless another limit is exceeded.
    fn judge(&self, service: &Service) -> Output {
        let ms = |ns: u64| ns as f64 / 1e6;
        let share = 100.0 * service.outage_ns as f64 / service.length_ns.max(1) as f64;
        let recovery = match service.never_recovered {
            true => Some(f64::INFINITY),
            false => service.worst_recovery_ns.map(ms),
        };
        let demands = [
            (
                "longest outage",
                "ms",
                self.longest_outage_ms,
                Some(ms(service.longest_outage_ns)),
            ),
            (
                "time without service",
                "%",
                self.outage_percent,
                Some(share),
            ),
            ("p99", "ms", self.p99_ms, service.p99_ns.map(ms)),
            ("heal to first ok", "ms", self.recovery_ms, recovery),
        ];
        let mut valid = Valid::Yes;
        let mut broken_limits = BTreeSet::new();
        let mut words = Vec::new();
        for (name, unit, limit, measured) in demands {
            let Some(limit) = limit else { continue };
            let (one, measured_words) = match measured {
                None => (Valid::Unknown, "not measured".to_string()),
                Some(value) if value.is_infinite() => (Valid::No, "never".into()),
                Some(value) if value > limit => (Valid::No, format!("{value:.1} {unit}")),
                Some(value) => (Valid::Yes, format!("{value:.1} {unit}")),
            };
            valid = valid.max(one);
            if one == Valid::No {
                broken_limits.insert(name.replace(' ', "_"));
            }
            let broken = if one == Valid::No { "BROKEN: " } else { "" };
            words.push(format!(
                "{broken}{name} {measured_words}, allowed {limit} {unit}"
            ));
        }

        let summary = words.join("; ");
        match valid {
            Valid::Yes => Output::passed(summary),
            Valid::Unknown => Output::undecided(summary),
            Valid::No => Output::failed(
                &summary,
                CheckFailure::broken_limits(&broken_limits, &summary),
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SERVICE: Service = Service {
        longest_outage_ns: 636_000_000,
        outage_ns: 2_000_000_000,
        length_ns: 20_000_000_000,
        p99_ns: Some(213_000_000),
        worst_recovery_ns: Some(90_000_000),
        never_recovered: false,
    };

    #[test]
    fn a_file_above_the_limit_is_not_called_damaged() {
        let refusal = read(Path::new("/dev/zero")).unwrap_err().to_string();
        assert!(refusal.starts_with("/dev/zero is larger than"), "{refusal}");
    }

    #[test]
    fn each_limit_is_held_against_its_own_figure() {
        let slo = |outage, percent, p99, recovery| Slo {
            longest_outage_ms: outage,
            outage_percent: percent,
            p99_ms: p99,
            recovery_ms: recovery,
        };
        let judge = |slo: Slo| slo.judge(&SERVICE).verdict().valid;
        assert_eq!(
            judge(slo(Some(700.0), Some(11.0), Some(250.0), Some(100.0))),
            Valid::Yes
        );
        assert_eq!(judge(slo(Some(600.0), None, None, None)), Valid::No);
        assert_eq!(judge(slo(None, Some(9.9), None, None)), Valid::No);
        assert_eq!(judge(slo(None, None, Some(200.0), None)), Valid::No);
        assert_eq!(judge(slo(None, None, None, Some(80.0))), Valid::No);
        let words = slo(Some(600.0), None, Some(250.0), None)
            .judge(&SERVICE)
            .verdict()
            .summary;
        assert_eq!(
            words,
            "BROKEN: longest outage 636.0 ms, allowed 600 ms; p99 213.0 ms, allowed 250 ms"
        );
    }

    #[test]
    fn what_was_not_measured_is_unknown_and_what_never_came_is_broken() {
        let slo = Slo {
            p99_ms: Some(1.0),
            ..Slo::default()
        };
        assert_eq!(
            slo.judge(&Service::default()).verdict().valid,
            Valid::Unknown
        );
        let slo = Slo {
            recovery_ms: Some(1e9),
            ..Slo::default()
        };
        let never = Service {
            never_recovered: true,
            ..SERVICE
        };
        assert_eq!(slo.judge(&never).verdict().valid, Valid::No);
        assert_eq!(
            slo.judge(&Service::default()).verdict().valid,
            Valid::Unknown
        );
    }

    #[test]
    fn a_file_without_limits_or_with_unknown_ones_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("slo.json");
        for text in ["{}", r#"{"p99": 3}"#, r#"{"p99_ms": -3}"#, "p99"] {
            std::fs::write(&path, text).unwrap();
            assert_eq!(read(&path).unwrap_err().code, exit::DAMAGED, "{text}");
        }
        std::fs::write(&path, r#"{"p99_ms": 30, "recovery_ms": 2500}"#).unwrap();
        assert_eq!(read(&path).unwrap().recovery_ms, Some(2500.0));
        assert_eq!(read(Path::new("/nowhere")).unwrap_err().code, exit::MISSING);
    }
}

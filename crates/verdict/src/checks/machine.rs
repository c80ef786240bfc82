//! Considers problems of the machine that runs the harness. If the harness was not scheduled,
//! could not open files or had a full disk, the database only seems to fail.

use std::time::Duration;

use checker::{Valid, Verdict};

use crate::checks::catalogue;
use crate::checks::verdict;
use records::assertions::Assertions;
use records::load::StoredRun;
use records::observation::Observation;
use util::exit::RunVerdict;

/// Total length of stalls from which a verdict mentions them. Shorter stalls explain nothing.
const WORTH_NAMING: Duration = Duration::from_millis(500);
/// A busy harness may notice a full disk this much later than a program does.
const NOTICED_WITHIN_NS: u64 = 1_000_000_000;

/// Corrects verdicts that would blame the database for problems of the harness. If the harness ran
/// out of file descriptors, failed liveness checks become unknown.
///
/// Wrong replies to clients are still violations.
pub(super) fn account_for(verdicts: &mut [Verdict], observations: &[Observation], own: &[String]) {
    if shortage(observations).is_some() {
        for verdict in verdicts.iter_mut() {
            let worst = catalogue::of(verdict, own).worst_verdict();
            if worst == RunVerdict::NotLive && verdict.valid == Valid::No {
                verdict.valid = Valid::Unknown;
                verdict.summary += "; but the harness itself had run out of file descriptors";
            }
        }
    }
}

/// Names the stalls of the harness if too little happened in the run.
pub(super) fn name_stalls(verdicts: &mut [Verdict], observations: &[Observation]) {
    if let Some(stalls) = stalls(observations) {
        for verdict in verdicts.iter_mut() {
            if verdict.valid == Valid::Unknown && verdict.checker == catalogue::MINIMUM_WORK.name {
                let said = verdict.summary.trim_end_matches('.');
                verdict.summary = format!("{said}; {stalls}");
            }
        }
    }
}

/// Describes a full results disk or a kill that failed. `None` if neither happened.
pub(super) fn trouble(run: &StoredRun) -> Option<Verdict> {
    let machine = &run.ending.as_ref()?.machine;
    let summary = match machine.disk_full_ns {
        Some(time_ns) => format!(
            "the results disk was full at {:.1} s: free some space, or choose another --out",
            time_ns as f64 / 1e9
        ),
        None => format!(
            "the machine is overloaded or its disk hangs: {}",
            machine.failed_kill.as_ref()?
        ),
    };
    Some(verdict(Valid::Unknown, summary))
}

/// Makes the failures unknown that such trouble explains. It explains no wrong reply to a client.
pub(super) fn excuse(verdicts: &mut [Verdict], run: &StoredRun) {
    let (Some(ending), Some(trouble)) = (&run.ending, trouble(run)) else {
        return;
    };
    let full_ns = ending.machine.disk_full_ns;

    for verdict in verdicts
        .iter_mut()
        .filter(|verdict| verdict.valid == Valid::No)
    {
        let asserted_ns = Assertions::of(verdict)
            .and_then(|found| Some(found.assertions.first()?.failure.as_ref()?.time_ns));
        let came_before = asserted_ns
            .zip(full_ns)
            .is_some_and(|(asserted, full)| asserted + NOTICED_WITHIN_NS < full);
        let is_own_check = ending.checks.contains_key(&verdict.checker);

        let is_explained = match catalogue::of(verdict, &run.plan.contract.checks).worst_verdict() {
            RunVerdict::NotLive => true,
            RunVerdict::NodeFailed => full_ns.is_some(),
            RunVerdict::Invalid => is_own_check || catalogue::is_users_own(verdict) && !came_before,
            _ => false,
        };
        if is_explained {
            verdict.valid = Valid::Unknown;
            verdict.violations.clear();
            verdict.summary += &format!("; but {}", trouble.summary);
        }
    }
}

/// Describes when the harness could open no more files, and how to avoid that.
/// `None` if it never happened.
pub(super) fn shortage(observations: &[Observation]) -> Option<Verdict> {
    let mut times = observations
        .iter()
        .filter_map(|observation| match observation {
            Observation::OutOfDescriptors { time_ns, limit } => Some((*time_ns, *limit)),
            _ => None,
        });
    let (first, limit) = times.next()?;
    let last = times.next_back().map_or(first, |(time, _)| time);
    let summary = format!(
        "the harness itself had too many open files (its limit is {limit}), from {:.1} s to {:.1} s: raise it with `ulimit -n`, or use fewer --nodes or a lower --concurrency",
        first as f64 / 1e9,
        last as f64 / 1e9
    );
    Some(verdict(Valid::Unknown, summary))
}

/// Describes how long the harness was not scheduled; `None` if that was short.
fn stalls(observations: &[Observation]) -> Option<String> {
    let durations: Vec<Duration> = (observations.iter())
        .filter_map(|observation| match observation {
            Observation::Stall { duration_ns, .. } => Some(Duration::from_nanos(*duration_ns)),
            _ => None,
        })
        .collect();
    let all: Duration = durations.iter().sum();
    let longest = durations.iter().max()?;
    (all >= WORTH_NAMING).then(|| {
        format!(
            "this machine was busy: the harness itself did not run for {:.1} s, {:.1} s at a stretch",
            all.as_secs_f64(),
            longest.as_secs_f64()
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::catalogue::Check;

    fn verdicts() -> Vec<Verdict> {
        let one = |check: Check, valid| Verdict {
            checker: check.name.into(),
            ..verdict(valid, "said".into())
        };
        vec![
            one(catalogue::named("linearizable"), Valid::No),
            one(catalogue::RECOVERY, Valid::No),
            one(catalogue::SERVICE_LEVEL, Valid::No),
            one(catalogue::MINIMUM_WORK, Valid::Unknown),
        ]
    }

    #[test]
    fn a_harness_without_descriptors_blames_no_database() {
        let mut all = verdicts();
        let at = |time_ns| Observation::OutOfDescriptors {
            time_ns,
            limit: 256,
        };
        let seen = [at(1_000_000_000), at(3_500_000_000)];
        all.extend(shortage(&seen));
        account_for(&mut all, &seen, &[]);
        let valid: Vec<Valid> = all.iter().map(|verdict| verdict.valid).collect();
        let unknown = Valid::Unknown;
        assert_eq!(valid, [Valid::No, unknown, unknown, unknown, unknown]);
        let said = &all[4].summary;
        assert!(
            said.contains("limit is 256") && said.contains("from 1.0 s to 3.5 s"),
            "{said}"
        );
    }

    #[test]
    fn an_unknown_run_names_the_stalls_of_the_harness() {
        let stall = |millis: u64| Observation::Stall {
            time_ns: 9,
            duration_ns: millis * 1_000_000,
        };
        let mut all = verdicts();
        name_stalls(&mut all, &[stall(100), stall(300)]);
        assert_eq!(all[3].summary, "said");
        name_stalls(&mut all, &[stall(100), stall(900), stall(500)]);
        assert_eq!(
            all[3].summary,
            "said; this machine was busy: the harness itself did not run for 1.5 s, 0.9 s at a stretch"
        );
        assert_eq!(all[0].summary, "said");
    }
}

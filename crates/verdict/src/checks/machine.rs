//! Considers problems of the machine that runs the harness. If the harness was not scheduled,
//! could not open files or had a full disk, the database only seems to fail.
//!
//! Without file descriptors, clients cannot connect even to a healthy database. So failures of `recovery` and
//! `service-level` become unknown, but wrong replies remain violations.
//!
//! The check `harness` is also unknown if the results disk had less than 256 KiB left at any look (every 10 ms once
//! less than 4 GiB are free), or if a node outlived SIGKILL by 30 s. Then failed commands, assertions, the user's own
//! checks and recoveries become unknown, and with a full disk so do crashes. An assertion that failed before the disk
//! was full still counts.

use std::time::Duration;

use checker::Valid;

use crate::checks::overload::{self, Overload};
use crate::checks::{Output, catalogue};
use crate::failures::{CheckFailure, Class};
use console::exit::RunVerdict;
use records::result::checks::CheckVerdict;
use records::result::excuse::Excuse;
use records::run::load::StoredRun;
use records::run::observation::Observation;

/// Total length of stalls from which a verdict mentions them. Shorter stalls explain nothing.
const WORTH_NAMING: Duration = Duration::from_millis(500);
/// A busy harness may notice a full disk this much later than a program does.
const NOTICED_WITHIN_NS: u64 = 1_000_000_000;

/// The troubles of the machine during a run.
#[derive(Default)]
pub(super) struct Trouble {
    disk_full_ns: Option<u64>,
    failed_kill: Option<String>,
    shortage: Option<Shortage>,
    /// The overload during a failed recovery, if that explains the failure.
    in_recovery: Option<Excuse>,
    /// The same for the time under load.
    under_load: Option<Excuse>,
}

/// A time in which the harness could open no more files.
struct Shortage {
    limit: u64,
    from_ns: u64,
    to_ns: u64,
}

impl Trouble {
    pub(super) fn of(run: &StoredRun) -> Trouble {
        let machine = run.ending.as_ref().map(|ending| &ending.machine);

        let load_ns = run
            .ending
            .as_ref()
            .map_or(0, |ending| ending.main_phase_ended_ns);

        Trouble {
            in_recovery: machine.and_then(overload::in_recovery),
            under_load: Overload::of(&run.observations).for_most_of(&(0..load_ns)),
            disk_full_ns: machine.and_then(|machine| machine.disk_full_ns),
            failed_kill: machine.and_then(|machine| machine.failed_kill.clone()),
            shortage: shortage(&run.observations),
        }
    }

    /// Returns the result of the check `harness`. `None` if the machine had no trouble.
    pub(super) fn check(&self) -> Option<Output> {
        if let Some(excuse) = self.full_disk().or(self.hung_kill()) {
            return Some(Output::undecided(excuse.to_string()));
        }

        let shortage = self.shortage.as_ref()?;
        Some(Output::undecided(format!(
            "{}, from {:.1} s to {:.1} s: raise it with `ulimit -n`, or use fewer --nodes or a lower --concurrency",
            self.no_descriptors()?,
            shortage.from_ns as f64 / 1e9,
            shortage.to_ns as f64 / 1e9
        )))
    }

    /// Returns the trouble that may explain a failure. None explains a wrong reply to a client.
    pub(super) fn excuse(&self, failure: &CheckFailure) -> Option<Excuse> {
        let class = failure.class();
        let of_programs = || self.full_disk().or(self.hung_kill());

        if class.verdict() == RunVerdict::NotLive || failure.is_of_recovery() {
            return of_programs()
                .or(self.no_descriptors())
                .or(self.starvation(class));
        }
        match class {
            Class::Crash | Class::Logged => self.full_disk(),
            Class::Assertion if self.is_before_full_disk(failure) => None,
            Class::Assertion | Class::Command => of_programs(),
            _ => None,
        }
    }

    /// The checks `outages` and `calm` look at the time of each breach instead.
    fn starvation(&self, class: Class) -> Option<Excuse> {
        match class {
            Class::NoRecovery => self.in_recovery.clone(),
            Class::ServiceLevel => self.under_load.clone(),
            _ => None,
        }
    }

    fn is_before_full_disk(&self, failure: &CheckFailure) -> bool {
        let times_ns = failure.time.shown_ns.zip(self.disk_full_ns);
        times_ns.is_some_and(|(failed_ns, full_ns)| failed_ns + NOTICED_WITHIN_NS < full_ns)
    }

    fn full_disk(&self) -> Option<Excuse> {
        let since_ns = self.disk_full_ns?;
        Some(Excuse::FullResultsDisk { since_ns })
    }

    fn hung_kill(&self) -> Option<Excuse> {
        let error = self.failed_kill.clone()?;
        Some(Excuse::FailedKill { error })
    }

    fn no_descriptors(&self) -> Option<Excuse> {
        let limit = self.shortage.as_ref()?.limit;
        Some(Excuse::OutOfDescriptors { limit })
    }
}

/// Names the stalls of the harness if too little happened in the run.
pub(super) fn name_stalls(verdicts: &mut [CheckVerdict], observations: &[Observation]) {
    if let Some(stalls) = stalls(observations) {
        for verdict in verdicts.iter_mut() {
            if verdict.valid == Valid::Unknown && verdict.checker == catalogue::MINIMUM_WORK.name {
                let said = verdict.summary.trim_end_matches('.');
                verdict.summary = format!("{said}; {stalls}");
            }
        }
    }
}

fn shortage(observations: &[Observation]) -> Option<Shortage> {
    let mut times = observations
        .iter()
        .filter_map(|observation| match observation {
            Observation::OutOfDescriptors { time_ns, limit } => Some((*time_ns, *limit)),
            _ => None,
        });

    let (from_ns, limit) = times.next()?;
    let to_ns = times.next_back().map_or(from_ns, |(time_ns, _)| time_ns);
    Some(Shortage {
        limit,
        from_ns,
        to_ns,
    })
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
            "this machine was overloaded: Ordeal itself got no CPU for {:.1} s, {:.1} s at a stretch",
            all.as_secs_f64(),
            longest.as_secs_f64()
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::catalogue::Check;

    fn verdicts() -> Vec<CheckVerdict> {
        let one = |check: Check, valid| CheckVerdict::new(check.name, valid, "said");
        vec![
            one(catalogue::named("linearizable"), Valid::No),
            one(catalogue::RECOVERY, Valid::No),
            one(catalogue::SERVICE_LEVEL, Valid::No),
            one(catalogue::MINIMUM_WORK, Valid::Unknown),
        ]
    }

    fn failure(class: Class, second: u64) -> CheckFailure {
        CheckFailure::summarized(class, "", "wrong").seen(None, Some(second * 1_000_000_000))
    }

    #[test]
    fn a_harness_without_descriptors_doubts_only_liveness() {
        let at = |time_ns| Observation::OutOfDescriptors {
            time_ns,
            limit: 256,
        };
        let trouble = Trouble {
            shortage: shortage(&[at(1_000_000_000), at(3_500_000_000)]),
            ..Trouble::default()
        };

        let doubt = Some(Excuse::OutOfDescriptors { limit: 256 });
        for (class, expected) in [
            (Class::Anomaly, &None),
            (Class::Crash, &None),
            (Class::NoRecovery, &doubt),
            (Class::ServiceLevel, &doubt),
        ] {
            assert_eq!(trouble.excuse(&failure(class, 2)), *expected, "{class}");
        }

        let said = trouble.check().unwrap().verdict();
        assert_eq!(said.valid, Valid::Unknown);
        assert!(said.summary.contains("from 1.0 s to 3.5 s"), "{said:?}");
    }

    #[test]
    fn a_starved_machine_doubts_only_the_deadline_of_its_time() {
        let of_recovery = Trouble {
            in_recovery: Some(Excuse::Starved { duration_ns: 7 }),
            ..Trouble::default()
        };
        let of_load = Trouble {
            under_load: Some(Excuse::Starved { duration_ns: 7 }),
            ..Trouble::default()
        };

        for class in [
            Class::NoRecovery,
            Class::ServiceLevel,
            Class::LostWrite,
            Class::Crash,
        ] {
            let doubt = |doubted| (class == doubted).then_some(Excuse::Starved { duration_ns: 7 });
            let failure = failure(class, 2);

            assert_eq!(of_recovery.excuse(&failure), doubt(Class::NoRecovery));
            assert_eq!(of_load.excuse(&failure), doubt(Class::ServiceLevel));
        }
    }

    #[test]
    fn a_full_results_disk_doubts_each_assertion_by_its_own_time() {
        let since_ns = 5_000_000_000;
        let trouble = Trouble {
            disk_full_ns: Some(since_ns),
            ..Trouble::default()
        };

        assert_eq!(trouble.excuse(&failure(Class::Assertion, 2)), None);
        assert_eq!(
            trouble.excuse(&failure(Class::Assertion, 6)),
            Some(Excuse::FullResultsDisk { since_ns })
        );
        assert_eq!(trouble.excuse(&failure(Class::LostWrite, 6)), None);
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
            "said; this machine was overloaded: Ordeal itself got no CPU for 1.5 s, 0.9 s at a stretch"
        );
        assert_eq!(all[0].summary, "said");
    }
}

//! Collects the records of the phases, and flattens them into the fields of `ending.json`.

use std::collections::BTreeMap;

use super::faults::MainPhase;
use super::reads::{DoneReads, Reads};
use super::recovery::{Outcome, Recovery};
use super::shutdown::Logs;
use crate::run::calls::Commands;
use cluster::health::recovery::FailedRecovery;
use records::result::not_tested::NotTested;
use records::run::calls::CheckResult;
use records::run::old_data::OldData;
use records::run::run_end::{AppliedLog, MachineTrouble, RunEnd};
use stdx::clock::nanos;

/// The records that the phases of one cluster have returned so far, in their order.
#[derive(Clone, Default)]
pub(in crate::run) struct PhaseRecords {
    pub(in crate::run) main: MainPhase,
    /// `None` if the verdict was decided before it.
    pub(in crate::run) recovery: Option<Recovery>,
    /// `None` if the database keeps no journal. The error says why it could not be read.
    pub(in crate::run) journal: Option<Result<Vec<i64>, String>>,
    /// Failure of an operator action that the cluster needed to recover.
    pub(in crate::run) operator_failed: Option<String>,
    pub(in crate::run) reads: Reads,
    pub(in crate::run) applied_logs: Option<Vec<AppliedLog>>,
    pub(in crate::run) checks: BTreeMap<String, CheckResult>,
    pub(in crate::run) old_data: Option<OldData>,
    pub(in crate::run) commands: Commands,
    pub(in crate::run) not_tested: Vec<NotTested>,
    pub(in crate::run) logs: Logs,
    pub(in crate::run) is_interrupted: bool,
}

impl PhaseRecords {
    /// Returns the records of a cluster that has had only its main phase.
    pub(in crate::run) fn after(main: MainPhase) -> PhaseRecords {
        PhaseRecords {
            main,
            ..PhaseRecords::default()
        }
    }

    /// Returns how the recovery has failed, during the wait for it or in the final reads.
    pub(in crate::run) fn failed_recovery(&self) -> Option<&FailedRecovery> {
        let in_reads = self.done_reads().and_then(|reads| reads.failure.as_ref());
        in_reads.or_else(|| self.recovery.as_ref()?.failure())
    }

    pub(in crate::run) fn has_recovered(&self) -> bool {
        self.recovered_after_ns().is_some()
    }

    fn recovered_after_ns(&self) -> Option<u64> {
        match self.recovery.as_ref()?.outcome {
            Outcome::Recovered { after } if self.failed_recovery().is_none() => Some(nanos(after)),
            _ => None,
        }
    }

    fn done_reads(&self) -> Option<&DoneReads> {
        match &self.reads {
            Reads::Done(reads) => Some(reads),
            Reads::NotReached | Reads::Skipped | Reads::NoWorkload => None,
        }
    }

    /// Returns the stored form. It lacks the description of the run and the state of the data directories. It also lacks
    /// the sizes of files and most trouble of the machine, which change until it is written.
    pub(in crate::run) fn flatten(&self) -> RunEnd {
        let PhaseRecords {
            main,
            commands,
            logs,
            ..
        } = self;
        let recovery = self.recovery.as_ref();
        let demands = recovery.map(|recovery| &recovery.demands);
        let reads = self.done_reads();

        let failed = self.failed_recovery();
        let causes = failed.iter().flat_map(|failed| &failed.causes);
        let not_tested =
            (commands.not_tested.iter().chain(&self.not_tested)).chain(&logs.unsearched);

        RunEnd {
            interrupted: self.is_interrupted,
            stopped_by_violation: main.is_decided,
            began_monotonic_ns: Some(main.began_monotonic_ns),
            main_phase_ended_ns: main.ended_ns,
            main_phase_completed: !main.is_interrupted,
            recovers_within_ns: nanos(main.recovers_within),

            recovered_after_ns: self.recovered_after_ns(),
            recovery_cut_short: recovery.is_some_and(Recovery::is_cut_short),
            wrote_again: recovery.and_then(|recovery| recovery.wrote_again),
            asked: demands.and_then(|demands| demands.asked.clone()),
            compares_positions: demands.is_some_and(|demands| demands.compares_positions),
            reads_everywhere: demands.is_some_and(|demands| demands.reads_everywhere),

            not_recovered: failed.map(|failed| failed.problem.words.clone()),
            obstacles: failed.map_or(Vec::new(), |failed| failed.problem.obstacles.clone()),
            silent: failed.map_or(Vec::new(), |failed| failed.silent.clone()),
            operator_failed: self.operator_failed.clone(),

            final_reads_expected: match &self.reads {
                Reads::NotReached => main.planned_reads,
                Reads::Skipped | Reads::NoWorkload => 0,
                Reads::Done(reads) => reads.count,
            },
            reads_every_key: reads.is_some(),
            sends_false_conditions: reads.is_some(),
            leaves_quiet_periods: true,
            compares_replicas: reads.is_some_and(|reads| reads.compares_replicas),
            reads_cut_short: reads.is_some_and(|reads| reads.is_cut_short),
            drain: reads.and_then(|reads| reads.drain),
            journal: self.journal.clone().and_then(Result::ok),
            journal_unread: self.journal.clone().and_then(Result::err),
            applied_logs: self.applied_logs.clone(),
            old_data: self.old_data.clone(),

            checks: self.checks.clone(),
            template: commands.template.clone(),
            commands: commands.chosen.clone(),
            commands_missing: commands.missing(),
            obligations: commands.unmet.clone(),
            not_tested: not_tested.cloned().collect(),

            causes: causes.chain(&logs.crashes).cloned().collect(),
            node_failures: logs.crash_clauses.clone(),
            forbidden_lines: logs.forbidden_lines.clone(),
            fatal_lines: logs.fatal_lines.clone(),
            clues: logs.clues.iter().map(|clue| clue.name.clone()).collect(),
            clue_lines: logs.clues.clone(),
            unnoticed: logs.unnoticed_damage.clone(),

            machine: failed.map_or_else(MachineTrouble::default, |failed| failed.machine.clone()),
            ..RunEnd::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::run::phases::recovery::Demands;
    use cluster::health::recovery::Problem;

    fn recovered() -> PhaseRecords {
        let mut recorded = PhaseRecords::after(MainPhase {
            began_monotonic_ns: 1,
            ended_ns: 2,
            is_decided: false,
            is_interrupted: false,
            recovers_within: Duration::from_secs(30),
            planned_reads: 15,
        });
        recorded.recovery = Some(Recovery {
            outcome: Outcome::Recovered {
                after: Duration::from_nanos(7),
            },
            wrote_again: Some(true),
            demands: Demands::default(),
        });
        recorded
    }

    fn done_reads(failure: Option<FailedRecovery>) -> Reads {
        Reads::Done(Box::new(DoneReads {
            count: 40,
            compares_replicas: false,
            is_cut_short: false,
            drain: None,
            failure,
        }))
    }

    #[test]
    fn unreadable_keys_refute_a_recovery() {
        let mut recorded = recovered();
        recorded.reads = done_reads(None);
        assert_eq!(recorded.flatten().recovered_after_ns, Some(7));

        recorded.reads = done_reads(Some(FailedRecovery {
            problem: Problem {
                obstacles: Vec::new(),
                words: "unreadable".into(),
            },
            causes: Vec::new(),
            silent: vec!["n2".into()],
            machine: MachineTrouble::default(),
        }));
        let ending = recorded.flatten();

        assert_eq!(ending.recovered_after_ns, None);
        assert_eq!(ending.not_recovered.as_deref(), Some("unreadable"));
        assert_eq!(ending.silent, ["n2"]);
    }

    #[test]
    fn expected_reads_depend_on_how_far_the_run_came() {
        let expected = |reads| {
            let recorded = PhaseRecords {
                reads,
                ..recovered()
            };
            let ending = recorded.flatten();
            (ending.final_reads_expected, ending.reads_every_key)
        };

        assert_eq!(expected(Reads::NotReached), (15, false));
        assert_eq!(expected(Reads::Skipped), (0, false));
        assert_eq!(expected(done_reads(None)), (40, true));
    }
}

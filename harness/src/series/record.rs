//! Reads an ended run into its [`Record`].

use std::time::Duration;

use crate::scheduler::Outcome;
use crate::series::{Job, reproducer};
use console::exit::RunVerdict;
use console::secrets;
use records::result::obligations::{Shortfall, Subject, Unmet};
use records::run::{load, observation};
use records::series::record::{Purpose, Record};
use verdict::checks::{self, catalogue};
pub use verdict::record::{read, verdict};

/// Time after the recovery from which last commands that a limit interrupts count as hung.
const HUNG_AFTER: Duration = Duration::from_secs(10);
/// Largest history of a killed run that the loop checks itself. It takes a few seconds.
const SMALL_HISTORY_BYTES: u64 = 20 << 20;

/// Returns true if the user's signal reached the run, and perhaps not the series.
pub(super) fn had_own_signal(outcome: &Outcome) -> bool {
    outcome.cut_short.is_none()
        && verdict(&outcome.folder).is_some_and(|verdict| verdict.interrupted)
}

/// Reads a run of the loop.
pub(super) fn of_job(job: &Job, outcome: &Outcome) -> Record {
    let plan = &job.options.plan;
    let reported = check_if_killed(outcome).unwrap_or(outcome.verdict);
    let mut record = Record {
        purpose: job.purpose.clone(),
        took_s: outcome.took.as_secs_f64(),
        ..read(&outcome.folder, plan, reported)
    };
    // A run stores its CPU time before its checks and its report, which are Ordeal's work too.
    if let Some(cpu) = record.figures.as_mut().and_then(|it| it.cpu.as_mut()) {
        let rest_s = outcome.usage.cpu_time.as_secs_f64() - cpu.nodes_s;
        cpu.ordeal_s = cpu.ordeal_s.max(rest_s);
    }
    if !outcome.folder.join(records::VERDICT).is_file() {
        record.sentence = format!("the run {}", outcome.exit);
    }

    if let Some(limit) = &outcome.cut_short {
        let recovery = load::ending(&outcome.folder)
            .ok()
            .flatten()
            .and_then(|ending| {
                Some(Duration::from_nanos(
                    ending.main_phase_ended_ns + ending.recovered_after_ns?,
                ))
            });
        let has_hung = recovery.is_some_and(|recovered| outcome.took > recovered + HUNG_AFTER);
        if recovery.is_none() && record.failures.is_empty() {
            let observations = load::observations(&outcome.folder).unwrap_or_default();
            record.awaited = observation::awaited(&observations).map(String::from);
        }
        cut_short(&mut record, limit, has_hung);
    }

    let has_failures = !record.failures.is_empty() || !record.start_crashes.is_empty();
    let was_waiting = record.awaited.is_some();
    if has_failures || was_waiting || record.lacked_time && record.purpose != Purpose::Survey {
        record.reproducer = reproducer(&outcome.folder, plan).ok().map(Box::new);
    }

    // The retry of a run that has shown nothing gets the time that was planned.
    if let Some(retry) = record
        .reproducer
        .as_mut()
        .filter(|_| record.failures.is_empty())
    {
        retry.plan.stimulus.time = plan.stimulus.time;
        retry.was_waiting = was_waiting;
    }

    without_secrets(record)
}

/// Masks the values of the user's variables, because a record goes into a CI system's cache and onto its pages.
pub fn without_secrets(mut record: Record) -> Record {
    let secrets = secrets::current();
    secrets.mask_in(&mut record.sentence);
    secrets.mask_in(&mut record.awaited);
    secrets.mask_in(&mut record.failures);
    secrets.mask_in(&mut record.start_crashes);
    secrets.mask_in(&mut record.assertions);
    secrets.mask_in(&mut record.unmet);
    secrets.mask_in(&mut record.liveness);
    secrets.mask_in(&mut record.inspection);
    record
}

/// Returns the verdict of a run that a limit has killed, so that a failure in its files is not lost.
fn check_if_killed(outcome: &Outcome) -> Option<RunVerdict> {
    let directory = &outcome.folder;
    if outcome.cut_short.is_none() || outcome.exit.code().is_some() {
        return None;
    }
    if let Some(file) = verdict(directory) {
        return Some(file.verdict);
    }
    if directory.join(records::HISTORY).metadata().ok()?.len() > SMALL_HISTORY_BYTES {
        return None;
    }

    let run = report::Run::new(
        checks::judge_folder(directory, checks::USUAL_BUDGET).ok()?,
        directory,
    );
    // The verdict counts even without its report.
    let _ = report::draw(&run, directory);
    Some(run.verdict)
}

/// Notes that a limit ended the run, and what that explains.
fn cut_short(record: &mut Record, limit: &str, has_hung: bool) {
    record.lacked_time = true;

    // The interrupt was the limit's, and not the user's.
    let interrupted = Subject::Check(catalogue::INTERRUPTED.name.into());
    record.unmet.retain(|unmet| unmet.subject != interrupted);

    // Other runs can make up for what the limit has taken.
    let was_killed = record
        .unmet
        .iter()
        .any(|unmet| unmet.subject == Subject::Records);
    for unmet in &mut record.unmet {
        if !has_hung && (was_killed || unmet.shortfall == Shortfall::Interrupted) {
            unmet.shortfall = Shortfall::Chance;
        }
    }

    if record.failures.is_empty() {
        let is_command = |unmet: &&Unmet| matches!(unmet.subject, Subject::Command(_));
        let gap = record
            .unmet
            .iter()
            .find(|unmet| !unmet.is_forgivable() || is_command(unmet));

        record.sentence = format!("cut short: {limit}");
        let awaited = record.awaited.iter();
        record.sentence.extend(
            awaited.map(|problem| format!("; the cluster had not recovered yet: {problem}")),
        );
        record.sentence.extend(gap.map(|gap| format!("; {gap}")));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use verdict::failures::{Class, Known, Standing};
    use verdict::findings::scripted;

    fn standing(record: &Record) -> Standing {
        Known::default().standing(record)
    }

    #[test]
    fn a_run_that_is_cut_short_keeps_its_crash_and_is_never_valid() {
        let mut crashed = scripted::failed(Class::Crash, "boom");
        cut_short(&mut crashed, "the time was over", false);
        assert_eq!(standing(&crashed), Standing::Failed(RunVerdict::NodeFailed));

        let mut valid = scripted::valid();
        cut_short(&mut valid, "the time was over", false);
        assert_eq!(standing(&valid), Standing::Unproven);
    }

    #[test]
    fn the_journal_has_the_verdict_that_follows_from_the_facts() {
        let mut record = scripted::valid();
        cut_short(&mut record, "the time was over", false);
        assert_eq!(record.reported, RunVerdict::Valid);

        let stored = serde_json::json!(record);
        assert_eq!(stored["exit_code"], 2);
        let read: Record = serde_json::from_value(stored).unwrap();
        assert_eq!(read.verdict(), RunVerdict::Unknown);
    }

    #[test]
    fn the_budget_does_not_excuse_a_last_command_that_hung() {
        for (has_hung, expected) in [(false, Standing::Unproven), (true, Standing::Unchecked)] {
            let killed =
                Subject::Command("finally_scan".into()).unmet(Shortfall::Interrupted, "killed");
            let mut record = Record {
                unmet: Vec::from_iter(killed.unmet()),
                ..scripted::valid()
            };

            cut_short(&mut record, "the time was over", has_hung);
            assert_eq!(standing(&record), expected);
        }
    }
}

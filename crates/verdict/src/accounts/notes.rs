//! Writes the notes above a verdict, which say how much of the planned run it covers.

use std::path::Path;
use std::time::Duration;

use checker::Valid;

use crate::repeats;
use records::result::verdict::VerdictFile;
use records::run::load::StoredRun;
use records::run::run_end::RunEnd;

/// Returns the notes that a reader needs in addition to the verdict.
pub(super) fn of(recorded: &StoredRun, folder: &Path, file: &VerdictFile) -> Vec<String> {
    let evidence = &file.evidence;
    let mut notes: Vec<String> = repeats::verdicts_of_plan(folder, &recorded.plan)
        .into_iter()
        .collect();
    match &recorded.ending {
        None => notes
            .push("The run stopped before its end. The checks cover what it had recorded.".into()),
        Some(ending) if ending.replays_state && recorded.plan.runs_one_program() => notes
            .push("Only the check ran again, on the saved files of one crash state.".into()),
        Some(ending) if ending.replays_state => notes.push(
            "Only `crash-states` was tested again. All other results are those of the run that the state is from.".into(),
        ),
        Some(ending) if ending.interrupted => {
            let first = recorded.history.events().next();
            let began_ns = first.map_or(0, |event| stdx::clock::nanos(event.time));
            notes.push(of_interrupt(ending, began_ns, recorded.plan.stimulus.time));
        }
        Some(ending)
            if (recorded.plan.stimulus.stop_on_violation || ending.stopped_by_violation)
                && u128::from(ending.main_phase_ended_ns)
                    < recorded.plan.stimulus.time.as_nanos() =>
        {
            notes.push(format!(
                "The run ended after {:.1} s of {} s, because Ordeal had already found a failure.",
                ending.main_phase_ended_ns as f64 / 1e9,
                recorded.plan.stimulus.time.as_secs_f64()
            ));
        }
        Some(_) => {}
    }
    let replays_state = recorded
        .ending
        .as_ref()
        .is_some_and(|ending| ending.replays_state);
    if replays_state && file.valid == Valid::No {
        notes.push(advice_on_old_files(recorded.plan.runs_one_program()));
    }
    if recorded.torn {
        notes.push("The last line of the history was incomplete and is left out.".into());
    }
    if !evidence.not_judged_again.is_empty() {
        notes.push(format!(
            "These checks keep their earlier verdict, because their files are missing or incomplete: {}. Delete {} to check only what is left.",
            evidence.not_judged_again.join(", "),
            records::VERDICT
        ));
    }
    notes
}

/// A fix that Ordeal has not noticed would otherwise look as if it did not work.
fn advice_on_old_files(is_of_one_program: bool) -> String {
    let flag = if is_of_one_program {
        "--repeat 1"
    } else {
        "--assume-changed"
    };
    format!(
        "Only a fix of the recovery can pass on these saved files. To test any other fix, replay the directory of the run with {flag}."
    )
}

/// The load began `began_ns` after the run, and was planned to take `time`.
fn of_interrupt(ending: &RunEnd, began_ns: u64, time: Duration) -> String {
    let lasted = Duration::from_nanos(ending.main_phase_ended_ns.saturating_sub(began_ns));
    if ending.main_phase_completed {
        return "The run was interrupted after its load had ended. The checks cover what it had recorded.".into();
    }

    // A sequence may outlast that time.
    if lasted >= time {
        return "The run was interrupted after its --time had passed. The checks cover what it had recorded.".into();
    }

    format!(
        "The run was interrupted after {:.1} s of {} s of load. The checks cover that part.",
        lasted.as_secs_f64(),
        time.as_secs_f64()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    #[test]
    fn an_interrupt_is_dated_from_the_start_of_the_load() {
        for (ended_s, main_phase_completed, expected) in [
            (4, false, "after 2.0 s of 3 s"),
            (6, false, "after its --time had passed"),
            // A program may end long before its time limit.
            (4, true, "after its load had ended"),
        ] {
            let ending = RunEnd {
                main_phase_ended_ns: ended_s * SECOND,
                main_phase_completed,
                ..RunEnd::default()
            };
            let note = of_interrupt(&ending, 2 * SECOND, Duration::from_secs(3));
            assert!(note.contains(expected), "{note}");
        }
    }
}

//! Tests the crash states that the recording of a run allows, for as long as its time allows.
//!
//! ```text
//! recording ─► choice ─► trial: build the files, run a copy, judge it ─► a new failure: find its cause, keep its files
//!                ▲                        │
//!                └─ the copy's recording ─┘
//! ```

mod budget;
mod description;
mod examination;
pub mod failed;
mod repeat;
mod trial;

use std::path::Path;
use std::sync::Arc;

use checker::Outcome;
use recording::{Recording, Timeline};

use super::Copies;
use crate::run::build_watch::digest_of_program;
use crate::run::calls::in_copy::Judges;
use console::exit::Error;
use examination::Examination;
use records::result::not_tested::NotTested;
use records::run::calls::Prefix;
use records::run::crash_states::{self, CrashStatesFile};
use records::run::load::StoredRun;
use records::run::run_end::RunEnd;
use verdict::checks::copies::FirstRun;

/// Number of the newest keys that a copy reads. It reads as many others.
const SAMPLE: usize = 40;

impl Copies<'_> {
    /// Tests the crash states of the run's recording, or notes in `ending` why it does not.
    ///
    /// # Errors
    /// The run cannot be read, or the result cannot be written.
    pub(in crate::run) async fn test_crash_states(
        &self,
        recording: Option<Recording>,
        ending: &mut RunEnd,
    ) -> Result<(), Error> {
        let Some(recording) = recording else {
            return Ok(());
        };
        let directory = self.first.directory;
        let stray_file = self.first.cluster.file_beside_data();

        let mut stored = None;
        let examined = if let Some(name) = &stray_file {
            Err(format!(
                "a node has written {name} outside its data directory"
            ))
        } else if self.first.stop.by_user() {
            Err("the run was interrupted".into())
        } else if ending.recovered_after_ns.is_none() || ending.stopped_by_violation {
            // The states of a broken cluster would only repeat its failure.
            Err("the cluster itself had failed".into())
        } else {
            let run = stored.insert(self.read_run()?);
            match failure_without_crash(directory, run) {
                Some(reason) => Err(reason.into()),
                None => {
                    let first = FirstRun::of(directory, run);
                    let timeline = Arc::new(Timeline::new(recording));
                    Examination::new(self, &first, &timeline).run().await
                }
            }
        };
        ending.interrupted |= examined.is_ok() && self.first.stop.by_user();

        let (file, failed): (CrashStatesFile, _) = match examined {
            Ok(examined) => examined,
            Err(reason) => {
                // In a swarm, other episodes make up for a reason that comes by chance.
                if self.options.earlier.is_none() || stray_file.is_some() {
                    ending.not_tested.push(NotTested::CrashStates { reason });
                }
                failed::discard_others(directory, &[]);
                return Ok(());
            }
        };

        failed::discard_others(directory, &failed);
        let path = directory.join(records::CRASH_STATES);
        records::write_json(&path, &file).map_err(|error| records::cannot_write(&path, &error))?;
        if let Some(run) = stored.as_ref().filter(|_| !failed.is_empty()) {
            let first = FirstRun::of(directory, run);
            for state in &failed {
                self.complete(&first, state, &file);
            }
        }
        ending.not_tested.extend(not_on_copies(ending, &file));
        Ok(())
    }

    fn place(&self) -> crash_states::Place {
        self.first
            .cluster
            .place(digest_of_program(&self.first.plan.target))
    }
}

/// Returns a clause if the program or the check of `ordeal crash` has not passed by itself. No crash would then be to blame.
fn failure_without_crash(directory: &Path, run: &StoredRun) -> Option<&'static str> {
    if !run.plan.runs_one_program() {
        return None;
    }

    let history = &run.history;
    let mut calls = history.operations().iter();
    let program = calls.find(|call| Prefix::of(history.verb(call)) == Some(Prefix::Singleton));
    if program.is_none_or(|call| call.outcome != Outcome::Ok) {
        Some("the program itself failed, without any crash")
    } else if Judges::of(directory, run).is_empty() {
        Some("the check did not pass on the files without a crash")
    } else {
        None
    }
}

/// Names the user's last commands and checks that have judged no state.
fn not_on_copies(first: &RunEnd, file: &CrashStatesFile) -> Vec<NotTested> {
    let is_last = |name: &&String| Prefix::of(name).is_some_and(Prefix::is_last);
    let Some(coverage) = &file.coverage else {
        return Vec::new();
    };

    let mut untested = Vec::new();
    for name in first
        .commands
        .iter()
        .filter(is_last)
        .chain(first.checks.keys())
    {
        if !coverage.judged_by.contains(name) {
            untested.push(NotTested::OnCrashStates { name: name.clone() });
        }
    }
    untested
}

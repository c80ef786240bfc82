//! Tests the crash states that the recording of a run allows, for as long as its time allows.
//!
//! ```text
//! recording ─► choice ─► trial: build the files, run a copy, judge it ─► a new failure: find its cause, keep its files
//!                ▲                        │
//!                └─ the copy's recording ─┘
//! ```

mod budget;
pub(in crate::run) mod description;
mod examination;
pub mod failed;
mod repeat;
pub(in crate::run) mod tally;
pub(in crate::run) mod triage;
mod trial;

use std::sync::Arc;

use recording::{Recording, Timeline};

use super::Copies;
use crate::run::build_watch::digest_of_program;
use console::exit::Error;
use examination::Examination;
use records::node::NodeId;
use records::result::not_tested::NotTested;
use records::run::calls::Prefix;
use records::run::crash_states::{self, CrashState, CrashStatesFile};
use records::run::load::StoredRun;
use records::run::run_end::RunEnd;
use verdict::checks::copies::FirstRun;

/// Number of the newest keys that a copy reads. It reads as many others.
const SAMPLE: usize = 40;

/// Returns the nodes of a state that start after the others.
fn late_nodes(state: &CrashState) -> Vec<NodeId> {
    let names = state.late_nodes.iter();
    names.filter_map(|name| NodeId::parse(name)).collect()
}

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
            let first = FirstRun::of(directory, run);
            let timeline = Arc::new(Timeline::new(recording));
            Examination::new(self, &first, &timeline).run().await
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

        ending.not_tested.extend(not_on_copies(ending, &file));
        self.store_states(stored.as_ref(), Some(&file), &failed)
    }

    /// Writes the record of the states, completes the directories of the `failed` ones, and deletes all other files of states.
    ///
    /// # Errors
    /// The record cannot be written.
    pub(in crate::run) fn store_states(
        &self,
        run: Option<&StoredRun>,
        file: Option<&CrashStatesFile>,
        failed: &[CrashState],
    ) -> Result<(), Error> {
        let directory = self.first.directory;
        failed::discard_others(directory, failed);
        let Some(file) = file else {
            return Ok(());
        };

        let path = directory.join(records::CRASH_STATES);
        records::write_json(&path, file).map_err(|error| records::cannot_write(&path, &error))?;
        if let Some(run) = run.filter(|_| !failed.is_empty()) {
            let first = FirstRun::of(directory, run);
            for state in failed {
                self.complete(&first, state, file);
            }
        }
        Ok(())
    }

    pub(in crate::run) fn place(&self) -> crash_states::Place {
        self.first
            .cluster
            .place(digest_of_program(&self.first.plan.target))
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

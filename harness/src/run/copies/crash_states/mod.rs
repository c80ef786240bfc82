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
mod trial;

use std::sync::Arc;

use recording::{Recording, Timeline};

use super::Copies;
use crate::run::build_watch::digest_of_program;
use console::exit::Error;
use examination::Examination;
use records::result::not_tested::NotTested;
use records::run::crash_states::{self, CrashStatesFile};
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
            let run = self.read_run()?;
            let first = FirstRun::of(directory, &run);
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

        failed::discard_others(directory, &failed);
        let path = directory.join(records::CRASH_STATES);
        records::write_json(&path, &file).map_err(|error| records::cannot_write(&path, &error))?;
        for state in &failed {
            self.complete(state, &file);
        }
        Ok(())
    }

    fn place(&self) -> crash_states::Place {
        self.first
            .cluster
            .place(digest_of_program(&self.first.plan.target))
    }
}

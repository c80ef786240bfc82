//! Collects the assertions of one call in a copy. They belong to that copy, and must not reach the records of the first run.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::inbox::{self, Inbox, Tail};
use super::tally::Tally;
use super::{MOUNTED, Sdk, create_directory, scripts};
use console::exit::Error;
use records::Lines;
use records::run::assertions::{Assertion, Assertions, Origin};

/// Directory below that of the SDKs, which every user can reach.
const DIRECTORY: &str = "copy";

pub struct CopyAssertions {
    directory: PathBuf,
    tally: Tally,
    inbox: Inbox,
    of_scripts: Tail,
}

impl Sdk {
    /// Gives a command of a copy the variables that the SDKs read.
    ///
    /// # Errors
    /// Exit code 73 if a file cannot be written.
    pub fn equip_in_copy(
        &self,
        command: &mut Command,
        origin: &Origin,
    ) -> Result<CopyAssertions, Error> {
        let directory = self.directory.join(DIRECTORY);
        let unwritable = |error| records::cannot_write(&directory, &error);
        stdx::files::remove(&directory).map_err(unwritable)?;
        create_directory(&directory, 0o777).map_err(unwritable)?;

        let seen = match self.without_library {
            None => Path::new(MOUNTED).join(DIRECTORY),
            Some(_) => directory.clone(),
        };
        command
            .env("ANTITHESIS_OUTPUT_DIR", &seen)
            // A copy has no faults.
            .env("ANTITHESIS_STOP_FAULTS", "/bin/true")
            .env(
                "ANTITHESIS_SDK_LOCAL_OUTPUT",
                seen.join("inbox").join(inbox::LOCAL),
            )
            .env("ORDEAL_INBOX", seen.join("inbox"));

        Ok(CopyAssertions {
            tally: Tally::new(Lines::create(directory.join(records::ASSERTIONS))?),
            inbox: Inbox::create(directory.join("inbox"), origin, self.seed).map_err(unwritable)?,
            of_scripts: Tail::create(&directory.join(scripts::NAME), origin).map_err(unwritable)?,
            directory,
        })
    }
}

impl CopyAssertions {
    /// Reads new records. A program that opens its local output waits for this.
    pub fn look(&mut self, time_ns: u64) {
        self.inbox.read(&mut self.tally, time_ns);
    }

    /// Returns the broken assertions, after the call has ended.
    ///
    /// # Errors
    /// The records cannot be stored or read.
    pub fn broken(mut self, time_ns: u64) -> Result<Vec<Assertion>, Error> {
        self.inbox.close(&mut self.tally, time_ns);
        if let Some(mut replaced) = self.of_scripts.follow(&self.directory.join(scripts::NAME)) {
            replaced.finish(false, &mut self.tally, time_ns);
        }
        self.of_scripts.finish(false, &mut self.tally, time_ns);
        self.tally.finish()?;

        let mut assertions = Assertions::read(&self.directory)?.assertions;
        assertions.retain(|assertion| assertion.failure.is_some());
        // Ignore an error: the next call reports it.
        let _ = stdx::files::remove(&self.directory);
        Ok(assertions)
    }
}

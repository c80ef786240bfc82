//! The part of a plan that says what the database must survive, and by what it is judged. The user chooses it, so a
//! repeat of a finding takes today's.

use sandbox_types::disk::DiskModel;

use crate::plan::TimeLimits;
use crate::plan::promises::Promises;
use stdx::word::word_enum;

/// The terms between the user and the database.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Contract {
    /// Limits of the database's guarantees, from its system file. [`super::Plan::promised`] has those that count.
    pub promises: Promises,
    /// True if every lost acknowledged write is a violation, even if the replication mode allows
    /// such losses. The promises then allow nothing, either.
    pub strict: bool,
    /// Failure that SIGKILL simulates.
    pub crash_model: CrashModel,
    /// File system whose power losses the disks of the harness imitate.
    pub disk_model: DiskModel,
    /// Isolation level of transactions, such as `serializable`. `None` if the database has only one.
    pub isolation: Option<String>,
    /// True if every node answers reads, and not only the primary.
    pub reads_anywhere: bool,
    /// Consistency model that the database documents for these settings. `None` for the strongest.
    pub documented_model: Option<String>,
    /// Consistency model that the user asks for instead.
    pub consistency_model: Option<String>,
    /// Names of the commands that the user skips.
    pub skipped_commands: Vec<String>,
    /// Names of the user's own checks.
    pub checks: Vec<String>,
    /// Limits that a flag or the system file has set.
    pub limits: TimeLimits,
    /// True if an interrupted run ends as unknown, unless it has failed.
    pub interrupted_is_unknown: bool,
}

word_enum! {
    /// Failure that SIGKILL simulates.
    #[derive(Default)]
    pub enum CrashModel {
        /// The machine loses power, and with it all unsynced writes.
        #[default]
        PowerLoss = "power-loss",
        /// Only the process ends, so its unsynced writes stay.
        Process = "process",
    }
}

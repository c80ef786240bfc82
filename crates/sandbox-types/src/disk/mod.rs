//! The records of the sandbox's disks.

mod calls;
pub mod crash;
pub mod io_error;
pub mod lost;
mod model;
pub mod patterns;

pub use calls::{DiskCall, LoggedCall, Outcome, StackFrame, SyncCounts, WHOLE_DISK};
pub use lost::{Change, LOST_PAGE, Lost, LostChange, MOST_DAMAGED};
pub use model::{DiskModel, FileSystem, LossFacts};
pub use patterns::pattern;

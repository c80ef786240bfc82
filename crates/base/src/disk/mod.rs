//! What a disk of the sandbox records.

mod calls;
pub mod lost;
mod model;
pub mod patterns;

pub use calls::{DiskCall, LoggedCall, Outcome, StackFrame, SyncCounts, WHOLE_DISK};
pub use lost::{Change, Lost, LostChange};
pub use model::DiskModel;
pub use patterns::pattern;

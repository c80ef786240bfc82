//! Findings: what many runs have shown, and which runs should follow them up.
//!
//! All of this is a pure function of the journal's records. So resuming, merging and testing need no cluster.

mod agenda;
mod audit;
mod avoidance;
mod cleared;
mod control;
pub mod coverage;
mod entries;
mod evidence;
mod examination;
mod experiment;
mod filing;
mod finding;
mod flaw;
mod guesses;
mod identity;
mod inquiry;
mod night;
mod obligations;
mod originals;
mod presumed;
mod rate;
mod reduction;
mod same_code;
#[doc(hidden)]
pub mod scripted;
mod summary;
mod suspects;
#[cfg(test)]
mod tests;
pub mod words;

pub use agenda::{Agenda, FollowUp};
pub use avoidance::Avoidance;
pub use control::Claim;
pub use entries::BroadEntry;
pub use evidence::SavedStateAnswer;
pub use experiment::Answer;
pub use finding::{Counts, Finding, State};
pub use flaw::Flaw;
pub use inquiry::{Gap, Inspected, RootCause};
pub use night::{Memory, Night};
pub use reduction::{is_by_roles, played_at, sequences, with_faults};
pub use summary::{Summary, Tolerance};
pub use {control::Control, experiment::Case, rate::Rate};

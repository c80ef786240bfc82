//! Helpers that do not depend on clusters.

#![allow(missing_docs, reason = "only the harness uses this crate")]

pub mod clock;
pub mod closest;
pub mod counts;
pub mod digest;
pub mod excerpt;
pub mod exit;
pub mod markdown;
pub mod median;
pub mod pattern;
pub mod program;
pub mod secrets;
pub mod sparse_files;
pub mod spelling;
pub mod stdout;
pub mod system_name;
pub mod terminal;
pub mod time;
pub mod values;
pub mod whole_lines;

pub use base::{files, sync, word};

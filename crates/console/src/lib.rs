//! What passes between Ordeal and its user: the values and patterns that users type, output with masked secrets, and exit codes.

#![allow(missing_docs, reason = "only the harness uses this crate")]

pub mod closest;
pub mod counts;
pub mod excerpt;
pub mod exit;
pub mod markdown;
pub mod pattern;
pub mod program;
pub mod secrets;
pub mod spelling;
pub mod stdout;
pub mod system_name;
pub mod terminal;
pub mod time;
pub mod values;

//! Plain data and a few helpers that the sandbox and the HTTP proxy share with the crates that only read a run's files.
//!
//! So those crates need no dependency on code that starts processes.

pub mod coverage;
pub mod disk;
pub mod files;
pub mod http;
pub mod links;
pub mod stacks;
pub mod sync;
pub mod word;

//! Judges a run from its files, and many runs from their journal. It starts no process.
//!
//! ```text
//! checks ─► failures ─► excuses ─► the verdict and its exit code
//!              └─► accounts, findings
//! ```

#![allow(missing_docs, reason = "only the harness uses this crate")]

pub mod accounts;
pub mod checks;
pub mod failures;
pub mod findings;
#[doc(hidden)]
pub mod fixture;
pub mod keep;
pub mod metrics;
pub mod record;
pub mod repeats;
pub mod scratch;

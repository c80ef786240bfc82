//! Exit codes, and an error type that combines one with a message.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Defines the codes. Their comments are also the manual's table.
macro_rules! codes {
    ($(#[doc = $about:literal] $name:ident = $code:literal;)*) => {
        $(#[doc = $about] pub const $name: u8 = $code;)*
        /// All exit codes with their meanings.
        pub const ALL: &[(u8, &str)] = &[$(($code, $about)),*];
    };
}

codes! {
    /// Every check passed, or `--known` lists every failure.
    VALID = 0;
    /// The database broke a promise, and the run proves it.
    INVALID = 1;
    /// The run has too little evidence for a verdict.
    UNKNOWN = 2;
    /// The cluster did not recover after the last heal, or it broke a service level.
    NOT_LIVE = 3;
    /// A node panicked, ended by itself or did not start.
    NODE_FAILED = 4;
    /// The command line has an invalid flag or name.
    USAGE = 64;
    /// The input is damaged or malformed.
    DAMAGED = 65;
    /// A file or binary is missing.
    MISSING = 66;
    /// This machine or this system does not support what the user asked for.
    UNAVAILABLE = 69;
    /// The harness itself has a bug.
    INTERNAL = 70;
    /// The harness cannot write the results.
    CANNOT_WRITE = 73;
}

/// Outcomes of a run, from worst to best.
pub const WORST_FIRST: [u8; 7] = [
    INTERNAL,
    CANNOT_WRITE,
    INVALID,
    NODE_FAILED,
    NOT_LIVE,
    UNKNOWN,
    VALID,
];

/// Returns the worst of several exit codes, in the order of [`rank`]. `VALID` if there are none.
pub fn worst(codes: impl IntoIterator<Item = u8>) -> u8 {
    codes
        .into_iter()
        .min_by_key(|code| rank(*code))
        .unwrap_or(VALID)
}

/// Returns true if the database failed: it broke a promise, did not recover, or lost a node.
pub fn blames_database(code: u8) -> bool {
    [INVALID, NOT_LIVE, NODE_FAILED].contains(&code)
}

/// Returns a run's outcome in words.
pub fn word(code: u8) -> &'static str {
    match code {
        VALID => "valid",
        INVALID => "invalid",
        UNKNOWN => "unknown",
        NOT_LIVE => "not recovered",
        NODE_FAILED => "with a failed node",
        _ => "failed",
    }
}

/// Returns the rank of an exit code among outcomes: 0 is the worst. Internal errors are worse than
/// proved violations. Codes that are not in the list also get 0.
pub fn rank(code: u8) -> usize {
    WORST_FIRST
        .iter()
        .position(|known| *known == code)
        .unwrap_or(0)
}

/// An error that ends the harness: a sentence with the remedy, and the exit code.
#[derive(Debug, Serialize, Deserialize)]
pub struct Error {
    /// One of this module's exit codes.
    pub code: u8,
    /// The sentence that the user reads.
    pub message: String,
}

impl Error {
    /// Creates an error from an exit code and a message.
    pub fn new(code: u8, message: impl Into<String>) -> Error {
        Error {
            code,
            message: message.into(),
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Error {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_violation_outranks_unknown_and_liveness() {
        assert_eq!(worst([VALID, UNKNOWN, INVALID, NOT_LIVE]), INVALID);
        assert_eq!(worst([VALID, UNKNOWN]), UNKNOWN);
        assert_eq!(worst([NODE_FAILED, NOT_LIVE]), NODE_FAILED);
        assert_eq!(worst([]), VALID);
    }
}

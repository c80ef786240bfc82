//! The verdict of a run, exit codes, and an error type that combines one with a message.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Defines the verdicts and the codes of errors. Their comments are also the manual's table.
macro_rules! codes {
    (
        verdicts { $(#[doc = $meaning:literal] $verdict:ident = $number:literal;)* }
        errors { $(#[doc = $about:literal] $name:ident = $code:literal;)* }
    ) => {
        /// The verdict of a run, or of a job with many runs. Files and the process's exit have its number.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(from = "u8", into = "u8")]
        pub enum RunVerdict {
            $(#[doc = $meaning] $verdict,)*
            /// An [`Error`] with this code came before any verdict.
            Aborted(u8),
        }

        impl From<u8> for RunVerdict {
            fn from(code: u8) -> RunVerdict {
                match code {
                    $($number => RunVerdict::$verdict,)*
                    _ => RunVerdict::Aborted(code),
                }
            }
        }

        impl From<RunVerdict> for u8 {
            fn from(verdict: RunVerdict) -> u8 {
                match verdict {
                    $(RunVerdict::$verdict => $number,)*
                    RunVerdict::Aborted(code) => code,
                }
            }
        }

        $(#[doc = $about] pub const $name: u8 = $code;)*
        /// All exit codes with their meanings.
        pub const ALL: &[(u8, &str)] = &[$(($number, $meaning),)* $(($code, $about)),*];
    };
}

codes! {
    verdicts {
        /// Every check passed, or `--known` lists every failure.
        Valid = 0;
        /// The database broke a promise, and the run proves it.
        Invalid = 1;
        /// The run has too little evidence for a verdict.
        Unknown = 2;
        /// The cluster did not recover after the last heal, or it broke a service level.
        NotLive = 3;
        /// A node panicked, ended by itself, reported a bug or did not start.
        NodeFailed = 4;
    }
    errors {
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
}

/// Lets records and fixtures name only the fields that matter to them. Valid needs evidence, so it is no default.
impl Default for RunVerdict {
    fn default() -> RunVerdict {
        RunVerdict::Unknown
    }
}

impl RunVerdict {
    /// The verdicts from worst to best.
    pub const WORST_FIRST: [RunVerdict; 7] = [
        RunVerdict::Aborted(INTERNAL),
        RunVerdict::Aborted(CANNOT_WRITE),
        RunVerdict::Invalid,
        RunVerdict::NodeFailed,
        RunVerdict::NotLive,
        RunVerdict::Unknown,
        RunVerdict::Valid,
    ];

    /// Returns the worst of several verdicts. `Unknown` if there are none.
    pub fn worst(verdicts: impl IntoIterator<Item = RunVerdict>) -> RunVerdict {
        verdicts
            .into_iter()
            .min_by_key(|verdict| verdict.rank())
            .unwrap_or_default()
    }

    /// Returns its place in [`RunVerdict::WORST_FIRST`]. Other errors are as bad as the worst.
    pub fn rank(self) -> usize {
        RunVerdict::WORST_FIRST
            .iter()
            .position(|known| *known == self)
            .unwrap_or(0)
    }

    /// Returns true if the database failed: it broke a promise, did not recover, or lost a node.
    pub fn blames_database(self) -> bool {
        matches!(
            self,
            RunVerdict::Invalid | RunVerdict::NotLive | RunVerdict::NodeFailed
        )
    }

    /// Returns it in words.
    pub fn word(self) -> &'static str {
        match self {
            RunVerdict::Valid => "valid",
            RunVerdict::Invalid => "invalid",
            RunVerdict::Unknown => "unknown",
            RunVerdict::NotLive => "not recovered",
            RunVerdict::NodeFailed => "with a failed node",
            RunVerdict::Aborted(_) => "failed",
        }
    }

    /// Returns the number with which a process exits.
    pub fn exit_code(self) -> u8 {
        self.into()
    }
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
    /// Creates an error from a message and an exit code. A failed start has a verdict in place of the code.
    pub fn new(code: impl Into<u8>, message: impl Into<String>) -> Error {
        Error {
            code: code.into(),
            message: message.into(),
        }
    }

    /// Returns the verdict of a run that this error has ended.
    pub fn verdict(&self) -> RunVerdict {
        self.code.into()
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
        use RunVerdict::{Invalid, NodeFailed, NotLive, Unknown, Valid};

        assert_eq!(
            RunVerdict::worst([Valid, Unknown, Invalid, NotLive]),
            Invalid
        );
        assert_eq!(RunVerdict::worst([Valid, Unknown]), Unknown);
        assert_eq!(RunVerdict::worst([NodeFailed, NotLive]), NodeFailed);
        assert_eq!(RunVerdict::worst([]), Unknown);
    }

    #[test]
    fn files_keep_every_exit_code_as_its_number() {
        for code in 0..=u8::MAX {
            let verdict: RunVerdict = serde_json::from_str(&code.to_string()).unwrap();
            assert_eq!(serde_json::json!(verdict), code);
        }
    }
}

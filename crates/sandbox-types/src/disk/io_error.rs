//! An I/O error that `ordeal crash --errors` has injected.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::DiskCall;

/// The error of one run of the program or of its check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum IoError {
    /// One call of the program has failed with EIO.
    Call {
        /// The call.
        call: DiskCall,
        /// The path in the data directory.
        path: String,
    },
    /// The disk has filled up, and has stayed full until the program ended.
    FullDisk {
        /// The file that the program was writing.
        path: String,
    },
    /// A read of the check has failed with EIO.
    Read {
        /// Number of the disk's read request, from 1.
        number: u32,
    },
    /// A read of the program has failed with EIO.
    ProgramRead {
        /// Number of the disk's read request, from 1.
        number: u32,
    },
}

/// The error that has come before a failed state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AfterError {
    /// The error.
    pub error: IoError,
    /// How the command with the error has ended, such as `exited with 0`.
    pub ending: String,
    /// True if the state has the files that this command has left, and no crash has followed.
    pub is_final: bool,
}

impl IoError {
    /// Describes it with `*` for the numbers and random letters that differ between runs.
    pub fn to_pattern(&self) -> String {
        let mut general = self.clone();
        match &mut general {
            IoError::Call { path, .. } | IoError::FullDisk { path } => {
                *path = super::pattern(path.as_ref());
            }
            IoError::Read { number } | IoError::ProgramRead { number } => {
                return self.to_string().replace(&number.to_string(), "*");
            }
        }
        general.to_string()
    }
}

/// Prints `an fsync of log failed with EIO`.
impl fmt::Display for IoError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            IoError::Call { call, path } => {
                let call = match call {
                    DiskCall::Create => "the creation of",
                    DiskCall::Write => "a write to",
                    DiskCall::Sync => "an fsync of",
                    DiskCall::Rename => "a rename to",
                    DiskCall::Delete => "the removal of",
                    DiskCall::Truncate => "a resize of",
                };
                write!(f, "{call} {} failed with EIO", named(path))
            }
            IoError::FullDisk { path } => {
                write!(f, "the disk filled up while {} grew", named(path))
            }
            IoError::Read { number } | IoError::ProgramRead { number } => {
                write!(f, "read number {number} failed with EIO")
            }
        }
    }
}

/// Prints `an fsync of log failed with EIO, and the program exited with 0`.
impl fmt::Display for AfterError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let command = match self.error {
            IoError::Call { .. } | IoError::FullDisk { .. } | IoError::ProgramRead { .. } => {
                "program"
            }
            IoError::Read { .. } => "check",
        };
        write!(f, "{}, and the {command} {}", self.error, self.ending)
    }
}

fn named(path: &str) -> impl fmt::Display {
    // A name may have line breaks or control characters.
    match path {
        "" => "the data directory".escape_debug(),
        path => path.escape_debug(),
    }
}

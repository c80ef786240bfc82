//! Commands: the changes of the state machine, and their encoding in the log.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::session::Token;

/// A change of the state. Reads are not in the log. The state machine checks all conditions when it
/// applies the command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Sets `key` to `value`.
    Put {
        /// Key to set.
        key: String,
        /// New value.
        value: String,
    },
    /// Deletes `key`, if it exists.
    Delete {
        /// Key to delete.
        key: String,
    },
    /// Compare-and-set: sets `key` to `new` if it holds `expected` when the command is applied.
    /// `None` stands for an absent key, in both fields.
    Cas {
        /// Key to compare and set.
        key: String,
        /// Expected value.
        expected: Option<String>,
        /// New value. `None` deletes the key.
        new: Option<String>,
    },
    /// Sets `key` to `new` if the last write of `key` has this revision.
    CasRevision {
        /// Key to compare and set.
        key: String,
        /// Expected revision, or 0 for an absent key.
        revision: u64,
        /// New value. `None` deletes the key.
        new: Option<String>,
    },
    /// Executes one operation.
    Do(Operation),
    /// Executes several operations in one atomic step.
    Transaction {
        /// Conditions. If all of them hold, `success` is executed, otherwise `failure`.
        compares: Vec<Compare>,
        /// Operations to execute if all conditions hold.
        success: Vec<Operation>,
        /// Operations to execute if a condition does not hold.
        failure: Vec<Operation>,
    },
    /// Opens a session. The id of the session is the index of the log entry with this command.
    OpenSession {
        /// Number of log entries after which an unused session ends.
        lifetime: u64,
    },
    /// Closes a session.
    CloseSession {
        /// Id of the session.
        session: u64,
    },
    /// Grants a lease. The id of the lease is the index of the log entry with this command.
    GrantLease {
        /// Time to live in milliseconds. Each keep-alive restarts it.
        ttl_ms: u64,
    },
    /// Restarts the time to live of a lease.
    KeepAlive {
        /// Id of the lease.
        lease: u64,
    },
    /// Ends a lease and deletes the keys that are attached to it.
    RevokeLease {
        /// Id of the lease.
        lease: u64,
    },
    /// Sets log time to the monotonic clock of the leader. Only the leader itself writes this
    /// command, never a client.
    Clock {
        /// Log time in milliseconds.
        now_ms: u64,
    },
}

/// A step of a transaction, or a command of its own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operation {
    /// Reads `key`. The result includes the changes of earlier operations in the same transaction.
    Get {
        /// Key to read.
        key: String,
    },
    /// Sets `key` to `value`.
    Put {
        /// Key to set.
        key: String,
        /// New value.
        value: String,
        /// Lease to attach the key to. The key is deleted when the lease ends.
        lease: Option<u64>,
    },
    /// Deletes `key`, if it exists.
    Delete {
        /// Key to delete.
        key: String,
    },
    /// Appends `value` to the list at `key`. An absent key counts as an empty list.
    Append {
        /// Key of the list.
        key: String,
        /// Text to append.
        value: String,
    },
    /// Adds `by` to the decimal integer at `key`. An absent key counts as zero.
    Add {
        /// Key of the integer.
        key: String,
        /// Number to add. It can be negative.
        by: i64,
    },
}

/// A condition of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Compare {
    /// `key` holds the text `value`. `None` means that the key is absent.
    Value {
        /// Key to compare.
        key: String,
        /// Expected value.
        value: Option<String>,
    },
    /// The last write of `key` has this revision. 0 means that the key is absent.
    Revision {
        /// Key to compare.
        key: String,
        /// Expected revision.
        revision: u64,
    },
}

/// A command as the log stores it, with a token that identifies repetitions of it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Logged {
    /// Session and sequence number of the command. `None` if a repetition may be applied again.
    pub token: Option<Token>,
    /// The command.
    pub command: Command,
}

/// Error: the bytes are not a command of this version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Undecodable;

impl fmt::Display for Undecodable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("these bytes are no command of this version")
    }
}

impl std::error::Error for Undecodable {}

impl Command {
    /// Encodes the command for the log, without a session.
    pub fn encode(&self) -> Vec<u8> {
        self.encode_in(None)
    }

    /// Encodes the command for the log, in the postcard format.
    pub fn encode_in(&self, token: Option<Token>) -> Vec<u8> {
        // These types can always be encoded. If not, replicas would reject the empty bytes.
        postcard::to_vec(&(token, self)).unwrap_or_default()
    }
}

impl Logged {
    /// Decodes a command. It must fill `bytes` completely.
    ///
    /// # Errors
    /// If `bytes` are anything else than one command.
    pub fn decode(bytes: &[u8]) -> Result<Logged, Undecodable> {
        postcard::from_bytes_exact(bytes).map_err(|_| Undecodable)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::arbitrary;
    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(128))]

        #[test]
        fn commands_survive_the_log(logged in arbitrary::logged(".*")) {
            let bytes = logged.command.encode_in(logged.token);
            prop_assert_eq!(Logged::decode(&bytes), Ok(logged));
        }

        #[test]
        fn any_bytes_decode_or_are_refused(bytes: Vec<u8>) {
            let _ = Logged::decode(&bytes);
        }

        #[test]
        fn bytes_behind_a_command_are_refused(logged in arbitrary::logged("[a-c]"), extra: u8) {
            let mut bytes = logged.command.encode_in(logged.token);
            bytes.push(extra);
            prop_assert_eq!(Logged::decode(&bytes), Err(Undecodable));
        }
    }
}

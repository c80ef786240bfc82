//! The verbs of a database's own queue.

/// Names of the verbs.
pub const VERBS: [&str; 3] = ["publish", "consume", "ack"];

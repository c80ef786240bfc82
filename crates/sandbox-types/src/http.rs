//! Requests that the HTTP proxy has relayed or failed.

use serde::{Deserialize, Serialize};

use stdx::word::word_enum;

/// Number of requests on the path of a failed one that are reported before it, and after it.
pub const AROUND: usize = 4;

/// A request that is over. It has no body, and no value of a query or a header.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exchange {
    /// Time at which its head arrived.
    pub start_ns: u64,
    /// Time at which the head of the reply arrived, or at which it was given up.
    #[serde(rename = "time_ns")]
    pub end_ns: u64,
    /// Number of the caller.
    pub caller: u16,
    /// Name of the program that sent it, if the caller has several and it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub program: Option<String>,
    /// Number of the server.
    pub server: u16,
    /// Its path.
    pub path: String,
    /// Its method and path, with the names of its keys and conditions.
    pub request: String,
    /// Status of the server's own reply, if one came.
    pub status: Option<u16>,
    /// The means by which a trap failed it.
    pub means: Option<Means>,
}

word_enum! {
    /// The way in which a request fails.
    pub enum Means {
        /// The caller gets a 503, and the server never sees the request.
        Refuse = "refuse",
        /// The server answers, and the caller gets a 500.
        ErrorAfter = "error-after",
        /// The server answers, and the caller's connection ends.
        LoseReply = "lose-reply",
        /// The caller's connection ends, and the server gets the request later.
        Late = "late",
        /// Both connections end before the server has the last byte.
        HangUpBefore = "hang-up-before",
        /// Both connections end after that byte, while the server works.
        HangUpAfter = "hang-up-after",
        /// The caller is killed, and the server never sees the request.
        KillBefore = "kill-before",
        /// The server answers, and the caller is killed before it can read that.
        KillAfter = "kill-after",
    }
}

impl Means {
    /// Returns what the same moment looks like if the caller lives on.
    #[must_use]
    pub fn without_kill(self) -> Means {
        match self {
            Means::KillBefore => Means::HangUpBefore,
            Means::KillAfter => Means::LoseReply,
            other => other,
        }
    }

    /// Returns true if the owner of the trap must kill the caller.
    pub fn kills(self) -> bool {
        self != self.without_kill()
    }
}

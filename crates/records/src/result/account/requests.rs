//! The HTTP requests in the account of a failure.

use sandbox_types::http::Means;
use serde::{Deserialize, Serialize};

/// A request that a fault hit before the failure was certain, and so may be its cause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedRequest {
    /// The request.
    pub request: Request,
    /// The last requests on its path that the server saw before it.
    pub earlier: Vec<Request>,
    /// The next ones, and the caller's retry even if it came after those.
    pub later: Vec<Request>,
}

/// An HTTP request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// Its method and path, with the names of its keys and conditions.
    pub words: String,
    /// Node that sent it. `None` for clients, and for commands that run where they do.
    pub caller: Option<String>,
    /// Call of a command that sent it, if that is known: `parallel_driver_commit #7`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub call: Option<String>,
    /// Node to which it was sent.
    pub server: String,
    /// Time at which it was sent. For a late one, that at which the server was done with it.
    pub at_ns: u64,
    /// Status of the server's own reply, if one came.
    pub status: Option<u16>,
    /// The effect of a fault on it.
    pub means: Option<Means>,
}

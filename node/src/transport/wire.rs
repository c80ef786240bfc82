//! Payloads of frames, encoded with postcard: hellos, messages of Raft, forwarded requests and
//! their replies.
//!
//! A payload begins with the variant number, if the table gives one. `?` marks an optional field,
//! and an id of an entry is its index and term.
//!
//! | kind | name | variant | fields |
//! |---|---|---|---|
//! | 1 | `hello` | | `cluster` u64, `node` u16, `incarnation` u64, `disk` u64, `yours?` u64, `version` u8 |
//! | 2 | `pre-vote` | 0 | `last` id |
//! | 3 | `pre-vote-reply` | 1 | `granted` bool |
//! | 4 | `vote` | 2 | `last` id, `transfer` bool |
//! | 5 | `vote-reply` | 3 | `granted` bool |
//! | 6 | `append` | 4 | `prev` id, list of entries, `commit` u64, `round` u64 |
//! | 7 | `append-reply` | 5 | variant 0 (match): `index` u64; or 1 (conflict): `prev` id, `hint` id. Then `round` u64 |
//! | 8 | `heartbeat` | 6 | `commit` u64, `round` u64 |
//! | 9 | `heartbeat-reply` | 7 | `round` u64 |
//! | 10 | `read-index` | 8 | `id` u64 |
//! | 11 | `read-index-reply` | 9 | `id` u64, `index?` u64 |
//! | 12 | `forward` | | `id` u64, the command as bytes |
//! | 13 | `forward-reply` | | `id` u64, variant 0 and the result, or 1 and the failure |
//! | 14 | `snapshot` | 10 | `last` id, configuration as in a snapshot file, `size` u64, `crc` u32, `offset` u64, the chunk as bytes, `round` u64 |
//! | 15 | `snapshot-reply` | 11 | `last` id, `received` u64, `installed` bool, `round` u64 |
//! | 16 | `timeout-now` | 12 | |
//!
//! - An entry is encoded as its id, then variant 0 (no-op), 1 (command as bytes) or 2
//!   (configuration).
//! - `round` numbers the leader's heartbeat rounds. A reply with that number proves that the
//!   follower still accepted this leader after the round began.
//! - `disk` is the id of the sender's data directory. `yours` is the id of the receiver's, if the
//!   sender knows it.
//! - `size` and `crc` describe the whole snapshot.

use std::sync::Arc;

use postcard::from_bytes_exact;
use serde::{Deserialize, Serialize};

use super::Outgoing;
use super::frame::{self, BadFrame, Header};
use crate::kv::Written;
use crate::raft::{Body, NodeId, RequestId, Term, shared_bytes};
use crate::replica::Failure;

/// The frame kind of [`Payload::Hello`].
pub const HELLO: u8 = 1;
/// The frame kind of [`Payload::Forward`].
pub const FORWARD: u8 = 12;
/// The frame kind of [`Payload::ForwardReply`].
pub const FORWARD_REPLY: u8 = 13;

/// The content of a frame.
#[derive(Clone, Debug, PartialEq)]
pub enum Payload {
    /// The first frame of every connection.
    Hello(Hello),
    /// A message of Raft. Its sender, receiver and term are in the frame's header.
    Raft(Body),
    /// A client's write that a node forwards to the leader.
    Forward(Forward),
    /// The reply to a forwarded write.
    ForwardReply(ForwardReply),
}

/// The first message of a node that dials another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// The cluster's id, from [`cluster_id`](crate::storage::cluster_id).
    pub cluster: u64,
    /// The sender.
    pub node: NodeId,
    /// Number of times that the sender has started.
    pub incarnation: u64,
    /// Id of the sender's data directory. It was drawn when the directory was created.
    pub disk: u64,
    /// Id of the receiver's data directory; `None` if the sender does not know it.
    pub yours: Option<u64>,
    /// Version of the frame format. It repeats the version in the header, in case a later header
    /// has another layout.
    pub version: u8,
}

/// A client's write on its way to the leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Forward {
    /// Id that the sender has given to the write. The reply repeats it.
    pub id: RequestId,
    /// The encoded command.
    #[serde(with = "shared_bytes")]
    pub command: Arc<[u8]>,
}

/// The reply to a [`Forward`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForwardReply {
    /// Id of the write, from the [`Forward`].
    pub id: RequestId,
    /// Result of the write, or the reason why there is none.
    pub result: Result<Written, Failure>,
}

impl Payload {
    /// Decodes the payload of a frame.
    ///
    /// # Errors
    /// [`BadFrame::Payload`] if the bytes do not match the kind in the header.
    pub fn decode(header: &Header, bytes: &[u8]) -> Result<Payload, BadFrame> {
        let bad = |_| BadFrame::Payload(header.kind);
        match header.kind {
            HELLO => from_bytes_exact(bytes).map(Payload::Hello).map_err(bad),
            FORWARD => from_bytes_exact(bytes).map(Payload::Forward).map_err(bad),
            FORWARD_REPLY => from_bytes_exact(bytes)
                .map(Payload::ForwardReply)
                .map_err(bad),
            kind => match from_bytes_exact::<Body>(bytes) {
                Ok(body) if body.kind() == kind => Ok(Payload::Raft(body)),
                _ => Err(BadFrame::Payload(kind)),
            },
        }
    }
}

/// Appends `outgoing` as a frame to `bytes`.
pub fn encode(bytes: Vec<u8>, from: NodeId, to: NodeId, outgoing: &Outgoing) -> Vec<u8> {
    match outgoing {
        Outgoing::Raft(message) => put(
            bytes,
            message.body.kind(),
            from,
            to,
            message.term,
            &message.body,
        ),
        Outgoing::Forward { term, forward } => put(bytes, FORWARD, from, to, *term, forward),
        Outgoing::ForwardReply { term, reply } => put(bytes, FORWARD_REPLY, from, to, *term, reply),
    }
}

/// Returns a frame with the hello.
pub fn encode_hello(to: NodeId, hello: Hello) -> Vec<u8> {
    put(Vec::new(), HELLO, hello.node, to, Term(0), &hello)
}

fn put<T: Serialize>(
    bytes: Vec<u8>,
    kind: u8,
    from: NodeId,
    to: NodeId,
    term: Term,
    payload: &T,
) -> Vec<u8> {
    frame::encode(bytes, kind, from, to, term, |mut bytes| {
        // Serializing our own types into memory cannot fail.
        let _ = postcard::to_extend(payload, &mut bytes);
        bytes
    })
}

//! Clients of the database under test.

use workloads::{Op, Reply};

use super::BoxFuture;
use records::node::NodeId;

/// Choice of the node that a client asks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pinning {
    /// Always this node.
    Pinned(NodeId),
    /// The leader, as far as the nodes' hints show it. The client begins with this node.
    FollowsLeader(NodeId),
    /// Any node, in a session: the client repeats a write of unknown outcome at other nodes, for at most three times its
    /// timeout. This needs a database that applies a repeated write only once. For others, the client stays with this node.
    InSession(NodeId),
}

impl Pinning {
    /// Returns the node that the client asks first.
    pub fn first(self) -> NodeId {
        match self {
            Pinning::Pinned(node) | Pinning::FollowsLeader(node) | Pinning::InSession(node) => node,
        }
    }
}

/// Reason why an operation got no usable reply, and what that means for its outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// The operation did not happen and never will.
    Definite(String),
    /// The operation may have happened, or may still happen.
    Indefinite(String),
}

/// Client of the database, used by one worker. It repeats no operation, except for writes in a
/// session.
pub trait Client: Send {
    /// Waits until the client can send requests. A run calls it before its time begins.
    fn prepare(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }
    /// Executes one operation.
    fn invoke<'a>(&'a mut self, op: &'a Op) -> BoxFuture<'a, Result<Reply, Error>>;
    /// Returns the revision of the value that the last operation wrote or read, if the database names it. Every write
    /// raises the revision of the whole store. A value has that of its write.
    fn revision(&self) -> Option<u64> {
        None
    }
    /// Returns the node that answered the last operation, if the client chooses nodes by itself and
    /// knows it. `None` stands for the node to which the operation was first sent.
    fn answered_by(&self) -> Option<NodeId> {
        None
    }
    /// Returns true if the last operation failed in the client, which ended, broke the protocol or lacks the verb.
    fn has_failed_itself(&self) -> bool {
        false
    }
    /// Returns true if the client has refused the last operation itself, and goes on in the same session of the database.
    fn keeps_session(&self) -> bool {
        false
    }
    /// Returns the node that gets the next operation.
    fn node(&self) -> NodeId;
    /// Returns the node that gets the next operation if that is a transaction which only reads.
    fn reader(&self) -> NodeId {
        self.node()
    }
}

//! Runs the store's client inside the harness, because a scenario has more clients than a machine carries processes.

use protocol::Driver as _;
use workloads::{ConditionalReply, Op, Reply};

use crate::messages;
use cluster::deployment::{BoxFuture, Client, Error};
use records::node::NodeId;

pub(super) struct InProcess {
    pub(super) client: clients::Client<clients::Node>,
    pub(super) revision: Option<u64>,
}

impl Client for InProcess {
    fn invoke<'a>(&'a mut self, op: &'a Op) -> BoxFuture<'a, Result<Reply, Error>> {
        Box::pin(async move {
            let mut answer = protocol::to_json(self.client.ask(&messages::request(op)).await);
            answer["revision"] = self.client.revision().into();
            self.revision = messages::revision(op, &answer);
            let mut reply = messages::reply(op, &answer)?;
            if let Reply::Done { entry }
            | ConditionalReply { entry, .. }
            | Reply::Leased { entry, .. } = &mut reply
            {
                *entry = self.client.store.entry.as_deref().map(Into::into);
            }
            Ok(reply)
        })
    }

    fn revision(&self) -> Option<u64> {
        self.revision
    }

    fn answered_by(&self) -> Option<NodeId> {
        NodeId::parse(self.client.sent_to()?)
    }

    fn node(&self) -> NodeId {
        NodeId::parse(self.client.node()).expect("the harness named the nodes")
    }
}

//! Clients for reads that must go to a certain node. All workers share them, because each may be a process with a
//! connection of its own.

use std::collections::BTreeMap;
use std::sync::Mutex;

use cluster::deployment::Client;
use records::node::NodeId;
use stdx::sync::lock;

/// Node of a client, and whether it has the time limit of final reads.
pub(super) type Purpose = (NodeId, bool);

/// The clients that no worker uses at the moment.
#[derive(Default)]
pub struct Readers(Mutex<BTreeMap<Purpose, Vec<Box<dyn Client>>>>);

impl Readers {
    pub(super) fn take(&self, purpose: Purpose) -> Option<Box<dyn Client>> {
        lock(&self.0).get_mut(&purpose)?.pop()
    }

    pub(super) fn put_back(&self, purpose: Purpose, client: Box<dyn Client>) {
        lock(&self.0).entry(purpose).or_default().push(client);
    }
}

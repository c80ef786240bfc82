//! Private clocks of the nodes.

use std::collections::BTreeMap;
use std::sync::Arc;

use sandbox::clock::Clock;

use crate::Cluster;
use console::exit::{self, Error};
use records::node::NodeId;

/// Clocks of all nodes, or none if they have that of the machine.
#[derive(Default)]
pub struct Clocks(pub(crate) BTreeMap<NodeId, Arc<Clock>>);

impl Clocks {
    /// Returns the clock of a node.
    ///
    /// # Panics
    /// The run has no private clocks, because none of its faults says that it needs them.
    pub fn of(&self, node: NodeId) -> &Clock {
        &self.0[&node]
    }

    pub(crate) fn heal(&self) {
        for clock in self.0.values() {
            clock.set_offset(0);
            clock.set_rate(0);
        }
    }
}

impl Cluster {
    /// Gives each node a private clock, if `needed`. Call it before any node starts.
    ///
    /// # Errors
    /// Exit code 69 if the kernel gives no memory.
    pub fn with_clocks(mut self, needed: bool) -> Result<Cluster, Error> {
        for node in self.addresses.nodes().filter(|_| needed) {
            let clock = Clock::new().map_err(|error| {
                let text = format!("cannot make a private clock: {error}");
                Error::new(exit::UNAVAILABLE, text)
            })?;
            self.clocks.0.insert(node, Arc::new(clock));
        }
        Ok(self)
    }

    /// Returns the clocks of the nodes.
    pub fn clocks(&self) -> &Clocks {
        &self.clocks
    }
}

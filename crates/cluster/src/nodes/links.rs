//! Links between the nodes, and to the clients.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use sandbox::links::packets::Captured;
use sandbox::links::{Counters, LinkBackend, LinkId, Links, MessageWatch, Route, Rule};

use crate::LinkControl;
use crate::deployment::Deployment;
use crate::network::addresses::RunAddresses;
use console::exit::{self, Error};
use records::node::{CLIENTS, NodeId};
use records::run::messages::Batch;
use records::run::observation::Harm;

impl LinkControl<'_> {
    /// Runs a function in the node's network namespace, as if the node did it.
    ///
    /// # Errors
    /// The function fails, or the namespace cannot be entered.
    pub fn in_network_of<T: Send>(
        self,
        node: NodeId,
        what: impl FnOnce() -> io::Result<T> + Send,
    ) -> io::Result<T> {
        self.0.links.within(node.0, what)
    }

    /// Sets the rule that `owner`, such as an injected fault, wants for a link. [`Rule::Pass`]
    /// removes the owner's rule.
    pub fn want(self, owner: u64, (from, to): (NodeId, NodeId), rule: Rule) {
        if rule.cuts() && from != CLIENTS && to != CLIENTS {
            self.0.record_harm(owner, from, Harm::Partition);
            self.0.record_harm(owner, to, Harm::Partition);
        }
        if from != CLIENTS && to != CLIENTS {
            self.0.record_block(owner, from, Some(to), rule.cuts());
        }
        self.0.cores.note_rule((from, to), &rule);
        self.0.links.want(owner, from.0, to.0, rule);
    }

    /// Watches the messages on these links.
    pub fn watch_messages(self, links: &[(NodeId, NodeId)]) -> MessageWatch {
        let is_wanted = |id: LinkId| links.contains(&(NodeId(id.from), NodeId(id.to)));
        self.0.links.watch_messages(is_wanted)
    }

    /// Records the messages between nodes from now on, also where the links are packets.
    pub fn record_messages(self) {
        self.0.links.record_messages();
    }

    /// Begins to write the packets between the nodes to a file, with the times of the run.
    ///
    /// # Errors
    /// A thread cannot start.
    pub fn capture(self, path: &Path, most_bytes: u64) -> io::Result<()> {
        self.0.links.capture(path, self.0.began, most_bytes)
    }

    /// Ends the capture. `None` if none is in progress.
    pub fn finish_capture(self) -> Option<io::Result<Captured>> {
        self.0.links.finish_capture()
    }

    /// Returns the sum of all traffic on these links since the run began.
    pub fn crossed(self, links: &[(NodeId, NodeId)]) -> Counters {
        let snapshot = self.0.links.counters();
        let wanted = |id: LinkId| links.contains(&(NodeId(id.from), NodeId(id.to)));
        snapshot.total_of(wanted)
    }

    /// Returns the messages between nodes since the last call with the same `known`, with one batch
    /// for each link.
    pub fn messages(self, known: &mut BTreeMap<LinkId, u64>) -> Vec<Batch> {
        let news = self.0.links.news(known).into_iter();
        let news = news.filter(|(link, ..)| ![link.from, link.to].contains(&CLIENTS.0));
        news.map(|(link, seen, missed)| Batch::new(link, self.0.began, &seen, missed))
            .collect()
    }
}

/// Starts the links between the nodes, with the technique that the run's addresses are made for.
pub(crate) fn start(addresses: &RunAddresses, deployment: &dyn Deployment) -> Result<Links, Error> {
    match addresses.way() {
        LinkBackend::Proxies => {}
        LinkBackend::None => return Ok(Links::none()),
        LinkBackend::Packets => {
            let made = Links::of_packets(&Vec::from_iter(
                addresses.nodes().map(|node| addresses.on_switch(node)),
            ));
            return made.map_err(|error| {
                let text = format!("packet links cannot be made here: {error}; drop --links");
                Error::new(exit::UNAVAILABLE, text)
            });
        }
    }
    let pairs = addresses
        .nodes()
        .flat_map(|from| addresses.nodes().map(move |to| (from, to)));
    let mut routes: Vec<Route> = pairs
        .filter(|(from, to)| from != to)
        .map(|(from, to)| Route {
            id: LinkId {
                from: from.0,
                to: to.0,
            },
            listen: addresses.link(from, to),
            target: deployment
                .node_profile(to)
                .peer
                .unwrap_or_else(|| addresses.dialled_by(from, addresses.peer(to))),
        })
        .collect();
    let asked = addresses.nodes().filter(|_| addresses.has_client_links());
    routes.extend(asked.map(|to| Route {
        id: LinkId {
            from: CLIENTS.0,
            to: to.0,
        },
        listen: addresses.client_address(to),
        target: addresses.dialled_by(CLIENTS, addresses.client(to)),
    }));
    Links::start(&routes).map_err(|error| Error::new(exit::UNAVAILABLE, error.to_string()))
}

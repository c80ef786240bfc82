//! Directed links between nodes. By default each link i→j is a proxy, which forwards everything
//! that i sends to j.
//!
//! A node dials its own link to a peer instead of the peer. Each link has a [`Rule`]. It is healthy
//! by default, can change at any time, and acts at once on open connections. On a connection that i
//! dialled, the rule of i→j applies to what i sends. The rule of j→i applies to what j replies.
//!
//! Buffers are bounded. A receiver that stops reading stops its sender, as without a proxy.

mod forwarder;
mod impairment;
mod link;
mod stats;

mod counters;
mod frame;
pub mod packets;
mod queue;
mod quiet;
mod rule;
mod socket;
#[cfg(test)]
mod tests;
mod thread;
mod watch;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use crate::links::link::Link;
use crate::links::packets::{Capture, Captured, Switch};
use crate::links::socket::Listener;
use crate::links::thread::ProxyThread;
use crate::util::sync::lock;

pub use crate::links::counters::{Counters, Snapshot, Traffic};
pub use crate::links::frame::Frame;
pub use crate::links::impairment::{Impairment, Probability};
pub use crate::links::rule::{Kinds, Rule};
pub use crate::links::stats::FrameRecord;
pub use crate::links::watch::MessageWatch;
pub use sandbox_types::links::{LinkBackend, LinkId};

/// The address at which a link's proxy listens, and the address to which it forwards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Route {
    /// The link.
    pub id: LinkId,
    /// The address that `from` dials. Port 0 selects a free port; see [`Links::address`].
    pub listen: SocketAddr,
    /// The address at which `to` listens.
    pub target: SocketAddr,
}

/// The links of a cluster. Dropping them ends all proxies and their connections.
#[derive(Debug, Default)]
pub struct Links {
    lines: BTreeMap<LinkId, (SocketAddr, Arc<Link>)>,
    _threads: Vec<ProxyThread>,
    switch: Option<Switch>,
    capture: Mutex<Option<Capture>>,
}

impl Links {
    /// Starts a proxy for each route. The proxies have threads of their own, so that other work does
    /// not delay messages.
    ///
    /// # Errors
    /// The limit on open files is too low, a thread cannot start, a listener cannot bind its
    /// address, or two routes belong to the same link. The text says which.
    pub fn start(routes: &[Route]) -> io::Result<Links> {
        let threads = thread::start_for(routes.len())?;
        let mut lines = BTreeMap::new();
        let mut bound = Vec::with_capacity(routes.len());
        for (route, thread) in routes.iter().zip(threads.iter().cycle()) {
            let Entry::Vacant(free) = lines.entry(route.id) else {
                let text = format!("the link {} has two routes: give it one", route.id);
                return Err(io::Error::new(io::ErrorKind::InvalidInput, text));
            };
            let explain = |error: io::Error| {
                let text = format!(
                    "cannot listen on {} for the link {}: {error}",
                    route.listen, route.id
                );
                io::Error::new(error.kind(), text)
            };
            let listener = Listener::bind(route.listen, thread.runtime()).map_err(explain)?;
            let line = Arc::new(Link::new(route.id));
            free.insert((listener.address, line.clone()));
            bound.push((route, thread, listener, line));
        }
        for (route, thread, listener, line) in bound {
            // Replies belong to the opposite link. If no route is given for it, it still needs a
            // rule and counters.
            let back = LinkId {
                from: route.id.to,
                to: route.id.from,
            };
            let (_, opposite) = lines
                .entry(back)
                .or_insert_with(|| (route.listen, Arc::new(Link::new(back))));
            let proxy = link::proxy(listener, route.target, line, opposite.clone());
            thread.runtime().spawn(proxy);
        }
        Ok(Links {
            lines,
            _threads: threads,
            ..Links::default()
        })
    }

    /// Creates no links: nodes dial each other directly, and rules have no effect.
    pub fn none() -> Links {
        Links::default()
    }

    /// Creates links of packets between the nodes with these addresses, from 1, and between nodes and clients (number
    /// 0).
    ///
    /// # Errors
    /// This process is not in a sandbox, or the kernel lacks a feature. The text names it.
    pub fn of_packets(addresses: &[std::net::Ipv4Addr]) -> io::Result<Links> {
        let nodes = addresses.len() as u16;
        let pairs = (0..=nodes).flat_map(|from| (0..=nodes).map(move |to| LinkId { from, to }));
        let each: BTreeMap<LinkId, Arc<Link>> = pairs
            .filter(|id| id.from != id.to)
            .map(|id| (id, Arc::new(Link::new(id))))
            .collect();
        let switch = Switch::start(addresses, each.clone())?;
        let nowhere = SocketAddr::from(([0, 0, 0, 0], 0));
        Ok(Links {
            lines: each
                .into_iter()
                .map(|(id, line)| (id, (nowhere, line)))
                .collect(),
            switch: Some(switch),
            ..Links::default()
        })
    }

    /// Begins to write the packets between the nodes to files of at most `most_bytes` in all. Their times count from `began`.
    ///
    /// # Errors
    /// A thread cannot start.
    pub fn capture(&self, path: &Path, began: Instant, most_bytes: u64) -> io::Result<()> {
        let capture = Capture::start(path, began, most_bytes)?;
        for (id, (_, line)) in &self.lines {
            if id.from != 0 && id.to != 0 {
                line.tap.get_or_init(|| capture.tap.clone());
                line.record_packets();
            }
        }
        *lock(&self.capture) = Some(capture);
        Ok(())
    }

    /// Ends the capture. `None` if none is in progress.
    pub fn finish_capture(&self) -> Option<io::Result<Captured>> {
        lock(&self.capture).take().map(Capture::finish)
    }

    /// Tries to create links of packets. Returns the reason if that fails, and `None` if it works.
    pub fn problem_with_packets() -> Option<String> {
        let made = Links::of_packets(&[packets::address(1)]);
        made.err().map(|error| error.to_string())
    }

    /// Returns the network namespace in which the node must start, or client programs for number 0.
    /// `None` means the harness's own one.
    pub fn namespace(&self, node: u16) -> Option<Arc<OwnedFd>> {
        self.switch.as_ref()?.namespace(node)
    }

    /// Calls `what` on a new thread in the node's network namespace. If the node has none, it calls
    /// `what` on this thread.
    ///
    /// # Errors
    /// `what` fails, or the thread cannot enter the namespace.
    pub fn within<T: Send>(
        &self,
        node: u16,
        what: impl FnOnce() -> io::Result<T> + Send,
    ) -> io::Result<T> {
        match self.namespace(node) {
            Some(namespace) => packets::within(&namespace, what),
            None => what(),
        }
    }

    /// Returns the address that `from` dials to reach `to`. `None` if there is no such link.
    pub fn address(&self, from: u16, to: u16) -> Option<SocketAddr> {
        self.lines
            .get(&LinkId { from, to })
            .map(|(address, _)| *address)
    }

    /// Sets the link's rule from now on, without a specific owner. Returns false if there is no
    /// such link.
    #[cfg(test)]
    fn set(&self, from: u16, to: u16, rule: Rule) -> bool {
        self.want(0, from, to, rule)
    }

    /// Sets the rule that `owner`, such as an injected fault, wants from now on. [`Rule::Pass`]
    /// removes it. The link combines the rules of all owners. Returns false if there is no such
    /// link. Idempotent, O(owners + connections).
    pub fn want(&self, owner: u64, from: u16, to: u16, rule: Rule) -> bool {
        let line = self.lines.get(&LinkId { from, to });
        if let Some((_, line)) = line {
            line.want(owner, rule);
        }
        line.is_some()
    }

    /// Returns the link's current rule. `None` if there is no such link.
    #[cfg(test)]
    fn rule(&self, from: u16, to: u16) -> Option<Rule> {
        self.lines
            .get(&LinkId { from, to })
            .map(|(_, line)| line.rule.borrow().clone())
    }

    /// Watches the messages on the links for which `is_wanted` returns true. A link has only one watch at a time.
    pub fn watch_messages(&self, is_wanted: impl Fn(LinkId) -> bool) -> MessageWatch {
        let lines = self.lines.values().map(|(_, line)| line);
        MessageWatch::start(&Vec::from_iter(
            lines.filter(|line| is_wanted(line.id)).cloned(),
        ))
    }

    /// Records the messages between nodes from now on. Proxies always do so, but the kernel forwards the packets of a
    /// healthy link unseen, which is much cheaper under load.
    pub fn record_messages(&self) {
        for (id, (_, line)) in &self.lines {
            if id.from != 0 && id.to != 0 {
                line.record_packets();
            }
        }
    }

    /// Removes the rules of all owners from all links.
    pub fn heal_all(&self) {
        for (_, line) in self.lines.values() {
            line.heal();
        }
    }

    /// Returns the links whose rule is not [`Rule::Pass`], with that rule.
    pub fn unhealthy(&self) -> Vec<(LinkId, Rule)> {
        let rules = self
            .lines
            .iter()
            .map(|(id, (_, line))| (*id, line.rule.borrow().clone()));
        rules.filter(|(_, rule)| *rule != Rule::Pass).collect()
    }

    /// Returns the counters of all links since their start. The difference between two snapshots is
    /// the effect of an injected fault.
    pub fn counters(&self) -> Snapshot {
        let each = self.lines.iter();
        Snapshot(each.map(|(id, (_, line))| (*id, line.counters())).collect())
    }

    /// Returns the frames of each link since the last call with the same `known`. Links without new
    /// frames are left out. A link stores its last 512 frames, so the result also has the number of
    /// missing ones.
    pub fn news(&self, known: &mut BTreeMap<LinkId, u64>) -> Vec<(LinkId, Vec<FrameRecord>, u64)> {
        let mut news = Vec::new();
        for (id, (_, line)) in &self.lines {
            let known = known.entry(*id).or_default();
            let (seen, forgotten, all) = line.ledger.after(*known);
            *known = all;
            if !seen.is_empty() {
                news.push((*id, seen, forgotten));
            }
        }
        news
    }

    /// Returns the last 512 frames of a link, the oldest first. Empty if there is no such link.
    #[cfg(test)]
    fn recent(&self, from: u16, to: u16) -> Vec<FrameRecord> {
        self.lines
            .get(&LinkId { from, to })
            .map_or_else(Vec::new, |(_, line)| line.ledger.recent())
    }
}

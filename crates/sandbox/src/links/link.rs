//! One directed link: its rule, its statistics, and the proxy that serves its connections.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::links::LinkId;
use crate::links::counters::Counters;
use crate::links::forwarder::{Broken, Forwarder};
use crate::links::packets::{Shortcut, Tap};
use crate::links::rule::Rule;
use crate::links::socket::{Listener, Stream};
use crate::links::stats::LinkStats;
use crate::links::watch::{Watcher, Write};
use crate::util::sync::lock;

/// Maximum time to connect to a target. All targets are on this machine, so a running one accepts
/// much sooner.
const DIAL: Duration = Duration::from_secs(1);
/// Time to wait after a connection could not be accepted, for example because no file descriptor
/// was free.
const ACCEPT_AGAIN: Duration = Duration::from_millis(10);

/// A directed link, with its rule and its statistics.
#[derive(Debug)]
pub(super) struct Link {
    pub(super) id: LinkId,
    /// The current rule, combined from the rules of all owners.
    pub(super) rule: watch::Sender<Rule>,
    /// The rule that each owner wants.
    wanted: Mutex<BTreeMap<u64, Rule>>,
    pub(super) ledger: LinkStats,
    /// The kernel's way for packets while the link is healthy, if there is one.
    pub(super) shortcut: OnceLock<Shortcut>,
    /// The capture that gets its packets, if there is one.
    pub(super) tap: OnceLock<Tap>,
    watcher: Mutex<Option<Arc<Watcher>>>,
    /// True if the switch records the packets of this link.
    is_recorded: AtomicBool,
}

impl Link {
    pub(super) fn new(id: LinkId) -> Link {
        Link {
            id,
            rule: watch::Sender::new(Rule::Pass),
            wanted: Mutex::default(),
            ledger: LinkStats::new(),
            shortcut: OnceLock::new(),
            tap: OnceLock::new(),
            watcher: Mutex::default(),
            is_recorded: AtomicBool::new(false),
        }
    }

    /// Leads all further packets through the switch, which records them.
    pub(super) fn record_packets(&self) {
        self.is_recorded.store(true, SeqCst);
        if let Some(shortcut) = self.shortcut.get() {
            shortcut.close();
        }
    }

    pub(super) fn is_recorded(&self) -> bool {
        self.is_recorded.load(SeqCst)
    }

    /// Shows all further writes to a watcher, or to none.
    pub(super) fn set_watcher(&self, watcher: Option<Arc<Watcher>>) {
        *lock(&self.watcher) = watcher;

        // The watcher would miss the packets that the kernel forwards.
        if let Some(shortcut) = self.shortcut.get().filter(|_| self.is_watched()) {
            shortcut.close();
        }
    }

    pub(super) fn is_watched(&self) -> bool {
        self.is_recorded() || lock(&self.watcher).is_some()
    }

    /// Shows a write to the watcher, which may change the rule.
    pub(super) fn saw(&self, write: Write) {
        let watcher = lock(&self.watcher).clone();
        if let Some(watcher) = watcher {
            watcher.saw(self.id, write);
        }
    }

    /// Sets the rule that `owner` wants from now on. [`Rule::Pass`] removes it.
    pub(super) fn want(&self, owner: u64, rule: Rule) {
        let mut wanted = lock(&self.wanted);
        match rule {
            Rule::Pass => wanted.remove(&owner),
            rule => wanted.insert(owner, rule),
        };
        let all = wanted.values().cloned().fold(Rule::Pass, Rule::and);
        // The lock is still held here. So if two owners change their rules at the same time, the
        // later change takes effect last.
        let acts = all != Rule::Pass;
        self.rule.send_if_modified(|now| {
            let changed = *now != all;
            *now = all;
            changed
        });
        if let Some(shortcut) = self.shortcut.get().filter(|_| acts) {
            shortcut.close();
        }
    }

    /// Returns the counters since the link's start.
    pub(super) fn counters(&self) -> Counters {
        let mut counters = self.ledger.counters();
        if let Some(shortcut) = self.shortcut.get() {
            let (packets, bytes) = shortcut.traffic();
            counters.passed.frames += packets;
            counters.passed.bytes += bytes;
        }
        counters
    }

    /// Removes the rules of all owners.
    pub(super) fn heal(&self) {
        let mut wanted = lock(&self.wanted);
        wanted.clear();
        self.rule
            .send_if_modified(|now| std::mem::take(now) != Rule::Pass);
    }
}

/// Accepts and serves the connections of `line` forever. The rule of `opposite` applies to replies.
/// Dropping the future closes all connections.
pub(super) async fn proxy(
    listener: Listener,
    target: SocketAddr,
    line: Arc<Link>,
    opposite: Arc<Link>,
) {
    let mut connections = JoinSet::new();
    loop {
        match listener.accept().await {
            Ok(client) => {
                line.ledger.count(|counters| counters.opened += 1);
                connections.spawn(serve(client, target, line.clone(), opposite.clone()));
            }
            Err(_) => tokio::time::sleep(ACCEPT_AGAIN).await,
        }
        while connections.try_join_next().is_some() {}
    }
}

async fn serve(mut client: Stream, target: SocketAddr, line: Arc<Link>, opposite: Arc<Link>) {
    let mut server = None;
    if carry(&mut client, &mut server, target, &line, &opposite)
        .await
        .is_err()
    {
        for side in [Some(client), server].into_iter().flatten() {
            side.reset();
        }
    }
}

async fn carry(
    client: &mut Stream,
    server: &mut Option<Stream>,
    target: SocketAddr,
    line: &Link,
    opposite: &Link,
) -> Result<(), Broken> {
    let (from_client, to_client) = client.split();
    let mut forth = Forwarder::dialler(line, from_client);
    forth.admit().await?;
    let dialled = tokio::select! {
        biased;
        dialled = tokio::time::timeout(DIAL, Stream::connect(target)) => dialled,
        broken = forth.reset_meanwhile() => return Err(broken),
    };
    let Ok(Ok(dialled)) = dialled else {
        line.ledger.count(|counters| counters.refused += 1);
        return Err(forth.other_side_gone(opposite).await);
    };
    let (from_server, to_server) = server.insert(dialled).split();
    let mut back = Forwarder::answerer(opposite, from_server);
    tokio::try_join!(forth.run(to_server, opposite), back.run(to_client, line))?;
    Ok(())
}

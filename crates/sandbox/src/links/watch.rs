//! Finds the new messages between nodes without parsing them, and stops the network at one of them.
//!
//! A message is one write on a TCP connection. It is new if no earlier write on that connection had its size, or if it is
//! the next write in the opposite direction after such a message. So heartbeats count at most once, and acknowledgements
//! count although they often have the size of a heartbeat. Encryption changes none of this.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use tokio::sync::watch;

use crate::links::LinkId;
use crate::links::link::Link;
use crate::links::rule::Rule;
use crate::util::sync::lock;

/// Owner of the rule that holds all links. The IDs of faults count up from 0.
const OWNER: u64 = u64::MAX - 1;

/// One write on a connection.
#[derive(Clone, Copy, Debug)]
pub(super) struct Write {
    /// Number that no other connection of the link has.
    pub(super) connection: u64,
    pub(super) bytes: usize,
    /// TCP's sequence number after its last byte, by which a retransmission shows. Proxies see no retransmissions.
    pub(super) end: Option<u32>,
}

/// Watches the messages on some links until it is dropped.
#[derive(Debug)]
pub struct MessageWatch(Arc<Watcher>);

/// The part of a watch that the links share.
#[derive(Debug)]
pub(super) struct Watcher {
    links: Vec<Weak<Link>>,
    counter: Mutex<Counter>,
    /// The link on which the awaited message has come.
    came: watch::Sender<Option<LinkId>>,
}

#[derive(Debug, Default)]
struct Counter {
    sizes: BTreeSet<(LinkId, u64, usize)>,
    ends: BTreeMap<(LinkId, u64), u32>,
    /// Links whose next write answers a new message.
    answering: BTreeSet<LinkId>,
    /// Number of new messages on each link that counts.
    counts: BTreeMap<LinkId, u32>,
    /// `None` unless the watch waits for a message.
    awaited: Option<u32>,
}

impl MessageWatch {
    pub(super) fn start(links: &[Arc<Link>]) -> MessageWatch {
        let watcher = Arc::new(Watcher {
            links: links.iter().map(Arc::downgrade).collect(),
            counter: Mutex::default(),
            came: watch::Sender::new(None),
        });
        for link in links {
            link.set_watcher(Some(watcher.clone()));
        }
        MessageWatch(watcher)
    }

    /// Counts the new messages on each of these links from now on. The first link that reaches `number` makes all watched
    /// links hold their messages, including that one, until [`MessageWatch::release`].
    pub fn stop_at(&self, number: u32, links: &[LinkId]) {
        let mut counter = lock(&self.0.counter);
        counter.counts = links.iter().map(|link| (*link, 0)).collect();
        counter.answering.clear();
        counter.awaited = Some(number);
        self.0.came.send_replace(None);
    }

    /// Waits until the links hold their messages. Returns the link of the awaited message.
    pub async fn stopped(&self) -> LinkId {
        let mut came = self.0.came.subscribe();
        let link = came.wait_for(Option::is_some).await.map(|link| *link);
        link.ok().flatten().expect("the watch owns the sender")
    }

    /// Returns the highest number of new messages on one of the links that count.
    pub fn counted(&self) -> u32 {
        let counter = lock(&self.0.counter);
        counter.counts.values().copied().max().unwrap_or(0)
    }

    /// Lets the held messages pass, and no longer waits for a message.
    pub fn release(&self) {
        let mut counter = lock(&self.0.counter);
        counter.awaited = None;
        self.0.set_rule(&Rule::Pass);
    }
}

impl Drop for MessageWatch {
    fn drop(&mut self) {
        self.release();
        for link in self.0.links.iter().filter_map(Weak::upgrade) {
            link.set_watcher(None);
        }
    }
}

impl Watcher {
    /// Takes a write before the link reads its rule, so that the hold covers this write too.
    pub(super) fn saw(&self, link: LinkId, write: Write) {
        let mut counter = lock(&self.counter);
        if counter.is_awaited(link, write) {
            self.set_rule(&Rule::Hold(Duration::ZERO));
            self.came.send_replace(Some(link));
        }
    }

    fn set_rule(&self, rule: &Rule) {
        for link in self.links.iter().filter_map(Weak::upgrade) {
            link.want(OWNER, rule.clone());
        }
    }
}

impl Counter {
    fn is_awaited(&mut self, link: LinkId, write: Write) -> bool {
        if !self.is_new(link, write) || self.awaited.is_none() {
            return false;
        }
        let Some(count) = self.counts.get_mut(&link) else {
            return false;
        };

        *count += 1;
        self.awaited.take_if(|number| number == count).is_some()
    }

    fn is_new(&mut self, link: LinkId, write: Write) -> bool {
        if let Some(end) = write.end {
            // Sequence numbers wrap around (RFC 9293, 3.4).
            let key = (link, write.connection);
            let known = self.ends.get(&key);
            if known.is_some_and(|known| end.wrapping_sub(*known).cast_signed() <= 0) {
                return false;
            }
            self.ends.insert(key, end);
        }

        let is_answer = self.answering.remove(&link);
        let has_new_size = self.sizes.insert((link, write.connection, write.bytes));
        if has_new_size {
            self.answering.insert(LinkId {
                from: link.to,
                to: link.from,
            });
        }
        has_new_size || is_answer
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FORTH: LinkId = LinkId { from: 1, to: 2 };
    const BACK: LinkId = LinkId { from: 2, to: 1 };

    fn write(connection: u64, bytes: usize, end: Option<u32>) -> Write {
        Write {
            connection,
            bytes,
            end,
        }
    }

    #[test]
    fn heartbeats_count_once_but_an_acknowledgement_of_the_same_size_counts_again() {
        let mut counter = Counter::default();
        let mut is_new =
            |link, connection, bytes| counter.is_new(link, write(connection, bytes, None));

        assert!(is_new(FORTH, 0, 20) && is_new(BACK, 0, 10) && is_new(FORTH, 0, 20));
        assert!(!is_new(BACK, 0, 10) && !is_new(FORTH, 0, 20));

        assert!(is_new(FORTH, 0, 300), "an entry");
        assert!(is_new(BACK, 0, 10), "its acknowledgement");
        assert!(!is_new(BACK, 0, 10));
        assert!(is_new(FORTH, 1, 20), "a heartbeat on another connection");
    }

    #[test]
    fn a_retransmission_is_no_message_even_where_the_sequence_numbers_wrap() {
        let mut counter = Counter::default();

        assert!(counter.is_new(FORTH, write(0, 10, Some(u32::MAX - 4))));
        assert!(counter.is_new(FORTH, write(0, 20, Some(15))));
        assert!(!counter.is_new(FORTH, write(0, 30, Some(15))));
        assert!(!counter.is_new(FORTH, write(0, 5, Some(u32::MAX - 4))));
    }

    #[tokio::test]
    async fn all_links_hold_from_the_awaited_message_until_the_release() {
        let links = [FORTH, BACK].map(|id| Arc::new(Link::new(id)));
        let are_held = || links.each_ref().map(|link| link.rule.borrow().cuts());
        let watch = MessageWatch::start(&links);

        links[0].saw(write(0, 20, None));
        watch.stop_at(2, &[FORTH]);
        for bytes in [20, 30] {
            links[0].saw(write(0, bytes, None));
        }
        assert_eq!((watch.counted(), are_held()), (1, [false; 2]));

        links[0].saw(write(0, 40, None));
        assert_eq!((watch.stopped().await, are_held()), (FORTH, [true; 2]));

        drop(watch);
        assert_eq!(are_held(), [false; 2]);
    }
}

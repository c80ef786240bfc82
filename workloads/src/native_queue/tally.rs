//! Counts the messages that a queue still owes. The drain and the check both ask it whether the drain is complete.

use std::collections::HashMap;
use std::time::Duration;

use checker::{Event, Kind};

/// Shortest time that a queue gets to offer a message again that a consumer took and did not acknowledge.
pub const REDELIVERED_WITHIN: Duration = Duration::from_secs(15);

/// State of the queue, as far as clients know it.
#[derive(Default)]
pub(crate) struct Tally {
    messages: HashMap<i64, Message>,
    is_used: bool,
    /// Replaces [`REDELIVERED_WITHIN`] if it is longer.
    pub(crate) longer_wait: Duration,
    /// Last event after which a message may be with a consumer, from whom it can come back.
    stirred: u64,
    /// Start of the first and of the last final consume since then that found nothing.
    empty: Option<[Duration; 2]>,
}

#[derive(Default)]
struct Message {
    is_confirmed: bool,
    /// Number of deliveries, without those whose acknowledgement certainly failed.
    taken: i32,
}

impl Tally {
    /// Takes an operation that has ended.
    pub(crate) fn record(&mut self, invocation: &Event, end: &Event) {
        let verb = invocation.f.as_str();
        self.is_used |= verb == "publish";
        let taken = match (verb, end.kind, end.value.as_i64()) {
            ("publish", Kind::Ok, Some(message)) => {
                self.messages.entry(message).or_default().is_confirmed = true;
                return;
            }
            ("consume", Kind::Ok, None) => {
                if invocation.is_final && invocation.index > self.stirred {
                    let [first, last] = self.empty.unwrap_or([invocation.time; 2]);
                    self.empty = Some([first.min(invocation.time), last.max(invocation.time)]);
                }
                return;
            }
            ("consume", Kind::Ok, Some(message)) => Some((message, 1)),
            ("ack", Kind::Fail, Some(message)) => Some((message, -1)),
            ("consume", Kind::Info, _) => None,
            _ => return,
        };
        if let Some((message, change)) = taken {
            self.messages.entry(message).or_default().taken += change;
        }
        (self.stirred, self.empty) = (end.index, None);
    }

    /// Returns true if a client has tried to publish.
    pub(crate) fn is_used(&self) -> bool {
        self.is_used
    }

    /// Returns the confirmed messages that no consumer has kept, in any order. O(messages).
    pub(crate) fn owed(&self) -> impl Iterator<Item = i64> {
        let messages = self.messages.iter();
        let owed = messages.filter(|(_, message)| message.is_confirmed && message.taken <= 0);
        owed.map(|(value, _)| *value)
    }

    /// Returns the time for which the queue must be empty before a message is lost.
    pub(super) fn wait(&self) -> Duration {
        self.longer_wait.max(REDELIVERED_WITHIN)
    }

    /// Returns how long the queue has been empty. `None` if it is not.
    pub(super) fn empty_for(&self) -> Option<Duration> {
        self.empty.map(|[first, last]| last - first)
    }

    /// Returns true if the queue is empty, but what it owes may still come back from a consumer.
    pub(crate) fn waits(&self) -> bool {
        self.empty_for().is_some_and(|time| time < self.wait()) && self.owed().next().is_some()
    }

    /// Returns true if the queue is empty, and all that it still owes is lost.
    pub(crate) fn is_drained(&self) -> bool {
        self.empty.is_some() && !self.waits()
    }
}

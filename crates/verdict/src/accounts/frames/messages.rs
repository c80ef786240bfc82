//! The messages between nodes during some frames, without the heartbeats.
//!
//! Where Ordeal does not know the protocol, a size is that of a heartbeat if some link has sent it several times at a steady
//! pace. The next message in the opposite direction after any other message is kept, because an acknowledgement often has
//! the size of a heartbeat.

use std::collections::{BTreeMap, BTreeSet};

use crate::accounts::Run;
use records::result::account::Frames;
use records::run::messages::Message;

/// Time before and after the frames from which the sizes of heartbeats are learnt too.
const AROUND_US: u64 = 5_000_000;
/// Number of messages that make a steady pace.
const BEATS: usize = 4;
/// Shortest time between two heartbeats. A steady load has shorter times.
const SHORTEST_BEAT_US: u64 = 15_000;
/// Most messages that are read. A frame under load has more than anybody reads.
const MOST: usize = 500_000;

/// Returns the messages in the order of time. `None` if the run has recorded no message at all in that time.
pub fn during(run: &Run, frames: &Frames) -> Option<Vec<Message>> {
    let from_us = frames.list.first()?.from_ns / 1_000;
    let to_us = frames.list.last()?.to_ns / 1_000;
    let near = from_us.saturating_sub(AROUND_US)..=to_us + AROUND_US;

    let mut left = MOST;
    let all = run.messages.matching(|message| {
        let is_wanted = left > 0 && near.contains(&message.at_us);
        left -= usize::from(is_wanted);
        is_wanted
    });
    (!all.is_empty()).then(|| without_heartbeats(all))
}

fn without_heartbeats(mut all: Vec<Message>) -> Vec<Message> {
    let sizes = sizes_of_heartbeats(&all);
    let mut answering = BTreeSet::new();

    all.retain(|message| {
        if let Some(kind) = message.kind_name() {
            return !kind.starts_with("heartbeat");
        }

        let is_answer = answering.remove(&(message.from, message.to));
        let is_new = !sizes.contains(&message.bytes);
        if is_new && !message.dropped {
            answering.insert((message.to, message.from));
        }
        is_new || is_answer
    });
    all
}

fn sizes_of_heartbeats(all: &[Message]) -> BTreeSet<u64> {
    let mut times_us: BTreeMap<(u16, u16, u64), Vec<u64>> = BTreeMap::new();
    for message in all {
        let own = times_us.entry((message.from, message.to, message.bytes));
        own.or_default().push(message.at_us);
    }

    times_us.retain(|_, times_us| {
        times_us.windows(BEATS).any(|beats| {
            let gaps_us = beats.array_windows().map(|[first, next]| next - first);
            let shortest_us = gaps_us.clone().min().unwrap_or(0);
            shortest_us >= SHORTEST_BEAT_US && gaps_us.max() <= Some(shortest_us + shortest_us / 8)
        })
    });
    times_us.into_keys().map(|(_, _, bytes)| bytes).collect()
}

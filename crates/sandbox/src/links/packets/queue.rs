//! A queue of delayed and held packets. Packets of a link keep their order, except those put aside.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use rand::{Rng, RngExt as _};

use crate::links::packets::LinkId;

/// Maximum number of bytes that a link holds. Further packets are lost, as in any full queue.
const MOST: usize = 4 << 20;
/// Maximum time until all held packets have left after a release.
const RELEASED: Duration = Duration::from_millis(1500);

/// A packet and its destination.
#[derive(Clone, Debug)]
pub(super) struct Parcel {
    pub(super) link: LinkId,
    pub(super) wire: usize,
    pub(super) frame: Vec<u8>,
    pub(super) came: Instant,
}

/// The state of the queue for one link.
#[derive(Default)]
struct Lane {
    /// Number of delayed packets that keep their order.
    waiting: usize,
    /// Time at which the last of them leaves.
    last: Option<Instant>,
    /// Time at which a limited rate allows the next packet to start.
    free: Option<Instant>,
    held: VecDeque<Parcel>,
    bytes: usize,
    gap: Duration,
}

/// The delayed and held packets of all links.
#[derive(Default)]
pub(super) struct Queue {
    /// Packets by the time at which they leave, and by their number in the order of arrival. The flag is true if later
    /// packets of the link wait for the packet.
    delayed: BTreeMap<(Instant, u64), (Parcel, bool)>,
    lanes: BTreeMap<LinkId, Lane>,
    count: u64,
}

impl Queue {
    /// Returns the time at which the next packet leaves.
    pub(super) fn due(&self) -> Option<Instant> {
        self.delayed.first_key_value().map(|((due, _), _)| *due)
    }

    /// Removes and returns the next packet, if it may leave now.
    pub(super) fn pop(&mut self, now: Instant) -> Option<Parcel> {
        self.due().filter(|due| *due <= now)?;
        let (_, (parcel, in_order)) = self.delayed.pop_first()?;
        if let Some(lane) = self.lanes.get_mut(&parcel.link).filter(|_| in_order) {
            lane.waiting = lane.waiting.saturating_sub(1);
        }
        Some(parcel)
    }

    /// Returns true if no packet of the link waits in order. A new packet may then pass at once.
    pub(super) fn is_idle(&self, link: LinkId) -> bool {
        let lane = self.lanes.get(&link);
        lane.is_none_or(|lane| lane.held.is_empty() && lane.waiting == 0)
    }

    /// Adds a packet that leaves after `delay`, and after all earlier packets of its link. `rate`
    /// is the link's maximum rate in bytes per second. 0 means no limit.
    pub(super) fn put(&mut self, parcel: Parcel, delay: Duration, rate: u64) {
        let lane = self.lanes.entry(parcel.link).or_default();
        let mut due = parcel.came + delay;
        if rate > 0 {
            let takes = Duration::from_secs_f64(parcel.frame.len() as f64 / rate as f64);
            let free = lane.free.map_or(parcel.came, |free| free.max(parcel.came)) + takes;
            lane.free = Some(free);
            due = due.max(free);
        }
        due = lane.last.map_or(due, |last| due.max(last));
        lane.last = Some(due);
        lane.waiting += 1;
        self.push(due, parcel, true);
    }

    /// Adds a packet that leaves after `delay`, regardless of the order.
    pub(super) fn put_aside(&mut self, parcel: Parcel, delay: Duration) {
        self.push(parcel.came + delay, parcel, false);
    }

    /// Holds a packet until its link is released. `gap` is the mean pause before it leaves then.
    /// Returns false if the link already holds too much.
    pub(super) fn hold(&mut self, parcel: Parcel, gap: Duration) -> bool {
        let lane = self.lanes.entry(parcel.link).or_default();
        let fits = lane.bytes + parcel.frame.len() <= MOST;
        if fits {
            lane.gap = gap;
            lane.bytes += parcel.frame.len();
            lane.held.push_back(parcel);
        }
        fits
    }

    /// Returns true if the link holds packets.
    pub(super) fn holds(&self, link: LinkId) -> bool {
        self.lanes
            .get(&link)
            .is_some_and(|lane| !lane.held.is_empty())
    }

    /// Releases the held packets of a link in order, each after a random pause. The pauses change
    /// how packets of different links interleave.
    pub(super) fn release(&mut self, link: LinkId, rng: &mut impl Rng) {
        let Some(lane) = self.lanes.get_mut(&link) else {
            return;
        };
        let held = std::mem::take(&mut lane.held);
        lane.bytes = 0;
        let gap = lane
            .gap
            .min(RELEASED / u32::try_from(held.len()).unwrap_or(u32::MAX).max(1) / 2);
        let mut due = Instant::now();
        due = lane.last.map_or(due, |last| due.max(last));
        lane.waiting += held.len();
        for parcel in held {
            due += gap.mul_f64(rng.random_range(0.0..2.0));
            self.push(due, parcel, true);
        }
        self.lanes.entry(link).or_default().last = Some(due);
    }

    fn push(&mut self, due: Instant, parcel: Parcel, in_order: bool) {
        self.count += 1;
        self.delayed.insert((due, self.count), (parcel, in_order));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::SeedableRng as _;

    const LINK: LinkId = LinkId { from: 1, to: 2 };
    const MS: Duration = Duration::from_millis(1);

    fn parcel(name: u8, came: Instant) -> Parcel {
        Parcel {
            link: LINK,
            wire: 2,
            frame: vec![name; 100],
            came,
        }
    }

    fn left(queue: &mut Queue, now: Instant) -> Vec<u8> {
        std::iter::from_fn(|| queue.pop(now))
            .map(|p| p.frame[0])
            .collect()
    }

    #[test]
    fn delays_keep_order_and_what_is_put_aside_is_overtaken() {
        let (mut queue, now) = (Queue::default(), Instant::now());
        queue.put(parcel(1, now), 30 * MS, 0);
        queue.put(parcel(2, now), 10 * MS, 0);
        queue.put_aside(parcel(3, now), 20 * MS);
        assert!(!queue.is_idle(LINK));
        assert_eq!(left(&mut queue, now + 25 * MS), [3]);
        assert_eq!(left(&mut queue, now + 30 * MS), [1, 2]);
    }

    #[test]
    fn a_rate_spreads_packets_over_time() {
        let (mut queue, now) = (Queue::default(), Instant::now());
        for name in 1..=3 {
            queue.put(parcel(name, now), Duration::ZERO, 10_000);
        }
        assert_eq!(left(&mut queue, now + 15 * MS), [1]);
        assert_eq!(left(&mut queue, now + 30 * MS), [2, 3]);
    }

    #[test]
    fn what_is_held_stays_until_it_is_released_and_then_goes_in_order() {
        let (mut queue, now) = (Queue::default(), Instant::now());
        for name in 1..=9 {
            assert!(queue.hold(parcel(name, now), 3 * MS));
        }
        assert!(queue.holds(LINK) && left(&mut queue, now + 1000 * MS).is_empty());
        queue.release(LINK, &mut rand::rngs::StdRng::seed_from_u64(1));
        // A new packet must wait behind the released ones.
        queue.put(parcel(10, Instant::now()), Duration::ZERO, 0);
        let later = Instant::now() + RELEASED;
        assert_eq!(left(&mut queue, later), (1..=10).collect::<Vec<u8>>());
    }

    #[test]
    fn a_link_holds_no_more_than_it_may() {
        let (mut queue, now) = (Queue::default(), Instant::now());
        let big = || Parcel {
            frame: vec![0; MOST / 2],
            ..parcel(1, now)
        };
        assert!(queue.hold(big(), MS) && queue.hold(big(), MS));
        assert!(!queue.hold(parcel(2, now), MS));
    }
}

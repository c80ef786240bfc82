//! A queue of delayed and held bytes. Each piece has a time at which it may leave. The queue is
//! deterministic: the caller provides the current time and all random values.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

/// A piece of a stream that is sent as a whole: a frame, or some bytes of a stream without frames.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Parcel {
    pub(super) bytes: Vec<u8>,
    /// Time at which the piece arrived.
    pub(super) born: Instant,
    /// Position of the piece in the order of arrival.
    pub(super) number: u64,
    /// True if the piece was held. It then keeps its time to leave, even if the link becomes
    /// healthy.
    released: bool,
}

/// The delayed and held pieces of one direction of one connection.
#[derive(Debug, Default)]
pub(super) struct Queue {
    /// Delayed pieces, sorted by the time at which they leave, then by arrival.
    due: BTreeMap<(Instant, u64), Parcel>,
    /// Held pieces, in order. They wait for a release.
    held: VecDeque<Parcel>,
    bytes: usize,
    next: u64,
    /// Time at which the last piece leaves. Pieces that others may overtake do not count.
    last: Option<Instant>,
    /// Time at which a limited rate allows the next piece to start.
    free_at: Option<Instant>,
}

/// The values that decide when a piece leaves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Timing {
    pub(super) delay: Duration,
    /// Maximum rate in bytes per second. 0 means no limit.
    pub(super) rate: u64,
    /// Additional delay during which later pieces can overtake this one.
    pub(super) overtaken_by: Option<Duration>,
}

impl Queue {
    pub(super) fn is_empty(&self) -> bool {
        self.due.is_empty() && self.held.is_empty()
    }

    /// Returns the number of bytes in the queue.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds a piece that leaves at the time that `timing` determines.
    pub(super) fn push(&mut self, bytes: Vec<u8>, now: Instant, timing: Timing) {
        let parcel = self.parcel(bytes, now);
        let mut leaves = now + timing.delay;
        if timing.rate > 0 {
            let takes = Duration::from_secs_f64(parcel.bytes.len() as f64 / timing.rate as f64);
            let begins = self.free_at.map_or(now, |free| free.max(now));
            self.free_at = Some(begins + takes);
            leaves = leaves.max(begins + takes);
        }
        leaves = self.last.map_or(leaves, |last| leaves.max(last));
        match timing.overtaken_by {
            Some(late) => leaves += late,
            None => self.last = Some(leaves),
        }
        self.due.insert((leaves, parcel.number), parcel);
    }

    /// Adds a piece that waits for a release.
    pub(super) fn hold(&mut self, bytes: Vec<u8>, now: Instant) {
        let parcel = self.parcel(bytes, now);
        self.held.push_back(parcel);
    }

    fn parcel(&mut self, bytes: Vec<u8>, born: Instant) -> Parcel {
        self.bytes += bytes.len();
        self.next += 1;
        Parcel {
            bytes,
            born,
            number: self.next,
            released: false,
        }
    }

    /// Holds all delayed pieces, ahead of those that arrive later. Returns their size in bytes.
    pub(super) fn stop(&mut self) -> usize {
        let due = std::mem::take(&mut self.due);
        let bytes = due.values().map(|parcel| parcel.bytes.len()).sum();
        for (_, parcel) in due.into_iter().rev() {
            self.held.push_front(parcel);
        }
        self.last = None;
        bytes
    }

    /// Releases the held pieces in order, each after a pause from `gap`. Later pieces follow them.
    /// Pauses are shortened if necessary, so that all pieces leave within the time `within`.
    pub(super) fn release(
        &mut self,
        now: Instant,
        within: Duration,
        mut gap: impl FnMut() -> Duration,
    ) {
        let gaps: Vec<Duration> = self.held.iter().map(|_| gap()).collect();
        let sum: Duration = gaps.iter().sum();
        let scale = (within.as_secs_f64() / sum.as_secs_f64().max(1e-9)).min(1.0);
        let mut leaves = self.last.map_or(now, |last| last.max(now));
        for (mut parcel, gap) in self.held.drain(..).zip(gaps) {
            leaves += gap.mul_f64(scale);
            parcel.released = true;
            self.due.insert((leaves, parcel.number), parcel);
            self.last = Some(leaves);
        }
    }

    /// Returns true if pieces are held.
    pub(super) fn holds(&self) -> bool {
        !self.held.is_empty()
    }

    /// Ends all delays, because the link is healthy. Does nothing while released pieces still wait.
    pub(super) fn hurry(&mut self, now: Instant) {
        if self.due.values().any(|parcel| parcel.released) {
            return;
        }
        let due = std::mem::take(&mut self.due);
        // The pieces keep the order in which they would have left.
        for ((leaves, number), parcel) in due {
            self.due.insert((leaves.min(now), number), parcel);
        }
        (self.last, self.free_at) = (None, None);
    }

    /// Returns the time at which the next piece leaves.
    pub(super) fn next_leaves(&self) -> Option<Instant> {
        self.due.first_key_value().map(|((leaves, _), _)| *leaves)
    }

    /// Removes and returns the next piece, if it may leave now.
    pub(super) fn pop(&mut self, now: Instant) -> Option<Parcel> {
        let first = self.due.first_entry()?;
        if first.key().0 > now {
            return None;
        }
        let parcel = first.remove();
        self.bytes -= parcel.bytes.len();
        Some(parcel)
    }

    /// Removes and returns all pieces, in the order in which they would have left.
    pub(super) fn clear(&mut self) -> Vec<Parcel> {
        self.stop();
        self.bytes = 0;
        self.free_at = None;
        self.held.drain(..).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    fn after(delay: Duration) -> Timing {
        Timing {
            delay,
            ..Timing::default()
        }
    }

    /// Returns the first byte of each piece that leaves until `now`.
    fn left(queue: &mut Queue, now: Instant) -> Vec<u8> {
        std::iter::from_fn(|| queue.pop(now))
            .map(|p| p.bytes[0])
            .collect()
    }

    #[test]
    fn a_shorter_delay_overtakes_nothing_but_what_may_be_overtaken() {
        let (mut queue, now) = (Queue::default(), Instant::now());
        queue.push(vec![1], now, after(10 * MS));
        queue.push(vec![2], now, after(MS));
        let late = Timing {
            overtaken_by: Some(5 * MS),
            ..after(MS)
        };
        queue.push(vec![3], now, late);
        queue.push(vec![4], now, after(MS));
        assert_eq!(left(&mut queue, now + 9 * MS), [0u8; 0]);
        assert_eq!(left(&mut queue, now + 10 * MS), [1, 2, 4]);
        assert_eq!(left(&mut queue, now + 15 * MS), [3]);
        assert!(queue.is_empty() && queue.bytes() == 0);
    }

    #[test]
    fn a_rate_lets_each_piece_take_its_time() {
        let (mut queue, now) = (Queue::default(), Instant::now());
        let slow = Timing {
            rate: 1000,
            ..Timing::default()
        };
        for byte in 1..=3 {
            queue.push(vec![byte; 10], now, slow);
        }
        assert_eq!(left(&mut queue, now + 9 * MS), [0u8; 0]);
        assert_eq!(left(&mut queue, now + 20 * MS), [1, 2]);
        assert_eq!(left(&mut queue, now + 30 * MS), [3]);
    }

    #[test]
    fn what_is_held_goes_gradually_and_in_order_and_what_comes_later_follows() {
        let (mut queue, now) = (Queue::default(), Instant::now());
        queue.push(vec![1], now, after(50 * MS));
        assert_eq!(queue.stop(), 1);
        queue.hold(vec![2], now);
        queue.hold(vec![3], now);
        assert_eq!(queue.next_leaves(), None);
        assert!(queue.holds());
        queue.release(now, 1000 * MS, || 3 * MS);
        queue.push(vec![4], now, Timing::default());
        // The pauses of a release stay, even though the link is healthy.
        queue.hurry(now);
        assert_eq!(left(&mut queue, now + 2 * MS), [0u8; 0]);
        assert_eq!(left(&mut queue, now + 6 * MS), [1, 2]);
        assert_eq!(left(&mut queue, now + 9 * MS), [3, 4]);
    }

    #[test]
    fn a_release_is_over_within_its_bound() {
        let (mut queue, now) = (Queue::default(), Instant::now());
        for _ in 0..1000 {
            queue.hold(vec![1], now);
        }
        queue.release(now, 100 * MS, || 3 * MS);
        assert_eq!(left(&mut queue, now + 101 * MS).len(), 1000);
    }

    #[test]
    fn a_healthy_link_lets_nothing_wait() {
        let (mut queue, now) = (Queue::default(), Instant::now());
        queue.push(vec![1], now, after(1000 * MS));
        queue.push(vec![2], now, after(1000 * MS));
        queue.hurry(now);
        assert_eq!(left(&mut queue, now), [1, 2]);
        queue.push(vec![3], now, Timing::default());
        assert_eq!(left(&mut queue, now), [3]);
    }

    #[test]
    fn what_is_thrown_away_is_told() {
        let (mut queue, now) = (Queue::default(), Instant::now());
        queue.push(vec![1, 1], now, after(MS));
        queue.hold(vec![2], now);
        let bytes: Vec<u8> = queue.clear().into_iter().flat_map(|p| p.bytes).collect();
        assert_eq!(bytes, [1, 1, 2]);
        assert!(queue.is_empty() && queue.bytes() == 0);
    }
}

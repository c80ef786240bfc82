//! Busy polling. To wake a processor takes about as long as to serve a read. So while single requests follow each
//! other closely, the driver looks for the next input for a moment before it sleeps.

use std::thread;
use std::time::{Duration, Instant};

/// Longest time of polling before the driver sleeps. It covers a round trip between two processes.
const WINDOW: Duration = Duration::from_micros(80);
/// The same while clients write. It covers a sync on a fast disk, here or on the node that this one waits for.
const WINDOW_FOR_SYNCS: Duration = Duration::from_micros(400);
/// After a wait of this length, the time to wake up no longer matters.
const LONG: Duration = Duration::from_millis(1);
/// Number of inputs without a long wait after which polling begins. So a node with little load rarely polls.
const STREAK: u32 = 8;
/// Time without polling after requests have overlapped, or another program has kept the processor. A thread that sleeps
/// gets the processor back as soon as an input arrives, but one that polls must wait for its turn.
const PAUSE: Duration = Duration::from_millis(20);

/// Decides when polling pays, and does it.
pub(super) struct Polling {
    last_turn: Instant,
    streak: u32,
    paused_until: Instant,
    /// Until this time the node counts as one that writes.
    writes_until: Instant,
}

impl Polling {
    pub(super) fn new(now: Instant) -> Polling {
        Polling {
            last_turn: now,
            streak: 0,
            paused_until: now,
            writes_until: now,
        }
    }

    /// Returns when there is input, or when the driver should sleep. Call it once in each turn.
    pub(super) async fn wait(&mut self, has_input: impl Fn() -> bool) {
        let began = Instant::now();
        if !self.begin_turn(began) {
            return;
        }
        let window = self.window();
        while !has_input() && began.elapsed() < window {
            // The runtime looks at the sockets, and then their tasks pass the inputs on.
            tokio::task::yield_now().await;
            if !has_input() {
                // The thread that has the next input may be waiting for this processor.
                let yielded = Instant::now();
                thread::yield_now();
                self.note_yield(yielded, Instant::now());
            }
        }
    }

    /// Notes that requests overlap. Their work then fills the waits, and polling would only make batches smaller.
    pub(super) fn note_overlap(&mut self) {
        self.paused_until = self.last_turn + PAUSE;
    }

    /// Notes that the node has begun to write to its disk.
    pub(super) fn note_write(&mut self) {
        self.writes_until = self.last_turn + PAUSE;
    }

    /// Returns the longest time of polling in this turn.
    fn window(&self) -> Duration {
        match self.last_turn < self.writes_until {
            true => WINDOW_FOR_SYNCS,
            false => WINDOW,
        }
    }

    /// Returns true if the driver should poll in this turn.
    fn begin_turn(&mut self, now: Instant) -> bool {
        self.streak = match now - self.last_turn < LONG {
            true => self.streak.saturating_add(1),
            false => 0,
        };
        self.last_turn = now;
        self.streak >= STREAK && now >= self.paused_until
    }

    fn note_yield(&mut self, began: Instant, ended: Instant) {
        if ended - began >= LONG {
            self.paused_until = ended + PAUSE;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns in how many of 100 further turns the driver polls.
    fn polls(polling: &mut Polling, every: Duration) -> usize {
        let turns = (0..100).filter(|_| polling.begin_turn(polling.last_turn + every));
        turns.count()
    }

    #[test]
    fn a_node_polls_only_after_a_streak_of_single_requests() {
        let mut polling = Polling::new(Instant::now());
        assert_eq!(polls(&mut polling, LONG), 0);
        assert_eq!(polls(&mut polling, WINDOW), 101 - STREAK as usize);
        polling.note_overlap();
        assert_eq!(polls(&mut polling, WINDOW), 0);
        assert_eq!(polls(&mut polling, LONG), 0);
    }

    #[test]
    fn a_node_polls_longer_only_while_it_writes() {
        let mut polling = Polling::new(Instant::now());
        assert_eq!(polling.window(), WINDOW);
        polling.note_write();
        polls(&mut polling, WINDOW);
        assert_eq!(polling.window(), WINDOW_FOR_SYNCS);
        polls(&mut polling, PAUSE / 100);
        assert_eq!(polling.window(), WINDOW);
    }

    #[test]
    fn a_node_stops_polling_when_others_need_the_processor() {
        let mut polling = Polling::new(Instant::now());
        polls(&mut polling, WINDOW);
        polling.note_yield(polling.last_turn, polling.last_turn + WINDOW);
        assert_eq!(polls(&mut polling, WINDOW), 100);
        polling.note_yield(polling.last_turn, polling.last_turn + LONG);
        assert_eq!(polls(&mut polling, PAUSE / 100), 0);
        assert!(polls(&mut polling, PAUSE / 100) > 90);
    }
}

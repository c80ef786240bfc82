//! Statistics of one link: counters, and a ring buffer of its last frames. Each chunk of bytes
//! takes one short lock.

use std::collections::VecDeque;
use std::sync::Mutex;
use std::time::{Duration, Instant};

pub use sandbox_types::links::FrameRecord;

use crate::links::counters::{Counters, Traffic};
use crate::links::frame::{Frame, Frames, Piece};
use crate::util::sync::lock;

/// Number of frames in the ring buffer.
const REMEMBERED: usize = 512;

/// The result of forwarding some bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    /// The proxy wrote them to the other side.
    Passed,
    /// The proxy wrote them to the other side after this delay.
    Late(Duration),
    /// The proxy dropped them.
    Dropped,
}

/// The statistics of one link, behind a lock.
#[derive(Debug)]
pub(super) struct LinkStats(Mutex<Pages>);

#[derive(Debug, Default)]
struct Pages {
    counters: Counters,
    /// Ring buffer of the last frames. Once it is full, a new frame replaces the oldest one.
    ring: VecDeque<FrameRecord>,
    /// Number of frames that were ever added to the ring buffer.
    remembered: u64,
}

impl LinkStats {
    pub(super) fn new() -> LinkStats {
        LinkStats(Mutex::new(Pages {
            ring: VecDeque::with_capacity(REMEMBERED),
            ..Pages::default()
        }))
    }

    /// Records bytes of one direction of one connection. `frames` is the parser for this direction.
    /// O(bytes), because of the checksum.
    pub(super) fn book(&self, frames: &mut Frames, mut bytes: &[u8], fate: Fate, at: Instant) {
        let mut pages = lock(&self.0);
        pages.traffic(fate).bytes += bytes.len() as u64;
        while let Some(piece) = frames.take(bytes) {
            let (Piece::Part(taken) | Piece::Last(taken, _) | Piece::Opaque(taken)) = piece;
            bytes = &bytes[taken..];
            match piece {
                Piece::Part(_) => {}
                Piece::Opaque(_) => pages.remember(Frame::opaque(taken), fate, at),
                Piece::Last(_, frame) => {
                    pages.traffic(fate).add_frame(&frame);
                    pages.counters.damaged += u64::from(!frame.intact);
                    pages.remember(frame, fate, at);
                }
            }
        }
    }

    /// Records the payload of a packet, whose bytes the switch counts by itself.
    pub(super) fn remember_packet(&self, bytes: usize, fate: Fate, at: Instant) {
        lock(&self.0).remember(Frame::opaque(bytes), fate, at);
    }

    /// Changes the counters under the lock.
    pub(super) fn count(&self, change: impl FnOnce(&mut Counters)) {
        change(&mut lock(&self.0).counters);
    }

    pub(super) fn counters(&self) -> Counters {
        lock(&self.0).counters
    }

    /// Returns the last frames, the oldest first.
    #[cfg(test)]
    pub(super) fn recent(&self) -> Vec<FrameRecord> {
        lock(&self.0).ring.iter().copied().collect()
    }

    /// Returns the frames after the first `known` ones, the oldest first. The second value is how
    /// many of these the buffer no longer has. The third one is the number of all frames so far.
    /// O(frames).
    pub(super) fn after(&self, known: u64) -> (Vec<FrameRecord>, u64, u64) {
        let pages = lock(&self.0);
        let fresh = pages.remembered.saturating_sub(known);
        let kept = fresh.min(pages.ring.len() as u64);
        let skip = pages.ring.len() - kept as usize;
        let seen = pages.ring.range(skip..).copied().collect();
        (seen, fresh - kept, pages.remembered)
    }
}

impl Pages {
    fn traffic(&mut self, fate: Fate) -> &mut Traffic {
        match fate {
            Fate::Passed | Fate::Late(_) => &mut self.counters.passed,
            Fate::Dropped => &mut self.counters.dropped,
        }
    }

    fn remember(&mut self, frame: Frame, fate: Fate, at: Instant) {
        let seen = FrameRecord {
            at,
            frame,
            passed: fate != Fate::Dropped,
            late: match fate {
                Fate::Late(late) => late,
                Fate::Passed | Fate::Dropped => Duration::ZERO,
            },
        };

        self.remembered += 1;
        if self.ring.len() == REMEMBERED {
            self.ring.pop_front();
        }
        self.ring.push_back(seen);
    }
}

#[cfg(test)]
mod tests {
    use super::super::frame::sample::frame;
    use super::*;

    #[test]
    fn the_ring_keeps_the_last_frames_in_order() {
        let ledger = LinkStats::new();
        let mut frames = Frames::new(1, 2);
        let at = Instant::now();
        for term in 0..700 {
            ledger.book(&mut frames, &frame(8, 1, 2, term, b""), Fate::Passed, at);
        }
        let terms: Vec<u64> = ledger.recent().iter().map(|seen| seen.frame.term).collect();
        assert_eq!(terms, (700 - 512..700).collect::<Vec<u64>>());
        assert_eq!(ledger.counters().passed.kinds[8], 700);
        let (seen, forgotten, all) = ledger.after(100);
        assert_eq!((seen.len(), forgotten, all), (512, 88, 700));
        let (seen, forgotten, _) = ledger.after(690);
        assert_eq!((seen[0].frame.term, seen.len(), forgotten), (690, 10, 0));
        assert_eq!(ledger.after(700).0, []);
    }

    #[test]
    fn what_came_late_is_told_with_how_late_and_counts_as_passed() {
        let ledger = LinkStats::new();
        let mut frames = Frames::new(1, 2);
        let at = Instant::now();
        let late = Duration::from_millis(40);
        ledger.book(&mut frames, &frame(8, 1, 2, 1, b""), Fate::Late(late), at);
        ledger.book(&mut frames, &frame(8, 1, 2, 1, b""), Fate::Passed, at);
        let seen = ledger.recent();
        let reported: Vec<_> = seen.iter().map(|seen| (seen.passed, seen.late)).collect();
        assert_eq!(reported, [(true, late), (true, Duration::ZERO)]);
        assert_eq!(ledger.counters().passed.frames, 2);
    }

    #[test]
    fn each_write_of_an_unknown_protocol_is_remembered_with_its_size() {
        let ledger = LinkStats::new();
        let mut frames = Frames::new(1, 2);
        ledger.book(&mut frames, b"PING", Fate::Passed, Instant::now());
        ledger.book(&mut frames, b"SET k 1", Fate::Dropped, Instant::now());

        let seen = Vec::from_iter(ledger.recent().iter().map(|seen| (seen.frame, seen.passed)));
        assert_eq!(seen, [(Frame::opaque(4), true), (Frame::opaque(7), false)]);
        assert_eq!(ledger.counters().passed.frames, 0);
    }

    #[test]
    fn a_frame_cut_in_the_middle_counts_where_its_end_went() {
        let ledger = LinkStats::new();
        let mut frames = Frames::new(1, 2);
        let at = Instant::now();
        let bytes = frame(6, 1, 2, 1, &[0; 100]);
        ledger.book(&mut frames, &bytes[..50], Fate::Passed, at);
        ledger.book(&mut frames, &bytes[50..], Fate::Dropped, at);
        let counters = ledger.counters();
        assert_eq!((counters.passed.frames, counters.passed.bytes), (0, 50));
        assert_eq!((counters.dropped.frames, counters.dropped.bytes), (1, 74));
    }
}

//! Impairments of a link: what it does to single frames, and how it delays or slows down bytes.

use std::time::Duration;

use rand::{Rng, RngExt as _};

use crate::links::frame::HELLO;
use crate::links::rule::Kinds;

/// A probability in parts per million. Being an integer, it makes rules comparable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Probability(u32);

impl Probability {
    /// The probability 1.
    pub const ALL: Probability = Probability(1_000_000);

    /// Creates a probability from a number between 0.0 and 1.0. Numbers outside become the nearer
    /// limit.
    pub fn of(probability: f64) -> Probability {
        Probability((probability.clamp(0.0, 1.0) * 1e6).round() as u32)
    }

    fn draw(self, rng: &mut impl Rng) -> bool {
        self.0 > 0 && rng.random_range(0..1_000_000) < self.0
    }
}

/// One impairment of a link. Loss, duplication, reordering and corruption act on whole frames.
/// They spare the hello, because a node refuses a connection without it. Streams without
/// frames are only delayed and slowed down. On links of packets each packet counts as a frame.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[allow(
    unpredictable_function_pointer_comparisons,
    reason = "a rule that only seems new is set again"
)]
pub struct Impairment {
    /// The kinds of frames that are affected. `None` means all frames, and also streams without
    /// frames.
    pub kinds: Option<Kinds>,
    /// Further condition on the kind and the payload of a frame.
    pub only_if: Option<fn(u8, &[u8]) -> bool>,
    /// Probability that a frame gets lost.
    pub loss: Probability,
    /// True if packets without data pass unharmed. They acknowledge what the other direction carries.
    pub spares_empty_packets: bool,
    /// Probability that a frame arrives twice.
    pub duplicate: Probability,
    /// Probability that later frames can overtake a frame, for up to [`Impairment::REORDER`].
    pub reorder: Probability,
    /// Probability that a bit of a frame is flipped.
    pub corrupt: Probability,
    /// Probability that the connection ends instead of carrying a frame, or a piece of a stream.
    pub reset: Probability,
    /// Delay of all bytes.
    pub delay: Duration,
    /// Maximum additional delay, drawn for each frame or piece. The order stays the same.
    pub jitter: Duration,
    /// Maximum rate in bytes per second. With proxies it applies to each connection, with packets
    /// to each link. 0 means no limit.
    pub rate: u64,
}

/// The impairments that were drawn for one frame or piece.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Treatment {
    pub(super) copies: u8,
    pub(super) corrupt: bool,
    /// True if the frame or piece gets lost and its connection ends.
    pub(super) reset: bool,
    /// Additional delay, during which later frames can overtake this one. `None` if it keeps its
    /// place.
    pub(super) overtaken_by: Option<Duration>,
    pub(super) delay: Duration,
    pub(super) rate: u64,
}

impl Impairment {
    /// Maximum time that a reordered frame waits, so that others can overtake it.
    pub const REORDER: Duration = Duration::from_millis(40);

    /// Creates an impairment that drops all frames of these kinds.
    pub fn dropping(kinds: Kinds) -> Impairment {
        Impairment {
            kinds: Some(kinds),
            loss: Probability::ALL,
            ..Impairment::default()
        }
    }

    fn is_about(&self, frame: Option<(u8, &[u8])>) -> bool {
        let kind = match (self.kinds, frame) {
            (None, _) => true,
            (Some(kinds), Some((kind, _))) => kinds.contains(kind),
            (Some(_), None) => false,
        };
        kind && self
            .only_if
            .is_none_or(|holds| frame.is_some_and(|(kind, payload)| holds(kind, payload)))
    }
}

/// Draws the impairments of a frame, or of a piece of a stream without frames. `None` if it gets
/// lost.
pub(super) fn treat(
    shapes: &[Impairment],
    frame: Option<(u8, &[u8])>,
    rng: &mut impl Rng,
) -> Option<Treatment> {
    let mut treatment = Treatment {
        copies: 1,
        corrupt: false,
        reset: false,
        overtaken_by: None,
        delay: Duration::ZERO,
        rate: 0,
    };
    let whole = frame.is_some_and(|(kind, _)| kind != HELLO);
    for shape in shapes.iter().filter(|shape| shape.is_about(frame)) {
        if whole {
            if shape.loss.draw(rng) {
                return None;
            }
            treatment.copies += u8::from(shape.duplicate.draw(rng));
            treatment.corrupt |= shape.corrupt.draw(rng);
            if shape.reorder.draw(rng) {
                treatment.overtaken_by =
                    Some(Impairment::REORDER.mul_f64(rng.random_range(0.2..1.0)));
            }
        }
        treatment.reset |= shape.reset.draw(rng);
        treatment.delay += shape.delay + shape.jitter.mul_f64(rng.random_range(0.0..=1.0));
        treatment.rate = match (treatment.rate, shape.rate) {
            (0, rate) | (rate, 0) => rate,
            (one, other) => one.min(other),
        };
    }
    Some(treatment)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::SeedableRng as _;
    use rand::rngs::StdRng;

    #[test]
    fn a_share_is_drawn_as_often_as_it_says() {
        let mut rng = StdRng::seed_from_u64(1);
        let drawn = (0..10_000)
            .filter(|_| Probability::of(0.2).draw(&mut rng))
            .count();
        assert!((1_800..2_200).contains(&drawn), "{drawn}");
        assert!(!(0..1000).any(|_| Probability::default().draw(&mut rng)));
        assert!((0..1000).all(|_| Probability::ALL.draw(&mut rng)));
    }

    #[test]
    fn only_the_kinds_that_are_meant_are_treated_and_never_a_hello_or_a_bare_stream() {
        let mut rng = StdRng::seed_from_u64(1);
        let appends = [Impairment::dropping(Kinds::of(&[6]))];
        let all = [Impairment {
            loss: Probability::ALL,
            ..Impairment::default()
        }];
        let [append, vote, hello] = [6, 4, 1].map(|kind| Some((kind, &[][..])));
        assert_eq!(treat(&appends, append, &mut rng), None);
        assert!(treat(&appends, vote, &mut rng).is_some());
        assert!(treat(&appends, None, &mut rng).is_some());
        assert_eq!(treat(&all, vote, &mut rng), None);
        assert!(treat(&all, hello, &mut rng).is_some());
        assert!(treat(&all, None, &mut rng).is_some());
    }

    #[test]
    fn a_condition_chooses_among_payloads() {
        let mut rng = StdRng::seed_from_u64(1);
        let shape = Impairment {
            only_if: Some(|_, payload| payload == [1]),
            ..Impairment::dropping(Kinds::of(&[14]))
        };
        assert_eq!(treat(&[shape], Some((14, &[1])), &mut rng), None);
        assert!(treat(&[shape], Some((14, &[2])), &mut rng).is_some());
    }

    #[test]
    fn delays_add_up_and_the_lowest_rate_counts() {
        let mut rng = StdRng::seed_from_u64(1);
        let slow = |ms, rate| Impairment {
            delay: Duration::from_millis(ms),
            rate,
            ..Impairment::default()
        };
        let shapes = [slow(5, 0), slow(7, 900), slow(0, 100)];
        let treatment = treat(&shapes, None, &mut rng).unwrap();
        assert_eq!(
            (treatment.delay, treatment.rate),
            (Duration::from_millis(12), 100)
        );
    }
}

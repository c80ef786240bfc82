//! The time axis. A proof may hinge on a millisecond and span a minute, so the axis keeps the order but not the scale.

use std::collections::BTreeSet;

/// Pixels after the last moment, which show the states that go on.
const TAIL: i32 = 28;

pub(super) struct Axis {
    /// Moments with their positions, in their order. Time is linear between two of them.
    knots: Vec<(u64, i32)>,
    pub(super) left: i32,
    pub(super) right: i32,
}

impl Axis {
    pub(super) fn new(moments_ns: &BTreeSet<u64>, left: i32, right: i32) -> Axis {
        let gaps = moments_ns.iter().zip(moments_ns.iter().skip(1));
        let mut weights: Vec<f64> = gaps.map(|(from, to)| ((to - from) as f64).cbrt()).collect();

        // The time before the first event only shows how things stood.
        if let [first, rest @ ..] = &mut weights[..]
            && !rest.is_empty()
        {
            *first = rest.iter().sum::<f64>() / 9.0;
        }
        let scale = f64::from(right - TAIL - left) / weights.iter().sum::<f64>().max(1.0);

        let mut x = f64::from(left);
        let mut knots = Vec::new();
        for (at_ns, weight) in moments_ns.iter().zip([0.0].into_iter().chain(weights)) {
            x += weight * scale;
            knots.push((*at_ns, x.round() as i32));
        }
        Axis { knots, left, right }
    }

    pub(super) fn x(&self, at_ns: u64) -> i32 {
        let (before, after) = self
            .knots
            .split_at(self.knots.partition_point(|(knot_ns, _)| *knot_ns < at_ns));

        match (before.last(), after.first()) {
            (None, _) => self.left,
            (_, None) => self.right,
            (Some((from_ns, from)), Some((to_ns, to))) => {
                let share = (at_ns - from_ns) as f64 / (to_ns - from_ns) as f64;
                from + (share * f64::from(to - from)) as i32
            }
        }
    }
}

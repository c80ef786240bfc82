//! How a node's clocks differ from the true ones, and when they reach a deadline.

use super::page::Kind;

/// A wait under a slow clock is converted again after it has lasted this much longer than usual, so that it notices
/// the heal.
const SLICE_NS: i64 = 50_000_000;
/// A program may take this long between reading the clock and beginning its wait.
const HESITATION_NS: i64 = 250_000_000;

/// How one clock differs from the true one. All times are in nanoseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Drift {
    /// True time of the last change.
    pub since_ns: i64,
    /// Lead of the clock at that time.
    pub offset_ns: i64,
    /// Lead that each later nanosecond adds, in units of 2^-32.
    pub rate: i64,
}

impl Drift {
    pub(super) fn rate_of(ppm: i64) -> i64 {
        ((i128::from(ppm) << 32) / 1_000_000) as i64
    }

    /// Returns the clock's lead at a true time. It rounds as the stub does, or a change could step back.
    fn lead_ns(self, now_ns: i64) -> i64 {
        let gain = (i128::from(now_ns - self.since_ns) * i128::from(self.rate)) >> 32;
        self.offset_ns + gain as i64
    }

    /// Returns a drift that goes on from this one without a jump.
    pub(super) fn with_rate(self, rate: i64, now_ns: i64) -> Drift {
        Drift {
            since_ns: now_ns,
            offset_ns: self.lead_ns(now_ns),
            rate,
        }
    }
}

/// A jump of the wall clock.
#[derive(Clone, Copy, Debug)]
pub(super) struct Step {
    /// True time of the jump.
    pub at_ns: i64,
    /// Offset before it.
    pub from_ns: i64,
}

/// All clocks of a node.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Clocks {
    pub drifts: [Drift; Kind::COUNT],
    pub last_step: Option<Step>,
}

/// A wait for the kernel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Wait {
    /// True time of its end.
    pub until_ns: i64,
    /// False if the node's clock may not have reached its deadline by then.
    pub is_final: bool,
}

impl Clocks {
    pub(super) fn drift(&self, kind: Kind) -> Drift {
        self.drifts[kind as usize]
    }

    /// Returns whether a deadline of the node means the same to the kernel.
    pub(super) fn agree(&self, kind: Kind, now_ns: i64) -> bool {
        let drift = self.drift(kind);
        (drift.offset_ns, drift.rate) == (0, 0) && self.recent_step(kind, now_ns).is_none()
    }

    fn recent_step(&self, kind: Kind, now_ns: i64) -> Option<Step> {
        let is_recent = |step: &Step| kind == Kind::Wall && now_ns - step.at_ns < HESITATION_NS;
        self.last_step.filter(is_recent)
    }

    /// Converts a deadline on one of the node's clocks.
    pub(super) fn wait(&self, kind: Kind, deadline_ns: i64, now_ns: i64) -> Wait {
        let drift = self.drift(kind);
        let mut lead_ns = drift.lead_ns(now_ns);
        // A deadline from just before a jump back would make the program wait for the whole jump, long after the
        // heal. A deadline that had long passed on the earlier clock cannot be one of those.
        if let Some(step) = self.recent_step(kind, now_ns)
            && deadline_ns.saturating_sub(step.from_ns) > step.at_ns - HESITATION_NS
        {
            lead_ns = lead_ns.max(step.from_ns);
        }
        let left_ns = deadline_ns.saturating_sub(now_ns + lead_ns).max(0);
        let speed = ((1 << 32) + drift.rate) as u128;
        let true_ns = ((left_ns as u128) << 32).div_ceil(speed);
        let true_ns = true_ns.min(left_ns.saturating_add(SLICE_NS) as u128) as i64;
        Wait {
            until_ns: now_ns.saturating_add(true_ns),
            is_final: drift.rate == 0 || left_ns == 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    const MS: i64 = 1_000_000;
    const HOUR: i64 = 3_600_000 * MS;

    #[test]
    fn a_wait_ends_when_the_nodes_clock_reaches_the_deadline() {
        let mut rng = StdRng::seed_from_u64(1);
        let (mut clocks, mut now, mut own) = (Clocks::default(), HOUR, HOUR as f64);
        for _ in 0..500 {
            let ppm = [0, rng.random_range(-950_000..1_000_000)][rng.random_range(0..2)];
            let drift = &mut clocks.drifts[Kind::Monotonic as usize];
            *drift = drift.with_rate(Drift::rate_of(ppm), now);
            let length = rng.random_range(0..2000 * MS);
            let deadline = own as i64 + length;
            loop {
                let wait = clocks.wait(Kind::Monotonic, deadline, now);
                let true_length = wait.until_ns - now;
                assert!(true_length <= length + SLICE_NS + 1000, "it misses a heal");
                own += true_length as f64 * (1.0 + ppm as f64 / 1e6);
                now = wait.until_ns;
                if wait.is_final {
                    break;
                }
            }
            assert!((own as i64 - deadline).abs() < 1000, "{own} {deadline}");
        }
    }

    #[test]
    fn no_wait_lasts_for_a_jump_of_the_wall_clock() {
        let (at_ns, from_ns) = (1000 * HOUR, HOUR);
        let healed = Clocks {
            last_step: Some(Step { at_ns, from_ns }),
            ..Clocks::default()
        };
        let now = at_ns + MS;
        for deadline in [at_ns + HOUR + 5 * MS, at_ns + 5 * MS] {
            let wait = healed.wait(Kind::Wall, deadline, now);
            assert_eq!(wait.until_ns, at_ns + 5 * MS);
        }
        assert!(!healed.agree(Kind::Wall, now));
        assert!(healed.agree(Kind::Wall, now + HESITATION_NS));
        assert!(healed.agree(Kind::Monotonic, now));
    }
}

//! How often a plan fails, and how many runs a claim about it needs.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::metrics::proportion;

/// A claim needs a result that chance gives less often than this.
pub const CHANCE: f64 = 0.05;
/// A failure needs a thing if it is this much rarer without it.
const NEGLIGIBLE: f64 = 0.1;

/// Failures among the runs of one plan.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rate {
    /// Number of runs with the failure.
    pub failed: u32,
    /// Number of runs.
    pub tries: u32,
}

impl Rate {
    /// Counts one more run.
    pub fn count(&mut self, has_failed: bool) {
        self.tries += 1;
        self.failed += u32::from(has_failed);
    }

    /// Returns the share of runs that failed, or 0 without runs.
    pub fn share(self) -> f64 {
        f64::from(self.failed) / f64::from(self.tries.max(1))
    }

    /// Returns how many valid runs in a row show that the failure is gone. `None` if it never reproduced.
    ///
    /// Each night that sees a failure begins a new row, and so gives luck one more chance. The row after `nights` such
    /// nights gets the share 1 / (n (n + 1)) of [`CHANCE`], so that the shares of all rows add up to it.
    pub fn passes_needed(self, nights: u32) -> Option<u32> {
        if self.failed == 0 {
            return None;
        }

        // The measured share may be luck, so take the lower end of its 95 % interval.
        let [cautious, _] = proportion::interval(self.failed as usize, self.tries as usize);
        let row = f64::from(nights.max(1));
        Some(passes_to_reject(cautious, CHANCE / (row * (row + 1.0))))
    }

    /// Returns how many valid runs of a control show that it fails in under a tenth as many runs as this plan.
    pub fn passes_for_need(self) -> u32 {
        passes_to_reject(self.share() * NEGLIGIBLE, CHANCE)
    }

    /// Returns the chance that a control passes `passes` times in a row, although it fails as often as this plan.
    ///
    /// This is Fisher's exact test: the chance that all failures fall among this plan's runs.
    pub fn chance_of(self, passes: u32) -> f64 {
        (0..self.failed)
            .map(|placed| f64::from(self.tries - placed) / f64::from(self.tries + passes - placed))
            .product()
    }
}

/// Returns the fewest valid runs in a row that a failure of this share gives with less than this chance.
fn passes_to_reject(share: f64, chance: f64) -> u32 {
    let passes = chance.ln() / (1.0 - share.max(1e-6)).ln();
    passes as u32 + 1
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} tries", self.failed, self.tries)
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    #[test]
    fn fishers_test_agrees_with_counting_all_placements() {
        for (failed, tries, passes) in [(7, 10, 4), (2, 5, 6), (5, 5, 3), (0, 4, 4)] {
            let placements: Vec<u32> = (0..1u32 << (tries + passes))
                .filter(|runs| runs.count_ones() == failed)
                .collect();
            let sparing_the_control = placements.iter().filter(|runs| *runs >> tries == 0);
            let counted = sparing_the_control.count() as f64 / placements.len() as f64;

            assert!((Rate { failed, tries }.chance_of(passes) - counted).abs() < 1e-12);
        }
    }

    #[test]
    fn a_bug_that_is_still_there_passes_as_gone_in_under_5_percent() {
        let rng = &mut StdRng::seed_from_u64(1);

        for share in [0.1, 0.3, 0.5, 0.7, 0.9] {
            let mut wrongly_gone = Rate::default();
            for _ in 0..2000 {
                let mut measured = Rate::default();
                (0..10).for_each(|_| measured.count(rng.random_bool(share)));

                if let Some(passes) = measured.passes_needed(1) {
                    wrongly_gone.count((0..passes).all(|_| !rng.random_bool(share)));
                }
            }
            assert!(wrongly_gone.share() < CHANCE, "{share}: {wrongly_gone}");
        }
    }
}

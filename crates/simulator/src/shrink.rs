//! Shortens a failing run. It removes faults, clients and time as long as the same check fails.

use std::collections::BTreeSet;

use crate::injection::MILLISECOND;
use crate::run::run;
use crate::scenario::Scenario;

/// State of a search for a smaller scenario.
struct Shrinker {
    check: &'static str,
    best: Scenario,
    runs_left: u32,
}

/// Returns a smaller scenario in which the same check fails, after at most `runs` runs. `at` is the
/// time of the failure in nanoseconds.
///
/// The search applies delta debugging to the list of faults (Zeller and Hildebrandt, "Simplifying
/// and Isolating Failure-Inducing Input", TSE 2002). It is deterministic.
pub fn shrink(scenario: &Scenario, check: &'static str, at: u64, runs: u32) -> Scenario {
    let mut shrinker = Shrinker {
        check,
        best: scenario.clone(),
        runs_left: runs,
    };
    // Faults after the failure cannot have caused it.
    let ms = (at / MILLISECOND + 1).min(scenario.length / MILLISECOND);
    shrinker.attempt(cut(&shrinker.best, ms));
    shrinker.fewer_injections();
    for clients in [1, 2, 3, 4] {
        if clients >= shrinker.best.clients {
            break;
        }
        let mut smaller = shrinker.best.clone();
        smaller.clients = clients;
        if shrinker.attempt(smaller) {
            break;
        }
    }
    for percent in [25, 50, 75, 90] {
        let ms = shrinker.best.length / MILLISECOND * percent / 100;
        if shrinker.attempt(cut(&shrinker.best, ms)) {
            break;
        }
    }
    shrinker.fewer_injections();
    shrinker.best
}

fn cut(scenario: &Scenario, ms: u64) -> Scenario {
    let mut shorter = scenario.clone();
    shorter.length = ms * MILLISECOND;
    shorter
        .injections
        .retain(|injection| injection.at < shorter.length);
    shorter
}

impl Shrinker {
    /// Runs a candidate. If the same check fails, keeps the candidate as the best one and returns
    /// true.
    fn attempt(&mut self, candidate: Scenario) -> bool {
        if self.runs_left == 0 {
            return false;
        }
        self.runs_left -= 1;
        let spoke = run(&candidate, false).violation;
        let same = spoke.is_some_and(|violation| violation.check == self.check);
        if same {
            self.best = candidate;
        }
        same
    }

    fn fewer_injections(&mut self) {
        let mut parts = 2;
        while !self.best.injections.is_empty() && self.runs_left > 0 {
            let numbers: Vec<usize> = self.best.injections.iter().map(|i| i.number).collect();
            let size = numbers.len().div_ceil(parts);
            let mut smaller = false;
            for left_out in numbers.chunks(size) {
                let kept: BTreeSet<usize> = numbers
                    .iter()
                    .copied()
                    .filter(|number| !left_out.contains(number))
                    .collect();
                if self.attempt(self.best.clone().keep(&kept)) {
                    smaller = true;
                    break;
                }
            }
            if smaller {
                parts = (parts - 1).max(2);
            } else if size <= 1 {
                return;
            } else {
                parts = (parts * 2).min(numbers.len());
            }
        }
    }
}

//! Decides which driver starts next. Drivers take turns in rounds, so that each gets to run in a short episode.

use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;

use records::run::calls::Prefix;

/// Order of the drivers. A command is its position in `prefixes`.
pub(super) struct Turns {
    prefixes: Vec<Prefix>,
    at_once: usize,
    /// The rest of this round, the next driver last.
    round: Vec<usize>,
    rng: StdRng,
}

impl Turns {
    pub(super) fn new(prefixes: Vec<Prefix>, at_once: usize, rng: StdRng) -> Turns {
        let mut turns = Turns {
            prefixes,
            at_once,
            round: Vec::new(),
            rng,
        };
        turns.round = turns.shuffled(Prefix::Singleton, 1);
        turns
    }

    /// Returns all commands with a prefix, repeated until they are at least `least`.
    fn shuffled(&mut self, prefix: Prefix, least: usize) -> Vec<usize> {
        let mut all =
            Vec::from_iter((0..self.prefixes.len()).filter(|at| self.prefixes[*at] == prefix));
        all.shuffle(&mut self.rng);
        all.repeat(least.div_ceil(all.len().max(1)))
    }

    /// Returns the driver that starts now beside the `running` ones. `has_host` is false for one whose nodes are all down.
    pub(super) fn next(
        &mut self,
        running: &[usize],
        has_host: impl Fn(usize) -> bool,
    ) -> Option<usize> {
        if self.round.is_empty() {
            // Serial drivers in between would keep the parallel ones from ever filling their slots.
            self.round = self.shuffled(Prefix::Serial, 1);
            let parallel = self.shuffled(Prefix::Parallel, 2 * self.at_once);
            self.round.extend(parallel);
        }
        let (next, is_parallel) = (*self.round.last()?, |at: &usize| {
            self.prefixes[*at] == Prefix::Parallel
        });
        let has_room =
            running.len() < self.at_once && running.iter().chain([&next]).all(is_parallel);
        if !(running.is_empty() || has_room)
            || (self.prefixes[next] == Prefix::Singleton && !has_host(next))
        {
            return None;
        }
        self.round.pop();
        // A driver that runs long would gather all slots, and no other would run again.
        let has_others = (0..self.prefixes.len()).any(|at| at != next && is_parallel(&at));
        let takes_all = self.at_once > 1 && running == vec![next; self.at_once - 1];
        (has_host(next) && !(has_others && takes_all)).then_some(next)
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    #[test]
    fn every_driver_runs_and_only_parallel_ones_overlap() {
        for seed in 0..100 {
            let mut rng = StdRng::seed_from_u64(seed);
            let kinds = [
                Prefix::Parallel,
                Prefix::Serial,
                Prefix::Anytime,
                Prefix::Finally,
            ];
            let prefixes = Vec::from_iter((0..=seed % 6).map(|_| kinds[rng.random_range(0..4)]));
            let at_once = rng.random_range(1..5);
            let mut turns = Turns::new(prefixes.clone(), at_once, StdRng::seed_from_u64(seed));
            let (mut running, mut calls, mut most) = (Vec::new(), vec![0; prefixes.len()], 0);
            for _ in 0..1000 {
                running.extend(
                    turns
                        .next(&running, |_| true)
                        .inspect(|next| calls[*next] += 1),
                );
                assert!(
                    running.len() < 2 || running.iter().all(|at| prefixes[*at] == Prefix::Parallel)
                );
                most = most.max(running.len());
                running.retain(|_| rng.random_bool(0.9));
            }
            assert!(
                most == at_once || !prefixes.contains(&Prefix::Parallel),
                "{seed}"
            );
            assert!(
                prefixes
                    .iter()
                    .zip(calls)
                    .all(|(one, calls)| one.drives() == (calls > 0)),
                "{seed}"
            );
        }
    }

    #[test]
    fn a_singleton_waits_for_its_host_and_runs_once() {
        let mut turns = Turns::new(vec![Prefix::Singleton], 4, StdRng::seed_from_u64(1));
        assert_eq!(
            [false, true, true].map(|is_up| turns.next(&[], |_| is_up)),
            [None, Some(0), None]
        );
    }

    #[test]
    fn a_driver_that_never_ends_leaves_room_for_the_others() {
        let (mut turns, mut stuck) = (
            Turns::new(vec![Prefix::Parallel; 2], 4, StdRng::seed_from_u64(1)),
            Vec::new(),
        );
        for _ in 0..100 {
            stuck.extend(turns.next(&stuck, |_| true).filter(|next| *next == 0));
        }
        assert_eq!(stuck.len(), 3);
    }
}

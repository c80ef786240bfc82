//! The order of a campaign's runs, and their seeds.

use std::collections::VecDeque;

use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;

use nemesis::swarm;
use records::series::campaign::Shard;

/// Run that the campaign will do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedRun {
    /// Name of the run in the journal.
    pub name: String,
    /// Position of the combination.
    pub combination: usize,
    /// Seed of the run.
    pub seed: u64,
}

/// The runs of a campaign that have fresh seeds, in order. Each round
/// has every combination once, in a new order, so that a campaign without enough time for all leaves
/// out others every time.
pub struct Queue {
    names: Vec<String>,
    rounds: Option<u32>,
    shard: Shard,
    seed: u64,
    /// Number of rounds that are in `waiting`, or were.
    round: u32,
    waiting: VecDeque<PlannedRun>,
    /// Number of runs that this shard has planned of each combination.
    turns: Vec<u32>,
}

impl Queue {
    /// Plans the runs of the combinations with these names. `rounds` is `None` for an endless queue. `seed` determines
    /// the order, and the seeds of all runs.
    pub fn new(names: Vec<String>, rounds: Option<u32>, shard: Option<Shard>, seed: u64) -> Queue {
        Queue {
            turns: vec![0; names.len()],
            names,
            rounds,
            shard: shard.unwrap_or(Shard { index: 1, count: 1 }),
            seed,
            round: 0,
            waiting: VecDeque::new(),
        }
    }

    /// Returns the number of runs, before any is taken. `None` if the queue is endless.
    pub fn planned(&self) -> Option<usize> {
        let all = self.rounds? as usize * self.names.len();
        let fresh = (0..all).filter(|position| self.shard.has(*position));
        Some(fresh.count())
    }

    /// Puts the runs of the next round into `waiting`.
    fn begin_round(&mut self) {
        let count = self.names.len();
        let own = |at: &usize| self.shard.has(self.round as usize * count + at);
        let mut all: Vec<usize> = (0..count).filter(own).collect();
        let order = self.seed.wrapping_add(u64::from(self.round));
        all.shuffle(&mut StdRng::seed_from_u64(order));
        self.round += 1;
        for at in all {
            let name = format!("{}, round {}", self.names[at], self.round);
            let first = crc32c::crc32c(
                format!(
                    "{} {}",
                    self.seed ^ u64::from(self.shard.index - 1),
                    self.names[at]
                )
                .as_bytes(),
            );
            self.waiting.push_back(PlannedRun {
                name,
                combination: at,
                seed: swarm::seed(first.into(), self.turns[at]),
            });
            self.turns[at] += 1;
        }
    }
}

impl Iterator for Queue {
    type Item = PlannedRun;

    fn next(&mut self) -> Option<PlannedRun> {
        while self.waiting.is_empty() {
            let is_over = self.rounds.is_some_and(|rounds| self.round >= rounds);
            if is_over || self.names.is_empty() {
                return None;
            }
            self.begin_round();
        }
        self.waiting.pop_front()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names() -> Vec<String> {
        ["a", "b", "c"]
            .map(|fault| format!("node register {fault}"))
            .into()
    }

    fn queue(rounds: Option<u32>, shard: Option<&str>) -> Queue {
        let shard = shard.map(|text| text.parse().unwrap());
        Queue::new(names(), rounds, shard, 5)
    }

    #[test]
    fn shards_share_all_runs_and_each_run_has_its_own_seed() {
        let whole = queue(Some(4), None);
        assert_eq!(whole.planned(), Some(12));
        let mut all: Vec<String> = whole.map(|run| run.name).collect();
        let [one, other] = ["1/2", "2/2"].map(|shard| queue(Some(4), Some(shard)));
        assert_eq!((one.planned(), other.planned()), (Some(6), Some(6)));
        let parts: Vec<PlannedRun> = one.chain(other).collect();
        let mut names: Vec<String> = parts.iter().map(|run| run.name.clone()).collect();
        all.sort();
        names.sort();
        assert_eq!(all, names);
        let mut seeds: Vec<u64> = parts.iter().map(|run| run.seed).collect();
        seeds.sort();
        seeds.dedup();
        assert_eq!(seeds.len(), 12);
        assert_eq!(
            queue(None, Some("5/7")).take(20).count(),
            20,
            "it is endless"
        );
    }
}

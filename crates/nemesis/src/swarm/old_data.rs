//! Gives episodes old data: as much as the database loads in a short time.
//!
//! Tasks need many keys, so those are loaded once, and later clusters begin with a copy of the files. Other episodes get a
//! few keys on a coin flip. Clients get three times the estimate to write the keys, and at least [`LONGEST_LOADING`]. After
//! that the episode goes on, but is at best unknown.

use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;

use super::lanes::{Data, Row};
use super::{Swarm, sizes};
use records::plan::{Plan, Stimulus};
use records::run::old_data::{BYTES_OF_KEY, Effort, Preload};

/// The possible numbers of keys. With finer steps, each new estimate would replace the copy. The largest number gives indexes
/// several levels.
const KEYS: [u32; 7] = [100, 300, 1000, 3000, 10_000, 30_000, 100_000];
/// Longest loading of many keys. A few keys get far less: all nodes read them twice, and each snapshot contains them.
const LONGEST_LOADING: Duration = Duration::from_secs(30);
/// Number of episodes that begin with one copy. They all have the same settings.
const USES_OF_COPY: u32 = 6;
/// Bytes of a value that take as long to load as a further key.
const BYTES_PER_KEY: f64 = 2000.0;

/// The disk space that old data may use, and what it has cost so far.
#[derive(Clone, Debug, Default)]
pub struct OldData {
    /// Most bytes for the old data of all running episodes.
    pub disk_bytes: Option<u64>,
    /// The fastest loading so far, for keys without a value. Small loadings and a busy machine only seem slower.
    keys_per_second: Option<f64>,
    /// Number of the latest loadings that have failed.
    failures: u32,
    /// The episode whose files later episodes begin with, and how many more may.
    copied: Stimulus,
    uses_left: u32,
}

/// Returns the time of a key with a value of this size, as a multiple of the time of a bare key.
fn weight(value_size: usize) -> f64 {
    1.0 + value_size as f64 / BYTES_PER_KEY
}

impl OldData {
    /// Gives a plan the nodes and the settings of the copy, if the deck needs many keys. Returns true if it does.
    pub(super) fn adopt_cluster_of_copy(&self, row: Row, plan: &mut Plan) -> bool {
        let adopts = row.deck.data == Data::ManyKeys && self.uses_left > 0;
        if adopts {
            let stimulus = &mut plan.stimulus;
            stimulus.resize(self.copied.layout().size());
            stimulus.drawn_flags = self.copied.drawn_flags.clone();
            stimulus.drawn_settings = self.copied.drawn_settings.clone();
        }
        adopts
    }

    pub(super) fn begins(&mut self, plan: &Plan) {
        if plan.stimulus.load.preload == self.copied.load.preload {
            self.uses_left = self.uses_left.saturating_sub(1);
        }
    }

    /// Notes the end of an episode. It has no `effort` if it had no old data, or did not come to its end.
    pub(super) fn ended(&mut self, plan: &Plan, effort: Option<Effort>) {
        let Some(preload) = plan.stimulus.load.preload else {
            return;
        };
        let Some(effort) = effort.filter(|effort| !effort.has_failed) else {
            self.failures += u32::from(effort.is_some());
            self.uses_left = 0;
            return;
        };
        self.failures = 0;

        let Some(write_s) = effort.write_s else {
            return;
        };
        let speed = f64::from(preload.keys) * weight(preload.value_size) / write_s;
        self.keys_per_second = Some(speed.max(self.keys_per_second.unwrap_or(0.0)));
        if effort.has_copy {
            self.copied = plan.stimulus.clone();
            self.uses_left = USES_OF_COPY;
        }
    }
}

impl Swarm {
    /// Returns the time after which an episode gives up its old data. `None` unless the swarm has picked any.
    pub fn load_limit(&self, plan: &Plan) -> Option<Duration> {
        let preload = plan.stimulus.load.preload?;
        let expected_s = f64::from(preload.keys) / self.keys_per_second(preload.value_size);
        let limit = Duration::from_secs_f64(3.0 * expected_s).max(LONGEST_LOADING);

        (!self.given.contains("preload")).then_some(limit)
    }

    /// Returns true if later episodes may begin with a copy of the old data of the next episode.
    pub fn reuses_old_data(&self) -> bool {
        let row = self.next_row();
        self.given.contains("preload") || row.is_some_and(|row| row.deck.data == Data::ManyKeys)
    }

    /// Until a loading is measured, a key counts as one operation, and a command is taken to be ten times as fast.
    fn keys_per_second(&self, value_size: usize) -> f64 {
        let capacity = &self.profile.capacity;
        let by_clients = capacity.peak().unwrap_or(capacity.light());
        let guess = by_clients * if self.loads_in_bulk { 10.0 } else { 1.0 };
        self.old_data.keys_per_second.unwrap_or(guess) / weight(value_size)
    }

    /// Picks the old data of an episode. The swarm has the time `left` for all its episodes.
    pub(super) fn pick_old_data(
        &self,
        row: Row,
        left: Duration,
        plan: &mut Plan,
        rng: &mut StdRng,
    ) {
        if plan.why_no_lasting_writes().is_some() {
            plan.stimulus.load.preload = None;
            return;
        }
        if self.given.contains("preload") {
            return;
        }

        let (within, value_size) = match row.deck.data {
            Data::ManyKeys => {
                let share = self.time_for(row.lane, left);
                (LONGEST_LOADING.min(share / 4), 100)
            }
            Data::Any if self.is_past_extremes(row) && rng.random() => {
                (LONGEST_LOADING / 200, plan.stimulus.load.value_size)
            }
            Data::Any | Data::Small | Data::BeyondPage => return,
        };

        let mut preload = self.fit_old_data(within, value_size, plan);
        if row.deck.data == Data::ManyKeys
            && let Some(copy) = self.old_data.copied.load.preload
            && self.old_data.uses_left > 0
            && preload.is_none_or(|new| new.keys <= copy.keys)
        {
            preload = Some(copy);
        }

        // Restarts and tasks take longer with data.
        if let Some(outage) = &mut plan.stimulus.fitted_limits.outage
            && preload.is_some()
        {
            *outage += Duration::from_secs(within.as_secs());
        }
        plan.stimulus.load.preload = preload;
    }

    /// Returns as many keys as the database loads within a time. Each failed loading leaves a quarter of the keys.
    fn fit_old_data(&self, within: Duration, value_size: usize, plan: &Plan) -> Option<Preload> {
        let largest = self.features.max_value_size.unwrap_or(sizes::SMALL);
        let value_size = self.features.fitted_value_size(value_size.min(largest));
        let by_time = within.as_secs_f64() * self.keys_per_second(value_size);

        // A database keeps a value in its log, in its tables, and in a snapshot or an index.
        let bytes = 3 * (value_size as u64 + BYTES_OF_KEY) * u64::from(plan.layout().serving());
        let space = self.old_data.disk_bytes.unwrap_or(u64::MAX) / self.at_once() as u64;

        let most = (by_time as u64).min(space / bytes);
        let most = most.unbounded_shr(2 * self.old_data.failures);
        let keys = KEYS.into_iter().rfind(|keys| u64::from(*keys) <= most)?;
        Some(Preload {
            keys,
            value_size,
            seed: plan.stimulus.seed,
        })
    }
}

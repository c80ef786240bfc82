//! Divides the CPU time among the lanes and their decks, and decides whether the machine carries another episode.
//!
//! The lane that is furthest behind its share comes next, and in that lane the deck that is furthest behind. Counting
//! clusters instead would favour the clusters that cost most.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::Swarm;
use super::lanes::{LANES, Lane, Load, Row};
use super::profile::{Usage, cores};

/// Share of the machine that the episodes may use on average. The rest is for peaks, such as starts and checks.
const BUSY: f64 = 0.8;
/// Most episodes for each core. More clusters would mostly make each other miss their timeouts.
const PER_CORE: usize = 5;
/// Time from the start of a cluster until its load shows in the idle time of the machine.
const LOAD_SHOWS: Duration = Duration::from_secs(3);

/// The CPU time of the episodes so far.
#[derive(Clone, Debug, Default)]
pub struct Shares {
    /// The total of each deck's ended episodes.
    used: BTreeMap<&'static str, Usage>,
    /// The running episodes, by their seeds.
    pub(super) running: BTreeMap<u64, Hand>,
}

/// A running episode.
#[derive(Clone, Debug)]
pub(super) struct Hand {
    pub(super) deck: &'static str,
    /// Keys of its cards and of its workload.
    pub(super) keys: BTreeSet<String>,
    /// The cores that it is expected to use, for its planned time.
    pub(super) cores: f64,
    pub(super) time: Duration,
}

impl Shares {
    pub(super) fn add(&mut self, deck: &'static str, usage: Usage) {
        let used = self.used.entry(deck).or_default();
        used.time += usage.time;
        used.cpu_time += usage.cpu_time;
    }

    /// Returns the CPU seconds of a deck. A running episode counts with its expected cost.
    fn cpu_s(&self, row: Row) -> f64 {
        let ended = self
            .used
            .get(row.key())
            .map_or_default(|used| used.cpu_time);
        let running = self.running.values().filter(|hand| hand.deck == row.key());
        let expected_s: f64 = running
            .map(|hand| hand.cores * hand.time.as_secs_f64())
            .sum();
        ended.as_secs_f64() + expected_s
    }
}

impl Swarm {
    /// Returns the deck of the next episode. `None` for the survey, and if no deck applies.
    pub(super) fn next_row(&self) -> Option<Row> {
        if self.needs_survey() {
            return None;
        }

        let lanes = LANES.iter().filter(|lane| self.has_decks(lane));
        let lane = least(lanes, |lane| {
            let cpu_s: f64 = lane.rows().map(|row| self.shares.cpu_s(row)).sum();
            cpu_s / f64::from(self.share_of(lane))
        })?;

        // A night on a slow database has fewer episodes than decks, so each night begins with the decks that had the fewest.
        let mut rows = Vec::from_iter(lane.rows().filter(|row| self.applies(*row)));
        rows.sort_by_key(|row| self.clusters_of(*row));
        least(rows.into_iter(), |row| {
            let is_due = row.deck.advance > 0 && self.has_unplayed_card(row);
            let advance = row.deck.advance * u32::from(is_due);
            self.shares.cpu_s(row) / f64::from(row.deck.parts + advance)
        })
    }

    fn has_decks(&self, lane: &'static Lane) -> bool {
        lane.rows().any(|row| self.applies(row))
    }

    /// Returns the percent of the CPU time that a lane gets.
    fn share_of(&self, lane: &Lane) -> u32 {
        if self.is_replicated() {
            lane.share_in_cluster
        } else {
            lane.share_alone
        }
    }

    fn is_replicated(&self) -> bool {
        let mut for_clusters = LANES.iter().filter(|lane| lane.share_alone == 0);
        for_clusters.any(|lane| self.has_decks(lane))
    }

    /// Returns true if the clients of a deck run as fast as they can. The chance of a race grows faster than the rate, so a
    /// short load at full speed finds more. But that load would starve tasks, and cost other clusters their leaders.
    pub(super) fn runs_at_full_speed(&self, row: Row) -> bool {
        row.deck.cards.is_none() && !self.is_replicated()
    }

    /// Returns a lane's share of the time `left` for all episodes.
    pub(super) fn time_for(&self, lane: &Lane, left: Duration) -> Duration {
        left / 100 * self.share_of(lane)
    }

    /// Returns the cores that this swarm may count on.
    fn own_cores(&self) -> f64 {
        cores() as f64 * BUSY / (self.other_swarms + 1) as f64
    }

    /// Returns the cores for a heavy load. With less than a third of the machine, the load would fill no queue.
    pub(super) fn cores_for_heavy_load(&self, row: Row) -> f64 {
        let share = f64::from(self.share_of(row.lane)) / 100.0;
        self.own_cores() * share.max(1.0 / 3.0)
    }

    /// Returns the cores that an episode of a deck is likely to use.
    pub(super) fn cores_of(&self, row: Row) -> f64 {
        match self.shares.used.get(row.key()) {
            Some(used) => used.cpu_time.as_secs_f64() / used.time.as_secs_f64().max(1.0),
            None if self.runs_at_full_speed(row) => self.own_cores(),
            None if row.deck.load == Load::Heavy => self.cores_for_heavy_load(row),
            None => self.profile.usual_cores,
        }
    }

    /// Returns the number of episodes that usually run at the same time.
    pub fn at_once(&self) -> usize {
        if self.needs_survey() {
            return 1;
        }
        let by_cpu = (self.own_cores() / self.profile.usual_cores) as usize;
        self.jobs.unwrap_or(by_cpu.clamp(1, self.most_at_once()))
    }

    fn most_at_once(&self) -> usize {
        let most = self.profile.fitting_into_memory().min(PER_CORE * cores());
        (most / (self.other_swarms + 1)).max(1)
    }

    /// Returns true if another episode may begin beside `going` runs, the last of which began `since` ago.
    pub fn has_room(&self, going: usize, since: Duration, idle_cpus: f64) -> bool {
        if going == 0 {
            return true;
        }

        // A start takes much more CPU time than the rest of an episode.
        if self.needs_survey() || since < self.profile.start() / 2 {
            return false;
        }
        if let Some(jobs) = self.jobs {
            return going < jobs;
        }

        // The other runs are the replays and the experiments of a campaign.
        let hands = self.shares.running.values();
        let others = going.saturating_sub(hands.len()) as f64 * self.profile.usual_cores;
        let taken = others + hands.map(|hand| hand.cores).sum::<f64>();
        let needed = self.next_row().map_or_default(|row| self.cores_of(row));

        // Half of the next episode may exceed the limit. Otherwise a machine that carries few episodes would stay far below it.
        // The estimates are averages, so they cannot show that several episodes have their peaks at this moment.
        let fits = taken + needed / 2.0 <= self.own_cores() && needed / 2.0 <= idle_cpus;

        // An estimate can be too high, as while a cluster waits out a failed recovery.
        let reserve = cores() as f64 * (1.0 - BUSY);
        let has_lull = since >= LOAD_SHOWS && needed / 2.0 + reserve <= idle_cpus;
        going < self.most_at_once() && (fits || has_lull)
    }
}

/// Returns the first of the items with the least value.
fn least<T: Copy>(items: impl Iterator<Item = T>, value: impl Fn(T) -> f64) -> Option<T> {
    items.min_by(|left, right| value(*left).total_cmp(&value(*right)))
}

//! The load of an episode: its clients, and the shape of their transactions.

use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;
use workloads::mix;

use super::{Swarm, has_core, sizes};
use cluster::deployment::recipe::{Load, Theme, one};
use records::plan::Plan;

/// Fewest clients of a load that is cut down for its cost. A mix keeps twice as many.
const FEWEST_CLIENTS: usize = 8;

/// Longest episode with faults whose load may go near the database's peak, and the share of those that do.
const LONGEST_NEAR_PEAK: Duration = Duration::from_secs(15);
const NEAR_PEAK: f64 = 0.1;

impl Swarm {
    /// Fits the load of a recipe to what the database serves, and to what that costs.
    pub(super) fn fit_load(&self, load: Load, theme: Theme, plan: &Plan, rng: &mut StdRng) -> Load {
        if !self.measures() {
            return load;
        }
        let capacity = &self.profile.capacity;
        let share = self.profile.share_of_load(plan.stimulus.time);

        // Such a load takes the CPU time of several episodes, so only short ones get it.
        let may_be_heavy =
            plan.stimulus.time <= LONGEST_NEAR_PEAK && !self.is_first_attempt(theme, plan);
        if matches!(theme, Theme::Load | Theme::Tasks)
            || may_be_heavy && capacity.peak().is_some() && rng.random_bool(NEAR_PEAK)
        {
            return Load {
                rate: capacity.near_peak(load.rate),
                is_open: false,
                ..load
            };
        }

        let is_mix = plan.stimulus.workload == mix::NAME;
        let fewest = load
            .clients
            .min(FEWEST_CLIENTS * if is_mix { 2 } else { 1 });

        // A mix on a cluster costs so much CPU time that a higher rate would displace other episodes.
        let mut rate = capacity.well_below(load.rate * share);
        if is_mix && plan.stimulus.nodes > 1 {
            rate = rate.min(load.rate);
        }

        let drawn_size = self.draw_size(plan, rng).filter(|_| theme != Theme::Errors);
        Load {
            rate,
            clients: ((load.clients as f64 * share.sqrt()) as usize).max(fewest),
            value_size: drawn_size.unwrap_or(load.value_size),
            ..load
        }
    }

    /// Draws a larger size than recipes do. That needs a known limit, and a rate that the swarm may lower.
    fn draw_size(&self, plan: &Plan, rng: &mut StdRng) -> Option<usize> {
        // The deadlines of a healthy core were measured with small values.
        if has_core(plan) {
            return None;
        }

        let limit = self
            .features
            .max_value_size
            .filter(|_| !self.given.contains("rate"))?;
        sizes::draw(&plan.stimulus.workload, plan.stimulus.time, limit, rng)
    }

    /// Puts a load into the plan, apart from what the user gave.
    pub(super) fn put_load(&self, load: &Load, plan: &mut Plan) {
        let is_drawn = |flag: &str| !self.given.contains(flag);
        plan.stimulus.load.lasting_writes = plan.why_no_lasting_writes().is_none();

        if is_drawn("concurrency") {
            plan.stimulus.concurrency = load.clients;
        }
        if is_drawn("value-size") && self.features.pads_values {
            let limit = self.features.max_value_size.unwrap_or(sizes::SMALL);
            plan.stimulus.load.value_size = load.value_size.min(limit);
        }
        if is_drawn("rate") {
            plan.stimulus.rate =
                sizes::fit_rate(load.rate, plan.stimulus.load.value_size, plan.stimulus.time);
        }
        if is_drawn("keys") {
            plan.stimulus.keys = load.keys;
        }
        if is_drawn("open-loop") {
            plan.stimulus.load.open_loop = load.is_open && plan.stimulus.rate > 0.0;
        }
        if is_drawn("reads") {
            plan.stimulus.load.reads = load.reads;
        }
    }

    /// Draws the shape of transactions and watches, as far as the workload and the clients have them.
    pub(super) fn draw_shape(&self, plan: &mut Plan, rng: &mut StdRng) {
        let (can, load, workload) = (
            self.features,
            &mut plan.stimulus.load,
            plan.stimulus.workload.as_str(),
        );
        if ["watch", "mix"].contains(&workload) && can.keeps_watches {
            load.open_watches |= rng.random_bool(0.85);
        }
        if !["append", "wr", "phantom", "mix"].contains(&workload) {
            return;
        }
        // Inserts and updates take other ways through a database, and so do small and new tables.
        let writes = one([Some(2), Some(3), Some(8), None], rng);
        load.writes_per_key = load.writes_per_key.or(writes);
        load.txn_length = load.txn_length.or(one([Some(2), None, None, Some(8)], rng));
        if can.pauses {
            load.txn_pause_ms = load
                .txn_pause_ms
                .or(one([None, Some(2.0), Some(10.0)], rng));
        }

        // An operator's tasks know only the table of the system file.
        let has_tasks = plan.stimulus.nemesis.iter().any(|name| self.is_task(name));
        if can.has_tables && !has_tasks && workload != "phantom" {
            load.tables = load.tables.or(one([None, Some(3)], rng));
            load.keys_per_table = load
                .keys_per_table
                .or(one([None, None, Some(50), Some(500)], rng));
        }
    }
}

//! The load of an episode: its clients, and the shape of their transactions.

use rand::RngExt as _;
use rand::rngs::StdRng;

use super::Swarm;
use crate::cluster::recipe::{Load, one};
use crate::store::plan::Plan;

impl Swarm {
    /// Puts a load into the plan, apart from what the user gave.
    pub(super) fn put_load(&self, load: &Load, plan: &mut Plan) {
        let is_drawn = |flag: &str| !self.given.contains(flag);
        plan.stimulus.load.lasting_writes = plan.why_no_lasting_writes().is_none();

        if is_drawn("concurrency") {
            plan.stimulus.concurrency = load.clients;
        }
        if is_drawn("rate") {
            plan.stimulus.rate = load.rate;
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
        if is_drawn("value-size") && self.features.pads_values {
            plan.stimulus.load.value_size = load.value_size;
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
        if !["append", "wr", "mix"].contains(&workload) {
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
        if can.has_tables {
            load.tables = load.tables.or(one([None, Some(3)], rng));
            load.keys_per_table = load
                .keys_per_table
                .or(one([None, None, Some(50), Some(500)], rng));
        }
    }
}

//! The load of an episode: its workload, its clients, and the shape of their transactions.

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use workloads::mix;

use super::lanes::{Data, Load, Row};
use super::{Swarm, one, sizes};
use crate::faults::SEQUENCE;
use records::plan::{FaultSpec, Plan};

/// Workloads that are never picked. A correct database may fail them, the second at a weak isolation level.
const NO_WORKLOADS: [&str; 2] = ["unfenced-lock", workloads::bank::NAME];
/// Workloads whose transactions have several steps.
const OF_TRANSACTIONS: [&str; 3] = ["append", "wr", "phantom"];
/// Most clients of a database whose clients are processes. Servers often accept only a hundred connections.
const MOST_CLIENTS: usize = 40;

/// The choices for the clients of an episode. The user's flags come before them.
#[derive(Default)]
struct Clients {
    count: usize,
    rate: f64,
    keys: usize,
    is_open: bool,
    reads: Option<u8>,
    value_size: usize,
}

impl Swarm {
    pub(super) fn put_survey_load(&self, plan: &mut Plan) {
        let clients = Clients {
            count: (8 * usize::from(plan.layout().serving())).clamp(8, MOST_CLIENTS),
            rate: self.profile.capacity.light(),
            keys: 5,
            ..Clients::default()
        };
        self.put_clients(&clients, plan);
    }

    /// Picks the load of an episode whose cluster and cards are known.
    pub(super) fn pick_load(&self, row: Row, plan: &mut Plan, rng: &mut StdRng) {
        if let Some(workload) = self.pick_workload(row, plan, rng) {
            plan.stimulus.workload = workload;
        }

        let mut clients = self.pick_clients(row, plan, rng);
        match row.deck.data {
            Data::Any if self.is_past_extremes(row) && rng.random() => {
                clients.value_size = self.large_size(plan, rng).unwrap_or(sizes::SMALL);
            }
            Data::BeyondPage => clients.value_size = sizes::BEYOND_PAGE,
            Data::Any | Data::Small | Data::ManyKeys => {}
        }
        self.put_clients(&clients, plan);
        self.pick_shape(row, plan, rng);
    }

    /// Returns the workloads to pick from.
    pub fn drawn_workloads(&self) -> Vec<&str> {
        let known = self.workloads.iter().map(String::as_str);
        known
            .filter(|name| self.workloads.len() == 1 || !NO_WORKLOADS.contains(name))
            .collect()
    }

    /// Returns the workloads for clusters without faults. Transactions are the most likely to go wrong under load alone.
    pub(super) fn racing_workloads(&self) -> Vec<String> {
        let mut names = self.drawn_workloads();
        if names.contains(&OF_TRANSACTIONS[0]) {
            names.retain(|name| OF_TRANSACTIONS.contains(name));
        }
        names.into_iter().map(String::from).collect()
    }

    /// Returns the workloads whose checks can judge the writes of sequences.
    pub(super) fn workloads_for_sequences(&self, base: &Plan) -> Vec<&str> {
        let mut plan = base.clone();
        plan.stimulus
            .set_specs(vec![FaultSpec::plain(SEQUENCE.name)]);

        let mut names = self.drawn_workloads();
        names.retain(|name| {
            plan.stimulus.workload = (*name).into();
            crate::sequences::check(&plan).is_ok()
        });
        names
    }

    /// In a mix, each fault meets all verbs. But a race within one verb needs all clients on few keys, so the other workloads
    /// take turns in half of the episodes.
    fn pick_workload(&self, row: Row, plan: &Plan, rng: &mut StdRng) -> Option<String> {
        if row.deck.cards.is_none() {
            let names = self.racing_workloads().into_iter();
            return names.min_by_key(|name| self.times_played(row, name));
        }

        let (mut names, usual) = match row.deck.load {
            Load::Ordered => (self.workloads_for_sequences(plan), mix::NAME),
            // Its writes need no read first, so they also reach a leader that is cut off.
            Load::Crowd => (self.drawn_workloads(), "register"),
            Load::Light | Load::Writes | Load::Heavy => (self.drawn_workloads(), mix::NAME),
        };
        let takes_usual =
            row.deck.load == Load::Ordered || self.clusters_of(row) == 0 || rng.random();
        if takes_usual && names.contains(&usual) {
            return Some(usual.into());
        }

        names.shuffle(rng);
        let least_played = names.iter().min_by_key(|name| self.times_played(row, name));
        least_played.map(ToString::to_string)
    }

    fn pick_clients(&self, row: Row, plan: &Plan, rng: &mut StdRng) -> Clients {
        let capacity = &self.profile.capacity;
        let nodes = usize::from(plan.layout().serving());

        let mut light = Clients {
            count: (nodes * one([4, 8, 12], rng)).clamp(8, MOST_CLIENTS),
            rate: capacity.light(),
            // A stale read needs a hot key. A damaged value must wait for its reader, so it needs a cold key.
            keys: one([1, 2, 5, 20], rng),
            is_open: rng.random(),
            reads: one([None, None, Some(20), Some(75)], rng),
            value_size: one([0, 60], rng),
        };
        if plan.stimulus.workload == mix::NAME {
            // Each part needs clients at each node, and gets only a share of the rate for its keys.
            light.count = (10 * nodes).clamp(15, MOST_CLIENTS);
            light.keys = one([2, 4], rng);
        }

        match row.deck.load {
            Load::Light => light,
            Load::Ordered => Clients {
                is_open: false,
                ..light
            },
            Load::Writes => Clients {
                rate: capacity.brisk(),
                reads: Some(10),
                ..light
            },
            Load::Crowd => Clients {
                count: 4 * MOST_CLIENTS,
                rate: capacity.heavy(self.cores_for_heavy_load(row)),
                is_open: false,
                ..light
            },
            Load::Heavy => Clients {
                count: one([MOST_CLIENTS / 2, MOST_CLIENTS * 3 / 4], rng),
                rate: if self.runs_at_full_speed(row) {
                    capacity.highest()
                } else {
                    capacity.heavy(self.cores_for_heavy_load(row))
                },
                keys: one([2, 5, 10], rng),
                is_open: false,
                // A race with a task needs keys that change all the time.
                reads: row.deck.cards.and(Some(20)),
                ..light
            },
        }
    }

    /// A large size needs a known limit, and a rate that the swarm may lower.
    fn large_size(&self, plan: &Plan, rng: &mut StdRng) -> Option<usize> {
        let limit = self.features.max_value_size;
        let limit = limit.filter(|_| !self.given.contains("rate"))?;
        sizes::draw(&plan.stimulus.workload, plan.stimulus.time, limit, rng)
    }

    /// Puts the choices into the plan, apart from what the user gave.
    fn put_clients(&self, clients: &Clients, plan: &mut Plan) {
        plan.stimulus.load.lasting_writes = plan.why_no_lasting_writes().is_none();
        let stimulus = &mut plan.stimulus;

        if !self.given.contains("concurrency") {
            stimulus.concurrency = clients.count;
        }
        if !self.given.contains("value-size") && self.features.pads_values {
            let limit = self.features.max_value_size.unwrap_or(sizes::SMALL);
            stimulus.load.value_size = clients.value_size.min(limit);
        }
        if !self.given.contains("rate") {
            stimulus.rate = sizes::fit_rate(clients.rate, stimulus.load.value_size, stimulus.time);
        }
        if !self.given.contains("keys") {
            stimulus.keys = clients.keys;
        }
        if !self.given.contains("open-loop") {
            stimulus.load.open_loop = clients.is_open && stimulus.rate > 0.0;
        }
        if !self.given.contains("reads") {
            stimulus.load.reads = clients.reads;
        }
    }

    /// Picks the shape of transactions and watches, as far as the workload and the clients have them.
    fn pick_shape(&self, row: Row, plan: &mut Plan, rng: &mut StdRng) {
        let can = self.features;
        let workload = plan.stimulus.workload.as_str();
        let load = &mut plan.stimulus.load;

        if ["watch", mix::NAME].contains(&workload) && can.keeps_watches {
            load.open_watches |= workload == mix::NAME || rng.random();
        }
        if !OF_TRANSACTIONS.contains(&workload) && workload != mix::NAME {
            return;
        }

        // The first cluster of a workload takes the extremes, as with the values of `[vary]`.
        let is_first = self.times_played(row, workload) == 0;

        // Inserts and updates take other ways through a database, and so do small and new tables.
        if is_first || rng.random() {
            load.writes_per_key.get_or_insert(one([2, 3], rng));
        }
        if can.pauses && (is_first || rng.random()) {
            load.txn_pause_ms.get_or_insert(one([2.0, 5.0], rng));
        }
        if !is_first && rng.random() {
            load.txn_length.get_or_insert(one([2, 8], rng));
        }

        // An operator's tasks know only the table of the system file.
        let mut names = plan.stimulus.nemesis.iter();
        let has_tasks = names.any(|name| self.view.actions.contains_key(name));
        if can.has_tables && !has_tasks && workload != "phantom" && !is_first {
            load.tables = load.tables.or(one([None, Some(3)], rng));
            let keys_per_table = one([None, None, Some(50), Some(500)], rng);
            load.keys_per_table = load.keys_per_table.or(keys_per_table);
        }
    }
}

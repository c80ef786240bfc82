//! The swarm (`--nemesis swarm`): a search for failures that needs no hint.
//!
//! ```text
//! lanes ─► the deck that is furthest behind ─► a cluster, a load and a hand of cards ─► an episode ─► CPU time, positions
//! ```
//!
//! A bug needs several ingredients at once, so independent draws with small chances almost never meet. The swarm therefore
//! deals every card once before it repeats any, and adds each further ingredient on a coin flip.

mod avoidance;
mod calls;
mod capacity;
mod cards;
mod dealer;
mod episode;
mod lanes;
mod load;
mod old_data;
mod profile;
mod shares;
pub mod sizes;
mod varied;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;

use crate::faults::{Fault, View};
use cluster::deployment::suite::Template;
use cluster::deployment::white_box::WhiteBox;
use console::counts::counted;
use databases::{Features, Varied};
use lanes::Row;
use records::plan::{Cadence, FaultSpec, Plan};
use records::run::seen::{Earlier, Seen};
use records::series::dealt::{Dealt, DeckName};
use records::series::tried::Tried;
use shares::Hand;

pub use dealer::Positions;
pub use old_data::OldData;
pub use profile::{Profile, Usage};
pub use shares::Shares;

/// Value of `--nemesis` that stands for the swarm.
pub const NAME: &str = "swarm";

/// Choices of the swarm for a system on this machine. It does not change what the user chose.
#[derive(Clone, Debug, Default)]
pub struct Swarm {
    /// Names of the faults that can act.
    pub faults: Vec<String>,
    /// Names of the workloads that the clients speak.
    pub workloads: Vec<String>,
    /// The user's own commands.
    pub templates: Vec<Template>,
    /// Sizes of the cluster. A size that is there twice is picked twice as often.
    pub sizes: Vec<u16>,
    /// Services and actions of the largest cluster.
    pub view: View,
    /// Names of the programs of a node, if it has several.
    pub programs: Vec<String>,
    /// Insides of the database, if the harness knows them. They pick the flags of the nodes.
    pub white_box: Option<&'static dyn WhiteBox>,
    /// What may vary in the nodes beyond that.
    pub varied: Varied,
    /// What the clients can do beyond their verbs.
    pub features: Features,
    /// True if a command loads old data, in place of the clients.
    pub loads_in_bulk: bool,
    /// True if its episodes can save crash states.
    pub saves_states: bool,
    /// True if voters can become learners.
    pub demotes: bool,
    /// Length of an episode. `None` fits it to the profile.
    pub episode: Option<Duration>,
    /// Number of episodes at the same time. `None` fits it to the profile.
    pub jobs: Option<usize>,
    /// Number of other swarms that share the machine.
    pub other_swarms: usize,
    /// Names of the flags of a run that the user gave, without dashes.
    pub given: BTreeSet<String>,

    /// The cards of each deck, which [`Swarm::with_decks`] lists.
    pub decks: BTreeMap<&'static str, Vec<FaultSpec>>,
    /// The cards that the episodes so far have played.
    pub positions: Positions,
    /// The CPU time of the episodes so far.
    pub shares: Shares,
    /// The times and the capacity of the database, as those episodes have measured them.
    pub profile: Profile,
    /// The measured speed of loading old data, and the copy that later episodes can reuse.
    pub old_data: OldData,
    /// The state that earlier episodes pass to the next episode.
    pub earlier: Earlier,
}

/// Returns the seed of an episode. The first episode has the seed of the swarm. Swarms with similar seeds share no episode.
pub fn seed(of_swarm: u64, number: u32) -> u64 {
    of_swarm.wrapping_add(u64::from(number) << 24)
}

/// Picks one of these values.
fn one<T: Copy, const N: usize>(values: [T; N], rng: &mut StdRng) -> T {
    *values.choose(rng).unwrap_or(&values[0])
}

impl Swarm {
    fn has(&self, fault: &Fault) -> bool {
        !fault.is_hidden() && self.faults.iter().any(|name| name == fault.name)
    }

    fn view_of(&self, plan: &Plan) -> View {
        View {
            layout: plan.layout(),
            ..self.view.clone()
        }
    }

    /// Returns true if the next episode must measure the database. No other can be planned before its end.
    pub fn needs_survey(&self) -> bool {
        self.profile.is_empty()
    }

    /// Describes what the survey has measured.
    pub fn measurements(&self) -> String {
        let measured = self.profile.in_words();
        match self.jobs {
            Some(jobs) => format!(
                "measured {measured}: {} at a time",
                counted(jobs, "episode")
            ),
            None => format!("measured {measured}: episodes begin while they fit into the CPUs"),
        }
    }

    /// Returns the longest plan for an episode that must be over within `left`. `None` if that is too short for a verdict.
    pub fn fit(&self, left: Duration) -> Option<Duration> {
        let time = Duration::from_secs(left.checked_sub(self.profile.extra())?.as_secs());
        let least = self.episode.unwrap_or(Duration::MAX);
        (time >= self.profile.least().min(least)).then_some(time)
    }

    /// Returns the deck of the next episode. `None` for the survey.
    pub fn next_deck(&self) -> Option<DeckName> {
        self.next_row().map(Row::name)
    }

    /// Plans the episode of a seed. It depends on nothing else but the swarm and `base`, which has what the user chose, and
    /// the longest time.
    pub fn plan(&self, seed: u64, base: &Plan) -> Plan {
        // The run itself uses the plain seed.
        let rng = &mut StdRng::seed_from_u64(!seed.rotate_left(1));
        let mut plan = base.clone();
        plan.stimulus.seed = seed;
        plan.stimulus.crash_states = false;

        match self.next_row() {
            Some(row) => self.plan_episode(row, &mut plan, rng),
            None => self.plan_survey(&mut plan),
        }
        self.draw_commands(&mut plan, rng);

        // A crashed node shows what it has lost only when it serves clients again.
        plan.stimulus.restart_crashed = true;
        plan.stimulus.stop_on_evidence = plan.stimulus.stop_on_violation;
        plan.stimulus.cadence = Cadence::Deck;
        if self.given.contains("interval") && !self.needs_survey() {
            plan.stimulus.interval = base.stimulus.interval;
        }
        plan
    }

    /// Takes over the search of earlier nights, or of an interrupted night.
    pub fn continue_after(&mut self, tried: &Tried) {
        self.positions.0.clone_from(&tried.cards);

        let kinds = &mut self.earlier.kinds;
        kinds.crashes.clone_from(&tried.disk_steps);
        kinds.states.clone_from(&tried.crash_states);
        kinds.damage.clone_from(&tried.damage);
        kinds.requests.clone_from(&tried.requests);
        kinds.sequences.clone_from(&tried.sequences);
        for (name, holds) in &tried.functions {
            kinds.functions.entry(name.clone()).or_default().holds = *holds;
        }
    }

    /// Notes that an episode begins, so that the next episode gets other cards.
    pub fn begins(&mut self, deck: &DeckName, plan: &Plan) {
        let Some(row) = Row::all().find(|row| row.name() == *deck) else {
            return;
        };
        let stimulus = &plan.stimulus;
        let cards = stimulus.specs.iter().map(cards::name);
        let names = cards.chain([stimulus.workload.clone()]);

        let hand = Hand {
            deck: row.key(),
            keys: names.map(|name| dealer::key(row, &name)).collect(),
            cores: self.cores_of(row),
            time: stimulus.time,
        };
        self.shares.running.insert(stimulus.seed, hand);
        self.old_data.begins(plan);
    }

    /// Notes the end of an episode. Cards that it has not played to their end go back into their deck. Returns what it has
    /// played, and the advance of the deck's position. `None` for the survey.
    pub fn ended(
        &mut self,
        plan: &Plan,
        seen: Option<&Seen>,
        usage: Usage,
    ) -> Option<(Dealt, BTreeMap<String, u32>)> {
        self.old_data
            .ended(plan, seen.and_then(|seen| seen.old_data));

        let hand = self.shares.running.remove(&plan.stimulus.seed)?;
        let row = Row::all().find(|row| row.key() == hand.deck)?;
        self.shares.add(row.key(), usage);

        let deck = self.decks.get(row.key())?;
        let played = seen.map_or_default(|seen| dealer::played(row, deck, plan, &seen.cards));

        let workload = dealer::key(row, &plan.stimulus.workload);
        let mut advance = BTreeMap::from([(row.key().into(), 1), (workload, 1)]);
        for (card, plays) in &played {
            // A small deck goes round several times on one cluster.
            advance.insert(dealer::key(row, card), plays.finished);
        }

        // A card that needs more than a whole episode must not open every later hand.
        if let Some(first) = plan.stimulus.specs.first().filter(|_| seen.is_some()) {
            let key = dealer::key(row, &cards::name(first));
            advance.entry(key).or_insert(1);
        }
        self.positions.add(&advance);

        let cards = played.into_iter();
        let dealt = Dealt {
            name: row.name(),
            cpu_s: usage.cpu_time.as_secs_f64(),
            cards: BTreeMap::from_iter(cards.map(|(card, plays)| (card, plays.with_effect))),
        };
        Some((dealt, advance))
    }

    /// Learns the times and the costs of the database from an episode that ran to its end. `seen` is `None` if its cluster
    /// did not start. Returns true if the database does not work as a single node, which is then no longer picked.
    pub fn learn(&mut self, plan: &Plan, seen: Option<Seen>, usage: Usage) -> bool {
        let Some(seen) = seen else {
            let has_others = !self.profile.is_empty() && self.sizes.iter().any(|size| *size > 1);
            let is_too_small = plan.layout().size() == 1 && has_others;
            self.sizes.retain(|size| !is_too_small || *size > 1);
            return is_too_small;
        };

        self.profile.add(plan, &seen, usage);
        self.earlier.kinds.add(seen.kinds);
        false
    }
}

#[cfg(test)]
mod tests;

//! The swarm (`--nemesis swarm`): draws short runs from seeds. Each such episode has a few faults, a pace, a
//! cluster and a load of its own.
//!
//! All faults and features at once find less, because one hides the bugs of another (Groce et al., "Swarm
//! Testing", ISSTA 2012).

mod admission;
mod breadth;
mod calls;
mod capacity;
mod episode;
mod load;
mod old_data;
mod profile;
mod sequences;
mod shares;
pub mod sizes;
mod steering;
mod tasks;
mod theme;
mod varied;

use std::collections::BTreeSet;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use crate::faults::Parse as _;
use crate::faults::{self, Theme, View, Weights};
use cluster::deployment::recipe::Recipe;
use cluster::deployment::suite::Template;
use cluster::deployment::white_box::WhiteBox;
use console::counts::counted;
use databases::{Features, Varied};
use records::plan::fault_spec::Chosen;
use records::plan::{Cadence, FaultSpec, Plan, Stimulus};
use records::run::seen::{Earlier, Seen};

pub use breadth::Effects;
pub use profile::{Profile, Usage};
pub use sequences::Sequences;
pub use shares::Shares;
pub use theme::seed;

/// Value of `--nemesis` that stands for the swarm.
pub const NAME: &str = "swarm";

/// Mixed into the seed, so that the swarm and the run that it draws use different random numbers.
const SALT: u64 = 0x7377_6172_6d00;

/// Numbers of faults in an episode.
const COUNTS: [usize; 6] = [1, 2, 2, 3, 3, 4];

/// Share of the episodes with changes of members in which these make most nodes learners.
const FEW_VOTERS: f64 = 0.3;

/// Limits of the interval. With a shorter one, the next fault of the same kind comes before the cluster has
/// elected a leader, so clients see nothing. With a longer one, an episode could end before its first fault.
const SHORTEST: Duration = Duration::from_millis(200);
const LONGEST: Duration = Duration::from_secs(2);

/// Workloads that are never drawn. A correct database may fail them, the second at a weak isolation level.
const NO_WORKLOADS: [&str; 2] = ["unfenced-lock", workloads::bank::NAME];

/// Choices of the swarm for a system on this machine. It does not change what the user chose.
#[derive(Clone, Debug)]
pub struct Swarm {
    /// Names of the faults that can act.
    pub faults: Vec<String>,
    /// Names of the workloads that the clients speak.
    pub workloads: Vec<String>,
    /// The user's own commands.
    pub templates: Vec<Template>,
    /// Sizes of the cluster. One that is there twice is drawn twice as often.
    pub sizes: Vec<u16>,
    /// Services and actions of the database.
    pub view: View,
    /// Operator actions that no episode was planned for yet.
    pub untried_actions: Vec<String>,
    /// Names of the programs of a node, if it has several.
    pub programs: Vec<String>,
    /// Insides of the database, if the harness knows them. They add themes, and draw the flags of the nodes.
    pub white_box: Option<&'static dyn WhiteBox>,
    /// What may vary in the nodes beyond that.
    pub varied: Varied,
    /// What the clients can do beyond their verbs.
    pub features: Features,
    /// True if its episodes save crash states.
    pub saves_states: bool,
    /// True if voters can become learners.
    pub demotes: bool,
    /// Usual length of an episode. `None` fits it to the profile.
    pub episode: Option<Duration>,
    /// Number of episodes at the same time. `None` fits it to the profile.
    pub jobs: Option<usize>,
    /// Number of other swarms that share the machine.
    pub other_swarms: usize,
    /// What the episodes so far have measured.
    pub profile: Profile,
    /// What they leave for the next one.
    pub earlier: Earlier,
    /// The [combinations](records::series::tried::combinations) that they have tried.
    pub combinations: BTreeSet<String>,
    /// The effect that each kind of fault has had in them.
    pub effects: Effects,
    /// The time that each theme has had.
    pub shares: Shares,
    /// The episodes with sequences, beside the other episodes.
    pub sequences: Sequences,
    /// Names of the flags of a run that the user gave, without dashes.
    pub given: BTreeSet<String>,
}

impl Swarm {
    /// Returns true if the swarm must measure the times of the database. Those of a white box are known.
    pub fn measures(&self) -> bool {
        self.white_box.is_none()
    }

    /// Divides a time into episodes. Returns their number and the length of each. `None` if the swarm measures, because
    /// its episodes then follow each other until the time is over.
    pub fn split(&self, time: Duration) -> Option<(u32, Duration)> {
        let episode = self.episode.filter(|_| !self.measures())?;
        let in_turn = (time.div_duration_f64(episode).round() as u32).max(1);
        Some((in_turn * self.at_once() as u32, time / in_turn))
    }

    /// Returns true if the next episode must measure the database. No other can be planned before its end.
    pub fn needs_survey(&self) -> bool {
        self.measures() && self.profile.is_empty()
    }

    /// Returns the number of episodes that may go on at the same time.
    pub fn at_once(&self) -> usize {
        match self.needs_survey() {
            true => 1,
            false => self.jobs.unwrap_or_else(|| self.profile.at_once()),
        }
    }

    /// Describes what the survey has measured.
    pub fn measurements(&self) -> String {
        let measured = self.profile.in_words();
        match self.jobs {
            Some(jobs) => format!(
                "measured {measured}: {} at a time",
                counted(jobs, "episode")
            ),
            None if self.plays_sequences() => format!(
                "measured {measured}: sequences get about half of the CPU time, and other episodes begin while CPUs are idle"
            ),
            None => format!("measured {measured}: episodes begin while CPUs are idle"),
        }
    }

    /// Returns the longest plan for an episode that must be over within `left`. `None` if that is too short for a verdict.
    pub fn fit(&self, left: Duration) -> Option<Duration> {
        let time = Duration::from_secs(left.checked_sub(self.profile.extra())?.as_secs());
        (time
            >= self
                .profile
                .least()
                .min(self.episode.unwrap_or(Duration::MAX)))
        .then_some(time)
    }

    /// Learns from an episode. `seen` is `None` if its cluster did not start. Returns true if that is because the database
    /// does not work as a single node, which is then no longer drawn.
    pub fn learn(&mut self, plan: &Plan, seen: Option<Seen>, usage: Usage) -> bool {
        let Some(mut seen) = seen else {
            let has_others = !self.profile.is_empty() && self.sizes.iter().any(|size| *size > 1);
            let is_too_small = plan.layout().size() == 1 && has_others;
            self.sizes.retain(|size| !is_too_small || *size > 1);
            return is_too_small;
        };
        if self.measures() {
            self.profile.add(plan, &seen, usage);
        }
        if plan.stimulus.plays_sequences() && !usage.time.is_zero() {
            self.sequences.has_used(usage);
        }

        // On little data a task ends at once. Its many effects must not cost it its turn on much data.
        if !old_data::has_many_keys(plan) {
            seen.kinds.tasks.values_mut().for_each(|count| *count = 1);
        }
        self.earlier.kinds.add(seen.kinds);
        false
    }

    /// Names the faults and scenarios without an effect so far: those that were injected, and those that were not.
    pub fn without_effect(&self) -> (Vec<String>, Vec<String>) {
        let seen = &self.earlier.kinds.faults;
        let scripted = if self.measures() {
            &faults::LINK_SCENARIO
        } else {
            &faults::SCENARIO
        };
        let scenarios = [scripted, &faults::HEALTHY_CORE]
            .into_iter()
            .filter(|fault| self.has(fault))
            .flat_map(|fault| {
                fault
                    .scenarios
                    .iter()
                    .filter(|name| faults::scenario_fits(name, self.profile.lacks_roles))
                    .map(move |name| format!("{}:{name}", fault.name))
            });
        let plain = self.faults.iter().filter(|name| {
            let fault = faults::record(name);
            fault.scenarios.is_empty() || fault.directs_clients
        });
        let idle = plain
            .cloned()
            .chain(scenarios)
            .filter(|name| self.has(&faults::MEMBERSHIP) || !name.ends_with(faults::NEW_MEMBERS))
            .filter(|name| seen.get(name) != Some(&true));
        idle.partition(|name| seen.contains_key(name))
    }

    /// Draws the episode of a seed. It depends on nothing else but the swarm and `base`, which has
    /// what the user chose, and what is never drawn.
    pub fn plan(&self, seed: u64, base: &Plan) -> Plan {
        let recipe = self.recipe(seed, base);
        let draw = |copied| {
            let mut rng = StdRng::seed_from_u64(seed ^ SALT);
            self.untried_first(|| self.draw_plan(seed, recipe, copied, base, &mut rng))
        };

        // Only an episode that gets a copy's files gives up its own settings, or most would have the same ones.
        let offered = recipe
            .filter(|recipe| recipe.theme != Theme::Sequences)
            .and_then(|recipe| self.profile.old_data.offered_copy(seed, recipe.theme));
        if let Some(copied) = offered {
            let plan = draw(Some(copied));
            if plan.stimulus.load.preload == copied.load.preload {
                return plan;
            }
        }
        draw(None)
    }

    fn draw_plan(
        &self,
        seed: u64,
        recipe: Option<Recipe>,
        copied: Option<&Stimulus>,
        base: &Plan,
        rng: &mut StdRng,
    ) -> Plan {
        let mut plan = base.clone();
        plan.stimulus.seed = seed;
        if let Some((_, each)) = self.split(base.stimulus.time) {
            plan.stimulus.time = each;
        }

        let load = match recipe {
            Some(recipe) => self.draw(recipe, copied, &mut plan, rng),
            None => self.survey(&mut plan),
        };
        self.put_load(&load, &mut plan);
        self.draw_shape(&mut plan, rng);
        self.draw_commands(&mut plan, rng);
        let theme = recipe.map(|recipe| recipe.theme);
        if !plan.stimulus.plays_sequences() {
            self.draw_old_data(theme, base.stimulus.time, &mut plan);
        }

        plan.stimulus.crash_states = false;
        if self.is_turn_of_crash_states(theme, &plan)
            && crate::crash_states::obstacle(&plan).is_none()
        {
            crate::crash_states::add_to(&mut plan, &self.features);
        }

        // A crashed node shows what it has lost only when it serves clients again.
        plan.stimulus.restart_crashed = true;
        plan.stimulus.stop_on_evidence = plan.stimulus.stop_on_violation;
        let is_given = |flag: &str| self.given.contains(flag);
        if !is_given("cadence") {
            plan.stimulus.cadence = Cadence::Aimed;
        }
        if is_given("interval") && !self.needs_survey() {
            plan.stimulus.interval = base.stimulus.interval;
        }
        plan
    }

    /// Returns the workloads to draw from.
    pub fn drawn_workloads(&self) -> Vec<&str> {
        let known = self.workloads.iter().map(String::as_str);
        known
            .filter(|name| self.workloads.len() == 1 || !NO_WORKLOADS.contains(name))
            .collect()
    }

    /// Draws a few different faults that can act in this cluster.
    fn faults(&self, theme: Theme, view: &View, rng: &mut StdRng) -> Vec<FaultSpec> {
        let acts = |name: &&str| FaultSpec::plain(name).can_aim(view);
        let mut left: Vec<&str> = self
            .faults
            .iter()
            .map(String::as_str)
            .filter(acts)
            .collect();
        let count = COUNTS.choose(rng).copied().unwrap_or(1);
        let of_theme = |name: &&str| weights(name).in_theme(theme);
        let count = match left.iter().any(|name| of_theme(name) > 0) {
            true => count.max(2),
            false => count,
        };
        let mut drawn = Vec::new();
        while drawn.len() < count && !left.is_empty() {
            let upset = |name: &&str| weights(name).first;
            let any = |name: &&str| weights(name).later;
            // On some systems no fault can act that may come first.
            let chosen = match drawn.len() {
                0 if left.iter().any(|name| upset(name) > 0) => left.choose_weighted(rng, upset),
                1 if left.iter().any(|name| of_theme(name) > 0) => {
                    left.choose_weighted(rng, of_theme)
                }
                _ => left.choose_weighted(rng, any),
            };
            let Ok(name) = chosen.copied() else { break };
            if weights(name).is_solitary {
                return vec![FaultSpec::plain(name)];
            }
            left.retain(|other| *other != name);
            drawn.push(FaultSpec::plain(name));
        }
        // Most members are learners only where no fault can take the last copies of the data.
        let harms_disks = |spec: &FaultSpec| weights(&spec.fault).in_theme(Theme::Disks) > 0;
        if !drawn.iter().any(harms_disks) && rng.random_bool(FEW_VOTERS) && self.demotes {
            for spec in &mut drawn {
                let fault = spec.row();
                let risky = |word| (fault.settings[0].name.into(), Chosen::word(word));
                spec.settings.extend(fault.swarm.risky.map(risky));
            }
        }
        drawn
    }
}

/// Returns true if an episode has the fault `healthy-core`.
fn has_core(plan: &Plan) -> bool {
    let mut names = plan.stimulus.nemesis.iter();
    names.any(|name| faults::record(name).comes_last)
}

fn weights(name: &str) -> Weights {
    faults::record(name).swarm
}

fn weight(table: &[(&str, u32)], name: &str) -> Option<u32> {
    let row = table.iter().find(|(known, _)| *known == name);
    row.map(|(_, weight)| *weight)
}

/// Returns the interval at which `count` kinds of fault together begin `pace` times a second.
fn interval(pace: f64, count: usize) -> Duration {
    let lanes = count.clamp(1, super::FAST_LANES) as f64;
    // In each lane a pause and a fault follow each other, and each lasts 0.9 intervals on average.
    let mean = super::SPREAD.start + super::SPREAD.end;
    let ms = (lanes / pace / mean * 1e3).round();
    Duration::from_millis(ms as u64).clamp(SHORTEST, LONGEST)
}

#[cfg(test)]
mod tests;

//! Divides the time of a swarm among its themes. The theme that is furthest behind its share comes next.
//!
//! Shares count time and not episodes, because an episode of scenarios lasts as long as three others.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::Swarm;
use super::episode::main_fault;
use super::theme::usual;
use crate::faults::{DISK_ERROR, MEMBERSHIP, REQUEST_POINT};
use cluster::deployment::recipe::{Recipe, Theme};
use records::plan::Plan;

/// Each theme with its weight for a cluster, and for a single server.
///
/// Most databases leave no evidence, so it takes a certain order of faults until clients see anything. That is why
/// scenarios find the most. A single server has no such order: it fails by its disk, or by a race.
const SHARES: [(Theme, u32, u32); 18] = [
    (Theme::Scenarios, 36, 0),
    (Theme::CatchUps, 0, 0),
    (Theme::Disks, 26, 14),
    (Theme::Breadth, 8, 8),
    (Theme::Members, 12, 0),
    (Theme::Cores, 10, 0),
    (Theme::InterruptedTasks, 8, 10),
    (Theme::Tasks, 6, 22),
    (Theme::Failpoints, 7, 7),
    (Theme::CrashPoints, 6, 10),
    (Theme::Errors, 6, 14),
    (Theme::Handovers, 5, 0),
    (Theme::Schedule, 4, 0),
    (Theme::Load, 2, 10),
    (Theme::All, 2, 3),
    (Theme::Clocks, 2, 0),
    (Theme::Messages, 2, 0),
    (Theme::Requests, 70, 70),
];

/// The weights that differ beside sequences, which cut links, end nodes and change members in a certain order, but never
/// damage, fill or fail a disk, and test no crash states. A node writes a received snapshot only in a catch-up, so those crash
/// states need episodes of their own.
const BESIDE_SEQUENCES: [(Theme, u32); 6] = [
    (Theme::Disks, 80),
    (Theme::CatchUps, 36),
    (Theme::Errors, 20),
    (Theme::Scenarios, 18),
    (Theme::Members, 3),
    (Theme::Breadth, 5),
];

/// Factor for the share of [`Theme::Breadth`] while kinds of fault are untried.
const URGENCY: u32 = 10;

/// Number of faults without any request after which requests get no more time.
const BLIND_WAITS: u32 = 8;

/// Mixed into the seed, so that this choice is independent of the others.
const SALT: u64 = 0x0074_6865_6d65;

/// The time that the episodes so far have had.
#[derive(Clone, Debug, Default)]
pub struct Shares {
    /// Seconds that each theme has had, divided by its weight at that time.
    themes: BTreeMap<Theme, f64>,
    /// Planned time of the episodes under load that have tested crash states, and of those that have not.
    with_states: Duration,
    without_states: Duration,
}

impl Swarm {
    /// Returns the recipe for the episode of a seed. `None` for the survey.
    pub fn recipe(&self, seed: u64, base: &Plan) -> Option<Recipe> {
        if self.needs_survey() {
            return None;
        }

        if self.are_sequences_due() {
            return Some(usual(Theme::Sequences));
        }
        if self.measures() && !self.untried_basics().is_empty() {
            return Some(usual(Theme::Breadth));
        }
        if !self.next_actions().is_empty() {
            return Some(usual(Theme::Actions));
        }
        if let Some(theme) = self.untried_early_theme() {
            return Some(usual(theme));
        }
        Some(self.furthest_behind(seed, base))
    }

    /// Returns a theme whose first episode a short swarm must not leave to chance. Most databases handle errors worse than
    /// crashes, and a crash during a catch-up worse than other crashes.
    fn untried_early_theme(&self) -> Option<Theme> {
        let is_untried = |theme: &Theme| !self.shares.themes.contains_key(theme);

        [Theme::Errors, Theme::CatchUps]
            .into_iter()
            .filter(is_untried)
            .find(|theme| self.measures() && self.can_act(*theme))
    }

    /// Returns the recipes that can act, each with its share of the time.
    fn recipes(&self, plan: &Plan) -> Vec<(Recipe, u32)> {
        let mut recipes = match self.white_box {
            Some(white_box) => self.with_untried_kinds(white_box.recipes()),
            None => self.usual_recipes(plan),
        };
        recipes.retain(|(recipe, weight)| *weight > 0 && self.can_act(recipe.theme));
        recipes
    }

    /// Gives the share of [`Theme::All`] to the untried kinds of fault, while there are any.
    fn with_untried_kinds(&self, mut recipes: Vec<(Recipe, u32)>) -> Vec<(Recipe, u32)> {
        for (recipe, _) in &mut recipes {
            if recipe.theme == Theme::All && self.has_untried_kinds() {
                recipe.theme = Theme::Breadth;
                recipe.alone = 0.0;
                recipe.scheduled = 0.0;
            }
        }
        recipes
    }

    fn usual_recipes(&self, plan: &Plan) -> Vec<(Recipe, u32)> {
        // Only transactions are likely to go wrong under load alone.
        let is_of_transactions = |name: &String| ["append", "wr"].contains(&name.as_str());
        let has_transactions = plan.has_clients() && self.workloads.iter().any(is_of_transactions);
        let has_untried_kinds = self.has_untried_kinds();

        let weighted = |(theme, in_cluster, alone)| {
            let beside_sequences = BESIDE_SEQUENCES.iter().find(|(other, _)| *other == theme);
            let share = match beside_sequences {
                Some((_, share)) if self.plays_sequences() => *share,
                _ if self.is_cluster() => in_cluster,
                _ => alone,
            };
            let weight = match theme {
                Theme::Load if !has_transactions => 1,
                // A slow database would spend a whole short night on this.
                Theme::Breadth if has_untried_kinds && !plan.limits().is_slow() => URGENCY * share,
                // These repeat the favourites among the same kinds.
                Theme::All | Theme::Clocks | Theme::Messages if has_untried_kinds => 0,
                _ => share,
            };
            (usual(theme), weight)
        };
        SHARES.map(weighted).into()
    }

    fn furthest_behind(&self, seed: u64, base: &Plan) -> Recipe {
        let mut rng = StdRng::seed_from_u64(seed ^ SALT);

        // A night on a slow database has fewer episodes than themes. This jitter of about two episodes lets each
        // night begin with other themes, in proportion to their shares.
        let jitter_s = (8 * self.profile.least() + 2 * self.profile.extra()).as_secs_f64();

        let due = self.recipes(base).into_iter().map(|(recipe, weight)| {
            let had = self
                .shares
                .themes
                .get(&recipe.theme)
                .copied()
                .unwrap_or(0.0);
            (
                recipe,
                had + rng.random_range(0.0..jitter_s) / f64::from(weight),
            )
        });
        due.min_by(|left, right| left.1.total_cmp(&right.1))
            .map_or(usual(Theme::All), |(recipe, _)| recipe)
    }

    /// Returns true if an episode may test crash states.
    ///
    /// They test the disk of one node, and take up to half of their episode's time. A single server fails mostly by its
    /// disk, so all its episodes test them. On a replicated database, half of the episodes under load do.
    pub(super) fn is_turn_of_crash_states(&self, theme: Option<Theme>, plan: &Plan) -> bool {
        let is_behind = self.shares.with_states <= self.shares.without_states;
        let is_due = is_behind || matches!(theme, Some(Theme::Errors | Theme::CatchUps));

        self.saves_states && !plan.stimulus.plays_sequences() && (is_due || !self.plays_sequences())
    }

    /// Counts the planned time of an episode towards its theme, this many times.
    pub(super) fn charge(&mut self, theme: Theme, plan: &Plan, times: u32) {
        if plan.stimulus.crash_states {
            self.shares.with_states += plan.stimulus.time;
        } else if theme != Theme::Sequences {
            self.shares.without_states += plan.stimulus.time;
        }

        let time = times * (plan.stimulus.time + self.profile.extra());
        let mut recipes = self.recipes(plan).into_iter();
        let weight = recipes
            .find(|(recipe, _)| recipe.theme == theme)
            .map_or(1, |(_, weight)| weight);

        *self.shares.themes.entry(theme).or_default() += time.as_secs_f64() / f64::from(weight);
    }

    fn can_act(&self, theme: Theme) -> bool {
        let has_main_fault = main_fault(theme).is_none_or(|fault| self.has(fault));

        match theme {
            Theme::Members => self.is_cluster() && self.has(&MEMBERSHIP),
            Theme::Messages | Theme::Cores => self.is_cluster() && has_main_fault,
            Theme::CatchUps => self.plays_sequences() && self.saves_states && has_main_fault,
            Theme::Breadth | Theme::Disks => self.kinds_of(theme).next().is_some(),
            Theme::Tasks | Theme::InterruptedTasks => {
                self.faults.iter().any(|name| self.is_task(name))
            }
            Theme::Errors => has_main_fault && self.has(&DISK_ERROR),
            Theme::Requests => self.fails_requests(),
            Theme::Load => self.faults.len() != 1 || !self.fails_requests(),
            _ => has_main_fault,
        }
    }

    fn is_cluster(&self) -> bool {
        self.view.layout.has_several() || self.sizes.iter().any(|size| *size > 2)
    }

    /// Returns true unless requests cannot fail, or the proxy has been tried and has seen none, as with TLS.
    fn fails_requests(&self) -> bool {
        let kinds = &self.earlier.kinds;
        self.has(&REQUEST_POINT) && (!kinds.requests.is_empty() || kinds.blind_waits < BLIND_WAITS)
    }
}

/// Returns true if a theme exists for this fault alone.
pub(super) fn has_own_theme(name: &str) -> bool {
    let mut main_faults = SHARES.iter().filter_map(|row| main_fault(row.0));
    main_faults.any(|fault| fault.name == name && !fault.is_hidden())
}

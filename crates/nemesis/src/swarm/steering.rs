//! Steers the draws towards untried combinations, and away from the needs of a known bug.

use std::collections::{BTreeMap, BTreeSet};

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::Swarm;
use crate::faults::{self, Theme};
use records::faults::Power;
use records::plan::{CrashModel, Plan};
use records::result::failure::Needs;
use records::result::verdict::FaultFigures;
use records::run::observation::Harm;
use records::run::seen::Kinds;
use records::series::tried::{self, Tried};

/// Number of draws in which an episode looks for an untried combination. With many more, the weights would count for nothing.
const DRAWS: usize = 4;

/// Most operator actions that one episode tries for the first time.
const ACTIONS_AT_ONCE: usize = 4;

/// Share of the episodes that avoid no bug. Other bugs may have the same needs.
const UNRESTRICTED: f64 = 0.25;

impl Swarm {
    /// Takes over the search of earlier nights, or of an interrupted one.
    pub fn continue_after(&mut self, tried: &Tried) {
        self.combinations.clone_from(&tried.combinations);
        self.effects.scores.clone_from(&tried.faults);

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

    /// Notes the combinations of an episode. Returns its record for the journal.
    pub fn note_tried(&mut self, plan: &Plan, seen: &Kinds) -> Tried {
        let untried = self.untried(plan);

        // The episodes of a white box follow from the seed alone, in whatever order they end.
        if self.measures() {
            self.combinations.extend(untried.iter().cloned());
        }
        Tried::new(untried, seen)
    }

    /// Returns the operator actions that the next episode must try. Their author wrote them to be tested, and as
    /// a few among dozens of faults, a short night would often draw none.
    pub(super) fn next_actions(&self) -> &[String] {
        let is_due = self.measures() && !self.needs_survey();
        let count = if is_due { ACTIONS_AT_ONCE } else { 0 };

        &self.untried_actions[..count.min(self.untried_actions.len())]
    }

    /// Notes that an episode begins, so that the next one tries something else. `risked` has the needs of the known
    /// bugs that it does not avoid.
    pub fn begins(&mut self, theme: Theme, plan: &Plan, risked: &[&Needs]) {
        if theme == Theme::Actions {
            self.untried_actions
                .retain(|name| !plan.stimulus.nemesis.contains(name));
        }

        // What most episodes avoid falls behind. It must not catch up in the others.
        let meets = |needs: &&Needs| {
            let mut names = plan.stimulus.nemesis.iter();
            names.any(|name| self.is_needed(name, &needs.faults, plan))
        };
        let times = if risked.iter().any(meets) {
            UNRESTRICTED.recip() as u32
        } else {
            1
        };

        let is_attempt = self.goes_by_effect(theme);
        self.charge(theme, plan, times);
        self.sequences.begins(theme, plan);
        self.effects.begins(plan, is_attempt, times);

        let cores = self.profile.capacity.cores_for(plan.stimulus.rate);
        self.profile.admission.begins(plan.stimulus.seed, cores);
        self.profile.old_data.begins(plan);
    }

    /// Notes the end of an episode, and what its faults did. Returns their scores for the journal.
    pub fn ended(
        &mut self,
        theme: Theme,
        plan: &Plan,
        figures: &[FaultFigures],
    ) -> BTreeMap<String, u32> {
        self.profile.admission.ended(plan.stimulus.seed);
        self.sequences.ended(plan);

        // The episodes of a white box do not depend on the order of their ends.
        if !self.measures() {
            return BTreeMap::new();
        }
        let is_attempt = self.goes_by_effect(theme);
        self.effects.ended(plan, is_attempt, figures)
    }

    fn untried(&self, plan: &Plan) -> BTreeSet<String> {
        let varied = || self.varied.flags.iter().chain(&self.varied.settings);
        let all = tried::combinations(plan, |name| varied().any(|(drawn, _)| drawn == name));
        &all - &self.combinations
    }

    /// Returns the first of a few draws that has an untried combination, or else the last one.
    pub(super) fn untried_first(&self, mut draw: impl FnMut() -> Plan) -> Plan {
        let mut draws = (1..DRAWS).map(|_| draw());
        draws
            .find(|plan| !self.untried(plan).is_empty())
            .unwrap_or_else(draw)
    }

    /// Takes one need of a bug out of the choices for the episode of `seed`. Returns false if that episode may still meet it.
    pub fn avoid(&mut self, needs: &Needs, seed: u64, base: &mut Plan) -> bool {
        if self.needs_survey() || StdRng::seed_from_u64(!seed).random_bool(UNRESTRICTED) {
            return false;
        }

        // Sequences can do without crashes and power losses, but not without their other steps or their three nodes.
        if self.are_sequences_due() {
            let is_of_crashes = |name: &String| {
                let fault = faults::record(name);
                fault.ends_nodes && !fault.directs_clients
            };
            return !needs.faults.is_empty()
                && needs.faults.iter().all(is_of_crashes)
                && self.avoid_faults(&needs.faults, base);
        }

        let avoids_size = needs.nodes.is_some_and(|needed| {
            retain_some(&mut self.sizes, |size| usize::from(*size) != needed)
        });
        avoids_size || !needs.faults.is_empty() && self.avoid_faults(&needs.faults, base)
    }

    fn may_keep_power(&self, plan: &Plan) -> bool {
        !self.given.contains("crash-model") || plan.crash_model() == CrashModel::Process
    }

    /// Returns true if a fault is one of the needed ones, or does a needed harm.
    fn is_needed(&self, name: &str, needed: &BTreeSet<String>, plan: &Plan) -> bool {
        let needs = |harm: Harm| needed.contains(&harm.to_string());
        let fault = faults::record(name);
        let takes_power = fault.power == Power::Lost
            || fault.power == Power::AsKill && !self.may_keep_power(plan);

        needed.contains(name)
            || needs(Harm::PowerLoss) && takes_power
            || needs(Harm::Kill) && fault.ends_nodes
    }

    fn avoid_faults(&mut self, needed: &BTreeSet<String>, base: &mut Plan) -> bool {
        let mut kept = std::mem::take(&mut self.faults);
        let is_avoided = retain_some(&mut kept, |name| {
            faults::record(name).directs_clients || !self.is_needed(name, needed, base)
        });
        self.faults = kept;
        self.untried_actions
            .retain(|name| self.faults.contains(name));

        // Kills and scenarios find many bugs without a power loss.
        let needs_power_loss = needed.contains(&Harm::PowerLoss.to_string());
        if is_avoided && needs_power_loss && self.may_keep_power(base) {
            base.stimulus.milder.kills_keep_power = true;
        }
        is_avoided
    }
}

/// Keeps the wanted choices. Keeps all, and returns false, if none is wanted.
fn retain_some<T>(choices: &mut Vec<T>, is_wanted: impl Fn(&T) -> bool) -> bool {
    let has_any = choices.iter().any(&is_wanted);
    choices.retain(|choice| !has_any || is_wanted(choice));
    has_any
}

//! Steers the draws towards untried combinations, and away from the needs of a known bug.

use std::collections::BTreeSet;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::Swarm;
use crate::failures::Needs;
use crate::nemesis::faults::{self, Power};
use crate::store::observation::Harm;
use crate::store::plan::{CrashModel, Plan};
use crate::store::seen::Kinds;
use crate::store::tried::{self, Tried};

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

        let kinds = &mut self.earlier.kinds;
        kinds.crashes.clone_from(&tried.disk_steps);
        kinds.requests.clone_from(&tried.requests);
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

    /// Notes that the next episode was planned, so that the one after it tries other actions.
    pub fn note_planned(&mut self) {
        self.untried_actions.drain(..self.next_actions().len());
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

        let avoids_size = needs.nodes.is_some_and(|needed| {
            retain_some(&mut self.sizes, |size| usize::from(*size) != needed)
        });
        avoids_size || !needs.faults.is_empty() && self.avoid_faults(&needs.faults, base)
    }

    fn avoid_faults(&mut self, needed: &BTreeSet<String>, base: &mut Plan) -> bool {
        let needs = |harm: Harm| needed.contains(&harm.to_string());
        let needs_power_loss = needs(Harm::PowerLoss);
        let may_keep_power =
            !self.given.contains("crash-model") || base.crash_model() == CrashModel::Process;

        let is_harmless = |name: &String| {
            let fault = faults::record(name);
            let takes_power =
                fault.power == Power::Lost || fault.power == Power::AsKill && !may_keep_power;

            !(needed.contains(name)
                || needs_power_loss && takes_power
                || needs(Harm::Kill) && fault.ends_nodes)
        };
        let is_avoided = retain_some(&mut self.faults, is_harmless);
        self.untried_actions
            .retain(|name| self.faults.contains(name));

        // Kills and scenarios find many bugs without a power loss.
        if is_avoided && needs_power_loss && may_keep_power {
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

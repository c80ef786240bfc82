//! Steers most episodes away from the needs of a known bug, which would otherwise end them early and hide other bugs.

use std::collections::BTreeSet;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::Swarm;
use super::lanes::{Load, Nodes};
use crate::faults;
use records::faults::Power;
use records::plan::{CrashModel, Plan};
use records::result::failure::Needs;
use records::run::observation::Harm;

/// Share of the episodes that avoid no bug. Other bugs may have the same needs.
const UNRESTRICTED: f64 = 0.25;

impl Swarm {
    /// Takes one need of a bug out of the choices for the episode of `seed`. Returns false if that episode may still meet it.
    pub fn avoid(&mut self, needs: &Needs, seed: u64, base: &mut Plan) -> bool {
        if self.needs_survey() || StdRng::seed_from_u64(!seed).random_bool(UNRESTRICTED) {
            return false;
        }

        // Sequences can do without crashes and power losses, but not without their other steps or their three nodes.
        if self
            .next_row()
            .is_some_and(|row| row.deck.load == Load::Ordered)
        {
            let is_of_crashes = |name: &String| {
                let fault = faults::record(name);
                fault.ends_nodes && !fault.directs_clients
            };
            return !needs.faults.is_empty()
                && needs.faults.iter().all(is_of_crashes)
                && self.avoid_faults(&needs.faults, base);
        }

        // A single node could play none of the cards of such a deck.
        let needs_several = self
            .next_row()
            .is_some_and(|row| row.deck.nodes == Nodes::Several);
        let least = if needs_several { 3 } else { 1 };
        let avoids_size = needs.nodes.is_some_and(|needed| {
            retain_some(&mut self.sizes, |size| {
                usize::from(*size) != needed && *size >= least
            })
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

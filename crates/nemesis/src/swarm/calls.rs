//! The user's own commands in an episode: a template, some of its drivers, and one last command.

use std::collections::BTreeSet;

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;

use super::Swarm;
use super::theme::Turn;
use crate::faults;
use cluster::deployment::suite::Template;
use records::faults::Capability;
use records::plan::Plan;
use records::run::calls::Prefix;

/// Numbers of parallel drivers.
const AT_ONCE: [u8; 6] = [1, 2, 3, 4, 4, 8];
/// The same if only requests fail. One fails at a time, so more drivers would mostly add cost.
const BESIDE_REQUESTS: [u8; 4] = [1, 2, 2, 3];
/// Chances of a driver to be left out of an episode.
const LEFT_OUT: [f64; 3] = [0.0, 0.5, 0.5];

impl Swarm {
    /// Draws the commands into the plan, apart from what the user chose.
    pub(super) fn draw_commands(&self, plan: &mut Plan, rng: &mut StdRng) -> Option<()> {
        let is_given = self.given.contains("drivers")
            || (self.given.contains("concurrency") && !plan.has_clients());
        let with_all_skips = &plan.commands()?;
        let template = Template::choose(&self.templates, with_all_skips, rng)?;

        let needs = |name: &String| faults::record(name).needs;
        let at_once: &[u8] = match &plan.stimulus.nemesis[..] {
            [only] if needs(only) == Capability::Requests => &BESIDE_REQUESTS,
            _ => &AT_ONCE,
        };

        let load = plan.stimulus.commands.as_mut()?;
        load.template = Some(template.name.clone());
        if !is_given {
            load.at_once = *at_once.choose(rng)?;
        }

        // A check may read the files of any command, and would blame the database for one that is left out.
        if !plan.contract.checks.is_empty() {
            return Some(());
        }

        let [drivers, last] = [Prefix::drives, Prefix::is_last].map(|is_of_kind| {
            let commands = template
                .allowed(with_all_skips)
                .filter(|command| is_of_kind(command.prefix));
            Vec::from_iter(BTreeSet::from_iter(
                commands.map(|command| command.name.clone()),
            ))
        });

        let chance = *LEFT_OUT.choose(rng)?;
        let kept = drivers.choose(rng);
        let left_out = drivers
            .iter()
            .filter(|name| Some(*name) != kept && rng.random_bool(chance));
        load.skipped.extend(left_out.cloned());

        // A last command may destroy what another one would check. They take turns, so that a short swarm runs each.
        let kept = Turn::of(plan.stimulus.seed).in_shifting_cycle(&last);
        load.skipped
            .extend(last.iter().filter(|name| Some(*name) != kept).cloned());
        Some(())
    }
}

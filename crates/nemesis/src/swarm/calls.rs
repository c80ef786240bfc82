//! The user's own commands in an episode: a template, some of its drivers, and one last command.

use std::collections::BTreeSet;

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;

use super::lanes::Row;
use super::{Swarm, one};
use crate::faults;
use cluster::deployment::suite::Template;
use records::faults::Capability;
use records::plan::Plan;
use records::run::calls::Prefix;

impl Swarm {
    /// Draws the commands into the plan, apart from what the user chose.
    pub(super) fn draw_commands(&self, plan: &mut Plan, rng: &mut StdRng) -> Option<()> {
        let is_given = self.given.contains("drivers")
            || (self.given.contains("concurrency") && !plan.has_clients());
        let with_all_skips = &plan.commands()?;
        let template = Template::choose(&self.templates, with_all_skips, rng)?;

        let needs = |name: &String| faults::record(name).needs;
        let at_once = match &plan.stimulus.nemesis[..] {
            // One request fails at a time, so more drivers would mostly add cost.
            [only] if needs(only) == Capability::Requests => one([1, 2, 3], rng),
            _ => one([1, 2, 4, 8], rng),
        };

        let load = plan.stimulus.commands.as_mut()?;
        load.template = Some(template.name.clone());
        if !is_given {
            load.at_once = at_once;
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

        // In half of the episodes, one driver stays and each other driver runs on a coin flip.
        let leaves_out: bool = rng.random();
        let kept = drivers.choose(rng);
        let left_out = drivers
            .iter()
            .filter(|name| Some(*name) != kept && leaves_out && rng.random());
        load.skipped.extend(left_out.cloned());

        // A last command may destroy what another one would check. They take turns, so that a short swarm runs each.
        let episodes: u32 = Row::all().map(|row| self.clusters_of(row)).sum();
        let turn = episodes as usize + usize::from(!self.needs_survey());
        let kept = last.iter().cycle().nth(turn % last.len().max(1));
        load.skipped
            .extend(last.iter().filter(|name| Some(*name) != kept).cloned());
        Some(())
    }
}

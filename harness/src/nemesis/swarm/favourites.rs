//! Episodes that were the first to reach a `sometimes` assertion. With `ORDEAL_PREFER_SOMETIMES` set, the swarm repeats
//! them with new seeds.

use std::collections::BTreeMap;

use checker::Verdict;
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;

use crate::store::assertions::{Assertions, Claim};
use crate::store::plan::Plan;

/// Share of the episodes that repeat a favourite.
const REPEATED: f64 = 1.0 / 3.0;

/// For each assertion, the first episode that reached it, and the number of all that did.
#[derive(Clone, Debug, Default)]
pub struct Favourites(BTreeMap<String, (Plan, u32)>);

impl Favourites {
    /// Notes the assertions that held in an episode: those of the SDKs, and the rare situations of a white box.
    pub fn add(&mut self, plan: &Plan, checks: &[Verdict]) {
        let own = checks.iter().find_map(Assertions::of).unwrap_or_default();
        let own = own.assertions.into_iter();
        let own = own.filter(|one| one.claim == Claim::Sometimes && one.held > 0);
        let situations = checks
            .iter()
            .filter_map(|one| one.details["sometimes"].as_object());
        let situations = situations.flatten().filter(|(_, times)| **times != 0);
        for name in (own.map(|one| one.message)).chain(situations.map(|(name, _)| name.clone())) {
            self.0.entry(name).or_insert_with(|| (plan.clone(), 0)).1 += 1;
        }
    }

    /// Draws an episode to repeat. One with a rare assertion comes more often.
    pub(super) fn draw(&self, rng: &mut StdRng) -> Option<&Plan> {
        std::env::var_os("ORDEAL_PREFER_SOMETIMES").filter(|_| rng.random_bool(REPEATED))?;
        let all = Vec::from_iter(self.0.values());
        let weight = |one: &&(Plan, u32)| 1.0 / f64::from(one.1 * one.1);
        Some(&all.choose_weighted(rng, weight).ok()?.0)
    }
}

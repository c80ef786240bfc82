//! Draws what a database lets the swarm vary in its nodes.

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;

use databases::Varied;
use records::plan::Plan;

/// Share of the episodes in which restarts draw again.
const REDRAWS: f64 = 0.3;

/// Draws one value of each flag and setting into the plan, unless the user has set it.
pub(super) fn draw(varied: &Varied, plan: &mut Plan, rng: &mut StdRng) {
    let Plan {
        target, stimulus, ..
    } = plan;
    let is_given = |name: &str| {
        let mut flags = target.node_flags.iter();
        flags.any(|flag| flag.split('=').next() == Some(name))
    };

    // Draw first, so that a choice of the user changes nothing else in the episode.
    for (name, values) in &varied.flags {
        if let Some(value) = values.choose(rng)
            && !is_given(name)
        {
            stimulus.drawn_flags.push(format!("{name}={value}"));
        }
    }

    for (name, values) in &varied.settings {
        if let Some(value) = values.choose(rng)
            && !target.settings.contains_key(name)
        {
            stimulus.drawn_settings.insert(name.clone(), value.clone());
        }
    }

    if !varied.at_restarts.is_empty() && rng.random_bool(REDRAWS) && stimulus.redrawn.is_empty() {
        let is_free = |name: &&String| !is_given(name) && !target.settings.contains_key(*name);
        stimulus.redrawn = varied.at_restarts.iter().filter(is_free).cloned().collect();
    }
}

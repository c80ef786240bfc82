//! Picks what a database lets the swarm vary in its nodes.

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;

use console::values::seconds;
use databases::Varied;
use records::plan::Plan;

/// Picks one value of each flag and setting into the plan, unless the user has set it. `cluster` is the number of clusters
/// that the deck has had.
pub(super) fn pick(varied: &Varied, cluster: u32, plan: &mut Plan, rng: &mut StdRng) {
    let Plan {
        target, stimulus, ..
    } = plan;
    let is_given = |name: &str| {
        let mut flags = target.node_flags.iter();
        flags.any(|flag| flag.split('=').next() == Some(name))
    };

    // Pick first, so that a choice of the user changes nothing else in the episode.
    for (name, values) in &varied.flags {
        if let Some(value) = value(values, cluster, rng)
            && !is_given(name)
        {
            stimulus.drawn_flags.push(format!("{name}={value}"));
        }
    }

    for (name, values) in &varied.settings {
        if let Some(value) = value(values, cluster, rng)
            && !target.settings.contains_key(name)
        {
            stimulus.drawn_settings.insert(name.clone(), value.clone());
        }
    }

    // A restart must not take an extreme value away.
    if cluster > 1 && rng.random() && stimulus.redrawn.is_empty() {
        let is_free = |name: &&String| !is_given(name) && !target.settings.contains_key(*name);
        stimulus.redrawn = varied.at_restarts.iter().filter(is_free).cloned().collect();
    }
}

/// Most bugs need an extreme setting. Small values make rare events frequent, so the first cluster takes the smallest value.
/// The second cluster flips a coin between both extremes, because all decks would otherwise test the same two combinations.
/// Values that are neither numbers nor times have no extremes.
fn value<'a>(values: &'a [String], cluster: u32, rng: &mut StdRng) -> Option<&'a String> {
    let any = values.choose(rng);
    let takes_largest = rng.random();
    let sizes = values.iter().map(|value| Some((size(value)?, value)));
    let Some(mut sizes) = sizes.collect::<Option<Vec<_>>>() else {
        return any;
    };

    sizes.sort_by(|left, right| left.0.total_cmp(&right.0));
    match cluster {
        1 if takes_largest => sizes.last().map(|(_, value)| *value),
        0 | 1 => sizes.first().map(|(_, value)| *value),
        _ => any,
    }
}

/// Returns the number of seconds or bytes, or the plain number, for which a value stands.
fn size(value: &str) -> Option<f64> {
    let digits = value.trim_end_matches(char::is_alphabetic);
    let unit = value[digits.len()..].to_lowercase();
    let powers = ["k", "m", "g"].iter().zip(1..);
    let mut of_bytes = powers.filter(|(prefix, _)| unit == format!("{prefix}b"));

    match of_bytes.next() {
        Some((_, power)) => Some(digits.parse::<f64>().ok()? * 1024_f64.powi(power)),
        None => seconds(value),
    }
}

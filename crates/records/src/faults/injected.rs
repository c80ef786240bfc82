//! What the record of an injected fault says that it did.

use std::ops::Range;

use super::{Family, POWER_LOSS};
use crate::injection::Injection;

/// Returns the times in which these faults have cut links.
pub fn cuts_ns(injections: &[Injection]) -> impl Iterator<Item = Range<u64>> {
    let cuts = |injection: &&Injection| {
        injection
            .names()
            .any(|name| super::of(name).style.0 == Family::Cut)
    };
    (injections.iter().filter(cuts))
        .filter_map(|injection| Some(injection.injected_ns?[0]..injection.healed_ns?[1]))
}

/// Returns whether a recorded fault took the power of the nodes that it ended.
pub fn took_power(injection: &Injection) -> bool {
    let parameters = &injection.parameters;
    let has_loss = matches!(
        parameters["loss"].as_str(),
        Some("" | "all" | "some" | "torn")
    );

    has_loss
        || parameters["means"] == POWER_LOSS.name
        || injection.acts_as.contains(POWER_LOSS.name)
}

/// Returns true if a fault may have left damage on this node, or on any for `None`. A node can copy it before the heal.
pub fn may_have_damaged(injection: &Injection, node: Option<&str>) -> bool {
    let Some(hits) = injection.parameters["rot"]["hits"].as_array() else {
        // Older runs do not say what was hit.
        return injection.injected_ns.is_some() && super::of(&injection.fault).leaves_damage;
    };

    let has_acted = injection.effect.is_some() || injection.error.is_some();
    has_acted
        && hits
            .iter()
            .any(|hit| node.is_none_or(|name| hit["node"] == name))
}

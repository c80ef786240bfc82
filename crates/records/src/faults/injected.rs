//! Reads the effects of an injected fault from its record.

use std::ops::Range;

use super::Family;
use crate::run::injection::Injection;
use crate::run::observation::{Harm, Observation};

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

/// Returns true if a fault may have left damage on this node, or on any for `None`. A node can copy it before the heal.
pub fn may_have_damaged(injection: &Injection, node: Option<&str>) -> bool {
    let Some(hits) = injection.parameters["rot"]["hits"].as_array() else {
        // A record need not say what was hit.
        return injection.injected_ns.is_some() && super::of(&injection.fault).leaves_damage;
    };

    let has_acted = injection.effect.is_some() || injection.error.is_some();
    has_acted
        && hits
            .iter()
            .any(|hit| node.is_none_or(|name| hit["node"] == name))
}

/// A file that a fault has damaged for a while.
pub struct DamagedFile<'a> {
    /// Name of the fault.
    pub fault: &'a str,
    /// Path of the file without its numbers, such as `wal-*`.
    pub kind: &'a str,
    /// From the kill before the damage to the end of the heal.
    pub time_ns: Range<u64>,
}

impl DamagedFile<'_> {
    /// Returns true if a word of a line is the name of a file of its kind.
    pub fn is_named_in(&self, line: &str) -> bool {
        let name = self.kind.rsplit('/').next().unwrap_or_default();
        let mut words =
            line.split(|letter: char| !letter.is_alphanumeric() && !"._-".contains(letter));

        // A name that is only a number would match each word.
        name.contains(char::is_alphabetic)
            && glob::Pattern::new(name)
                .is_ok_and(|name| words.any(|word| name.matches(word.trim_matches('.'))))
    }
}

/// Returns the files of a node that faults have damaged, in the order of these faults.
pub fn damaged_files<'a>(
    node: &str,
    injections: &'a [Injection],
    observations: &[Observation],
) -> Vec<DamagedFile<'a>> {
    let damaged_by = |injection: &'a Injection| {
        let hits = injection.parameters["rot"]["hits"].as_array()?;
        let hit = hits.iter().find(|hit| hit["node"] == node)?;

        let killed_ns = observations
            .iter()
            .find_map(|observation| match observation {
                Observation::Harm {
                    time_ns,
                    fault,
                    harm: Harm::Kill,
                    node: Some(victim),
                } if *fault == injection.id && victim == node => Some(*time_ns),
                _ => None,
            })?;
        Some(DamagedFile {
            fault: &injection.fault,
            kind: hit["kind"].as_str()?,
            time_ns: killed_ns..injection.healed_ns?[1],
        })
    };

    let acted = injections
        .iter()
        .filter(|injection| injection.effect.is_some());
    acted.filter_map(damaged_by).collect()
}

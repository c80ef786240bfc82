//! Converts the recorded parameters of faults, whose format has no number, so that today's faults can replay them.
//!
//! The records of injections stay as they are, because the checks must see what a fault really did.

use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};

use super::{set, take};
use crate::faults::damage::Damage;
use crate::faults::{BIT_ROT, LINK_SCENARIO, TARGETS};
use crate::plan::fault_spec::Chosen;
use crate::plan::{FaultPlan, FaultSpec, ScheduledFault};

/// Reads the schedule of a stored plan.
pub(crate) fn schedule<'de, D: Deserializer<'de>>(
    stored: D,
) -> Result<Vec<ScheduledFault>, D::Error> {
    let entries = Vec::<ScheduledFault>::deserialize(stored)?;
    Ok(entries.into_iter().map(scheduled_fault).collect())
}

/// Returns a recorded fault with today's parameters. A converted fault damages the same files, but other bytes.
pub fn scheduled_fault(mut entry: ScheduledFault) -> ScheduledFault {
    let Some(drawn) = &mut entry.drawn else {
        return entry;
    };

    if entry.spec.fault == LINK_SCENARIO.name {
        damaged_copy(&mut drawn.parameters);
    } else if entry.spec.fault == BIT_ROT.name {
        let has_seed = take(&mut drawn.parameters, "draw").is_number();

        // Earlier releases flipped bits in several files at once. Their records lack the nodes that today's steps need,
        // so the fault is planned again.
        if has_seed && drawn.parameters["group"].is_null() {
            entry.spec = bit_rot_settings(drawn);
            entry.drawn = None;
        }
    }
    entry
}

/// Earlier releases stored only the patterns of the files in which `damaged-copy` could flip a bit.
fn damaged_copy(parameters: &mut Value) {
    let files = take(parameters, "files");
    if files.is_array() {
        set(parameters, "rot", json!({"allowed": files, "hits": []}));
    }
}

fn bit_rot_settings(drawn: &FaultPlan) -> FaultSpec {
    let targets = Vec::from_iter(drawn.targets.iter().map(ToString::to_string));
    let spec = FaultSpec::plain(BIT_ROT.name)
        .with(TARGETS, Chosen(targets.join("+"), None))
        .with("damage", Chosen::word(Damage::Flip));

    match drawn.parameters["files"].as_str() {
        Some("") | None => spec,
        Some(files) => spec.with("files", Chosen(files.into(), None)),
    }
}

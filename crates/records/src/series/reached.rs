//! The functions that a night has reached since its previous record.

use std::collections::{BTreeMap, BTreeSet};

use sandbox_types::coverage::Program;
use serde::{Deserialize, Serialize};

use crate::series::packed::{self, Packed};

/// The second in which each function first ran, by its name.
pub type FirstRuns = BTreeMap<String, u32>;

/// New coverage since the previous record. Concurrent runs share their breakpoints, so any of them may have reached it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Reached {
    /// Seconds for which the night has worked.
    pub until_s: u32,
    /// Programs that have started for the first time, with all their functions.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub programs: Vec<Packed<Program>>,
    /// Functions that have run for the first time, by build.
    #[serde(with = "packed", skip_serializing_if = "BTreeMap::is_empty")]
    pub functions: BTreeMap<String, FirstRuns>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub not_measured: BTreeSet<NotMeasured>,
}

/// A program that has run without being measured.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct NotMeasured {
    pub name: String,
    /// A clause for people.
    pub reason: String,
}

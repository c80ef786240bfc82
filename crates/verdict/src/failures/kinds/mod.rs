//! The constructors of [`Failure`]. Each decides the class and the key of one kind of failure.

mod commands;
mod history;
mod nodes;
mod service;
mod start;

pub(super) use nodes::node_symptom;

use crate::failures::{Alias, Class, Failure, Symptom, legacy};
use records::result::failure::keys::IN_PLACE;

impl Failure {
    /// Describes a failure that has neither operations nor a log line.
    pub(crate) fn summarized(class: Class, key: &str, summary: &str) -> Failure {
        let name = legacy::name_in_entries(summary);
        Failure::unnamed(Symptom::new(class, key), &name, summary)
    }

    /// Creates a failure for which the first release had no name.
    fn unnamed(symptom: Symptom, name: &str, summary: &str) -> Failure {
        Failure {
            aliases: vec![Alias::Name(legacy::UNNAMED.into())],
            ..Failure::new(symptom, name, summary)
        }
    }
}

/// Returns the end of the key of a crash in these functions.
fn in_place(place: &[String]) -> String {
    format!("{IN_PLACE}{}", place.join(", called by "))
}

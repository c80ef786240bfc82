//! Labels and annotations with which set-ups for Antithesis exempt a container from faults.

use std::collections::BTreeSet;

use compose::Service;

use records::plan::layout::FaultClass;
use stdx::word::Word as _;

const MARKS: [&str; 2] = [
    "com.antithesis.exclude_from_faults",
    "com.antithesis.exclude.faults",
];

/// Faults that a container does not get.
#[derive(Debug, PartialEq, Eq)]
pub enum Exemption {
    All,
    Only(BTreeSet<FaultClass>),
}

/// Returns the names and values of a service's marks.
pub fn of(service: &Service) -> impl Iterator<Item = (&String, &String)> {
    MARKS
        .iter()
        .filter_map(|mark| service.labels.get_key_value(*mark))
}

pub fn exemption(service: &Service) -> Exemption {
    let mut classes = BTreeSet::new();
    for word in of(service).flat_map(|(_, value)| value.split([',', ' '])) {
        let class = match word.to_lowercase().as_str() {
            "" | "false" | "none" => continue,
            "stop" => Some(FaultClass::Kill),
            other => FaultClass::named(other),
        };
        // The marks have no specification. A fault that their author ruled out would raise a false alarm.
        let Some(class) = class else {
            return Exemption::All;
        };
        classes.insert(class);
    }

    if classes.len() == FaultClass::ALL.len() {
        Exemption::All
    } else {
        Exemption::Only(classes)
    }
}

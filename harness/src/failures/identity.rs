//! The one rule for "the same failure".

use serde::{Deserialize, Serialize};

use crate::failures::{KeyPattern, RunFailure, Symptom};

/// All by which a failure is recognized in another run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Identity {
    pub(crate) symptom: Symptom,
    /// See [`RunFailure::symptom_in_driver`].
    pub(crate) in_driver: Option<Symptom>,
    /// True if an earlier release gave it that symptom.
    pub(crate) is_former: bool,
    /// Its keys, if some of their words are data.
    pub(crate) varying: Option<KeyPattern>,
}

impl Identity {
    /// Returns true if this is the same failure.
    pub(crate) fn matches(&self, failure: &RunFailure) -> bool {
        let own = &self.symptom;
        let other = &failure.symptom;
        if other == own || self.is_former && failure.former_symptom() == Some(own) {
            return true;
        }
        if self.in_driver.as_ref() == Some(other)
            || failure.symptom_in_driver().as_ref() == Some(own)
        {
            return true;
        }

        let fits = |pattern: &KeyPattern| pattern.matches(&other.key);
        own.class == other.class
            && own.service == other.service
            && self.varying.as_ref().is_some_and(fits)
    }
}

//! The one rule for "the same failure".

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::failures::evidence::Evidence;
use crate::failures::{Alias, Class, Failure, KeyPattern, RunFailure, Symptom, wording};
use records::result::failure::keys::with_cause;
use records::run::cause::Site;

/// Most causes of one command or assertion that are failures of their own. So many are rather data than causes.
const MOST_CAUSES: usize = 10;

/// All by which a failure is recognized in another run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Identity {
    pub symptom: Symptom,
    /// See [`RunFailure::symptom_in_driver`].
    pub(crate) in_driver: Option<Symptom>,
    /// True if an earlier release gave it that symptom.
    pub(crate) is_former: bool,
    /// Its keys, if some of their words are data.
    pub varying: Option<KeyPattern>,
    /// Where its node has failed. `None` if an earlier release has found it.
    pub(crate) site: Option<Site>,
    /// The command or file whose other errors count too. See [`RunFailure::subject`].
    #[serde(default)]
    pub any_failure_of: Option<String>,
}

impl Identity {
    /// Returns true if this is the same failure.
    pub fn matches(&self, failure: &RunFailure) -> bool {
        if self.any_failure_of.is_some()
            && self.any_failure_of.as_deref() == failure.subject()
            && self.symptom.class == failure.symptom.class
            && self.symptom.service == failure.symptom.service
        {
            return true;
        }
        if self.is_at_other_line(failure) {
            return false;
        }

        let own = &self.symptom;
        let other = &failure.symptom;

        // A key that has only gained a place may stand for several bugs. One that has lost a line of source does not.
        let is_reworded = own.class == Class::Command && !other.key.starts_with(&own.key);
        if (self.is_former || is_reworded) && failure.unplaced_symptom() == Some(own) {
            return true;
        }
        if self.in_driver.as_ref() == Some(other)
            || failure.symptom_in_driver().as_ref() == Some(own)
        {
            return true;
        }

        // A finding with a site has the key of today.
        let earlier = failure.aliases().filter_map(|alias| match alias {
            Alias::Placed(symptom) if self.site.is_none() => Some(symptom),
            _ => None,
        });
        earlier.chain([other]).any(|other| {
            let fits = |pattern: &KeyPattern| pattern.matches(&other.key);
            own.class == other.class
                && own.service == other.service
                && (wording::is_same_key(&own.key, &other.key)
                    || self.varying.as_ref().is_some_and(fits))
        })
    }

    /// Returns true if the first occurrence of a failure has another source line in the same build.
    pub(crate) fn is_at_other_line(&self, failure: &RunFailure) -> bool {
        let own = self.site.as_ref().and_then(|site| site.source.as_ref());
        let other = failure.sites().next().and_then(|site| site.source.as_ref());

        own.zip(other)
            .is_some_and(|(own, other)| own.differs_from(other))
    }
}

/// Merges the keys of a command or an assertion that has failed in one run for too many causes.
pub(super) fn limit_causes(failures: &mut [Failure]) {
    let mut causes: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();

    for failure in failures {
        let name = match &failure.evidence {
            Evidence::Assertion { message, .. } => message,
            Evidence::Call(_) => &failure.name,
            _ => continue,
        };
        let key = &failure.symptom.key;

        let keys = causes.entry(name.clone()).or_default();
        if keys.len() < MOST_CAUSES {
            keys.insert(key.clone());
        } else if !keys.contains(key) {
            // So many keys that differ in one word have one cause, and the entry for that cause must cover them all.
            let twin = keys
                .iter()
                .find(|known| KeyPattern::differ_in_one_word(known, key));
            failure.symptom.key = twin
                .cloned()
                .unwrap_or_else(|| with_cause(name, "further causes"));
        }
    }
}

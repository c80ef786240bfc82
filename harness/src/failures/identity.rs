//! The one rule for "the same failure".

use serde::{Deserialize, Serialize};

use crate::failures::{Class, KeyPattern, RunFailure, Symptom, Witness, output, wording};
use crate::store::cause::Site;

/// Fewest fixed characters by which a file is recognized in an error, as in `*.log`.
const SHORTEST_NAME: usize = 4;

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
    /// Where its node has failed. `None` if an earlier release has found it.
    pub(crate) site: Option<Site>,
    /// The command or file whose other errors count too. See [`RunFailure::subject`].
    #[serde(default)]
    pub(crate) any_failure_of: Option<String>,
}

impl RunFailure {
    /// Returns the command or the file that its error is about. One kind of damage gives many such errors.
    pub(crate) fn subject(&self) -> Option<&str> {
        self.command_after_fault().or_else(|| self.refused_file())
    }

    /// Returns the pattern of the one file that a crash names, and that a power loss of that node has damaged.
    fn refused_file(&self) -> Option<&str> {
        if self.symptom.class != Class::Crash {
            return None;
        }

        let damaged = self.circumstances.damaged_files.iter();
        let mut named = damaged.filter(|file| names_file(&self.symptom.key, file));
        let first = named.next()?;

        named.next().is_none().then_some(first.as_str())
    }

    /// Returns the name of the user's command or check that has failed, if it may have met damage that a fault has left.
    ///
    /// An error without a fault is another bug, and a lost connection shows no damage.
    fn command_after_fault(&self) -> Option<&str> {
        if self.symptom.class != Class::Command
            || self.circumstances.faults.is_empty()
            || output::is_connection_error(&self.symptom.key)
        {
            return None;
        }

        match self.witness()? {
            Witness::Command(name) | Witness::Check(name) => Some(name),
            Witness::Assertion(_) => None,
        }
    }
}

/// Returns true if a word of an error is the name of a file of this pattern.
fn names_file(error: &str, pattern: &str) -> bool {
    let name = pattern.rsplit('/').next().unwrap_or_default();
    if name.replace('*', "").len() < SHORTEST_NAME {
        return false;
    }

    let mut words = error.split(|sign: char| !sign.is_alphanumeric() && !"._-".contains(sign));
    glob::Pattern::new(name)
        .is_ok_and(|name| words.any(|word| name.matches(word.trim_matches('.'))))
}

impl Identity {
    /// Returns true if this is the same failure.
    pub(crate) fn matches(&self, failure: &RunFailure) -> bool {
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
        if (self.is_former || is_reworded) && failure.former_symptom() == Some(own) {
            return true;
        }
        if self.in_driver.as_ref() == Some(other)
            || failure.symptom_in_driver().as_ref() == Some(own)
        {
            return true;
        }

        let probed = failure.probed_symptoms().filter(|_| self.site.is_none());
        probed.chain([other]).any(|other| {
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

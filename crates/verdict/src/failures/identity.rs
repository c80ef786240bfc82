//! The one rule for "the same failure".

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use regex::Regex;
use serde::{Deserialize, Serialize};

use crate::failures::evidence::Evidence;
use crate::failures::{CheckFailure, Class, Failure, KeyPattern, Symptom, subject};
use records::result::failure::keys::{IN_PLACE, is_telling, with_cause};
use records::result::failure::wording::ascii;
use records::run::cause::Site;

/// Most causes of one command or assertion that are failures of their own. So many are rather data than causes.
const MOST_CAUSES: usize = 10;

/// All by which a failure is recognized in another run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Identity {
    pub symptom: Symptom,
    /// See [`symptom_in_driver`].
    pub(crate) in_driver: Option<Symptom>,
    /// Its keys, if some of their words are data.
    pub varying: Option<KeyPattern>,
    /// Where its node has failed. `None` if that is unknown.
    pub(crate) site: Option<Site>,
    /// The command or file whose other errors count too. See [`subject::of`].
    #[serde(default)]
    pub any_failure_of: Option<String>,
}

impl Identity {
    /// Returns the identity that a single occurrence gives.
    pub fn of(failure: &Failure) -> Identity {
        Identity {
            symptom: failure.symptom.clone(),
            in_driver: symptom_in_driver(failure),
            varying: None,
            site: failure.sites().next().cloned(),
            any_failure_of: None,
        }
    }

    /// Returns true if this is the same failure.
    pub fn matches(&self, failure: &Failure) -> bool {
        if self.any_failure_of.is_some()
            && self.any_failure_of.as_deref() == subject::of(failure)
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

        if self.in_driver.as_ref() == Some(other)
            || symptom_in_driver(failure).as_ref() == Some(own)
        {
            return true;
        }

        let fits_pattern = self
            .varying
            .as_ref()
            .is_some_and(|pattern| pattern.matches(&other.key));
        own.class == other.class
            && own.service == other.service
            && (is_same_key(&own.key, &other.key) || fits_pattern)
    }

    /// Returns true if the first occurrence of a failure has another source line in the same build.
    pub(crate) fn is_at_other_line(&self, failure: &Failure) -> bool {
        let own = self.site.as_ref().and_then(|site| site.source.as_ref());
        let other = failure.sites().next().and_then(|site| site.source.as_ref());

        own.zip(other)
            .is_some_and(|(own, other)| own.differs_from(other))
    }
}

/// Returns the symptom that a driver with the same error would have. `None` unless the failure's key names another command.
///
/// A last check often shares its code with the drivers, and so meets the same bug in the same words.
pub(crate) fn symptom_in_driver(failure: &Failure) -> Option<Symptom> {
    let symptom = &failure.symptom;
    let detection = failure
        .detections
        .first()
        .filter(|_| symptom.class == Class::Command)?;

    let mut names = [&detection.what, &detection.check].into_iter();
    let cause = names.find_map(|name| symptom.key.strip_prefix(name)?.strip_prefix(": "))?;

    is_telling(cause).then(|| Symptom {
        key: cause.into(),
        ..symptom.clone()
    })
}

/// Returns true if two keys are equal but for what a parser says about its input. That depends on the byte at which a file
/// was cut. The place must be known, because it tells one file from another.
pub(super) fn is_same_key(left: &str, right: &str) -> bool {
    // Python's parsers, serde_json and V8. A key has `N` for a name with as many capitals as `JSONDecodeError`.
    static COMPLAINT: LazyLock<Regex> = LazyLock::new(|| {
        ascii(
            r"(json\.\w+\.N: )[ -~]*?: line N column N \(char N\)|(toml\w+\.N: )[ -~]*?\(at [\w ,]+\)|(ParseError: )[ -~]*?: line N, column N|(EOF while parsing )an? \w+|(SyntaxError: )[ -~]*? JSON (?:input|at position N(?: \(line N column N\))?)",
        )
    });
    let general = |key: &str| {
        COMPLAINT
            .replace_all(key, "${1}${2}${3}${4}${5}")
            .into_owned()
    };

    left == right || left.contains(IN_PLACE) && general(left) == general(right)
}

/// Merges the keys of a command or an assertion that has failed in one run for too many causes.
pub(super) fn limit_causes(failures: &mut [CheckFailure]) {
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

#[cfg(test)]
mod tests {
    use super::*;
    use records::result::failure::wording::{self, Host};

    #[test]
    fn a_parser_may_complain_in_any_words_at_one_place() {
        let key = |words, place| {
            wording::key(
                &format!("json.decoder.JSONDecodeError: {words}: line 1 column 8 (char 7){place}"),
                Host::UNKNOWN,
            )
        };
        let is_same = |left, right| {
            is_same_key(
                &key("Expecting value", left),
                &key("Unterminated string", right),
            )
        };

        assert!(is_same(", in load", ", in load"));
        assert!(!is_same(", in load", ", in receive"));
        assert!(!is_same("", ""));
        assert!(!is_same_key(
            "OSError: torn, in load",
            "OSError: full, in load"
        ));
    }
}

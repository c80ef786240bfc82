//! Completes a plan. Its fields have no number of a format, because trends compare runs by the checksum of their text.

use std::path::Path;

use serde_json::{Result, Value};

use super::{or_default, set};
use crate::plan::Cadence;
use crate::result::failure::Failure;
use crate::result::failure::wording::{self, Host};
use crate::run::load;
use crate::run::run_end::RunEnd;

/// Most messages that are compared with the stored keys.
const MOST_MESSAGES: usize = 100;

pub(super) fn file(text: String, directory: &Path) -> Result<String> {
    let mut plan: Value = serde_json::from_str(&text)?;
    if !plan["host"].is_null() {
        return Ok(text);
    }
    rename_words(&mut plan);

    // The run's keys have `N` for the name of its machine. A second check must not put that name back into them.
    let failures = load::verdict(directory).map_or(Vec::new(), |file| file.failures);
    let ending = load::ending(directory).unwrap_or_default();
    set(&mut plan, "host", find_host(&failures, ending.as_ref()));
    Ok(plan.to_string())
}

/// A replay of a run from before cadences stored an empty cadence. The verb `txn` was called `steps`, and `conditional-txn` was
/// then called `txn`.
pub(super) fn rename_words(plan: &mut Value) {
    if plan["cadence"] == "" {
        set(plan, "cadence", Cadence::Classic);
    }
    let Some(load) = plan.get_mut("load") else {
        return;
    };
    let verbs: Vec<String> = or_default(&load["verbs"]);

    if verbs.iter().any(|verb| verb == "steps") {
        let renamed = verbs.iter().map(|verb| match verb.as_str() {
            "steps" => "txn",
            "txn" => "conditional-txn",
            other => other,
        });
        set(load, "verbs", Vec::from_iter(renamed));
    }
}

/// Returns the word that the `stored` failures lack although their messages have it. `None` if there is no such word.
fn find_host(stored: &[Failure], ending: Option<&RunEnd>) -> Option<String> {
    let mut keys = Vec::new();
    let mut messages = Vec::new();

    if let Some(ending) = ending {
        let causes = ending.causes.iter().chain(&ending.forbidden_lines);
        messages.extend(
            causes
                .flat_map(|cause| &cause.line)
                .map(|line| line.message.as_str()),
        );
        messages.extend(
            ending
                .obstacles
                .iter()
                .filter_map(|obstacle| obstacle.error.as_deref()),
        );
        messages.extend(
            ending
                .checks
                .values()
                .flat_map(|check| check.output.lines()),
        );
    }
    for failure in stored {
        keys.push(failure.symptom.key.as_str());
        let lines = failure
            .detections
            .iter()
            .take(1)
            .flat_map(|first| first.lines.iter().flatten().chain(&first.explanation));
        messages.extend(lines.flat_map(|text| text.lines()));
    }

    let mut messages = messages.into_iter().take(MOST_MESSAGES);
    messages
        .find_map(|message| removed_word(message, &keys))
        .map(String::from)
}

/// Returns the word of a message without which it is a part of one of the keys.
fn removed_word<'a>(message: &'a str, keys: &[&str]) -> Option<&'a str> {
    if keys.is_empty() || is_in_keys(message, Host::UNKNOWN, keys) {
        return None;
    }

    let words = message.split(|letter: char| !letter.is_alphanumeric() && !"._-".contains(letter));
    let mut words = words
        .map(|word| word.trim_matches(['.', '-']))
        .filter(|word| !word.is_empty());
    words.find(|word| is_in_keys(message, Host::named(Some(word)), keys))
}

fn is_in_keys(message: &str, host: Host<'_>, keys: &[&str]) -> bool {
    // A single word would be a part of many keys by chance.
    let part = wording::key_of_cause(message, false, host);
    part.contains(' ') && keys.iter().any(|key| key.contains(&part))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_host_is_the_word_that_a_stored_key_has_as_a_number() {
        let message = "alder lost page 7 of its log";

        assert_eq!(
            removed_word(message, &["N lost page N of its log, in open"]),
            Some("alder")
        );
        assert_eq!(
            removed_word(message, &["alder lost page N of its log"]),
            None
        );
        assert_eq!(removed_word(message, &["exited with 2"]), None);
        assert_eq!(removed_word("done", &["page N is torn"]), None);
    }
}

//! Finds the name of the machine of a run whose plan lacks it. The run's own verdict has `N` in place of that word.
//!
//! Without this, a second check of such a run would put the name back into its keys.

use crate::failures::{RunFailure, wording};
use records::result::failure::wording::Host;
use records::run::run_end::RunEnd;

/// Most messages that are compared with the stored keys.
const MOST_MESSAGES: usize = 100;

/// Returns the word that the `stored` failures lack although their messages have it. `None` if there is no such word.
pub(crate) fn find(stored: &[RunFailure], ending: Option<&RunEnd>) -> Option<String> {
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
            .reports
            .iter()
            .take(1)
            .flat_map(|report| &report.lines);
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

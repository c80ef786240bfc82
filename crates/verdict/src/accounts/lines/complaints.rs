//! Finds the errors that a node logged together with the cause of its failure. One of them often names the file, while the
//! fatal line says only which task has failed.

use crate::accounts::Run;
use crate::accounts::lines::excerpt::Excerpt;
use crate::accounts::lines::line::Severity;
use records::result::failure::Detection;

/// Bytes of the log that the search reads on each side of the cause.
const BYTES: u64 = 16_000;
/// Most lines on each side of the cause.
const LINES: usize = 10;
/// An error this long before the cause belongs to it, although the node may have served clients in between.
const BEFORE_NS: u64 = 1_000_000_000;
/// The rest of a message follows its first line within this time.
const AFTER_NS: u64 = 250_000_000;

/// Returns the errors around the log line of a detection, the nearest first.
pub fn around_cause(run: &Run, detection: &Detection) -> Option<Vec<String>> {
    let cause = detection.line.as_ref()?;
    let log = run.logs.iter().find(|log| log.name() == cause.log)?;
    let excerpt = Excerpt::around(log, cause.offset, BYTES).ok()?;
    let position = excerpt.position(cause.offset)?;

    let cause_ns = excerpt.times_ns[position];
    let period = cause_ns.saturating_sub(BEFORE_NS)..=cause_ns.saturating_add(AFTER_NS);

    let mut errors = Vec::new();
    for (at, (time_ns, text)) in excerpt.lines().enumerate() {
        let distance = at.abs_diff(position);
        if (1..=LINES).contains(&distance) && period.contains(&time_ns) && is_error(text) {
            errors.push((distance, text.to_owned()));
        }
    }
    errors.sort();
    Some(errors.into_iter().map(|(_, text)| text).collect())
}

/// A warning does not count, because a node warns of the damage that it has repaired.
pub(super) fn is_error(line: &str) -> bool {
    let line = line.to_ascii_lowercase();
    let mut words = line.split(|letter: char| !letter.is_alphanumeric());
    let is_harmless = words.any(|word| ["warn", "warning", "wrn", "info", "debug"].contains(&word));

    !is_harmless && (Severity::of(&line) > Severity::Info || line.contains("caused by"))
}

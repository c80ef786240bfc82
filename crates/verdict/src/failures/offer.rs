//! Writes the entry that a user can paste to accept a failure.

use std::collections::BTreeSet;
use std::fmt;

use checker::terminal;

use crate::failures::{Circumstances, Class, Detection, Entry, Failure, KeyPattern, Needs};
use records::plan::culprits;
use records::run::cause::{DID_NOT_ANSWER, Unrecovered};
use records::run::observation::Harm;

/// An entry that makes a failure known.
pub struct Offer<'a> {
    /// The failure.
    pub failure: &'a Failure,
    /// The circumstances of each run that the entry must cover.
    pub runs: Vec<&'a Circumstances>,
    /// The needs that experiments have shown.
    ///
    /// Many bugs share a symptom that quotes no cause, such as a lost write. If no fault is named here, such an entry demands
    /// one of the faults of its run: whatever the bug needs is among them.
    pub needs: Needs,
    /// Faults that only other bugs with this symptom need.
    pub unless: BTreeSet<String>,
    /// Its keys, if some of their words are data.
    pub varying: Option<&'a KeyPattern>,
    /// The broader entry that it replaces, and whose line and reason it keeps.
    pub replaces: Option<&'a Entry>,
}

/// Returns the entry of a failure with these needs.
#[cfg(test)]
pub fn entry_for(failure: &Failure, needs: &Needs) -> String {
    let offer = Offer {
        failure,
        runs: vec![&failure.circumstances],
        needs: needs.clone(),
        unless: BTreeSet::new(),
        varying: None,
        replaces: None,
    };
    offer.to_string()
}

/// Prints the entry as TOML.
impl fmt::Display for Offer<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Offer { failure, needs, .. } = self;
        let Failure {
            symptom,
            circumstances,
            ..
        } = failure;

        let says_little = !quotes_cause(failure) || has_only_status(failure);
        let is_of_state = circumstances.crash_state.is_some();
        let faults = if needs.faults.is_empty() && (says_little || is_of_state) {
            &circumstances.faults
        } else {
            &needs.faults
        };
        let clues = list(&circumstances.clues).filter(|_| !quotes_cause(failure));

        let mut files = BTreeSet::from_iter(needs.files.iter().map(|file| culprits::glob(file)));
        files.remove("*");

        // Any other I/O error would meet the need too.
        let needs_failed_sync = circumstances.failed_sync
            && needs.faults == BTreeSet::from([Harm::DiskError.to_string()])
            && !files.is_empty();

        let is_delayed = files.is_empty()
            && clues.is_none()
            && self.runs.iter().any(|run| run.were_over(faults));

        let errors = words_of_errors(failure);
        let line = self.replaces.and_then(Entry::line).or(errors.as_deref());
        let is_broad = says_little && files.is_empty() && clues.is_none() && line.is_none();

        let sources: Vec<_> = failure
            .sites()
            .filter_map(|site| site.source.as_ref())
            .collect();
        let build = sources.first().map(|source| quoted(&source.build));
        let sources = sources.iter().map(|source| source.line.clone()).collect();

        // A version that changes with each build would make the failure new each night, so the user decides.
        let versions = circumstances
            .versions
            .last()
            .map(|newest| format!("<={newest}"));

        let what = match self.varying {
            Some(pattern) => ("what_pattern", Some(quoted(&pattern.expression()))),
            None => ("what", Some(quoted(&symptom.key))),
        };
        let fields = [
            ("system", Some(quoted(&circumstances.system))),
            ("variant", circumstances.variant.as_deref().map(quoted)),
            ("# versions", versions.as_deref().map(quoted)),
            ("class", Some(quoted(&symptom.class.to_string()))),
            ("service", symptom.service.as_deref().map(quoted)),
            what,
            ("exit", common_status(failure).map(quoted)),
            ("source", list(&sources)),
            ("build", build),
            ("nodes", needs.nodes.map(|nodes| nodes.to_string())),
            ("needs", list(faults)),
            ("delayed", is_delayed.then(|| "true".into())),
            ("unless", list(&self.unless)),
            ("files", list(&files)),
            ("failed_sync", needs_failed_sync.then(|| "true".into())),
            ("undone", undone(&self.runs).filter(|_| errors.is_none())),
            ("clues", clues),
            ("line", line.or(words_of_silence(failure)).map(quoted)),
            (
                "reason",
                Some(quoted(self.replaces.map_or("", |entry| &entry.reason))),
            ),
        ];

        f.write_str("[[known]]")?;
        if is_broad {
            f.write_str("\n# This entry is broad: it names no cause, so it also excuses other bugs with this symptom.")?;
        } else if failure.sites().any(|site| site.is_uncertain) {
            f.write_str("\n# This entry is broad: the function that failed may be inlined or have no name, so it can excuse other bugs nearby.")?;
        }
        if needs.faults.is_empty() && faults.len() > 1 {
            f.write_str("\n# Any one of these needs is enough, and no experiment has picked one yet. Keep only that one if you know it.")?;
        }
        for (name, value) in fields {
            if let Some(value) = value {
                write!(f, "\n{name} = {value}")?;
            }
        }
        Ok(())
    }
}

/// Returns the kinds of changes that the causes of `ordeal crash` blame. All its bugs can fail the check with the same words.
fn undone(runs: &[&Circumstances]) -> Option<String> {
    let of_program = runs.iter().filter(|run| {
        let state = run.crash_state.as_ref();
        state.is_some_and(|state| state.is_of_program())
    });
    let occasions = of_program.flat_map(|run| &run.occasions);
    let kinds = occasions.flat_map(|occasion| &occasion.undone);

    let name = |kind| Some(serde_json::to_value(kind).ok()?.as_str()?.to_owned());
    list(&kinds.filter_map(name).collect())
}

/// Returns a `line` with the injected I/O errors, if each occurrence has followed one. A program handles each call in another place,
/// so the entry for one failed call must not excuse another.
fn words_of_errors(failure: &Failure) -> Option<String> {
    let mut all = BTreeSet::new();
    for detection in failure.direct_detections() {
        let error = &detection.crash_state.as_ref()?.after_error()?.error;
        all.insert(regex::escape(&error.to_pattern()).replace(r"\*", ".*"));
    }
    (!all.is_empty()).then(|| Vec::from_iter(all).join("|"))
}

/// Returns a `line` for a silent node. Its key alone says too little.
fn words_of_silence(failure: &Failure) -> Option<&'static str> {
    let has_words = |detection: &Detection| {
        detection
            .lines()
            .iter()
            .any(|line| line.contains(DID_NOT_ANSWER))
    };
    let is_silent = failure.symptom.key == Unrecovered::Silent.to_string();

    (is_silent && failure.direct_detections().all(has_words)).then_some(DID_NOT_ANSWER)
}

fn quotes_cause(failure: &Failure) -> bool {
    let class = failure.symptom.class;
    if class == Class::Backup {
        return failure.symptom.key.contains(": ");
    }
    if failure
        .symptom
        .key
        .starts_with(&Unrecovered::Refuses.to_string())
    {
        return true;
    }
    !class.is_deadline() && !matches!(class, Class::LostWrite | Class::Anomaly | Class::Damage)
}

/// Returns true if the key says only how a node or a command has ended.
fn has_only_status(failure: &Failure) -> bool {
    let key = &failure.symptom.key;

    failure
        .direct_detections()
        .all(|detection| match failure.symptom.class {
            Class::Command => detection.what == *key || detection.check == *key,
            _ => detection.status.as_ref() == Some(key),
        })
}

/// Returns the exit status that all crashes of a failure had, unless the key has it already.
fn common_status(failure: &Failure) -> Option<&str> {
    let mut statuses = failure
        .direct_detections()
        .map(|detection| detection.status.as_deref());
    let first = statuses.next()??;

    (statuses.all(|status| status == Some(first)) && !failure.symptom.key.starts_with(first))
        .then_some(first)
}

/// Returns an array of TOML, unless it would be empty.
fn list(names: &BTreeSet<String>) -> Option<String> {
    let names: Vec<String> = names.iter().map(|name| quoted(name)).collect();
    (!names.is_empty()).then(|| format!("[{}]", names.join(", ")))
}

/// Returns a string of TOML that neither the terminal's escapes nor those of XML change.
fn quoted(text: &str) -> String {
    // A string of JSON is one of TOML too.
    terminal::json(&text.into())
        .replace("`ordeal ", "\\u0060ordeal ")
        .replace('\u{fffe}', "\\ufffe")
        .replace('\u{ffff}', "\\uffff")
}

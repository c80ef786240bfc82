//! Converts the files of format 1 to format 2 in memory, when they are loaded. It never changes a file.
//!
//! Format 1 changed through several releases without a new number, so the steps here recognize its forms by their fields.
//! No other module knows those forms, their sentences or their command lines.

mod copies;
mod failure;
mod faults;
mod journal;
mod plan;
mod run_end;
mod sentences;
#[cfg(test)]
mod tests;
mod verdict;

use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Result, Value, json};

use crate::Format;
use crate::format::Header;
use crate::run::injection::Injection;
use crate::series::campaign::{Description, FINDING};

pub(crate) use faults::schedule;
pub use faults::scheduled_fault;

/// Experiments on sequences have numbers above this one. Earlier releases made those experiments in another order, so the
/// numbers in their journals must name none of today's.
pub const NUMBERS_OF_SEQUENCES: u32 = 1_000_000;
/// The same for the experiments on a failure that came late in a long run.
pub const NUMBERS_OF_LATE_FAILURES: u32 = 2_000_000;

/// Converts the content of one kind of file. The path is the directory of the file, whose other files may complete it.
type Step = fn(&mut Value, &Path) -> Result<()>;

/// Returns the text of a JSON file in today's format. The name of the file says what it contains.
///
/// # Errors
/// The file is damaged.
pub fn file(path: &Path, text: String) -> Result<String> {
    let step: Step = match path.file_name().and_then(|name| name.to_str()) {
        Some(crate::PLAN) => return plan::file(text, directory_of(path)),
        Some(crate::VERDICT) => verdict::file,
        Some(crate::ENDING) => |ending, _| run_end::ending(ending),
        Some(crate::ACCOUNTS) => failure::accounts_file,
        Some(crate::CRASH_STATES) => copies::crash_states,
        Some(crate::BACKUPS) => copies::backups,
        Some(FINDING) => journal::finding_file,
        _ => return Ok(text),
    };
    if serde_json::from_str::<Header>(&text)?.format > Some(1) {
        return Ok(text);
    }

    let mut content: Value = serde_json::from_str(&text)?;
    step(&mut content, directory_of(path))?;
    set(&mut content, "format", Format);
    Ok(content.to_string())
}

/// Converts a line of the journal in `directory`. A resumed journal has lines of both formats.
pub(crate) fn journal_line(line: &mut Value, directory: &Path) -> Result<()> {
    if let Some(ended) = line.get_mut("ended").filter(|ended| is_old(ended)) {
        set(ended, "format", Format);
        if let Some(result) = ended.get_mut("result") {
            journal::result(result, directory)?;
        }
    }
    if let Some(memory) = line.get_mut("memory").filter(|memory| is_old(memory)) {
        set(memory, "format", Format);
        journal::convert_parts(memory)?;
    }
    Ok(())
}

/// Completes a record of `injuries.jsonl`, whose format has no number.
pub(crate) fn injection(injection: &mut Injection) {
    let failure = injection.failure.as_deref().unwrap_or_default();
    if injection.runs_old_program.is_none() && failure.contains("does not run the program") {
        injection.runs_old_program = Some(true);
    }
}

/// Returns true if `series` describes this campaign as the releases did that did not record what a night tested.
pub fn describes(series: &str, campaign: &Description) -> bool {
    let untested = Description {
        tested: None,
        ..campaign.clone()
    };
    serde_json::to_string(&untested).is_ok_and(|text| text == series)
}

fn directory_of(path: &Path) -> &Path {
    path.parent().unwrap_or(Path::new("."))
}

fn is_old(object: &Value) -> bool {
    object["format"].as_u64() <= Some(1)
}

/// Sets a field. A damaged file may have no object here, which the reader then reports.
fn set(object: &mut Value, field: &str, value: impl Serialize) {
    if let Some(fields) = object.as_object_mut() {
        fields.insert(field.into(), json!(value));
    }
}

/// Removes a field, and returns its value or `null`.
fn take(object: &mut Value, field: &str) -> Value {
    let fields = object.as_object_mut();
    fields
        .and_then(|fields| fields.remove(field))
        .unwrap_or_default()
}

/// Returns the items of the list in a field.
fn items<'a>(object: &'a mut Value, field: &str) -> impl Iterator<Item = &'a mut Value> + use<'a> {
    object
        .get_mut(field)
        .and_then(Value::as_array_mut)
        .into_iter()
        .flatten()
}

/// Reads a field that some releases lack.
fn or_default<T: DeserializeOwned + Default>(value: &Value) -> T {
    T::deserialize(value).unwrap_or_default()
}

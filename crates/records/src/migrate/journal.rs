//! Converts the records and the findings of journals, and `finding.json`.

use std::path::Path;

use sandbox_types::disk::DiskModel;
use serde::Deserialize as _;
use serde_json::{Result, Value, json};

use super::{failure, items, or_default, plan, set, take};
use crate::plan::Plan;
use crate::result::failure::Failure;
use crate::run::load;
use crate::series::record::Record;

/// Flags of a stored command that are about its machine. Each has a value.
const OF_THE_MACHINE: [&str; 6] = [
    "--binary",
    "--out",
    "--slo",
    "--pass-env",
    "--box",
    "--sandbox",
];

pub(super) fn finding_file(file: &mut Value, _: &Path) -> Result<()> {
    convert_parts(file)
}

/// Converts the result of a run. `directory` has the journal, and may have the run.
pub(super) fn result(result: &mut Value, directory: &Path) -> Result<()> {
    convert_parts(result)?;

    if result["bug"].is_string() {
        for finding in items(result, "findings").filter(|finding| finding["failure"].is_null()) {
            let failure = failure::of_recall_line(finding["what"].as_str().unwrap_or_default());
            set(finding, "failure", failure);
        }
    }
    if result["sentence"].is_string() && result["setting"].is_u64() {
        record(result, directory)?;
    }
    Ok(())
}

fn record(stored: &mut Value, directory: &Path) -> Result<()> {
    // A record names its experiment by a number, and several releases made their experiments in another order. So these runs
    // would answer other questions than they were asked. A finished night has their results in its memory.
    if let Some(experiment) = stored.pointer_mut("/purpose/experiment") {
        set(experiment, "number", 0);
        take(stored, "inspection");
    }
    if stored["decided"].is_null() {
        for failure in items(stored, "failures") {
            set(failure, "has_provisional_key", true);
        }
    }

    // The oldest records name the directory and the command of their run, but have no plan, and at most sentences for failures.
    let record: Record = serde_json::from_value(stored.clone())?;
    if record.ended_utc.is_none() && record.has_failed() {
        set(stored, "flags_for_reproducer", flags_in(&record.command));

        let verdict = record
            .run
            .and_then(|run| load::verdict(&directory.join(run)).ok());
        let mut failures = verdict.map_or(Vec::new(), |file| file.failures);
        if let Some(first) = record.failures.first() {
            for failure in &mut failures {
                failure.circumstances.clone_from(&first.circumstances);
            }
        }
        if !failures.is_empty() {
            set(
                stored,
                "failures",
                Vec::from_iter(failures.into_iter().map(Failure::without_proofs)),
            );
        }
    }
    Ok(())
}

/// Returns the flags of a stored command in today's spelling, without those that are about its machine.
fn flags_in(command: &str) -> Vec<String> {
    let all = shell_words::split(command).unwrap_or_default();
    let mut words = all.into_iter().skip_while(|word| word != "--system");
    let mut flags = Vec::new();

    while let Some(word) = words.next() {
        if OF_THE_MACHINE.contains(&word.as_str()) {
            words.next();
        } else if word == "--kill-means" {
            flags.push("--crash-model".into());
        } else {
            flags.push(word);
        }
    }
    flags
}

/// Converts each failure, plan, examination and finding within a value.
pub(super) fn convert_parts(value: &mut Value) -> Result<()> {
    match value {
        Value::Array(parts) => return parts.iter_mut().try_for_each(convert_parts),
        Value::Object(fields) => {
            for (name, part) in fields {
                match (name.as_str(), part) {
                    ("failure", part) => convert_failure(part)?,
                    ("failures" | "start_crashes", Value::Array(all)) => {
                        all.iter_mut().try_for_each(convert_failure)?
                    }
                    ("plan", part) => plan::rename_words(part),
                    (_, part) => convert_parts(part)?,
                }
            }
        }
        _ => return Ok(()),
    }

    if value["plan"].is_object()
        && let Some(drawn) = or_default::<Option<Vec<String>>>(&value["freedom"]["drawn"])
    {
        sort_by_chooser(value, &drawn, false)?;
    }
    if value["originals"].is_array() {
        examination(value)?;
    }
    if value["examination"].is_object() {
        finding(value);
    }
    Ok(())
}

fn convert_failure(stored: &mut Value) -> Result<()> {
    // An assertion has a field of the same name.
    if stored["symptom"].is_object() || stored["check"].is_string() {
        *stored = json!(failure::read(stored.take())?);
    }
    Ok(())
}

/// Sorts the plan of a reproducer or a case by who chose what. Its release listed only the `drawn` flags and settings.
fn sort_by_chooser(owner: &mut Value, drawn: &[String], is_on_ext4: bool) -> Result<()> {
    let mut plan = Plan::deserialize(&owner["plan"])?;
    plan.mark_as_drawn(|choice| drawn.contains(choice));
    plan.mark_contract_as_drawn();
    if is_on_ext4 {
        plan.stimulus.milder.disk_model = Some(DiskModel::Ext4);
    }

    set(owner, "plan", plan);
    Ok(())
}

fn examination(examination: &mut Value) -> Result<()> {
    let mut all_drawn: Option<Vec<String>> = None;
    for original in items(examination, "originals") {
        let drawn: Option<Vec<String>> = or_default(&original["freedom"]["drawn"]);
        if let Some((case, drawn)) = original.get_mut("case").zip(drawn) {
            sort_by_chooser(case, &drawn, false)?;
            all_drawn.get_or_insert_default().extend(drawn);
        }
    }
    let Some(drawn) = all_drawn else {
        return Ok(());
    };

    for case in items(examination, "cases") {
        sort_by_chooser(case, &drawn, false)?;
    }
    for experiment in items(examination, "open") {
        let is_on_ext4 = experiment["question"]["control"] == "ext4";
        if let Some(case) = experiment.get_mut("case") {
            sort_by_chooser(case, &drawn, is_on_ext4)?;
        }
    }
    Ok(())
}

fn finding(finding: &mut Value) {
    if take(finding, "has_former_symptom") != false
        && let Some(failure) = finding.get_mut("failure")
    {
        set(failure, "has_provisional_key", true);
    }

    // The releases that did not count the nights also called a finding gone after fewer repeats.
    let passes: u32 = or_default(&finding["passes"]);
    if finding["nights_seen"].is_null()
        && finding["tonight"]["seen"] == 0
        && passes_needed(&finding["examination"]).is_some_and(|needed| passes >= needed)
    {
        set(finding, "before", "gone");
    }

    let remembered = items(finding, "nights")
        .filter(|night| night["seen"] != 0)
        .count();
    set(
        finding,
        "nights_seen",
        remembered.max(or_default(&finding["nights_seen"])),
    );
}

/// Returns the valid repeats that those releases demanded: chance gives so many in under 5 % of the cases, at the lower end of
/// Wilson's interval for the rate of the smallest plan.
fn passes_needed(examination: &Value) -> Option<u32> {
    const Z: f64 = 1.96;

    let originals = examination["originals"]
        .as_array()?
        .iter()
        .map(|original| &original["case"]);
    let best = originals.max_by(|left, right| share(left).total_cmp(&share(right)));
    let case = examination["cases"].as_array()?.last().or(best)?;
    let tries = case["rate"]["tries"].as_f64()?;
    let share = Some(share(case)).filter(|share| *share > 0.0)?;

    let spread = Z * (share * (1.0 - share) / tries + Z * Z / (4.0 * tries * tries)).sqrt();
    let cautious = (share + Z * Z / (2.0 * tries) - spread) / (1.0 + Z * Z / tries);
    Some((0.05_f64.ln() / (1.0 - cautious.max(1e-6)).ln()) as u32 + 1)
}

fn share(case: &Value) -> f64 {
    let rate = &case["rate"];
    or_default::<f64>(&rate["failed"]) / or_default::<f64>(&rate["tries"]).max(1.0)
}

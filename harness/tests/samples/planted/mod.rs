//! Plants failures into the records of valid runs. The verdict must fail, unless the manual says that a promise allows the
//! failure at that moment. So a known entry must never excuse a planted failure.

mod failures;
mod manual;
mod rewritten;
mod shares;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, thread};

use console::exit::RunVerdict;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use tempfile::TempDir;
use verdict::failures::Known;

use super::raw::{Operation, Raw, list, text};
use super::{Sample, files_in, source};
use crate::runner::{self, FLAGS};
use failures::{Failure, Planting, Reader};
use rewritten::Rewritten;

/// Number of moments at which each kind of failure is planted into each run.
const MOMENTS: usize = 20;
/// Flags that replace the default faults.
const OWN_FAULTS: [&str; 4] = ["--nemesis", "--schedule", "--interval", "--cadence"];

/// A sample's run, with the changes that `runs.toml` asks for.
struct Unpacked {
    directory: TempDir,
    raw: Raw,
    known: Known,
}

/// One planted failure, and what became of it.
struct Trial {
    failure: Failure,
    moment_ns: u64,
    /// The promise whose words allow the failure.
    allowed_by: Option<&'static str>,
    outcome: Outcome,
}

#[derive(Debug, PartialEq)]
enum Outcome {
    Fails,
    /// The verdict has the failure, but the entry with this reason excuses it.
    Known(String),
    /// The verdict lacks the failure. The text has the results of the checks that did not pass.
    Excused(String),
}

/// The trials of one sample.
struct Tried<'a> {
    sample: &'a Sample,
    promises: Value,
    has_default_faults: bool,
    trials: Vec<Trial>,
}

#[test]
#[ignore = "takes seconds"]
fn slow_a_planted_failure_fails_the_run_unless_a_promise_allows_it() {
    let samples = planted_samples();
    let all: Vec<Tried<'_>> = thread::scope(|scope| {
        let threads = samples.iter().map(|sample| scope.spawn(|| plant(sample)));
        let ended = Vec::from_iter(threads).into_iter();
        Vec::from_iter(ended.map(|thread| thread.join().expect("no panic")))
    });
    println!("{}", shares::table(&all));

    let mut wrong = Vec::from_iter(all.iter().flat_map(hidden_failures));
    wrong.extend(shares::too_large(&all));
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}

#[test]
fn a_run_whose_failover_windows_cover_everything_is_not_valid() {
    let mut samples = super::all().into_iter();
    let sample = samples.find(|sample| sample.name == "all-in-failovers");
    let run = unpack(&sample.expect("it is in runs.toml"));

    // Every planted lost write or stale read would be excused.
    let windows = manual::Windows::of(&run.raw);
    let served = served(&run.raw);
    assert!(served.iter().all(|served| windows.contain(served.end_ns)));

    assert_eq!(judge(&run).0, RunVerdict::Unknown);
}

#[test]
fn the_runs_cover_every_promise_and_every_file_of_known_failures() {
    let samples = planted_samples();

    let mut promised = BTreeSet::new();
    for sample in &samples {
        promised.extend(manual::stated(&unpack(sample).raw.plan["promises"]));
    }
    let schema = fs::read_to_string(source("docs/reference/system-file.schema.json"));
    let schema: Value = schema.expect("the schema").parse().expect("JSON");
    let fields = schema["definitions"]["Promises"]["properties"].as_object();
    for field in fields.expect("the fields of [promises]").keys() {
        assert!(
            promised.iter().any(|promise| promise.field == *field),
            "no run of runs.toml has the promise {field}"
        );
    }

    for file in files_in(&source("known")) {
        let mut applied = samples.iter().filter_map(known_file);
        assert!(
            applied.any(|applied| applied == file),
            "no run of runs.toml has the entries of {file:?}"
        );
    }
}

fn planted_samples() -> Vec<Sample> {
    Vec::from_iter(super::all().into_iter().filter(|sample| sample.plant))
}

fn known_file(sample: &Sample) -> Option<PathBuf> {
    Some(source(&format!("known/{}.toml", sample.known.as_ref()?)))
}

fn unpack(sample: &Sample) -> Unpacked {
    let directory = tempfile::tempdir().expect("a directory");
    runner::unpack(&sample.archive(), directory.path());
    let mut raw = Raw::read(directory.path());

    if let Some(system) = &sample.system {
        raw.plan["system"] = json!(system);
    }
    for (field, value) in &sample.promises {
        raw.plan["promises"][field] = value.clone();
    }
    if let Some(version) = &sample.version {
        raw.ending["environment"] = json!([["build under test", version]]);
    }
    // Runs of earlier releases are judged as new runs.
    raw.ending["leaves_quiet_periods"] = json!(true);
    write_json(&directory.path().join(records::PLAN), &raw.plan);
    write_json(&directory.path().join(records::ENDING), &raw.ending);

    let known = known_file(sample).map(|file| Known::read(&file).expect("a valid file"));
    Unpacked {
        directory,
        raw,
        known: known.unwrap_or_default(),
    }
}

fn write_json(path: &Path, value: &Value) {
    fs::write(path, value.to_string()).expect("a file");
}

/// Plants each kind of failure at each moment, one failure at a time.
fn plant(sample: &Sample) -> Tried<'_> {
    let run = unpack(sample);
    let name = &sample.name;
    let system = text(&run.raw.plan["system"]);
    assert!(
        sample.known.is_none() || run.known.entries.iter().any(|entry| entry.is_for(system)),
        "{name}: no known entry is for {system}"
    );

    // The records go the same way as those with a failure, so this also shows that the rewriting breaks nothing.
    let original = Rewritten::of(&run.raw);
    original.write(run.directory.path());
    let (verdict, file) = judge(&run);
    assert_eq!(verdict, RunVerdict::Valid, "{name}: {}", complaints(&file));

    let windows = manual::Windows::of(&run.raw);
    let served = served(&run.raw);
    let rng = &mut StdRng::seed_from_u64(1);

    let mut trials = Vec::new();
    for failure in Failure::ALL {
        // A standstill in a sequence starts the workload, so its records would differ in more than the planting can change.
        if failure == Failure::Outage && run.raw.observed("majority").next().is_none() {
            continue;
        }

        // One moment in each twentieth of the operations gives a share with little noise.
        for part in 0..MOMENTS {
            let positions = part * served.len() / MOMENTS..(part + 1) * served.len() / MOMENTS;
            let planting = Planting {
                failure,
                after: served[rng.random_range(positions)],
                has_old_value: rng.random_bool(0.5),
                reader: Reader::ALL[part % Reader::ALL.len()],
            };

            let mut records = original.clone();
            planting.apply(&run.raw, &mut records, rng);
            records.write(run.directory.path());
            trials.push(Trial {
                failure,
                moment_ns: planting.after.end_ns,
                allowed_by: manual::allows(&run.raw, &windows, &planting),
                outcome: outcome(&run, failure),
            });
        }
    }

    let flags = fs::read_to_string(run.directory.path().join(FLAGS)).expect("the flags");
    Tried {
        sample,
        promises: run.raw.plan["promises"].clone(),
        has_default_faults: !OWN_FAULTS.iter().any(|flag| flags.contains(flag)),
        trials,
    }
}

/// Returns the operations that the database served under the load. A failure is planted right after one of them.
fn served(raw: &Raw) -> Vec<&Operation> {
    let mut served = Vec::from_iter(&raw.operations);
    served.retain(|operation| operation.is_served() && operation.end_ns < raw.healed_ns());
    served.sort_by_key(|operation| operation.end_ns);
    served
}

/// Returns the verdict on the files that the run has now, and its `verdict.json`.
fn judge(run: &Unpacked) -> (RunVerdict, Value) {
    let directory = run.directory.path();
    let verdict = directory.join(records::VERDICT);

    // A check keeps the failures of an earlier verdict.
    let _ = fs::remove_file(&verdict);
    let judged = verdict::checks::judge_folder(directory, 1).expect("the records are well-formed");

    let file = fs::read_to_string(verdict).expect("a verdict");
    (judged.file.verdict, file.parse().expect("JSON"))
}

/// Another failure must not stand in for the planted failure, so this asks for the class too.
fn outcome(run: &Unpacked, planted: Failure) -> Outcome {
    let (verdict, file) = judge(run);
    let directory = run.directory.path();
    let plan = records::run::load::plan(directory).expect("a plan");
    let record = verdict::record::read(directory, &plan, verdict);

    let mut own = Vec::from_iter(&record.failures);
    own.retain(|failure| failure.symptom.class.to_string() == planted.class());
    let entries = Vec::from_iter(own.iter().map(|failure| run.known.entry(failure)));

    let has_failed = run.known.standing(&record).verdict().blames_database();
    if has_failed && entries.iter().any(Option::is_none) {
        return Outcome::Fails;
    }
    match entries.into_iter().flatten().next() {
        Some(entry) => Outcome::Known(entry.reason.clone()),
        None => Outcome::Excused(complaints(&file)),
    }
}

/// Returns the results of the checks that did not pass, and the excuses.
fn complaints(verdict: &Value) -> String {
    let mut clauses = Vec::new();
    for check in list(&verdict["verdicts"]) {
        if check["valid"] != "yes" {
            clauses.push(format!("{}: {}", check["checker"], check["summary"]));
        }
    }
    for excused in list(&verdict["excused"]) {
        clauses.push(format!("{}: {}", excused["check"], excused["excuse"]));
    }
    clauses.join("; ")
}

/// Returns a line for each kind of failure that the verdict lets pass at a moment at which no promise allows it.
fn hidden_failures(tried: &Tried<'_>) -> Vec<String> {
    let mut lines = Vec::new();
    for failure in Failure::ALL {
        let mut hidden = Vec::from_iter(&tried.trials);
        hidden.retain(|trial| {
            trial.failure == failure
                && trial.allowed_by.is_none()
                && trial.outcome != Outcome::Fails
        });

        if let Some(first) = hidden.first() {
            lines.push(format!(
                "{}: {} of {MOMENTS} planted {} do not fail the run, the first at {:.3} s: {:?}",
                tried.sample.name,
                hidden.len(),
                failure.plural(),
                first.moment_ns as f64 / 1e9,
                first.outcome
            ));
        }
    }
    lines
}

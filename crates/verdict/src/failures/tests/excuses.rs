//! Tests of the exit codes that known entries give to judged runs with power losses and lost writes.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tempfile::TempDir;

use super::*;
use crate::checks;
use console::exit::RunVerdict;
use records::result::failure::Occasion;

const SECOND: u64 = 1_000_000_000;

/// Judges a run of one node. Each pair of `writes` has the second of a write to a key of its own, and that of the read which
/// misses it. Each of the `losses` has the second of a power loss, and the file that it damages.
fn judged(writes: &[(u64, u64)], losses: &[(u64, &str)]) -> (TempDir, checks::JudgedRun) {
    let mut steps = Vec::new();
    for (key, (written, missed)) in writes.iter().enumerate() {
        // A proof needs only the first write.
        steps.extend([
            (0, key, "write", json!(1)),
            (*written, key, "write", json!(2)),
            (*written, key, "read", json!(2)),
            (*missed, key, "read", Value::Null),
        ]);
    }
    steps.sort_by_key(|(second, ..)| *second);

    let mut history = Vec::new();
    for (second, key, verb, value) in steps {
        for kind in ["invoke", "ok"] {
            let index = history.len();
            history.push(json!({"index": index, "time": second * SECOND, "process": 0, "type": kind, "f": verb, "key": format!("k{key}"), "value": value, "node": "n1"}));
        }
    }

    let mut injections = Vec::new();
    let mut observations = Vec::new();
    for (id, (second, file)) in (0..).zip(losses) {
        let time_ns = second * SECOND;
        let lost = json!({"pages": 1, "names": 0, "files": [], "unlisted": 0, "damaged": [file]});
        observations.push(json!({"kind": "power-loss", "time_ns": time_ns, "fault": id, "node": "n1", "lost": lost}));
        injections.push(json!(Injection {
            id,
            fault: "power-loss".into(),
            injected_ns: Some([time_ns; 2]),
            ..Injection::default()
        }));
    }

    let mut plan = PLAN.clone();
    plan.stimulus.nodes = 1;
    let ending = RunEnd {
        main_phase_ended_ns: 100 * SECOND,
        ..RunEnd::default()
    };

    let directory = tempfile::tempdir().unwrap();
    for (name, lines) in [
        (records::PLAN, vec![json!(plan)]),
        (records::ENDING, vec![json!(ending)]),
        (records::HISTORY, history),
        (records::INJECTIONS, injections),
        (records::OBSERVATIONS, observations),
    ] {
        let lines: Vec<String> = lines.iter().map(Value::to_string).collect();
        std::fs::write(directory.path().join(name), lines.join("\n") + "\n").unwrap();
    }

    let run = checks::judge_folder(directory.path(), checks::USUAL_BUDGET).unwrap();
    assert_eq!(run.file.failures[0].symptom.class, Class::LostWrite);
    (directory, run)
}

/// Returns true if a run fails its job despite entries for lost writes. Each of them has one of these `fields`.
fn fails(directory: &TempDir, fields: &[&str]) -> bool {
    let entry = |field| format!("[[known]]\nclass = 'lost-write'\nreason = 'known'\n{field}\n");
    let known = Known::from_text(fields.iter().map(entry).collect());
    assert_eq!(known.entries.len(), fields.len());

    let record = crate::record::read(directory.path(), &PLAN, RunVerdict::Invalid);
    known.standing(&record).verdict() == RunVerdict::Invalid
}

#[test]
fn deleting_the_accounts_changes_no_exit_code() {
    for (loss_at, is_new) in [(3, false), (9, true)] {
        let (directory, run) = judged(&[(2, 4)], &[(loss_at, "log")]);
        let path = directory.path();
        let accounts = crate::accounts::of_failures(&crate::accounts::Run::new(run, path));
        records::result::account::write(path, &accounts).unwrap();
        let is_failed = || fails(&directory, &["needs = ['power-loss']"]);
        assert_eq!(is_failed(), is_new);

        std::fs::remove_file(path.join(records::ACCOUNTS)).unwrap();
        assert_eq!(is_failed(), is_new);
    }
}

#[test]
fn an_empty_list_of_files_means_that_none_was_damaged() {
    for (loss_at, is_new) in [(3, true), (9, false)] {
        let (directory, _) = judged(&[(2, 4)], &[(loss_at, "log")]);
        assert_eq!(fails(&directory, &["files = []"]), is_new);
    }
}

#[test]
fn files_excuse_a_run_only_if_each_write_was_lost_across_their_damage() {
    for seed in 0..100 {
        let rng = &mut StdRng::seed_from_u64(seed);
        let losses = ["log", "index", "log"].map(|file| (1 + 2 * rng.random_range(0..10), file));
        let writes = [(); 2].map(|()| {
            let written = 2 * rng.random_range(1..8);
            (written, written + 2 * rng.random_range(1..8))
        });

        let are_explained_by = |files: &[&str]| {
            writes.iter().all(|&(written, missed)| {
                losses
                    .iter()
                    .any(|(at, file)| (written..missed).contains(at) && files.contains(file))
            })
        };

        let (directory, _) = judged(&writes, &losses);
        let entries = ["files = ['log']", "files = ['index']"];
        assert_ne!(
            fails(&directory, &entries[..1]),
            are_explained_by(&["log"]),
            "seed {seed}"
        );
        assert_ne!(
            fails(&directory, &entries),
            are_explained_by(&["log", "index"]),
            "seed {seed}"
        );
    }
}

#[test]
fn an_entry_excuses_only_the_kinds_of_undone_changes_that_it_names() {
    use Undone::{Data, Name};
    let entry = "[[known]]\nclass = 'lost-write'\nundone = ['data']\nreason = 'known'";
    let known = Known::from_text(entry.into());
    let mut failure = judged(&[(2, 4)], &[(3, "log")]).1.file.failures.remove(0);

    for (causes, is_known) in [
        (&[Some(Data)][..], true),
        (&[None], true),
        (&[Some(Name)], false),
        (&[Some(Data), Some(Name)], false),
    ] {
        let occasions = causes.iter().map(|cause| Occasion {
            undone: cause.iter().copied().collect(),
            ..Occasion::default()
        });
        failure.circumstances.occasions = occasions.collect();
        assert_eq!(known.entry(&failure).is_some(), is_known, "{causes:?}");
    }
}

#[test]
fn an_entry_applies_only_to_its_system_and_versions() {
    let entry =
        "[[known]]\nsystem = 'etcd'\nversions = '>=3.5'\nclass = 'lost-write'\nreason = 'known'";
    let known = Known::from_text(entry.into());
    let entry = &known.entries[0];

    assert!(entry.applies_to("etcd", &["3.5.1".into()]));
    assert!(entry.applies_to("etcd", &[]));
    assert!(!entry.applies_to("etcd", &["3.4.23".into()]));
    assert!(!entry.applies_to("nats", &[]));
}

//! Tests of the single steps. `harness/tests/released` converts the real files of each release.

use std::fs;

use serde_json::{Value, json};

use crate::result::failure::{Class, Symptom};
use crate::run::cause::{Status, Unrecovered};
use crate::run::load;
use crate::series::journal;
use crate::series::record::{Purpose, Record};

fn directory_with(name: &str, content: &Value) -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join(name), content.to_string()).unwrap();
    directory
}

fn record_of(fields: Value) -> Record {
    let mut result = json!({
        "system": "db", "workload": "set", "faults": "kill", "seed": 1, "exit_code": 4, "sentence": "", "run": null,
        "command": "harness --system db --out results --kill-means process", "setting": 1, "took_s": 1, "worked_s": 1,
    });
    result
        .as_object_mut()
        .unwrap()
        .extend(fields.as_object().unwrap().clone());

    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("campaign.jsonl");
    let ended = json!({"ended": {"run": "1", "result": result}});
    fs::write(
        &path,
        format!("{}\n{ended}\n", json!({"series": {"of": "", "seed": 1}})),
    )
    .unwrap();
    journal::load::<Record>(&path).unwrap()[0].results["1"].clone()
}

#[test]
fn a_report_an_incident_and_a_violation_become_one_detection_and_the_file_stays() {
    let words = "The read missed 5.";
    let stored = json!({
        "format": 1, "valid": "no", "exit_code": 1, "figures": crate::result::verdict::Figures::default(),
        "failures": [{
            "symptom": {"class": "anomaly", "key": "stale read"}, "circumstances": {}, "incident": 0,
            "reports": [{"check": "linearizable", "what": "stale read", "lines": [words], "former": "failed"}],
        }],
        "incidents": [{"kind": {"anomaly": "stale read"}, "check": "linearizable", "key": "k", "violation": 0, "explanation": words}],
        "verdicts": [{
            "checker": "linearizable", "valid": "no", "summary": "wrong", "details": {},
            "violations": [{"key": "k", "anomaly": "stale read", "explanation": words, "prefix_end": 7, "operations": []}],
        }],
    });
    let directory = directory_with(crate::VERDICT, &stored);

    let file = load::verdict(directory.path()).unwrap();

    assert_eq!(json!(file).to_string().matches(words).count(), 1);
    let detections = &file.failures[0].detections;
    assert_eq!(detections.len(), 1);
    assert_eq!(detections[0].lines(), [words]);
    assert_eq!(detections[0].proof.as_ref().unwrap().prefix_end, Some(7));
    assert_eq!(file.failures[0].rank(), Some(0));
    assert_eq!(
        fs::read_to_string(directory.path().join(crate::VERDICT)).unwrap(),
        stored.to_string()
    );
}

#[test]
fn a_later_format_is_refused_with_its_number() {
    let stored = json!({"format": 3, "valid": "yes", "exit_code": 0, "verdicts": []});

    let error = load::verdict(directory_with(crate::VERDICT, &stored).path()).unwrap_err();

    assert!(error.message.contains("it has format 3"), "{error}");
}

#[test]
fn the_sentences_of_an_ending_become_values() {
    let stored = json!({
        "interrupted": false, "main_phase_ended_ns": 1, "final_reads_expected": 0, "node_failures": [], "environment": [],
        "not_recovered": "no node leads", "damaged": ["n2: torn page"],
        "causes": [{"kind": "crash", "node": "n1", "time_ns": 1, "exit": "was asked to end and exited with 1"}],
    });

    let ending = load::ending(directory_with(crate::ENDING, &stored).path())
        .unwrap()
        .unwrap();

    assert_eq!(ending.obstacles[0].state, Unrecovered::NoLeader);
    assert_eq!(ending.damaged_directories[0].node, "n2");
    assert_eq!(
        ending.causes[0].end.as_ref().unwrap().status,
        Status::Code(1)
    );
}

#[test]
fn the_oldest_record_gets_a_provisional_key_and_flags_in_the_spelling_of_today() {
    let signature = json!({"check": "recovery", "what": "failed", "same_as": ["nodes", "page N is torn"], "faults": ["kill"]});

    let record = record_of(json!({"failures": [signature]}));

    assert_eq!(
        record.failures[0].symptom,
        Symptom::new(Class::Crash, "page N is torn")
    );
    assert!(record.failures[0].has_provisional_key);
    assert_eq!(
        record.flags_for_reproducer.unwrap(),
        ["--system", "db", "--crash-model", "process"]
    );
}

#[test]
fn a_numbered_experiment_answers_no_question() {
    let record = record_of(json!({"purpose": {"experiment": {"finding": "crash-1", "number": 3}}}));

    assert!(matches!(
        record.purpose,
        Purpose::Experiment { number: 0, .. }
    ));
}

#[test]
fn the_verbs_of_transactions_keep_their_meaning() {
    let mut plan = json!({"load": {"verbs": ["read", "txn", "steps"]}});

    super::plan::rename_words(&mut plan);

    assert_eq!(
        plan["load"]["verbs"],
        json!(["read", "conditional-txn", "txn"])
    );
}

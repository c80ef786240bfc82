//! The cause of a failure after a power loss: its files, its calls, their code, and a proof that needs no Ordeal.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use super::table::KNOWN;
use super::{CLIENT, directory_with, run_in, system_file};
use crate::left_out::left_out;

/// Two power losses, so that the second one hits the files of a restart.
const SCHEDULE: &str = "fault = [
  { at = '500ms', for = '200ms', fault = 'power-loss', targets = 'n1', loss = 'all', restart = 'at-once', hang = '0ms', loop = false },
  { at = '2s', for = '200ms', fault = 'power-loss', targets = 'n1', loss = 'all', restart = 'at-once', hang = '0ms', loop = false },
]";

/// Does one failing run of the store in `results/latest`. `None` if this machine has no disks.
fn failed_run(switch: &str) -> Option<tempfile::TempDir> {
    let system = format!(
        "{}\ncluster.max_nodes = 1\ncluster.recovers_within = 3\n{CLIENT}",
        system_file(switch)
    );
    let directory = directory_with(&[
        ("db.toml", &system),
        ("faults.toml", SCHEDULE),
        ("known.toml", KNOWN),
    ]);

    let (_, machine) = run_in(directory.path(), "doctor");
    if !machine.contains("  ok links of packets") || fs::File::open("/dev/fuse").is_err() {
        left_out("power losses need the sandbox and /dev/fuse");
        return None;
    }

    let flags = "--system db.toml --schedule faults.toml --time 3 --rate 200 --seed 1 --stop-on-violation --known known.toml";
    let (code, said) = run_in(directory.path(), flags);
    assert!([1, 4].contains(&code), "{said}");
    Some(directory)
}

fn read_json(path: &Path) -> Value {
    serde_json::from_slice(&fs::read(path).unwrap()).unwrap()
}

#[test]
#[ignore = "a live run"]
fn live_an_inspection_has_the_calls_their_code_and_a_directory_that_does_not_start() {
    let Some(directory) = failed_run("fragile-settings") else {
        return;
    };
    let latest = directory.path().join("results/latest");

    // An examination would choose the file.
    let mut plan = read_json(&latest.join("plan.json"));
    plan["traced_files"] = json!(["settings"]);
    fs::write(latest.join("plan.json"), plan.to_string()).unwrap();
    let (_, said) = run_in(directory.path(), "--replay results/latest");

    let found = read_json(&latest.join("inspection.json"));
    let calls = found["crash"]["calls"].as_array().expect(&said);
    let rename = calls.iter().rfind(|call| call["call"] == "rename").unwrap();
    assert_eq!(rename["path"], "settings");
    if found["no_stacks"].is_null() {
        let stack = rename["stack"].as_array().unwrap();
        let own = stack.iter().find(|frame| frame["is_runtime"].is_null());
        assert_eq!(own.unwrap()["function"], "store::save_settings", "{rename}");
    }

    let proof = &found["proof"]["Ok"];
    let emptied = json!([{"path": "settings", "pages": [], "lengths": [8, 0]}]);
    assert_eq!(proof["damage"], emptied, "{found}");
    assert_eq!(
        fs::read(latest.join("proof/data/banner")).unwrap(),
        b"hello"
    );

    let output = Command::new("sh")
        .arg(latest.join("proof/start.sh"))
        .output()
        .unwrap();
    assert_eq!(output.stderr, b"fatal: the settings are empty\n");
    assert_eq!(proof["script_fails"], true);
}

#[test]
#[ignore = "a live run"]
fn live_an_experiment_goes_on_past_a_failure_that_it_does_not_look_for() {
    let Some(directory) = failed_run("no-sync,cosmetic") else {
        return;
    };

    // Without the known file, the cosmetic assertion is the first new failure of each run.
    let (_, said) = run_in(directory.path(), "shrink results/latest --budget 10s");
    assert!(said.contains("smallest: "), "{said}");
    assert!(
        said.contains("the failure: an acknowledged write is lost"),
        "{said}"
    );
}

#[test]
#[ignore = "a live run"]
fn live_a_run_is_shrunk_on_the_binary_that_it_had() {
    let usual = system_file("crashes").replace("['built/root/bin/store']", "['{binary}']");
    let system = format!("{usual}\nnode.binary = 'false'\ncluster.max_nodes = 1\n{CLIENT}");
    let directory = directory_with(&[("db.toml", &system)]);

    let flags = "--system db.toml --binary built/root/bin/store --nemesis none --stop-on-violation";
    let (code, said) = run_in(directory.path(), flags);
    assert_eq!(code, 4, "{said}");

    let (_, said) = run_in(directory.path(), "shrink results/latest --budget 10s");
    assert!(said.starts_with("result: No fault is needed"), "{said}");
    assert!(said.contains("a node crashes") && !said.contains("usual program"));
}

#[test]
#[ignore = "needs minutes"]
fn a_loss_that_needs_two_files_names_both() {
    let Some(directory) = failed_run("two-copies") else {
        return;
    };

    let (_, said) = run_in(directory.path(), "shrink results/latest --out small");
    println!("{said}");
    assert!(said.contains("the cause: Had the power loss left `journal` and `mirror` intact"));
    assert!(said.contains("Had `journal` and `mirror` been synced: 0 of"));
    assert!(said.contains("No sync of `mirror` followed its last write."));
}

//! Nights on the store list the code behind a switch, until a run turns that switch on.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::{CLIENT, run_in, system_file};

const SOURCE: &str = include_str!("store.rs");
const MODULE: &str = include_str!("leaderless.rs");
const CAMPAIGN: &str = "format = 1
systems = ['db.toml']
workloads = ['register']
faults = ['none']
run = { time = 1, nodes = 1, rate = 100 }";

/// Returns a directory with a store that has debug information, and a campaign of one short run.
pub fn directory() -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("night.toml"), CAMPAIGN).unwrap();
    build(directory.path(), SOURCE);
    directory
}

fn build(directory: &Path, source: &str) {
    fs::write(directory.join("store.rs"), source).unwrap();
    fs::write(directory.join("leaderless.rs"), MODULE).unwrap();

    let status = Command::new("rustc")
        .args(["--edition=2024", "-g", "--out-dir"])
        .args([directory.join("built/root/bin"), directory.join("store.rs")])
        .status();
    assert!(status.unwrap().success());
}

/// Does a night in `night/`, and returns what it printed.
pub fn night(directory: &Path, switches: &str, flags: &str) -> String {
    let system = format!("{}\n{CLIENT}", system_file(switches));
    fs::write(directory.join("db.toml"), system).unwrap();

    // On a busy machine, so short a run may be unknown.
    let (code, said) = run_in(
        directory,
        &format!("campaign night.toml --out night {flags}"),
    );
    assert!([0, 2].contains(&code), "{said}");
    said
}

fn program(out: &Path) -> Value {
    let mut file: Value =
        serde_json::from_slice(&fs::read(out.join("coverage.json")).unwrap()).unwrap();
    file["programs"][0].take()
}

#[track_caller]
fn assert_listed(out: &Path, list: &str, function: &str) {
    let program = program(out);
    let names = program[list].as_array().expect("a measured program");
    assert!(names.contains(&json!(function)), "{program}");
}

#[test]
#[ignore = "a live run"]
fn live_a_function_is_unreached_until_a_night_of_its_build_runs_it() {
    let directory = directory();
    let directory = directory.path();
    let out = &directory.join("night");

    let said = night(directory, "", "");
    if said.contains("forbids tracing") {
        return crate::left_out::left_out("coverage needs ptrace");
    }
    assert_listed(out, "reached", "store::main");
    assert_listed(out, "unreached", "store::save_settings");
    assert!(!out.join(".ordeal-coverage").exists());

    night(directory, "fragile-settings", "");
    assert_listed(out, "reached", "store::save_settings");

    night(directory, "", "--no-coverage");
    assert!(!out.join("coverage.json").exists());

    build(directory, &SOURCE.replace("longer_copy", "best_copy"));
    night(directory, "", "");
    assert_listed(out, "unreached", "store::save_settings");
    assert_listed(out, "new_unreached", "store::best_copy");

    run_in(directory, "merge night --out merged");
    assert_eq!(program(&directory.join("merged")), program(out));
}

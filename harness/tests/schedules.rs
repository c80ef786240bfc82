//! Tests of directories of schedules, and of the schedule that `shrink` writes.

use std::fs;

use crate::runner::{NODE, directory_with, run};

const STALE: &str = "[run]\nsystem = '../db.toml:local'\nnodes = 3\ntime = 1\n\n\
    [[fault]]\nfault = 'sequence'\nfailover = '300ms'\nsteps = 'cut A; wait for service'\n";

/// Returns a system file whose variant `local` serves stale reads.
fn system() -> String {
    let system = include_str!("../../examples/node.toml").replace("../target/debug/node", NODE);
    system + "\n[variants.local]\nclient.settings.reads = 'stale'\n"
}

fn suite(files: &[(&str, &str)]) -> tempfile::TempDir {
    let directory = directory_with(&[("db.toml", &system())]);
    fs::create_dir(directory.path().join("tests")).unwrap();
    for (name, text) in files {
        fs::write(directory.path().join("tests").join(name), text).unwrap();
    }
    directory
}

#[test]
fn a_directory_without_a_schedule_is_refused() {
    let directory = suite(&[("README.md", "notes"), ("db.toml", &system())]);

    run(directory.path(), "--schedule tests").expect(66, &["db.toml: skipped", "no schedule"]);
    run(
        directory.path(),
        "campaign --preset nightly --schedule tests",
    )
    .expect(66, &["no schedule"]);
}

#[test]
fn all_wrong_files_are_named_and_no_run_begins() {
    let directory = suite(&[
        ("good.toml", STALE),
        ("flag.toml", &STALE.replace("nodes", "ndoes")),
        ("step.toml", &STALE.replace("cut A", "cut a")),
        (
            "table.toml",
            &format!("format = 1\n{STALE}").replace("[[fault]]", "[[faults]]"),
        ),
    ]);

    run(directory.path(), "--schedule tests").expect(
        64,
        &[
            "flag.toml: line 3",
            "step.toml: fault 1",
            "table.toml cannot run",
            "3 files",
        ],
    );
    assert!(!directory.path().join("results").exists());
}

#[test]
#[ignore = "a live run"]
fn live_each_file_has_one_line_and_one_case_also_in_a_campaign() {
    let directory = suite(&[
        ("local.toml", STALE),
        ("right.toml", &STALE.replace(":local", "")),
    ]);
    let night = "format = 1\nsystems = 'db.toml'\nschedules = 'tests'\nworkloads = 'register'\nfaults = 'none'\nrun.time = 2";
    fs::write(directory.path().join("night.toml"), night).unwrap();

    for command in ["--schedule tests", "campaign night.toml"] {
        run(directory.path(), &format!("{command} --junit junit.xml"))
            .expect(1, &["local.toml: invalid", "right.toml: valid"]);

        let junit = fs::read_to_string(directory.path().join("junit.xml")).unwrap();
        assert!(
            junit.contains(r#"name="schedules" tests="2" failures="1""#),
            "{junit}"
        );
    }
}

#[test]
#[ignore = "a live run"]
fn live_shrink_writes_a_schedule_that_fails_by_itself_in_another_directory() {
    // A stale read needs no fault, so this takes a lost write.
    let padded = STALE
        .replace(":local'", "'\nnode-flag = '--replication=async'")
        .replace("cut A;", "wait 5ms; cut A; write at A;");
    let directory = suite(&[("padded.toml", &padded)]);
    run(directory.path(), "--schedule tests/padded.toml").expect(1, &[]);

    run(
        directory.path(),
        "shrink results/latest --budget 3m --out small",
    )
    .expect(0, &["steps: cut A; write at A", "every step is needed"]);

    let path = |name| directory.path().join(name);
    fs::copy(path("small/schedule.toml"), path("tests/padded.toml")).unwrap();
    run(directory.path(), "--schedule tests").expect(1, &["padded.toml: invalid"]);
}

//! Test of `ordeal demo` and of `ordeal shrink`, which makes the failure of the demo smaller.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Output;

use crate::runner::ordeal;

fn harness(arguments: &[&str], out: &Path) -> Output {
    let mut command = ordeal();
    command.args(arguments).arg("--out").arg(out);
    command.output().expect("the harness starts")
}

#[test]
#[ignore = "takes minutes"]
fn the_demo_explains_a_lost_write_and_shrink_makes_it_smaller() {
    let out = tempfile::tempdir().expect("a folder");
    let output = harness(&["demo"], out.path());
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    let line = |start: &str| {
        said.lines()
            .find(|line| line.trim_start().starts_with(start))
    };
    for start in ["VALID", "INVALID", "What happened", "1. At ", "next: "] {
        assert!(line(start).is_some(), "{start} is missing in {said}");
    }
    assert!(
        line("6. ").is_none(),
        "the story is longer than five lines: {said}"
    );
    let report = line("report: ").expect("the path of the report");
    let report = PathBuf::from(report.trim_start_matches("report: "));
    assert!(report.is_file(), "{said}");

    let run = report.parent().expect("a folder").to_str().expect("a text");
    let smaller = out.path().join("smaller");
    let output = harness(&["shrink", run, "--budget", "6m"], &smaller);
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    assert!(
        said.contains("smallest: ") && said.contains("fails in "),
        "{said}"
    );
    let schedule = fs::read_to_string(smaller.join("schedule.toml")).expect("a schedule");
    let before = fs::read_to_string(report.with_file_name("injuries.jsonl")).expect("faults");
    // Each fault has two lines there.
    let (now, before) = (
        schedule.matches("[[fault]]").count(),
        before.lines().count() / 2,
    );
    assert!(now < before, "{before} faults became {now}");

    let valid = fs::read_dir(out.path()).expect("runs").flatten();
    let mut valid = valid.map(|run| run.path()).filter(|path| {
        let verdict = fs::read_to_string(path.join("verdict.json")).unwrap_or_default();
        verdict.contains("\"exit_code\": 0")
    });
    let valid = valid.next().expect("the demo's first run is valid");
    let output = harness(&["shrink", valid.to_str().expect("a text")], &smaller);
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(64), "{said}");
    assert!(said.contains("did not fail"), "{said}");
}

//! Tests the command: exit codes, and one clear sentence for bad input.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use crate::made::Family;
use checker::history::jsonl::to_line;
use tempfile::NamedTempFile;

fn checker(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_checker"))
        .args(arguments)
        .output()
        .unwrap()
}

fn specimen(name: &str) -> String {
    let path: PathBuf = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("specimens")
        .join(name);
    path.display().to_string()
}

fn good() -> String {
    specimen("valid-register.jsonl")
}

fn bad() -> String {
    specimen("invalid-register.jsonl")
}

/// Writes a generated history to a file.
fn drawn(name: &str) -> NamedTempFile {
    let family: Family = name.parse().unwrap();
    let mut file = NamedTempFile::new().unwrap();
    for event in family.drawn(1).unwrap().events() {
        file.write_all(to_line(&event).as_bytes()).unwrap();
    }
    file
}

fn out(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn err(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn a_valid_history_exits_0_and_an_invalid_one_1_with_its_reason() {
    let valid = checker(&[&good()]);
    assert_eq!(valid.status.code(), Some(0));
    assert!(
        out(&valid).contains("Valid: all 9 operations on 1 key"),
        "{}",
        out(&valid)
    );
    let invalid = checker(&[&bad()]);
    assert_eq!(invalid.status.code(), Some(1));
    assert!(
        out(&invalid).contains("stale read: Process 1 read 2"),
        "{}",
        out(&invalid)
    );
}

#[test]
fn the_worst_of_many_files_decides() {
    assert_eq!(checker(&[&good(), &bad(), &good()]).status.code(), Some(1));
    assert_eq!(checker(&[&bad(), "no-such-file"]).status.code(), Some(1));
    assert_eq!(checker(&[&good(), "no-such-file"]).status.code(), Some(66));
}

#[test]
fn json_is_one_object_a_history() {
    let output = checker(&["--json", &good(), &bad()]);
    let lines: Vec<serde_json::Value> = out(&output)
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    assert_eq!(lines.len(), 2);
    assert_eq!(lines[0]["verdict"]["valid"], "yes");
    assert_eq!(
        lines[1]["verdict"]["violations"][0]["anomaly"],
        "stale read"
    );
}

#[test]
fn standard_input_is_a_dash_and_a_budget_that_ends_is_unknown() {
    let run = |arguments: &[&str], input: &[u8]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_checker"));
        command
            .args(arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        child.stdin.take().unwrap().write_all(input).unwrap();
        child.wait_with_output().unwrap()
    };
    let hard = std::fs::read(drawn("regs_c20_k1_n1000_u0_valid").path()).unwrap();
    assert_eq!(run(&["-"], &hard).status.code(), Some(0));
    let unknown = run(&["-", "--steps", "10"], &hard);
    assert_eq!(unknown.status.code(), Some(2));
    assert!(
        out(&unknown).contains("could not be decided within"),
        "{}",
        out(&unknown)
    );
    let narrow = out(&run(
        &["-", "--steps", "10", "--configurations", "3"],
        &hard,
    ));
    assert!(narrow.contains("3 configurations"), "{narrow}");
    assert_eq!(run(&["-"], b"").status.code(), Some(2));
    let torn = run(&["-"], &hard[..hard.len() - 5]);
    assert!(
        out(&torn).contains("The last line is torn"),
        "{}",
        out(&torn)
    );
    let damaged = run(&["-"], b"{\"process\":1}\n");
    assert_eq!(damaged.status.code(), Some(65));
    assert!(
        err(&damaged).starts_with("checker: standard input:1: missing field"),
        "{}",
        err(&damaged)
    );
}

#[test]
fn usage_is_64_and_a_missing_file_66() {
    let usage = checker(&[]);
    assert_eq!(usage.status.code(), Some(64));
    assert!(err(&usage).contains("FILE"), "{}", err(&usage));
    assert_eq!(checker(&["--colour", "x"]).status.code(), Some(64));
    let missing = checker(&["no-such-file"]);
    assert_eq!(missing.status.code(), Some(66));
    assert!(
        err(&missing).starts_with("checker: no-such-file: no such file"),
        "{}",
        err(&missing)
    );
    assert_eq!(checker(&["--help"]).status.code(), Some(0));
}

#[test]
fn every_format_and_model_is_recognised_or_may_be_named() {
    for (file, code) in [
        ("valid-register.log", 0),
        ("invalid-strings.txt", 1),
        ("valid-register.edn", 0),
        ("valid-counter.json", 0),
        ("invalid-set.edn", 1),
    ] {
        assert_eq!(
            checker(&[&specimen(file)]).status.code(),
            Some(code),
            "{file}"
        );
    }
    let counter = specimen("valid-counter.json");
    let named = checker(&["--model", "counter", "--format", "json", &counter]);
    assert_eq!(named.status.code(), Some(0), "{}", out(&named));
    let wrong = checker(&["--model", "heap", &counter]);
    assert_eq!(wrong.status.code(), Some(64));
    assert!(
        err(&wrong).contains("heap is no model; use one of register"),
        "{}",
        err(&wrong)
    );
    let wrong = checker(&["--format", "json", &specimen("valid-lock.edn")]);
    assert_eq!(wrong.status.code(), Some(65));
    assert!(
        err(&wrong).contains("valid-lock.edn:1: not a JSON array"),
        "{}",
        err(&wrong)
    );
}

#[test]
fn each_violation_is_drawn_into_the_folder_that_is_named() {
    let folder = tempfile::tempdir().unwrap();
    let plots = folder.path().join("plots");
    let output = checker(&["--plots", &plots.display().to_string(), &bad()]);
    assert_eq!(output.status.code(), Some(1));
    let drawn = plots.join("invalid-register.jsonl-1.svg");
    assert!(std::fs::read_to_string(&drawn).unwrap().starts_with("<svg"));

    // The checker replaces its own drawing, but no file of the user.
    let again = || {
        checker(&["--plots", &plots.display().to_string(), &bad()])
            .status
            .code()
    };
    assert_eq!(again(), Some(1));
    std::fs::write(&drawn, "mine").unwrap();
    assert_eq!(again(), Some(73));
    assert_eq!(std::fs::read_to_string(&drawn).unwrap(), "mine");

    let file = folder.path().join("file");
    std::fs::write(&file, "").unwrap();
    let output = checker(&["--plots", &file.display().to_string(), &bad()]);
    assert_eq!(output.status.code(), Some(73), "{}", err(&output));
}

#[test]
fn budgets_of_time_and_memory_end_in_unknown() {
    let file = drawn("regs_c20_k1_n1000_u0_valid");
    let hard = file.path().display().to_string();
    for budget in ["--time", "--memory"] {
        let output = checker(&[budget, "0", &hard]);
        assert_eq!(output.status.code(), Some(2), "{budget}");
        assert!(out(&output).contains("Unknown: "), "{}", out(&output));
    }
    let forever = checker(&["--time", "1e300", &hard]);
    assert_eq!(forever.status.code(), Some(0));
}

#[test]
fn a_register_that_is_wrong_is_told_what_it_gives_all_the_same() {
    let file = drawn("regu_c5_k1_n1000_u0_invalid");
    let output = checker(&[&file.path().display().to_string()]);
    let text = out(&output);
    assert!(
        text.contains("1 of 476 reads was stale: by at most 1 version, and"),
        "{text}"
    );
    assert!(text.contains("monotonic reads: kept"), "{text}");
}

#[test]
fn a_budget_that_ends_a_check_is_named_by_its_flag() {
    let (right, wrong) = (
        "regs_c20_k1_n1000_u0_valid",
        "queue_c20_k1_n1000_u0_invalid",
    );
    let run = |name, flags: &str| {
        let file = drawn(name);
        let mut arguments = vec![file.path().to_str().unwrap()];
        arguments.extend(flags.split_whitespace());
        checker(&arguments)
    };
    for (name, flags, code, advice) in [
        (right, "--time 0", 2, "raise --time"),
        (right, "--memory 1", 2, "raise --memory"),
        (right, "--steps 10", 2, "raise --steps"),
        (right, "--steps 10 --brief", 2, "raise --steps"),
        (wrong, "--explain-time 0", 1, "raise --explain-time"),
    ] {
        let output = run(name, flags);
        assert_eq!(output.status.code(), Some(code), "{flags}");
        assert!(err(&output).contains(advice), "{flags}: {}", err(&output));
    }
    for name in [right, wrong] {
        assert!(!err(&run(name, "")).contains("raise"));
    }
    // An unfinished explanation must not blame the operation that happens to be the last one.
    let unfinished = out(&run(wrong, "--explain-time 0"));
    assert!(!unfinished.contains("* events"), "{unfinished}");
}

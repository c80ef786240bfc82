//! Tests of the `harness` command: exit codes, error messages of one line, and no leftover
//! processes or mounts.

mod ends;
mod lists;
mod long_run;
mod machine;
mod refusals;
mod runs;

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output};
use std::time::{Duration, Instant};

use crate::runner::{HARNESS, NODE, ordeal};

fn run(arguments: &[&str]) -> Output {
    ordeal()
        .args(arguments)
        .output()
        .expect("the harness starts")
}

/// Panics unless the command exits with `code` and its error message is one line that contains all
/// `words`.
fn refused(arguments: &[&str], code: i32, words: &[&str]) {
    let output = run(arguments);
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(
        output.status.code(),
        Some(code),
        "{arguments:?} said: {said}"
    );
    assert_eq!(said.trim().lines().count(), 1, "{arguments:?} said: {said}");
    for word in words {
        assert!(said.contains(word), "{arguments:?} said: {said}");
    }
}

/// Starts a run that lasts longer than any test. Returns it with its folder as soon as a line of
/// `file` contains `text`.
fn begin(out: &Path, arguments: &[&str], file: &str, text: &str) -> (Child, PathBuf) {
    let mut child = ordeal()
        .args(arguments)
        .arg("--out")
        .arg(out)
        .spawn()
        .expect("the harness starts");
    let folder = out.join("latest");
    let patience = Instant::now() + Duration::from_secs(240);
    loop {
        let written = fs::read_to_string(folder.join(file)).unwrap_or_default();
        if written.lines().any(|line| line.contains(text)) {
            return (
                child,
                folder.canonicalize().expect("latest points at a folder"),
            );
        }
        assert!(
            child.try_wait().expect("a child").is_none(),
            "the run ended early"
        );
        if Instant::now() > patience {
            let _ = child.kill();
            panic!("the run did not come so far");
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Returns the processes that run a program from the run in `folder`.
fn processes(folder: &Path) -> Vec<String> {
    let mut found = Vec::new();
    for entry in fs::read_dir("/proc").expect("/proc").flatten() {
        if let Ok(bytes) = fs::read(entry.path().join("cmdline")) {
            let line = String::from_utf8_lossy(&bytes).replace('\0', " ");
            if line.contains(&format!("{}/bin/", folder.display())) {
                found.push(line);
            }
        }
    }
    found
}

fn signal(child: &Child, signal: nix::sys::signal::Signal) {
    let pid = nix::unistd::Pid::from_raw(child.id() as i32);
    nix::sys::signal::kill(pid, signal).expect("the harness lives");
}

/// Returns the last JSON object that a run with `--json-lines` printed.
fn last_object(output: &Output) -> serde_json::Value {
    let said = String::from_utf8_lossy(&output.stdout);
    serde_json::from_str(said.lines().last().unwrap_or_default()).expect("JSON")
}

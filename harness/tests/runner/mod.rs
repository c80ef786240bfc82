//! The one way in which tests start the harness.

mod stored;

use std::fs;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use serde_json::Value;
use tempfile::TempDir;

pub(crate) use stored::{FLAGS, is_recording, record, stored, unpack};

pub(crate) const HARNESS: &str = env!("CARGO_BIN_EXE_harness");
/// The built-in store.
pub(crate) const NODE: &str = env!("CARGO_BIN_EXE_ordeal-node");
/// Where the last run is, unless its flags have `--out`.
pub(crate) const LATEST: &str = "results/latest";
/// Most tries of a run on an overloaded machine.
const TRIES: u32 = 4;
/// The words with which a verdict names an overload as its reason. The summary of many runs always has the share of overload.
const OVERLOADS: [&str; 2] = [
    "but the machine was overloaded",
    "this machine was overloaded",
];

/// Returns the harness without arguments, for a test that signals it or needs more than words as flags.
pub(crate) fn ordeal() -> Command {
    let mut command = Command::new(HARNESS);
    command
        .env_remove("GITHUB_STEP_SUMMARY")
        .env_remove("COLUMNS")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    command
}

/// Returns the harness with these flags, which spaces separate.
pub(crate) fn command(directory: &Path, flags: &str) -> Command {
    let mut command = ordeal();
    command
        .args(flags.split_whitespace())
        .current_dir(directory);
    command
}

/// Runs the harness to its end.
pub(crate) fn run(directory: &Path, flags: &str) -> Outcome {
    finish(&mut command(directory, flags))
}

/// Runs a command to its end. A run that is unknown because the tests beside it overloaded the machine says nothing about
/// the harness, so such a run gets further tries.
pub(crate) fn finish(command: &mut Command) -> Outcome {
    let mut outcome = Outcome::from(command.output().expect("the command starts"));
    for _ in 1..TRIES {
        let said = one_line(&outcome.said);
        if outcome.code == 2 && OVERLOADS.iter().any(|words| said.contains(words)) {
            outcome = Outcome::from(command.output().expect("the command starts"));
        }
    }

    if let Some(directory) = command.get_current_dir() {
        outcome.failures = failures(&directory.join(LATEST));
    }
    outcome
}

/// Returns a new directory with these files, each as its name and its text.
pub(crate) fn directory_with(files: &[(&str, &str)]) -> TempDir {
    let directory = tempfile::tempdir().expect("a directory");
    for (name, text) in files {
        fs::write(directory.path().join(name), text).expect("a file");
    }
    directory
}

/// Reads a file of the last run in a directory.
#[track_caller]
pub(crate) fn read(directory: &Path, name: &str) -> String {
    fs::read_to_string(directory.join(LATEST).join(name)).expect("the run wrote it as text")
}

/// How a command ended.
#[derive(Debug)]
pub(crate) struct Outcome {
    /// -1 if a signal ended the command.
    pub(crate) code: i32,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
    /// Both outputs.
    pub(crate) said: String,
    /// Failures of the last run in the command's directory, each as `class: key`.
    failures: Vec<String>,
}

impl From<Output> for Outcome {
    fn from(output: Output) -> Outcome {
        let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();

        Outcome {
            code: output.status.code().unwrap_or(-1),
            said: format!("{stdout}{stderr}"),
            stdout,
            stderr,
            failures: Vec::new(),
        }
    }
}

impl Outcome {
    /// Demands an exit code, and parts of the output. A line break counts as a space.
    #[track_caller]
    pub(crate) fn expect(self, code: i32, parts: &[&str]) -> Outcome {
        assert_eq!(self.code, code, "{}", self.said);

        let line = one_line(&self.said);
        for part in parts {
            let is_there = self.said.contains(part) || line.contains(part);
            assert!(is_there, "'{part}' is not in {}", self.said);
        }
        self
    }

    /// Demands exactly these failures, each as `class: key`.
    #[track_caller]
    pub(crate) fn expect_failures(self, failures: &[&str]) -> Outcome {
        assert_eq!(self.failures, failures, "{}", self.said);
        self
    }

    /// Demands one failure. Whether the run has others may be chance.
    #[track_caller]
    pub(crate) fn expect_failure(self, failure: &str) -> Outcome {
        let is_there = self.failures.iter().any(|found| found == failure);
        assert!(is_there, "only {:?}: {}", self.failures, self.said);
        self
    }
}

fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn failures(run: &Path) -> Vec<String> {
    let file = fs::read(run.join(records::VERDICT)).unwrap_or_default();
    let verdict: Value = serde_json::from_slice(&file).unwrap_or_default();

    let name = |failure: &Value| {
        let field = |name: &str| failure["symptom"][name].as_str().unwrap_or_default();
        format!("{}: {}", field("class"), field("key"))
    };
    let listed = verdict["failures"].as_array().into_iter().flatten();
    listed.map(name).collect()
}

/// Compares a text with a file of the workspace. With `REWRITE_GOLDEN` it writes that file.
#[track_caller]
pub(crate) fn golden(name: &str, text: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).with_file_name(name);
    if std::env::var_os("REWRITE_GOLDEN").is_some() || is_recording() {
        fs::write(&path, text).expect("it can be written");
    }

    let reviewed = fs::read_to_string(&path).unwrap_or_default();
    let mut pairs = text.lines().zip(reviewed.lines());
    let changed = pairs.find(|(now, before)| now != before);
    assert!(
        text == reviewed,
        "{name} is behind, first in {changed:?}: run scripts/rewrite-golden, and read the diff"
    );
}

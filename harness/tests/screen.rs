//! Tests that a verdict fits on a screen, and that what it leaves out is still in the run's files.

use std::fs;
use std::path::Path;

use crate::runner::{self, LATEST, read};

/// Checks a stored run on a screen of this width. Returns the verdict, and the directory.
fn on_screen(name: &str, columns: usize) -> (String, tempfile::TempDir) {
    let directory = tempfile::tempdir().expect("a directory");
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored");
    let archive = stored.join(format!("{name}.tar.xz"));
    runner::unpack(&archive, &directory.path().join(LATEST));

    let mut check = runner::command(directory.path(), &format!("check {LATEST}"));
    let outcome = runner::finish(check.env("COLUMNS", columns.to_string()));
    (outcome.stdout, directory)
}

#[test]
fn a_failure_fits_on_a_screen_and_its_commands_stay_whole() {
    for name in ["any-winner-without-sync", "deaf-leader-stays"] {
        let (said, _directory) = on_screen(name, 100);
        let (text, commands) = said.split_once("  report: ").expect(&said);

        assert!(said.lines().count() <= 25, "{said}");
        assert!(text.lines().all(|it| it.chars().count() <= 100), "{said}");
        assert_eq!(text.matches("\n  ok ").count(), 1, "{said}");

        let (narrow, _directory) = on_screen(name, 30);
        assert!(narrow.ends_with(commands), "{narrow}");
        assert!(commands.contains(" shrink 'results/latest'\n"), "{said}");
    }
}

#[test]
fn the_report_has_what_the_terminal_leaves_out() {
    for (name, words) in [
        ("separate-libraries", "recovery was not checked"),
        ("lost-shard", "could not be read at the end"),
        ("lost-shard", "accept4"),
    ] {
        let (said, directory) = on_screen(name, 1000);
        assert!(!said.contains(words), "{said}");
        assert!(read(directory.path(), "report.html").contains(words));
    }
}

#[test]
fn a_valid_verdict_quotes_the_first_fatal_line() {
    let (said, directory) = on_screen("late-shard", 1000);
    assert!(!said.contains("fatal"), "{said}");

    let mut ending: serde_json::Value =
        serde_json::from_str(&read(directory.path(), records::ENDING)).expect("JSON");
    let line = |text| serde_json::json!({"log": "nodes/n1.log", "time_ns": 1, "text": text});
    ending["fatal_lines"] = [line("CRITICAL <b> is torn"), line("FATAL later")].into();
    let path = directory.path().join(LATEST).join(records::ENDING);
    fs::write(path, ending.to_string()).expect("a file");

    let words = "2 distinct fatal or critical lines; the first is in nodes/n1.log: CRITICAL ";
    runner::run(directory.path(), &format!("check {LATEST}")).expect(0, &[words]);
    assert!(read(directory.path(), records::VERDICT).contains(words));
    assert!(read(directory.path(), records::REPORT).contains(&format!("{words}&lt;b&gt;")));
}

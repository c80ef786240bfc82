//! Tests of the fault `failpoint` on the built-in store. `.ci/run mechanisms` has those on real databases.

use std::path::Path;

use nemesis::portable;
use records::plan::layout::Layout;
use records::run::load::StoredRun;

use crate::runner::{self, NODE};

/// Does a run that must end with this exit code. Returns its output.
#[track_caller]
fn run(directory: &Path, flags: &str, code: i32) -> String {
    let mut command = runner::command(directory, &format!("--nodes=1 --rate=300 {flags}"));
    runner::finish(command.args(["--binary", NODE]))
        .expect(code, &[])
        .said
}

#[test]
fn a_schedule_repeats_the_function_that_a_failpoint_chose() {
    let directory = tempfile::tempdir().unwrap();
    let first = || {
        StoredRun::read(&directory.path().join("results/latest"))
            .unwrap()
            .injections
            .remove(0)
    };
    run(
        directory.path(),
        "--nemesis failpoint:function=^node::storage:::then=kill --interval 0.5 --time 4",
        0,
    );
    let chosen = first();
    assert!(
        chosen.description.contains("held at \"node::storage::"),
        "{chosen:?}"
    );
    let entry = portable::entry(&chosen, &Layout::single(1), |_| None);
    std::fs::write(directory.path().join("one.toml"), portable::file(&[entry])).unwrap();
    run(directory.path(), "--schedule one.toml --time 4", 0);
    assert_eq!(first().description, chosen.description);
}

#[test]
#[ignore = "a live run"]
fn live_a_failpoint_that_cannot_act_gives_no_valid_run() {
    let directory = tempfile::tempdir().unwrap();
    for (settings, code, words) in [
        (
            "function=nowhere_at_all",
            2,
            "no function outside the runtime matches",
        ),
        ("function=^main$", 2, "no thread reached"),
        ("function=(", 64, "no regular expression"),
        ("then=partition", 64, "more --nodes"),
        (
            "then=power-loss --crash-model process",
            64,
            "--crash-model power-loss",
        ),
    ] {
        let said = run(
            directory.path(),
            &format!("--interval 0.1 --time 2 --nemesis failpoint:{settings}"),
            code,
        );
        assert!(said.contains(words), "{said}");
    }
}

//! Tests of `ordeal crash`, and of the user's commands as judges of crash states.

use std::process::Command;

use super::Suite;

/// A program that replaces a file, and a check of the acknowledged value.
fn store(sync: &str) -> Suite {
    let suite = Suite::new("", &[]);
    suite.script("create", "echo old >value");
    suite.script(
        "load",
        &format!("echo new >next; sync next; mv next value; {sync} echo saved"),
    );
    suite.script(
        "verify",
        r#"[ ! -s "$ORDEAL_OUTPUT" ] || grep -qx new value || { echo the value is lost; exit 3; }"#,
    );
    suite
}

const CRASH: &str = "crash --seed 1 --setup ./create --check ./verify -- ./load";

#[test]
#[ignore = "a live run"]
fn live_a_missing_sync_fails_the_check_and_its_fix_passes_in_every_state() {
    let suite = store("");
    suite.harness(CRASH, 1, &["the check fails", "the value is lost"]);
    let page = suite.read("report.html");
    let (_, body) = page.split_once("<body").unwrap();
    for word in [
        "cluster",
        "eventually_",
        "singleton_",
        " on n1",
        "a copy fails",
    ] {
        assert!(!body.contains(word), "{word}");
    }

    let mut states = std::fs::read_dir(suite.path("results/latest/crash-states")).unwrap();
    let script = states.next().unwrap().unwrap().path().join("start-n1.sh");
    let output = Command::new(script).output().unwrap();
    assert_eq!(output.stdout, b"the value is lost\n");
    assert_eq!(output.status.code(), Some(3));
    suite.harness(
        "--replay results/latest",
        1,
        &["starting on the files of", "the value is lost"],
    );

    suite.script(
        "load",
        "echo new >next; sync next; mv next value; sync .; echo saved",
    );
    let first = std::fs::read_dir(suite.path("results")).unwrap().flatten();
    let mut runs = Vec::from_iter(
        first
            .map(|run| run.path())
            .filter(|run| run.join("crash-states.json").exists()),
    );
    runs.retain(|run| !run.is_symlink());
    runs.sort();
    suite.harness(
        &format!("--replay {}", runs[0].display()),
        0,
        &["The test now passes"],
    );

    store("sync .;").harness(CRASH, 0, &["tested every crash point"]);
}

#[test]
#[ignore = "a live run"]
fn live_a_fix_in_a_module_beside_the_script_counts_as_a_change() {
    let suite = store("");
    let script = "import os, store\nos.system(store.SAVE)\nprint('saved')\n";
    suite.write("load.py", script, 0o644);
    let save = |sync: &str| {
        let module = format!("SAVE = 'echo new >next; sync next; mv next value; {sync}'");
        suite.write("store.py", &module, 0o644);
    };

    save("");
    let crash = "crash --seed 1 --setup ./create --check ./verify -- python3 -B ./load.py";
    suite.harness(crash, 1, &["the value is lost"]);

    save("sync .");
    let replay = "crash --replay results/latest";
    suite.harness(replay, 0, &["The test now passes"]);
}

#[test]
#[ignore = "a live run"]
fn live_a_crash_before_any_change_is_placed_at_the_start_of_the_program() {
    let suite = store("");
    let crash = "crash --seed 1 --check ./exists -- ./create";
    suite.script("exists", "test -e value");

    suite.harness(crash, 1, &["right after the start of the program"]);
    let replay = "crash --replay results/latest --assume-changed";
    suite.harness(replay, 1, &["ran 2 times"]);
}

#[test]
#[ignore = "a live run"]
fn live_two_bugs_with_one_symptom_are_both_named_and_a_printed_secret_is_masked() {
    let suite = Suite::new("", &[]);
    suite.script("create", ": >a; echo old >b");
    suite.script(
        "load",
        r#"echo x >a; echo "saved $TOKEN"; sync a; echo new >b; sync b"#,
    );
    suite.script(
        "verify",
        r#"[ -s b ] && { [ ! -s "$ORDEAL_OUTPUT" ] || [ -s a ]; }"#,
    );

    let flags = CRASH.replace("--seed 1", "--seed 1 --env TOKEN=Secret99");
    let said = [
        "an fsync of a is missing",
        "saved ********",
        "a kill is enough",
    ];
    suite.harness(&flags, 1, &said);
    for file in ["verdict.json", "crash-states.json", "report.html"] {
        assert!(!suite.read(file).contains("Secret99"), "{file}");
    }
}

#[test]
#[ignore = "a live run"]
fn live_no_crash_is_blamed_for_a_check_that_always_fails_and_a_hang_proves_nothing() {
    let suite = store("");
    suite.harness(
        "crash --check false -- ./load",
        1,
        &["did not pass on the files without a crash"],
    );
    suite.harness(
        "crash --check true -- false",
        1,
        &["the program itself failed"],
    );

    suite.harness("crash --check true -- true", 2, &["changed no file"]);

    suite.script("hang", "sleep 60; true");
    let flags = "crash --command-timeout 1 --setup ./hang --check true -- true";
    suite.harness(flags, 66, &["the setup did not end within 1s"]);

    suite.script("verify", "[ -e value ] || { echo retrying; sleep 60; }");
    let flags = "crash --command-timeout 1 --check ./verify -- ./load";
    let said = [
        "did not end within 1s",
        "retrying",
        "Its files: crash-states/",
    ];
    suite.harness(flags, 2, &said);
}

#[test]
#[ignore = "a live run"]
fn live_crash_states_that_no_check_judges_leave_the_run_unknown() {
    let scripts = [
        ("singleton_driver_write", "echo 1 >value"),
        ("finally_read", "true"),
    ];
    let suite = Suite::new("service = 'node'", &scripts);
    suite.run(
        "--nemesis none --time 1 --crash-states",
        2,
        &["no check could run on a copy"],
    );
}

#[test]
#[ignore = "a live run"]
fn live_a_file_with_both_names_blames_the_old_directory() {
    let suite = Suite::new("", &[]);
    suite.script("create", "mkdir todo done; echo job >todo/1");
    suite.script("verify", r#"[ "$(cat todo/* done/* 2>/dev/null)" = job ]"#);

    suite.script("load", "mv todo/1 done/1; sync done");
    suite.harness(CRASH, 1, &["an fsync of the directory todo is missing"]);

    suite.script("load", "mv todo/1 done/1; sync todo done");
    suite.harness(CRASH, 0, &[]);
}

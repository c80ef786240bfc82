//! Tests that `ordeal crash` gives a check all that the program has left, and is valid only with evidence.

use std::fs::File;
use std::process::Command;

use super::Suite;
use crate::runner::HARNESS;

const SAFE: &str = "for n in 1 2 3; do echo $n >>log; sync log; echo $n; done";
const UNSAFE: &str = "for n in 1 2 3; do echo $n >>log; echo $n; done";
const VERIFY: &str = r#"while read -r n; do grep -aqx $n log || { echo $n is lost; exit 1; }; done <"$ORDEAL_OUTPUT""#;

const CHECK: &str = "crash --seed 1 --setup ./create --check ./verify -- ./load";
const DUMP: &str = "crash --seed 1 --setup ./create --dump ./verify -- ./load";

/// Returns the three scripts of a test. The setup creates an empty `log`.
fn scripts(load: &str, verify: &str) -> Suite {
    let suite = Suite::new("", &[]);
    for (name, lines) in [("create", ": >log"), ("load", load), ("verify", verify)] {
        suite.write(name, &format!("#!/bin/sh\n{lines}\n"), 0o755);
    }
    suite
}

fn with(flags: &str) -> String {
    CHECK.replace("--seed 1", &format!("--seed 1 {flags}"))
}

#[test]
#[ignore = "a live run"]
fn live_a_state_has_home_and_tmpdir_and_the_times_that_the_program_saw() {
    let in_home = |text: &str| format!("cd; : >>log; sync . log; {text}");
    let said = ["an fsync of $HOME/log is missing", "failed", "[[known]]"];
    scripts(&in_home(UNSAFE), &in_home(VERIFY)).harness(CHECK, 1, &said);

    let load = r#"mkdir d; echo x >d/f; sync d/f d .; stat -c %y d d/f >"$TMPDIR/next"
        sync "$TMPDIR/next"; mv "$TMPDIR/next" times; sync .; echo saved"#;
    let verify = r#"mkdir "$TMPDIR/export" || exit
        [ ! -s "$ORDEAL_OUTPUT" ] || stat -c %y d d/f | cmp - times"#;
    scripts(load, verify).harness(CHECK, 0, &["tested every crash point"]);
}

#[test]
#[ignore = "a live run"]
fn live_the_program_gets_standard_input_and_the_variables_that_choose_code() {
    let suite = scripts(
        r#". "$PERL5LIB/store"; while read -r n; do save $n; done"#,
        VERIFY,
    );
    suite.write("lib/store", "save() { echo $1 >>log; echo $1; }", 0o644);
    suite.write("items", "1\n2\n", 0o644);

    let late_pipe = format!(
        "(sleep 1.5; cat items) | '{HARNESS}' {}",
        with("--repeat 2")
    );
    let output = Command::new("sh")
        .args(["-c", &late_pipe])
        .current_dir(suite.path(""))
        .env("PERL5LIB", "lib")
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(1), "{output:?}");

    for flags in [CHECK.into(), with("--repeat 2")] {
        let output = Command::new(HARNESS)
            .args(flags.split(' '))
            .current_dir(suite.path(""))
            .env("PERL5LIB", "lib")
            .stdin(File::open(suite.path("items")).unwrap())
            .output()
            .unwrap();
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        assert!(suite.read("verdict.json").contains("is lost"), "{flags}");
    }
}

#[test]
#[ignore = "a live run"]
fn live_a_test_that_proves_nothing_is_unknown_and_says_what_to_change() {
    let lenient = scripts(UNSAFE, "true");
    lenient.harness(CHECK, 2, &["cannot fail", "--lenient"]);
    lenient.harness(DUMP, 2, &["the dump stays the same"]);
    lenient.harness(&with("--lenient"), 0, &[]);

    let buffered = "seq 3 >log; sync log; cat log";
    scripts(buffered, VERIFY).harness(CHECK, 2, &["waited in a buffer"]);
    scripts(&format!("{UNSAFE} >&2"), VERIFY).harness(CHECK, 2, &["only to standard error"]);

    let outside = |text: &str| format!(r#": >started; cd "$ORDEAL_HERE"; {text}"#);
    scripts(&outside(UNSAFE), &outside(VERIFY)).harness(CHECK, 2, &["outside the recorded disk"]);

    let endless = scripts(&format!("{SAFE}; sleep 60"), VERIFY);
    endless.harness(&with("--time 2"), 2, &["killed at its time limit"]);

    let many_kinds = "for name in a b c d e f g h i j k l; do echo x >$name; sync $name; done";
    let slow = scripts(
        &format!("{SAFE}; {many_kinds}"),
        &format!("sleep 1; {VERIFY}"),
    );
    slow.harness(&with("--time 5 --jobs 1"), 2, &["the time was over before"]);
}

#[test]
#[ignore = "a live run"]
fn live_a_line_counts_when_it_is_printed_or_its_time_is_not_trusted() {
    let perl = r#"perl -e 'open L, ">>log"; syswrite L, "1\n"; print "1\n"; L->sync'"#;
    scripts(perl, VERIFY).harness(CHECK, 1, &["1 is lost"]);
    scripts(&format!("{perl} | cat"), VERIFY).harness(
        &with("--crash-model process"),
        2,
        &["through a pipe"],
    );

    let only_numbers = VERIFY.replace("grep", "[ $n = done ] || grep");
    let on_error = "echo 1 >>log; echo 1 >&2; sync log; echo done";
    scripts(on_error, &only_numbers).harness(CHECK, 2, &["only to standard error"]);

    let save = "save() { echo $1 >next; sync next; mv next log; sync .; }";
    let late = format!("{save}; save 1; save 2; echo 1; echo 2; save 3; echo 3");
    let at_most_one_more =
        r#"n=$(( $(cat log) + 0 - $(wc -l <"$ORDEAL_OUTPUT") )); [ $n = 0 -o $n = 1 ]"#;
    scripts(&late, at_most_one_more).harness(CHECK, 2, &["that the program printed later"]);
    scripts(&late, "cat log").harness(DUMP, 2, &[r#"printed "2" without"#]);
    let in_pairs = format!(r"{save}; save 1; save 2; printf 'a\nb\n'; save 3; echo c");
    scripts(&in_pairs, "cat log").harness(DUMP, 2, &["ahead of its lines"]);

    let only_saved = VERIFY.replace("read -r n; do", "read -r word n; do [ $word != saved ] ||");
    let on_error = "echo 1 >>log; echo saved 1 >&2; echo 2 >>log; sync log; echo saved 2";
    scripts(on_error, &only_saved).harness(CHECK, 2, &["only to standard error"]);
    let on_error = format!("{save}; echo apple >&2; save apple; echo done");
    scripts(&on_error, "cat log").harness(DUMP, 2, &["only to standard error"]);
}

#[test]
#[ignore = "a live run"]
fn live_a_script_may_acknowledge_a_command_but_not_relay_its_lines() {
    let early = "for n in 1 2 3; do echo $n >>log; echo $n; sync log; done";
    for relay in [
        format!("for n in $({early}); do echo $n; done"),
        format!("({early}) >lines; while read -r n; do echo $n; sync .; done <lines"),
    ] {
        scripts(&relay, VERIFY).harness(CHECK, 2, &["through a pipe or a file"]);
    }

    let own = "for n in 1 2 3; do id=$(echo $n >>log; sync log); echo note >&2; echo $n; done";
    scripts(own, VERIFY).harness(CHECK, 0, &[]);
}

#[test]
#[ignore = "a live run"]
fn live_a_server_in_the_background_may_finish_its_work_and_is_then_killed() {
    let server = |work: &str| format!("(sleep 0.5; {work}; sleep 60) &");
    scripts(&server(UNSAFE), VERIFY).harness(CHECK, 1, &["is lost"]);
    scripts(&server(SAFE), VERIFY).harness(CHECK, 0, &["left processes behind"]);
}

#[test]
#[ignore = "a live run"]
fn live_parallel_checks_may_use_one_port_and_leave_their_server_running() {
    let listen = r#"python3 -c 'import os, socket, time
server = socket.create_server(("127.0.0.1", 7000))
os.fork() or time.sleep(60)' || exit"#;
    let suite = scripts(SAFE, &format!("{listen}\n{VERIFY}"));
    suite.harness(
        &with("--jobs 3"),
        0,
        &["3 checks at a time", "tested every crash point"],
    );

    let shared = format!(r#"echo x >"$ORDEAL_HERE/scratch"; {VERIFY}"#);
    scripts(SAFE, &shared).harness(CHECK, 0, &["the checks run one at a time"]);
}

#[test]
#[ignore = "a live run"]
fn live_the_recovery_is_crashed_too() {
    let load = "echo 1 >next; sync next; mv next journal; sync .; echo 1";
    let recover =
        |steps: &str| format!("[ ! -e journal ] || {{ n=$(cat journal); {steps}; }}\n{VERIFY}");

    let deletes_first = recover("rm journal; sync .; echo $n >log; sync log");
    scripts(load, &deletes_first).harness(CHECK, 1, &["after two simulated crashes"]);
    let deletes_last = recover("echo $n >log; sync log; rm journal");
    scripts(load, &deletes_last).harness(CHECK, 0, &["came from a second crash"]);

    let destroys = format!("{VERIFY}\nrm log");
    scripts(SAFE, &destroys).harness(CHECK, 0, &["not tested: a second crash"]);
}

#[test]
#[ignore = "a live run"]
fn live_a_dump_must_be_that_of_the_last_acknowledgement_or_of_the_next() {
    let replace = |sync: &str| {
        format!("for n in 1 2 3; do seq $n >next; sync next; mv next log; {sync} echo $n; done")
    };
    scripts(&replace("sync .;"), "cat log").harness(DUMP, 0, &["tested every crash point"]);

    let suite = scripts(&replace(""), "cat log");
    let said = [
        "printed wrong data",
        "an fsync of the data directory is missing",
        "  - ",
    ];
    suite.harness(DUMP, 1, &said);
    assert!(
        suite
            .read("report.html")
            .contains("The difference from the dump")
    );

    let script = suite.path("results/latest/crash-states/1/start-n1.sh");
    let output = Command::new(script).output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&output.stdout).contains("\n< "));
    suite.harness("--replay results/latest", 1, &["printed wrong data"]);

    let buffered = format!("{} >lines; cat lines", replace("sync .;"));
    scripts(&buffered, "cat log").harness(DUMP, 2, &["through a pipe or a file"]);
    scripts(SAFE, "cat log; date +%N").harness(DUMP, 2, &["on a copy of those files"]);
}

#[test]
#[ignore = "a live run"]
fn live_a_flaky_check_gets_no_cause_and_a_kill_comes_first() {
    let flaky = r#"echo >>"$ORDEAL_HERE/calls"; [ $(wc -l <"$ORDEAL_HERE/calls") != 8 ] || exit"#;
    let suite = scripts(SAFE, &format!("{flaky}\n{VERIFY}"));
    let said = suite.harness(&with("--jobs 1"), 2, &["passed when it ran again"]);
    assert!(!said.contains("The cause"), "{said}");

    let load = format!("{UNSAFE}; sync log; : >busy; rm busy; sync .");
    let verify = format!("[ ! -e busy ] || {{ echo it is busy; exit 1; }}\n{VERIFY}");
    let said = scripts(&load, &verify).harness(CHECK, 1, &["tested: "]);
    let kill = said.find("a kill is enough").unwrap();
    assert!(
        kill < said.find("an fsync of log is missing").unwrap(),
        "{said}"
    );
}

#[test]
#[ignore = "a live run"]
fn live_a_check_that_cannot_be_started_is_a_usage_error() {
    let endless = scripts(SAFE, "yes");
    endless.harness(DUMP, 64, &["more than 64 MiB"]);

    let suite = scripts(SAFE, "python3 ./missing.py");
    suite.harness(
        "crash --check ./verfy -- ./load",
        64,
        &["cannot be started"],
    );

    let words = ["crash", "--check", "python3 ./missing.py", "--", "./load"];
    let output = Command::new(HARNESS)
        .args(words)
        .current_dir(suite.path(""))
        .output();
    assert_eq!(output.unwrap().status.code(), Some(64));
}

#[test]
#[ignore = "a live run"]
fn live_a_dump_cannot_make_its_own_losses_legal() {
    let save = "seq 2 >next; sync next; mv next log; sync .";
    let saves_at_exit = scripts(&format!("echo 1; echo 2; {save}; echo done"), "cat log");
    saves_at_exit.harness(
        DUMP,
        2,
        &[r#"printed "1", "2" without"#, "--acknowledgements"],
    );

    let marking = |pattern| DUMP.replace("--dump", &format!("--acknowledgements {pattern} --dump"));
    saves_at_exit.harness(&marking("^done$"), 0, &[]);
    saves_at_exit.harness(
        &marking("saved"),
        2,
        &["no line on standard output matches"],
    );

    let said = [r#"acknowledged "1", "2" before the data"#];
    saves_at_exit.harness(&marking("^[12]$"), 2, &said);
    saves_at_exit.harness(&marking("("), 64, &["(unclosed group)"]);

    let never_saves = scripts(&format!("{save}; echo 2; echo 3"), "cat log");
    never_saves.harness(DUMP, 2, &[r#"printed "3" without"#]);
    let one_behind = format!("{save}; echo 3; {}", save.replace('2', "3"));
    scripts(&one_behind, "cat log").harness(DUMP, 2, &["changed after the last acknowledgement"]);

    let empties_log = "grep -ax '[0-9]' log; : >log; sync log";
    scripts(SAFE, empties_log).harness(DUMP, 2, &["a second dump does not repeat"]);

    let creates_log = "for n in 1 2 3; do echo $n >>new; sync new .; echo $n; done";
    scripts(creates_log, "sed -n '/^[0-9]$/p' new").harness(DUMP, 0, &[]);
}

#[test]
#[ignore = "a live run"]
fn live_the_entry_for_a_wrong_dump_excuses_only_its_files() {
    let load = "for file in cache money; do echo 1 >$file; sync $file; echo $file; done";
    let suite = scripts(load, "grep -H '' cache money; true");
    suite.write("create", "#!/bin/sh\necho 0 >cache; echo 0 >money\n", 0o755);
    let flags = DUMP.replace("--seed 1", "--seed 1 --crash-model process");
    suite.harness(&flags, 1, &[r#"files = ["cache", "money"]"#]);

    for (files, code) in [("'cache'", 1), ("'cache', 'money'", 0)] {
        let entry = "format = 1\n[[known]]\nclass = 'command'\nwhat_pattern = 'wrong data'\nreason = 'accepted'";
        suite.write(
            "known.toml",
            &format!("{entry}\nfiles = [{files}]\n"),
            0o644,
        );
        suite.harness(
            &flags.replace("--seed 1", "--seed 1 --known known.toml"),
            code,
            &[],
        );
    }
}

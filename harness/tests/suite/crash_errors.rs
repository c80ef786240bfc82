//! Tests that `ordeal crash --errors` finds each way to mishandle an I/O error, and passes a store that handles them.

use super::Suite;

const COMMAND: &str = "crash --seed 1 --setup ./create --check ./verify -- ./load";

/// A log of three records. `BUG` is replaced by the name of a bug.
const STORE: &str = r#"#!/usr/bin/python3 -S
import os, sys, time
bug, padding = "BUG", b" " + b"x" * 3000

if sys.argv[0].endswith("load"):
    log = os.open("log", os.O_WRONLY | os.O_APPEND)
    for number in (1, 2, 3):
        rest = b"%d%s\n" % (number, padding)
        while rest:
            rest = rest[os.write(log, rest):] * (bug != "ignores short writes")
        try:
            os.fsync(log)
        except OSError:
            time.sleep(600 * (bug == "hangs after a failed sync"))
            if bug != "repeats a failed sync":
                raise
            os.fsync(log)
        print(number, flush=True)
    sys.exit()

try:
    lines = open("log", "rb").read().split(b"\n")[:-1]
except OSError:
    if bug != "takes a failed read for an empty log":
        raise
    lines = []
whole = 0
while whole < len(lines) and lines[whole] == b"%d%s" % (whole + 1, padding):
    whole += 1
os.truncate("log", whole * (len(padding) + 2))
if whole < len(open(os.environ["ORDEAL_OUTPUT"]).readlines()):
    sys.exit("a record is lost")
"#;

fn store(bug: &str) -> Suite {
    let suite = Suite::new("", &[]);
    suite.write("create", "#!/bin/sh\n: >log\n", 0o755);
    for name in ["load", "verify"] {
        suite.write(name, &STORE.replace("BUG", bug), 0o755);
    }
    suite
}

fn with_errors() -> String {
    COMMAND.replace("crash", "crash --errors")
}

#[test]
#[ignore = "a live run"]
fn live_a_store_that_exits_after_an_error_is_valid() {
    store("none").harness(&with_errors(), 0, &["I/O errors at 4 kinds of calls"]);
}

#[test]
#[ignore = "a live run"]
fn live_a_repeated_sync_fails_only_with_errors() {
    let suite = store("repeats a failed sync");
    suite.harness(COMMAND, 0, &["I/O errors", "--errors injects them"]);

    let said = ["a failed fsync was ignored", "a record is lost"];
    suite.harness(&with_errors(), 1, &said);
}

#[test]
#[ignore = "a live run"]
fn live_a_program_that_is_killed_after_its_error_is_not_valid() {
    let flags = with_errors().replace("--errors", "--errors --time 10");
    let said = ["failed with EIO, and the program hung and was killed"];
    store("hangs after a failed sync").harness(&flags, 2, &said);
}

#[test]
#[ignore = "a live run"]
fn live_a_short_write_and_a_failed_read_of_the_recovery_must_be_handled() {
    store("ignores short writes").harness(&with_errors(), 1, &["the error is not handled"]);

    let said = ["read number 1 failed with EIO", "a record is lost"];
    store("takes a failed read for an empty log").harness(&with_errors(), 1, &said);
}

#[test]
#[ignore = "a live run"]
fn live_a_failed_read_of_the_program_must_be_handled() {
    let suite = Suite::new("", &[]);
    let load = "old=$(cat log); echo $old new >next && sync next && mv next log && sync .";
    let verify = "grep -q old log || { echo the old record is lost; exit 1; }";
    for (name, text) in [
        ("create", "echo old >log"),
        ("load", load),
        ("verify", verify),
    ] {
        suite.write(name, &format!("#!/bin/sh\n{text}\n"), 0o755);
    }
    let said = ["read number 1 failed with EIO, and the program exited with 0"];
    suite.harness(&with_errors(), 1, &said);
}

#[test]
#[ignore = "a live run"]
fn live_the_entry_for_one_failed_call_excuses_no_other() {
    let suite = store("repeats a failed sync");
    suite.write("known.toml", "format = 1\n", 0o644);
    let command = with_errors().replace("--errors", "--errors --known known.toml");
    let said = suite.harness(&command, 1, &["line = \"an fsync of log failed with EIO\""]);

    let (_, offered) = said.split_once("[[known]]").unwrap();
    let (fields, _) = offered.split_once("reason =").unwrap();
    let known = format!("format = 1\n[[known]]{fields}reason = 'accepted'\n");
    suite.write("known.toml", &known, 0o644);
    suite.harness(&command, 0, &["known"]);

    let other = store("ignores short writes");
    other.write("known.toml", &known, 0o644);
    other.harness(&command, 1, &["a record is lost"]);
}

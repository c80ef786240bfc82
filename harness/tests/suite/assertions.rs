//! Records of assertions, from scripts and through the library.

use std::collections::BTreeSet;
use std::fs;

use super::{CALM, Suite};
use crate::left_out::left_out;

pub const FALSE: &str = r#"{"antithesis_assert": {"assert_type": "always", "condition": false, "message": "<i>sane", "hit": true, "must_hit": true}}"#;

#[test]
#[ignore = "a live run"]
fn live_a_failure_survives_the_next_process_that_truncates_the_local_output() {
    let suite = Suite::new("", &[("singleton_driver_a", "")]);
    let write = |record: &str| format!("echo '{record}' > $ANTITHESIS_SDK_LOCAL_OUTPUT");
    suite.script(
        "server",
        &format!("{}; {}; exec sleep 600", write(FALSE), write("{}")),
    );
    suite.run(
        &format!("{CALM} --sandbox off"),
        1,
        &["assertion \"<i>sane\" failed at", "on n1"],
    );
    let report = suite.read("report.html");
    assert!(
        report.contains("Invalid:</strong> assertion &quot;&lt;i&gt;sane")
            && !report.contains("<i>sane")
    );
    fs::remove_file(suite.path("results/latest/assertions.jsonl")).unwrap();
    suite.harness("check results/latest", 1, &["sane"]);
    suite.run(
        "--nemesis none --time 600 --stop-on-violation",
        1,
        &["the run ends here"],
    );
    suite.script("server", &format!("{}; exit 1", write(FALSE)));
    suite.run(CALM, 1, &["sane"]);
}

#[test]
fn stored_a_malformed_record_is_counted_and_quoted() {
    let driver =
        "assert always true fine; printf 'oops\\n\\n{\"cut' >> $ANTITHESIS_OUTPUT_DIR/sdk.jsonl";
    Suite::new("", &[("singleton_driver_a", driver)]).stored(
        "malformed-records",
        CALM,
        2,
        &["2 malformed records", "`oops`"],
    );
}

#[test]
#[ignore = "a live run"]
fn live_the_library_keeps_records_and_its_numbers_follow_the_seed() {
    let draw = format!(
        "#!/usr/bin/env python3\nimport ctypes, os\nlibrary = ctypes.CDLL('/usr/lib/libvoidstar.so')
library.fuzz_json_data(b'{{}}', 2)\nlibrary.fuzz_get_random()
if os.fork(): os.wait()
os.closerange(3, 99)
numbers = open('numbers', 'a')
print(library.fuzz_get_random(), file=numbers, flush=True)
library.fuzz_json_data(b'{FALSE}', {})\nos._exit(0)",
        FALSE.len()
    );
    let suite = Suite::new("", &[]);
    suite.write("tests/singleton_driver_a", &draw, 0o755);
    let mut drawn = Vec::new();
    for seed in [1, 1, 2] {
        let said = suite.run(&format!("{CALM} --seed {seed}"), 1, &[]);
        if said.contains("the sandbox cannot be created") {
            return left_out("the library needs the sandbox");
        }
        assert!(
            said.contains("was false in singleton_driver_a #1 (2 records)"),
            "{said}"
        );
        drawn.push(BTreeSet::from_iter(
            suite
                .read("nodes/commands/numbers")
                .lines()
                .map(String::from),
        ));
    }
    assert!(
        drawn[0].len() == 2 && drawn[0] == drawn[1] && drawn[0].is_disjoint(&drawn[2]),
        "{drawn:?}"
    );
    assert!(!fs::exists("/usr/lib/ordeal/inboxes").unwrap());
}

#[test]
#[ignore = "a live run"]
fn live_a_campaign_lists_what_no_run_has_reached() {
    let driver = "assert sometimes false never; assert sometimes $(mkdir $MARK && echo true || echo false) once";
    let suite = Suite::new(
        "environment.MARK = '{here}/mark'",
        &[("singleton_driver_a", driver)],
    );
    suite.write(
        "night.toml",
        "format = 1\nsystems = ['db.toml']\nfaults = ['none']\nrounds = 2\n[run]\ntime = 1",
        0o644,
    );
    let flags = "campaign night.toml --out night --github --junit junit.xml --fail-unreached";
    let said = suite.harness(
        flags,
        2,
        &["1 assertion never held in 2 runs", "sometimes \"never\""],
    );
    assert!(said.contains("::error title=never held"), "{said}");
    for file in ["night/index.html", "junit.xml"] {
        assert!(
            fs::read_to_string(suite.path(file))
                .unwrap()
                .contains("1 assertion never held in 2 runs"),
            "{file}"
        );
    }
    suite.run(CALM, 0, &["2 never held"]);
}

#[test]
#[ignore = "a live run"]
fn live_a_failure_counts_in_a_replaced_file_and_in_a_check() {
    let output = "$ANTITHESIS_OUTPUT_DIR/sdk.jsonl";
    let driver = format!(
        "exec 3>> {output}; rm {output} $ANTITHESIS_SDK_LOCAL_OUTPUT
        assert always false new '[nan]'; echo '{}' > $ANTITHESIS_SDK_LOCAL_OUTPUT
        sleep 0.2; echo '{FALSE}' >&3",
        FALSE.replace("sane", "local")
    );
    let suite = Suite::new(
        "[checks.rows]\ncommand = ['./check']",
        &[("singleton_driver_a", &driver)],
    );
    suite.script("check", "assert always false checked");
    suite.run(CALM, 1, &["4 of 4 assertions failed"]);
}

#[test]
#[ignore = "a live run"]
fn live_a_record_that_the_library_cannot_write_makes_the_run_unknown() {
    let driver = "#!/usr/bin/env python3\nimport ctypes, os, resource
library = ctypes.CDLL(os.environ['ORDEAL_INBOX'] + '/../../lib/libvoidstar.so')
resource.setrlimit(resource.RLIMIT_FSIZE, (0, 0))
library.fuzz_json_data(b'{}', 2)";
    let suite = Suite::new("", &[]);
    suite.write("tests/singleton_driver_a", driver, 0o755);
    suite.run(CALM, 2, &["could not write 1 record"]);
}

#[test]
#[ignore = "a live run"]
fn live_fail_unreached_passes_only_if_the_assertions_are_declared() {
    let flags = format!("{CALM} --fail-unreached");
    let suite = Suite::new("", &[]);
    for (driver, code, words) in [
        ("", 2, "no program reported an assertion"),
        ("assert always true a", 2, "nothing declared always \"a\""),
        ("assert always true a; declare_assertion always a", 0, ""),
    ] {
        suite.script("tests/singleton_driver_a", driver);
        suite.run(&flags, code, &[words]);
    }

    // This SDK has no scanner.
    suite.write("tests/antithesis/assertions.py", "reachable = print", 0o644);
    let driver = "#!/usr/bin/env python3\nfrom antithesis.assertions import reachable as seen\nif False: seen('far', {})";
    suite.write("tests/singleton_driver_a", driver, 0o755);
    suite.run(&flags, 2, &["reachable \"far\""]);
}

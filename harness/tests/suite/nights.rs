//! Tests of what a night must show, and of servers that do not start, with real runs.

use std::fs;

use super::Suite;

const CAMPAIGN: &str = "format = 1\nsystems = ['db.toml']\nfaults = ['none']\nrounds = 2\njobs = 1\n\
    [run]\ntime = 1\nrate = 20\ndrivers = 1";
const NIGHT: &str = "campaign night.toml --out night --unknown-is ok";

/// Returns a system whose server is ready once it has created the file `up`.
fn suite(server: &str) -> Suite {
    let scripts = [
        ("parallel_driver_write", "true"),
        ("finally_verify", "true"),
    ];
    let suite = Suite::new("", &scripts);

    let file = "format = 1\ncommands.directory = 'tests'\n\
        node = { command = ['./server', '{data}'], ready = ['test', '-e', '{data}/up'] }\n\
        cluster = { max_nodes = 1, recovers_within = 1, blame_for_failed_start = 'database' }";
    suite.write("db.toml", file, 0o644);
    suite.write("night.toml", CAMPAIGN, 0o644);
    suite.script("server", server);
    suite
}

#[test]
#[ignore = "a live run"]
fn live_a_known_crash_that_ends_every_run_before_its_check_leaves_the_night_unknown() {
    let suite = suite("touch $1/up");
    let called = suite.path("called");
    suite.script("tests/parallel_driver_write", &format!("touch {called:?}"));
    suite.script(
        "server",
        &format!(
            "rm -f {called:?}; touch $1/up; until [ -e {called:?} ]; do sleep 0.05; done\n\
             echo 'panic: the buffer is full'; exit 2"
        ),
    );
    let known = "[[known]]\nclass = 'crash'\nwhat = 'the buffer is full'\nreason = 'accepted'";
    suite.write("night.known.toml", known, 0o644);

    suite.harness(
        NIGHT,
        2,
        &["no run of db shows that finally_verify ran to its end"],
    );
}

#[test]
#[ignore = "a live run"]
fn live_a_panic_at_one_start_is_a_finding_and_its_replay_skips_other_failed_starts() {
    let panic = "echo 'panic: the catalog is not open'; exit 2";
    let suite = suite(panic);
    let started = suite.path("started");
    suite.script(
        "server",
        &format!("if mkdir {started:?} 2>/dev/null; then {panic}; fi; touch $1/up; exec sleep 600"),
    );
    suite.harness(
        NIGHT,
        4,
        &["1 new", "a node crashes: the catalog is not open"],
    );

    let mut findings = fs::read_dir(suite.path("night/findings")).expect("a directory");
    let finding = findings.next().expect("a finding").expect("it is readable");
    let replay = format!("--replay {} --binary ./build", finding.path().display());

    suite.script("build", panic);
    suite.harness(&replay, 4, &["STILL THERE"]);
    suite.script("build", "echo 'panic: no such flag'; exit 2");
    suite.harness(&replay, 69, &["did not start"]);
}

//! The fault `request-point` in whole runs: between services, from commands, and from clients.

use std::process::Command;

use super::Suite;
use crate::left_out::left_out;
use crate::runner;

const SYSTEM: &str = r#"
format = 1
[services.store]
command = ["python3", "store.py", "store", "{client}"]
http = true
faults = false
[services.front]
command = ["python3", "store.py", "front", "{client}", "{service.store.client}"]
[commands]
directory = "tests"
environment = { STORE = "{service.store.client}", FRONT = "{service.front.client}" }
"#;
const CLIENT: &str = r#"
[client]
service = "store"
read = { path = "/keys/{key}", value = "", absent = [404] }
write = { method = "PUT", path = "/keys/{key}", body = "{value}" }
"#;
const THROUGH_FRONT: &str = "curl -s -m 5 -X POST $FRONT/$(date +%s%N) || true";
const NO_DUPLICATE: &str =
    "! curl -sf $STORE/ | sort | uniq -d | sed 's/.*/a value is there twice/' | grep .";
const FAST: &str = "--time 3 --interval 0.05 --seed 1";

/// Returns the suite with this driver, and the links that work here. There are none without the programs that it needs.
fn suite(driver: &str) -> (Suite, Vec<&'static str>) {
    let suite = Suite::new(
        "",
        &[
            ("parallel_driver_a", driver),
            ("eventually_b", NO_DUPLICATE),
        ],
    );
    suite.write("db.toml", SYSTEM, 0o644);
    suite.write("store.py", include_str!("request_store.py"), 0o644);

    let is_missing = |program: &&str| Command::new(program).arg("--version").output().is_err();
    if let Some(program) = ["python3", "curl"].into_iter().find(is_missing) {
        left_out(&format!("there is no {program}"));
        return (suite, Vec::new());
    }

    let probe = "--system db.toml --links packets --nemesis none --time 1";
    if runner::run(suite.0.path(), probe).code == 69 {
        left_out("packet links need the sandbox");
        return (suite, vec!["proxies"]);
    }
    (suite, vec!["proxies", "packets"])
}

#[test]
#[ignore = "a live run"]
fn live_a_retry_that_meets_its_own_write_is_found_named_and_replayed() {
    let (suite, all_links) = suite(THROUGH_FRONT);
    for links in all_links {
        let fault = format!("{FAST} --links {links} --nemesis request-point:means");
        suite.run(&format!("{fault}=refuse"), 0, &[]);

        let retry = ".json (if-none-match): 412";
        let words = [
            "of front to store",
            "answered 200, but the reply was lost",
            retry,
        ];
        suite.run(&format!("{fault}=lose-reply"), 1, &words);

        let page = suite.read("report.html");
        assert!(page.matches("A fault hit this request of").count() >= 2);
        assert!(
            suite
                .read("injuries.jsonl")
                .contains(r#""path":"/log/*.json""#)
        );
        for file in [
            "report.html",
            "observations.jsonl",
            "injuries.jsonl",
            "accounts.json",
        ] {
            assert!(!suite.read(file).contains("top-secret"), "{file}");
        }

        suite.harness("--replay results/latest", 1, &[retry]);
    }
}

#[test]
#[ignore = "a live run"]
fn live_a_kill_ends_the_node_or_the_call_that_has_sent_the_request() {
    let put = "curl -s -m 5 -X PUT -d $$ $STORE/direct/$$ || true";
    let (suite, all_links) = suite(&format!("{put}; {THROUGH_FRONT}"));

    for links in all_links {
        let fault = format!("{FAST} --links {links} --nemesis request-point:means=kill-after:path");

        suite.run(
            &format!("{fault}=direct/*"),
            0,
            &["killed by faults or at the end of the run"],
        );
        assert!(
            suite
                .read("history.jsonl")
                .contains("was killed at one of its requests")
        );
        assert!(
            !suite
                .read("observations.jsonl")
                .contains(r#""event":"killed""#)
        );

        // After its restart, the front finds all its earlier names taken. That is no duplicate.
        suite.run(&format!("{fault}=/log/*"), 0, &[]);
        assert!(
            suite
                .read("observations.jsonl")
                .contains(r#""event":"killed""#)
        );
    }
}

#[test]
#[ignore = "a live run"]
fn live_a_request_names_the_call_that_has_sent_it() {
    let (suite, all_links) = suite("curl -s -m 5 -X PUT -d $$ $STORE/direct/$$");

    for links in all_links {
        let fault = "--nemesis request-point:means=lose-reply:path=direct/*";
        suite.run(
            &format!("{FAST} --links {links} {fault}"),
            1,
            &["this request of parallel_driver_a #"],
        );
    }
}

#[test]
#[ignore = "a live run"]
fn live_requests_of_clients_fail_and_raise_no_false_alarm() {
    let (suite, all_links) = suite("true");
    let system = SYSTEM.replace("faults = false\n", "") + CLIENT;
    suite.write("db.toml", &system, 0o644);

    for links in all_links {
        let faults = "--nemesis request-point,client-partition --cadence aimed --any-effect";
        let flags =
            format!("--system db.toml --skip-command eventually_b {faults} --links {links}");
        suite.harness(&format!("{flags} --time 5 --interval 0.2 --seed 1"), 0, &[]);

        let faults = suite.read("injuries.jsonl");
        assert!(faults.contains(r#"hit \"PUT /keys/k"#), "{faults}");
        assert!(!faults.contains("probe"), "{faults}");
    }
}

#[test]
#[ignore = "a live run"]
fn live_a_run_whose_requests_are_hidden_says_why() {
    for (driver, reason) in [
        (
            "curl -sk -m 1 https://$STORE/ || true",
            "its callers use TLS",
        ),
        (
            r"printf 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n' >/dev/tcp/${STORE/://}",
            "its callers use HTTP/2",
        ),
        ("true", "no request passed the proxy"),
    ] {
        let (suite, all_links) = suite(driver);
        if let Some(links) = all_links.last() {
            suite.run(
                &format!("--time 2 --interval 0.05 --links {links} --nemesis request-point"),
                2,
                &[reason],
            );
        }
    }
}

#[test]
fn a_system_without_a_marked_port_refuses_the_fault() {
    let suite = Suite::new("", &[("parallel_driver_a", "true")]);
    suite.run("--nemesis request-point", 69, &["http = true"]);
}

#[test]
#[ignore = "needs micromamba, and installs MinIO and the libraries of the example"]
fn the_example_finds_the_duplicate_row_of_the_old_library_only() {
    let example = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/object-store");
    let installed = Command::new(format!("{example}/install")).status();
    assert!(installed.expect("the script starts").success());

    let suite = Suite::new("", &[]);
    std::os::unix::fs::symlink(example, suite.path("example")).expect("a link");

    let flags = "--nemesis swarm --time 3m --stop-on-violation --seed 1";
    suite.harness(
        &format!("--system example/table.toml {flags}"),
        1,
        &["is in the table twice"],
    );

    let flags =
        "--nemesis request-point:means=lose-reply:path=*.manifest:method=PUT --drivers 2 --time 20";
    suite.harness(
        &format!("--system example/table.toml:current {flags}"),
        0,
        &[],
    );

    let fault = "request-point:means=lose-reply:path=*.manifest:method=PUT";
    let flags = format!("--workload set --nemesis {fault} --rate 5 --time 60");
    suite.harness(
        &format!("--system example/writers.toml {flags} --stop-on-violation"),
        1,
        &["duplicated element"],
    );
    let current = format!("--system example/writers.toml:current {flags}");
    suite.harness(&current, 0, &[]);
}

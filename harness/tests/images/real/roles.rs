//! Runs that depend on the guessed roles and the names of containers.

use std::fs;

use crate::images::Place;

const IMAGE: &str = "image: localhost/ordeal-client:1, init: true";
const SETUP: &str =
    r#"echo '{"antithesis_setup":{"status":"complete"}}' >>$ANTITHESIS_OUTPUT_DIR/sdk.jsonl"#;
const TEMPLATE: &str =
    "command: /t/helper_main, volumes: ['./t:/t:ro', './t:/opt/antithesis/test/v1/main:ro']";
const LOAD: &str = "command: /t/helper_main, volumes: ['./t:/t:ro']";

/// Writes a Compose file. `main` follows the setup record in the command of [`TEMPLATE`] and [`LOAD`].
fn describe(place: &Place, services: &[(&str, &str)], main: &str) {
    let lines = services
        .iter()
        .map(|(name, keys)| format!("  {name}: {{{IMAGE}, {keys}}}\n"));
    fs::write(
        place.path("c.yaml"),
        format!("services:\n{}", String::from_iter(lines)),
    )
    .unwrap();

    place.sh("mkdir -p t; echo '#!/bin/sh' >t/parallel_driver_idle");
    fs::write(
        place.path("t/helper_main"),
        format!("#!/bin/sh\n{SETUP}\n{main}\nexec sleep 600"),
    )
    .unwrap();
    place.sh("chmod +x t/*");
}

#[test]
#[ignore = "needs scripts/test-images"]
fn a_member_that_quits_fails_under_its_own_name() {
    let place = Place::new();
    let quits = r#"command: "sh -c 'nc -l -p 80; echo panic: n1 is away'""#;
    describe(
        &place,
        &[("db0", ""), ("db1", quits), ("tests", TEMPLATE)],
        "",
    );
    place.sh("echo 'nc db1 80 </dev/null; true' >>t/parallel_driver_idle");

    let said = place.run("--system c.yaml --nemesis none --time 2 --rate 5", 4);
    assert!(
        said.contains("db1 exited with 0: panic: n1 is away (nodes/n2.log:1)")
            && said.contains("db1 crashed"),
        "{said}"
    );
    assert!(
        place
            .sh("cat runs/2*/verdict.json")
            .contains("n2 exited with 0")
    );

    let page = place.sh("cat runs/2*/report.html");
    assert!(page.contains("db1 crashed"));
    for absent in [
        "n2 crashed",
        "Leader changes",
        "Elections won",
        "--keys",
        ">Keys<",
    ] {
        assert!(!page.contains(absent), "{absent}");
    }
}

#[test]
#[ignore = "needs scripts/test-images"]
fn a_server_with_a_template_is_killed_on_request_or_if_it_is_alone() {
    let place = Place::new();
    fs::write(
        place.path("all.toml"),
        "fault = [{at = '300ms', for = '200ms', fault = 'kill', targets = 'all'}]",
    )
    .unwrap();
    let is_killed = |flags: &str| {
        let said = place.run(
            &format!("--system c.yaml --schedule all.toml --time 3 --rate 5 {flags}"),
            0,
        );
        assert!(
            said.contains(flags),
            "the command that repeats it lacks the flag: {said}"
        );
        place.sh("cat runs/2*/injuries.jsonl").contains("\"n1\"")
    };

    describe(&place, &[("db", TEMPLATE), ("cache", "")], "");
    assert!(!is_killed(""));
    assert!(is_killed("--may-kill db"));
    assert!(
        place
            .run("--system c.yaml --may-kill dv", 64)
            .contains("no service named 'dv'")
    );

    describe(
        &place,
        &[
            ("db", TEMPLATE),
            ("cache", "labels: [com.antithesis.exclude.faults=all]"),
        ],
        "",
    );
    assert!(is_killed(""));
}

#[test]
#[ignore = "needs scripts/test-images"]
fn the_assertions_of_a_load_without_a_template_decide() {
    let place = Place::new();
    let asserts = |condition: bool| {
        let record = serde_json::json!({"antithesis_assert": {"assert_type": "always", "must_hit": true, "hit": true, "condition": condition, "message": "n2 reads"}});
        format!("while sleep 0.1; do echo '{record}' >>$ANTITHESIS_OUTPUT_DIR/sdk.jsonl; done")
    };

    for (main, code, expected) in [
        (asserts(true), 0, "1 assertion"),
        (
            asserts(false),
            1,
            "\"n2 reads\" failed: `always` was false in app",
        ),
        (String::new(), 2, "assertion"),
    ] {
        describe(&place, &[("db", ""), ("app", LOAD)], &main);
        let said = place.run("--system c.yaml --nemesis none --time 2", code);
        assert!(said.contains(expected), "{said}");
    }
}

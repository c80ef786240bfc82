//! Tests of findings over several nights, with real runs.

use std::fs;

use serde_json::Value;

use super::Suite;

const CAMPAIGN: &str = "format = 1\nsystems = ['db.toml']\nfaults = ['none']\nexamine = true\njobs = 3\n\
    [run]\ntime = 1\nrate = 20\ndrivers = 1\npass-env = 'CARGO_PKG_DESCRIPTION'";

fn findings(suite: &Suite, out: &str) -> Vec<Value> {
    let text = fs::read_to_string(suite.path(out).join("findings.json")).expect("a list");
    let file: Value = serde_json::from_str(&text).expect("JSON");
    file["findings"].as_array().expect("an array").clone()
}

#[test]
fn a_finding_has_the_version_the_variables_and_the_scripts_of_its_commands() {
    let secret = env!("CARGO_PKG_DESCRIPTION");
    let suite = Suite::new(
        "environment = { SYNC = 'off', DB_PASSWORD = 'maple' }\nversion_command = ['sh', '-c', 'echo shelf 4.7 $SYNC']",
        &[
            ("parallel_driver_write", "true"),
            ("finally_verify", "exit 1"),
        ],
    );
    suite.write("tests/helper_login", &format!("login {secret}"), 0o644);
    suite.write("tests/helper_binary", "\0", 0o644);
    suite.write("tests/private.key", "oak", 0o644);
    suite.write(
        "night.toml",
        &CAMPAIGN.replace("examine = true", "examine = false"),
        0o644,
    );
    suite.harness("campaign night.toml --out out --artifacts sent", 1, &[]);

    let found = findings(&suite, "out");
    let directory = suite
        .path("sent")
        .join(found[0]["directory"].as_str().expect("a path"));
    let read = |name: &str| fs::read_to_string(directory.join(name)).unwrap_or_default();

    let report = read("report.md");
    for part in [
        "Version: shelf 4.7 off",
        "SYNC=off",
        "`finally_verify` runs once",
    ] {
        assert!(report.contains(part), "{part} is missing in {report}");
    }
    assert!(!report.contains("maple"), "{report}");

    assert!(read("scripts/finally_verify").ends_with("exit 1\n"));
    assert!(read("scripts/helper_login").starts_with("login ***"));
    assert_eq!(
        read("scripts/private.key") + &read("scripts/helper_binary"),
        ""
    );
}

#[test]
#[ignore = "a live run"]
fn live_a_finding_is_followed_by_the_journal_alone_and_shows_no_secret() {
    // Cargo sets this variable for tests.
    let secret = env!("CARGO_PKG_DESCRIPTION");
    let broken = "echo \"login: $CARGO_PKG_DESCRIPTION\"; echo 'error: rows are missing'; exit 1";
    let suite = Suite::new("", &[("parallel_driver_write", "true")]);
    suite.write("night.toml", CAMPAIGN, 0o644);

    let mut journal = String::new();
    for (state, check, code) in [
        ("new", broken, 1),
        ("open", broken, 1),
        ("gone", "true", 0),
        ("back", broken, 1),
    ] {
        suite.script("tests/finally_verify", check);
        suite.write(&format!("{state}/campaign.jsonl"), &journal, 0o644);
        suite.harness(
            &format!("campaign night.toml --out {state} --artifacts {state}-artifacts"),
            code,
            &["rows are missing"],
        );
        journal = fs::read_to_string(suite.path(state).join("campaign.jsonl")).expect("a journal");

        let found = findings(&suite, state);
        assert_eq!(
            Vec::from_iter(found.iter().map(|finding| &finding["state"])),
            [state]
        );
        assert!(!journal.contains(secret));
    }

    let directory = format!(
        "new-artifacts/{}",
        findings(&suite, "new")[0]["directory"]
            .as_str()
            .expect("a path")
    );
    let log = fs::read_to_string(suite.path(&directory).join("nodes/commands.log")).expect("a log");
    assert!(log.contains("login: ***") && !log.contains(secret), "{log}");

    fs::rename(suite.path("db.toml"), suite.path("moved.toml")).expect("a file");
    let replay = format!("--replay {directory} --pass-env CARGO_PKG_DESCRIPTION");
    suite.harness(&replay, 66, &["name it with --system"]);

    let replay = format!("{replay} --system moved.toml");
    suite.harness(&replay, 1, &["STILL THERE"]);
    suite.script("tests/finally_verify", "true");
    let gone = ["GONE", "did not occur again", "0 failed, 5 valid"];
    suite.harness(&replay, 0, &gone);
}

#[test]
#[ignore = "a live run"]
fn live_shards_from_two_directories_share_their_finding() {
    let suite = Suite::new(
        "",
        &[("parallel_driver_write", ""), ("finally_verify", "exit 1")],
    );
    let campaign = "format = 1\nsystems = ['db.toml']\nfaults = ['none']\nrounds = 2\n[run]\ntime = 1\nrate = 20";
    suite.write("night.toml", campaign, 0o644);

    let absolute = suite.path("night.toml");
    suite.harness("campaign night.toml --shard 1/2 --out one", 1, &[]);
    suite.harness(
        &format!("campaign {} --shard 2/2 --out two", absolute.display()),
        1,
        &[],
    );
    suite.harness("merge two one --out both", 1, &["1 finding in 2 runs"]);
}

#[test]
#[ignore = "a live run"]
fn live_three_panics_under_any_faults_are_three_findings() {
    let suite = Suite::new("", &[("parallel_driver_write", "true")]);
    let counter = suite.path("starts");
    let server = format!(
        "echo >>{counter:?}; causes=('torn page' 'bad index' 'nil map'); sleep 1\n\
         echo \"panic: ${{causes[$(wc -l <{counter:?}) % 3]}} at $RANDOM\"; exit 2"
    );
    suite.script("server", &server);

    let campaign = "format = 1\nsystems = ['db.toml']\nfaults = ['none', 'slow-cpu']\nrounds = 2\njobs = 1\n[run]\ntime = 2\nrate = 20";
    suite.write("night.toml", campaign, 0o644);
    suite.harness(
        "campaign night.toml --out night",
        4,
        &["3 findings in 4 runs"],
    );
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs a minute"]
    fn a_replay_says_gone_only_if_it_could_have_shown_the_bug() {
        let check = |condition: &str| format!("assert always {condition} 'all rows are there'");
        let suite = Suite::new("", &[("bank/parallel_driver_write", "true")]);
        let marker = suite.path("lucky");
        suite.script(
            "tests/bank/finally_verify",
            &check(&format!(
                "\"$(test -e {marker:?} && echo true || echo false)\""
            )),
        );
        suite.write(
            "night.toml",
            &CAMPAIGN.replace("pass-env", "# pass-env"),
            0o644,
        );
        suite.harness(
            "campaign night.toml --out night",
            1,
            &["all rows are there"],
        );

        let directory = &findings(&suite, "night")[0]["directory"];
        let replay = format!("--replay night/{}", directory.as_str().expect("a path"));
        suite.write("lucky", "", 0o644);
        suite.harness(
            &replay,
            2,
            &["UNKNOWN", "are those with which it last failed"],
        );
        suite.harness(
            &format!("{replay} --skip-command finally_verify"),
            69,
            &["which is skipped"],
        );

        suite.script("tests/bank/finally_verify", "true");
        suite.harness(
            &replay,
            2,
            &["UNKNOWN", "\"all rows are there\" was not reached"],
        );

        // The seed would now choose another template.
        for name in ["audit", "cart", "queue", "tags"] {
            suite.script(&format!("tests/{name}/parallel_driver_write"), "true");
        }
        suite.script("tests/bank/finally_verify", &check("false"));
        suite.harness(&replay, 1, &["STILL THERE"]);
    }
}

//! Tests of what a run's programs get in their environment, and of what may become of it.

use std::fs;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::{CALM, Suite};
use crate::runner;

/// Returns the content of all files below a path, with the packed data of pages.
fn content(path: &Path) -> String {
    if let Ok(entries) = fs::read_dir(path) {
        return entries
            .flatten()
            .map(|entry| content(&entry.path()))
            .collect();
    }

    let text = String::from_utf8_lossy(&fs::read(path).expect("a file")).into_owned();
    let unpacked = text.split(['<', '>']).filter_map(|part| {
        let bytes = miniz_oxide::inflate::decompress_to_vec(&STANDARD.decode(part).ok()?).ok()?;
        Some(String::from_utf8_lossy(&bytes).into_owned())
    });
    String::from_iter(unpacked) + &text
}

#[test]
fn a_secret_reaches_no_output_and_entries_that_have_it_still_match() {
    let check = r#"printf 'me:%s' "$PASSWORD" | base64; echo "error: the login with $PASSWORD was refused"; exit 1"#;
    let suite = Suite::new(
        "",
        &[("parallel_driver_write", ""), ("finally_verify", check)],
    );
    suite.script(
        "server",
        "echo \"started with ${PASSWORD/&/%26}\"; exec sleep 600",
    );
    let flags = format!("{CALM} --env PASSWORD=maple&river-7");

    let said = suite.run(
        &format!("{flags} --junit junit.xml --artifacts out --github"),
        1,
        &["the login with N was refused"],
    );
    let published = said + &content(&suite.path("out")) + &content(&suite.path("junit.xml"));
    assert!(published.contains("started with ***"));
    for spelling in ["maple", "river-7", "bWFwbGUmcml2"] {
        assert!(!published.contains(spelling), "{spelling} is published");
    }

    let key = |password: &str| {
        format!(
            "what = 'finally_verify exited with 1: error: the login with {password} was refused'"
        )
    };
    for field in [
        key("maple&river-N"),
        key("*************"),
        "line = 'with maple&river-7 was'".into(),
    ] {
        suite.write(
            "known.toml",
            &format!("[[known]]\nclass = 'command'\n{field}\nreason = 'accepted'"),
            0o644,
        );
        suite.run(&format!("{flags} --known known.toml"), 0, &[]);
    }
}

#[test]
#[ignore = "a live run"]
fn live_each_node_has_a_short_temporary_directory_until_the_run_ends() {
    let suite = Suite::new("", &[("parallel_driver_write", "")]);
    let file = fs::read_to_string(suite.path("db.toml")).expect("the system file");
    suite.write(
        "db.toml",
        &file.replace("max_nodes = 1", "nodes = 2"),
        0o644,
    );
    suite.script(
        "server",
        "mkdir \"$TMPDIR/lock\" && echo \"$TMPDIR\" && exec sleep 600",
    );
    suite.run(CALM, 0, &[]);

    let directory = suite.read("nodes/n2.log");
    assert!((1..50).contains(&directory.len()), "{directory}");
    assert!(!Path::new(directory.trim()).exists());
}

#[test]
#[ignore = "a live run"]
fn live_the_debug_log_masks_a_secret() {
    // Without that wait, the node would count as started if a busy machine delays its exit.
    let suite = Suite::new("wait_for_setup = true", &[("parallel_driver_write", "")]);
    suite.script("server", "echo \"fatal: $PASSWORD was refused\"; exit 3");

    let said = suite.run(
        &format!("{CALM} --env PASSWORD=maple-river --verbose"),
        69,
        &[],
    );
    assert!(said.contains("exited exited with 3: fatal: ***"), "{said}");
    assert!(!said.contains("maple"), "{said}");
}

#[test]
#[ignore = "a live run"]
fn live_a_password_among_the_arguments_is_never_published_and_a_replay_asks_for_it() {
    let suite = Suite::new("", &[]);
    suite.script(
        "load",
        r#"[ "$1" = "--password=$(rev <<<7-revir-elpam)" ] || exit; echo 1 >orders; echo 1"#,
    );
    suite.script(
        "verify",
        r#"[ ! -s "$ORDEAL_OUTPUT" ] || [ -s orders ] || { echo "lost, with $TOKEN"; exit 1; }"#,
    );
    let said = suite.harness(
        "crash --seed 1 --junit junit.xml --artifacts out --env TOKEN=cedar-lamp --check ./verify -- ./load --password=maple-river-7",
        1,
        &["--password=%ORDEAL_SECRET_PASSWORD%"],
    );
    let published = said + &content(&suite.path("out")) + &content(&suite.path("junit.xml"));
    assert!(!published.contains("maple") && !published.contains("cedar"));

    // Neither command has the variable.
    for (command, code) in [("check", 1), ("report", 0)] {
        fs::remove_file(suite.path("results/latest/report.html")).expect("a page");
        let said = suite.harness(&format!("{command} results/latest"), code, &[]);
        let pages = said + &suite.read("report.html") + &suite.read("verdict.json");
        assert!(pages.contains("lost, with **********") && !pages.contains("cedar"));
    }

    let replay = "crash --replay results/latest --assume-changed --env TOKEN=cedar-lamp";
    suite.harness(replay, 64, &["variable ORDEAL_SECRET_PASSWORD"]);
    let mut command = runner::command(&suite.path(""), replay);
    runner::finish(command.env("ORDEAL_SECRET_PASSWORD", "maple-river-7"))
        .expect(1, &["lost, with"]);
}

#[test]
#[ignore = "a live run"]
fn live_credentials_in_settings_and_flags_reach_the_nodes_but_no_journal_or_finding() {
    let suite = Suite::new(
        "environment.LOGIN = '{setting.password}'\n[settings]\npassword = 'none'",
        &[
            ("parallel_driver_write", ""),
            (
                "finally_verify",
                r#"echo "error: ${#LOGIN} letters in $LOGIN"; exit 1"#,
            ),
        ],
    );
    suite.script("server", r#"echo "started with $*"; exec sleep 600"#);
    let night = "format = 1\nsystems = './db.toml'\nfaults = 'none'\n[run]\ntime = 1\nrate = 20\n\
        setting = 'password=maple-river'\nnode-flag = '--api-key=cedar-lamp'";
    suite.write("night.toml", night, 0o644);

    let said = suite.harness(
        "campaign night.toml --out night --artifacts out --label repo=https://me:birch-gate@host/db",
        1,
        &[],
    );
    let kept = ["out", "night/findings", "night/campaign.jsonl"];
    let published = said + &kept.map(|path| content(&suite.path(path))).concat();
    assert!(published.contains("started with --api-key=**********"));
    assert!(published.contains("11 letters in ***********"));
    for secret in ["maple", "cedar", "birch"] {
        assert!(!published.contains(secret), "{secret} is published");
    }

    let replay = "--replay night/latest --setting password=maple-river";
    suite.harness(replay, 64, &["--api-key=%ORDEAL_SECRET_API_KEY%"]);
    suite.harness(
        &format!("{replay} --node-flag=--api-key=cedar-lamp"),
        1,
        &["11 letters"],
    );
}

#[test]
fn a_refusal_quotes_no_credential() {
    let suite = Suite::new("", &[]);
    let said = suite.run(
        "--setting pasword_token=maple-river --junit junit.xml --tiem 1",
        64,
        &[],
    );

    assert!(!(said + &content(&suite.path("junit.xml"))).contains("maple"));
}

#[test]
#[ignore = "a live run"]
fn live_inherited_and_short_passwords_and_names_of_files_are_masked() {
    let suite = Suite::new("", &[]);
    suite.script("load", r#"echo 1 >"session-$TOKEN"; echo 1"#);
    suite.script(
        "verify",
        r#"[ ! -s "$ORDEAL_OUTPUT" ] || [ -s session-* ] || { echo "lost as admin/$DB_PASSWORD, $JAVA_TOOL_OPTIONS"; exit 1; }"#,
    );

    let flags = "crash --seed 1 --junit junit.xml --artifacts out --env TOKEN=Cedar4711 --env DB_PASSWORD=x7#Qz --check ./verify -- ./load";
    let mut command = runner::command(&suite.path(""), flags);
    command.env(
        "JAVA_TOOL_OPTIONS",
        "-Xmx1g -Dhttps.proxyPassword=MapleRiver",
    );
    runner::finish(&mut command).expect(1, &["admin/*****, -Xmx1g"]);
    suite.harness("report results/latest", 0, &[]);

    let published = content(&suite.path("out"))
        + &content(&suite.path("junit.xml"))
        + &suite.read("report.html");
    for secret in ["Cedar", "x7#Qz", "MapleRiver"] {
        assert!(!published.contains(secret), "{secret} is published");
    }
}

#[test]
#[ignore = "a live run"]
fn live_a_shrink_that_runs_out_of_time_leaves_no_password_of_the_system_file() {
    let suite = Suite::new(
        "environment.DB_PASSWORD = 'maple-river'",
        &[
            ("parallel_driver_write", ""),
            ("finally_verify", r#"echo "login $DB_PASSWORD"; exit 1"#),
        ],
    );
    suite.run(CALM, 1, &[]);

    let shrink = "shrink results/latest --budget 10s --out small";
    runner::finish(&mut runner::command(&suite.path(""), shrink));
    let published = content(&suite.path("small"));
    assert!(published.contains("login ***********") && !published.contains("maple"));
}

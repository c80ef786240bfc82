//! Tests of what is masked, and of what stays.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

use super::Secrets;

fn secrets(values: &[&str], names: &[&str]) -> Secrets {
    let owned = |texts: &[&str]| Vec::from_iter(texts.iter().map(ToString::to_string));
    let mut secrets = Secrets::default();
    secrets.add(owned(values), owned(names));
    secrets
}

fn masked_file(value: &str, name: &str, content: &str) -> String {
    let masked = secrets(&[value], &[]).masked_file(Path::new(name), content.as_bytes());
    String::from_utf8(masked.into_owned()).unwrap()
}

#[test]
fn a_secret_is_masked_in_each_spelling() {
    let secrets = secrets(&["a<b \"c_/é", "short"], &[]);

    for spelling in [
        "a<b \"c_/é",
        r#"a<b \"c_/é"#,
        r#"a\u003cb \\\"c_\/\u00E9"#,
        "a%3Cb%20%22c_%2F%C3%A9",
        "a%3cb+%22c_/%c3%a9",
        "a&lt;b &quot;c_/é",
        "a&amp;lt;b &#34;c_&#x2F;&#233;",
        r#"a\<b "c\_/é"#,
    ] {
        assert_eq!(
            secrets.masked(&format!("short {spelling}.")),
            format!("short {}.", "*".repeat(spelling.len()))
        );
    }
}

#[test]
fn any_secret_is_masked_in_base64_and_leaves_valid_json() {
    let letters = Vec::from_iter("abnuXY019\\\"'<&%+/?~ é".chars());

    for seed in 0..40 {
        let rng = &mut StdRng::seed_from_u64(seed);
        let length = rng.random_range(6..20);
        let middle = String::from_iter((0..length).map(|_| letters.choose(rng).unwrap()));
        let value = format!("n{middle}\\");
        let secrets = secrets(&[&value], &[]);

        let message = format!("{}:{value}@host", "u".repeat(rng.random_range(0..3)));
        for encoded in [STANDARD.encode(&message), URL_SAFE.encode(&message)] {
            let hidden = secrets.masked(&encoded).matches('*').count();
            assert!(hidden + 2 >= value.len() * 8 / 6, "{value} in {encoded}");
        }

        let json = json!({"lines": [message, format!("\n{}\"", &value[1..])]}).to_string();
        let masked: Value = serde_json::from_str(&secrets.masked_json(&json)).unwrap();
        assert!(!masked["lines"][0].as_str().unwrap().contains(&value));
    }
}

#[test]
fn parts_that_programs_print_alone_are_masked() {
    let long = "0123456789abcdefghijklmnopqrstuvwxyz+/".repeat(20);
    let secrets = secrets(
        &["db://me:maple%40river@host/x", "one line\nanother", &long],
        &[],
    );

    assert_eq!(
        secrets.masked("maple@river, another"),
        "***********, *******"
    );
    assert_eq!(secrets.masked("a maple@… …iver b"), "a ******… …**** b");
    assert_eq!(secrets.masked(&long), "*".repeat(long.len()));
}

#[test]
fn a_short_secret_is_masked_only_in_the_place_of_a_credential() {
    let secrets = secrets(&["root", "1"], &[]);

    for line in [
        "root cannot open db://root:§@host, 1 time",
        "arguments: ['--password', '§', '--user', 'root']",
        r#"{"user": "root", "api_token": "§"}"#,
        "mysql -u root -p§ --password=§ --token=rooted --secret=1",
    ] {
        let masked = line.replace('§', "****");
        assert_eq!(secrets.masked(&line.replace('§', "root")), masked);
    }
}

#[test]
fn names_stay() {
    let secrets = secrets(&["postgres", "system"], &["postgres-single.toml"]);
    let command = "--system postgres-single.toml finally_postgres";

    assert_eq!(secrets.masked(command), command);
    assert_eq!(secrets.masked("role postgres"), "role ********");
    assert_eq!(secrets.masked_output("system = \"db\""), "system = \"db\"");
}

#[test]
fn formats_keep_their_structure() {
    assert_eq!(
        masked_file(
            "console",
            "report.html",
            r#"<p class="console" title="console">console</p><script>console.log(1)</script>"#
        ),
        r#"<p class="console" title="*******">*******</p><script>console.log(1)</script>"#
    );
    assert_eq!(
        masked_file(
            "leader",
            "verdict.json",
            r#"{"leader": "no leader", "role": "leader", "symptom": {"key": "no leader"}, "lines": ["leader"]}"#
        ),
        r#"{"leader": "no ******", "role": "leader", "symptom": {"key": "no leader"}, "lines": ["******"]}"#
    );
    assert_eq!(
        masked_file(
            "123456",
            "history.jsonl",
            r#"{"time":123456,"error":"123456"}"#
        ),
        r#"{"time":123456,"error":"******"}"#
    );
    assert_eq!(
        masked_file("command", "system.toml", "command = 'command'"),
        "command = '*******'"
    );
}

#[test]
fn a_secret_and_its_mask_have_the_same_filler() {
    let secrets = secrets(&["maple-7", "maple-7-river"], &[]);
    assert_eq!(
        secrets.replaced("maple-7-river, ******* and ********", "0"),
        "0, 0 and ********"
    );
}

#[test]
fn a_short_credential_is_masked_as_a_whole_word() {
    let mut secrets = secrets(&[], &["etcd"]);
    secrets.add_credentials(["x7#Qz", "oak", "etcd", "no", "none"].map(String::from));

    assert_eq!(
        secrets.masked(r"admin/x7#Qz, x7%23Qz\noak%20oak; no oaks or cloak, none for etcd"),
        r"admin/*****, *******\n***%20***; no oaks or cloak, none for etcd"
    );
}

#[test]
fn the_files_of_a_crash_state_are_masked_among_the_circumstances() {
    let verdict = r#"{"circumstances": {"system": "§-1", "crash_state": {"step": {"path": "¶"}}}}"#;
    let verdict = verdict.replace('§', "cedars");

    assert_eq!(
        masked_file("cedars", "verdict.json", &verdict.replace('¶', "cedars")),
        verdict.replace('¶', "******")
    );
}

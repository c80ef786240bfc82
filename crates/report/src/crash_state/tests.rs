//! Tests of what the terminal, the page and a bug report say about crash states.

use std::fs;

use checker::Valid;
use sandbox_types::disk::{Change, Lost, LostChange};
use serde_json::{Value, json};

use super::*;
use crate::tests::{contains, page};
use crate::{Run, bug_report};
use console::exit::RunVerdict;
use records::result::account::{Blame, CopyFlaw, Kind};
use records::result::checks::CheckVerdict;
use records::run::copies::{FlawKind, Outcome};
use records::run::crash_states::StartedState;
use verdict::failures::Class;
use verdict::findings::Night;
use verdict::findings::scripted::failed;
use verdict::fixture;
use verdict::fixture::register::account_of;

/// A file name that is markup in HTML and in Markdown, and a command for a terminal.
const HOSTILE: &str = "<b>|*db*\u{1b}[2J";

fn call(kind: &str, subject: &str, fate: &str, before_us: u64) -> Value {
    let node = (kind != "reply").then_some("n1");
    json!({"call": kind, "node": node, "subject": subject, "times": 1, "before_us": before_us, "fate": fate})
}

/// Returns a power loss right after a reply, which undoes the creation of `file` and a page of `debug.txt`.
fn state(file: &str, cause: Value) -> CrashState {
    let reply = call("reply", "the read of k1", "kept", 0);
    let calls = [
        call("create", file, "lost", 1_500),
        call("fsync", file, "kept", 400),
        reply.clone(),
    ];
    let mut state = earlier_state();
    let recorded =
        json!({"kind": "reply to a read", "point": reply, "calls": calls, "cause": cause});
    state.recorded = serde_json::from_value(recorded).unwrap();
    state
}

fn earlier_state() -> CrashState {
    let lost = Lost::new(vec![(
        LostChange {
            path: "debug.txt".into(),
            lost: Change::Creation,
            models: Vec::new(),
            file_systems: Vec::new(),
        },
        "debug.txt".into(),
    )]);
    let moment = json!({"reply": {"key": "k1", "value": null, "durable_on": 0, "unsynced": null}});
    let state = json!({"number": 7, "at_ns": 1_250_000_000u64, "crash": "power-loss", "moment": moment, "lost": {"n1": lost}});
    serde_json::from_value(state).unwrap()
}

fn missing_sync(file: &str) -> CrashState {
    let lost = [call("create", file, "lost", 1_500)];
    state(
        file,
        json!({"kind": "missing-sync", "lost": lost, "is_of_first_start": false}),
    )
}

fn with_check(mut run: Run, valid: Valid, summary: &str) -> Run {
    run.verdicts
        .push(CheckVerdict::new("crash-states", valid, summary));
    run
}

/// Returns a run in which a copy has lost a write on each of these states.
fn run_with(states: &[CrashState]) -> Run {
    let mut run = with_check(fixture::calm(), Valid::No, "the whole explanation");
    run.valid = Valid::No;
    run.verdict = RunVerdict::Invalid;

    for (position, state) in states.iter().enumerate() {
        let mut failure = failed(Class::LostWrite, "").failures.remove(0);
        failure.detections[0].rank = Some(position);
        failure.detections[0].check = "crash-states".into();
        failure.circumstances.crash_state = Some(Box::new(state.clone()));
        run.failures.push(failure);
        run.detections.push(Detection {
            kind: Kind::Other,
            check: "crash-states".into(),
            at_ns: Some(state.at_ns),
            certain_ns: Some(state.at_ns),
            explanation: Some("the whole explanation".into()),
            crash_state: Some(Box::new(state.clone())),
            copy_flaw: Some(CopyFlaw {
                kind: FlawKind::MissingWrites,
                evidence: "k1 is absent".into(),
            }),
            blame: Blame::CrashState,
            ..Detection::default()
        });
    }
    run
}

fn keep(state: &CrashState, directory: &Path) {
    let records = directory.join(state.files()).join(RECORDS);
    let file = CrashStatesFile {
        copies: vec![StartedState {
            state: state.clone(),
            result: Outcome::Read(Default::default()).into(),
        }],
        ..CrashStatesFile::default()
    };
    fs::create_dir_all(&records).unwrap();
    records::write_json(&records.join(records::CRASH_STATES), &file).unwrap();
}

fn printed(run: &Run) -> String {
    crate::terminal::text(run, &run.directory, None)
}

/// Returns `report.md` of the finding of a run, with the files of the state `kept`.
fn markdown(run: &Run, kept: &CrashState) -> String {
    let mut record = failed(Class::LostWrite, "");
    record.failures[0] = run.failures[0].clone();
    record.failures[0].account = Some(Box::new(account_of(run)));
    bug_report(&Night::default().with([record]).findings[0], Some(kept))
}

#[test]
fn the_terminal_has_the_cause_the_crash_the_calls_and_the_replay() {
    let directory = tempfile::tempdir().unwrap();
    let state = missing_sync("db");
    let mut run = run_with(std::slice::from_ref(&state));
    run.directory = directory.path().into();
    assert!(!printed(&run).contains("--replay"), "its files are gone");

    keep(&state, directory.path());
    let expected = format!(
        "  XX crash-states: after a simulated power loss, a copy lacks acknowledged writes. \
         The cause: an fsync of the data directory is missing. The crash undoes the creation of db, and that alone causes the failure.
     crash: a power loss at 1.250 s, right after the reply to the read of k1
     copy: k1 is absent
     the last calls before the crash:
     ! -1.5 ms  n1  lost  the creation of db
       -0.4 ms  n1  kept  the fsync of db
        0.0 ms            the reply to the read of k1
     replay: {} --replay '{}/crash-states/7'\n",
        program::name(),
        directory.path().display()
    );
    let printed = printed(&run);
    assert!(printed.contains(&expected), "{printed}");
    let headline = "after a power loss, an acknowledged write is lost</h1>";
    contains(
        &page(&run),
        &[
            headline,
            "/crash-states/7'",
            "the saved files of this crash state",
        ],
    );
}

#[test]
fn a_crash_with_calls_on_several_nodes_names_all_as_its_victims() {
    let mut state = missing_sync("db");
    assert!(crashes(&state).starts_with("a power loss at"));

    state.recorded.as_mut().unwrap().calls[0].node = Some("n2".into());
    assert!(crashes(&state).starts_with("a power loss of all nodes at"));
}

#[test]
fn another_state_with_the_same_number_is_not_offered() {
    let directory = tempfile::tempdir().unwrap();
    let mut state = missing_sync("db");
    keep(&state, directory.path());

    state.at_ns += 1;
    assert_eq!(replay_command(&state, directory.path()), None);
}

#[test]
fn each_failure_has_its_own_cause_and_a_second_crash_follows_the_first() {
    let mut second = state("log", json!({"kind": "kill"}));
    second.crash = Crash::Kill;
    second.recorded.as_mut().unwrap().first_crash = Some(Box::new(missing_sync("db")));
    let run = run_with(&[missing_sync("db"), second]);

    let parts = [
        "fter two simulated crashes, a copy lacks acknowledged writes",
        "; then a restart on those files, and a kill right after the reply",
        "the failure may need the first crash, in which n1 lost",
        "fsync of the data directory is missing",
    ];
    let printed = printed(&run);
    assert!(parts.iter().all(|part| printed.contains(part)), "{printed}");
    assert!(!printed.contains("kill is enough"), "{printed}");
    contains(&page(&run), &parts);
}

#[test]
fn a_lost_file_is_named_only_while_no_cause_is_proved() {
    for (cause, is_named) in [("kill", false), ("not-found", true)] {
        let state = state("db", json!({"kind": cause}));
        let run = run_with(std::slice::from_ref(&state));

        for text in [printed(&run), page(&run), markdown(&run, &state)] {
            assert_eq!(text.contains("debug.txt"), is_named, "{cause}");
            assert_eq!(text.contains("Ordeal has not found it"), is_named);
        }
    }
}

#[test]
fn a_path_stays_text() {
    let state = missing_sync(HOSTILE);
    let run = run_with(std::slice::from_ref(&state));

    let page = page(&run);
    contains(&page, &["<td>lost</td><td>the creation of &lt;b&gt;|*db*"]);
    assert!(!page.contains("<b>|"));

    let report = markdown(&run, &state);
    let row = r"| -1.5 ms | n1 | **lost** | the creation of \<b>\|\*db\*";
    assert!(report.contains(row), "{report}");
    assert!(!report.contains("|*db") && !report.contains('\u{1b}'));
    assert!(!printed(&run).contains("\u{1b}[2J"));
}

#[test]
fn a_bug_report_says_the_cause_once_and_tells_two_states_apart() {
    let proved = missing_sync("db");
    let report = markdown(&run_with(std::slice::from_ref(&proved)), &proved);
    assert_eq!(report.matches("is missing").count(), 1, "{report}");
    assert!(report.contains("ordeal --replay crash-states/7"));
    assert!(!report.contains("has also shown") && !report.contains("Suspected"));

    let mut unproved = state("db", json!({"kind": "not-found"}));
    unproved.number = 8;
    let report = markdown(&run_with(&[unproved]), &proved);
    assert!(report.contains("has also shown") && report.contains("**Its cause:** An fsync"));
}

#[test]
fn a_state_of_an_earlier_release_has_its_explanation_and_the_picture() {
    let state = earlier_state();
    let mut run = run_with(std::slice::from_ref(&state));
    run.detections[0].copy_flaw = None;

    let page = page(&run);
    contains(&page, &["class=\"story\""]);
    for text in [printed(&run), page, markdown(&run, &state)] {
        assert!(text.contains("he whole explanation") && text.contains("debug.txt"));
        assert!(!text.contains("he last calls"));
    }
}

#[test]
fn a_valid_run_lists_what_its_states_cover() {
    let summary = "tested 9 states; not tested: 'sync log'. A note on the first start: n1 exited; it said why";
    let run = with_check(fixture::calm(), Valid::Yes, summary);

    let expected = "  ok crash-states: tested 9 states
     not tested: 'sync log'
     A note on the first start: n1 exited; it said why\n";
    assert!(printed(&run).contains(expected), "{}", printed(&run));
    contains(
        &page(&run),
        &[
            "<li>not tested: 'sync log'</li>",
            "<p class=\"warning\">A note on the first start: n1 exited; it said why</p>",
        ],
    );
}

//! Tests of what a bug report says, and of what it never says.

use super::*;
use records::plan::{Spared, Stimulus};
use verdict::findings::Night;
use verdict::findings::scripted::{
    self, Database, examined, failed, next_night, traced, valid, with_unsynced,
};
use verdict::fixture;
use verdict::fixture::register::{account_of, vanished_key};

#[track_caller]
fn assert_has(report: &str, parts: &[&str]) {
    for part in parts {
        assert!(report.contains(part), "{part} is missing in {report}");
    }
}

#[test]
fn a_journal_without_accounts_gives_the_smallest_plan_and_the_controls() {
    let report = bug_report(&Database::broken(1.0, 1).first_night().findings[0], None);

    assert_has(
        &report,
        &[
            "# db: an acknowledged write is lost",
            "Start 1 node",
            "--cache=on",
            "| power-loss",
            "- Shown by experiment: Failed in 5 of 5 tries, but in 0 of 4 tries with three nodes",
            "ordeal --replay .",
        ],
    );
    assert!(!report.contains("| pause"), "{report}");
}

#[test]
fn the_report_of_a_journal_has_the_whole_account() {
    let mut record = failed(Class::LostWrite, "");
    record.failures[0].account = Some(Box::new(account_of(&vanished_key(15))));

    // Nothing but the journal's text is left of the run.
    let record = serde_json::from_str(&serde_json::to_string(&record).unwrap()).unwrap();
    let report = bug_report(&Night::default().with([record]).findings[0], None);

    assert_has(
        &report,
        &[
            "**read → no value** ← the failure",
            "write 519: outcome unknown (timed out)",
            "](failure.svg)",
            "## Suspected, but not proven\n\n- None: from 20.500 s to 21.010 s, no fault had a measured effect.",
            "| 15.000 – 15.500 s |",
            "- Version: db git:31415ad",
            "db --sync=off",
        ],
    );
    assert!(!report.contains("lead"), "{report}");
}

#[test]
fn a_run_alone_claims_no_experiment() {
    let report = of_run("db", &account_of(&fixture::invalid()), None, "ordeal");

    assert_has(
        &report,
        &[
            "claimed to lead in term",
            "was cut off from all other nodes",
        ],
    );
    assert!(!report.contains("Experiments"), "{report}");
}

#[test]
fn a_log_line_stays_text() {
    let night = Night::default().with([failed(Class::Crash, "<b>\n```\n\u{1b}[2J")]);
    let report = bug_report(&night.findings[0], None);

    assert!(
        report.starts_with("# db: a node crashes: \\<b>"),
        "{report}"
    );
    assert!(
        report.contains("````text\n") && !report.contains('\u{1b}'),
        "{report}"
    );
}

#[test]
fn a_stopped_examination_keeps_and_reports_its_counts() {
    let mut database = Database::broken(1.0, 1);
    let mut night = Night::default().with([database.sighting()]);
    let at_first = night.findings[0].examination.clone();
    database.follow_up(&mut night, 3);

    let mut finding = next_night(&night).findings.remove(0);
    assert!(finding.examination.is_ahead_of(&at_first));
    assert!(bug_report(&finding, None).contains("so far, 3 of 3 tries have failed"));

    finding.examination.forget_results();
    assert!(!bug_report(&finding, None).contains("so far"));
}

#[test]
fn a_cause_tells_data_a_directory_and_a_torn_write_apart() {
    type Cure = fn(&Stimulus) -> bool;
    let nothing: Cure = |_| false;
    let directory: Cure = |stimulus| stimulus.milder.spared_names != Spared::Nothing;
    let untorn: Cure = |stimulus| stimulus.milder.never_tears;

    let missing_sync = "Had `wal` been synced";
    for (cure, calls, expected) in [
        (nothing, "create wal, sync wal, write wal", missing_sync),
        (
            directory,
            "delete wal, create wal, write wal",
            "Had the directory of `wal` been synced",
        ),
        (
            untorn,
            "write wal, sync wal?",
            "cannot cope with a torn write",
        ),
        (
            nothing,
            "sync wal, write wal, sync wal, write wal",
            "relies on that write too early",
        ),
    ] {
        let (night, _) = examined(|stimulus| {
            if cure(stimulus) {
                return valid();
            }
            traced(
                with_unsynced(&["wal"], stimulus),
                stimulus,
                &scripted::crash(calls),
            )
        });

        let report = bug_report(&night.findings[0], None);
        assert!(report.contains(expected), "{report}");
        assert_eq!(
            report.contains(missing_sync),
            expected == missing_sync,
            "{report}"
        );
    }
}

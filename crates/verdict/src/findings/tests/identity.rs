//! Tests that one bug is one finding, and that two bugs are two.

use super::*;
use crate::failures::Failure;
use records::plan::Stimulus;
use records::result::failure::Occasion;
use records::run::cause::{Site, SourceLine};
use records::run::crash_states::{Crash, CrashState, Moment};

fn pasted(entries: impl IntoIterator<Item = String>) -> Known {
    let text = Vec::from_iter(entries).join("\n");
    let known = Known::from_text(text.replace("reason = \"\"", "reason = 'accepted'"));

    assert!(!known.entries.is_empty(), "{text}");
    known
}

fn offered(night: &Night, position: usize) -> String {
    let known = Known::default();
    Summary::of(night, &known)
        .offered_entry(&night.findings[position])
        .unwrap()
}

fn crash(stimulus: &Stimulus, key: &str) -> Record {
    Record {
        reproducer: scripted::loss(stimulus).reproducer,
        ..failed(Class::Crash, key)
    }
}

#[test]
fn two_lines_are_two_findings_only_within_one_build() {
    let at = |line: &str, build: &str| {
        let mut record = failed(Class::Crash, "killed, in main");
        record.failures[0].detections[0].site = Some(Site {
            source: Some(SourceLine {
                line: line.into(),
                build: build.into(),
            }),
            ..Site::default()
        });
        record
    };

    for (last, count) in [
        (at("db.c:1", "a"), 1),
        (at("db.c:2", "b"), 1),
        (at("db.c:2", "a"), 2),
    ] {
        let night = Night::default().with([at("db.c:1", "a"), last]);
        assert_eq!(night.findings.len(), count);
    }
}

#[test]
fn a_provisional_key_gives_way_to_that_of_a_failing_replay() {
    for (is_provisional, expected) in [
        (true, vec!["torn, in load"]),
        (false, vec!["torn", "torn, in load"]),
    ] {
        let mut old = failed(Class::Crash, "torn");
        old.failures[0].has_provisional_key = is_provisional;
        let memory = Night::default().with([old]).memory();
        let id = memory.findings[0].id.clone();

        let search = failed(Class::Crash, "torn, in load");
        let replay = Record {
            purpose: Purpose::Repeat(id.clone()),
            ..search.clone()
        };
        let night = Night::after(memory, &[]).with([search, replay]);

        let keys = Vec::from_iter(
            night
                .findings
                .iter()
                .map(|finding| finding.symptom().key.as_str()),
        );
        assert_eq!(keys, expected);
        assert_eq!(night.findings[0].id, id);
        assert_eq!(night.findings[0].state(), State::Open);
        assert_eq!(night.findings[0].is_seen(), is_provisional);
    }
}

pub(super) fn culprits(night: &Night) -> Vec<Vec<String>> {
    let files = night
        .findings
        .iter()
        .map(|finding| Vec::from_iter(finding.needs().files));
    let mut files = Vec::from_iter(files);
    files.sort();
    files
}

/// Returns a run with these failures, a second apart.
fn in_order(failures: &[(Class, &str)]) -> Record {
    let at_second = |(second, (class, key)): (u64, &(Class, &str))| {
        let mut failure = Failure::example(*class, key);
        failure.began_ns = Some(second * 1_000_000_000);
        failure.certain_ns = failure.began_ns;
        failure
    };
    let mut failures = Vec::from_iter((1..).zip(failures).map(at_second));
    failures.sort_by_key(|failure| failure.symptom.class);

    Record {
        reported: failures[0].symptom.class.verdict(),
        reproducer: scripted::loss(&stimulus()).reproducer,
        failures,
        ..valid()
    }
}

#[test]
fn words_that_differ_between_repeats_are_data() {
    for message in [
        "key WORD is missing",
        "key WORD has the value WORD, and no other",
    ] {
        let rng = &mut StdRng::seed_from_u64(1);
        let mut run = |stimulus: &Stimulus| {
            let mut key = message.to_owned();
            while key.contains("WORD") {
                let word = String::from_iter((0..8).map(|_| rng.random_range('g'..='z')));
                key = key.replacen("WORD", &word, 1);
            }
            Record {
                seed: rng.random(),
                ..crash(stimulus, &key)
            }
        };

        let mut night =
            Night::default().with((0..10).map(|_| run(&stimulus())).collect::<Vec<_>>());
        let first_id = night.findings[0].id.clone();
        assert_eq!(night.findings.len(), 10);

        follow_up(&mut night, &Known::default(), &mut run);
        assert_eq!(
            Vec::from_iter(night.findings.iter().map(|finding| &finding.id)),
            [&first_id]
        );
        assert!(night.findings[0].tonight.seen >= 10);

        let known = pasted([offered(&night, 0)]);
        assert!(known.excuses(&run(&stimulus()).failures));
        assert!(!known.excuses(&failed(Class::Crash, "key apple is stale").failures));
    }
}

#[test]
fn words_that_come_back_are_no_data() {
    let parts = ["journal", "manifest", "index", "cache", "heap"];

    for bugs in 2..=parts.len() {
        let mut night = Night::default();
        for (number, part) in parts[..bugs].iter().cycle().take(20).enumerate() {
            night.add(crash(&stimulus(), &format!("the {part} is corrupt")));
            assert!(
                number < bugs || night.findings.len() == bugs,
                "{bugs}, {number}"
            );
        }

        let known = pasted((0..bugs).map(|position| offered(&night, position)));
        assert!(night.records.iter().all(|run| known.excuses(&run.failures)));
        assert!(!known.excuses(&failed(Class::Crash, "the snapshot is corrupt").failures));
    }
}

#[test]
fn a_key_that_always_repeats_has_no_data() {
    let mut night = Night::default().with([crash(&stimulus(), "the index is torn")]);
    follow_up(&mut night, &Known::default(), |stimulus| {
        crash(stimulus, "the index is torn")
    });

    let mut night = next_night(&night);
    follow_up(&mut night, &Known::default(), |stimulus| {
        crash(stimulus, "the cache is torn")
    });
    assert_eq!(states(&night), [State::Open, State::New]);
}

#[test]
fn a_symptom_is_listed_on_a_graver_card_until_it_appears_alone() {
    let loss = (Class::LostWrite, "acknowledged write lost");
    let stale = (Class::Anomaly, "stale read");
    let torn = (Class::Crash, "torn page");
    let nothing = Known::default();
    let titles = |night: &Night, known: &Known| {
        let findings = Summary::of(night, known).findings;
        Vec::from_iter(findings.iter().map(|finding| finding.symptom().key.clone()))
    };

    let mut night = Night::default().with([in_order(&[loss, stale, torn])]);
    assert_eq!(titles(&night, &nothing), [loss.1]);
    assert_eq!(
        Summary::of(&night, &nothing)
            .later_symptoms(&night.findings[0])
            .len(),
        2
    );

    let agenda = Agenda {
        night: &night,
        running: &[],
    };
    assert_eq!(agenda.experiments(&nothing, 3).len(), 1);

    // Order in time excuses nothing.
    let known = pasted([offered(&night, 0)]);
    assert_eq!(titles(&night, &known), [stale.1, torn.1, loss.1]);
    assert_eq!(
        Summary::of(&night, &known).verdict(Tolerance::Half),
        RunVerdict::Invalid
    );
    assert!(!known.excuses(&in_order(&[loss, stale]).failures));

    night.add(in_order(&[stale, loss]));
    night.add(in_order(&[loss, stale]));
    assert_eq!(titles(&night, &nothing), [loss.1, stale.1]);
}

#[test]
fn each_culprit_file_is_a_finding_that_can_be_gone_on_its_own() {
    let both = |stimulus: &Stimulus| with_unsynced(&["index", "wal"], stimulus);
    let mut night = Night::default().with([both(&stimulus())]);
    follow_up(&mut night, &Known::default(), both);
    assert_eq!(culprits(&night), [["index"], ["wal"]]);

    let mut merged = Night::default();
    merged.join(night.clone());
    merged.join(night.clone());
    assert_eq!(culprits(&merged), culprits(&night));

    for position in 0..2 {
        let known = pasted([offered(&night, position)]);
        let mut next = next_night(&night);
        follow_up(&mut next, &known, both);

        let is_excused = |id: &str| !next.finding(id).unwrap().fails(&known);
        let excused = night.findings.iter().map(|finding| is_excused(&finding.id));
        assert_eq!(Vec::from_iter(excused), [position == 0, position == 1]);
    }

    let mut next = next_night(&night);
    follow_up(&mut next, &Known::default(), |stimulus| {
        with_unsynced(&["wal"], stimulus)
    });
    for finding in &next.findings {
        assert_eq!(
            finding.state() == State::Gone,
            finding.needs().files.contains("index")
        );
    }
}

#[test]
fn the_same_file_of_two_servers_is_one_finding() {
    let run =
        |stimulus: &Stimulus| with_unsynced(&["first/nodes.conf", "second/nodes.conf"], stimulus);
    let mut night = Night::default().with([run(&stimulus())]);
    follow_up(&mut night, &Known::default(), run);

    assert_eq!(
        culprits(&night),
        [["first/nodes.conf", "second/nodes.conf"]]
    );
}

#[test]
fn losses_with_and_without_a_fault_are_two_findings_unless_the_fault_is_needless() {
    let calm = Stimulus {
        keys: 7,
        ..with_faults(&stimulus(), Vec::new())
    };
    let sightings = || [scripted::loss(&stimulus()), scripted::loss(&calm)];

    let mut night = Night::default().with(sightings());
    assert_eq!(night.findings.len(), 2);
    follow_up(&mut night, &Known::default(), scripted::loss);
    assert_eq!(
        Vec::from_iter(night.findings.iter().map(|finding| finding.tonight.seen)),
        [2]
    );

    let two_bugs = |stimulus: &Stimulus| {
        if stimulus.keys == 7 {
            scripted::loss(stimulus)
        } else {
            with_unsynced(&["wal"], stimulus)
        }
    };
    let mut night = Night::default().with(sightings());
    follow_up(&mut night, &Known::default(), two_bugs);
    assert_eq!(night.findings.len(), 2);

    for position in 0..2 {
        let known = pasted([offered(&night, position)]);
        let excused = sightings().map(|run| known.excuses(&run.failures));
        assert_eq!(excused, [position == 0, position == 1]);
    }
}

#[test]
fn an_audit_finds_the_bug_behind_a_known_entry() {
    let entry = |need: &str| {
        pasted([format!(
            "[[known]]\nclass = 'lost-write'\n{need}\nreason = 'x'"
        )])
    };
    let in_wal = |stimulus: &Stimulus| with_unsynced(&["wal"], stimulus);
    let in_both = |stimulus: &Stimulus| with_unsynced(&["wal", "index"], stimulus);

    type Store<'a> = &'a dyn Fn(&Stimulus) -> Record;
    let cases: [(&str, Store<'_>, bool); 5] = [
        ("needs = ['kill', 'power-loss']", &in_wal, false),
        ("needs = ['kill', 'power-loss']", &scripted::loss, true),
        ("nodes = 1", &in_wal, true),
        ("files = ['wal']", &in_wal, false),
        ("files = ['wal']", &in_both, true),
    ];
    for (need, store, has_other_bug) in cases {
        let known = entry(need);
        let mut night = Night::default().with([store(&stimulus())]);
        follow_up(&mut night, &known, store);

        let summary = Summary::of(&night, &known);
        let labels = Vec::from_iter(
            summary
                .findings
                .iter()
                .map(|finding| summary.label(finding)),
        );
        assert_eq!(
            labels,
            ["new", "known"][usize::from(!has_other_bug)..],
            "{need}"
        );
        assert_eq!(
            summary.verdict(Tolerance::Half) == RunVerdict::Invalid,
            has_other_bug
        );
        assert!(night.findings[0].audit().is_some());
    }
}

#[test]
fn an_entry_that_excuses_several_findings_gets_narrower_ones() {
    let keys = ["torn page, in scan", "torn page, in merge"];
    let night = Night::default().with(keys.map(|key| failed(Class::Crash, key)));
    let known =
        pasted(["[[known]]\nclass = 'crash'\nline = 'torn page'\nreason = 'old'".to_owned()]);

    let broad = Summary::of(&night, &known).broad_entries();
    assert_eq!(broad[0].narrower.len(), 2);
    for entry in &broad[0].narrower {
        let narrow = pasted([entry.clone()]);
        assert_eq!(
            night
                .records
                .iter()
                .filter(|run| narrow.excuses(&run.failures))
                .count(),
            1
        );
    }
}

#[test]
fn only_shrink_accepts_another_error_of_the_same_command_after_a_fault() {
    let run = |command: &str, error: &str| {
        let mut record = failed(Class::Command, &format!("{command} exited with 1"));
        record.failures[0].symptom.key += &format!(": {error}");
        record.failures[0]
            .circumstances
            .faults
            .insert("power-loss".into());
        record
    };
    let other = run("finally_scan", "some rows are missing");
    let mut without_fault = other.clone();
    without_fault.failures[0].circumstances.faults.clear();

    let night =
        Night::default().with([run("finally_scan", "the file is malformed"), other.clone()]);
    assert_eq!(night.findings.len(), 2);

    let mut finding = night.findings[0].clone();
    finding.accept_other_errors(&Known::default());
    assert!(finding.shows(&other.failures[0]));
    for unlike in [
        without_fault,
        run("finally_count", "some rows are missing"),
        run("finally_scan", "connection refused"),
    ] {
        assert!(!finding.shows(&unlike.failures[0]), "{unlike:?}");
    }

    finding.accept_other_errors(&pasted([offered(&night, 1)]));
    assert!(!finding.shows(&other.failures[0]));
}

#[test]
fn only_shrink_accepts_another_crash_over_the_same_damaged_file() {
    let run = |error: &str, damaged: &[&str]| {
        let mut record = failed(Class::Crash, error);
        record.failures[0].circumstances.damaged_files =
            damaged.iter().map(|file| file.to_string()).collect();
        record
    };
    let all = ["*", "tables/*.sst", "wal-*"];
    let other = run("no header is in 'tables/N.sst'.", &all);

    let night = Night::default().with([run("N.sst: wrong checksum", &all), other.clone()]);
    assert_eq!(night.findings.len(), 2);

    let mut finding = night.findings[0].clone();
    finding.accept_other_errors(&Known::default());
    assert!(finding.shows(&other.failures[0]));
    for unlike in [
        run("no header is in N.sst", &["wal-*"]),
        run("no header is in wal-N", &all),
        run("no header is in N.sst.tmp", &all),
        run("wal-N is older than N.sst", &all),
    ] {
        assert!(!finding.shows(&unlike.failures[0]), "{unlike:?}");
    }

    finding.accept_other_errors(&pasted([offered(&night, 1)]));
    assert!(!finding.shows(&other.failures[0]));
}

#[test]
fn a_driver_and_a_last_check_with_one_error_are_one_finding() {
    let error = "a row is there twice";
    let in_driver = failed(Class::Command, error);
    let mut in_check = failed(Class::Command, "finally_scan exited with 1");
    in_check.failures[0].symptom.key += &format!(": {error}");

    for runs in [[&in_driver, &in_check], [&in_check, &in_driver]] {
        let night = Night::default().with(runs.map(Record::clone));
        assert_eq!(night.findings.len(), 1);

        let known = pasted([offered(&night, 0)]);
        assert!(runs.iter().all(|run| known.excuses(&run.failures)));
    }
}

#[test]
fn the_entry_of_a_failed_crash_state_needs_only_its_crash() {
    let occasion = |faults: &[&str]| Occasion {
        undone: [].into(),
        faults: faults.iter().map(ToString::to_string).collect(),
        damaged_files: Vec::new(),
    };
    let in_copy = occasion(&["kill", "pause", "power-loss"]);

    let mut record = failed(Class::LostWrite, "");
    let run = &mut record.failures[0].circumstances;
    run.faults.clone_from(&in_copy.faults);
    run.occasions.insert(in_copy);
    run.crash_state = Some(Box::new(crash_state()));

    let entry = offered(&Night::default().with([record.clone()]), 0);
    assert!(entry.contains("needs = [\"power-loss\"]"), "{entry}");

    // The run itself has lost a write too, without any crash.
    let occasions = &mut record.failures[0].circumstances.occasions;
    occasions.insert(occasion(&["pause"]));
    let entry = offered(&Night::default().with([record]), 0);
    assert!(entry.contains("\"pause\""), "{entry}");
}

#[test]
fn the_entry_for_a_failed_sync_excuses_no_missing_sync_of_the_same_file() {
    let run = |faults: &[&str]| {
        let mut record = failed(Class::LostWrite, "");
        let run = &mut record.failures[0].circumstances;
        run.faults = faults.iter().map(ToString::to_string).collect();
        run.damaged_files = vec!["wal".into()];
        record
    };
    let sync = serde_json::json!(
        {"call": "fsync", "subject": "wal", "times": 1, "before_us": 0, "fate": "failed"}
    );
    let recorded = serde_json::json!({"kind": "", "cause": {"kind": "failed-sync", "sync": sync}});

    let mut seen = run(&["disk-error", "kill", "power-loss"]);
    seen.failures[0].circumstances.crash_state = Some(Box::new(CrashState {
        recorded: serde_json::from_value(recorded).unwrap(),
        ..crash_state()
    }));

    let known = pasted([offered(&Night::default().with([seen.clone()]), 0)]);
    assert!(known.excuses(&seen.failures));
    assert!(!known.excuses(&run(&["kill", "power-loss"]).failures));
}

#[test]
fn an_entry_names_the_power_loss_and_the_files_that_each_run_has_lost() {
    let run = |class, faults: &[&str], files: &[&str]| {
        let mut record = failed(class, "torn");
        let run = &mut record.failures[0].circumstances;
        run.faults = faults.iter().map(ToString::to_string).collect();
        run.damaged_files = files.iter().map(ToString::to_string).collect();
        record
    };
    let power_loss = ["disk-stall", "kill", "power-loss"];

    for class in [Class::LostWrite, Class::Crash, Class::Anomaly] {
        let seen = [["wal", "pid"], ["wal", "hints"]].map(|files| run(class, &power_loss, &files));
        let known = pasted([offered(&Night::default().with(seen.clone()), 0)]);

        assert!(seen.iter().all(|run| known.excuses(&run.failures)));
        for other in [
            run(class, &["kill"], &[]),
            run(class, &power_loss, &[]),
            run(class, &power_loss, &["pid"]),
        ] {
            assert!(!known.excuses(&other.failures), "{other:?}");
        }
    }

    // One run has lost a write without discarded data, so the bug does not need that.
    let seen = [&["wal"][..], &[]].map(|files| run(Class::LostWrite, &power_loss, files));
    let entry = offered(&Night::default().with(seen.clone()), 0);
    assert!(!entry.contains("disk-stall"), "{entry}");
    assert!(
        seen.iter()
            .all(|run| pasted([entry.clone()]).excuses(&run.failures))
    );
}

#[test]
fn only_a_failure_of_the_first_start_lets_a_swarm_go_on() {
    let ordinary = Failure::example(Class::NoRecovery, "no node leads");
    let mut of_first_start = Failure::example(Class::Crash, "meta is empty");
    of_first_start.symptom = of_first_start.symptom.after_first_start();
    let both = [of_first_start, ordinary];

    assert!(Known::default().leaves_only_first_start(&both[..1]));
    assert!(!Known::default().leaves_only_first_start(&both));
    assert_eq!(
        records::series::record::worst_verdict(&both),
        Some(RunVerdict::NotLive)
    );
}

pub(super) fn crash_state() -> CrashState {
    CrashState {
        number: 1,
        at_ns: 1,
        crash: Crash::PowerLoss,
        moment: Moment::Step {
            node: "n1".into(),
            call: sandbox_types::disk::DiskCall::Write,
            path: "wal".into(),
        },
        lost: Default::default(),
        late_nodes: Vec::new(),
        recorded: None,
    }
}

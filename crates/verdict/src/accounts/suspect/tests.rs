//! Tests of the suspect, on made-up runs of three nodes and one register. Times are milliseconds.

use std::time::Duration;

use checker::{AnomalyKind, Event, History, Kind as EventKind, Process};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use sandbox_types::disk::{Change, Lost, LostChange};
use serde_json::{Value, json};

use crate::accounts::{self, Run};
use crate::fixture;
use records::plan::promises::When;
use records::result::account::{Blame, Kind, Role};
use records::result::failure::Detection;
use records::run::injection::Injection;
use records::run::observation::{Harm, Observation};

const MS: u64 = 1_000_000;
const NODES: [&str; 3] = ["n1", "n2", "n3"];

/// An operation that succeeds one millisecond after its start.
#[derive(Clone, Copy, Debug)]
struct Step {
    at_ms: u64,
    node: &'static str,
    verb: &'static str,
    value: u64,
}

#[derive(Clone, Copy, Debug)]
struct Fault {
    name: &'static str,
    node: &'static str,
    from_ms: u64,
    to_ms: u64,
    has_effect: bool,
}

fn write(at_ms: u64, node: &'static str, value: u64) -> Step {
    Step {
        at_ms,
        node,
        verb: "write",
        value,
    }
}

fn read(at_ms: u64, node: &'static str, value: u64) -> Step {
    Step {
        verb: "read",
        ..write(at_ms, node, value)
    }
}

fn fault(name: &'static str, node: &'static str, from_ms: u64, to_ms: u64) -> Fault {
    Fault {
        name,
        node,
        from_ms,
        to_ms,
        has_effect: true,
    }
}

/// Returns a run that has no detections yet.
fn run_of(steps: &[Step], faults: &[Fault]) -> Run {
    let mut events = Vec::new();
    for step in steps {
        for (kind, after_ms) in [(EventKind::Invoke, 0), (EventKind::Ok, 1)] {
            let is_question = kind == EventKind::Invoke && step.verb == "read";
            let value = if is_question {
                Value::Null
            } else {
                json!(step.value)
            };
            events.push(Event {
                time: Duration::from_millis(step.at_ms + after_ms),
                key: Some("k".into()),
                node: Some(step.node.into()),
                ..Event::new(
                    events.len() as u64,
                    Process::Client(0),
                    kind,
                    step.verb,
                    value,
                )
            });
        }
    }

    let injections = (0..).zip(faults).map(|(id, fault)| Injection {
        id,
        fault: fault.name.into(),
        targets: vec![fault.node.into()],
        injected_ns: Some([fault.from_ms * MS; 2]),
        healed_ns: Some([fault.to_ms * MS; 2]),
        effect: fault.has_effect.then(|| "it acted".into()),
        ..Injection::default()
    });

    // The property tests need many runs, so the made-up one is as small as possible.
    let mut run = fixture::made(&fixture::Wanted {
        seconds: 1,
        latency_us: 900_000,
        faults: &[],
    });
    run.observations.clear();
    run.node_events.clear();
    run.history = History::new(events).unwrap();
    run.injections = injections.collect();
    run
}

/// The suspect or the listed faults, each by its start.
#[derive(Debug, PartialEq)]
enum Answer {
    Named(u64),
    Several(Vec<u64>),
    Unlinked(Vec<u64>),
    NoFaultYet,
}

fn answer(detection: &Detection) -> Answer {
    let listed = || {
        detection
            .blame
            .listed()
            .iter()
            .map(|fault| fault.from_ns / MS)
            .collect()
    };

    match &detection.blame {
        Blame::Fault { fault, .. } => Answer::Named(fault.from_ns / MS),
        Blame::Several(_) => Answer::Several(listed()),
        Blame::Unlinked(_) => Answer::Unlinked(listed()),
        Blame::NoFaults | Blame::BeforeAnyFault => Answer::NoFaultYet,
        other => panic!("{other:?}"),
    }
}

fn of_history(run: Run) -> Answer {
    answer(&judged(run).detections[0])
}

fn judged(run: Run) -> Run {
    let result = fixture::linearizable(&run);
    fixture::judged(run, [result])
}

fn of_detection(mut run: Run, detection: Detection) -> Answer {
    run.detections = vec![detection];
    answer(&run.explained().detections[0])
}

fn of_n1(kind: Kind, at_ms: u64, certain_ms: u64) -> Detection {
    Detection {
        kind,
        node_id: Some("n1".into()),
        at_ns: Some(at_ms * MS),
        certain_ns: Some(certain_ms * MS),
        ..Detection::default()
    }
}

fn process(at_ms: u64, event: &str) -> Observation {
    Observation::Process {
        time_ns: at_ms * MS,
        node: "n1".into(),
        event: event.into(),
        detail: None,
    }
}

/// Applies the rule to each millisecond from the last good observation to the first bad one.
fn naive(faults: &[Fault], nodes: &[&str], good_ms: u64, bad_ms: u64) -> Answer {
    if faults.iter().all(|fault| fault.from_ms > bad_ms) {
        return Answer::NoFaultYet;
    }

    let mut acting = Vec::new();
    let mut linked = Vec::new();
    for fault in faults.iter().filter(|fault| fault.has_effect) {
        if (good_ms..=bad_ms).any(|now_ms| (fault.from_ms..=fault.to_ms).contains(&now_ms)) {
            acting.push(fault.from_ms);
            linked.extend(nodes.contains(&fault.node).then_some(fault.from_ms));
        }
    }
    acting.sort_unstable();
    linked.sort_unstable();

    match linked[..] {
        [] => Answer::Unlinked(acting),
        [only] => Answer::Named(only),
        _ => Answer::Several(linked),
    }
}

fn random_node(rng: &mut StdRng) -> &'static str {
    NODES[rng.random_range(0..NODES.len())]
}

fn random_faults(rng: &mut StdRng) -> Vec<Fault> {
    let count = rng.random_range(0..7);
    let draw = |_| {
        let name = ["kill", "pause", "partition", "clock-skew"][rng.random_range(0..4usize)];
        let from_ms = rng.random_range(0..220);
        Fault {
            has_effect: rng.random_bool(0.8),
            ..fault(
                name,
                random_node(rng),
                from_ms,
                from_ms + rng.random_range(0..40),
            )
        }
    };
    (0..count).map(draw).collect()
}

#[test]
fn the_suspect_of_a_stale_read_is_that_of_the_naive_rule() {
    let mut kinds = std::collections::HashSet::new();

    for seed in 0..400 {
        let mut rng = StdRng::seed_from_u64(seed);
        let faults = random_faults(&mut rng);

        // Some nodes read the second value, and then one reads the first again.
        let second = write(rng.random_range(10..80), random_node(&mut rng), 2);
        let mut steps = vec![write(0, second.node, 1), second];
        for _ in 0..rng.random_range(0..4) {
            let at_ms = steps[steps.len() - 1].at_ms + rng.random_range(2..30);
            steps.push(read(at_ms, random_node(&mut rng), 2));
        }
        let last = steps[steps.len() - 1];
        let stale = read(
            last.at_ms + rng.random_range(2..60),
            random_node(&mut rng),
            1,
        );

        let own = steps[1..].iter().rfind(|step| step.node == stale.node);
        let good_ms = own.unwrap_or(&second).at_ms;
        let nodes = [second.node, last.node, stale.node];
        let expected = naive(&faults, &nodes, good_ms, stale.at_ms + 1);

        steps.push(stale);
        assert_eq!(
            of_history(run_of(&steps, &faults)),
            expected,
            "seed {seed}: {steps:?} {faults:?}"
        );
        kinds.insert(std::mem::discriminant(&expected));
    }
    assert_eq!(kinds.len(), 4);
}

#[test]
fn the_suspect_of_a_crash_is_that_of_the_naive_rule() {
    for seed in 0..400 {
        let mut rng = StdRng::seed_from_u64(seed);
        let faults = random_faults(&mut rng);
        let steps: Vec<Step> = (0..10)
            .map(|turn| write(20 * turn, random_node(&mut rng), turn))
            .collect();
        let crashed_ms = rng.random_range(0..220);

        let served = steps
            .iter()
            .rfind(|step| step.node == "n1" && step.at_ms < crashed_ms);
        let expected = naive(
            &faults,
            &["n1"],
            served.map_or(0, |step| step.at_ms),
            crashed_ms,
        );

        let crash = of_n1(Kind::Crash, crashed_ms, crashed_ms);
        assert_eq!(
            of_detection(run_of(&steps, &faults), crash),
            expected,
            "seed {seed}"
        );
    }
}

fn stale_on_n1() -> [Step; 3] {
    [write(0, "n1", 1), write(100, "n1", 2), read(500, "n1", 1)]
}

#[test]
fn a_fault_on_another_node_has_a_link_only_while_that_node_leads() {
    let faults = [fault("kill", "n1", 200, 210), fault("kill", "n2", 480, 490)];
    assert_eq!(
        of_history(run_of(&stale_on_n1(), &faults)),
        Answer::Named(200)
    );

    let mut run = run_of(&stale_on_n1(), &faults);
    run.observations.push(Observation::Transition {
        time_ns: 0,
        node: "n2".into(),
        role: "leader".into(),
        term: 1,
        leader: None,
    });
    assert_eq!(of_history(run), Answer::Several(vec![200, 480]));
}

#[test]
fn a_scenario_reaches_only_the_nodes_that_it_harmed() {
    for (harmed, expected) in [
        ("n1", Answer::Named(200)),
        ("n2", Answer::Unlinked(vec![200])),
    ] {
        let mut run = run_of(&stale_on_n1(), &[fault("link-scenario", "n1", 200, 300)]);
        run.injections[0].targets = NODES.map(String::from).into();
        run.injections[0].effect = None;
        run.observations.push(Observation::Harm {
            time_ns: 210 * MS,
            fault: 0,
            harm: Harm::Kill,
            node: Some(harmed.into()),
        });
        assert_eq!(of_history(run), expected);
    }
}

#[test]
fn a_kill_ends_with_the_restart_and_not_with_its_heal() {
    let mut run = run_of(&stale_on_n1(), &[fault("kill", "n1", 20, 600)]);
    run.observations = vec![process(21, "killed"), process(30, "started")];
    assert_eq!(of_history(run), Answer::Unlinked(Vec::new()));
}

#[test]
fn a_status_right_after_a_restart_does_not_clear_the_kill() {
    for (crashed_ms, expected) in [
        (1_500, Answer::Named(1_000)),
        (9_000, Answer::Unlinked(Vec::new())),
    ] {
        let status = json!({"role": "follower", "term": 1, "commit": 0, "applied": 0, "last": 0, "disk_full": false, "followers": []});
        let mut run = run_of(&[write(900, "n1", 1)], &[fault("kill", "n1", 1_000, 1_100)]);
        run.observations = vec![
            process(1_000, "killed"),
            process(1_100, "started"),
            Observation::Status {
                time_ns: (crashed_ms - 50) * MS,
                node: "n1".into(),
                status: serde_json::from_value(status).unwrap(),
            },
        ];
        assert_eq!(
            of_detection(run, of_n1(Kind::Crash, crashed_ms, crashed_ms)),
            expected
        );
    }
}

#[test]
fn the_error_in_the_log_decides_between_faults_on_a_silent_node() {
    let faults = [
        fault("kill", "n1", 1_000, 1_200),
        fault("memory", "n1", 3_000, 4_000),
        fault("pause", "n1", 5_000, 6_000),
    ];

    for (text, expected) in [
        ("ERROR MemoryError: out of memory", Answer::Named(3_000)),
        ("ERROR no index", Answer::Several(vec![1_000, 3_000])),
    ] {
        let directory = tempfile::tempdir().unwrap();
        let mut run = run_of(&[write(900, "n1", 1)], &faults);
        run.logs = vec![fixture::log(directory.path(), "n1", [(3_300 * MS, text)])];

        let line = json!({"log": "nodes/n1.log", "offset": 0, "number": 1, "text": text, "message": text, "sign": "error"});
        let silence = Detection {
            line: serde_json::from_value(line).unwrap(),
            ..of_n1(Kind::NoRecovery, 950, 30_000)
        };
        assert_eq!(of_detection(run, silence), expected);
    }
}

#[test]
fn a_fault_long_after_a_node_fell_silent_has_no_link() {
    let faults = [
        fault("kill", "n1", 1_000, 1_200),
        fault("pause", "n1", 20_000, 21_000),
    ];
    let run = run_of(&[write(900, "n1", 1)], &faults);
    assert_eq!(
        of_detection(run, of_n1(Kind::NoRecovery, 950, 30_000)),
        Answer::Named(1_000)
    );
}

#[test]
fn a_cluster_that_does_not_catch_up_lists_its_early_faults_too() {
    let faults = [
        fault("clock-skew", "n2", 2_000, 4_000),
        fault("kill", "n1", 5_000, 9_000),
    ];
    let lag = Detection {
        node_id: None,
        ..of_n1(Kind::NoRecovery, 12_000, 40_000)
    };
    let run = run_of(&[write(4_500, "n1", 1)], &faults);
    assert_eq!(of_detection(run, lag), Answer::Several(vec![2_000, 5_000]));
}

#[test]
fn a_detection_has_the_key_of_its_wrong_reply() {
    let run = run_of(&stale_on_n1(), &[]);
    let mut result = fixture::linearizable(&run);
    result.violations[0].key = Some("other".into());
    assert_eq!(
        fixture::judged(run, [result]).detections[0].key.as_deref(),
        Some("k")
    );
}

#[test]
fn an_account_names_the_suspect_of_a_later_loss_too() {
    let steps = [
        write(0, "n1", 1),
        write(10, "n1", 2),
        read(20, "n1", 1),
        write(100, "n1", 3),
        read(500, "n1", 1),
    ];
    let run = run_of(&steps, &[fault("kill", "n1", 200, 210)]);

    let mut result = fixture::linearizable(&run);
    let template = result.violations[0].clone();
    let loss = |write: usize, read: usize| checker::Violation {
        anomaly: AnomalyKind::LostWrite.into(),
        prefix_end: 2 * read as u64 + 1,
        operations: [write, read]
            .map(|number| checker::Involved::new(&run.history, number, true))
            .into(),
        ..template.clone()
    };
    result.violations = vec![loss(1, 2), loss(3, 4)];

    let run = fixture::judged(run, [result]);
    let account = accounts::of(&run, &run.detections[0]);
    assert_eq!(account.detection.blame, Blame::BeforeAnyFault);
    assert_eq!(account.other_suspects[0].fault.name, "kill");
}

#[test]
fn an_account_quotes_the_new_error_of_its_interval() {
    let directory = tempfile::tempdir().unwrap();
    let lines = [
        (50, "WARN no settings"),
        (210, "WARN no settings"),
        (212, "WARN slow disk"),
        (215, "ERROR closed TCP streaming connection"),
        (220, "ERROR cannot replay the log"),
        (900, "FATAL much later"),
    ];
    let mut run = run_of(&stale_on_n1(), &[fault("kill", "n1", 200, 210)]);
    run.logs = vec![fixture::log(
        directory.path(),
        "n1",
        lines.map(|(at_ms, text)| (at_ms * MS, text)),
    )];

    let run = judged(run);
    let quoted = accounts::of(&run, &run.detections[0]).quoted_line;
    assert_eq!(quoted.unwrap().text, "ERROR cannot replay the log");
}

#[test]
fn a_failed_upgrade_that_restarted_the_node_has_a_link_to_its_crash() {
    let mut run = run_of(&[write(90, "n1", 1)], &[fault("upgrade", "n1", 100, 200)]);
    run.injections[0].shape = records::run::injection::BY_OPERATOR.into();
    run.injections[0].effect = None;
    run.observations = vec![process(120, "ended"), process(150, "started")];

    let crash = of_n1(Kind::Crash, 160, 160);
    assert_eq!(of_detection(run, crash), Answer::Named(100));
}

/// Returns a run in which n1 acknowledges 2 after n2 has acknowledged 1, and then reads 1.
fn split_brain(fault: Fault) -> Run {
    let steps = [write(100, "n2", 1), write(300, "n1", 2), read(900, "n1", 1)];
    run_of(&steps, &[fault])
}

/// As in the final reads, the proof has only the lost write and the read.
fn with_lost_write(run: Run) -> Run {
    let mut result = fixture::linearizable(&run);
    let violation = &mut result.violations[0];
    violation.anomaly = AnomalyKind::LostWrite.into();
    violation.operations = [1, 2]
        .map(|number| checker::Involved::new(&run.history, number, true))
        .into();
    fixture::judged(run, [result])
}

#[test]
fn the_write_that_won_belongs_to_the_failure() {
    let run = with_lost_write(split_brain(fault("partition", "n2", 50, 800)));
    assert_eq!(answer(&run.detections[0]), Answer::Named(50));

    let account = accounts::of(&run, &run.detections[0]);
    assert_eq!(account.operations[0].words, "write 1");
    assert_eq!(account.operations[0].role, Role::Involved);

    let elsewhere = split_brain(fault("partition", "n3", 50, 800));
    assert_eq!(
        answer(&with_lost_write(elsewhere).detections[0]),
        Answer::Unlinked(vec![50])
    );
}

#[test]
fn a_fault_during_the_winning_write_counts_only_if_replicas_may_lag() {
    for (stale_reads, expected) in [
        (When::Always, Answer::Named(50)),
        (When::Never, Answer::Unlinked(Vec::new())),
    ] {
        let mut run = split_brain(fault("partition", "n2", 50, 200));
        run.plan.contract.promises.stale_reads = stale_reads;
        assert_eq!(answer(&with_lost_write(run).detections[0]), expected);
    }
}

#[test]
fn the_fault_that_damaged_the_named_file_is_the_suspect_however_long_ago() {
    let faults = [
        fault("power-loss", "n1", 1_000, 1_100),
        fault("clock-skew", "n1", 8_000, 9_500),
        fault("disk-full", "n1", 8_500, 8_600),
    ];

    for (damaged_node, text, expected) in [
        ("n1", "000007.sst is too short", Answer::Named(1_000)),
        (
            "n2",
            "000007.sst is too short",
            Answer::Several(vec![8_000, 8_500]),
        ),
        (
            "n1",
            "000008.sst is too short",
            Answer::Several(vec![8_000, 8_500]),
        ),
        (
            "n1",
            "000007.sst: no space left on device",
            Answer::Named(8_500),
        ),
    ] {
        let mut run = run_of(&[write(8_200, "n1", 1)], &faults);
        run.observations.push(Observation::PowerLoss {
            fault: 0,
            time_ns: 1_000 * MS,
            node: damaged_node.into(),
            lost: Lost {
                files: vec![LostChange {
                    file_systems: Vec::new(),
                    path: "db/000007.sst".into(),
                    lost: Change::Creation,
                    models: Default::default(),
                }],
                ..Lost::default()
            },
        });

        let line = json!({"log": "nodes/n1.log", "offset": 0, "number": 1, "text": text, "message": text, "sign": "error"});
        let crash = Detection {
            line: serde_json::from_value(line).unwrap(),
            ..of_n1(Kind::Crash, 9_000, 9_000)
        };
        assert_eq!(of_detection(run, crash), expected, "{text}");
    }
}

/// Returns the suspect of a crash at 9 s, long after a power loss took the file `path`. The line with `FATAL` is the cause.
fn of_crash_after_loss(path: &str, lines: &[(u64, &str)], is_clock_wrong: bool) -> Answer {
    let mut faults = vec![fault("power-loss", "n1", 1_000, 1_100)];
    if is_clock_wrong {
        faults.push(fault("clock-skew", "n1", 8_000, 9_500));
    }

    let mut run = run_of(&[write(8_900, "n1", 1)], &faults);
    run.observations.push(Observation::PowerLoss {
        fault: 0,
        time_ns: 1_000 * MS,
        node: "n1".into(),
        lost: Lost {
            files: vec![LostChange {
                file_systems: Vec::new(),
                path: path.into(),
                lost: Change::Creation,
                models: Default::default(),
            }],
            ..Lost::default()
        },
    });

    let directory = tempfile::tempdir().unwrap();
    let timed = lines.iter().map(|(at_ms, text)| (at_ms * MS, text));
    run.logs = vec![fixture::log(directory.path(), "n1", timed)];

    let cause = lines.iter().position(|(_, text)| text.contains("FATAL"));
    let (before, rest) = lines.split_at(cause.unwrap());
    let offset: usize = before.iter().map(|(_, text)| text.len() + 1).sum();
    let text = rest[0].1;
    let line = json!({"log": "nodes/n1.log", "offset": offset, "number": before.len() + 1, "text": text, "message": text, "sign": "fatal"});
    let crash = Detection {
        line: serde_json::from_value(line).unwrap(),
        ..of_n1(Kind::Crash, 9_000, 9_000)
    };
    of_detection(run, crash)
}

#[test]
fn a_whole_name_of_any_length_points_to_the_damage_but_an_ordinary_word_displaces_no_fault() {
    for (path, text, is_clock_wrong, suspect_ms) in [
        ("db/LOG", "FATAL LOG is corrupt", true, 1_000),
        ("db/log", "FATAL the log is corrupt", true, 1_000),
        ("db/7.sst", "FATAL 17.sst is from the future", true, 8_000),
        ("db/data", "FATAL the data is from the future", true, 8_000),
        ("db/index", "FATAL the index went back", true, 8_000),
        ("db/index", "FATAL the index went back", false, 1_000),
    ] {
        let suspect = of_crash_after_loss(path, &[(9_000, text)], is_clock_wrong);
        assert_eq!(suspect, Answer::Named(suspect_ms), "{text}");
    }
}

#[test]
fn an_error_beside_the_fatal_line_may_name_the_damaged_file() {
    let fatal = (9_000, "FATAL compaction failed");

    for (lines, suspect_ms) in [
        ([(8_800, "ERROR cannot read 7.sst"), fatal], 1_000),
        ([fatal, (9_000, "Caused by: 7.sst has no footer")], 1_000),
        ([(1_200, "ERROR cannot read 7.sst"), fatal], 8_000),
        ([(8_800, "WARN cannot read 7.sst, rebuilt"), fatal], 8_000),
        ([(8_800, "compacting 7.sst"), fatal], 8_000),
    ] {
        let suspect = of_crash_after_loss("db/7.sst", &lines, true);
        assert_eq!(suspect, Answer::Named(suspect_ms), "{lines:?}");
    }
}

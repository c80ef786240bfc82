//! Tests of the timeline, and of the detection that the page and the terminal begin with.

use std::fs;
use std::path::Path;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::json;

use crate::tests::{contains, page};
use crate::{Run, render, terminal, units};
use records::run::logs::Log;
use records::run::observation::Observation;
use records::run::run_end::RunEnd;
use verdict::fixture;

const MS: u64 = 1_000_000;

fn moment_ns(run: &Run) -> u64 {
    run.moment_ns(&run.detections[0]).unwrap()
}

fn printed(run: &Run) -> Vec<String> {
    let lines = terminal::text(run, Path::new("run"), None);
    lines.lines().map(|line| line.trim().into()).collect()
}

fn in_order(page: &str, parts: &[&str]) {
    let mut rest = page.split_once("<ol class=\"rows\">").unwrap().1;
    rest = rest.split_once("</ol>").unwrap().0;
    for part in parts {
        let found = rest.split_once(part);
        rest = found.unwrap_or_else(|| panic!("no {part:?} in {rest}")).1;
    }
}

#[test]
fn lines_of_all_programs_stand_between_the_fault_and_the_violation() {
    let (folder, mut run) = (tempfile::tempdir().unwrap(), fixture::invalid());
    let at_ns = moment_ns(&run);
    let chatter = (0..500).map(|at| (at_ns - 50 * MS + at, format!("heartbeat {at}")));
    let said = [(0, "heartbeat 0"), (at_ns - 60 * MS, "lease kept")];
    let said = said.map(|(at, line)| (at, line.to_string()));
    fixture::log(folder.path(), "n1", said.into_iter().chain(chatter));
    fixture::log(folder.path(), "n2.proxy", [(at_ns - 20 * MS, "to n1")]);
    fixture::log(folder.path(), "clients", [(at_ns + MS, "retry")]);
    run.logs = Log::all(folder.path());
    let page = page(&run);
    in_order(
        &page,
        &[
            "partition begins: ",
            "<b>n1</b><span>lease kept",
            "<b>n2.proxy</b><span>to n1",
            "read → ",
            "stale read on key",
            "<b>clients</b><span>retry",
        ],
    );
    assert!(page.matches("<span>heartbeat ").count() < 10);
    contains(&page, &["href=\"nodes/n2.proxy.log\""]);
}

#[test]
#[ignore = "takes seconds"]
fn slow_gigabytes_of_logs_fit_and_the_page_says_what_is_missing() {
    let (folder, mut run) = (tempfile::tempdir().unwrap(), fixture::invalid());
    let at_ns = moment_ns(&run);
    // Random text does not compress.
    let mut dice = StdRng::seed_from_u64(1);
    let noise: String = (0..100_000).map(|_| dice.random_range('!'..='~')).collect();
    let lines = (0..5_000).map(|at| (at * MS, &noise[at as usize % 100 * 1_000..][..1_000]));
    let log = fixture::log(
        folder.path(),
        "n1",
        lines.chain([(at_ns, "the last straw")]),
    );
    let file = fs::File::options().append(true).open(&log.path).unwrap();
    file.set_len(3 << 30).unwrap();
    run.logs = Log::all(folder.path());
    let page = page(&run);
    assert!(page.len() < 8_000_000, "{} bytes", page.len());
    contains(&page, &["the last straw", "of the 3.2 GB of nodes/n1.log"]);
    let data = super::Data::new(&run);
    assert!(
        super::section(&data, 200_000, &mut Vec::new())
            .into_string()
            .len()
            <= 200_000
    );
}

#[test]
fn a_log_without_stamps_shows_its_end_as_text() {
    let (folder, mut run) = (tempfile::tempdir().unwrap(), fixture::invalid());
    let log = fixture::log(folder.path(), "n1", [(0, "</pre><b>old")]);
    fs::remove_file(log.stamps_path()).unwrap();
    run.logs = vec![log];
    let parts = ["&lt;/pre&gt;&lt;b&gt;old", "did not record their times"];
    contains(&page(&run), &parts);
}

#[test]
fn a_lost_write_comes_before_other_violations_with_time_node_and_fault() {
    let run = fixture::invalid();
    let first = fixture::linearizable(&run);
    let mut lost = first.clone();
    lost.checker = "later check".into();
    lost.violations[0].anomaly = "lost element".into();
    let mut update = lost.violations[0].clone();
    update.anomaly = "lost update".into();
    lost.violations.insert(0, update);
    let run = fixture::judged(run, [first, lost]);
    let headline = format!("lost element at {} on n", units::moment(moment_ns(&run)));
    let lines = printed(&run);
    assert!(lines[3].contains(&headline), "{lines:#?}");
    assert!(lines[3].contains(" the write at"), "{lines:#?}");
    assert!(lines[3].contains("was cut off"), "{lines:#?}");
    let checks: Vec<&String> = lines.iter().filter(|l| l.starts_with("XX")).collect();
    assert!(checks[0].starts_with("XX later check"), "{lines:#?}");
    assert_eq!(checks[1..], ["XX linearizable: the same failure"]);
    contains(&render(&run), &[&headline]);
}

/// Returns a run in which n2 lost power twice, and then failed with a line about a file of the first loss.
fn failed(folder: &Path, kind: &str, problem: &str) -> Run {
    let mut run = fixture::valid();
    let lines = [
        (20_500 * MS, "starting"),
        (21_000 * MS, "cannot open state.db"),
    ];
    let stack = (0..900).map(|at| (21_000 * MS, format!("frame {at}")));
    let lines = lines.map(|(at, line)| (at, line.to_string()));
    run.logs = vec![fixture::log(folder, "n2", lines.into_iter().chain(stack))];
    let emptied = |path: &str, models: &[&str]| json!({"path": path, "lost": "data", "pages": 1, "length_before": 90, "length_after": 0, "models": models});
    let both = [
        emptied("wal/1.wal", &["journaled", "ext4", "posix"]),
        emptied("meta/state.db", &["journaled", "posix"]),
    ];
    let kill = run
        .injections
        .iter()
        .rfind(|fault| fault.fault == "kill" && fault.planned_ns[0] < 21_100 * MS)
        .unwrap()
        .id;
    for (time_ns, files) in [(21_050 * MS, &both[..]), (21_060 * MS, &both[..1])] {
        let lost = json!({"pages": 2, "names": 0, "unlisted": 0, "files": files});
        let loss = json!({"kind": "power-loss", "time_ns": time_ns, "node": "n2", "fault": kill, "lost": lost});
        run.observations.push(serde_json::from_value(loss).unwrap());
    }
    run.observations.retain(|seen| {
        !matches!(seen, Observation::Status { time_ns, node, .. } if node == "n2" && *time_ns > 29_000 * MS)
    });
    let line = json!({"log": "nodes/n2.log", "offset": 9, "number": 2, "text": "cannot open state.db", "message": "", "sign": "complaint"});
    let is_crash = kind == "crash";
    let end = is_crash.then(|| json!({"status": {"code": 1}}));
    let cause =
        json!({"kind": kind, "node": "n2", "time_ns": 21_100 * MS, "line": line, "end": end});
    let ending = RunEnd {
        silent: vec!["n2".into()],
        causes: vec![serde_json::from_value(cause).unwrap()],
        node_failures: Vec::from_iter(is_crash.then(|| problem.into())),
        not_recovered: (!is_crash).then(|| problem.into()),
        ..RunEnd::default()
    };
    fixture::ended(run, &ending)
}

#[test]
fn the_files_of_a_power_loss_stand_beside_the_failure_that_followed() {
    let loss = "the power loss of n2 at 21.050 s discarded all data of meta/state.db (disk models: journaled, posix), all data of wal/1.wal";
    for (kind, problem, headline) in [
        ("crash", "n2 exited", "n2 crashed at 21.100 s"),
        (
            "failed-recovery",
            "n2 did not answer",
            "n2 answered for the last time at ",
        ),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let run = failed(folder.path(), kind, problem);
        let lines = printed(&run);
        assert!(lines[2].contains(headline), "{lines:#?}");
        let page = page(&run);
        contains(&page, &[headline]);

        // In the second run, n2 has answered long after that loss.
        assert_eq!(lines[3].starts_with(loss), kind == "crash", "{lines:#?}");
        if kind == "crash" {
            contains(&page, &[loss, "all data: 90 bytes became 0"]);
        }
        in_order(&page, &["starting", "line cause", "cannot open state.db"]);
    }
}

//! Tests of the pages other than the report: the list of all runs, and the live page of a run.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Stdio};
use std::sync::Arc;

use harness::for_tests::run::online_check::Violations;
use harness::for_tests::run::progress::{Counts, NodeNow, Progress, ProgressSnapshot, Style};

use super::chromium::Chromium;

/// Process that is killed when the test ends.
struct Ended(Child);

impl Drop for Ended {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn stored(folder: &Path, name: &str, valid: &str, p99_ms: f64, system: &str) {
    let run = folder.join(name);
    std::fs::create_dir(&run).expect("a folder");
    let plan = format!(
        r#"{{"system": "{system}", "workload": "register", "nemesis": ["kill"], "nodes": 3, "seed": 7, "bugs": []}}"#
    );
    std::fs::write(run.join("plan.json"), plan).expect("a plan");
    let verdict = serde_json::json!({
        "format": 1, "valid": valid, "exit_code": u8::from(valid == "no"), "verdicts": [],
        "figures": {"ok": 5000, "unequal": 1, "fail": 2, "info": 3, "seconds": 10.0, "served_per_second": 500.0,
            "p50_ms": 1.0, "p99_ms": p99_ms, "longest_outage_ms": 200.0, "outage_ms": 300.0, "leader_changes": 1, "faults": []},
    });
    std::fs::write(run.join("verdict.json"), verdict.to_string()).expect("a verdict");
    // Like a real report, the page contains its own icon, so that the browser does not request one.
    let page = "<link rel='icon' href='data:,'><title>the report</title>";
    std::fs::write(run.join("report.html"), page).expect("a report");
}

#[test]
#[ignore = "needs Chromium"]
fn all_runs_can_be_sorted_and_filtered_and_lead_to_their_reports() {
    let mut browser = Chromium::start(1300, 900);
    let folder = tempfile::tempdir().expect("a folder");
    stored(folder.path(), "20261123T010000Z-a", "yes", 30.0, "node");
    stored(folder.path(), "20261123T020000Z-b", "no", 10.0, "node");
    stored(folder.path(), "20261123T030000Z-c", "yes", 20.0, "other");
    let child = crate::runner::ordeal()
        .arg("serve")
        .arg(folder.path())
        .args(["--address", "127.0.0.1:0"])
        .stderr(Stdio::inherit())
        .spawn()
        .expect("the harness starts");
    let mut child = Ended(child);
    let mut said = String::new();
    let out = child.0.stdout.take().expect("an output");
    BufReader::new(out).read_line(&mut said).expect("a line");
    let url = said
        .split_once(": ")
        .expect("an address")
        .1
        .trim()
        .to_string();
    browser.ask("Page.navigate", serde_json::json!({"url": url}));
    browser.wait("document.querySelectorAll('#body tr').length === 3");
    let first = "document.querySelector('#body tr').textContent";
    assert!(browser.text(first).contains("2026-11-23 03:00:00"));
    browser.value("[...document.querySelectorAll('th button')].find(b => b.textContent.startsWith('p99')).click()");
    assert!(
        browser.text(first).contains("2026-11-23 01:00:00"),
        "the slowest first"
    );
    let trends = browser.text("document.getElementById('trends').textContent");
    assert!(
        trends.contains("p99, ms: 3 runs, latest 20.0, highest 30.0"),
        "{trends}"
    );
    let choose = "(e => { e.value = 'no'; e.dispatchEvent(new Event('input', { bubbles: true })); })(document.getElementById('valid'))";
    browser.value(choose);
    assert_eq!(
        browser.text("document.getElementById('count').textContent"),
        "1 of 3 runs"
    );
    browser.value("document.querySelector('#body a').click()");
    browser.wait("document.title === 'the report'");
    assert!(
        browser.complaints().is_empty(),
        "{:?}",
        browser.complaints()
    );
}

#[test]
#[ignore = "needs Chromium"]
fn a_run_is_shown_as_it_goes() {
    let mut browser = Chromium::start(900, 900);
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .expect("a runtime");
    let progress = Arc::new(Progress::new(Style::Quiet));
    let address = "127.0.0.1:0".parse().expect("an address");
    let listener = harness::for_tests::http_server::bind(address).expect("a free port");
    let address = runtime
        .block_on(async {
            harness::for_tests::run::progress::live_page::start(listener, progress.clone())
        })
        .expect("a page");
    let moment = |passed_s: f64, rate| ProgressSnapshot {
        passed_s,
        left_s: 10.0 - passed_s,
        counts: Counts {
            ok: 123_456,
            ..Counts::default()
        },
        rate,
        p50_ms: Some(1.5),
        p99_ms: None,
        leader: "n2 leads in term 7".into(),
        has_roles: true,
        nodes: vec![NodeNow {
            node: "n1".into(),
            role: "down".into(),
            term: None,
        }],
        faults: vec!["n1 was killed".into()],
        injections: 4,
        injections_with_effect: 3,
        violations: Some(Violations {
            violations: if passed_s > 4.0 { 2 } else { 0 },
            first: "stale read on key k1".into(),
        }),
        anomalies: Vec::new(),
    };
    progress.moment(&moment(1.0, 900));
    browser.ask(
        "Page.navigate",
        serde_json::json!({"url": format!("http://{address}/")}),
    );
    browser.wait("document.body && document.body.textContent.includes('123456')");
    let picture = "document.getElementById('rates').toDataURL()";
    progress.moment(&moment(2.0, 100));
    browser.wait(
        "document.getElementById('left').textContent.startsWith('8 s of 10 s left; n2 leads')",
    );
    browser.settle();
    assert_eq!(
        browser.text("document.getElementById('wrong').textContent"),
        ""
    );
    let two = browser.text(picture);
    progress.moment(&moment(5.0, 500));
    browser.wait("document.getElementById('left').textContent.startsWith('5 s of 10 s left')");
    browser.settle();
    assert_ne!(browser.text(picture), two, "the picture follows");
    let faults = browser.text("document.getElementById('faults').textContent");
    assert_eq!(faults, "n1 was killed");
    let wrong = browser.text("document.getElementById('wrong').textContent");
    assert_eq!(
        wrong,
        "Wrong: 2 violations, the first: stale read on key k1"
    );
    progress.verdict(&serde_json::json!({
        "valid": "no", "exit_code": 1, "verdicts": [{"summary": "key k1 is not linearizable"}], "report": "r.html",
    }));
    browser.wait("document.getElementById('verdict').textContent.includes('Not valid (exit code 1): key k1 is not')");
    let only_events = browser
        .complaints()
        .iter()
        .all(|reported| reported.contains("/events"));
    assert!(only_events, "{:?}", browser.complaints());
}

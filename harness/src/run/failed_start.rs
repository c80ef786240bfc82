//! Handles a run whose nodes did not start: ends them, and writes the cause to `verdict.json`.

use checker::{History, Valid, Verdict};
use serde_json::json;

use crate::run::progress::Progress;
use cluster::Cluster;
use console::exit::{Error, RunVerdict};
use records::node::NodeId;
use records::result::node_names::NodeNames;
use records::result::not_tested::NotTested;
use records::result::verdict::{Evidence, FORMAT, VerdictFile};
use records::run::assertions::Assertions;
use records::run::cause::{self, Kind};
use records::run::stacks::Occasion;
use verdict::checks::{assertions, catalogue};
use verdict::failures::{self, Class, Detection, Records};

/// Number of last log lines that the verdict quotes.
const LINES: usize = 20;

/// Ends the nodes of a run in which no client worked, writes `verdict.json`, and sends the verdict to
/// programs. Returns the failure with its cause added.
pub async fn record(
    cluster: &Cluster,
    error: Error,
    interrupted: bool,
    progress: &Progress,
) -> Error {
    let folder = cluster.addresses().folder();
    let mut run_verdict = error.verdict();
    let mut message = error.message;
    let mut details = json!({});
    let mut detections = Vec::new();

    let effort = cluster.seen().old_data;
    let lacks_old_data = effort.is_some_and(|effort| effort.has_failed);
    let supervision = cluster.protocols().supervision;
    let has_failed_hook = supervision.is_some_and(|supervision| supervision.has_failed_hook());
    if !interrupted && !has_failed_hook && !lacks_old_data {
        let mut causes = cluster
            .diagnosis()
            .why_not_ready(Kind::FailedStart, cluster.began())
            .await;
        // A node that still waits for another service is no cause.
        let has_started = |node| cluster.processes().has_started(node);
        causes.retain(|cause| NodeId::parse(&cause.node).is_none_or(has_started));
        // The nodes that still ran had too little time.
        if causes.iter().any(|cause| cause.exit.is_some()) {
            causes.retain(|cause| cause.exit.is_some());
        }
        let node = causes.first().and_then(|cause| NodeId::parse(&cause.node));
        let node = node.unwrap_or(NodeId(1));
        message = cause::explained(message, &causes);
        let (log, end) = cluster.diagnosis().last_lines(node, LINES);
        if log.exists() {
            message += &format!("; see {}", log.display());
        }
        details = json!({"node": node.to_string(), "log_end": end, "causes": causes});
        detections.extend(
            causes
                .iter()
                .map(|cause| Detection::failed_start(cause, &message, folder)),
        );

        if causes.iter().all(|cause| cause.exit.is_none()) {
            let suspects =
                Vec::from_iter(causes.iter().filter_map(|cause| NodeId::parse(&cause.node)));
            cluster
                .diagnosis()
                .end_with_stacks(Occasion::FailedStart, &suspects)
                .await;
        }
    }
    cluster.processes().end();
    let (mut valid, checker) = match run_verdict {
        RunVerdict::Unknown => (Valid::Unknown, catalogue::MINIMUM_WORK.name),
        _ => (Valid::No, catalogue::NODES.name),
    };
    if detections.is_empty() {
        detections.push(Detection::summarized(Class::Crash, &message, &message));
    }
    let standing = detections.into_iter().filter(|_| valid == Valid::No);
    let mut detections: Vec<Detection> = standing.map(|detection| detection.by(checker)).collect();

    let verdict = Verdict {
        checker: checker.into(),
        valid,
        summary: message.clone(),
        violations: Vec::new(),
        details,
    };
    message = NodeNames::new(cluster.addresses().layout()).in_summary(&verdict);
    let mut verdicts = vec![verdict];

    // A setup command or a loader may have reported a bug.
    let mut reports = Vec::new();
    cluster.diagnosis().add_reports_of_commands(&mut reports);
    if !reports.is_empty() {
        let summary = cause::explained("a command reported a bug".into(), &reports);
        message = format!("{message}; {summary}");
        if valid == Valid::Unknown {
            run_verdict = Class::Logged.verdict();
            valid = Valid::No;
        }

        let logged =
            (reports.iter()).filter_map(|report| Detection::forbidden_line(report, folder));
        detections.extend(logged.map(|detection| detection.by(catalogue::LOG_LINES.name)));
        verdicts.push(Verdict {
            checker: catalogue::LOG_LINES.name.into(),
            valid: Valid::No,
            summary,
            violations: Vec::new(),
            details: json!({ "causes": reports }),
        });
    }

    // A server may break an assertion and then end.
    let found = cluster
        .sdk()
        .and_then(|sdk| sdk.finish().and_then(|()| Assertions::read(folder)).ok());
    let checked = found.and_then(|found| assertions::check(&found, &[], None));
    if let Some(output) = checked
        && let wrong = output.verdict()
        && wrong.valid != Valid::Yes
    {
        message = format!("{message}; {}", wrong.summary);
        if wrong.valid == Valid::No {
            run_verdict = RunVerdict::Invalid;
            valid = Valid::No;
            verdicts.insert(0, wrong);

            let broken = output.detections().iter().cloned();
            detections.extend(broken.map(|detection| detection.by(catalogue::ASSERTIONS.name)));
        }
    }
    let mut file = VerdictFile {
        format: FORMAT,
        valid,
        verdict: run_verdict,
        interrupted,
        figures: None,
        failures: Vec::new(),
        excused: Vec::new(),
        incidents: Vec::new(),
        start_crashes: Vec::new(),
        verdicts,
        evidence: Evidence::default(),
        obligations: Vec::new(),
        not_tested: lacks_old_data
            .then_some(NotTested::OldData)
            .into_iter()
            .collect(),
    };
    if let Ok(plan) = records::run::load::plan(folder) {
        let run = Records {
            directory: folder,
            plan: &plan,
            ending: None,
            injections: &[],
            observations: &[],
        };
        failures::add_to(&mut file, detections, run, &History::default());
    }

    // Ignore an error of this write: the failure itself matters more, and it is printed.
    let _ = records::write_json(&folder.join(records::VERDICT), &file);
    progress.verdict(&json!({
        "valid": valid,
        "exit_code": run_verdict,
        "interrupted": interrupted,
        "verdicts": [{"checker": checker, "valid": valid, "summary": message}],
        "folder": folder.to_string_lossy(),
    }));
    Error::new(run_verdict, message)
}

//! Handles a run whose nodes did not start: ends them, and writes the cause to `verdict.json`.

use serde_json::json;

use crate::run::phases::Testbed;
use crate::run::shell;
use cluster::Cluster;
use console::exit::Error;
use records::node::NodeId;
use records::run::assertions::Assertions;
use records::run::cause::{self, Cause, Kind};
use records::run::stacks::Occasion;
use verdict::checks::failed_start::{self, FailedStart, JudgedStart};
use verdict::failures::Records;

/// Ends the nodes of a run in which no client worked, writes `verdict.json`, and sends the verdict to
/// programs. Returns the failure with its cause added.
pub(super) async fn record(testbed: Testbed<'_>, mut error: Error) -> Error {
    let Testbed {
        plan,
        cluster,
        progress,
        stop,
        ..
    } = testbed;
    let interrupted = stop.by_user();
    let folder = cluster.addresses().folder();

    let effort = cluster.seen().old_data;
    let lacks_old_data = effort.is_some_and(|effort| effort.has_failed);
    let supervision = cluster.protocols().supervision;
    let has_failed_hook = supervision.is_some_and(|supervision| supervision.has_failed_hook());
    let mut causes = None;
    if !interrupted && !has_failed_hook && !lacks_old_data {
        causes = Some(diagnose(cluster, &mut error).await);
    }
    shell::open(
        testbed,
        &format!(
            "The cluster is held after its failed start: {}",
            error.message
        ),
    );

    if let Some(causes) = &causes
        && causes.iter().all(|cause| cause.exit.is_none())
    {
        let suspects = Vec::from_iter(causes.iter().filter_map(|cause| NodeId::parse(&cause.node)));
        cluster
            .diagnosis()
            .end_with_stacks(Occasion::FailedStart, &suspects)
            .await;
    }
    cluster.processes().end();

    let mut reports = Vec::new();
    cluster.diagnosis().add_reports_of_commands(&mut reports);
    let assertions = cluster
        .sdk()
        .and_then(|sdk| sdk.finish().and_then(|()| Assertions::read(folder)).ok());

    let start = FailedStart {
        error,
        causes,
        reports,
        assertions,
        interrupted,
        lacks_old_data,
    };
    let run = Records {
        directory: folder,
        plan,
        ending: None,
        injections: &[],
        observations: &[],
    };
    let JudgedStart {
        file,
        check,
        message,
    } = failed_start::judge(start, run);

    // Ignore an error of this write: the failure itself matters more, and it is printed.
    let _ = records::write_json(&folder.join(records::VERDICT), &file);
    progress.verdict(&json!({
        "valid": file.valid,
        "exit_code": file.verdict,
        "interrupted": interrupted,
        "verdicts": [{"checker": check, "valid": file.valid, "summary": message}],
        "folder": folder.to_string_lossy(),
    }));
    Error::new(file.verdict, message)
}

/// Finds out why the nodes are not ready, and adds that to the error.
async fn diagnose(cluster: &Cluster, error: &mut Error) -> Vec<Cause> {
    let mut causes = cluster
        .diagnosis()
        .why_not_ready(Kind::FailedStart, cluster.began())
        .await;

    // A node that still waits for another service is no cause.
    let has_started = |node| cluster.processes().has_started(node);
    causes.retain(|cause| NodeId::parse(&cause.node).is_none_or(has_started));

    // The nodes that still ran had too little time.
    let has_ended = causes.iter().any(|cause| cause.exit.is_some());
    if has_ended {
        causes.retain(|cause| cause.exit.is_some());
    }

    let node = causes.first().and_then(|cause| NodeId::parse(&cause.node));
    let node = node.unwrap_or(NodeId(1));
    let log = cluster.diagnosis().log_to_read(node);
    error.message = cause::explained(std::mem::take(&mut error.message), &causes);
    if log.exists() {
        error.message += &format!("; see {}", log.display());
    }
    causes
}

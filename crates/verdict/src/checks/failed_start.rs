//! Judges a run whose cluster did not start. No client worked, so only the logs and the assertions can show a failure.

use checker::{History, Valid};

use crate::checks::details::Details;
use crate::checks::{Output, assertions, catalogue, counted_failures, obligations};
use crate::failures::{self, Failure, Records};
use console::exit::{Error, RunVerdict};
use records::result::node_names::NodeNames;
use records::result::not_tested::NotTested;
use records::result::verdict::{Evidence, FORMAT, VerdictFile};
use records::run::assertions::Assertions;
use records::run::cause::{self, Cause};

/// All that is known about a start that failed.
pub struct FailedStart {
    /// The error of the start. Its message has the causes.
    pub error: Error,
    /// `None` if the nodes are not to blame, as when the user has interrupted the start.
    pub nodes: Option<UnreadyNodes>,
    /// Reports of bugs that a setup command or a loader has printed.
    pub reports: Vec<Cause>,
    pub assertions: Option<Assertions>,
    pub interrupted: bool,
    pub lacks_old_data: bool,
}

/// Why the nodes were not ready.
pub struct UnreadyNodes {
    pub causes: Vec<Cause>,
    /// The node of the first cause, and the last lines of its log.
    pub node: String,
    pub log_end: Vec<String>,
}

/// The verdict on a failed start.
pub struct JudgedStart {
    pub file: VerdictFile,
    /// The check that speaks for the start itself.
    pub check: &'static str,
    /// All that went wrong, for the user.
    pub message: String,
}

pub fn judge(start: FailedStart, run: Records<'_>) -> JudgedStart {
    let is_undecided = start.error.verdict() == RunVerdict::Unknown;
    let check = if is_undecided {
        catalogue::MINIMUM_WORK.name
    } else {
        catalogue::NODES.name
    };
    let of_start = check_nodes(&start, is_undecided, run).by(check);
    let mut message = NodeNames::new(&run.plan.layout()).in_summary(&of_start.verdict());

    // A server may break an assertion and then end.
    let of_reports = check_reports(&start.reports, run);
    let of_assertions = start
        .assertions
        .as_ref()
        .and_then(|found| assertions::check(found, &[], None, run.host()))
        .filter(|output| output.valid() != Valid::Yes)
        .map(|output| output.by(catalogue::ASSERTIONS.name));
    for output in of_reports.iter().chain(&of_assertions) {
        message = format!("{message}; {}", output.summary);
    }

    let of_assertions = of_assertions.filter(|output| output.valid() == Valid::No);
    let others = Vec::from_iter(of_reports.iter().chain(&of_assertions).cloned());
    let decision =
        obligations::decide_failed_start(start.error.verdict(), &counted_failures(&others));

    let worst_first = of_assertions.iter().chain([&of_start]).chain(&of_reports);
    let mut file = VerdictFile {
        format: FORMAT,
        valid: decision.valid,
        verdict: decision.verdict,
        interrupted: start.interrupted,
        figures: None,
        failures: Vec::new(),
        excused: Vec::new(),
        incidents: Vec::new(),
        start_crashes: Vec::new(),
        verdicts: worst_first.map(Output::verdict).collect(),
        evidence: Evidence::default(),
        obligations: decision.obligations,
        not_tested: Vec::from_iter(start.lacks_old_data.then_some(NotTested::OldData)),
    };

    let all = [of_start.failures().to_vec(), counted_failures(&others)].concat();
    failures::add_to(&mut file, all, run, &History::default());
    JudgedStart {
        file,
        check,
        message,
    }
}

fn check_nodes(start: &FailedStart, is_undecided: bool, run: Records<'_>) -> Output {
    let summary = &start.error.message;
    let causes = start.nodes.iter().flat_map(|nodes| &nodes.causes);

    let mut failures =
        Vec::from_iter(causes.map(|cause| Failure::failed_start(cause, summary, run)));
    if failures.is_empty() {
        failures.push(Failure::no_start(summary));
    }
    let output = if is_undecided {
        Output::undecided(summary)
    } else {
        Output::failed(summary, failures)
    };

    let Some(nodes) = &start.nodes else {
        return output;
    };
    output.with_details(Details::FailedStart {
        node: nodes.node.clone(),
        log_end: nodes.log_end.clone(),
        causes: nodes.causes.clone(),
    })
}

fn check_reports(reports: &[Cause], run: Records<'_>) -> Option<Output> {
    if reports.is_empty() {
        return None;
    }

    let summary = cause::explained("a command reported a bug".into(), reports);
    let failures = reports
        .iter()
        .filter_map(|report| Failure::forbidden_line(report, run));
    let output = Output::failed(summary, failures.collect()).by(catalogue::LOG_LINES.name);
    Some(output.with_details(Details::Causes {
        causes: reports.to_vec(),
    }))
}

//! Reads the failures in journals of earlier releases, which stored sentences.

use serde::{Deserialize, Deserializer};

use super::keys::{IN_PLACE, anomaly_symptom, call_key, obstacle_key, with_cause};
use super::wording::Host;
use super::{Alias, Circumstances, Class, Report, RunFailure, Symptom, output, wording};
use crate::result::verdict::FAULTS_THEN;
use crate::run::cause::{self, Cause, End, Obstacle, Site, Status, Unrecovered};
use crate::run::injection::Injection;
use crate::run::observation::Harm;
use crate::run::run_end::DamagedDirectory;
use console::counts::counted;

/// Returns the class of most failures of a check. Stored verdicts and old entries name only the check.
pub fn class_of_check(check: &str) -> Class {
    match check {
        "assertions" => Class::Assertion,
        "commands" => Class::Command,
        "white-box" | "status" | "ordeal:status" => Class::Invariant,
        "files" => Class::Damage,
        "backup" | "ordeal:backup" => Class::Backup,
        "nodes" => Class::Crash,
        "log-lines" => Class::Logged,
        "progress" => Class::Stuck,
        "recovery" => Class::NoRecovery,
        "outages" => Class::Outage,
        "calm" => Class::Calm,
        "service-level" => Class::ServiceLevel,
        _ => Class::Anomaly,
    }
}

/// Returns the output that the explanation of a failed call quotes.
pub fn output_in(explanation: &str) -> &str {
    let (_, rest) = explanation
        .split_once("and ends with:\n")
        .unwrap_or_default();
    without_faults(rest)
}

/// Reads what a command or an assertion said from the explanation of its incident.
pub(crate) fn own_words_in(
    incident: &crate::result::account::Incident,
) -> Option<crate::result::account::OwnWords> {
    use crate::result::account::{Kind, OwnWords};

    let Kind::OwnTest(name) = &incident.kind else {
        return None;
    };
    let explanation = incident.explanation.as_deref()?;

    let output = output_in(explanation);
    if !output.is_empty() {
        return Some(OwnWords::Output {
            text: output.into(),
            has_exited: name.contains(" exited with "),
        });
    }
    let (_, details) = without_faults(explanation).split_once("\nDetails: ")?;
    Some(OwnWords::Details(details.into()))
}

/// Returns the explanation of a failed call or assertion without the list of faults at its end.
pub fn without_faults(explanation: &str) -> &str {
    explanation
        .rsplit_once(FAULTS_THEN)
        .map_or(explanation, |(own, _)| own)
}

/// Reads a sentence about a failed recovery.
pub fn obstacle_in(problem: &str) -> Obstacle {
    let error = problem
        .split_once("last error")
        .and_then(|(_, rest)| Some(rest.split_once(": ")?.1.into()));

    Obstacle {
        state: state_in(problem).unwrap_or(Unrecovered::Behind),
        node: None,
        error,
    }
}

fn state_in(problem: &str) -> Option<Unrecovered> {
    let states = [
        ("last error", Unrecovered::NoWrites),
        ("did not answer", Unrecovered::Silent),
        ("no node leads", Unrecovered::NoLeader),
        ("that its disk is full", Unrecovered::DiskFull),
        ("has not caught up", Unrecovered::Behind),
        ("does not follow", Unrecovered::Behind),
        (" applied ", Unrecovered::Behind),
    ];
    states
        .into_iter()
        .find_map(|(words, state)| problem.contains(words).then_some(state))
}

/// Returns the database's errors in the summary of a failed recovery. `causes` are those that the summary ends with.
pub(crate) fn quoted_errors(verdict: &checker::Verdict, causes: &[Cause]) -> Vec<String> {
    if class_of_check(&verdict.checker) != Class::NoRecovery {
        return Vec::new();
    }
    Vec::from_iter(last_error(&verdict.summary, causes))
}

fn last_error(sentence: &str, causes: &[Cause]) -> Option<String> {
    let (_, rest) = sentence.split_once(" last error")?;
    let (_, error) = rest.split_once(": ")?;
    let of_causes = cause::explained(String::new(), causes);

    Some(error.strip_suffix(&of_causes).unwrap_or(error).into())
}

/// Returns true if the failure of an upgrade's step says that its node did not run the new program.
pub(crate) fn ran_old_program(step: &Injection) -> bool {
    let failure = step.failure.as_deref().unwrap_or_default();
    failure.contains("does not run the program")
}

/// Reads an entry of `damaged` in `ending.json`.
pub(crate) fn damaged_directory(entry: &str) -> DamagedDirectory {
    let (node, reason) = entry.split_once(": ").unwrap_or((entry, ""));
    DamagedDirectory {
        node: node.into(),
        reason: reason.into(),
    }
}

/// Reads `was asked to end and (patroni) exited with 1`.
pub fn end_of(exit: &str) -> Option<End> {
    let (before, status) = if let Some((before, code)) = exit.split_once("exited with ") {
        (before, Status::Code(code.parse().ok()?))
    } else {
        let (before, signal) = exit.split_once("killed by signal ")?;
        (
            before,
            Status::Signal(signal.split(' ').next()?.parse().ok()?),
        )
    };

    let program = before.split(['(', ')']).nth(1).map(String::from);
    Some(End { program, status })
}

/// A failure in a journal of any release.
#[derive(Deserialize)]
#[serde(untagged)]
enum StoredFailure {
    Current(Box<Current>),
    Signature(Box<Signature>),
}

#[derive(Deserialize)]
struct Current(#[serde(deserialize_with = "RunFailure::deserialize")] RunFailure);

/// The report of one check in an earlier release.
#[derive(Default, Deserialize)]
struct Signature {
    check: String,
    /// `check` and `what` of the failure that this one is another view of.
    same_as: Option<(String, String)>,
    #[serde(flatten)]
    report: Report,
    #[serde(flatten)]
    circumstances: Circumstances,
}

impl<'de> Deserialize<'de> for RunFailure {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<RunFailure, D::Error> {
        let mut failure = match StoredFailure::deserialize(from)? {
            StoredFailure::Current(current) => current.0,
            StoredFailure::Signature(signature) => signature.into_failure(),
        };

        // One release had these times only in the account.
        if let Some(account) = failure
            .account
            .as_ref()
            .filter(|_| failure.incident.is_none())
        {
            failure.began_ns = account.incident.began_ns();
            failure.certain_ns = account.incident.certain_ns;
        }
        add_site_of_command(&mut failure);
        Ok(failure)
    }
}

/// Earlier releases had the place of a command's crash only in its key.
fn add_site_of_command(failure: &mut RunFailure) {
    let unplaced = failure.unplaced_symptom();
    let place = unplaced.and_then(|unplaced| {
        failure
            .symptom
            .key
            .strip_prefix(&unplaced.key)?
            .strip_prefix(IN_PLACE)
    });

    if let (Class::Command, Some(place)) = (failure.symptom.class, place) {
        failure.reports[0].site.get_or_insert(Site {
            functions: place.split(", called by ").map(String::from).collect(),
            ..Site::default()
        });
    }
}

impl Signature {
    fn into_failure(self) -> RunFailure {
        let symptom = self.symptom();

        let mut circumstances = self.circumstances;
        circumstances.effective.clone_from(&circumstances.faults);
        if ["power-loss", "crash-point"]
            .iter()
            .any(|fault| circumstances.faults.contains(*fault))
        {
            circumstances
                .faults
                .extend([Harm::Kill, Harm::PowerLoss].map(|harm| harm.to_string()));
        }

        let report = Report {
            check: self.check,
            ..self.report
        };
        RunFailure {
            symptom,
            circumstances,
            reports: vec![report],
            began_ns: None,
            certain_ns: None,
            incident: None,
            account: None,
        }
    }

    fn symptom(&self) -> Symptom {
        let (check, what) = match &self.same_as {
            Some((check, what)) => (check, what),
            None => (&self.check, &self.report.what),
        };
        let explanation = self.report.lines.first().map_or("", String::as_str);
        let class = class_of_check(check);
        let is_renamed = matches!(self.report.aliases[..], [Alias::Name(_), ..]);

        let host = Host::UNKNOWN;

        let key = match class {
            // Only the user's own checks had a name of their own, and no anomaly.
            Class::Anomaly | Class::Backup | Class::Invariant if is_renamed => {
                let cause = output::cause_in_output(&explanation.replace("; ", "\n"), host);
                return Symptom::new(Class::Command, with_cause(check, &cause));
            }
            Class::LostWrite | Class::Anomaly => return anomaly_symptom(what),
            Class::Command => {
                call_key(what, &output::cause_in_output(output_in(explanation), host))
            }
            Class::Assertion => {
                let message = what
                    .trim_start_matches("assertion \"")
                    .trim_end_matches("\" failed");
                with_cause(message, &output::cause_in_details(explanation, host))
            }
            Class::Crash => {
                end_of(what).map_or_else(|| wording::key(what, host), |end| end.to_string())
            }
            Class::NoRecovery if state_in(what).is_some() => obstacle_key(&obstacle_in(what), host),
            Class::NoRecovery => wording::key(what, host),
            Class::Outage => return Symptom::only(class),
            Class::ServiceLevel => what.trim_end_matches(" beyond the limit").into(),
            Class::Invariant
            | Class::Damage
            | Class::Backup
            | Class::Stuck
            | Class::Calm
            | Class::Logged => what.clone(),
        };
        Symptom::new(class, key)
    }
}

impl RunFailure {
    /// Returns a line for each report, as `recall` names it: `1 node, register, kept: acknowledged write lost`.
    ///
    /// Files of published bugs from earlier releases have a pattern for these lines.
    pub fn recall_lines(&self) -> impl Iterator<Item = String> {
        let nodes = counted(self.circumstances.nodes.unwrap_or(0), "node");
        let workload = self.circumstances.workload.as_deref().unwrap_or_default();

        self.reports
            .iter()
            .map(move |report| format!("{nodes}, {workload}, {}: {}", report.check, report.what))
    }

    /// Reads such a line, which is all that an old journal of `recall` has.
    pub fn from_recall_line(line: &str) -> Option<RunFailure> {
        let (nodes, rest) = line.split_once(", ")?;
        let (workload, rest) = rest.split_once(", ")?;
        let (check, what) = rest.split_once(": ")?;

        let mut signature = Signature {
            check: check.into(),
            ..Signature::default()
        };
        signature.report.what = what.into();
        signature.report.lines = vec![what.into()];
        signature.circumstances.nodes = nodes.split(' ').next()?.parse().ok();
        signature.circumstances.workload = Some(workload.into());
        Some(signature.into_failure())
    }
}

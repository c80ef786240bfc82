//! The forms in which `verdict.json` has a failure: a violation of its check, a report, and an incident.

use std::collections::BTreeMap;

use checker::{AnomalyKind, NO_EVENT, Violation, terminal};

use crate::failures::evidence::{Evidence, NodeFailure};
use crate::failures::{Class, Failure, Report, Symptom};
use records::result::account::{Blame, Incident, Kind};
use records::result::node_names::NodeNames;
use records::run::calls;
use records::run::cause::{self, Cause, Site};

/// Length in bytes of the longest line that an entry's pattern sees.
pub(super) const LONGEST_LINE: usize = 2000;
/// Most characters of the explanation of an incident.
const LONGEST_EXPLANATION: usize = 4_000;
/// Most occurrences of a failure that keep their lines. No entry with a pattern excuses a further occurrence.
const MOST_REPORTS: usize = 100;

impl Failure {
    /// Returns it as a violation. `None` if its check lists no violations.
    pub(crate) fn violation(&self) -> Option<Violation> {
        let proof = match self.own_evidence()? {
            Evidence::History(_) | Evidence::Call(_) => self.proof(),
            Evidence::Invariant | Evidence::Assertion { .. } => None,
            _ => return None,
        };

        Some(Violation {
            key: proof.and_then(|proof| proof.key.clone()),
            anomaly: self.name.clone(),
            explanation: self.explanation.clone(),
            prefix_end: proof.map_or(NO_EVENT, |proof| proof.prefix_end),
            operations: proof.map_or(Vec::new(), |proof| proof.operations.clone()),
        })
    }

    fn report(&self) -> Report {
        let mut report = Report {
            check: self.check.clone(),
            what: self.name.clone(),
            aliases: self.aliases.clone(),
            lines: vec![terminal::shortened(&self.explanation, LONGEST_LINE).into()],
            follows: self.follows,
            ..Report::default()
        };

        if let Some(node) = self.node_failure() {
            add_node(&mut report, node);
        } else if let Evidence::Call(call) = &self.evidence
            && !call.place.is_empty()
        {
            report.site = Some(Site {
                functions: call.place.clone(),
                ..Site::default()
            });
        }
        report
    }

    /// Returns true if it is about a write that is missing at the end of the run.
    pub(super) fn is_missing_write(&self) -> bool {
        self.contradiction()
            .is_some_and(|found| found.missing.is_some())
    }

    /// Returns the kind of its incident.
    pub(super) fn kind(&self) -> Kind {
        let name = self.name.clone();

        match &self.evidence {
            Evidence::Node(node) => match node.cause.kind {
                cause::Kind::FailedStart => Kind::FailedStart,
                cause::Kind::ForbiddenLine => Kind::Logged,
                cause::Kind::Crash | cause::Kind::FailedRecovery => Kind::Crash,
            },
            // The pages of the other kinds show records of this run.
            _ if self.crash_state.is_some() => Kind::Other,

            Evidence::History(contradiction) => match contradiction.missing {
                Some(missing) => Kind::Gone {
                    lost: missing.lost,
                    acknowledged: missing.acknowledged,
                },
                None if contradiction.is_loss() => Kind::Undone(name),
                None if contradiction.proof.anomaly == Some(AnomalyKind::NotLinearizable) => {
                    Kind::NoOrder
                }
                None => Kind::Anomaly(name),
            },
            Evidence::Invariant if self.class() == Class::Invariant => Kind::Invariant(name),
            Evidence::Invariant => Kind::Anomaly(name),
            Evidence::Assertion { .. } | Evidence::Call(_) => Kind::OwnTest(name),
            Evidence::Recovery(_) => Kind::NoRecovery,
            Evidence::OldKey(_)
            | Evidence::OwnCheck { .. }
            | Evidence::Breach { .. }
            | Evidence::OtherCheck
            | Evidence::Summary => Kind::Other,
        }
    }

    /// Returns its incident, without the position of its violation.
    pub(super) fn incident(&self, names: &NodeNames) -> Incident {
        let mut incident = Incident {
            kind: self.kind(),
            check: self.check.clone(),
            node_id: self.nodes.first().cloned(),
            at_ns: self.time.shown_ns,
            certain_ns: self.time.certain_ns,
            ..Incident::default()
        };

        if let Evidence::Node(node) = &self.evidence {
            incident.explanation = words_for_end(&node.cause);
            incident.line.clone_from(&node.cause.line);
        }
        match self.own_evidence() {
            Some(evidence) => self.add_evidence(&mut incident, evidence),
            None => {
                incident.explanation = Some(self.explanation.clone());
                incident.blame = Blame::CrashState;
                incident.crash_state.clone_from(&self.crash_state);
                incident.copy_flaw.clone_from(&self.copy_flaw);
            }
        }

        incident.node_id.take_if(|node| node == calls::HOST);
        incident.node = incident
            .node_id
            .as_deref()
            .map(|node| names.of(node).into());
        incident
    }

    fn add_evidence(&self, incident: &mut Incident, evidence: &Evidence) {
        match evidence {
            Evidence::History(_) | Evidence::Call(_) => self.add_proof(incident),
            Evidence::Invariant | Evidence::Assertion { .. } => {
                incident.explanation = Some(shortened(&self.explanation));
            }
            Evidence::OldKey(old) => {
                incident.key = Some(old.key.clone());
                incident.right_ns = old.right_ns();
                incident.explanation = Some(self.explanation.clone());
            }
            Evidence::Recovery(recovery) => {
                incident.node_id.clone_from(&recovery.silent);
                incident.line.clone_from(&recovery.line);
            }
            Evidence::Breach { words, .. } => {
                // The whole core has broken the rule.
                incident.node_id = None;
                incident.explanation = Some(words.clone());
            }
            Evidence::Node(_)
            | Evidence::OwnCheck { .. }
            | Evidence::OtherCheck
            | Evidence::Summary => {}
        }
    }

    fn add_proof(&self, incident: &mut Incident) {
        let Some(proof) = self.proof() else {
            return;
        };
        incident.key = proof.key.as_deref().map(String::from);
        incident.wrong.clone_from(&proof.wrong);
        incident.missed.clone_from(&proof.missed);

        if incident
            .lost_write()
            .is_some_and(|write| write.node.is_some())
        {
            incident.holder_id = self.nodes.last().cloned();
        }

        // Checks add their remarks as lines of their own.
        if proof.pair_says_all {
            incident.notes = self.explanation.lines().skip(1).map(shortened).collect();
        } else {
            incident.explanation = Some(shortened(&self.explanation));
        }
    }
}

/// Returns the reports of each event, by its symptom.
pub(super) fn reports(failures: &[Failure]) -> BTreeMap<Symptom, Vec<Report>> {
    let mut events: BTreeMap<Symptom, Vec<Report>> = BTreeMap::new();

    for failure in failures {
        let reports = events.entry(failure.symptom.clone()).or_default();
        let mut report = failure.report();
        if reports.len() >= MOST_REPORTS {
            report.lines.clear();
        }

        if !reports.iter().any(|known| repeats(&report, known)) {
            reports.push(report);
        }
    }
    events
}

/// One example of each consequence is enough.
fn repeats(report: &Report, known: &Report) -> bool {
    report == known || (report.follows && known.check == report.check && known.what == report.what)
}

fn add_node(report: &mut Report, node: &NodeFailure) {
    report.site = Some(node.cause.site.clone());
    report.exit.clone_from(&node.cause.exit);
    report.status = node.end.as_ref().map(ToString::to_string);
    report.lines.clone_from(&node.lines);

    if let (Some(end), Some(line)) = (&node.end, &node.last_line) {
        report.shown = Some(format!("{end}, and last printed: {}", line.text));
    }
}

fn words_for_end(cause: &Cause) -> Option<String> {
    match &cause.exit {
        Some(exit) => Some(format!("{} {exit}.", cause.node)),
        None => (cause.kind == cause::Kind::ForbiddenLine).then(|| format!("{cause}.")),
    }
}

fn shortened(text: &str) -> String {
    terminal::shortened(text, LONGEST_EXPLANATION).into()
}

//! Turns the failure of a check into the detection that files and pages have, and back.

use crate::failures::evidence::{Evidence, NodeFailure, Proof, StoredFailure};
use crate::failures::{CheckFailure, Class, Detection, Failure, Interval};
use checker::{AnomalyKind, terminal};
use records::result::account::{Blame, Kind};
use records::result::failure::{self, LONGEST_LINE};
use records::result::node_names::NodeNames;
use records::run::calls;
use records::run::cause::{self, Cause, Site};

impl CheckFailure {
    /// Takes over a detection of a stored failure, whose files are gone.
    pub(crate) fn of_stored(failure: &Failure, detection: &Detection) -> CheckFailure {
        let explanation = detection.explanation.as_deref().unwrap_or_default();
        let is_contradiction = matches!(failure.symptom.class, Class::LostWrite | Class::Anomaly);

        // The key of a contradiction depends on the run's other failures, so it is joined with them again.
        if let Some(proof) = detection.proof.clone().filter(|_| is_contradiction) {
            let proof = Proof::of(detection.key.as_deref().map(Into::into), proof);
            return CheckFailure::named_anomaly(&detection.what, proof, explanation)
                .by(&detection.check);
        }

        let stored = StoredFailure {
            detection: Detection {
                rank: None,
                ..detection.clone()
            },
            circumstances: failure.circumstances.clone(),
        };
        CheckFailure {
            evidence: Evidence::Stored(Box::new(stored)),
            time: Interval {
                shown_ns: detection.at_ns,
                certain_ns: detection.certain_ns,
            },
            follows: detection.follows,
            ..CheckFailure::new(failure.symptom.clone(), &detection.what, explanation)
                .by(&detection.check)
        }
    }

    /// Returns true if it is about a write that is missing at the end of the run.
    pub(super) fn is_missing_write(&self) -> bool {
        self.contradiction()
            .is_some_and(|found| found.missing.is_some())
    }

    /// Returns the kind of its detection.
    pub(super) fn kind(&self) -> Kind {
        let name = self.name.clone();

        match &self.evidence {
            Evidence::Stored(stored) => stored.detection.kind.clone(),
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

    /// Returns its detection, which has no rank yet.
    pub(super) fn detection(&self, names: &NodeNames) -> Detection {
        if let Evidence::Stored(stored) = &self.evidence {
            return Detection {
                follows: self.follows,
                ..stored.detection.clone()
            };
        }

        let mut detection = Detection {
            check: self.check.clone(),
            check_in_copy: self.check_in_copy.clone(),
            what: self.name.clone(),
            follows: self.follows,
            kind: self.kind(),
            node_id: self.nodes.first().cloned(),
            at_ns: self.time.shown_ns,
            certain_ns: self.time.certain_ns,
            right_ns: self.right_ns,
            lines: Some(vec![
                terminal::shortened(&self.explanation, LONGEST_LINE).into(),
            ]),
            ..Detection::default()
        };

        if let Some(node) = self.node_failure() {
            add_node(&mut detection, node);
        }
        match &self.evidence {
            Evidence::Node(node) => {
                detection.explanation = words_for_end(&node.cause);
                detection.line.clone_from(&node.cause.line);
            }
            Evidence::Call(call) if !call.place.is_empty() => {
                detection.site = Some(Site {
                    functions: call.place.clone(),
                    ..Site::default()
                });
            }
            _ => {}
        }
        match self.own_evidence() {
            Some(evidence) => self.add_evidence(&mut detection, evidence),
            None => {
                detection.explanation = Some(self.explanation.clone());
                detection.blame = Blame::CrashState;
                detection.crash_state.clone_from(&self.crash_state);
                detection.copy_flaw.clone_from(&self.copy_flaw);
            }
        }

        detection.node_id.take_if(|node| node == calls::HOST);
        detection.node = detection
            .node_id
            .as_deref()
            .map(|node| names.of(node).into());
        detection.drop_repeated_lines();
        detection
    }

    fn add_evidence(&self, detection: &mut Detection, evidence: &Evidence) {
        match evidence {
            Evidence::History(_) | Evidence::Call(_) => self.add_proof(detection),
            Evidence::Invariant | Evidence::Assertion { .. } => {
                detection.explanation = Some(self.explanation.clone());
                detection.proof = Some(failure::Proof::default());
            }
            Evidence::OldKey(old) => {
                detection.key = Some(old.key.clone());
                detection.right_ns = old.right_ns();
                detection.explanation = Some(self.explanation.clone());
            }
            Evidence::Recovery(recovery) => {
                detection.node_id.clone_from(&recovery.silent);
                detection.line.clone_from(&recovery.line);
            }
            Evidence::Breach { words, .. } => {
                // The whole core has broken the rule.
                detection.node_id = None;
                detection.explanation = Some(words.clone());
            }
            Evidence::Node(_)
            | Evidence::Stored(_)
            | Evidence::OwnCheck { .. }
            | Evidence::OtherCheck
            | Evidence::Summary => {}
        }
    }

    fn add_proof(&self, detection: &mut Detection) {
        let Some(proof) = self.proof() else {
            return;
        };
        detection.key = proof.key.as_deref().map(String::from);
        detection.explanation = Some(self.explanation.clone());
        detection.proof = Some(proof.facts.clone());
        detection.wrong.clone_from(&proof.wrong);
        detection.missed.clone_from(&proof.missed);

        if detection
            .lost_write()
            .is_some_and(|write| write.node.is_some())
        {
            detection.holder_id = self.nodes.last().cloned();
        }
    }
}

/// Gives a failure its stored circumstances if only stored detections show it. The files that narrowed them may be gone.
pub(super) fn keep_circumstances(event: &mut Failure, own: &[&CheckFailure]) {
    let mut circumstances = None;
    for failure in own.iter().filter(|failure| !failure.follows) {
        let Evidence::Stored(stored) = &failure.evidence else {
            return;
        };
        circumstances = Some(&stored.circumstances);
    }

    if let Some(circumstances) = circumstances {
        event.circumstances.clone_from(circumstances);
    }
}

fn add_node(detection: &mut Detection, node: &NodeFailure) {
    let end = node.cause.end.as_ref();
    detection.site = Some(node.cause.site.clone());
    detection.exit.clone_from(&node.cause.exit);
    detection.status = end.map(ToString::to_string);
    detection.lines = Some(node.lines.clone());

    if let (Some(end), Some(line)) = (end, &node.last_line) {
        detection.shown = Some(format!("{end}, and last printed: {}", line.text));
    }
}

fn words_for_end(cause: &Cause) -> Option<String> {
    match &cause.exit {
        Some(exit) => Some(format!("{} {exit}.", cause.node)),
        None => (cause.kind == cause::Kind::ForbiddenLine).then(|| format!("{cause}.")),
    }
}

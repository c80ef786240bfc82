//! The failures that the replies to clients or the records of nodes prove.

use checker::{AnomalyKind, Violation};

use crate::failures::anomalies::Loss;
use crate::failures::evidence::{Contradiction, Evidence, MissingWrites, OldKeyAnswer, Proof};
use crate::failures::{Class, Failure, Symptom};
use records::result::details::Kept;
use records::result::failure::keys::anomaly_symptom;

impl Failure {
    /// Describes a contradiction in the history.
    pub(crate) fn anomaly(kind: AnomalyKind, proof: Proof, explanation: &str) -> Failure {
        Failure::named_anomaly(kind.name(), proof, explanation)
    }

    /// Describes a contradiction that the library `checker` has proved, or that a stored verdict has.
    pub(crate) fn of_violation(violation: &Violation) -> Failure {
        let proof = Proof::of(violation);
        Failure::named_anomaly(&violation.anomaly, proof, &violation.explanation)
    }

    fn named_anomaly(name: &str, mut proof: Proof, explanation: &str) -> Failure {
        proof.anomaly = AnomalyKind::named(name);

        let ends_ns = proof.essential().filter_map(|operation| operation.end_ns);
        let first_and_last_ns = ends_ns.clone().min().zip(ends_ns.max());
        let contradiction = Contradiction {
            proof,
            missing: None,
            lost_writes: Vec::new(),
            span_ns: first_and_last_ns.map(|(first_ns, last_ns)| first_ns..=last_ns),
            loss_ns: None,
        };

        Failure {
            evidence: Evidence::History(Box::new(contradiction)),
            ..Failure::new(anomaly_symptom(name), name, explanation)
        }
    }

    /// Adds to some failures all the writes that are missing at the end. The failures may explain only a few of them.
    pub(crate) fn with_missing_writes(mut failures: Vec<Failure>, kept: &Kept) -> Vec<Failure> {
        for (position, failure) in failures.iter_mut().enumerate() {
            let Evidence::History(contradiction) = &mut failure.evidence else {
                continue;
            };

            if contradiction.loss() == Loss::Missing {
                contradiction.missing = Some(MissingWrites {
                    lost: kept.lost.len() as u64,
                    acknowledged: kept.acknowledged,
                });
            }
            if position == 0 {
                contradiction.lost_writes.clone_from(&kept.lost);
            }
        }
        failures
    }

    /// Describes a lost write for which only another check has the evidence.
    pub(crate) fn loss_shown_elsewhere(explanation: &str) -> Failure {
        let name = AnomalyKind::AcknowledgedWriteLost.name();

        Failure {
            evidence: Evidence::OtherCheck,
            follows: true,
            ..Failure::new(Symptom::only(Class::LostWrite), name, explanation)
        }
    }

    /// Describes a wrong answer for a key of `--preload`.
    pub(crate) fn old_key(answer: OldKeyAnswer, explanation: &str) -> Failure {
        let name = answer.anomaly.name();

        Failure {
            evidence: Evidence::OldKey(answer),
            ..Failure::new(anomaly_symptom(name), name, explanation)
        }
    }

    /// Describes a broken invariant, whose name is the key.
    pub(crate) fn invariant(class: Class, name: &str, explanation: &str) -> Failure {
        Failure {
            evidence: Evidence::Invariant,
            ..Failure::new(Symptom::new(class, name), name, explanation)
        }
    }
}

impl Proof {
    pub(crate) fn of(violation: &Violation) -> Proof {
        let operations = violation.operations.clone();
        Proof::new(violation.key.clone(), violation.prefix_end, operations)
    }
}

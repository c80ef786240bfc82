//! Puts the names of containers into the stored sentences of a run, before any of them is shown.

use checker::{Valid, terminal};

use crate::accounts::Run;
use crate::checks::{catalogue, plain};
use records::faults;
use records::result::account::Kind;
use records::result::checks::CheckVerdict;
use records::result::failure::Detection;
use records::result::node_names::NodeNames;
use records::run::steps;

/// Most characters of the explanation of a detection.
const LONGEST: usize = 4_000;

impl Run {
    /// Returns the names to show for its nodes.
    pub fn names(&self) -> NodeNames {
        NodeNames::new(&self.plan.layout())
    }

    /// Changes only sentences. The fields by which records refer to a node keep `n2`.
    pub(super) fn with_names(mut self) -> Run {
        let names = self.names();

        self.in_force = steps::in_force(&self.injections, &self.observations);
        for injection in self.injections.iter_mut().chain(&mut self.in_force) {
            injection.description = names.in_sentence(&injection.description);
            // The effect of an action is the output of the user's program.
            if faults::find(&injection.fault).is_some() {
                injection.effect = injection
                    .effect
                    .as_deref()
                    .map(|effect| names.in_sentence(effect));
            }
        }

        for verdict in &mut self.verdicts {
            if !catalogue::is_users_own(verdict) {
                let has_proof = self
                    .detections
                    .iter()
                    .any(|own| own.is_of(verdict) && own.proof.is_some());
                name_in_check(verdict, has_proof, &names);
            }
        }

        for detection in &mut self.detections {
            shorten_explanation(detection);
            for text in detection.explanation.iter_mut().chain(&mut detection.notes) {
                *text = match detection.kind {
                    Kind::OwnTest(_) => names.in_users_failure(text),
                    _ => names.in_sentence(text),
                };
            }

            if detection.explanation.is_none() && detection.wrong.is_none() {
                let verdict = self
                    .verdicts
                    .iter()
                    .find(|verdict| detection.is_of(verdict));
                detection.explanation = verdict
                    .map(|verdict| terminal::shortened(plain(&verdict.summary), LONGEST).into());
            }
        }
        self
    }
}

/// Leaves a page only those words of a proof that its two operations do not say.
fn shorten_explanation(detection: &mut Detection) {
    let Some(proof) = &detection.proof else {
        return;
    };
    let Some(explanation) = detection.explanation.take() else {
        return;
    };

    // Checks add their remarks as lines of their own.
    if proof.pair_says_all {
        let remarks = explanation.lines().skip(1);
        detection.notes =
            Vec::from_iter(remarks.map(|remark| terminal::shortened(remark, LONGEST).into()));
    } else {
        detection.explanation = Some(terminal::shortened(&explanation, LONGEST).into());
    }
}

fn name_in_check(verdict: &mut CheckVerdict, has_proof: bool, names: &NodeNames) {
    // The other summaries may cite the output of a program.
    let cites_nobody = has_proof
        || verdict.checker == catalogue::RECOVERY.name && verdict.valid == Valid::Yes
        || [
            catalogue::OUTAGES.name,
            catalogue::CALM.name,
            catalogue::CONVERGENCE.name,
        ]
        .contains(&&*verdict.checker);
    verdict.summary = if cites_nobody {
        names.in_sentence(&verdict.summary)
    } else {
        names.in_summary(verdict)
    };
}

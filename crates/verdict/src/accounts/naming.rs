//! Puts the names of containers into the stored sentences of a run, before any of them is shown.

use checker::{Valid, Verdict, terminal};

use crate::accounts::Run;
use crate::checks::{catalogue, plain};
use records::faults;
use records::result::account::Kind;
use records::result::node_names::NodeNames;

/// Most characters of a summary that explains an incident.
const LONGEST: usize = 4_000;

impl Run {
    /// Returns the names to show for its nodes.
    pub fn names(&self) -> NodeNames {
        NodeNames::new(&self.plan.layout())
    }

    /// Changes only sentences. The fields by which records refer to a node keep `n2`.
    pub(super) fn with_names(mut self) -> Run {
        let names = self.names();

        for injection in &mut self.injections {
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
            if catalogue::is_users_own(verdict) {
                for violation in &mut verdict.violations {
                    violation.explanation = names.in_users_failure(&violation.explanation);
                }
            } else {
                name_in_check(verdict, &names);
            }
        }

        for incident in &mut self.incidents {
            for text in incident.explanation.iter_mut().chain(&mut incident.notes) {
                *text = match incident.kind {
                    Kind::OwnTest(_) => names.in_users_failure(text),
                    _ => names.in_sentence(text),
                };
            }

            if incident.explanation.is_none() && incident.wrong.is_none() {
                let verdict = self.verdicts.iter().find(|verdict| incident.is_of(verdict));
                incident.explanation = verdict
                    .map(|verdict| terminal::shortened(plain(&verdict.summary), LONGEST).into());
            }
        }
        self
    }
}

fn name_in_check(verdict: &mut Verdict, names: &NodeNames) {
    // The other summaries may cite the output of a program.
    let cites_nobody = !verdict.violations.is_empty()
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

    for violation in &mut verdict.violations {
        violation.explanation = names.in_sentence(&violation.explanation);
    }
}

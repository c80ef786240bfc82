//! Puts the names of containers into the stored sentences of a run, before any of them is shown.

use checker::{Verdict, Violation};

use crate::checks::assertions::FAULTS_THEN;
use crate::checks::catalogue;
use crate::nemesis::faults;
use crate::report::Run;
use crate::store::assertions::Counterexample;
use crate::store::node_names::NodeNames;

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
                name_in_own_check(verdict, &names);
            } else {
                name_in_check(verdict, &names);
            }
        }
        self
    }
}

fn name_in_check(verdict: &mut Verdict, names: &NodeNames) {
    // The other summaries may cite the output of a program.
    let cites_nobody = !verdict.violations.is_empty()
        || [catalogue::OUTAGES.name, catalogue::CONVERGENCE.name].contains(&&*verdict.checker);
    verdict.summary = if cites_nobody {
        names.in_sentence(&verdict.summary)
    } else {
        names.in_summary(verdict)
    };

    for violation in &mut verdict.violations {
        violation.explanation = names.in_sentence(&violation.explanation);
    }
}

/// Of an assertion or a call, only the origin and the faults are in Ordeal's words.
fn name_in_own_check(verdict: &mut Verdict, names: &NodeNames) {
    for (at, Violation { explanation, .. }) in verdict.violations.iter_mut().enumerate() {
        if let Some((own, faults)) = explanation.rsplit_once(FAULTS_THEN) {
            *explanation = format!("{own}{FAULTS_THEN}{}", names.in_sentence(faults));
        }

        let failure = verdict.details["assertions"][at]["failure"].clone();
        if let Ok(Counterexample { origin, .. }) = serde_json::from_value(failure) {
            let stored = format!(" in {origin} (");
            *explanation = explanation.replacen(&stored, &names.in_sentence(&stored), 1);
        }
    }
}

//! The failures of the service: outages, other breaches of a healthy core, and missed limits.

use std::collections::BTreeSet;

use crate::failures::evidence::Evidence;
use crate::failures::{CheckFailure, Class, Interval, Records, Symptom};
use records::result::liveness::{Breach, Rule};
use records::run::injection::Injection;

impl CheckFailure {
    /// Describes a period in which a healthy core broke a promise. Without a `key` it is a plain outage.
    pub(crate) fn breach(breach: &Breach, key: Option<&str>, summary: &str) -> CheckFailure {
        let class = match breach.rule {
            Rule::Serves => Class::Outage,
            // The same bug fails the recovery if it strikes at the end of a run.
            Rule::CatchesUp => Class::NoRecovery,
            Rule::LeaderStays | Rule::ActionWorks => Class::Calm,
        };
        let symptom = key.map_or(Symptom::only(Class::Outage), |key| Symptom::new(class, key));
        let failure = CheckFailure::new(symptom.clone(), &symptom.key, summary);

        CheckFailure {
            nodes: breach.core.clone(),
            time: Interval {
                shown_ns: Some(breach.from_ns),
                certain_ns: Some(breach.to_ns),
            },
            evidence: Evidence::Breach {
                rule: breach.rule,
                words: breach.words.clone(),
            },
            ..failure
        }
    }

    /// Describes each limit of the service level that a run has broken.
    pub(crate) fn broken_limits(limits: &BTreeSet<String>, summary: &str) -> Vec<CheckFailure> {
        let all = Vec::from_iter(limits.clone()).join(" and ");
        let name = format!("{all} beyond the limit");

        let symptoms = limits
            .iter()
            .map(|limit| Symptom::new(Class::ServiceLevel, limit));
        Vec::from_iter(symptoms.map(|symptom| CheckFailure::new(symptom, &name, summary)))
    }

    /// Returns the faults that were active in the middle of its interval.
    pub(in crate::failures) fn faults_meanwhile<'a>(
        &self,
        run: Records<'a>,
    ) -> impl Iterator<Item = &'a Injection> + use<'a> {
        let ends_ns = self.time.shown_ns.zip(self.time.certain_ns);
        let middle_ns = ends_ns.map_or(0, |(from_ns, to_ns)| from_ns.midpoint(to_ns));

        run.injections
            .iter()
            .filter(move |injection| injection.meets(middle_ns, middle_ns))
    }
}

//! The failures of the service: outages, other breaches of a healthy core, and missed limits.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use crate::failures::evidence::Evidence;
use crate::failures::{Class, Failure, Interval, Records, Symptom, legacy};
use records::result::liveness::{Breach, Rule};
use records::run::injection::Injection;

impl Failure {
    /// Describes a period in which a connected majority served nobody.
    pub(crate) fn outage(time_ns: RangeInclusive<u64>, summary: &str, run: Records<'_>) -> Failure {
        let mut outage = Failure::unnamed(Symptom::only(Class::Outage), "", summary);
        outage.time = Interval {
            shown_ns: Some(*time_ns.start()),
            certain_ns: Some(*time_ns.end()),
        };
        outage.evidence = Evidence::Breach {
            rule: Rule::Serves,
            words: summary.into(),
        };

        outage.name = legacy::name_of_outage(outage.faults_meanwhile(run));
        outage
    }

    /// Describes a period in which a healthy core broke a promise. Without a `key` it is a plain outage.
    pub(crate) fn breach(
        breach: &Breach,
        key: Option<&str>,
        summary: &str,
        run: Records<'_>,
    ) -> Failure {
        let class = match breach.rule {
            Rule::Serves => Class::Outage,
            // The same bug fails the recovery if it strikes at the end of a run.
            Rule::CatchesUp => Class::NoRecovery,
            Rule::LeaderStays | Rule::ActionWorks => Class::Calm,
        };
        let failure = match key {
            Some(key) => Failure::new(Symptom::new(class, key), key, summary),
            None => Failure::outage(breach.from_ns..=breach.to_ns, summary, run),
        };

        Failure {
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
    pub(crate) fn broken_limits(limits: &BTreeSet<String>, summary: &str) -> Vec<Failure> {
        let all = Vec::from_iter(limits.clone()).join(" and ");
        let name = format!("{all} beyond the limit");

        let symptoms = limits
            .iter()
            .map(|limit| Symptom::new(Class::ServiceLevel, limit));
        Vec::from_iter(symptoms.map(|symptom| Failure::unnamed(symptom, &name, summary)))
    }

    /// Returns the faults that were active in the middle of its interval.
    pub(in crate::failures) fn faults_meanwhile<'a>(
        &self,
        run: Records<'a>,
    ) -> impl Iterator<Item = &'a Injection> + use<'a> {
        let ends_ns = self.time.shown_ns.zip(self.time.certain_ns);
        let middle_ns = ends_ns.map_or(0, |(from_ns, to_ns)| from_ns.midpoint(to_ns));

        run.injections.iter().filter(move |injection| {
            injection
                .injected_ns
                .is_some_and(|[began, _]| began <= middle_ns)
                && injection
                    .healed_ns
                    .is_none_or(|[_, ended]| middle_ns <= ended)
        })
    }
}

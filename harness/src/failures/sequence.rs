//! The order of the failures of one run: which come after a graver one, and which it may have caused.

use checker::AnomalyKind;

use crate::failures::anomalies::Loss;
use crate::failures::{Class, RunFailure};

impl RunFailure {
    /// Returns the gravest failure of its run that is graver than this one, and began before it.
    pub fn graver_before<'a>(&self, run: &'a [RunFailure]) -> Option<&'a RunFailure> {
        let certain_ns = self.certain_ns().unwrap_or(u64::MAX);
        let began_before = |other: &&RunFailure| {
            let began_ns = other
                .account
                .as_ref()
                .and_then(|account| account.incident.began_ns());
            began_ns.is_some_and(|began_ns| began_ns <= certain_ns)
        };

        let graver = run
            .iter()
            .filter(|other| other.symptom.class < self.symptom.class);
        graver
            .filter(began_before)
            .min_by_key(|other| other.symptom.class)
    }

    /// Returns true if failures like the `earlier` one cause failures like this one.
    ///
    /// Clients that go on after a lost write see contradictions. But no loss invents a value, or makes a crash right.
    pub fn can_follow_from(&self, earlier: &RunFailure) -> bool {
        earlier.symptom.class == Class::LostWrite
            && self.symptom.class == Class::Anomaly
            && Loss::shown_by(AnomalyKind::named(&self.symptom.key)) != Loss::Impossible
    }
}

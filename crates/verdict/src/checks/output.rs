//! The result of a check: its failures, or why it cannot decide. Its entry in `verdict.json` is a view of that.

use checker::{Valid, Verdict};

use crate::checks::details::{Details, KeptDetails};
use crate::failures::Failure;
use crate::failures::excuse;
use records::result::details::Kept;
use records::result::excuse::Excuse;
use records::result::verdict::LostWrite;

/// Result of one check.
#[derive(Clone)]
pub struct Output {
    /// Name of the check. If it is empty, the row of the catalogue gives it.
    pub(super) check: String,
    /// The result in one sentence.
    pub(super) summary: String,
    pub(super) details: Details,
    outcome: Outcome,
}

#[derive(Clone)]
enum Outcome {
    Passed,
    Undecided,
    /// It has at least one failure.
    Failed(Vec<Failure>),
    /// An earlier check of the run had files that are gone now, so its entry stays as it is.
    Stored(Box<Verdict>, Vec<Failure>),
}

impl Output {
    fn new(summary: String, outcome: Outcome) -> Output {
        Output {
            check: String::new(),
            summary,
            details: Details::None {},
            outcome,
        }
    }

    /// Says what shows that the database has passed.
    pub(super) fn passed(evidence: impl Into<String>) -> Output {
        Output::new(evidence.into(), Outcome::Passed)
    }

    /// Says why the check cannot decide.
    pub(super) fn undecided(reason: impl Into<String>) -> Output {
        Output::new(reason.into(), Outcome::Undecided)
    }

    /// Reports failures. A summary without any failure proves nothing, and leaves the check undecided.
    pub(super) fn failed(summary: impl Into<String>, failures: Vec<Failure>) -> Output {
        if failures.is_empty() {
            return Output::undecided(summary);
        }
        Output::new(summary.into(), Outcome::Failed(failures))
    }

    /// Takes over the entry of an earlier `verdict.json`, with the failures that were read from it.
    pub(super) fn stored(entry: Verdict, failures: Vec<Failure>) -> Output {
        let check = entry.checker.clone();
        let summary = entry.summary.clone();

        Output {
            check,
            ..Output::new(summary, Outcome::Stored(Box::new(entry), failures))
        }
    }

    #[must_use]
    pub(super) fn with_details(self, details: Details) -> Output {
        Output { details, ..self }
    }

    /// Names the check, also in each of its failures.
    #[must_use]
    pub(super) fn by(mut self, check: &str) -> Output {
        for failure in self.failures_mut() {
            failure.check = check.into();
        }
        self.check = check.into();
        self
    }

    /// Marks each failure for which `find` has an excuse. If that leaves none, the summary says why.
    pub(super) fn excuse(&mut self, find: impl Fn(&Failure) -> Option<Excuse>) {
        let had_failed = self.valid() == Valid::No;
        for failure in self.failures_mut() {
            failure.excuse_with(find(failure));
        }

        if had_failed && self.valid() != Valid::No {
            self.name_excuse();
        }
    }

    /// Adds to the summary why its failures do not count. A doubt comes first, because that decides the run.
    pub(super) fn name_excuse(&mut self) {
        let excuses = self.failures().iter().flat_map(|failure| &failure.excuse);
        if let Some(excuse) = excuses.min_by_key(|excuse| !excuse::is_doubt(excuse)) {
            self.summary = format!("{}; but {excuse}", self.summary.trim_end_matches('.'));
        }
    }

    /// Returns all that it has found, with or without an excuse.
    pub fn failures(&self) -> &[Failure] {
        match &self.outcome {
            Outcome::Failed(failures) | Outcome::Stored(_, failures) => failures,
            Outcome::Passed | Outcome::Undecided => &[],
        }
    }

    pub(super) fn failures_mut(&mut self) -> &mut [Failure] {
        match &mut self.outcome {
            Outcome::Failed(failures) | Outcome::Stored(_, failures) => failures,
            Outcome::Passed | Outcome::Undecided => &mut [],
        }
    }

    /// Returns the failures that `verdict.json` lists under its check.
    pub(super) fn listed_failures(&self) -> impl Iterator<Item = &Failure> {
        let failures = self.failures().iter();
        failures.filter(|failure| !failure.is_repeat && failure.excuse.is_none())
    }

    /// Returns the acknowledged writes that it has found missing at the end, also those that may be lost.
    pub(super) fn lost_writes(&self) -> Vec<LostWrite> {
        match (&self.outcome, &self.details) {
            (Outcome::Stored(entry, _), _) => Kept::of(entry).lost,
            (
                _,
                Details::Kept(KeptDetails {
                    writes: Some(kept), ..
                }),
            ) => kept.lost.clone(),
            _ => Vec::new(),
        }
    }

    /// Returns whether the check has passed. Only `obligations::decide` says that about the run.
    pub fn valid(&self) -> Valid {
        match &self.outcome {
            Outcome::Passed => Valid::Yes,
            Outcome::Undecided => Valid::Unknown,
            Outcome::Failed(failures) => failures.iter().map(leaves).max().unwrap_or(Valid::No),
            Outcome::Stored(entry, _) => entry.valid,
        }
    }

    /// Returns its entry in `verdict.json`.
    pub fn verdict(&self) -> Verdict {
        if let Outcome::Stored(entry, _) = &self.outcome {
            return Verdict::clone(entry);
        }

        Verdict {
            checker: self.check.clone(),
            valid: self.valid(),
            summary: self.summary.clone(),
            violations: self
                .listed_failures()
                .filter_map(Failure::violation)
                .collect(),
            details: serde_json::json!(self.details),
        }
    }
}

/// Returns the result of a check that has only this failure.
fn leaves(failure: &Failure) -> Valid {
    match &failure.excuse {
        None => Valid::No,
        Some(excuse) if excuse::is_doubt(excuse) => Valid::Unknown,
        Some(_) => Valid::Yes,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;

    #[test]
    fn the_view_follows_from_the_failures_that_no_excuse_marks() {
        let proof = fixture::invalid().verdicts[0].violations[0].clone();
        let promise = Some(Excuse::NotPromised);
        let doubt = Some(Excuse::Contention);

        for (excuses, valid, violations) in [
            ([None, None], Valid::No, 2),
            ([promise.clone(), None], Valid::No, 1),
            ([doubt.clone(), None], Valid::No, 1),
            ([promise.clone(), doubt], Valid::Unknown, 0),
            ([promise.clone(), promise], Valid::Yes, 0),
        ] {
            let failures =
                [0, 1].map(|time_ns| Failure::of_violation(&proof).seen(None, Some(time_ns)));
            let mut output = Output::failed("wrong", failures.into());

            output.excuse(|failure| excuses[failure.time.shown_ns? as usize].clone());

            let view = output.verdict();
            assert_eq!(view.valid, valid);
            assert_eq!(view.violations, vec![proof.clone(); violations]);
        }
    }

    #[test]
    fn a_summary_without_a_failure_is_neither_valid_nor_invalid() {
        let output = Output::failed("3 rows are gone", Vec::new());

        assert_eq!(output.valid(), Valid::Unknown);
    }
}

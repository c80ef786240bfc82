//! The result of a check: its failures, or why it cannot decide. Its entry in `verdict.json` is a view of that.

use checker::{Valid, Verdict};
use serde_json::{Value, json};

use crate::failures::{Class, Detection};
use records::result::excuse::Excuse;

/// Result of one check.
pub struct Output {
    /// Name of the check. If it is empty, the row of the catalogue gives it.
    pub(super) check: String,
    /// The result in one sentence.
    pub(super) summary: String,
    pub(super) details: Value,
    outcome: Outcome,
}

enum Outcome {
    Passed,
    Undecided,
    Failed(Vec<Detection>),
}

impl Output {
    fn new(summary: String, outcome: Outcome) -> Output {
        Output {
            check: String::new(),
            summary,
            details: json!({}),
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

    /// Reports failures. Without `detections`, the summary stands for one failure of the check's class.
    pub(super) fn failed(summary: impl Into<String>, detections: Vec<Detection>) -> Output {
        Output::new(summary.into(), Outcome::Failed(detections))
    }

    /// Takes a result in the form of the crate `checker`. The `detections` stand for its violations, if it is invalid.
    pub(super) fn of(verdict: Verdict, detections: Vec<Detection>) -> Output {
        let outcome = match verdict.valid {
            Valid::Yes => Outcome::Passed,
            Valid::Unknown => Outcome::Undecided,
            Valid::No => Outcome::Failed(detections),
        };

        Output {
            check: verdict.checker,
            summary: verdict.summary,
            details: verdict.details,
            outcome,
        }
    }

    /// Takes a result whose violations are of this class, and differ by their names.
    pub(super) fn of_class(class: Class, verdict: Verdict) -> Output {
        let violations = verdict.violations.iter();
        let detections = violations
            .map(|violation| Detection::named(class, violation))
            .collect();
        Output::of(verdict, detections)
    }

    #[must_use]
    pub(super) fn with_details(self, details: Value) -> Output {
        Output { details, ..self }
    }

    /// Names the check that has found its failures. `class` is that of a failure which has only the summary.
    #[must_use]
    pub(super) fn by(mut self, check: String, class: Class) -> Output {
        if let Outcome::Failed(detections) = &mut self.outcome {
            if detections.is_empty() {
                detections.push(Detection::unexplained(class, &self.summary));
            }
            *detections = detections
                .drain(..)
                .map(|detection| detection.by(&check))
                .collect();
        }
        Output { check, ..self }
    }

    /// Marks each failure for which `find` has an excuse. If that leaves none, the summary says why.
    pub(super) fn excuse(&mut self, find: impl Fn(&Detection) -> Option<Excuse>) {
        let had_failed = self.valid() == Valid::No;
        if let Outcome::Failed(detections) = &mut self.outcome {
            for detection in detections {
                detection.excuse_with(find(detection));
            }
        }

        if had_failed && self.valid() != Valid::No {
            self.name_excuse();
        }
    }

    /// Adds to the summary why its failures do not count. A doubt comes first, because that decides the run.
    pub(super) fn name_excuse(&mut self) {
        let excuses = self.detections().iter().filter_map(Detection::excuse);
        if let Some(excuse) = excuses.min_by_key(|excuse| !excuse.is_doubt()) {
            self.summary = format!("{}; but {excuse}", self.summary.trim_end_matches('.'));
        }
    }

    /// Returns all that it has found, with or without an excuse.
    pub fn detections(&self) -> &[Detection] {
        match &self.outcome {
            Outcome::Failed(detections) => detections,
            Outcome::Passed | Outcome::Undecided => &[],
        }
    }

    pub(super) fn into_detections(self) -> Vec<Detection> {
        match self.outcome {
            Outcome::Failed(detections) => detections,
            Outcome::Passed | Outcome::Undecided => Vec::new(),
        }
    }

    fn valid(&self) -> Valid {
        let of_detection = |detection: &Detection| match detection.excuse() {
            None => Valid::No,
            Some(excuse) if excuse.is_doubt() => Valid::Unknown,
            Some(_) => Valid::Yes,
        };

        match &self.outcome {
            Outcome::Passed => Valid::Yes,
            Outcome::Undecided => Valid::Unknown,
            Outcome::Failed(detections) => detections
                .iter()
                .map(of_detection)
                .max()
                .unwrap_or(Valid::No),
        }
    }

    /// Returns its entry in `verdict.json`.
    pub fn verdict(&self) -> Verdict {
        let violations = self
            .detections()
            .iter()
            .filter_map(Detection::listed_violation);

        Verdict {
            checker: self.check.clone(),
            valid: self.valid(),
            summary: self.summary.clone(),
            violations: violations.cloned().collect(),
            details: self.details.clone(),
        }
    }
}

/// Takes a result whose violations are contradictions in the history.
impl From<Verdict> for Output {
    fn from(verdict: Verdict) -> Output {
        let detections = verdict.violations.iter().map(Detection::anomaly).collect();
        Output::of(verdict, detections)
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
            let seen_at = |time_ns| Detection::anomaly(&proof).seen(None, Some(time_ns));
            let mut output = Output::failed("wrong", vec![seen_at(0), seen_at(1)]);

            output.excuse(|detection| excuses[detection.at_ns()? as usize].clone());

            let view = output.verdict();
            assert_eq!((view.valid, view.violations.len()), (valid, violations));
        }
    }

    #[test]
    fn a_summary_alone_is_one_failure_of_its_check() {
        let output = Output::failed("3 rows are gone", Vec::new()).by("rows".into(), Class::Damage);

        let [only] = output.detections() else {
            panic!("not one failure");
        };
        assert_eq!((only.check(), only.class()), ("rows", Class::Damage));
    }
}

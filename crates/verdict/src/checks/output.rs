//! What a check returns: a verdict for people, and its failures as values.

use checker::{Valid, Verdict};

use crate::failures::{Class, Detection, Records};

/// Result of one check.
pub struct Output {
    pub verdict: Verdict,
    /// They count only if the verdict is invalid in the end.
    pub detections: Vec<Detection>,
}

impl Output {
    /// Takes a verdict whose violations are of this class, and differ by their names.
    pub(super) fn of_class(class: Class, verdict: Verdict) -> Output {
        let detections = verdict
            .violations
            .iter()
            .map(|violation| Detection::named(class, violation))
            .collect();
        Output {
            verdict,
            detections,
        }
    }

    /// Takes a verdict that stands for one failure.
    pub(super) fn summarized(class: Class, key: &str, verdict: Verdict) -> Output {
        let detections = vec![Detection::summarized(class, key, &verdict.summary)];
        Output {
            verdict,
            detections,
        }
    }
}

/// Takes a verdict whose violations are contradictions in the history.
impl From<Verdict> for Output {
    fn from(verdict: Verdict) -> Output {
        let detections = verdict.violations.iter().map(Detection::anomaly).collect();
        Output {
            verdict,
            detections,
        }
    }
}

/// Returns the detections that stand behind the final `verdicts`. The checks in `kept` have their earlier result.
pub(super) fn standing(
    detections: &[Detection],
    verdicts: &[Verdict],
    kept: &[String],
    run: Records<'_>,
) -> Vec<Detection> {
    let mut standing = Vec::new();
    for verdict in verdicts.iter().filter(|verdict| verdict.valid == Valid::No) {
        let own: Vec<Detection> = detections
            .iter()
            .filter(|detection| detection.check() == verdict.checker)
            .cloned()
            .collect();

        // An invalid verdict without a failure would be excused by any entry for the rest of its run.
        if own.is_empty() || kept.contains(&verdict.checker) {
            standing.extend(Detection::all_in_stored(verdict, run));
        } else {
            standing.extend(own);
        }
    }
    standing
}

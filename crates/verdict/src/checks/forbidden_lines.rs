//! Checks that no node logged the report of a sanitizer, or a line of `[log] never`.

use checker::{Valid, Verdict};
use serde_json::json;

use crate::checks::{Output, verdict};
use crate::failures::{Detection, Records};
use records::cause::{self, Cause, Sign};

/// Returns no verdict if the logs have none. Most builds cannot print such a line, so that shows little.
pub(super) fn check(run: Records<'_>) -> Option<Output> {
    let ending = run.ending?;

    // An error with which its node has ended is that crash. A milder line may be missing from the key of the crash.
    let position = |cause: &Cause| {
        cause
            .line
            .as_ref()
            .map(|line| (line.log.clone(), line.offset))
    };
    let crashes: Vec<_> = ending
        .causes
        .iter()
        .filter(|cause| cause.exit.is_some())
        .filter(|cause| {
            cause
                .line
                .as_ref()
                .is_some_and(|line| line.sign >= Sign::Error)
        })
        .map(position)
        .collect();
    let mut lines = ending.forbidden_lines.clone();
    lines.retain(|line| !crashes.contains(&position(line)));
    if lines.is_empty() {
        return None;
    }

    let summary = cause::explained("a node reported a bug".into(), &lines);
    Some(Output {
        detections: lines
            .iter()
            .filter_map(|line| Detection::forbidden_line(line, run.directory))
            .collect(),
        verdict: Verdict {
            details: json!({ "causes": lines }),
            ..verdict(Valid::No, summary)
        },
    })
}

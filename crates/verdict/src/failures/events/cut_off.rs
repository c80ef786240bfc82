//! Decides which failed calls a crash explains. Their times must fit, and they must have called a server.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::LazyLock;

use regex::Regex;

use crate::failures::events::NOTICED_WITHIN_NS;
use crate::failures::evidence::Evidence;
use crate::failures::{CheckFailure, Records, output, wording};
use records::run::calls::Prefix;
use records::run::observation;

/// Longest time from a crash until a call that it has cut off ends.
const ENDS_WITHIN_NS: u64 = 2_000_000_000;
/// A server that drops a request over its crash may answer others for this long.
const DIES_WITHIN_NS: u64 = 500_000_000;

/// Words for data that a call has read and found wrong. A file can have an unexpected EOF too.
static WRONG_DATA: LazyLock<Regex> = LazyLock::new(|| {
    wording::ascii(
        r"(?i)corrupt|checksum|mismatch|inconsisten|duplicate|negative|violat|stale read|lost (?:update|write)|add up",
    )
});

/// Returns true if a crash kept a call from getting its answer.
pub(super) fn explains(crash: &CheckFailure, call: &CheckFailure, run: Records<'_>) -> bool {
    let (Some(crashed), Some(Evidence::Call(failed))) = (crash.node_failure(), call.own_evidence())
    else {
        return false;
    };
    let Some(call_ns) = &failed.time_ns() else {
        return false;
    };
    let node = &crashed.cause.node;
    let crash_ns = crashed.cause.time_ns;
    let cause = failed.cause.as_str();

    // A check may read files, and a driver may have found wrong data. But a driver with no error of its own has lost its server.
    let is_driver = Prefix::of(&call.name).is_some_and(Prefix::drives);
    let has_lost_server = output::has_lost_server(cause) || is_driver && cause.is_empty();
    let has_wrong_data = WRONG_DATA.is_match(cause) && !output::is_connection_error(cause);
    if !has_lost_server || has_wrong_data {
        return false;
    }
    if is_cut_off(node, crash_ns, call_ns, run) {
        return true;
    }

    // A later call may have gone to any node, and nothing tells which of several services it has tried to reach.
    let is_unreachable = crash.symptom.service.is_none() && output::is_connection_error(cause);
    is_down_during(node, crash_ns, call_ns, run)
        && (is_unreachable || are_all_down(node, crash_ns, call_ns, run))
}

/// Returns true if a call was under way when a node died, and ended with it.
fn is_cut_off(node: &str, crash_ns: u64, call_ns: &RangeInclusive<u64>, run: Records<'_>) -> bool {
    let ends_ns = crash_ns.saturating_sub(NOTICED_WITHIN_NS)..=crash_ns + ENDS_WITHIN_NS;

    // The harness sees a crash late, but a node that has answered in between was alive when the call failed.
    let between_ns = call_ns.end().saturating_add(DIES_WITHIN_NS)..crash_ns;
    let has_outlived = observation::answers(run.observations)
        .any(|(time_ns, asked, _)| asked == node && between_ns.contains(&time_ns));

    *call_ns.start() <= crash_ns && ends_ns.contains(call_ns.end()) && !has_outlived
}

fn is_down_during(
    node: &str,
    crash_ns: u64,
    call_ns: &RangeInclusive<u64>,
    run: Records<'_>,
) -> bool {
    let has_crashed = crash_ns <= call_ns.end().saturating_add(NOTICED_WITHIN_NS);
    let before_call_ns = crash_ns..call_ns.start().saturating_sub(NOTICED_WITHIN_NS);

    let mut changes = observation::starts_and_ends(run.observations);
    let is_back = changes.any(|(time_ns, changed, is_up)| {
        is_up && changed == node && before_call_ns.contains(&time_ns)
    });

    has_crashed && !is_back
}

/// Returns true if no node ran when a call began after a crash, so that none can have given it a wrong answer.
fn are_all_down(
    node: &str,
    crash_ns: u64,
    call_ns: &RangeInclusive<u64>,
    run: Records<'_>,
) -> bool {
    let mut down = BTreeSet::from([node]);
    for (time_ns, changed, is_up) in observation::starts_and_ends(run.observations) {
        if time_ns > *call_ns.start() || changed == node && time_ns <= crash_ns {
            continue;
        }

        if is_up {
            down.remove(changed);
        } else {
            down.insert(changed);
        }
    }

    crash_ns <= *call_ns.start() && down.len() >= run.plan.layout().total().into()
}

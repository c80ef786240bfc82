//! Reasons not to blame a database for a standstill: the machine, the operator, or mere slowness.
//!
//! A standstill that no promise rules out leaves the run valid. So do these two reasons:
//!
//! | it says | if |
//! |---|---|
//! | it was still within its time to recover | the clock had not started, or only lately |
//! | the cluster paused for the operator's action | the service stopped while the action ran, and was back within the limit after it |
//!
//! The following reasons are only doubts. The standstill is then no failure, but the run is unknown:
//!
//! | it says | if |
//! |---|---|
//! | the machine was starved | without the [overload](crate::checks::overload), the standstill is within its limit |
//! | an operator's action ran | actions took much of the time, but began after the service had stopped |
//! | latency may have stretched a transfer | the run has old data, the links of the core have latency, and one of its nodes is behind its leader |
//! | it showed progress | followers got further or fetched a new leader's backlog, reads found new values, or a read with a longer timeout was answered. A database that refuses all writes at once is not slow: some must keep timing out. |
//! | its writes timed out | reads worked, and the system file gives no `position` that would show whether writes still get through |

use std::collections::BTreeMap;
use std::ops::Range;

use super::Evidence;
use super::standstills::{Service, gaps, is_write, node_of};
use crate::metrics::operations::{Answer, Sample};
use records::result::excuse::Excuse;
use records::run::cores::Span;
use records::run::observation::Observation;
use stdx::clock::nanos;

/// The last success before an action may come this much earlier than its start.
const STOPS_WITHIN_NS: u64 = 1_000_000_000;

/// Returns an excuse if the machine or the operator took so much of a gap that the rest is within the limit.
pub(super) fn about_time(evidence: &Evidence<'_>, gap_ns: &Range<u64>) -> Option<Excuse> {
    if evidence.own_time(gap_ns) > evidence.limit {
        return None;
    }

    // An action that only began later has not stopped the service.
    let stopped_by = evidence.actions.iter().find(|action| {
        let time_ns = action.time_ns();
        time_ns.start <= gap_ns.start + STOPS_WITHIN_NS
            && gap_ns.start < time_ns.end
            && gap_ns.end <= time_ns.end + nanos(evidence.limit)
    });
    Some(match stopped_by {
        Some(action) => Excuse::StoppedByAction {
            action: action.name.clone(),
        },
        None => starved_or_operated(evidence, gap_ns),
    })
}

/// Returns the doubt that accounts for more of a time: the machine or the operator.
pub(super) fn starved_or_operated(evidence: &Evidence<'_>, time_ns: &Range<u64>) -> Excuse {
    let starved_ns = evidence.overload.within_ns(time_ns);
    let operated_ns = evidence.operated.within_ns(time_ns.start, time_ns.end);

    if starved_ns >= operated_ns {
        Excuse::Starved {
            duration_ns: starved_ns,
        }
    } else {
        Excuse::DuringAction {
            duration_ns: operated_ns,
        }
    }
}

/// Returns why the database may not have stood still, or not by its own fault.
pub(super) fn about(
    evidence: &Evidence<'_>,
    span: &Span,
    gap_ns: &Range<u64>,
    service: Service,
) -> Option<Excuse> {
    if let Some(reason) = about_time(evidence, gap_ns) {
        return Some(reason);
    }

    if may_fetch_old_data(evidence, span, gap_ns) {
        return Some(Excuse::SlowTransfer);
    }

    let all = Vec::from_iter(evidence.samples.with_operations(gap_ns.start, gap_ns.end));
    let writes = Vec::from_iter(
        all.iter()
            .filter(|(_, operation)| is_write(evidence, operation)),
    );

    // Followers may get further although their leader can store nothing, and so finishes no write.
    let kinds = evidence.timeline.terms_during(gap_ns).kinds;
    let leads = |node: &String| {
        let mut answers = evidence.answers(node, gap_ns);
        answers.any(|(_, status)| status.role.leads())
    };
    let may_store = span.core.iter().any(leads) || !kinds.iter().any(|kind| kind.stops_disk());

    // A database that refuses all writes is not slow. A congested one may turn most of them away, but some keep timing out.
    let mut owing = span.core.clone();
    owing.extend(
        evidence
            .statuses
            .keys()
            .map(ToString::to_string)
            .filter(leads),
    );
    let has_timed_out = |sample: &Sample| {
        sample.answer == Answer::Info && owing.iter().any(|node| node == node_of(evidence, sample))
    };
    let timeouts = writes
        .iter()
        .map(|(sample, _)| sample)
        .filter(|sample| has_timed_out(sample));
    let timeouts_ns = timeouts
        .clone()
        .flat_map(|sample| [sample.start_ns, sample.end_ns])
        .collect();

    let is_short = |time_ns: &Range<u64>| evidence.own_time(time_ns) <= evidence.limit;
    let may_write = may_store
        && gaps(evidence, gap_ns.clone(), timeouts_ns)
            .iter()
            .all(is_short);

    let mut progress_ns = Vec::new();
    if may_write || service == Service::Anything {
        progress_ns.extend(slow_reads_ns(evidence));
    }
    if may_write {
        for node in &span.core {
            progress_ns.extend(replicated_ns(evidence, span, node, gap_ns));
            progress_ns.extend(fetched_backlog_ns(evidence, span, node, gap_ns));
        }
    }
    if may_write && service == Service::Writes {
        progress_ns.extend(changed_values_ns(evidence, gap_ns));
    }

    let moments = progress_ns.len();
    let idle = gaps(evidence, gap_ns.clone(), progress_ns);
    if idle.iter().all(is_short) {
        return Some(Excuse::SlowProgress { moments });
    }

    // If reads fail too, the harness has tried one with a longer timeout. It has no such test for writes.
    let only_writes_fail = service == Service::Writes || writes.len() == all.len();
    let has_position = |node: &String| {
        evidence
            .answers(node, &(0..u64::MAX))
            .any(|(_, status)| status.progress() > 0)
    };

    let is_hidden = may_write && only_writes_fail && !span.core.iter().any(has_position);
    is_hidden.then(|| Excuse::SlowWrites {
        timeouts: timeouts.count(),
    })
}

/// A snapshot may take a round trip for each chunk, and its receiver shows no progress before the last one.
fn may_fetch_old_data(evidence: &Evidence<'_>, span: &Span, gap_ns: &Range<u64>) -> bool {
    let has_old_data = evidence.run.plan.stimulus.load.preload.is_some();
    if !has_old_data || !evidence.timeline.terms_during(gap_ns).latency {
        return false;
    }

    let first_status = |node: &String| Some(evidence.answers(node, gap_ns).next()?.1);
    let statuses: Vec<_> = span.core.iter().filter_map(first_status).collect();

    let mut leaders = statuses.iter().filter(|status| status.role.leads());
    leaders.any(|leader| {
        let mut positions = statuses.iter().map(|status| status.progress());
        positions.any(|position| position < leader.progress())
    })
}

fn slow_reads_ns(evidence: &Evidence<'_>) -> Vec<u64> {
    let slow_read = |observation: &Observation| match observation {
        Observation::SlowRead { time_ns, .. } => Some(*time_ns),
        _ => None,
    };
    evidence
        .run
        .observations
        .iter()
        .filter_map(slow_read)
        .collect()
}

/// Returns the moments at which a node got further within one term. A leader's log grows even if it can commit nothing.
fn replicated_ns(
    evidence: &Evidence<'_>,
    span: &Span,
    node: &str,
    time_ns: &Range<u64>,
) -> Vec<u64> {
    let answers = evidence.answers(node, time_ns);
    let mut term_began = None;

    let mut moments_ns = Vec::new();
    for (at_ns, status) in
        answers.filter(|(_, status)| !status.role.leads() || span.core.len() == 1)
    {
        // Each election adds an entry, so it takes more than one to show progress.
        match term_began {
            Some((term, position)) if term == status.term && status.progress() <= position + 1 => {
                continue;
            }
            Some((term, _)) if term == status.term => moments_ns.push(at_ns),
            _ => {}
        }
        term_began = Some((status.term, status.progress()));
    }
    moments_ns
}

/// A leader's log when that node first claimed to lead in its term.
pub(super) struct Backlog<'a> {
    leader: &'a str,
    seen_ns: u64,
    last_index: u64,
}

/// Returns the backlog of each term.
pub(super) fn backlogs<'a>(evidence: &Evidence<'a>) -> BTreeMap<u64, Backlog<'a>> {
    let mut backlogs = BTreeMap::new();
    for &leader in evidence.statuses.keys() {
        let answers = evidence.answers(leader, &(0..u64::MAX));

        for (seen_ns, status) in answers.filter(|(_, status)| status.role.leads()) {
            backlogs.entry(status.term).or_insert(Backlog {
                leader,
                seen_ns,
                last_index: status.last,
            });
        }
    }
    backlogs
}

/// Returns the moments at which a follower had fetched more of its leader's backlog, but not all. A new leader commits
/// nothing until a quorum has an entry of its own term (Raft paper, 5.4.2), so no applied index shows that progress.
fn fetched_backlog_ns(
    evidence: &Evidence<'_>,
    span: &Span,
    node: &str,
    time_ns: &Range<u64>,
) -> Vec<u64> {
    let is_of_core = |backlog: &&Backlog<'_>| {
        backlog.seen_ns < span.time_ns.end && span.core.iter().any(|node| node == backlog.leader)
    };
    let mut furthest = None;

    let mut moments_ns = Vec::new();
    for (at_ns, status) in evidence.answers(node, time_ns) {
        let has_grown = furthest.is_some_and(|furthest| status.last > furthest);
        let backlog = evidence.backlogs.get(&status.term).filter(is_of_core);
        let is_behind = backlog.is_some_and(|backlog| status.last < backlog.last_index);

        if has_grown && is_behind && !status.role.leads() {
            moments_ns.push(at_ns);
        }
        furthest = furthest.max(Some(status.last));
    }
    moments_ns
}

/// Returns the moments at which a read found another value than the last one of its key at its node.
fn changed_values_ns(evidence: &Evidence<'_>, time_ns: &Range<u64>) -> Vec<u64> {
    let history = &evidence.run.history;
    let columns = history.columns();
    let mut values = BTreeMap::new();

    let mut moments_ns = Vec::new();
    for (sample, operation) in evidence.samples.with_operations(time_ns.start, time_ns.end) {
        let is_read = sample.answer == Answer::Ok && history.verb(operation) == "read";
        if let Some(reply) = operation.complete().filter(|_| is_read) {
            let value = columns.value(reply).to_value();
            let before = values.insert((sample.node, history.key(operation)), value.clone());
            moments_ns.extend(
                before
                    .filter(|before| *before != value)
                    .map(|_| sample.end_ns),
            );
        }
    }
    moments_ns
}

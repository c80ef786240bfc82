//! Finds the times in which a healthy core served nobody for longer than the limit.
//!
//! - A newly formed core gets the time limit of the check `recovery` to catch up, unless its positions show that it has.
//! - With `--links packets`, no service is owed after a cut for as long as the cut lasted, at most 120 s. TCP may wait that
//!   long.
//! - The promise `serves_with` can demand more nodes than a majority. Replication modes other than `majority` demand all.
//! - A standstill with a [doubt](super::doubts) is no failure. Most doubts make the run unknown.
//!
//! The limit is ten failover times by default. The failover time is the run's median or `fails_over_within`, whichever
//! is longer. Each MB of old data gives a new core one more second.
//!
//! Standstills in which the old leader stayed outside the core are one finding for each kind of fault, with keys such
//! as `the leader stays under one-way-cut`. Those of a part have keys such as `a node refuses reads`. All others share
//! one.

use std::collections::BTreeMap;
use std::ops::Range;

use checker::Operation;

use super::{Evidence, Found, although, doubts, from_to, seconds};
use crate::metrics::operations::{Sample, is_renewal, only_reads};
use records::faults::half_working::{self, HalfWorking};
use records::result::excuse::Excuse;
use records::result::liveness::Rule;
use records::run::cores::{Span, Terms};
use stdx::clock::nanos;
use stdx::word::Word as _;

/// Fewest writes that the core must have left unserved.
const FEWEST_WRITES: usize = 3;
/// A standstill of writes ends if no client writes for this part of its limit. Nobody knows what an answer would have been.
const LULL_IN_LIMIT: u64 = 3;
/// A core has served through a fault that lasted this many failovers.
const FAILOVERS: u32 = 3;
/// That must also take this long, which the cut beside a failing handover usually does not.
const SHORTEST_NS: u64 = 2_500_000_000;

/// Operations that count as service.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Service {
    /// Any operation at any node.
    Anything,
    /// A write at the core, or at a node that it can reach. A node may answer reads without a quorum.
    Writes,
}

/// Finds the times in which no node served anything.
pub(super) fn of_all_operations(evidence: &Evidence<'_>, span: &Span) -> Vec<Found> {
    find(evidence, span, Service::Anything)
}

/// Finds the times in which the core acknowledged no write.
pub(super) fn of_writes(evidence: &Evidence<'_>, span: &Span) -> Vec<Found> {
    find(evidence, span, Service::Writes)
}

/// Counts how often a core served through each kind of half-working fault, with no other kind beside it.
pub(super) fn served_through(
    evidence: &Evidence<'_>,
    found: &[Found],
) -> BTreeMap<HalfWorking, u32> {
    let least_ns = nanos(FAILOVERS * evidence.failover()).max(SHORTEST_NS);
    let timeline = &evidence.timeline;

    let mut counts = BTreeMap::new();
    for &kind in HalfWorking::ALL {
        let terms = Terms {
            kinds: [kind].into(),
            latency: true,
        };

        for span in timeline.spans(&evidence.duty, &terms) {
            let Some(time_ns) = timeline.time_under(&span, kind) else {
                continue;
            };
            // A node that joins the members looks like one that restarts.
            if timeline
                .during(&time_ns)
                .iter()
                .any(|period| evidence.changed_voters(period).is_some())
            {
                continue;
            }

            // The first half may go to a failover. One write at the very end would prove nothing.
            let quarter_ns = (time_ns.end - time_ns.start) / 4;
            let serves_in = |quarter: u64| {
                let from_ns = time_ns.start + quarter * quarter_ns;
                let mut writes = asked(evidence, &(from_ns..from_ns + quarter_ns), Service::Writes);
                writes.any(|(sample, _)| sample.answer.served() && sample.end_ns <= time_ns.end)
            };

            if time_ns.end - time_ns.start >= least_ns
                && (2..4).all(serves_in)
                && !found.iter().any(|found| found.breach.meets(&time_ns))
            {
                *counts.entry(kind).or_default() += 1;
            }
        }
    }
    counts
}

fn find(evidence: &Evidence<'_>, span: &Span, service: Service) -> Vec<Found> {
    let limit_ns = nanos(evidence.limit);
    let is_served = |(sample, _): (Sample, _)| sample.answer.served();

    // A long run has millions of operations. Each standstill has a slice in which none is served, and a served one is found
    // at once in all other slices.
    let slice_ns = (limit_ns / 3).max(1);
    let is_idle =
        |from_ns| !asked(evidence, &(from_ns..from_ns + slice_ns), service).any(is_served);
    let is_long = span.time_ns.end.saturating_sub(span.time_ns.start) > limit_ns;
    if !is_long || !span.time_ns.clone().step_by(slice_ns as usize).any(is_idle) {
        return Vec::new();
    }

    let Some(owed_ns) = owed_from(evidence, span) else {
        return Vec::new();
    };

    let served = asked(
        evidence,
        &with_open_operations(evidence, &span.time_ns),
        service,
    )
    .filter(|(sample, _)| sample.answer.served());
    let served_ns = served.map(|(sample, _)| sample.end_ns).collect();

    // A gap that is short without the time to recover stays whole, and gets a doubt.
    let clipped = |gap_ns: Range<u64>| {
        if gap_ns.end > owed_ns.saturating_add(limit_ns) {
            gap_ns.start.max(owed_ns)..gap_ns.end
        } else {
            gap_ns
        }
    };

    gaps(evidence, span.time_ns.clone(), served_ns)
        .iter()
        .flat_map(|gap_ns| while_asked(evidence, span, gap_ns, service))
        .map(clipped)
        .map(|gap_ns| describe(evidence, span, owed_ns, gap_ns, service))
        .collect()
}

/// Returns the time from which the core of a span owes its service. `None` if it never does.
pub(super) fn owed_from(evidence: &Evidence<'_>, span: &Span) -> Option<u64> {
    let duty = &evidence.duty;
    let periods = evidence.timeline.until_start_of(span);
    let latest_ns = duty.owed_from(periods, &span.core)?;

    let recovered_ns = caught_up_ns(evidence, span).filter(|_| duty.needs_only_majorities());
    Some(
        recovered_ns
            .map_or(latest_ns, |at_ns| at_ns.min(latest_ns))
            .max(duty.heard_from(periods, &span.core)?),
    )
}

/// Returns when all nodes of a core had got beyond the position that the furthest one had at first.
fn caught_up_ns(evidence: &Evidence<'_>, span: &Span) -> Option<u64> {
    let answers = |node: &String| evidence.answers(node, &span.time_ns);

    let mut goal = 0;
    for node in &span.core {
        goal = goal.max(answers(node).next()?.1.progress());
    }

    let mut last_ns = 0;
    for node in &span.core {
        last_ns = last_ns.max(
            answers(node)
                .find(|(_, status)| status.progress() > goal)?
                .0,
        );
    }
    Some(last_ns)
}

/// Returns the operations that began in a time, and that would count as service.
fn asked<'e, 'a>(
    evidence: &'e Evidence<'a>,
    time_ns: &Range<u64>,
    service: Service,
) -> impl Iterator<Item = (Sample, &'a Operation)> + use<'e, 'a> {
    let is_linked = |sample: &Sample| {
        let periods = evidence.timeline.during(&(sample.end_ns..sample.end_ns));
        periods.iter().all(|period| {
            period.connected.is_empty() || period.is_linked(node_of(evidence, sample))
        })
    };

    let all = evidence.samples.with_operations(time_ns.start, time_ns.end);
    all.filter(move |(sample, operation)| {
        service == Service::Anything || is_write(evidence, operation) && is_linked(sample)
    })
}

pub(super) fn is_write(evidence: &Evidence<'_>, operation: &Operation) -> bool {
    let history = &evidence.run.history;
    let verb = history.verb(operation);

    !is_renewal(verb) && !only_reads(verb, || history.argument(operation).to_value())
}

pub(super) fn node_of<'e>(evidence: &'e Evidence<'_>, sample: &Sample) -> &'e str {
    evidence.samples.nodes.all[sample.node as usize]
}

/// Extends a time to the starts of the operations that may have been open at its beginning.
fn with_open_operations(evidence: &Evidence<'_>, time_ns: &Range<u64>) -> Range<u64> {
    let longest_ns = nanos(evidence.run.plan.limits().operation() * 5);
    time_ns.start.saturating_sub(longest_ns)..time_ns.end
}

/// Cuts a time at these moments. Returns the pieces that outlast the limit.
pub(super) fn gaps(
    evidence: &Evidence<'_>,
    time_ns: Range<u64>,
    mut moments_ns: Vec<u64>,
) -> Vec<Range<u64>> {
    moments_ns.retain(|at_ns| time_ns.contains(at_ns));
    moments_ns.extend([time_ns.start.min(time_ns.end), time_ns.end]);
    moments_ns.sort_unstable();

    let pieces = moments_ns.windows(2).map(|pair| pair[0]..pair[1]);
    pieces
        .filter(|piece| piece.end - piece.start > nanos(evidence.limit))
        .collect()
}

/// Returns the parts of a gap in which clients kept asking in vain.
fn while_asked(
    evidence: &Evidence<'_>,
    span: &Span,
    gap_ns: &Range<u64>,
    service: Service,
) -> Vec<Range<u64>> {
    // Clients that follow the leader ask no other node.
    let leader = leader_outside(evidence, span, gap_ns);
    let counts = |(sample, operation): &(Sample, &Operation)| {
        let node = node_of(evidence, sample);
        let is_owed = span.core.iter().any(|own| own == node) || leader == Some(node);
        service == Service::Anything || is_owed && is_write(evidence, operation)
    };
    let fewest = match service {
        Service::Anything => evidence.run.plan.stimulus.concurrency,
        Service::Writes => FEWEST_WRITES,
    };

    // Clients that get no answer at all may be busy connecting.
    let lull_ns = match service {
        Service::Anything => u64::MAX,
        Service::Writes => nanos(evidence.limit) / LULL_IN_LIMIT,
    };

    // Each item is a time without a long lull, and the number of its operations.
    let mut parts: Vec<(Range<u64>, usize)> = Vec::new();
    let all = asked(
        evidence,
        &with_open_operations(evidence, gap_ns),
        Service::Anything,
    );
    for (sample, _) in all
        .filter(counts)
        .filter(|(sample, _)| sample.end_ns > gap_ns.start)
    {
        let time_ns = sample.start_ns.max(gap_ns.start)..sample.end_ns.min(gap_ns.end);
        let in_vain = usize::from(!sample.answer.served());

        match parts.last_mut() {
            Some((part, count)) if time_ns.start <= part.end.saturating_add(lull_ns) => {
                part.end = part.end.max(time_ns.end);
                *count += in_vain;
            }
            _ => parts.push((time_ns, in_vain)),
        }
    }

    parts.retain(|(part, count)| *count >= fewest && part.end - part.start > nanos(evidence.limit));
    parts.into_iter().map(|(part, _)| part).collect()
}

fn describe(
    evidence: &Evidence<'_>,
    span: &Span,
    owed_ns: u64,
    gap_ns: Range<u64>,
    service: Service,
) -> Found {
    let stayed = leader_outside(evidence, span, &gap_ns)
        .filter(|leader| kept_answering(evidence, leader, &gap_ns));
    let deed = match service {
        Service::Anything => "served no request",
        Service::Writes => "acknowledged no write",
    };

    let mut breach = evidence.breach(Rule::Serves, gap_ns.clone(), &span.core, |under| {
        let length_s = seconds(gap_ns.end - gap_ns.start);
        let claim = stayed.map_or(String::new(), |leader| {
            format!(", and {leader} still claimed to lead")
        });

        let since = if gap_ns.start == owed_ns && owed_ns > span.time_ns.start {
            " after its time to recover"
        } else {
            ""
        };

        format!(
            "the cluster stood still for {length_s:.1} s{since}{under}: it {deed} {}, {}{claim}",
            from_to(&gap_ns),
            although(&span.core)
        )
    });

    // Every database that replaces its leader must serve under kills, pauses and clean cuts. One that has never done so may
    // not be meant to.
    let fails_over = evidence.failover.is_some() || evidence.run.plan.limits().outage.is_some();
    let is_clean = evidence.timeline.terms_during(&gap_ns) == Terms::default()
        && evidence.operated.within_ns(gap_ns.start, gap_ns.end) == 0;
    breach.is_promised |= fails_over && is_clean && service == Service::Anything;

    // The check that a leader lacks differs for each kind. Other bugs show under any.
    let key = (stayed.filter(|_| !breach.under.is_empty())).map(|_| {
        format!(
            "the leader stays under {}",
            half_working::list(&breach.under)
        )
    });

    let doubt = if gap_ns.start < owed_ns {
        Some(Excuse::TimeToRecover { until_ns: owed_ns })
    } else {
        doubts::about(evidence, span, &gap_ns, service)
    };
    Found { breach, key, doubt }
}

/// Returns true if a node answered in each third of a gap. A dead leader may answer once more as it comes back.
fn kept_answering(evidence: &Evidence<'_>, node: &str, gap_ns: &Range<u64>) -> bool {
    let third_ns = (gap_ns.end - gap_ns.start) / 3;

    (0..3).all(|third| {
        let from_ns = gap_ns.start + third * third_ns;
        evidence
            .answers(node, &(from_ns..from_ns + third_ns))
            .next()
            .is_some()
    })
}

/// Returns the node outside the core that claimed to lead whenever it answered in the second half of a gap, if no other node did.
fn leader_outside<'a>(
    evidence: &Evidence<'a>,
    span: &Span,
    gap_ns: &Range<u64>,
) -> Option<&'a str> {
    let second_half = gap_ns.start.midpoint(gap_ns.end)..gap_ns.end;
    let claims = |node: &str| {
        evidence
            .answers(node, &second_half)
            .map(|(_, status)| status.role.leads())
    };

    let led = Vec::from_iter(
        evidence
            .run
            .plan
            .layout()
            .led()
            .iter()
            .map(ToString::to_string),
    );
    let nodes = evidence
        .statuses
        .keys()
        .copied()
        .filter(|node| led.iter().any(|name| name == node));
    let claimants = Vec::from_iter(nodes.filter(|node| claims(node).any(|leads| leads)));

    match claimants[..] {
        [only] if !span.core.iter().any(|node| node == only) && claims(only).all(|leads| leads) => {
            Some(only)
        }
        _ => None,
    }
}

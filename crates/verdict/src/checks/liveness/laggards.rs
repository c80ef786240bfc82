//! Finds the nodes of a healthy core that get no further, while their leader does.
//!
//! A node that only lags is slow, so any progress ends the search. One that receives a snapshot shows none, and so it gets
//! the time limit of the check `recovery` on top of that of an outage.

use std::ops::Range;

use super::{Evidence, Found, although, doubts, from_to, seconds};
use records::node::NodeId;
use records::result::excuse::Excuse;
use records::result::liveness::Rule;
use records::run::cause::Unrecovered;
use records::run::cores::Span;
use records::run::observation::NodeStatus;
use stdx::clock::nanos;

/// Age up to which the answer of a leader counts.
const FRESH_NS: u64 = 2_000_000_000;

/// A time in which a node stayed at one position, behind its leader.
struct Lag<'a> {
    time_ns: Range<u64>,
    position: u64,
    leader: &'a str,
    /// Positions of the leader at its beginning and at its end.
    ahead: [u64; 2],
}

/// Finds the breaches in a span.
pub(super) fn stuck_nodes(evidence: &Evidence<'_>, span: &Span) -> Vec<Found> {
    let limit = evidence.duty.recovery + evidence.limit;
    if span.time_ns.end.saturating_sub(span.time_ns.start) <= nanos(limit) {
        return Vec::new();
    }

    let periods = evidence.timeline.until_start_of(span);
    let voters = periods
        .last()
        .and_then(|period| evidence.changed_voters(period));
    let is_member = |node: &&String| voters.is_none_or(|voters| voters.certain.contains(node));

    // Arbiters and routers have no log.
    let has_log = |node: &&String| {
        let mut answers = evidence.answers(node, &(0..u64::MAX));
        answers.any(|(_, status)| status.progress() > 0)
    };

    let is_long = |lag: &Lag<'_>| lag.time_ns.end.saturating_sub(lag.time_ns.start) > nanos(limit);

    let mut found = Vec::new();
    for node in span.core.iter().filter(is_member).filter(has_log) {
        for mut lag in lags(evidence, span, node).filter(is_long) {
            let heard_ns = evidence.duty.heard_from(periods, &span.core);
            lag.time_ns.start = lag.time_ns.start.max(heard_ns.unwrap_or(0));
            if !is_long(&lag) || lag.ahead[0] >= lag.ahead[1] {
                continue;
            }

            let mut stuck = describe(evidence, span, node, &lag);
            if evidence.own_time(&lag.time_ns) <= limit {
                stuck.doubt = Some(doubts::starved_or_operated(evidence, &lag.time_ns));
            } else if evidence.timeline.terms_during(&lag.time_ns).latency {
                stuck.doubt = Some(Excuse::SlowTransfer);
            }
            found.push(stuck);
        }
    }
    found
}

fn lags<'s>(
    evidence: &Evidence<'_>,
    span: &'s Span,
    node: &str,
) -> impl Iterator<Item = Lag<'s>> + use<'s> {
    let layout = evidence.run.plan.layout();
    let group = NodeId::parse(node).map_or(Vec::new(), |node| layout.peers_of(node));
    let is_peer = |peer: &&String| {
        *peer != node && NodeId::parse(peer).is_some_and(|peer| group.contains(&peer))
    };
    let peers = Vec::from_iter(span.core.iter().filter(is_peer));

    let leader_at = |at_ns: u64| {
        let lately = at_ns.saturating_sub(FRESH_NS)..at_ns;
        let last = |peer: &&'s String| {
            Some((
                peer.as_str(),
                evidence.answers(peer, &lately).next_back()?.1,
            ))
        };
        let claims = peers
            .iter()
            .filter_map(last)
            .filter(|(_, status): &(_, &NodeStatus)| status.role.leads());

        // With several leaders, each has a log of its own.
        match Vec::from_iter(claims)[..] {
            [(leader, status)] => Some((leader, status.progress())),
            _ => None,
        }
    };

    let mut all: Vec<Lag<'s>> = Vec::new();
    let mut goes_on = false;
    for (at_ns, status) in evidence.answers(node, &span.time_ns) {
        let position = status.progress();
        let Some((leader, ahead)) =
            leader_at(at_ns).filter(|(_, ahead)| *ahead > position && !status.role.leads())
        else {
            goes_on = false;
            continue;
        };

        match all
            .last_mut()
            .filter(|lag| goes_on && lag.position == position)
        {
            Some(lag) => {
                lag.time_ns.end = at_ns;
                lag.leader = leader;
                lag.ahead[1] = ahead;
            }
            None => {
                all.pop_if(|lag| lag.time_ns.is_empty());
                all.push(Lag {
                    time_ns: at_ns..at_ns,
                    position,
                    leader,
                    ahead: [ahead; 2],
                });
            }
        }
        goes_on = true;
    }
    all.into_iter()
}

fn describe(evidence: &Evidence<'_>, span: &Span, node: &str, lag: &Lag<'_>) -> Found {
    let Lag {
        time_ns,
        position,
        leader,
        ahead: [first, last],
    } = lag;

    let breach = evidence.breach(Rule::CatchesUp, time_ns.clone(), &span.core, |under| {
        format!(
            "{node} did not catch up for {:.1} s{under}: it stayed at position {position} {}, while its leader {leader} went \
             from {first} to {last}, {}",
            seconds(time_ns.end - time_ns.start),
            from_to(time_ns),
            although(&span.core)
        )
    });
    Found {
        breach,
        key: Some(Unrecovered::Behind.to_string()),
        doubt: None,
    }
}

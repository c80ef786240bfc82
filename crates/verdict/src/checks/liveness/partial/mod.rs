//! Finds the times in which a healthy core left out one node, key or kind of operation, while it served others.
//!
//! A long row of errors proves little. Followers may refuse by design, and a congested database misses some key by chance.
//! So the run itself must show that the part is meant to work, and that the rest did much better meanwhile.
//!
//! A part stands still if all of these hold:
//!
//! - All its tries failed, at least five, with no pause of half the limit. A refused condition and an expired lease
//!   count as service.
//! - Other parts were served meanwhile, and so reliably that chance does not explain its errors.
//! - It is meant to work. Its kind has succeeded in this run. For a node, all voters of the core have at some time
//!   served side by side. So followers may refuse by design. A node may also refuse while the leader is outside the
//!   core, if their links are bad or cut.
//!
//! The clock starts once the last node to join the core has had the limit of a recovery. The doubts about a whole
//! standstill apply, except that about timed-out writes. There are three further doubts:
//!
//! | it says | if |
//! |---|---|
//! | the errors came late | some kept taking more than 100 ms. So a part that hangs makes the run unknown. |
//! | these operations may have lost | all were transactions, transfers or requests for a lock. An abort looks like a refusal. |
//! | a node was catching up | its position grew, far behind the others |
//!
//! Not measured are keys that clients rarely use, the keys inside transactions, and verbs that depend on what a client
//! holds: `watch`, `renew`, `release`, `ack` and `keep-alive`.

mod stretches;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use checker::history::MISMATCH;
use workloads::NO_LEASE;

use self::stretches::{Kind, Part, Stretch, Try};
use super::standstills::{gaps, is_write, node_of, owed_from};
use super::{Evidence, Found, although, doubts, from_to, seconds};
use crate::metrics::operations::KEEP_ALIVE;
use records::faults::half_working::HalfWorking;
use records::node::NodeId;
use records::result::excuse::Excuse;
use records::result::liveness::Rule;
use records::run::cores::{Period, Span};
use stdx::clock::nanos;

/// Verbs whose outcome depends on what their client still holds, such as a lock or a stream.
const STATEFUL: [&str; 5] = ["watch", "renew", "release", "ack", KEEP_ALIVE];
/// Verbs that may fail because another client has won. Their errors do not tell that from a refusal.
const CONTENDED: [&str; 3] = ["txn", "transfer", "acquire"];
/// Highest chance that the error rate of the rest explains a stretch. A run has thousands of parts.
const MOST_CHANCE: f64 = 1e-7;
/// An error that takes longer may be a timeout, also one within the database.
const PROMPT_NS: u64 = 100_000_000;
/// Most stretches of one shape that are examined in a span. Each costs a pass over its time.
const MOST_EXAMINED: usize = 32;
/// Nodes serve side by side if each has served so often, in turn and with no error between.
const ROUNDS: usize = 4;
/// The same for all keys. Nodes that have only some keys may be lucky for a while.
const ROUNDS_FOR_KEYS: usize = 16;

/// The core of a span.
struct Core<'e, 'a> {
    evidence: &'e Evidence<'a>,
    span: &'e Span,
    /// Its nodes that have clients. A learner or a removed member owes them nothing.
    servers: Vec<&'e str>,
}

/// Finds the breaches in a span.
pub(super) fn standstills(evidence: &Evidence<'_>, span: &Span) -> Vec<Found> {
    let limit_ns = nanos(evidence.limit);
    let is_long = span.time_ns.end.saturating_sub(span.time_ns.start) > limit_ns;
    let mut samples = evidence
        .samples
        .invoked_in(span.time_ns.start, span.time_ns.end);
    if !is_long || samples.all(|sample| sample.answer.served()) {
        return Vec::new();
    }

    let core = Core::of(evidence, span);
    let mut stretches = stretches::find(core.tries(&span.time_ns), limit_ns);

    let mut offers = BTreeMap::new();
    stretches.retain(|Stretch { part, .. }| {
        *offers
            .entry((part.shape(), part.kind))
            .or_insert_with(|| core.offers(*part))
    });
    if stretches.is_empty() {
        return Vec::new();
    }
    let Some(owed_ns) = core.owed_from() else {
        return Vec::new();
    };

    // The widest part describes a standstill best.
    stretches.sort_by_key(
        |Stretch {
             part,
             time_ns,
             tries,
         }| {
            (
                part.shape().count_ones(),
                part.shape(),
                Reverse(*tries),
                *part,
                time_ns.start,
            )
        },
    );

    let mut found = Vec::new();
    for alike in stretches.chunk_by(|left, right| left.part.shape() == right.part.shape()) {
        for Stretch { part, time_ns, .. } in alike.iter().take(MOST_EXAMINED) {
            let mut time_ns = time_ns.clone();
            if time_ns.end > owed_ns.saturating_add(limit_ns) {
                time_ns.start = time_ns.start.max(owed_ns);
            }

            let is_excused = part.node.is_some() && core.may_miss_leader(&time_ns);
            if !is_excused && core.stands_out(*part, &time_ns) {
                found.push(core.describe(*part, &time_ns, owed_ns));
            }
        }
    }
    found
}

impl<'e, 'a> Core<'e, 'a> {
    fn of(evidence: &'e Evidence<'a>, span: &'e Span) -> Core<'e, 'a> {
        let first = evidence.timeline.until_start_of(span).last();
        let voters = first.and_then(|period| period.voters.as_ref());
        let layout = evidence.run.plan.layout();
        let led = layout.led();
        let is_member = |node: &&String| {
            voters.is_none_or(|voters| voters.certain.contains(node))
                || led.iter().all(|other| other.to_string() != **node)
        };

        let members = span.core.iter().filter(is_member).map(String::as_str);
        let servers = members
            .filter(|node| NodeId::parse(node).is_some_and(|node| node.0 <= layout.serving()))
            .collect();
        Core {
            evidence,
            span,
            servers,
        }
    }

    /// Returns the operations that began at its servers in a time.
    fn tries(&self, time_ns: &Range<u64>) -> impl Iterator<Item = Try<'a>> + use<'_, 'e, 'a> {
        let evidence = self.evidence;
        let history = &evidence.run.history;
        let columns = history.columns();
        let until_ns = time_ns.end;

        let all = evidence.samples.with_operations(time_ns.start, until_ns);
        all.filter_map(move |(sample, operation)| {
            let verb = history.verb(operation).as_str();
            let asked = columns.node(operation.invoke())?.as_str();
            let error = operation.complete().and_then(|event| columns.error(event));
            let is_served = sample.answer.served()
                || error.is_some_and(|error| [MISMATCH, NO_LEASE].contains(&error.as_str()));

            // A client may have moved on to a node outside the core.
            let is_owed = self.servers.contains(&asked)
                && (is_served || self.servers.contains(&node_of(evidence, &sample)));

            (is_owed && !STATEFUL.contains(&verb)).then(|| Try {
                part: Part {
                    node: Some(asked),
                    key: history.key(operation).map(|key| &**key),
                    kind: Some(Kind {
                        verb,
                        writes: is_write(evidence, operation),
                    }),
                },
                time_ns: sample.start_ns..sample.end_ns.clamp(sample.start_ns, until_ns),
                is_served,
            })
        })
    }

    /// Returns true if some time of the run shows that parts of this shape and kind are meant to work.
    fn offers(&self, part: Part<'a>) -> bool {
        let kind = Part {
            kind: part.kind,
            ..Part::default()
        };
        let mut tries = self
            .tries(&(0..u64::MAX))
            .filter(|next| kind.contains(next.part));
        if part.node.is_none() {
            return tries.any(|next| next.is_served);
        }

        // Where only the leader serves, two nodes still do so on both sides of a cut.
        let is_whole = |period: &Period| {
            self.span
                .core
                .iter()
                .all(|node| period.connected.contains(node))
        };
        let wanted = if part.key.is_some() {
            ROUNDS_FOR_KEYS
        } else {
            ROUNDS
        };

        let mut rounds = 0;
        let mut served = BTreeSet::new();
        tries.any(|next| {
            if next.is_served
                && self
                    .evidence
                    .timeline
                    .during(&next.time_ns)
                    .iter()
                    .all(is_whole)
            {
                served.insert(next.part.node);
            } else {
                rounds = 0;
                served.clear();
            }

            if served.len() == self.servers.len() {
                rounds += 1;
                served.clear();
            }
            rounds == wanted
        })
    }

    /// Returns the time from which it owes all of its service. Unlike a quorum, that needs the last node to recover too.
    fn owed_from(&self) -> Option<u64> {
        let evidence = self.evidence;
        let periods = evidence.timeline.until_start_of(self.span);
        let voters = evidence.changed_voters(periods.last()?);

        let differs = |period: &Period| {
            evidence.changed_voters(period) != voters
                || self
                    .span
                    .core
                    .iter()
                    .any(|node| !period.connected.contains(node))
        };
        let recovered_ns = match periods.iter().rposition(differs) {
            Some(at) => {
                let heard_ns = evidence
                    .duty
                    .heard_from(periods.get(..at + 2)?, &self.span.core)?;
                heard_ns + nanos(evidence.duty.recovery)
            }
            None => 0,
        };
        Some(owed_from(evidence, self.span)?.max(recovered_ns))
    }

    /// Returns true if the leader may be outside the core, and reach only some of it. It may rightly stay then.
    fn may_miss_leader(&self, time_ns: &Range<u64>) -> bool {
        let kinds = self.evidence.timeline.terms_during(time_ns).kinds;
        let of_links = [
            HalfWorking::OneWayCut,
            HalfWorking::PartialCut,
            HalfWorking::BadLink,
        ];

        let second_half = time_ns.start.midpoint(time_ns.end)..time_ns.end;
        let leads = |node: &String| {
            let mut answers = self.evidence.answers(node, &second_half).peekable();
            answers.peek().is_some() && answers.all(|(_, status)| status.role.leads())
        };

        of_links.iter().any(|kind| kinds.contains(kind)) && !self.span.core.iter().any(leads)
    }

    /// Returns true if other parts were served all through a time, and so well that this one was not just unlucky.
    fn stands_out(&self, part: Part<'a>, time_ns: &Range<u64>) -> bool {
        let own = || self.tries(time_ns).filter(|next| part.contains(next.part));
        let only_writes = own().all(|next| next.writes());
        let third_ns = (time_ns.end - time_ns.start).div_ceil(3);

        let mut has_service = [false; 3];
        let mut working = BTreeSet::new();
        let mut tries = 0.0_f64;
        let mut errors = 0.0;

        // Reads may work without a quorum, so they are no measure for writes.
        for next in self
            .tries(time_ns)
            .filter(|next| next.writes() || !only_writes)
        {
            has_service[((next.time_ns.start - time_ns.start) / third_ns) as usize] |=
                next.is_served;

            // Others may stand still too, so each counts only after a success.
            let other = next.part.widened(part.shape());
            if working.contains(&other) {
                tries += 1.0;
                errors += f64::from(!next.is_served);
            } else if next.is_served {
                working.insert(other);
            }
        }

        // Laplace's rule of succession gives the chance of each further error.
        let mut chance = 1.0;
        for _ in own() {
            chance *= (errors + 1.0) / (tries + 2.0);
            errors += 1.0;
            tries += 1.0;
        }
        has_service == [true; 3] && chance <= MOST_CHANCE
    }

    /// Returns why the database may not be to blame.
    fn doubt(&self, part: Part<'a>, time_ns: &Range<u64>) -> Option<Excuse> {
        let evidence = self.evidence;
        let own = || self.tries(time_ns).filter(|next| part.contains(next.part));
        if let Some(reason) = doubts::about_time(evidence, time_ns) {
            return Some(reason);
        }

        let prompt_ns = PROMPT_NS.min(nanos(evidence.run.plan.limits().operation()) / 2);
        let waits: Vec<Range<u64>> = own()
            .map(|next| next.time_ns)
            .filter(|wait| wait.end - wait.start > prompt_ns)
            .collect();
        let errors = waits.len();
        let waiting_ns = waits
            .into_iter()
            .flat_map(|wait| wait.step_by(PROMPT_NS as usize))
            .collect();
        if gaps(evidence, time_ns.clone(), waiting_ns).is_empty() {
            return Some(Excuse::SlowErrors { errors });
        }

        let mut kinds = own().filter_map(|next| next.part.kind);
        if kinds.all(|kind| CONTENDED.contains(&kind.verb)) {
            return Some(Excuse::Contention);
        }

        let node = part
            .node
            .filter(|node| self.is_catching_up(node, time_ns))?;
        Some(Excuse::CatchingUp { node: node.into() })
    }

    /// Returns true if a node got further in a time, but in its middle still lacked what another had at its start.
    fn is_catching_up(&self, node: &str, time_ns: &Range<u64>) -> bool {
        let position_at = |node: &str, at_ns: u64| {
            let mut answers = self.evidence.answers(node, &(at_ns..time_ns.end));
            answers.next().map(|(_, status)| status.progress())
        };

        let halfway = position_at(node, time_ns.start.midpoint(time_ns.end));
        halfway > position_at(node, time_ns.start)
            && self
                .servers
                .iter()
                .any(|other| position_at(other, time_ns.start) > halfway)
    }

    fn describe(&self, part: Part<'a>, time_ns: &Range<u64>, owed_ns: u64) -> Found {
        let tries = self
            .tries(time_ns)
            .filter(|next| part.contains(next.part))
            .count();
        let who = part.node.unwrap_or("the core");
        let what = match part.kind {
            Some(Kind {
                verb: "txn",
                writes: true,
            }) => "txn that writes",
            Some(Kind { verb: "txn", .. }) => "txn that only reads",
            Some(kind) => kind.verb,
            None => "operation",
        };
        let on_key = part.key.map_or_default(|key| format!(" on the key {key}"));

        let breach = self.evidence.breach(Rule::Serves, time_ns.clone(), &self.span.core, |under| {
            format!(
                "a part of the service stood still for {:.1} s{under}: {who} served no {what}{on_key} in {tries} tries {}, {}",
                seconds(time_ns.end - time_ns.start),
                from_to(time_ns),
                although(&self.span.core)
            )
        });

        // Which node or key it hits is chance, and so is the verb that is tried most often.
        let any_node = if part.node.is_some() {
            "a node"
        } else {
            "the core"
        };
        let any_kind = match part.kind {
            Some(kind) if kind.writes => "a kind of write",
            Some(_) => "reads",
            None => "operations",
        };
        let any_key = if part.key.is_some() { " on a key" } else { "" };

        let doubt = if time_ns.start < owed_ns {
            Some(Excuse::TimeToRecover { until_ns: owed_ns })
        } else {
            self.doubt(part, time_ns)
        };
        Found {
            breach,
            key: Some(format!("{any_node} refuses {any_kind}{any_key}")),
            doubt,
        }
    }
}

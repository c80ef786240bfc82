//! The healthy core of the running cluster, and for how long it has served nobody.
//!
//! - A node that has started counts once it has answered. A cluster whose nodes never do is left to the check
//!   `recovery`.
//! - Links with up to 10 ms of delay count as healthy.
//! - Only voters form a quorum. The client's verb `members` lists them. Without it, every node votes whose role is not
//!   `learner`, `observer` or `non-voter`.
//! - While members change, the core must be a majority of each configuration that may be in force. A request for a
//!   change counts from the moment it is sent, because it can take effect without an answer. The old configuration
//!   counts until the leader lists the new one in a quiet cluster.
//! - With several services, it needs a quorum of each. The promise `serves_with` can demand more nodes.
//! - There is no core under a fault whose effect on a node Ordeal cannot bound, such as a wrong clock, a failpoint, or
//!   a fault on one program.

mod health;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, OnceLock};
use std::time::{Duration, Instant};

use sandbox::links::Rule;

use super::starvation::Starvation;
use crate::{Cluster, MemberControl, Tally};
use records::faults::half_working::HalfWorking;
use records::node::NodeId;
use records::plan::{Plan, TimeLimits};
use records::run::cores::{Duty, Period, Terms, Timeline};
use records::run::observation::Observation;
use stdx::clock::nanos;
use stdx::sync::lock;

pub use health::{Health, MOST_LATENCY};

type Link = (NodeId, NodeId);

/// The cores so far, and the effects of faults that links and processes do not show.
#[derive(Default)]
pub struct Cores {
    /// Half-working nodes, each with the owner of its fault.
    impaired: Mutex<BTreeSet<(u64, NodeId, HalfWorking)>>,
    /// Rules that links have had since the last look. A fault may begin and end between two looks.
    recent_rules: Mutex<BTreeMap<Link, Rule>>,
    /// Tallies of the nodes at the last look, for the same reason.
    tallies: Mutex<BTreeMap<NodeId, Tally>>,
    periods: Mutex<Vec<Period>>,
    duty: OnceLock<(Duty, TimeLimits)>,
    /// Last time at which a standstill had lasted long enough for a verdict.
    judged: Mutex<Option<Instant>>,
    starved: Mutex<Starvation>,
}

/// A core that serves nobody at the moment.
pub struct Standstill {
    /// Its nodes.
    pub core: Vec<NodeId>,
    /// Time for which it has owed service and given none. `None` if it owes none, however long it lasts.
    pub lasted: Option<Duration>,
    /// True while it still has time to recover.
    pub is_recovering: bool,
    /// Faults outside it in that time.
    pub terms: Terms,
}

impl Cores {
    /// Notes that a fault of `owner` makes a node half work, or that it no longer does.
    pub fn set_impaired(&self, owner: u64, node: NodeId, kind: HalfWorking, is_impaired: bool) {
        let mut impaired = lock(&self.impaired);
        if is_impaired {
            impaired.insert((owner, node, kind));
        } else {
            impaired.remove(&(owner, node, kind));
        }
    }

    /// Notes that all faults of `owner` have ended.
    pub fn healed(&self, owner: u64) {
        lock(&self.impaired).retain(|(own, ..)| *own != owner);
    }

    pub(crate) fn note_rule(&self, link: Link, rule: &Rule) {
        if *rule != Rule::Pass {
            lock(&self.recent_rules).insert(link, rule.clone());
        }
    }

    /// Returns the present period.
    pub fn period(&self) -> Period {
        lock(&self.periods).last().cloned().unwrap_or_default()
    }

    /// Returns the nodes of the present core.
    pub fn nodes(&self) -> Vec<NodeId> {
        let periods = lock(&self.periods);
        NodeId::parse_all(periods.last().into_iter().flat_map(|last| &last.connected))
    }

    /// Notes that the present standstill has lasted long enough for a verdict, so that its faults may end.
    pub fn judge(&self) {
        *lock(&self.judged) = Some(Instant::now());
    }

    /// Returns true if that has happened after `since`.
    pub fn is_judged(&self, since: Instant) -> bool {
        *lock(&self.judged) > Some(since)
    }

    /// Returns for how long the machine was overloaded, or held programs up, after `since`.
    pub fn starved_since(&self, since: Instant) -> Duration {
        lock(&self.starved).since(since)
    }

    /// Returns a limit that began at a moment. Times in which the machine was starved extend it, at most to twice its length.
    pub fn extended(&self, since: Instant, limit: Duration) -> Duration {
        limit + self.starved_since(since).min(limit)
    }

    /// Returns true if such a limit has passed.
    pub fn is_overdue(&self, since: Instant, limit: Duration) -> bool {
        since.elapsed() > self.extended(since, limit)
    }

    /// Notes that the machine was overloaded, or held programs up, for this long until now.
    pub fn note_starved(&self, duration: Duration) {
        lock(&self.starved).add(Instant::now(), duration);
    }
}

impl Cluster {
    /// Returns the cores of the cluster.
    pub fn cores(&self) -> &Cores {
        &self.cores
    }

    /// Sets the rule for when a core owes its service.
    pub fn set_duty(&self, plan: &Plan) {
        // The faults are not over yet, so any of them may turn out to have cut links.
        let cuts_ns = std::iter::once(0..u64::MAX);
        let duty = Duty::of(plan, self.profile().recovers_within, cuts_ns);
        self.cores.duty.get_or_init(|| (duty, plan.limits()));
    }

    /// Returns the time for which a core may serve nobody, by the failovers so far.
    pub fn outage_limit(&self) -> Duration {
        let limits = self.cores.duty.get().map(|(_, limits)| *limits);
        let failover = self.behaviour.failover_time().unwrap_or_default();
        limits.unwrap_or_default().outage_after(failover)
    }

    /// Returns for how long a fault must last, so that a check can be sure of an outage. It leaves out the times in which
    /// the machine was starved.
    pub fn time_for_verdict(&self) -> Duration {
        let limit = self.outage_limit();
        let margin = (limit / 5).max(Duration::from_secs(2));
        let was_starved = lock(&self.cores.starved).has_ended_within(limit);

        limit + margin + limit * u32::from(was_starved)
    }

    /// Returns true if the check `calm` is sure about a node that has not caught up since then.
    pub fn is_catch_up_overdue(&self, since: Instant) -> bool {
        let of_duty = self.cores.duty.get().map(|(duty, _)| duty.recovery);
        let recovery = of_duty.unwrap_or(self.profile().recovers_within);

        let limit = recovery + self.time_for_verdict();
        if since.elapsed() <= limit {
            return false;
        }

        let heard_ns = self.heard_ns();
        heard_ns.is_none_or(|heard_ns| self.now_ns() > heard_ns + nanos(limit))
    }

    /// Returns true while TCP may still be silent within the core, after a cut. O(periods).
    pub fn may_tcp_sleep(&self) -> bool {
        self.heard_ns() > Some(self.now_ns())
    }

    /// Returns the time from which all nodes of the present core hear each other.
    fn heard_ns(&self) -> Option<u64> {
        let (duty, _) = self.cores.duty.get()?;
        let periods = lock(&self.cores.periods);

        duty.heard_from(&periods, &periods.last()?.connected)
    }
}

impl MemberControl<'_> {
    /// Returns all that has been wrong with nodes and links since the last call.
    pub fn health(self) -> Health {
        let cluster = self.0;
        let processes = cluster.processes();

        let mut health = Health {
            rules: std::mem::take(&mut *lock(&cluster.cores.recent_rules)),
            voters: self.voters(),
            ..Health::default()
        };
        for (link, rule) in cluster.links.unhealthy() {
            let link = (NodeId(link.from), NodeId(link.to));
            health.rules.insert(link, rule);
        }
        for (_, node, kind) in lock(&cluster.cores.impaired).iter() {
            health.impaired.entry(*node).or_default().insert(*kind);
        }

        for node in cluster.nodes() {
            let tally = processes.tally(node);
            let before = lock(&cluster.cores.tallies).insert(node, tally);
            let since = tally - before.unwrap_or(tally);
            let is_paused = processes.is_paused(node);

            if processes.has_completed(node) {
                health.completed.insert(node);
            } else if since.ends > 0
                || !is_paused && !processes.is_up(node)
                || self.is_joining(node)
            {
                health.down.insert(node);
                if processes.is_running(node) && !is_paused {
                    health.starting.insert(node);
                }
            } else if is_paused || since.stops > 0 {
                health.paused.insert(node);
            }
        }

        // A slow CPU consists of pauses.
        let is_slow = |kinds: &BTreeSet<_>| kinds.contains(&HalfWorking::SlowCpu);
        health
            .paused
            .retain(|node| !health.impaired.get(node).is_some_and(is_slow));
        health
    }

    /// Records that a period begins, unless it equals the present one.
    pub fn begin_period(self, mut period: Period) {
        let mut periods = lock(&self.0.cores.periods);

        period.time_ns = periods.last().map_or(0, |last| last.time_ns);
        if periods.last().unwrap_or(&Period::default()) == &period {
            return;
        }

        period.time_ns = self.0.now_ns();
        self.0.observe(&Observation::Majority(period.clone()));
        periods.push(period);
    }

    /// Records that TCP is awake within the core, if that was in doubt and the kernel shows it.
    pub fn look_at_tcp(self) {
        let cluster = self.0;
        let period = cluster.cores.period();
        let may_sleep = |node: NodeId| cluster.processes().may_have_backed_off(node);

        // Connections across a cut would hide the answer.
        let is_worth_a_look = period.cut_links.is_empty() && cluster.may_tcp_sleep();
        if is_worth_a_look && !cluster.cores.nodes().into_iter().any(may_sleep) {
            self.begin_period(Period {
                is_tcp_awake: true,
                ..period
            });
        }
    }

    /// Returns the beginning of the newest operation which shows that the present core serves.
    pub fn last_served(self) -> Option<Instant> {
        let periods = lock(&self.0.cores.periods);
        let period = periods.last()?;

        (self.0.serving).last_served(|node| period.is_linked(&node.to_string()))
    }

    /// Describes the present core as one that serves nobody. `None` if there is none. O(periods).
    pub fn standstill(self) -> Option<Standstill> {
        let cluster = self.0;
        let (duty, _) = cluster.cores.duty.get()?;
        let limit = cluster.outage_limit();
        let now_ns = cluster.now_ns();
        let last = self.last_served().max(*lock(&cluster.cores.judged));
        let last_ns = last.map_or(0, |at| nanos(at.saturating_duration_since(cluster.began)));

        let periods = lock(&cluster.cores.periods);
        let timeline = Timeline::new(&periods, now_ns, limit);
        let mut spans = timeline.spans(duty, &Terms::all());
        let span = spans.pop_if(|span| span.periods.end == periods.len())?;

        let owed_ns = duty.owed_from(timeline.until_start_of(&span), &span.core);
        let from_ns = owed_ns.map(|owed_ns| owed_ns.max(last_ns).min(now_ns));
        Some(Standstill {
            core: NodeId::parse_all(&span.core),
            lasted: from_ns.map(|from_ns| Duration::from_nanos(now_ns - from_ns)),
            is_recovering: owed_ns > Some(now_ns),
            terms: timeline.terms_during(&(from_ns.unwrap_or(now_ns)..now_ns)),
        })
    }
}

//! The checks `outages` and `calm`: a healthy core must serve clients, and it must stay calm.
//!
//! Each rule searches the [spans](Span) of the run for breaches. A breach is a failure if the database has promised to serve
//! through all that happened outside the core meanwhile. Otherwise, or if the breach has another [excuse](Excuse), the verdict
//! only names it.

mod actions;
mod doubts;
mod laggards;
mod leaders;
mod partial;
mod standstills;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use crate::checks::overload::Overload;
use crate::checks::{Output, StoredRun};
use crate::failures::CheckFailure;
use crate::failures::excuse;
use crate::metrics::operations::Samples;
use crate::metrics::pauses::Pauses;
use console::counts::counted;
use records::faults::half_working;
use records::plan::replication::Replication;
use records::result::excuse::Excuse;
use records::result::liveness::{Breach, Rule};
use records::result::not_tested::NotTested;
use records::run::cores::{Duty, Period, Span, Terms, Timeline, Voters};
use records::run::observation::{self, ActionRun, NodeStatus, Observation};
use stdx::median::median;

/// Most breaches in a verdict.
const MOST_BREACHES: usize = 20;

/// Records of a run that the rules read.
struct Evidence<'a> {
    run: &'a StoredRun,
    samples: Samples<'a>,
    timeline: Timeline<'a>,
    duty: Duty,
    /// True if a fault has asked for other members.
    changes_members: bool,
    /// Median of the run's failovers. `None` if it had none.
    failover: Option<Duration>,
    /// Time for which a core may serve nobody.
    limit: Duration,
    /// `None` without the promise `serves_through`.
    promised: Option<Terms>,
    overload: Overload,
    /// Times in which an operator's action ran.
    operated: Pauses,
    actions: Vec<&'a ActionRun>,
    /// Answers of each node to the monitor, with their times.
    statuses: BTreeMap<&'a str, Vec<(u64, Option<&'a NodeStatus>)>>,
    /// By term.
    backlogs: BTreeMap<u64, doubts::Backlog<'a>>,
}

/// A breach, and the key of its failure. A plain outage has none.
struct Found {
    breach: Breach,
    key: Option<String>,
    /// Why the database may not be to blame, even if it has promised to keep the rule.
    doubt: Option<Excuse>,
}

impl Found {
    fn excuse(&self) -> Option<Excuse> {
        if self.breach.is_promised {
            self.doubt.clone()
        } else {
            Some(Excuse::NotPromised)
        }
    }

    /// Returns a lower number if it gives the run a worse verdict.
    fn rank(&self) -> usize {
        self.excuse()
            .map_or(0, |excuse| excuse::verdict(&excuse).rank())
    }

    /// Returns the breach as the run's files have it.
    fn stored(&self) -> Breach {
        let mut breach = self.breach.clone();
        breach.excuse = self.excuse();
        breach.is_promised = breach.excuse.is_none();
        breach
            .words
            .extend(self.doubt.iter().map(|doubt| format!("; but {doubt}")));
        breach
    }
}

/// Checks that every healthy core served clients. Returns `None` if there is nothing to say.
pub(super) fn outages(run: &StoredRun) -> Option<Output> {
    let periods = periods(run);
    let evidence = Evidence::of(run, &periods)?;

    let mut found = evidence.whole_standstills();
    if let Some(needed) = lacks_clients(run) {
        for found in &mut found {
            found.doubt.get_or_insert(Excuse::TooFewClients { needed });
        }
    }

    found.extend(evidence.search(partial::standstills));
    if found.is_empty() && lacks_clients(run).is_some() {
        return None;
    }

    let found = distinct(found);
    let served_through = standstills::served_through(&evidence, &found);

    let mut allowed = format!("the limit is {:.1} s", evidence.limit.as_secs_f64());
    if let Some(failover) = evidence.failover {
        let seconds = failover.as_secs_f64();
        allowed += &if run.has_leader() {
            format!(", and failovers took {seconds:.2} s")
        } else {
            format!(", and service resumed {seconds:.2} s after the loss of a node")
        };
    }

    let mut output = match judge(found, &format!("; {allowed}")) {
        Some(judged) => judged,
        None if served_through.is_empty() && run.plan.limits().outage.is_none() => return None,
        None => {
            let kinds = Vec::from_iter(served_through.keys().map(ToString::to_string));
            let mut clauses = Vec::new();
            // A quorum that owed nothing may have stood still.
            if not_tested(run).is_none() {
                clauses.push(format!(
                    "a healthy quorum was never unavailable for too long; {allowed}"
                ));
            }
            if !kinds.is_empty() {
                clauses.push(format!(
                    "the cluster stayed available under {}",
                    kinds.join(", ")
                ));
            }
            let summary = (!clauses.is_empty()).then(|| clauses.join("; "))?;
            Output::passed(summary)
        }
    };

    output.facts.liveness.served_through = served_through;
    Some(output)
}

/// Says that `outages` is not tested, if the run had a connected majority that owed no service.
pub(super) fn not_tested(run: &StoredRun) -> Option<NotTested> {
    let duty = duty(run)?;
    if duty.needs_only_majorities() || !run.plan.has_clients() {
        return None;
    }

    let periods = periods(run);
    periods.iter().enumerate().find(|(at, period)| {
        !period.connected.is_empty()
            && duty
                .owed_from(&periods[..=*at], &period.connected)
                .is_none()
    })?;
    let reason = match run.plan.target.replication {
        Replication::Majority => "serves_with in [promises] demands no service then",
        _ => "this replication mode promises no service then",
    };
    Some(NotTested::Unpromised {
        what: "outages while a node was missing".into(),
        reason: reason.into(),
    })
}

/// Returns the number of clients that the check needs, if the run had fewer. A node may then have none of its own.
fn lacks_clients(run: &StoredRun) -> Option<usize> {
    let fewest = 2 * usize::from(run.plan.layout().serving()) - 1;
    (run.plan.stimulus.concurrency < fewest).then_some(fewest)
}

/// Checks that every healthy core kept its leader, that its nodes caught up, and that actions worked in it. Returns `None`
/// if all that holds.
pub(super) fn calm(run: &StoredRun) -> Option<Output> {
    let periods = periods(run);
    let evidence = Evidence::of(run, &periods)?;

    let mut found = evidence.search(leaders::depositions);
    found.extend(evidence.search(laggards::stuck_nodes));
    found.extend(actions::failures(&evidence));

    judge(distinct(found), "")
}

/// Returns the rule for when the cluster must serve clients. `None` if the run has no recorded end.
fn duty(run: &StoredRun) -> Option<Duty> {
    let recovery = Duration::from_nanos(run.ending.as_ref()?.recovers_within_ns);
    let cuts_ns = records::faults::cuts_ns(&run.injections);
    Some(Duty::of(&run.plan, recovery, cuts_ns))
}

fn periods(run: &StoredRun) -> Vec<Period> {
    Vec::from_iter(observation::core_periods(&run.observations).cloned())
}

/// Keeps one breach of a rule at a time. The gravest ones come first, and among them the longest.
fn distinct(mut found: Vec<Found>) -> Vec<Found> {
    // The rules find the breaches with the fewest faults first, and the sort is stable.
    found.sort_by_key(Found::rank);

    let mut kept: Vec<Found> = Vec::new();
    for next in found {
        let is_same = |known: &Found| {
            known.breach.rule == next.breach.rule && known.breach.meets(&next.breach.time_ns())
        };
        if !kept.iter().any(is_same) {
            kept.push(next);
        }
    }

    kept.sort_by_key(|found| (found.rank(), Reverse(found.breach.length_ns())));
    kept
}

/// Turns breaches into failures, the gravest first. `None` if there are none.
fn judge(found: Vec<Found>, limit: &str) -> Option<Output> {
    let more = match found.len().checked_sub(1)? {
        0 => String::new(),
        count => format!(" (and in {})", counted(count, "other period")),
    };

    // One breach of each key is enough for its failure, and one for its excuse.
    let mut seen = BTreeSet::new();
    let mut failures = Vec::new();
    for found in found
        .iter()
        .filter(|found| seen.insert((found.key.clone(), found.rank())))
    {
        let summary = format!("{}{limit}", found.breach.words);
        let mut failure = CheckFailure::breach(&found.breach, found.key.as_deref(), &summary);
        failure.excuse_with(found.excuse());
        failures.push(failure);
    }

    let breaches: Vec<Breach> = found
        .iter()
        .take(MOST_BREACHES)
        .map(Found::stored)
        .collect();
    let worst = breaches[0].clone();
    let words = &worst.words;

    let summary = match &worst.excuse {
        None => format!("{words}{limit}{more}"),
        Some(excuse @ Excuse::NotPromised) => {
            format!("{words}{more}; this is no failure, because {excuse}")
        }
        Some(excuse) if excuse::is_doubt(excuse) => format!("{words}{more}{limit}"),
        Some(_) => format!("{words}{more}; this is no failure"),
    };
    let mut output = Output::failed(summary, failures);
    output.facts.liveness.breaches = breaches;
    Some(output)
}

impl<'a> Evidence<'a> {
    fn of(run: &'a StoredRun, periods: &'a [Period]) -> Option<Evidence<'a>> {
        let duty = duty(run)?;

        let mut failovers_s = Vec::new();
        let mut actions = Vec::new();
        let mut statuses: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for observation in &run.observations {
            let time_ns = observation::time_ns(observation);
            match observation {
                Observation::Failover { duration_ns, .. } => {
                    failovers_s.push(seconds(*duration_ns))
                }
                Observation::Action(action) => actions.push(action),
                Observation::Status { node, status, .. } => {
                    let own = statuses.entry(node.as_str()).or_default();
                    own.push((time_ns, status.as_ref()));
                }
                _ => {}
            }
        }

        let failover = median(failovers_s).map(Duration::from_secs_f64);
        let limit = run.plan.limits().outage_after(failover.unwrap_or_default());

        // The last period only marks the end of the one before.
        let end_ns = periods.last()?.time_ns;
        let mut voters = periods.iter().filter_map(|period| period.voters.as_ref());
        let changes_members =
            run.plan.changes_members() || voters.any(|voters| voters.certain != voters.possible);

        let mut evidence = Evidence {
            run,
            changes_members,
            samples: Samples::new(&run.history),
            timeline: Timeline::new(periods, end_ns, limit),
            duty,
            failover,
            limit,
            promised: run.plan.serves_through().map(|kinds| Terms {
                kinds,
                latency: true,
            }),
            overload: Overload::of(&run.observations),
            operated: Pauses::new(actions.iter().map(|action| action.time_ns())),
            actions,
            statuses,
            backlogs: BTreeMap::new(),
        };

        evidence.backlogs = doubts::backlogs(&evidence);
        Some(evidence)
    }

    /// Returns the voters of a period, unless all nodes vote or the cluster has had its learners from the start.
    fn changed_voters<'p>(&self, period: &'p Period) -> Option<&'p Voters> {
        period.voters.as_ref().filter(|_| self.changes_members)
    }

    fn whole_standstills(&self) -> Vec<Found> {
        let mut found = self.search(standstills::of_all_operations);
        found.extend(self.search(standstills::of_writes));
        found
    }

    /// Applies a rule to all spans. Those with fewer kinds of faults come first: a long breach may have a part that is
    /// promised, or that has a simpler explanation.
    fn search(&self, rule: fn(&Evidence<'_>, &Span) -> Vec<Found>) -> Vec<Found> {
        let promised = self.promised.clone().unwrap_or_default();
        let all_terms = [
            Terms::default(),
            promised.clone().steady(),
            promised,
            Terms::all().steady(),
            Terms::all(),
        ];

        let mut seen = BTreeSet::new();
        let spans = all_terms
            .iter()
            .flat_map(|terms| self.timeline.spans(&self.duty, terms));
        let new = spans.filter(|span| seen.insert((span.periods.start, span.periods.end)));
        new.flat_map(|span| rule(self, &span)).collect()
    }

    /// Describes a breach. `describe` gets the words for the half-working faults of its time, which may be empty.
    fn breach(
        &self,
        rule: Rule,
        time_ns: Range<u64>,
        core: &[String],
        describe: impl FnOnce(&str) -> String,
    ) -> Breach {
        let terms = self.timeline.terms_during(&time_ns);
        let under = if terms.kinds.is_empty() {
            String::new()
        } else {
            format!(" under {}", half_working::list(&terms.kinds))
        };

        Breach {
            rule,
            from_ns: time_ns.start,
            to_ns: time_ns.end,
            core: core.to_vec(),
            is_promised: self
                .promised
                .as_ref()
                .is_some_and(|promised| promised.include(&terms)),
            excuse: None,
            under: terms.kinds,
            words: describe(&under),
        }
    }

    /// Returns what a node answered to the monitor in a time.
    fn statuses(&self, node: &str, time_ns: &Range<u64>) -> &[(u64, Option<&'a NodeStatus>)] {
        let all = self.statuses.get(node).map_or(&[][..], Vec::as_slice);
        let [from, to] = [time_ns.start, time_ns.end]
            .map(|end_ns| all.partition_point(|(at_ns, _)| *at_ns < end_ns));
        &all[from..to.max(from)]
    }

    /// Does the same without the requests that got no answer.
    fn answers(
        &self,
        node: &str,
        time_ns: &Range<u64>,
    ) -> impl DoubleEndedIterator<Item = (u64, &'a NodeStatus)> + Clone + use<'_, 'a> {
        let all = self.statuses(node, time_ns).iter();
        all.filter_map(|(at_ns, status)| Some((*at_ns, (*status)?)))
    }

    /// Returns the length of a time, without the parts in which the machine or the operator may be to blame.
    fn own_time(&self, time_ns: &Range<u64>) -> Duration {
        let excused_ns =
            self.overload.within_ns(time_ns) + self.operated.within_ns(time_ns.start, time_ns.end);
        let length_ns = time_ns.end.saturating_sub(time_ns.start);

        Duration::from_nanos(length_ns.saturating_sub(excused_ns))
    }

    /// Returns the time that a failover takes, as far as anything says so.
    fn failover(&self) -> Duration {
        self.failover
            .unwrap_or_default()
            .max(self.run.plan.limits().failover())
    }
}

fn seconds(ns: u64) -> f64 {
    ns as f64 / 1e9
}

/// Formats a time: `from 1.2 s to 14.5 s`.
fn from_to(time_ns: &Range<u64>) -> String {
    format!(
        "from {:.1} s to {:.1} s",
        seconds(time_ns.start),
        seconds(time_ns.end)
    )
}

/// Returns the clause `although n2, n3 were up and connected`.
fn although(core: &[String]) -> String {
    match core {
        [only] => format!("although {only} was up"),
        _ => format!("although {} were up and connected", core.join(", ")),
    }
}

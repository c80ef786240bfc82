//! Finds everything that went wrong in a run, the simplest explanation first.
//!
//! One defect often fails several checks. The order is: failed assertions, lost writes, named anomalies such as stale reads,
//! other contradictions (the smallest first), broken invariants that no client saw, crashes, and a failed recovery. Within
//! a rank, the earliest comes first. Writes that are gone at the end keep the order of their check.

use std::collections::BTreeSet;

use checker::{Involved, Valid, Verdict, Violation, terminal};

use crate::checks::catalogue::{self, is_users_own};
use crate::checks::plain;
use crate::failures::{RunFailure, is_lost_write};
use crate::report::Run;
use crate::report::account::{blame, operations};
use crate::store::account::{Blame, Incident, Kind, Role};
use crate::store::calls;
use crate::store::cause::{self, Cause, LogLine};
use crate::store::liveness::Liveness;
use crate::store::observation::Observation;
use crate::store::verdict::LOST_WRITE;

/// Most characters of an explanation.
const LONGEST: usize = 4_000;
/// Number of characters by which an explanation is recognized. A failure has only a shortened one.
const RECOGNIZED_BY: usize = 500;

/// An incident, and the check that found it.
#[derive(Clone, Debug)]
pub struct Found<'a> {
    /// The result of the check.
    pub verdict: &'a Verdict,
    /// Its violation, if the check has such.
    pub violation: Option<&'a Violation>,
    /// Stored name of the node on which it showed.
    pub node: Option<String>,
    /// Stored name of the node that last had a lost write.
    pub holder: Option<String>,
    /// What went wrong.
    pub incident: Incident,
}

/// Kinds of explanations, from the simplest on. An earlier kind often causes the later ones.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Simplicity {
    /// The user has put it into words.
    Assertion,
    /// This one says how many writes are lost, and the others are its consequences.
    GoneAtTheEnd,
    LostWrite,
    /// Only the nodes' own records show the loss.
    LostEntry,
    /// A reply is wrong in a way that has a name, such as a stale read.
    Named,
    /// This many operations fit no order.
    Tangle(usize),
    /// No client saw it.
    Unseen,
    /// The check names no moment and no node.
    Summarized,
}

/// Returns the incidents that a report shows. Of the crashes of a node, that is only the first.
pub fn all(run: &Run) -> Vec<Found<'_>> {
    let mut crashed = BTreeSet::new();

    let mut all = ranked(run);
    all.retain(|found| found.incident.kind != Kind::Crash || crashed.insert(found.node.clone()));
    all
}

/// Returns every incident: those of the worst exit code first, then the simplest, then the earliest.
pub(super) fn ranked(run: &Run) -> Vec<Found<'_>> {
    let failed = run
        .verdicts
        .iter()
        .filter(|verdict| verdict.valid == Valid::No);
    let mut all = Vec::from_iter(failed.flat_map(|verdict| of_verdict(run, verdict)));
    date_losses(&mut all);

    let (windows, names) = (blame::windows(run), run.names());
    for found in &mut all {
        found.incident.node = found.node.as_deref().map(|node| names.of(node).into());
        found.incident.blame = blame::of(found, &windows);
        super::requests::blame_suspect(run, &mut found.incident, &windows);
    }

    all.sort_by_cached_key(|found| {
        let incident = &found.incident;
        let check = catalogue::named(&found.verdict.checker);

        let first_sign_ns = match incident.kind {
            // Nodes fall silent together. The first one that logged a reason is the likely cause.
            Kind::NoRecovery => incident.line.as_ref().and_then(|line| run.logged_ns(line)),
            // A loss that a client met while the faults went on says more than one that only the final reads show.
            Kind::Gone { .. } => incident
                .certain_ns
                .filter(|at_ns| Some(*at_ns) < run.main_phase_ended_ns),
            _ => None,
        };
        // The check has put the lost write first that says most about the cause, and the sort keeps that order.
        let began_ns = match incident.kind {
            Kind::Gone { .. } => None,
            _ => incident.began_ns(),
        };
        (
            check.worst_verdict().rank(),
            found.simplicity(),
            first_sign_ns.unwrap_or(u64::MAX),
            began_ns.unwrap_or(u64::MAX),
        )
    });
    all
}

/// Returns the incident that shows a failure best.
pub(super) fn of_failure<'f, 'a>(
    all: &'f [Found<'a>],
    failure: &RunFailure,
) -> Option<&'f Found<'a>> {
    let is_quoted = |text: &str| {
        let head: String = text.chars().take(RECOGNIZED_BY).collect();
        failure.evidence().contains(&head)
    };

    let is_at = |line: &LogLine| {
        line.place
            .iter()
            .all(|function| failure.symptom.key.contains(function))
    };

    // Assertions, commands and crashes may share their name, and differ only in their text or their place.
    let misfit = |found: &&Found<'_>| match (found.violation, &found.incident.line) {
        (Some(violation), _) if !failure.is_called(&violation.anomaly) => 2,
        (Some(violation), _) => {
            u8::from(is_users_own(found.verdict) && !is_quoted(&violation.explanation))
        }
        (None, Some(line)) if is_quoted(&line.text) => u8::from(!is_at(line)),
        (None, Some(_)) if found.incident.kind == Kind::Crash => 2,
        (None, None) if found.incident.explanation.as_deref().is_some_and(is_quoted) => 0,
        (None, _) => 1,
    };
    let own = all
        .iter()
        .filter(|found| failure.is_seen_by(&found.verdict.checker));
    own.min_by_key(misfit)
}

fn of_verdict<'a>(run: &Run, verdict: &'a Verdict) -> Vec<Found<'a>> {
    let mut found = if verdict.checker == catalogue::NODES.name {
        crashes(run, verdict)
    } else if verdict.checker == catalogue::RECOVERY.name {
        failed_recoveries(run, verdict)
    } else if [catalogue::OUTAGES.name, catalogue::CALM.name].contains(&&*verdict.checker) {
        breaches(run, verdict)
    } else {
        let violations = verdict.violations.iter();
        violations
            .map(|violation| of_violation(run, verdict, violation))
            .collect()
    };

    if found.is_empty() {
        let mut summarized = Found::new(verdict, Kind::Other, None);
        // Only an outage of an earlier release has these times.
        summarized.incident.at_ns = verdict.details["from_ns"].as_u64();
        summarized.incident.certain_ns = verdict.details["to_ns"].as_u64();
        found.push(summarized);
    }
    found
}

/// Returns the breaches of a healthy core that failures quote, and the worst one in any case.
fn breaches<'a>(run: &Run, verdict: &'a Verdict) -> Vec<Found<'a>> {
    let names = run.names();
    let all = Liveness::of([verdict]).breaches;

    let mut incidents = Vec::new();
    for breach in all.iter().filter(|breach| breach.is_promised) {
        let words = names.in_sentence(&breach.words);
        let is_quoted = run
            .failures
            .iter()
            .any(|failure| failure.evidence().contains(&words));

        if is_quoted || incidents.is_empty() {
            let mut found = Found::new(verdict, Kind::Other, None);
            found.incident.at_ns = Some(breach.from_ns);
            found.incident.certain_ns = Some(breach.to_ns);
            found.incident.explanation = Some(words);
            incidents.push(found);
        }
    }
    incidents
}

fn kind_of(verdict: &Verdict, violation: &Violation) -> Kind {
    let name = violation.anomaly.clone();

    if is_users_own(verdict) {
        Kind::OwnTest(name)
    } else if verdict.checker == catalogue::WHITE_BOX.name {
        Kind::Invariant(name)
    } else if name == LOST_WRITE {
        Kind::Gone {
            lost: verdict.details["lost"].as_array().map_or(0, Vec::len) as u64,
            acknowledged: verdict.details["acknowledged"].as_u64().unwrap_or_default(),
        }
    } else if is_lost_write(&name) {
        Kind::Undone(name)
    } else if name == "not linearizable" {
        Kind::NoOrder
    } else {
        Kind::Anomaly(name)
    }
}

fn of_violation<'a>(run: &Run, verdict: &'a Verdict, violation: &'a Violation) -> Found<'a> {
    let kind = kind_of(verdict, violation);
    let pair = operations::Pair::of(&run.history, violation, &kind, run.plan.promised().reads);
    let node_of =
        |operation: &Option<Involved>| Some(operation.as_ref()?.node.as_ref()?.to_string());

    // Without a wrong reply, the moment of a loss is its acknowledgement, and only the whole run shows that it is one.
    let at_ns = run.moment_ns(violation);
    let is_loss = matches!(kind, Kind::Gone { .. } | Kind::Undone(_));
    let certain_ns = match &pair.wrong {
        Some(wrong) if is_loss => wrong.end_ns.max(at_ns),
        None if is_loss => None,
        _ => at_ns,
    };

    let node = if let Some(example) = run.counterexample(violation) {
        example.origin.node
    } else if let Some(breach) = run.breach(violation) {
        Some(breach.place.node.to_string())
    } else if matches!(kind, Kind::Gone { .. }) {
        node_of(&pair.missed)
    } else {
        node_of(&pair.wrong).or(node_of(&pair.missed))
    };

    // Checks add their remarks as lines of their own.
    let mut lines = violation.explanation.lines().map(shortened);
    let (explanation, notes) = if pair.says_all {
        (None, lines.by_ref().skip(1).collect())
    } else {
        (Some(shortened(&violation.explanation)), Vec::new())
    };

    let describe = |operation: &Option<Involved>, role| {
        let operation = operation.as_ref()?;
        Some(operations::describe(run, operation, role))
    };
    Found {
        verdict,
        violation: Some(violation),
        node: node.filter(|node| node != calls::HOST),
        holder: node_of(&pair.missed).filter(|_| is_loss),
        incident: Incident {
            kind,
            key: violation.key.as_deref().map(String::from),
            node: None,
            at_ns,
            certain_ns,
            wrong: describe(&pair.wrong, Role::Wrong),
            missed: describe(&pair.missed, Role::Involved),
            explanation,
            notes,
            line: None,
            blame: Blame::Unknown,
        },
    }
}

/// Lets a write that is gone at the end count as lost since the first wrong reply that has missed it.
fn date_losses(all: &mut [Found<'_>]) {
    let is_gone = |found: &Found<'_>| matches!(found.incident.kind, Kind::Gone { .. });
    let others = all
        .iter()
        .filter(|found| !is_gone(found) && found.incident.key.is_some());
    let undone = others.filter(|found| matches!(found.incident.kind, Kind::Undone(_)));
    let witnesses = Vec::from_iter(undone.map(|found| found.incident.clone()));

    for gone in all.iter_mut().filter(|found| is_gone(found)) {
        let write = gone.violation.and_then(|all| all.operations.first());
        let gone = &mut gone.incident;
        let Some(last_seen_ns) = gone.began_ns() else {
            continue;
        };
        let acknowledged_ns = write.and_then(|write| write.end_ns).unwrap_or(last_seen_ns);

        // A list can lose other elements before this one, so the witness must have missed this write or a later reply.
        let misses_it = |witness: &&Incident| {
            witness.key == gone.key
                && witness.began_ns() >= Some(acknowledged_ns)
                && witness.certain_ns >= Some(last_seen_ns)
        };
        let earlier = witnesses
            .iter()
            .filter(misses_it)
            .filter(|witness| witness.wrong.is_some());

        if let Some(first) = earlier.min_by_key(|witness| witness.certain_ns)
            && first.certain_ns < gone.certain_ns.or(Some(u64::MAX))
        {
            gone.certain_ns = first.certain_ns;
            gone.wrong.clone_from(&first.wrong);
        }
    }
}

/// Returns the crashes, or the failed start.
fn crashes<'a>(run: &Run, verdict: &'a Verdict) -> Vec<Found<'a>> {
    let crash = |kind, at_ns, node: &str| {
        let mut found = Found::new(verdict, kind, Some(node.into()));
        found.incident.at_ns = Some(at_ns);
        found.incident.certain_ns = Some(at_ns);
        found
    };

    let of_cause = |cause: Cause| {
        let kind = match cause.kind {
            cause::Kind::FailedStart => Kind::FailedStart,
            _ => Kind::Crash,
        };

        let mut found = crash(kind, cause.time_ns, &cause.node);
        if let Some(exit) = &cause.exit {
            found.incident.explanation = Some(format!("{} {exit}.", run.names().of(&cause.node)));
        }
        found.incident.line = cause.line;
        found
    };
    let mut all = Vec::from_iter(cause::of(verdict).into_iter().map(of_cause));

    // Runs of old versions have no causes.
    for observation in &run.observations {
        if let Observation::Process {
            time_ns,
            node,
            event,
            ..
        } = observation
            && event == "exited"
            && all.iter().all(|found| found.node.as_ref() != Some(node))
        {
            all.push(crash(Kind::Crash, *time_ns, node));
        }
    }
    all
}

/// Returns an incident for each node that fell silent, at its last answer. If all answer, there is one for the cluster, at
/// the end of the faults.
fn failed_recoveries<'a>(run: &Run, verdict: &'a Verdict) -> Vec<Found<'a>> {
    let causes = cause::of(verdict);
    let gave_up_ns = causes.iter().map(|cause| cause.time_ns).max();

    let failed = |at_ns, node: Option<&str>| {
        let own = causes
            .iter()
            .filter(|cause| node.is_none_or(|node| cause.node == node));

        let mut found = Found::new(verdict, Kind::NoRecovery, node.map(String::from));
        found.incident.at_ns = at_ns;
        found.incident.certain_ns = gave_up_ns.max(run.main_phase_ended_ns);
        found.incident.line = own.filter_map(|cause| cause.line.clone()).next();
        found
    };

    let silent = verdict.details["silent"].as_array().into_iter().flatten();
    let mut all: Vec<Found<'a>> = silent
        .filter_map(|node| node.as_str())
        .map(|node| failed(last_answer_ns(run, node), Some(node)))
        .collect();
    if all.is_empty() {
        all.push(failed(run.main_phase_ended_ns, None));
    }
    all
}

fn last_answer_ns(run: &Run, name: &str) -> Option<u64> {
    let until_ns = run.main_phase_ended_ns.unwrap_or(u64::MAX);

    run.observations
        .iter()
        .rev()
        .find_map(|observation| match observation {
            Observation::Status {
                time_ns,
                node,
                status: Some(_),
            } if node == name && *time_ns <= until_ns => Some(*time_ns),
            _ => None,
        })
}

fn shortened(text: &str) -> String {
    terminal::shortened(text, LONGEST).into()
}

impl<'a> Found<'a> {
    /// Returns an incident without operations and times, which the summary of its check explains.
    fn new(verdict: &'a Verdict, kind: Kind, node: Option<String>) -> Found<'a> {
        Found {
            verdict,
            violation: None,
            node,
            holder: None,
            incident: Incident {
                kind,
                key: None,
                node: None,
                at_ns: None,
                certain_ns: None,
                wrong: None,
                missed: None,
                explanation: Some(shortened(plain(&verdict.summary))),
                notes: Vec::new(),
                line: None,
                blame: Blame::Unknown,
            },
        }
    }

    /// Returns true if this is the check that found it.
    pub fn is_of(&self, verdict: &Verdict) -> bool {
        std::ptr::eq(self.verdict, verdict)
    }

    fn simplicity(&self) -> Simplicity {
        let operations = self
            .violation
            .into_iter()
            .flat_map(|violation| &violation.operations);
        let essential = operations.filter(|operation| operation.essential).count();
        let is_cycle = |name: &str| {
            let mut cycles = self.verdict.details["cycles"]
                .as_array()
                .into_iter()
                .flatten();
            cycles.any(|cycle| cycle["anomaly"] == name)
        };

        match &self.incident.kind {
            Kind::Crash | Kind::FailedStart | Kind::NoRecovery => Simplicity::Named,
            Kind::Other => Simplicity::Summarized,
            Kind::Gone { .. } => Simplicity::GoneAtTheEnd,
            _ if self.verdict.checker == catalogue::ASSERTIONS.name => Simplicity::Assertion,
            Kind::Undone(_) if essential == 0 => Simplicity::LostEntry,
            Kind::Undone(_) => Simplicity::LostWrite,
            _ if essential == 0 => Simplicity::Unseen,
            Kind::NoOrder => Simplicity::Tangle(essential),
            Kind::Anomaly(name) if is_cycle(name) => Simplicity::Tangle(essential),
            _ => Simplicity::Named,
        }
    }
}

//! The part of a run that can have caused a failure: what came before it, and for a crash or a hang what reached its node.
//!
//! An event after a failure cannot have caused that failure. So the circumstances `faults`, `clues` and `damaged_files` end at
//! the first crash, when a node fell silent or logged its fatal error, or at the first wrong reply. Only a node that
//! hangs may log its clues later. If just the final reads show a failure, they cover the whole run.
//!
//! For a crash or a hang, they have only what reached that node, unless all nodes of a cluster hang:
//!
//! | this | reached the node if |
//! |---|---|
//! | a clue, a damaged file, a power loss, a fault of a clock, a disk or another resource | it was on that node |
//! | a cut link | the node was at one of its ends |
//! | the `kill`, `term`, `pause` or `partition` of another node | one of the two led, or they belong to different services, or the other node was not back for 2 s at the failure |
//! | any other fault or action, and a step of a sequence or a scenario | always |
//!
//! Suppose that a power loss damages `index` at 1 s. A write is acknowledged at 2 s, and is gone at 3 s. An entry with
//! `files = ["index"]` does not excuse that, because the power loss cannot have discarded this write.
//!
//! One of the entry's files must have been damaged between the write and the reply that missed it. Ordeal tests that
//! for each write that a violation explains, and with a margin of 1 s for the last lost one. `damaged_since_writes`
//! lists these files where they differ from `damaged_files`. Several entries may share the writes of a run.
//!
//! Nor does a power loss explain a write that was acknowledged before any of the discarded bytes were written, if it has left
//! the older data of their file intact. Other damage, such as a torn overwrite or an undone rename, can destroy older data.
//!
//! For a lost write or a stale read, `earlier_faults` lists the faults that were over before the first such write began. They
//! stay in `faults`, because a fault can also leave damage that shows later.
//!
//! Ordeal makes old data durable before the first fault. So no entry with `files` excuses the loss of an old key that
//! nobody has changed.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use sandbox_types::disk::Lost;

use crate::failures::{CheckFailure, Class, Records, Symptom};
use records::run::cause::{Kind, LogLine};
use records::run::injection::Injection;
use records::run::logs::Log;
use records::run::observation::{self, Harm, NodeStatus, Observation};
use records::run::run_end::Clue;

/// The harness notes the time of a line at most this much later, unless the machine is overloaded.
const STAMPED_WITHIN_NS: u64 = 250_000_000;
/// A node that answers or starts is asked again within this time.
const ASKED_WITHIN_NS: u64 = 1_000_000_000;
/// The return of a node keeps the others busy for this long after its first answer.
const REJOINS_WITHIN_NS: u64 = 2_000_000_000;
/// A fault is over once the cluster has been whole again for this long.
const SETTLES_WITHIN_NS: u64 = 500_000_000;

/// Nodes and time in which the causes of a failure lie.
pub(super) struct Scope {
    /// `None` stands for all.
    nodes: Option<BTreeSet<String>>,
    /// Only the scope of a write has a beginning.
    from_ns: u64,
    until_ns: u64,
    /// A node that hangs may say why only later.
    clues_until_ns: u64,
    /// Bytes that were written to a file after this moment do not belong to the lost write.
    acknowledged_ns: u64,
}

/// How a harm has reached the nodes of a scope.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reach {
    /// It has not.
    None,
    /// It took away a node that they work with.
    ThroughCluster,
    /// It was done to one of them.
    Direct,
}

impl Scope {
    pub(super) const WHOLE_RUN: Scope = Scope::until(u64::MAX);

    /// Returns all that happened in the cluster up to a moment.
    pub(super) const fn until(until_ns: u64) -> Scope {
        Scope {
            nodes: None,
            from_ns: 0,
            until_ns,
            clues_until_ns: until_ns,
            acknowledged_ns: u64::MAX,
        }
    }

    /// Returns the time from a write to its loss.
    pub(super) fn during(time_ns: &RangeInclusive<u64>, acknowledged_ns: Option<u64>) -> Scope {
        Scope {
            acknowledged_ns: acknowledged_ns.unwrap_or(u64::MAX),
            from_ns: *time_ns.start(),
            ..Scope::until(time_ns.end().saturating_add(STAMPED_WITHIN_NS))
        }
    }

    /// Returns the time from the last calm moment before a write to the failure that has lost or missed the write.
    pub(super) fn around_write(
        written_ns: u64,
        certain_ns: Option<u64>,
        run: Records<'_>,
    ) -> Scope {
        Scope {
            from_ns: last_calm_ns(written_ns.saturating_sub(SETTLES_WITHIN_NS), run).unwrap_or(0),
            ..Scope::until(certain_ns.unwrap_or(u64::MAX))
        }
    }

    /// Returns the scope of a crash or a hang. `None` for a failure of the cluster as a whole.
    pub(super) fn of_nodes(
        symptom: &Symptom,
        failures: &[&CheckFailure],
        run: Records<'_>,
    ) -> Option<Scope> {
        let own = failures.iter().filter(|failure| !failure.follows);

        if matches!(symptom.class, Class::Crash | Class::Logged) {
            // The first crash shows what the bug needs. Later ones may only follow from it.
            let causes = own.filter_map(|crash| Some(&crash.node_failure()?.cause));
            let crashes = causes.map(|cause| (cause.time_ns, cause.node.clone()));
            let (time_ns, node) = crashes.min()?;

            return Some(Scope {
                nodes: Some([node].into()),
                ..Scope::until(time_ns)
            });
        }

        // If no node answers, the node that a check names first need not be the node with the cause.
        let silent = run.ending.map_or(0, |ending| ending.silent.len());
        if silent > 1 && silent == usize::from(run.plan.layout().total()) {
            return None;
        }

        let mut nodes = BTreeSet::new();
        let mut until_ns = 0;
        for failure in own {
            let node = failure.failed_node().filter(|_| failure.is_of_recovery())?;
            until_ns = until_ns.max(hung_ns(node, symptom.class, run)?);
            nodes.insert(node.to_owned());
        }

        (!nodes.is_empty()).then_some(Scope {
            nodes: Some(nodes),
            clues_until_ns: u64::MAX,
            ..Scope::until(until_ns)
        })
    }

    /// Returns the same time in the whole cluster.
    pub(super) fn of_all_nodes(&self) -> Scope {
        Scope::until(self.until_ns)
    }

    fn has_node(&self, node: &str) -> bool {
        self.nodes.as_ref().is_none_or(|nodes| nodes.contains(node))
    }

    /// Returns true if it includes what happened on a node at a moment.
    pub(super) fn has(&self, node: &str, time_ns: u64) -> bool {
        self.has_node(node) && self.has_time(time_ns)
    }

    pub(super) fn has_time(&self, time_ns: u64) -> bool {
        (self.from_ns..=self.until_ns).contains(&time_ns)
    }

    /// Returns true if a power loss at this time took only bytes from such files that came after the lost write.
    pub(super) fn precedes_damage(&self, files: &str, lost: &Lost, time_ns: u64) -> bool {
        let age_ns = lost.written_within_ns.get(files);
        age_ns.is_some_and(|age_ns| time_ns.saturating_sub(*age_ns) > self.acknowledged_ns)
    }

    pub(super) fn has_clue(&self, clue: &Clue) -> bool {
        let until_ns = self.clues_until_ns.saturating_add(STAMPED_WITHIN_NS);
        self.has_node(&clue.node) && clue.time_ns.is_none_or(|time_ns| time_ns <= until_ns)
    }

    /// Returns true if a fault began in time, and acted on one of the nodes or on all. Its harms may reach further.
    pub(super) fn has_fault(&self, injection: &Injection, run: Records<'_>) -> bool {
        let has_begun = injection
            .injected_ns
            .is_some_and(|[from_ns, _]| self.has_time(from_ns));
        // The steps of a sequence are meant to act together, so each one counts for all nodes.
        let is_aimed = injection.part_of.is_some()
            || injection.targets.iter().any(|target| self.has_node(target));

        // The harms of a fault say whom it has reached, such as the ends of the links that it has cut.
        let names_its_nodes = || {
            run.observations.iter().any(|observation| {
                matches!(observation, Observation::Harm { fault, node: Some(_), .. } if *fault == injection.id)
            })
        };
        let acts_on_all =
            || (!injection.is_local || injection.targets.is_empty()) && !names_its_nodes();

        has_begun && (self.nodes.is_none() || is_aimed || acts_on_all())
    }

    /// Returns how a harm to a node has reached this scope.
    pub(super) fn reach_of(
        &self,
        harm: Harm,
        node: Option<&str>,
        time_ns: u64,
        injection: &Injection,
        run: Records<'_>,
    ) -> Reach {
        // The harness records a harm after it has done it, and another node may have crashed by then.
        let began_ns = injection
            .injected_ns
            .map_or(time_ns, |[from_ns, _]| from_ns);
        if !self.has_time(began_ns.max(time_ns.saturating_sub(STAMPED_WITHIN_NS))) {
            return Reach::None;
        }

        let Some(peer) = node.filter(|node| !self.has_node(node)) else {
            return Reach::Direct;
        };

        let takes_away = matches!(
            harm,
            Harm::Kill | Harm::Term | Harm::Pause | Harm::Partition
        );
        if takes_away
            && (self.depends_on(peer, time_ns, run) || self.is_away(peer, time_ns, injection, run))
        {
            Reach::ThroughCluster
        } else {
            Reach::None
        }
    }

    /// Returns true if a peer was of another service, or if either side led. Followers hardly talk to each other.
    fn depends_on(&self, peer: &str, time_ns: u64, run: Records<'_>) -> bool {
        let layout = run.plan.layout();
        let group = |name: &str| {
            let mut all = layout.all();
            all.find_map(|(node, service)| (node.to_string() == name).then_some(&service.group))
        };
        let leads = |node: &str| {
            let before = answers(node, run).take_while(|(at_ns, _)| *at_ns <= time_ns);
            before.last().is_some_and(|(_, status)| status.role.leads())
        };

        let mut own = self.nodes.iter().flatten();
        own.any(|node| group(node) != group(peer) || leads(node)) || leads(peer)
    }

    /// Returns true if a peer had not come back from a fault, or had only just, when the failure happened.
    fn is_away(&self, peer: &str, time_ns: u64, injection: &Injection, run: Records<'_>) -> bool {
        let healed_ns = injection.healed_ns.map_or(u64::MAX, |[from_ns, _]| from_ns);
        let back = answers(peer, run).find(|(at_ns, _)| *at_ns > time_ns.max(healed_ns));

        back.is_none_or(|(back_ns, _)| self.until_ns <= back_ns + REJOINS_WITHIN_NS)
    }
}

/// Returns the answers of a node, each with its time.
pub(super) fn answers<'a>(
    name: &str,
    run: Records<'a>,
) -> impl Iterator<Item = (u64, &'a NodeStatus)> {
    observation::answers(run.observations)
        .filter_map(move |(time_ns, node, status)| (node == name).then_some((time_ns, status)))
}

/// Returns the last moment before `until_ns` at which no fault was in force, all nodes answered, and they had one leader.
///
/// The heal of a fault is not enough: a replaced leader that has come back may still accept writes, and then lose them.
fn last_calm_ns(until_ns: u64, run: Records<'_>) -> Option<u64> {
    let mut latest = BTreeMap::new();
    let mut has_leaders = false;
    let mut whole_ns = Vec::new();

    for (time_ns, node, status) in observation::probes(run.observations) {
        if time_ns <= until_ns {
            let leads = status.map(|status| status.role.leads());
            has_leaders |= leads == Some(true);
            latest.insert(node, (time_ns, leads));

            let leaders = latest.values().filter(|(_, leads)| *leads == Some(true));
            if leaders.count() == usize::from(has_leaders)
                && latest.values().all(|(_, leads)| leads.is_some())
            {
                let first_ns = latest.values().map(|(at_ns, _)| *at_ns).min()?;
                whole_ns.push([first_ns, time_ns]);
            }
        }
    }

    let is_calm = |[first_ns, last_ns]: &[u64; 2]| {
        let mut faults = run.injections.iter();
        !faults.any(|fault| fault.meets(*first_ns, *last_ns))
    };
    let [first_ns, _] = whole_ns.into_iter().rfind(is_calm)?;
    Some(first_ns)
}

/// Returns when a line was logged. `None` if the run did not record that.
pub(super) fn logged_ns(line: &LogLine, run: Records<'_>) -> Option<u64> {
    let logs = Log::all(run.directory);
    logs.iter()
        .find(|log| log.name() == line.log)?
        .time_ns(line.offset)
}

/// Returns the moment from which a node hung for certain. `None` if it neither is silent nor has logged a fatal error.
fn hung_ns(node: &str, class: Class, run: Records<'_>) -> Option<u64> {
    let ending = run.ending?;
    let is_silent = ending.silent.iter().any(|silent| silent == node);
    if !is_silent && class != Class::Stuck {
        return None;
    }

    let mut causes = ending.causes.iter();
    let cause = causes.find(|cause| cause.kind == Kind::FailedRecovery && cause.node == node);
    let logged_ns = cause
        .and_then(|cause| cause.line.as_ref())
        .and_then(|line| logged_ns(line, run));

    let hung_ns = match logged_ns {
        Some(logged_ns) if class == Class::Stuck => Some(logged_ns),
        _ if is_silent => silent_ns(node, run).max(logged_ns),
        _ => None,
    };
    Some(hung_ns.unwrap_or(u64::MAX))
}

/// Returns the moment at which a node that never answered again should have done so.
fn silent_ns(node: &str, run: Records<'_>) -> Option<u64> {
    let changes = observation::starts_and_ends(run.observations);
    let starts_ns = Vec::from_iter(
        changes
            .filter_map(|(time_ns, changed, is_up)| (is_up && changed == node).then_some(time_ns)),
    );

    // A start takes as long as the first one did.
    let (first_answer_ns, _) = answers(node, run).next()?;
    let (last_answer_ns, _) = answers(node, run).last()?;
    let start_ns = first_answer_ns.saturating_sub(starts_ns.first().copied().unwrap_or(0));
    let started_ns = starts_ns.last().map_or(0, |time_ns| time_ns + start_ns);
    let due_ns = last_answer_ns.max(started_ns) + ASKED_WITHIN_NS;

    // A fault that was active then, such as a pause, may have kept it silent up to its heal.
    let active = run.injections.iter().filter(|injection| {
        injection
            .injected_ns
            .is_some_and(|[from_ns, _]| from_ns <= due_ns)
            && (!injection.is_local || injection.targets.iter().any(|target| target == node))
    });
    let heals_ns = active.map(|injection| injection.healed_ns.map_or(u64::MAX, |[_, to_ns]| to_ns));
    heals_ns.chain([due_ns]).max()
}

#[test]
fn bytes_that_were_appended_after_an_acknowledgement_do_not_belong_to_its_write() {
    let lost = Lost {
        written_within_ns: [("log".into(), 10)].into(),
        ..Lost::default()
    };
    let precedes = |files, acknowledged_ns| {
        Scope::during(&(0..=200), acknowledged_ns).precedes_damage(files, &lost, 100)
    };

    assert!(precedes("log", Some(89)));
    assert!(!precedes("log", Some(90)));
    assert!(!precedes("log", None));
    assert!(!precedes("table", Some(89)));
}

//! Everything that went wrong in a run, the simplest explanation first, each with its time, node
//! and fault. The page and the terminal both begin with the first.
//!
//! One defect often fails several checks. The report and the terminal rank findings in this order: failed assertions,
//! lost writes, named anomalies such as stale reads, other contradictions (the smallest first), broken invariants that
//! no client saw, crashes, and a failed recovery. Within a rank, the earliest finding comes first.

use checker::{Involved, Valid, Verdict, Violation};

use crate::checks::catalogue::{self, is_users_own};
use crate::metrics::fault_windows::Window;
use crate::nemesis::faults::took_power;
use crate::report::{Run, focus, units};
use crate::store::calls;
use crate::store::cause::{self, Cause, LogLine};
use crate::store::failures::is_lost_write;
use crate::store::node_names::NodeNames;
use crate::store::observation::Observation;
use crate::store::verdict::LOST_WRITE;

/// Time that a slow database may need after a restart until it reads a damaged file, in nanoseconds.
const STARTS_WITHIN_NS: u64 = 30_000_000_000;

/// Time after a power loss in which it explains a crash better than any other fault, in nanoseconds.
const CRASHES_WITHIN_NS: u64 = 3_000_000_000;

/// Kind of an incident.
#[derive(Clone, Copy, Debug)]
pub enum What<'a> {
    /// The database broke a promise or an invariant.
    Violation(&'a Violation),
    /// A node ended by itself.
    Crash,
    /// A node, or the cluster, did not come back after the last heal.
    NoRecovery,
    /// The cluster did not start.
    FailedStart,
}

/// One thing that went wrong.
#[derive(Clone, Debug)]
pub struct Incident<'a> {
    /// Its kind.
    pub what: What<'a>,
    /// Result of the check that found it.
    pub verdict: &'a Verdict,
    /// Time at which it showed, in nanoseconds since the run began.
    pub at_ns: Option<u64>,
    /// Node on which it showed.
    pub node: Option<String>,
    /// Acknowledgement of the write, if a write was lost.
    pub acknowledged: Option<Acknowledged>,
    /// Line of a log that says why.
    pub line: Option<LogLine>,
    names: NodeNames,
}

/// Time at which a write was acknowledged, and the node that did so.
#[derive(Clone, Debug)]
pub struct Acknowledged {
    /// Nanoseconds since the run began.
    pub at_ns: u64,
    /// Name of the node.
    pub node: Option<String>,
}

/// Kinds of explanations, from the simplest on. An earlier kind often causes the later ones.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Simplicity {
    /// The user has put it into words.
    Assertion,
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
}

/// Returns all incidents of a run: those of the worst exit code first, then the simplest, then the earliest.
pub fn all(run: &Run) -> Vec<Incident<'_>> {
    let mut all = Vec::new();
    for verdict in run.verdicts.iter().filter(|v| v.valid == Valid::No) {
        all.extend((verdict.violations.iter()).map(|one| of_violation(run, verdict, one)));
        if verdict.checker == catalogue::NODES.name {
            all.extend(crashes(run, verdict));
        } else if verdict.checker == catalogue::RECOVERY.name {
            all.extend(failed_recoveries(run, verdict));
        }
    }
    all.sort_by_cached_key(|incident| {
        let check = catalogue::named(&incident.verdict.checker);
        let began_ns = incident.began_ns().unwrap_or(u64::MAX);
        let code = check.worst_verdict().rank();
        // Nodes fall silent together. The first one that logged a reason is the likely cause.
        let logged_ns = match incident.what {
            What::NoRecovery => logged_ns(run, incident).unwrap_or(u64::MAX),
            _ => 0,
        };
        (code, incident.simplicity(), logged_ns, began_ns)
    });
    all
}

/// Returns when the line of an incident was logged.
fn logged_ns(run: &Run, incident: &Incident<'_>) -> Option<u64> {
    let line = incident.line.as_ref()?;
    let log = run.logs.iter().find(|log| log.name() == line.log)?;
    Some(
        log.stamps()
            .find(|stamp| stamp.bytes > line.offset)?
            .time_ns,
    )
}

/// Returns the incident to begin with. `None` if there is none, or if a check without incidents is worse.
pub fn first<'i, 'a>(run: &Run, all: &'i [Incident<'a>]) -> Option<&'i Incident<'a>> {
    let worst = run.verdicts.iter().find(|one| one.valid == Valid::No)?;
    let is_worst = |first: &&Incident<'_>| std::ptr::eq(first.verdict, worst);
    (all.first()).filter(|first| first.violation().is_some() || is_worst(first))
}

/// Says how many acknowledged writes a verdict of the check `kept` found lost.
fn count_of_losses(kept: &Verdict) -> String {
    let lost = kept.details["lost"].as_array().map_or(0, Vec::len);
    let all = kept.details["acknowledged"].as_u64().unwrap_or_default();
    let writes = if all == 1 { "write" } else { "writes" };
    let were = if lost == 1 { "was" } else { "were" };
    format!("{lost} of {all} acknowledged {writes} {were} lost")
}

fn of_violation<'a>(run: &Run, verdict: &'a Verdict, violation: &'a Violation) -> Incident<'a> {
    let at_ns = run.moment_ns(violation);
    let name = |one: &Involved| one.node.as_ref().map(ToString::to_string);
    let node = match (focus::wrong(violation), run.breach(violation)) {
        (Some(wrong), _) => name(wrong),
        (None, Some(breach)) => Some(breach.place.node.to_string()),
        (None, None) => at_ns.and(violation.last_event()).and_then(|event| {
            let node = run.history.columns().node(event as usize);
            node.map(ToString::to_string)
        }),
    };
    let node = run
        .counterexample(violation)
        .map_or(node, |first| first.origin.node)
        .filter(|node| node != calls::HOST);
    let is_lost = is_lost_write(&violation.anomaly)
        && !is_users_own(verdict)
        && verdict.checker != catalogue::WHITE_BOX.name;
    let acknowledged = match violation.operations.is_empty() || violation.anomaly == LOST_WRITE {
        _ if !is_lost => None,
        // The moment of such a violation is the acknowledgement.
        true => at_ns.map(|at_ns| (at_ns, node.clone())),
        false => (violation.operations.iter())
            .filter(|one| one.essential && one.outcome == "ok" && !violation.is_last(one))
            .filter(|one| one.f != "read")
            .max_by_key(|one| one.complete)
            .and_then(|write| Some((write.end_ns?, name(write)))),
    };
    Incident {
        what: What::Violation(violation),
        names: run.names(),
        verdict,
        at_ns,
        node,
        acknowledged: acknowledged.map(|(at_ns, node)| Acknowledged { at_ns, node }),
        line: None,
    }
}

/// Returns the first crash of each node, or the failed start.
fn crashes<'a>(run: &Run, verdict: &'a Verdict) -> Vec<Incident<'a>> {
    let incident = |what, time_ns, node: &str, line| Incident {
        what,
        names: run.names(),
        verdict,
        at_ns: Some(time_ns),
        node: Some(node.into()),
        acknowledged: None,
        line,
    };
    let stored = cause::of(verdict).into_iter().map(|cause: Cause| {
        let what = match cause.kind {
            cause::Kind::FailedStart => What::FailedStart,
            _ => What::Crash,
        };
        incident(what, cause.time_ns, &cause.node, cause.line)
    });
    // Runs of old versions have no causes.
    let observed = run.observations.iter().filter_map(|one| match one {
        Observation::Process {
            time_ns,
            node,
            event,
            ..
        } if event == "exited" => Some(incident(What::Crash, *time_ns, node, None)),
        _ => None,
    });
    let mut firsts: Vec<Incident<'a>> = Vec::new();
    for crash in stored.chain(observed) {
        if firsts.iter().all(|first| first.node != crash.node) {
            firsts.push(crash);
        }
    }
    firsts
}

/// Returns an incident for each node that fell silent, at its last answer. If all answer, there is
/// one for the cluster, at the end of the faults.
fn failed_recoveries<'a>(run: &Run, verdict: &'a Verdict) -> Vec<Incident<'a>> {
    let causes = cause::of(verdict);
    let line = |node: &str| causes.iter().find(|one| one.node == node)?.line.clone();
    let incident = |at_ns, node: Option<String>| Incident {
        what: What::NoRecovery,
        names: run.names(),
        verdict,
        at_ns,
        line: node.as_deref().and_then(line),
        node,
        acknowledged: None,
    };
    let silent = verdict.details["silent"].as_array();
    let Some(silent) = silent.filter(|silent| !silent.is_empty()) else {
        return vec![Incident {
            line: causes.iter().find_map(|cause| cause.line.clone()),
            ..incident(run.main_phase_ended_ns, None)
        }];
    };
    let until_ns = run.main_phase_ended_ns.unwrap_or(u64::MAX);
    let last_answer = |name: &str| {
        run.observations.iter().rev().find_map(|one| match one {
            Observation::Status {
                time_ns,
                node,
                status: Some(_),
            } if node == name && *time_ns <= until_ns => Some(*time_ns),
            _ => None,
        })
    };
    (silent.iter().filter_map(|node| node.as_str()))
        .map(|node| incident(last_answer(node), Some(node.into())))
        .collect()
}

impl<'a> Incident<'a> {
    /// Returns the violation, if it is one.
    pub fn violation(&self) -> Option<&'a Violation> {
        match self.what {
            What::Violation(violation) => Some(violation),
            _ => None,
        }
    }

    /// Returns the time near which the cause lies. A lost write can show much later.
    pub fn began_ns(&self) -> Option<u64> {
        (self.acknowledged.as_ref()).map_or(self.at_ns, |write| Some(write.at_ns))
    }

    /// Returns the text of the line that says why. It is empty if there is none.
    pub fn said(&self) -> &str {
        self.line.as_ref().map_or("", |line| &line.text)
    }

    fn shown<'n>(&'n self, node: Option<&'n str>) -> Option<&'n str> {
        node.map(|node| self.names.of(node))
    }

    fn simplicity(&self) -> Simplicity {
        let Some(violation) = self.violation() else {
            return Simplicity::Named;
        };
        let cycles = self.verdict.details["cycles"].as_array();
        let mut cycles = cycles.into_iter().flatten();
        let is_tangle = violation.anomaly == "not linearizable"
            || cycles.any(|cycle| cycle["anomaly"] == violation.anomaly.as_str());
        let essential = violation.operations.iter().filter(|one| one.essential);
        match essential.count() {
            _ if self.verdict.checker == catalogue::ASSERTIONS.name => Simplicity::Assertion,
            0 if self.acknowledged.is_some() && violation.anomaly != LOST_WRITE => {
                Simplicity::LostEntry
            }
            // This one says how many writes are lost, and the others are its consequences.
            _ if violation.anomaly == LOST_WRITE => Simplicity::GoneAtTheEnd,
            0 => Simplicity::Unseen,
            _ if is_lost_write(&violation.anomaly) => Simplicity::LostWrite,
            count if is_tangle => Simplicity::Tangle(count),
            _ => Simplicity::Named,
        }
    }

    /// Returns its name in a few words: `stale read`, `n2 crashed`.
    pub fn name(&self) -> String {
        let node = self.shown(self.node.as_deref());
        match (self.what, node) {
            (What::Violation(violation), _) => violation.anomaly.clone(),
            (What::Crash, _) => format!("{} crashed", node.unwrap_or("a node")),
            (What::FailedStart, _) => format!("{} did not start", node.unwrap_or("the cluster")),
            (What::NoRecovery, Some(node)) => format!("{node} counted as up for the last time"),
            (What::NoRecovery, None) => "the last fault had ended".into(),
        }
    }

    /// Returns the fault that is most likely behind it: one that acted, if possible on its node.
    /// Otherwise the next one after a lost write or a last answer, or else the last one before.
    pub fn fault<'w>(&self, windows: &'w [Window<'w>]) -> Option<&'w Window<'w>> {
        let from_ns = self.began_ns()?;
        let acknowledged = self.acknowledged.as_ref();
        let node = acknowledged.map_or(&self.node, |write| &write.node);
        let hits = |window: &&Window<'_>| {
            (node.as_ref()).is_some_and(|node| window.injection.targets.contains(node))
        };
        let until_ns = match (self.what, acknowledged) {
            // The harness asks a node ten times a second, and a client may take a second to answer.
            (What::NoRecovery, _) => from_ns + 2_000_000_000,
            (_, Some(_)) => (self.at_ns.filter(|at_ns| *at_ns > from_ns)).unwrap_or(u64::MAX),
            _ => from_ns,
        };
        let acting = || windows.iter().filter(|one| one.meets(from_ns, until_ns));
        let before = || windows.iter().filter(|one| one.to_ns < from_ns);
        let last_on_node = || before().filter(hits).max_by_key(|window| window.to_ns);
        // Other faults often end together with a power loss, but only that one changes the files.
        let after_power_loss = || {
            let has_begun = windows
                .iter()
                .filter(hits)
                .filter(|one| one.from_ns <= from_ns);
            let mut recent =
                has_begun.filter(|one| from_ns < one.to_ns.saturating_add(CRASHES_WITHIN_NS));
            recent.rfind(|one| took_power(one.injection))
        };
        let at_once = || acting().find(|window| window.from_ns <= from_ns);
        match self.what {
            // A node usually crashes over its own files, whatever happens to the others meanwhile.
            What::Crash => after_power_loss()
                .or_else(|| acting().find(hits))
                .or_else(|| {
                    let is_recent = |last: &&Window<'_>| from_ns - last.to_ns < STARTS_WITHIN_NS;
                    last_on_node().filter(|last| at_once().is_none() || is_recent(last))
                }),
            What::Violation(_) => {
                (acting().find(hits)).filter(|hit| hit.from_ns <= from_ns || at_once().is_none())
            }
            _ => acting().find(hits),
        }
        .or_else(|| acting().next())
        .or_else(|| before().max_by_key(|window| window.to_ns))
    }

    /// Describes it in one clause: `stale read at 12.204 s on n1 while n1 was cut off from n2`.
    pub fn clause(&self, windows: &[Window<'_>]) -> String {
        let mut clause = self.name();
        let (Some(at_ns), Some(began_ns)) = (self.at_ns, self.began_ns()) else {
            return clause;
        };
        if began_ns < at_ns || self.acknowledged.is_none() {
            clause += &format!(" at {}", units::moment(at_ns));
            if let (What::Violation(_), Some(node)) = (self.what, self.shown(self.node.as_deref()))
            {
                clause += &format!(" on {node}");
            }
        }
        if let Some(write) = &self.acknowledged {
            let node = self.shown(write.node.as_deref()).unwrap_or("the database");
            let at = units::moment(write.at_ns);
            clause += &match began_ns < at_ns {
                true => format!("; {node} had acknowledged the write at {at}"),
                false => format!(": {node} acknowledged it at {at}"),
            };
        }
        self.with_fault(clause, began_ns, windows)
    }

    /// Adds the fault to a clause that ends with the time `began_ns`.
    fn with_fault(&self, clause: String, began_ns: u64, windows: &[Window<'_>]) -> String {
        let Some(fault) = self.fault(windows) else {
            return match self.what {
                What::FailedStart => clause,
                _ => clause + ", before any fault",
            };
        };
        let words = during(fault);
        if began_ns < fault.from_ns {
            let time = units::duration(fault.from_ns - began_ns);
            return format!("{clause}, {time} before {words}");
        }
        if began_ns > fault.to_ns {
            let time = units::duration(began_ns - fault.to_ns);
            return format!("{clause}, {time} after the end of a fault ({words})");
        }
        let acting = windows.iter().filter(|one| one.meets(began_ns, began_ns));
        match acting.count() as u64 - 1 {
            0 => format!("{clause} while {words}"),
            others => {
                let others = units::counted(others, "other fault");
                format!("{clause} while {words} (and {others})")
            }
        }
    }

    /// Describes it in one sentence that can stand alone.
    pub fn sentence(&self, windows: &[Window<'_>]) -> String {
        let clause = self.clause(windows);
        let violation = match self.what {
            What::Violation(violation) => violation,
            What::NoRecovery if self.node.is_none() => return self.verdict.summary.clone(),
            What::NoRecovery => return format!("the cluster did not recover: {clause}"),
            What::Crash | What::FailedStart => return clause,
        };
        let is_inside = self.verdict.checker == catalogue::WHITE_BOX.name;
        let subject = match &violation.key {
            Some(key) => format!("key {key}"),
            None if is_inside => "the nodes' evidence".into(),
            None => "the history".into(),
        };
        match self.verdict.checker.as_str() {
            _ if is_users_own(self.verdict) => clause,
            _ if violation.anomaly == LOST_WRITE => {
                let count = count_of_losses(self.verdict);
                let at_ns = self.at_ns.unwrap_or_default();
                let (at, node) = (
                    units::moment(at_ns),
                    self.shown(self.node.as_deref()).unwrap_or("a node"),
                );
                let write = format!("a write to {subject} was acknowledged at {at} by {node}");
                self.with_fault(format!("{count} — {write}"), at_ns, windows)
            }
            _ if violation.anomaly == "not linearizable" => format!("{subject} is {clause}"),
            "linearizable" => format!("{subject} is not linearizable — {clause}"),
            _ if is_inside => format!("{subject} shows that a node broke an invariant — {clause}"),
            other => format!("{subject} fails the check {other:?} — {clause}"),
        }
    }
}

/// Returns the description of a fault, or its kind and variant if it has no description.
pub fn during(window: &Window<'_>) -> String {
    let fault = window.injection;
    if fault.description.is_empty() {
        format!("{} ({}) acted", fault.fault, fault.shape)
    } else {
        fault.description.clone()
    }
}

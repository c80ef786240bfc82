//! Names a read of an old value of a register: a stale read, or a lost write. Either is a violation.
//!
//! A stale read comes from a copy that is behind: the database still has the write. A lost write
//! was rolled back, and a later write soon hides that from the final reads. The two look the same
//! to the reader, but their causes lie in different code. So a write is called lost only if
//! nobody sees it again, and the run has a [`Sign`] that no copy had it.
//!
//! There are four such cases:
//!
//! - The final reads still find the old value.
//! - No node returns the new value again, and a later compare-and-set succeeds on the old value.
//! - No node returns the new value again, and every node returns the old value. Before that, a client had read the new
//!   value, or the acknowledging node had gone down.
//! - A new leader acknowledges writes but returns the old value, and at most the acknowledging node returns the new
//!   value again. If the database reports no leaders, a fault must have hit the acknowledging node and spared the node
//!   with the old value.

use std::collections::{BTreeSet, HashMap};

use checker::{AnomalyKind, History, Operation, Outcome, Verdict, Violation};
use serde_json::Value;
use workloads::ledger::Audit;

use crate::checks::Input;
use crate::metrics::fault_windows::Window;
use crate::metrics::leaders::{Leaders, Role};
use records::run::injection::Injection;
use records::run::observation::Observation;

const STALE: AnomalyKind = AnomalyKind::StaleRead;
const LOST: AnomalyKind = AnomalyKind::LostWrite;

/// Records of a run that show failovers.
struct Records<'a> {
    history: &'a History,
    nodes: u16,
    injections: &'a [Injection],
    observations: &'a [Observation],
    audit: &'a Audit,
}

/// Evidence that the database as a whole went back to the old value.
enum Sign<'a> {
    /// A final read found it.
    Final,
    /// A compare-and-set replaced it.
    BuiltUpon,
    /// All nodes answered with it, after the write had been visible or a node had ended.
    Everywhere,
    /// This node answered with it after it had taken over and acknowledged writes.
    Successor(&'a str),
}

/// Operation on a register, with the value that it found and the one that it wrote.
struct Step<'a> {
    invoke: usize,
    /// `usize::MAX` if the operation may still take effect.
    complete: usize,
    node: &'a str,
    found: Option<Value>,
    wrote: Option<Value>,
}

pub(in crate::checks) fn name_old_values(verdicts: &mut [Verdict], input: &Input<'_>) {
    let records = Records {
        history: &input.run.history,
        nodes: input.run.plan.layout().serving(),
        injections: &input.run.injections,
        observations: &input.run.observations,
        audit: input.audit(),
    };
    name(verdicts, &records);
}

/// Gives each read of an overwritten value in `verdicts` its name. Takes one pass over the history,
/// and for each violation a few over the operations on its key.
fn name(verdicts: &mut [Verdict], records: &Records<'_>) {
    let is_old = |violation: &Violation| matches!(violation.kind(), Some(STALE | LOST));
    let judged = verdicts.iter_mut().find(|v| v.checker == "linearizable");
    let Some(verdict) = judged.filter(|verdict| verdict.violations.iter().any(is_old)) else {
        return;
    };
    let history = records.history;
    let keys = verdict.violations.iter().filter(|one| is_old(one));
    let mut steps: HashMap<_, Vec<Step<'_>>> = keys.map(|v| (v.key.clone(), Vec::new())).collect();
    for operation in history.operations() {
        if let Some(steps) = steps.get_mut(&history.key(operation).cloned()) {
            steps.push(step(history, operation));
        }
    }
    let failovers = Failovers {
        records,
        leaders: Leaders::seen(records.observations, u64::MAX),
        windows: Window::all(records.injections, u64::MAX),
    };
    for (at, violation) in verdict.violations.iter_mut().enumerate() {
        let steps = steps.get(&violation.key).filter(|_| is_old(violation));
        let Some(case) = steps.and_then(|steps| Case::new(violation, steps)) else {
            continue;
        };
        let sign = case.sign(&failovers);
        let kind = if sign.is_some() { LOST } else { STALE };
        if at == 0 {
            let [old, new] =
                [violation.anomaly.as_str(), kind.name()].map(|name| format!(": {name}."));
            verdict.summary = verdict.summary.replacen(&old, &new, 1);
        }
        violation.anomaly = kind.into();
        if let Some(sign) = sign {
            violation.explanation += &case.words(&sign, &failovers);
        }
    }
}

fn step<'a>(history: &'a History, operation: &Operation) -> Step<'a> {
    let columns = history.columns();
    let ended = (operation.complete()).filter(|_| operation.outcome != Outcome::Info);
    let is_ok = operation.outcome == Outcome::Ok;
    let argument = history.argument(operation);
    let (found, wrote) = match (history.verb(operation).as_str(), argument.pair()) {
        ("read", _) => (history.answer(operation).filter(|_| is_ok), None),
        ("write", _) => (None, Some(argument)),
        ("cas", Some([old, new])) if is_ok => (Some(old), Some(new)),
        ("cas", Some([_, new])) => (ended.and_then(|end| columns.current(end)), Some(new)),
        _ => (None, None),
    };
    let wrote = wrote.filter(|_| operation.outcome != Outcome::Fail);
    Step {
        invoke: operation.invoke(),
        complete: ended.unwrap_or(usize::MAX),
        node: node(history, operation),
        found: found.map(|value| value.to_value()),
        wrote: wrote.map(|value| value.to_value()),
    }
}

/// Returns the node that answered an operation.
fn node<'a>(history: &'a History, operation: &Operation) -> &'a str {
    let columns = history.columns();
    let node = columns.node(columns.node_event(operation));
    node.map_or("", |node| node.as_str())
}

/// A read of an old value, and the acknowledged write that it missed.
struct Case<'a> {
    steps: &'a [Step<'a>],
    read: &'a Step<'a>,
    write: &'a Step<'a>,
}

impl<'a> Case<'a> {
    /// Returns `None` if the violation is not about a read of a register.
    fn new(violation: &Violation, steps: &'a [Step<'a>]) -> Option<Case<'a>> {
        let step = |invoke: u64| steps.iter().find(|step| step.invoke as u64 == invoke);
        let last = (violation.operations.iter()).find(|one| violation.is_last(one))?;
        let read = step(last.invoke).filter(|read| read.found.is_some() && last.f == "read")?;
        let essential = violation.operations.iter().filter(|one| one.essential);
        let earlier = essential.filter_map(|one| step(one.invoke));
        let earlier = earlier.filter(|step| step.complete < read.invoke);
        let shown = earlier.filter_map(|step| step.wrote.as_ref().or(step.found.as_ref()));
        let newer = shown.rev().find(|new| read.found.as_ref() != Some(new))?;
        let write = (steps.iter()).find(|step| step.wrote.as_ref() == Some(newer))?;
        Some(Case { steps, read, write })
    }

    /// Returns the steps that began after the write and ended before the read.
    fn between(&self) -> impl Iterator<Item = &'a Step<'a>> {
        self.steps
            .iter()
            .filter(|step| step.invoke > self.write.complete && step.complete < self.read.invoke)
    }

    fn sign(&self, failovers: &Failovers<'_>) -> Option<Sign<'a>> {
        let Case { steps, read, write } = *self;
        let old = &read.found;
        let writers = |value: &Option<Value>| steps.iter().filter(|s| s.wrote == *value).count();
        // A value that was written twice proves nothing about one of its writes.
        if write.complete > read.invoke || writers(old) > 1 || writers(&write.wrote) > 1 {
            return None;
        }
        // Writes between this one and the read were rolled back with it, or else none was.
        let missed = self.between().chain([write]);
        let mut missed: BTreeSet<String> =
            (missed.filter_map(|step| Some(step.wrote.as_ref()?.to_string()))).collect();
        // They live on in each compare-and-set that has built on them.
        for step in steps {
            if let (Some(found), Some(wrote)) = (&step.found, &step.wrote)
                && missed.contains(&found.to_string())
            {
                missed.insert(wrote.to_string());
            }
        }
        let shows_new = |step: &&Step<'_>| {
            (step.found.as_ref()).is_some_and(|found| missed.contains(&found.to_string()))
        };
        let shows_old = |step: &&Step<'_>| step.invoke > write.complete && step.found == *old;
        let since: Vec<&Step<'_>> = steps.iter().filter(shows_old).collect();
        let seen: Vec<&Step<'_>> = steps.iter().filter(shows_new).collect();
        let seen_again = || seen.iter().filter(|step| step.complete > read.invoke);
        let is_final = |step: &&Step<'_>| failovers.records.history.columns().is_final(step.invoke);
        if seen_again().any(is_final) {
            return None;
        }
        let mut lost = failovers.records.audit.lost.iter();
        if since.iter().any(is_final) && lost.any(|lost| lost.invoked == write.invoke) {
            return Some(Sign::Final);
        }
        // The node that acknowledged the write may show it until it hears of its successor.
        if seen_again().any(|step| step.node != write.node) {
            return None;
        }
        let is_gone = seen_again().next().is_none();
        if is_gone && since.iter().any(|step| step.wrote.is_some()) {
            return Some(Sign::BuiltUpon);
        }
        // A copy that is merely behind goes on with the old value after the next write.
        let next = |s: &&Step<'_>| s.wrote.is_some() && s.invoke > read.invoke;
        let next = steps.iter().filter(next);
        let next = next.filter(|step| is_gone || step.node != write.node);
        let overwritten = next.map(|step| step.complete).min().unwrap_or(usize::MAX);
        if since.iter().any(|step| step.invoke > overwritten) {
            return None;
        }
        let nodes: BTreeSet<&str> = since.iter().map(|step| step.node).collect();
        let is_everywhere = is_gone && nodes.len() >= usize::from(failovers.records.nodes);
        if is_everywhere && (!seen.is_empty() || failovers.ended_between(write, read)) {
            return Some(Sign::Everywhere);
        }
        let is_local = seen.iter().all(|step| step.node == write.node);
        let mut successors = since.iter().rev().take(1).chain(since.first());
        let successor = successors.find(|step| failovers.took_over(write, step, is_local));
        successor.map(|step| Sign::Successor(step.node))
    }

    /// Returns a line for the end of the explanation.
    fn words(&self, sign: &Sign<'_>, failovers: &Failovers<'_>) -> String {
        let why = match sign {
            Sign::Final => "the final reads still found the old value".into(),
            Sign::BuiltUpon => "a later compare-and-set replaced the old value".into(),
            Sign::Everywhere => "every node answered with the old value".into(),
            Sign::Successor(node) => {
                format!("{node} became leader, acknowledged writes, and still had the old value")
            }
        };
        let value = self.write.wrote.as_ref().unwrap_or(&Value::Null);
        let line = format!("\nThe acknowledged write of {value} was rolled back: {why}.");

        // An account names only the last write before the read, so an earlier one needs its time.
        if self.between().all(|step| step.wrote.is_none()) {
            return line;
        }
        let written_s = failovers.time_ns(self.write.complete) as f64 / 1e9;
        format!(
            "{line} That write was at {written_s:.3} s, and the later writes were lost with it."
        )
    }
}

/// Leaders, faults and ends of processes over time.
struct Failovers<'a> {
    records: &'a Records<'a>,
    leaders: Leaders,
    windows: Vec<Window<'a>>,
}

impl Failovers<'_> {
    fn time_ns(&self, event: usize) -> u64 {
        self.records.history.columns().time_ns(event)
    }

    /// Returns true if the node that acknowledged `write` was down before `read`.
    fn ended_between(&self, write: &Step<'_>, read: &Step<'_>) -> bool {
        let between = self.time_ns(write.invoke)..self.time_ns(read.complete);
        (self.leaders.reigns.iter()).any(|reign| {
            reign.role == Role::Down && reign.node == write.node && between.contains(&reign.from_ns)
        })
    }

    /// Returns true if the node of `read` replaced the one that acknowledged `write`, and had
    /// acknowledged a write itself before `read`. A new leader has then applied all that it has.
    /// `is_local` is true if no other node ever showed the write.
    fn took_over(&self, write: &Step<'_>, read: &Step<'_>, is_local: bool) -> bool {
        let (written_ns, read_ns) = (self.time_ns(write.complete), self.time_ns(read.invoke));
        let reigns = self.leaders.reigns.iter();
        let mut led = reigns.filter(|reign| reign.role == Role::Leader).peekable();
        let from_ns = match led.peek() {
            Some(_) => {
                let then: Vec<_> = (led.clone())
                    .filter(|reign| (reign.from_ns..=reign.to_ns).contains(&written_ns))
                    .collect();
                // A deposed leader that still answers is the usual source of stale reads.
                let is_deposed = |from_ns| {
                    led.clone()
                        .any(|r| (from_ns + 1..=read_ns).contains(&r.from_ns))
                };
                let reign = led.clone().find(|reign| {
                    reign.node == read.node
                        && (reign.from_ns..=reign.to_ns).contains(&read_ns)
                        && !is_deposed(reign.from_ns)
                        && (reign.from_ns > written_ns
                            || then
                                .iter()
                                .any(|r| r.node == write.node && r.from_ns < reign.from_ns))
                });
                reign.map(|reign| reign.from_ns.max(written_ns))
            }
            // Without known leaders, a fault must have hit the writer's node and spared the reader's.
            None => (self.windows.iter())
                .filter(|window| is_local && window.meets(written_ns, read_ns))
                .find(|window| {
                    let hit = |node: &str| window.injection.targets.iter().any(|hit| hit == node);
                    hit(write.node) && !hit(read.node)
                })
                .map(|window| window.from_ns.max(written_ns)),
        };
        let Some(from_ns) = from_ns else { return false };
        let history = self.records.history;
        let operations = history.operations();
        let before = operations.partition_point(|one| one.invoke() < read.invoke);
        (operations[..before].iter().rev())
            .take_while(|one| self.time_ns(one.invoke()) > from_ns)
            .filter(|one| one.outcome == Outcome::Ok)
            .filter(|one| !["read", "scan"].contains(&history.verb(one).as_str()))
            .any(|one| one.complete() < Some(read.invoke) && node(history, one) == read.node)
    }
}

#[cfg(test)]
mod tests;

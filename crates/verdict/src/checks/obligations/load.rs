//! Answers whether the load met the faults: servers were up and work was done, between the faults or after them.
//!
//! A client's successful operation shows both. Drivers tolerate outages, so their calls count only while servers were up.
//!
//! Reads and writes must succeed after the first fault. In a run with three or more separate faults, they must also
//! succeed before the last heal. Either rule needs three attempts of each kind. A kind that succeeds only after the
//! load has ended is listed as not tested, and leaves the obligation unmet if it had stopped working before the fault.

use std::collections::BTreeSet;
use std::ops::Range;

use checker::{Operation, Outcome};

use super::{commands, kinds};
use crate::checks::Input;
use console::counts::counted;
use records::faults;
use records::result::obligations::{Obligation, Shortfall, Subject};
use records::run::calls::Prefix;
use records::run::injection::{Injection, last_heal_ns};
use records::run::load::StoredRun;
use records::run::observation::{Observation, answers, time_ns};
use stdx::clock::nanos;

/// Time after the last heal that still belongs to the load.
const AFTER_HEAL_NS: u64 = 1_000_000_000;

pub(super) fn met_faults(input: &Input<'_>) -> Option<Obligation> {
    let run = input.run;
    if run.plan.stimulus.nemesis.is_empty() {
        return None;
    }
    let unmet = |reason| Some(Subject::LoadMetFaults.unmet(Shortfall::Chance, reason));
    let Some(since_ns) = first_effect_ns(run) else {
        return unmet("no fault acted during the load");
    };

    if run.plan.has_clients() {
        let has_recovered = run
            .ending
            .as_ref()
            .is_some_and(|ending| ending.wrote_again == Some(true));
        return Some(kinds::met_faults(
            &run.history,
            &run.injections,
            since_ns,
            has_recovered,
        ));
    }

    let columns = input.with_calls.columns();
    let after_fault = |call: &Operation| {
        let span = columns.time_ns(call.invoke()).max(since_ns)..columns.time_ns(call.complete()?);
        (!span.is_empty()).then_some(span)
    };
    let mut calls = Vec::from_iter(commands::finished_load(input).filter_map(after_fault));
    calls.extend(
        entry_point_ran_until_ns(run)
            .filter(|end| *end > since_ns)
            .map(|end| since_ns..end),
    );
    if calls.is_empty() {
        let has_failed = |call: &Operation| {
            call.outcome == Outcome::Fail
                && Prefix::of(columns.verb(call.invoke())).is_some_and(Prefix::drives)
                && after_fault(call).is_some()
        };
        if input.with_calls.operations().iter().any(has_failed) {
            return unmet("each driver that finished after the first fault has failed");
        }
        return unmet(
            "no driver finished after the first fault: let the load last longer, or the faults begin earlier",
        );
    }

    let uptime = uptime(run);
    let met_servers = |call: &&Range<u64>| {
        let next = uptime.partition_point(|up| up.end <= call.start);
        uptime.get(next).is_some_and(|up| up.start < call.end)
    };
    match calls.iter().filter(met_servers).count() {
        0 => unmet(
            "after the first fault, drivers ran only while the servers were down: give a longer --interval",
        ),
        count => Some(Subject::LoadMetFaults.met(format!(
            "{} met running servers after the first fault",
            counted(count, "call")
        ))),
    }
}

/// Answers for a load that has neither operations nor calls. Only assertions, its own or the servers', show its work.
pub(super) fn of_entry_point(input: &Input<'_>) -> Option<Obligation> {
    if !is_in_entry_point(input.run) {
        return None;
    }

    let assertions = input.assertions.assertions.iter();
    Some(match assertions.filter(|assertion| assertion.held + assertion.missed > 0).count() {
        0 => Subject::EntryPoint.unmet(Shortfall::Missing, "no assertion was reached, so nothing shows that the load did anything: let it assert what it has checked"),
        reached => Subject::EntryPoint.met(format!("it reached {}", counted(reached, "assertion"))),
    })
}

fn is_in_entry_point(run: &StoredRun) -> bool {
    !run.plan.has_clients() && run.plan.stimulus.commands.is_none()
}

/// Returns when such a load was last seen running. It counts as one long call.
fn entry_point_ran_until_ns(run: &StoredRun) -> Option<u64> {
    if !is_in_entry_point(run) {
        return None;
    }

    let hosts = run.plan.layout().nodes_where(|service| service.is_load);
    let hosts = Vec::from_iter(hosts.iter().map(ToString::to_string));
    let (last_ns, ..) = answers(&run.observations).rfind(|(_, node, _)| hosts.contains(node))?;
    Some(last_ns)
}

/// Returns true if some call or operation got its result after the last heal, or if there was no fault.
pub(super) fn follows_last_heal(input: &Input<'_>) -> bool {
    let Some(healed_ns) = last_heal_ns(&input.run.injections) else {
        return true;
    };

    if entry_point_ran_until_ns(input.run) > Some(healed_ns) {
        return true;
    }

    let history = input.with_calls;
    let ended = history
        .operations()
        .iter()
        .rev()
        .filter(|call| call.outcome != Outcome::Info);
    ended
        .filter_map(Operation::complete)
        .any(|end| history.columns().time_ns(end) > healed_ns)
}

/// Returns the end of the load's planned time, or a moment after a later heal. Clients then only wait for the recovery.
pub(super) fn end_ns(run: &StoredRun) -> Option<u64> {
    let first = run.history.operations().first()?;
    let planned_ns = run.history.columns().time_ns(first.invoke()) + nanos(run.plan.stimulus.time);

    let healed_ns = last_heal_ns(&run.injections);
    let end_ns = planned_ns.max(healed_ns.map_or(0, |end| end + AFTER_HEAL_NS));
    Some(end_ns.min(run.ending.as_ref()?.main_phase_ended_ns))
}

/// Returns the time from which a fault has acted.
pub(super) fn first_effect_ns(run: &StoredRun) -> Option<u64> {
    let acted = run.injections.iter().filter(|fault| fault.effect.is_some());
    let began_ns = |fault: &Injection| {
        fault
            .injected_ns
            .map_or(fault.planned_ns[0], |[_, end]| end)
    };
    let first = acted.min_by_key(|fault| began_ns(fault))?;

    // A kill may wait for its moment, and the servers work undisturbed until then.
    let lasted = began_ns(first)..=first.healed_ns.map_or(u64::MAX, |[_, end]| end);
    let processes = run
        .observations
        .iter()
        .filter(|seen| matches!(seen, Observation::Process { .. }));
    let ended_ns = processes.map(time_ns).find(|time| lasted.contains(time));
    Some(
        ended_ns
            .filter(|_| faults::of(&first.fault).ends_nodes)
            .unwrap_or(*lasted.start()),
    )
}

/// Returns the periods in which a majority of each group passed its probes, in order.
fn uptime(run: &StoredRun) -> Vec<Range<u64>> {
    // A node that is not there at the end has done its job, or fails the recovery anyway.
    let ended_ns = run.ending.as_ref().map_or(0, |end| end.main_phase_ended_ns);
    let last_answers = answers(&run.observations).filter(|(at_ns, ..)| *at_ns >= ended_ns);
    let servers = BTreeSet::from_iter(last_answers.map(|(_, node, _)| node));
    let mut groups: Vec<BTreeSet<&String>> = Vec::new();
    for group in run.plan.layout().groups() {
        let nodes = group
            .nodes
            .iter()
            .filter_map(|node| servers.get(&node.to_string()).copied());
        groups.push(nodes.collect());
    }
    groups.retain(|group| !group.is_empty());

    let mut up = BTreeSet::new();
    let mut since_ns = None;
    let mut periods = Vec::new();
    for seen in &run.observations {
        match seen {
            Observation::Status {
                node,
                status: Some(_),
                ..
            } => up.insert(node),
            Observation::Status { node, .. } | Observation::Process { node, .. } => up.remove(node),
            _ => continue,
        };

        let has_majority =
            |group: &BTreeSet<&String>| 2 * group.intersection(&up).count() > group.len();
        if !up.is_empty() && groups.iter().all(has_majority) {
            since_ns.get_or_insert(time_ns(seen));
        } else if let Some(start) = since_ns.take() {
            periods.push(start..time_ns(seen));
        }
    }

    periods.extend(since_ns.map(|start| start..u64::MAX));
    periods
}

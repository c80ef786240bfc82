//! Joins the past of a copy and its own records into one run, and gives that run the ordinary checks.

use std::cell::OnceCell;
use std::collections::{BTreeMap, HashSet};

use checker::{Event, History, Kind};
use workloads::allowances::{Excuses, When};

use super::FirstRun;
use super::past::{Past, final_reads};
use crate::checks::catalogue::Check;
use crate::checks::gaps::Gaps;
use crate::checks::losses::Losses;
use crate::checks::machine::Trouble;
use crate::checks::{Input, Output, USUAL_BUDGET, calls, promises};
use crate::failures::{Records, fault_of};
use records::run::assertions::{Assertion, Assertions};
use records::run::crash_states::{Crash, CrashState};
use records::run::injection::Injection;
use records::run::load::StoredRun;
use records::run::observation::{self, Observation};
use records::run::old_data::{OldData, OldKey};
use records::run::run_end::RunEnd;

impl FirstRun<'_> {
    /// Returns the run in which the crash of `state` comes after `past`, and then the `events` and the `ending` of a copy.
    pub(super) fn continued(
        &self,
        mut past: Past,
        state: Option<&CrashState>,
        events: &[Event],
        ending: &RunEnd,
    ) -> Result<StoredRun, String> {
        let mut ending = ending.clone();
        ending.reads_every_key = true;
        ending.main_phase_ended_ns = past.time_ns;
        ending.old_data = self.old_data().map(|(at_ns, _)| OldData::Loaded {
            at_ns,
            sample: with_answers(&past.old_keys, events),
            reads: Box::default(),
        });

        // No history has the operations on old keys.
        let old: HashSet<&str> = past.old_keys.iter().map(|old| old.key.as_str()).collect();
        let mut events = events.to_vec();
        events.retain(|event| event.key.as_deref().is_none_or(|key| !old.contains(key)));
        // Final reads are those after the last write.
        let last_write = events.iter().rposition(is_load).unwrap_or(0);
        for event in &mut events[..last_write] {
            event.is_final = false;
        }
        past.append(&events);

        let mut injections = self.run.injections.clone();
        injections.retain(|fault| fault.injected_ns.unwrap_or(fault.planned_ns)[0] <= past.time_ns);
        let needs_statuses = self.run.plan.promised().allow_anomalies_at_times();
        let observations = self.run.observations.iter().filter(|observation| {
            observation::time_ns(observation) <= past.time_ns
                && (needs_statuses || !matches!(observation, Observation::Status { .. }))
        });

        let mut run = StoredRun {
            plan: self.run.plan.clone(),
            history: History::new(past.events).map_err(|error| error.to_string())?,
            torn: false,
            injections,
            observations: observations.cloned().collect(),
            ending: Some(ending),
            messages: Default::default(),
        };
        for crash in state.iter().flat_map(|state| state.crashes()) {
            add_crash(&mut run, crash);
        }
        Ok(run)
    }

    /// Runs some rows of the catalogue. From `since_ns` on, the leader may have changed.
    pub(super) fn check(
        &self,
        run: &StoredRun,
        broken: &[Assertion],
        rows: &[Check],
        since_ns: u64,
    ) -> Result<Vec<Output>, String> {
        let plan = &run.plan;
        let stored = run;
        let with_calls = &run.history;
        let of_clients = calls::hidden(run).map_err(|error| error.message)?;
        let run = of_clients.as_ref().unwrap_or(run);

        let mut allowances = promises::allowances(run);
        if plan.promised().allow_anomalies_at_times() && plan.stimulus.nodes > 1 {
            let earlier = allowances.failovers.pop_if(|last| last.end >= since_ns);
            let start = earlier.map_or(since_ns, |last| last.start.min(since_ns));
            allowances.failovers.push(start..u64::MAX);
        }
        // The past has only the writes that the copy must have.
        allowances.lost_writes = When::Never;
        let excuses =
            (plan.promised().allow_anomalies()).then(|| Excuses::new(&run.history, &allowances));

        let mut input = Input {
            run,
            stored,
            records: Records::of(self.directory, run),
            with_calls,
            assertions: Assertions {
                assertions: broken.into(),
                ..Assertions::default()
            },
            workload: workloads::find(&plan.stimulus.workload),
            gaps: &Gaps::default(),
            gap: None,
            budget: USUAL_BUDGET,
            allowances: &allowances,
            excuses: excuses.as_ref(),
            losses: Losses::of(plan.promise(), &[]),
            slo: None,
            inside: &|| None,
            final_state: OnceCell::new(),
            outputs: Vec::new(),
        };
        let machine = Trouble::of(run);
        input.run_rows(rows, |failure| machine.excuse(failure));
        Ok(input.outputs)
    }
}

/// Returns true for an event of the writes that a copy gets after its first reads.
pub(super) fn is_load(event: &Event) -> bool {
    !event.is_final && !records::run::calls::is_call(&event.f)
}

/// Returns the old keys that a copy has read, each with the last answer of each node.
fn with_answers(old_keys: &[OldKey], events: &[Event]) -> Vec<OldKey> {
    let mut answers: BTreeMap<&str, BTreeMap<String, Option<i64>>> = BTreeMap::new();
    for (event, key, found) in final_reads(events) {
        let node = event.node.as_deref().unwrap_or("n1");
        answers
            .entry(key)
            .or_default()
            .insert(node.into(), found.as_i64());
    }

    let answered = |old: &OldKey| {
        let mut old = old.clone();
        for (node, value) in answers.get(old.key.as_str())? {
            old.note(node.clone(), *value);
        }
        Some(old)
    };
    old_keys.iter().filter_map(answered).collect()
}

/// Adds the records that a real crash of all nodes leaves.
fn add_crash(run: &mut StoredRun, state: &CrashState) {
    let time_ns = state.at_ns;
    let ids = run.injections.iter().map(|injection| injection.id + 1);
    let fault = ids.max().unwrap_or(0);
    let nodes = Vec::from_iter(run.plan.layout().all().map(|(node, _)| node.to_string()));

    for event in ["killed", "started"] {
        let events = nodes.iter().map(|node| Observation::Process {
            time_ns,
            node: node.clone(),
            event: event.into(),
            detail: None,
        });
        run.observations.extend(events);
    }
    for node in nodes.iter().filter(|_| state.crash == Crash::PowerLoss) {
        run.observations.push(Observation::PowerLoss {
            time_ns,
            node: node.clone(),
            fault,
            lost: state.lost.get(node).cloned().unwrap_or_default(),
        });
    }

    run.injections.push(Injection {
        id: fault,
        fault: fault_of(state).to_string(),
        targets: nodes,
        planned_ns: [time_ns; 2],
        injected_ns: Some([time_ns; 2]),
        healed_ns: Some([time_ns; 2]),
        effect: Some(state.to_string()),
        ..Injection::default()
    });
}

/// Returns true if a transaction of the past has written to several keys.
pub(super) fn has_transactions(past: &Past) -> bool {
    let mut invocations = past
        .events
        .iter()
        .filter(|event| event.kind == Kind::Invoke);
    invocations.any(|invocation| {
        let writes = workloads::ledger::writes(invocation, invocation);
        invocation.f == "transfer" || writes.iter().any(|(key, _)| *key != writes[0].0)
    })
}

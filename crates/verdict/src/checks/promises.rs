//! Applies the promises of a database to a run, and counts what they have allowed.
//!
//! In `verdict.json`, the check `promises` counts the allowed anomalies in `details.allowed`, and lists the failovers
//! in `details.failovers_ns`. The workload's check keeps its strict result in `details.strict`.

use workloads::allowances::{Allowances, Allowed, When};

use crate::checks::{Input, Output, StoredRun, failovers};
use records::plan::promises::{Promises, Reads};
use records::result::not_tested::NotTested;
use stdx::clock::nanos;

/// Returns the anomalies that this run may have.
pub(super) fn allowances(run: &StoredRun) -> Allowances {
    let promises = run.plan.promised();
    // No lock with a time limit can stop a holder that is paused.
    let expired_holders = !run.plan.contract.strict;
    if !promises.allow_anomalies_at_times() {
        return Allowances {
            expired_holders,
            ..promises.allowances()
        };
    }
    let (began_ns, margin_ns) = (clients_ns(run)[0], nanos(promises.margin()));
    Allowances {
        expired_holders,
        failovers: failovers::of_run(run, began_ns, margin_ns),
        ..promises.allowances()
    }
}

/// Lists the checks that a promise turns off for the whole run.
pub(super) fn not_tested(run: &StoredRun) -> Vec<NotTested> {
    let promises = run.plan.promised();
    let all = [
        (promises.stale_reads, "stale reads"),
        (promises.spurious_mismatches, "refusals of true conditions"),
        (promises.duplicates, "repeated deliveries"),
        (promises.double_acks, "double acknowledgements"),
        (promises.reordering, "reordered messages"),
    ];

    all.into_iter()
        .filter(|(when, _)| *when == When::Always && run.plan.has_clients())
        .map(|(_, what)| NotTested::Unpromised {
            what: what.into(),
            reason: "[promises] allows them at any time".into(),
        })
        .collect()
}

/// Returns the times at which the first and the last operation began.
fn clients_ns(run: &StoredRun) -> [u64; 2] {
    let (all, columns) = (run.history.operations(), run.history.columns());
    [all.first(), all.last()].map(|one| one.map_or(0, |one| columns.time_ns(one.invoke())))
}

/// Names the line of the system file that has allowed stale reads, if a promise about sessions only implies them.
fn name_sessions(allowed: &mut [Allowed], stated: &Promises) {
    let line = match stated.reads {
        _ if stated.stale_reads != When::Never => return,
        Reads::Sequential => "reads = \"sequential\"",
        _ if stated.sessions.is_empty() => return,
        _ => "sessions",
    };

    for entry in allowed
        .iter_mut()
        .filter(|entry| entry.promise.starts_with("stale_reads"))
    {
        entry.promise = line.into();
    }
}

/// Counts what the promises have allowed. The checks before it report what goes beyond them.
pub(super) fn count(input: &Input<'_>) -> Option<Output> {
    let (run, allowances, excuses) = (input.run, input.allowances, input.excuses?);
    if let Some(gap) = &input.gap {
        let summary = format!("the anomalies that the promises allow could not be counted: {gap}");
        return Some(Output::undecided(summary));
    }
    let lost = input.outputs.iter().flat_map(Output::lost_writes);
    let known_losses = lost.filter(|lost| lost.beyond.is_none()).count();
    let mut allowed: Vec<Allowed> = excuses.count(known_losses);
    for output in &input.outputs {
        allowed.extend(output.allowed.iter().cloned());
    }
    if run.plan.promised().conflicts.are_allowed() {
        allowed.push(Allowed {
            what: "writes that lost a conflict".into(),
            count: input.final_state().lost_conflicts,
            promise: "conflicts = \"any-winner\"".into(),
        });
    }
    // A model that the command line names judges the reads of transactions without any exception.
    let is_transactional = input
        .workload
        .is_some_and(|workload| workload.verbs().starts_with(&["txn"]));
    if is_transactional && run.plan.contract.consistency_model.is_some() {
        allowed.retain(|one| !one.promise.starts_with("stale_reads"));
    }
    allowed.retain(|one| one.count > 0);
    name_sessions(&mut allowed, &run.plan.contract.promises);
    let clauses = allowed.chunk_by(|a, b| a.promise == b.promise).map(|same| {
        let counts: Vec<String> = (same.iter())
            .map(|one| format!("{} ({})", one.what, one.count))
            .collect();
        format!("{} allowed {}", same[0].promise, counts.join(" and "))
    });
    let mut clauses: Vec<String> = clauses.collect();
    let spurious = run.plan.promised().spurious_mismatches;
    if spurious != When::Never {
        clauses.push(format!(
            "spurious_mismatches = \"{spurious}\" lets the database refuse a true condition"
        ));
    }
    if clauses.is_empty() {
        clauses.push("no anomaly needed an exception from [promises]".into());
    }
    let [first_ns, last_ns] = clients_ns(run);

    // Without such a promise, a failover excuses nothing worth a mention, and the database may not even have a leader.
    let mentions_failovers = run.plan.promised().depend_on_failovers();
    let failovers: Vec<[u64; 2]> = (allowances.failovers.iter())
        .filter(|_| mentions_failovers)
        .map(|one| [one.start, one.end].map(|ns| ns.clamp(first_ns, last_ns)))
        .collect();
    let covered_ns: u64 = failovers.iter().map(|[from, to]| to - from).sum();
    if !failovers.is_empty() {
        clauses.push(format!(
            "failovers with their margins took {:.0} % of the time",
            100.0 * covered_ns as f64 / (last_ns - first_ns).max(1) as f64
        ));
    } else if mentions_failovers {
        clauses.push("there was no failover".into());
    }
    Some(Output::passed(clauses.join("; ")))
}

#[test]
fn a_named_model_takes_back_the_promise_of_stale_reads() {
    use records::plan::{LINEARIZABLE_MODEL, SEQUENTIAL_MODEL};

    let mut plan = crate::fixture::valid().plan;
    plan.contract.promises.stale_reads = When::Always;
    assert!(plan.sessions().is_none());

    plan.contract.consistency_model = Some(SEQUENTIAL_MODEL.into());
    assert!(
        plan.sessions()
            .is_some_and(|sessions| sessions.is_sequential)
    );

    plan.contract.consistency_model = Some(LINEARIZABLE_MODEL.into());
    assert_eq!(plan.promised().stale_reads, When::Never);
}

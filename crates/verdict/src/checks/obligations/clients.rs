//! Answers whether the clients did enough work, and read the data again at the end.

use std::collections::BTreeSet;

use checker::enough::{Minimum, WorkDone};
use checker::{History, Operation, Outcome};
use workloads::Workload;

use crate::checks::Input;
use console::counts::counted;
use records::result::obligations::{Obligation, Shortfall, Subject};
use records::run::load::StoredRun;

pub(super) fn answers(input: &Input<'_>) -> Vec<Obligation> {
    if input.workload.is_none() {
        return Vec::new();
    }

    let (done, minimum) = work(input);
    vec![operations(&done, &minimum), final_reads(input.run, &done)]
}

fn work(input: &Input<'_>) -> (WorkDone, Minimum) {
    let run = input.run;
    let acted = run.injections.iter().filter(|fault| fault.effect.is_some());
    let expected =
        |workload: &dyn Workload| workload.final_reads(&run.plan.for_workload()).len() as u64;
    let done = WorkDone {
        faults_that_acted: acted.count() as u64,
        faults_planned: run.injections.len() as u64,
        final_reads_expected: input.workload.map_or(0, expected),
        ..WorkDone::of(&run.history)
    };

    let minimum = Minimum {
        ok_operations: input.workload.map_or(0, Workload::least),
        faults_that_acted: u64::from(!run.plan.stimulus.nemesis.is_empty()),
        final_reads: if reads_every_key(run) { 0.0 } else { 1.0 },
    };
    (done, minimum)
}

/// Returns true if the check `kept` counts the writes that the run could not read again. Otherwise the run needs every final read.
fn reads_every_key(run: &StoredRun) -> bool {
    run.ending.as_ref().is_some_and(|end| end.reads_every_key)
}

fn operations(done: &WorkDone, minimum: &Minimum) -> Obligation {
    let minimum = Minimum {
        ok_operations: minimum.ok_operations,
        ..Minimum::default()
    };
    match done.lacks(&minimum) {
        Some(lack) => Subject::Operations.unmet(
            Shortfall::Chance,
            format!("too little was done to say anything: {lack}. Final reads do not count."),
        ),
        None => Subject::Operations.met(format!(
            "{} succeeded",
            counted(done.ok_operations, "operation")
        )),
    }
}

fn final_reads(run: &StoredRun, done: &WorkDone) -> Obligation {
    let answered = nodes_that_answered(&run.history);
    let serving = run.plan.layout().serving();
    let all_must = run.ending.as_ref().is_some_and(|end| end.reads_everywhere);
    let nodes = format!(
        "{answered} of {} answered final reads",
        counted(serving, "node")
    );

    let lack = if !reads_every_key(run) {
        done.lacks(&Minimum {
            ok_operations: 0,
            faults_that_acted: 0,
            final_reads: 1.0,
        })
    } else if answered == 0 {
        Some("no final read succeeded at any node".into())
    } else {
        (all_must && answered < serving.into()).then(|| format!("only {nodes}"))
    };

    match lack {
        Some(lack) => Subject::FinalReads.unmet(Shortfall::Missing, lack),
        None => Subject::FinalReads.met(nodes),
    }
}

/// Counts the nodes at which a final read succeeded. Such a node may have passed it on to the leader.
fn nodes_that_answered(history: &History) -> usize {
    let columns = history.columns();
    let succeeded = history
        .operations()
        .iter()
        .filter(|read| read.outcome == Outcome::Ok);
    let reads = succeeded
        .map(Operation::invoke)
        .filter(|event| columns.is_final(*event));
    BTreeSet::from_iter(reads.map(|event| columns.node(event))).len()
}

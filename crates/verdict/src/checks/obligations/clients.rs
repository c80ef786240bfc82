//! Answers whether the clients did enough work, and read the data again at the end.

use std::collections::BTreeSet;

use checker::enough::{Minimum, WorkDone};
use checker::{History, Operation, Outcome};

use crate::checks::Input;
use console::counts::counted;
use records::result::obligations::{Obligation, Shortfall, Subject};
use records::run::load::StoredRun;

pub(super) fn answers(input: &Input<'_>) -> Vec<Obligation> {
    let Some(workload) = input.workload else {
        return Vec::new();
    };

    let run = input.run;
    let done = WorkDone {
        final_reads_expected: workload.final_reads(&run.plan.for_workload()).len() as u64,
        ..WorkDone::of(&run.history)
    };
    vec![operations(&done, workload.least()), final_reads(run, &done)]
}

/// Returns true if the check `kept` counts the writes that the run could not read again. Otherwise the run needs every final read.
fn reads_every_key(run: &StoredRun) -> bool {
    run.ending.as_ref().is_some_and(|end| end.reads_every_key)
}

fn operations(done: &WorkDone, least: u64) -> Obligation {
    let minimum = Minimum {
        ok_operations: least,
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

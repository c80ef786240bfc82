//! Builds the reproducers that records ask for. That needs the parser of flags, which the crate `records` lacks.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::Path;

use crate::commands::args;
use crate::series;
use records::plan::Plan;
use records::run::load;
use records::series::record::{Record, Reproducer};

/// Gives one record of each kind of failure its reproducer, if it has only flags. `out` may have the runs.
pub fn add(records: &mut [Record], out: &Path) {
    let mut kinds = BTreeSet::new();

    for record in records {
        let Some(flags) = record.flags_for_reproducer.take() else {
            continue;
        };

        let symptoms = Vec::from_iter(
            record
                .failures
                .iter()
                .map(|failure| failure.symptom.clone()),
        );
        if kinds.insert((record.combination(), symptoms)) {
            let exact = record.run.as_ref().and_then(|run| of_run(&out.join(run)));
            record.reproducer = exact.or_else(|| of_flags(flags)).map(Box::new);
        }
    }
}

fn of_run(directory: &Path) -> Option<Reproducer> {
    let plan = as_remembered(load::plan(directory).ok()?);
    series::reproducer(directory, &plan).ok()
}

/// Returns a plan that picks its faults again, from the same seed.
fn of_flags(flags: Vec<String>) -> Option<Reproducer> {
    if flags.is_empty() {
        return None;
    }

    let run = args::read_run(Vec::from_iter(flags.into_iter().map(OsString::from))).ok()?;
    let plan = as_remembered(*run.plan);
    Some(Reproducer {
        was_waiting: false,
        by_roles: plan.stimulus.schedule.clone(),
        failed_by: None,
        faults_began_ns: None,
        freedom: series::freedom(&plan),
        plan,
    })
}

/// Moves all that the swarm may have chosen into the stimulus.
fn as_remembered(mut plan: Plan) -> Plan {
    series::guess_drawn(&mut plan);
    plan.mark_contract_as_drawn();
    plan
}

//! Completes the records that earlier releases wrote. They name a run's directory and command, but not its plan.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::Path;

use serde_json::Value;

use crate::commands::args;
use crate::series::{self, record};
use records::plan::Plan;
use records::run::load;
use records::series::record::{ExperimentOrder, Record, Reproducer};
use verdict::findings::{Memory, State};

/// Flags of a stored command that are about its machine. Each has a value.
const OF_THE_MACHINE: [&str; 4] = ["--binary", "--out", "--slo", "--pass-env"];

/// Gives failed records of earlier releases their failures, and one of each kind its plan. `out` may have their runs.
pub fn complete(records: &mut [Record], out: &Path) {
    let mut planned = BTreeSet::new();

    for old in records
        .iter_mut()
        .filter(|record| record.ended_utc.is_none() && record.has_failed())
    {
        let directory = old.run.as_ref().map(|run| out.join(run));
        let stored =
            directory.and_then(|directory| Some((load::plan(&directory).ok()?, directory)));

        if let Some((plan, directory)) = &stored {
            let failures = record::read(directory, plan, old.reported).failures;
            if !failures.is_empty() {
                old.failures = failures;
            }
        }

        let symptoms = Vec::from_iter(old.failures.iter().map(|failure| failure.symptom.clone()));
        if planned.insert((old.combination(), symptoms)) {
            let exact = stored.and_then(|(mut plan, directory)| {
                as_remembered(&mut plan);
                series::reproducer(&directory, &plan).ok()
            });
            old.reproducer = exact.or_else(|| from_command(&old.command)).map(Box::new);

            // A later release may have added its experiments on this run.
            if let Some(reproducer) = &mut old.reproducer {
                reproducer.freedom.order = ExperimentOrder::WholeRunFirst;
            }
        }
    }
}

/// Keeps the findings gone that an earlier release has called so in its last night. `stored` is the memory as it wrote it.
pub fn keep_gone(memory: &mut Memory, stored: &Value) {
    for (position, finding) in memory.findings.iter_mut().enumerate() {
        let is_released = stored["findings"][position]["nights_seen"].is_null();
        let needed = finding.examination.reproduced().passes_needed_by_releases();

        if is_released
            && !finding.is_seen()
            && needed.is_some_and(|needed| finding.passes >= needed)
        {
            finding.before = Some(State::Gone);
        }
    }
}

/// Returns the plan of a command. It draws its faults again, from the same seed.
fn from_command(command: &str) -> Option<Reproducer> {
    let mut words = shlex::split(command)?
        .into_iter()
        .skip_while(|word| word != "--system");
    let mut flags = Vec::new();

    while let Some(word) = words.next() {
        if OF_THE_MACHINE.contains(&word.as_str()) {
            words.next();
        } else {
            flags.push(OsString::from(word));
        }
    }
    if flags.is_empty() {
        return None;
    }

    let mut plan = *args::read_run(flags).ok()?.plan;
    as_remembered(&mut plan);
    Some(Reproducer {
        by_roles: plan.stimulus.schedule.clone(),
        failed_by: None,
        faults_began_ns: None,
        freedom: series::freedom(&plan),
        plan,
    })
}

/// Moves all that the swarm may have chosen into the stimulus.
fn as_remembered(plan: &mut Plan) {
    series::guess_drawn(plan);
    plan.migrate(&[]);
}

//! Compares a copy with the writes that it owes. The checks of backups and of crash states share this, and so does the harness,
//! which must know when a copy has shown enough.

mod compare;
mod keys;
#[cfg(test)]
mod tests;
mod writes;

use std::collections::BTreeSet;
use std::ops::Range;

use checker::Valid;
use sandbox_types::disk::pattern;
use workloads::allowances::When;

use crate::checks::{Input, catalogue, failovers};
use crate::failures::Class;
use compare::compare;
use console::excerpt::excerpt;
use records::result::failure::output::message_in_output;
use records::result::failure::wording;
use records::run::backups::Backup;
use records::run::copies::{Contents, CopyResult, FlawKind, Outcome, Reading};
use records::run::crash_states::{CrashState, Moment};
use records::run::load::StoredRun;
use records::run::old_data::OldData;
use records::run::run_end::RunEnd;
use stdx::clock::nanos;
use writes::Writes;

pub use compare::Demands;
pub use keys::NewWrite;

/// Most characters that are quoted of an error.
const QUOTED: usize = 400;

/// The writes of a run, of which each copy owes the earlier ones.
pub struct Debts<'a> {
    run: &'a StoredRun,
    writes: Writes,
    /// True if the cluster itself has lost writes or given wrong answers. A true copy of that is no second failure.
    has_wrong_data: bool,
}

/// All that the result of one copy shows.
#[derive(Default)]
pub(super) struct Assessment {
    pub(super) problems: Vec<Problem>,
    /// Why it cannot decide, as words that follow the name of the copy.
    pub(super) doubt: Option<String>,
    /// Number of the writes that it owed and was asked for. `None` if it answered no read.
    pub(super) owed: Option<usize>,
    pub(super) has_transactions: bool,
    pub(super) lacks_old_data: bool,
    /// The user's checks that it has passed.
    pub(super) passed: Vec<String>,
}

/// The facts about a failed copy that decide whether a known entry excuses it.
#[derive(PartialEq, Eq)]
pub struct Flaws {
    problems: Vec<(FlawKind, Option<String>)>,
    lacks_old_data: bool,
    damaged_files: BTreeSet<String>,
}

/// One thing that is wrong with a copy.
pub(super) struct Problem {
    pub(super) kind: FlawKind,
    /// The database's own words, if it has said why.
    pub(super) cause: Option<String>,
    /// Words that follow the name of the copy.
    pub(super) words: String,
}

impl<'a> Debts<'a> {
    pub fn of(run: &'a StoredRun) -> Debts<'a> {
        let mut debts = Debts {
            run,
            writes: Writes::of(&run.history),
            has_wrong_data: false,
        };

        if let Some(OldData::Loaded { at_ns, sample, .. }) = debts.old_data() {
            for old in sample {
                debts.writes.add_old(old, *at_ns);
            }
        }
        debts
    }

    /// Does the same after the checks of the run's own cluster.
    pub(super) fn after_checks(input: &'a Input<'_>) -> Debts<'a> {
        let own_checks = &input.run.plan.contract.checks;
        let has_wrong_data = input.outputs.iter().any(|output| {
            let class = catalogue::of(&output.check, own_checks).class;
            output.valid() == Valid::No && matches!(class, Some(Class::LostWrite | Class::Anomaly))
        });

        Debts {
            has_wrong_data,
            ..Debts::of(input.run)
        }
    }

    pub fn ending(&self) -> Option<&'a RunEnd> {
        self.run.ending.as_ref()
    }

    fn old_data(&self) -> Option<&'a OldData> {
        self.ending()?.old_data.as_ref()
    }

    /// Returns true if the database promises to keep each acknowledged write through a crash of all nodes.
    pub fn keeps_writes(&self) -> bool {
        self.run.plan.keeps_writes_through_crash()
    }

    /// Returns the demands on a backup.
    pub fn of_backup(&self, backup: &Backup, may_lag: When) -> Demands {
        let promises = self.run.plan.promised();

        // Where a deposed leader acknowledges writes, it also takes backups.
        let may_lag = may_lag.max(promises.lost_writes);
        let failovers = if may_lag == When::AtFailover {
            let history = &self.run.history;
            let first = history.operations().first();
            let began_ns = first.map_or(0, |first| history.columns().time_ns(first.invoke()));
            failovers::of_run(self.run, began_ns, nanos(promises.margin()))
        } else {
            Vec::new()
        };

        let before_ns = if may_lag == When::Always {
            self.old_data_due(backup.began_ns)
        } else {
            due_ns(backup, &failovers)
        };
        Demands {
            before_ns,
            ended_ns: backup.ended_ns,
            only_survivors: self.has_wrong_data || !failovers.is_empty(),
            is_consistent: !self.has_wrong_data,
            acknowledged: None,
        }
    }

    /// Returns the time before which the old data was loaded, if no lag explains its absence at `now_ns`. Otherwise 0.
    fn old_data_due(&self, now_ns: u64) -> u64 {
        let margin_ns = nanos(self.run.plan.promised().margin());

        match self.old_data() {
            Some(OldData::Loaded { at_ns, .. }) if at_ns.saturating_add(margin_ns) <= now_ns => {
                at_ns + 1
            }
            _ => 0,
        }
    }

    /// Returns the demands on a crash state.
    pub fn of_state(&self, state: &CrashState) -> Demands {
        let keeps_writes = self.keeps_writes();

        // The history gets a reply a moment after its client did, and so after this state was saved.
        let acknowledged = match &state.moment {
            Moment::Reply { key, value, .. } if keeps_writes => {
                self.writes.open_at(key, *value, state.at_ns)
            }
            _ => None,
        };
        Demands {
            before_ns: if keeps_writes { state.at_ns } else { 0 },
            ended_ns: state.at_ns,
            only_survivors: self.has_wrong_data,
            is_consistent: self.run.plan.promise().keeps()
                && !self.has_wrong_data
                && !self.run.plan.promised().partial_writes,
            acknowledged,
        }
    }

    /// Returns true if nothing is wrong with these answers.
    pub fn are_paid(&self, contents: &Contents, demands: Demands) -> bool {
        compare(contents, &self.writes, demands).flaws.is_empty()
    }

    /// Returns what is wrong with the copy of a state, in a form that its like share. `None` if nothing is.
    pub fn flaws_of(&self, state: &CrashState, result: &CopyResult) -> Option<Flaws> {
        let assessment = self.assess(result, self.of_state(state), "");
        let summary = |problem: &Problem| {
            (
                problem.kind,
                problem
                    .cause
                    .as_deref()
                    .map(|cause| wording::key(cause, wording::Host::UNKNOWN)),
            )
        };
        let damaged = state.lost.values().flat_map(|lost| &lost.damaged);

        (!assessment.problems.is_empty()).then(|| Flaws {
            problems: assessment.problems.iter().map(summary).collect(),
            lacks_old_data: assessment.lacks_old_data,
            damaged_files: damaged.map(|path| pattern(path.as_ref())).collect(),
        })
    }

    /// `began` says how the copy came about, such as `was restored`.
    pub(super) fn assess(&self, result: &CopyResult, demands: Demands, began: &str) -> Assessment {
        let mut assessment = Assessment::default();
        let mut note = |kind, cause: Option<&String>, words: String| {
            let cause = cause.cloned();
            assessment.problems.push(Problem { kind, cause, words });
        };
        let place = result.reading.as_ref().map(place_of).unwrap_or_default();

        match &result.outcome {
            Outcome::Read(contents) => {
                let comparison = compare(contents, &self.writes, demands);
                for (kind, words) in comparison.flaws {
                    note(kind, None, format!("{place}{words}"));
                }
                assessment.owed = Some(comparison.owed);
                assessment.lacks_old_data = comparison.lacks_old_data;
                assessment.has_transactions = comparison.has_transactions;
            }
            Outcome::Refused { status, output } => {
                let said = excerpt(reason_in(output), QUOTED);
                let words = format!("reported success, but its restore {status}: {said}");
                note(FlawKind::Refused, Some(output), words);
            }
            Outcome::NoStart { words, cause } => {
                note(
                    FlawKind::NoStart,
                    cause.as_ref(),
                    format!("{began}, but {words}"),
                );
            }
            Outcome::Logged { words, cause } => {
                note(
                    FlawKind::Logged,
                    cause.as_ref(),
                    format!("{began}, and {words}"),
                );
            }
            Outcome::Unreadable { key, error } => {
                let words = format!(
                    "{began}, but {place}each read of {key} failed: {}",
                    excerpt(error, QUOTED)
                );
                note(FlawKind::Unreadable, Some(error), words);
            }
            Outcome::Unwritable { key, error } => {
                let words = format!(
                    "{began}, but each write to {key} failed: {}",
                    excerpt(error, QUOTED)
                );
                note(FlawKind::Unwritable, Some(error), words);
            }
            Outcome::LostNewWrite { key, value } => {
                let words = format!(
                    "{began} and acknowledged the write of {value} to {key}, but lacked it after a kill"
                );
                note(FlawKind::LostNewWrite, None, words);
            }
            Outcome::Undecided(why) => {
                assessment.doubt = Some(format!("was not checked: {}", excerpt(why, QUOTED)));
            }
        }

        for (name, check) in &result.checks {
            let said = excerpt(&check.output.replace('\n', "; "), QUOTED);
            let words = format!("{began}, but the check {name} {}: {said}", check.ended);

            match check.valid {
                Valid::Yes => assessment.passed.push(name.clone()),
                Valid::No => assessment.problems.push(Problem {
                    kind: FlawKind::FailedCheck,
                    cause: Some(check.output.clone()),
                    words,
                }),
                Valid::Unknown => assessment.doubt = Some(words),
            }
        }
        assessment
    }
}

/// Says where and when a copy was read, with a space behind it. Empty for the first reads at the leader.
fn place_of(reading: &Reading) -> String {
    let node = reading.node.iter().map(|node| format!("at {node} "));
    let time = reading
        .is_after_restart
        .then(|| "after a restart ".to_string());
    node.chain(time).collect()
}

/// Returns the line in which a failed restore says why. The first error is the cause, and later ones sum up.
fn reason_in(output: &str) -> &str {
    let first_error = output
        .lines()
        .find(|line| records::result::failure::output::is_error(line));
    first_error
        .or(message_in_output(output))
        .unwrap_or("it printed nothing")
}

/// Returns the beginning of a backup, or of a failover that was going on by then.
fn due_ns(backup: &Backup, failovers: &[Range<u64>]) -> u64 {
    let unfinished = failovers
        .iter()
        .filter(|failover| backup.began_ns < failover.end);
    unfinished
        .map(|failover| failover.start)
        .fold(backup.began_ns, u64::min)
}

/// Returns why the copies of a run cannot be checked. `None` if they can.
pub(super) fn obstacle(input: &Input<'_>) -> Option<String> {
    let ending = input.run.ending.as_ref()?;
    let is_full = ending.machine.disk_full_ns.is_some();

    input
        .gap
        .clone()
        .or(is_full.then(|| "the disk of the results was full".into()))
}

/// Returns true if a run has written this file.
pub(super) fn has_file(input: &Input<'_>, name: &str) -> bool {
    let ending = input.run.ending.as_ref();
    ending.is_some_and(|ending| ending.files.contains_key(name))
}

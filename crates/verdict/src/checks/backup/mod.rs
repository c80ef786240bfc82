//! Checks the backups that a run has restored.

mod compare;
#[cfg(test)]
mod tests;
mod writes;

use std::collections::BTreeSet;
use std::ops::Range;

use checker::Valid;
use serde_json::json;
use workloads::allowances::When;

use crate::checks::{Input, Output, catalogue, excuses, failovers, verdict};
use crate::failures::{Class, Detection};
use compare::{Demands, compare};
use records::backups::{Backup, BackupsFile, Flaw, FlawKind, Outcome, Restore};
use records::not_tested::NotTested;
use records::old_data::OldData;
use util::clock::nanos;
use util::counts::counted;
use util::excerpt::excerpt;
use writes::Writes;
pub use writes::accounts;

/// Most characters that are quoted of an error.
const QUOTED: usize = 400;

/// Results of all restores.
#[derive(Default)]
struct Tally {
    read: usize,
    /// Most writes that one backup owed.
    owed: usize,
    has_transactions: bool,
    /// The user's checks that a restored cluster has passed.
    passed: BTreeSet<String>,
    flaws: Vec<Flaw>,
    doubt: Option<String>,
}

fn has_restores(input: &Input<'_>) -> bool {
    input
        .run
        .ending
        .as_ref()
        .is_some_and(|ending| ending.files.contains_key(records::BACKUPS))
}

/// Returns no verdict if nothing was restored, or nothing could be compared.
pub(super) fn check(input: &Input<'_>) -> Option<Output> {
    let ending = input.run.ending.as_ref().filter(|_| has_restores(input))?;
    let unknown = |why: &str| {
        Some(
            verdict(
                Valid::Unknown,
                format!("the backups cannot be checked: {why}"),
            )
            .into(),
        )
    };
    if let Some(gap) = &input.gap {
        return unknown(gap);
    }
    if ending.machine.disk_full_ns.is_some() {
        return unknown("the disk of the results was full");
    }
    let file: BackupsFile =
        match records::read_json(&input.records.directory.join(records::BACKUPS)) {
            Ok(file) => file,
            Err(error) => return unknown(&error.message),
        };

    let mut writes = Writes::of(&input.run.history);
    if let Some(OldData::Loaded { at_ns, sample, .. }) = &ending.old_data {
        sample.iter().for_each(|old| writes.add_old(old, *at_ns));
    }

    let mut tally = Tally::default();
    for restore in &file.restores {
        tally.add(
            restore,
            &writes,
            demands(input, &restore.backup, file.may_lag),
        );
    }

    let mut output = tally.output(file.taken)?;
    output.excuse(|_| excuses::damage(None, &input.run.injections));
    Some(output)
}

/// Names the backups if restores have led to no verdict. A run without any gives its own reason.
pub(super) fn not_tested(input: &Input<'_>) -> Option<NotTested> {
    let name = catalogue::name_beside(catalogue::BACKUP.name, &input.run.plan.contract.checks);
    let reason = match input
        .verdicts
        .iter()
        .find(|verdict| verdict.checker == name)
    {
        None if has_restores(input) => "they started, but owed no write that a read could show",
        Some(verdict) if verdict.valid == Valid::Unknown => "their check could not decide",
        _ => return None,
    };
    Some(NotTested::Backups {
        reason: reason.into(),
    })
}

fn demands(input: &Input<'_>, backup: &Backup, may_lag: When) -> Demands {
    let plan = &input.run.plan;
    let promises = plan.promised();

    // Where a deposed leader acknowledges writes, it also takes backups.
    let may_lag = may_lag.max(promises.lost_writes);
    let failovers = if may_lag == When::AtFailover {
        let history = &input.run.history;
        let began_ns = history
            .operations()
            .first()
            .map_or(0, |first| history.columns().time_ns(first.invoke()));
        failovers::of_run(input.run, began_ns, nanos(promises.margin()))
    } else {
        Vec::new()
    };

    // A true copy of wrong data is no second failure.
    let has_wrong_data = input.verdicts.iter().any(|verdict| {
        let class = catalogue::of(&verdict.checker, &plan.contract.checks).class;
        verdict.valid == Valid::No && matches!(class, Some(Class::LostWrite | Class::Anomaly))
    });

    Demands {
        before_ns: if may_lag == When::Always {
            0
        } else {
            due_ns(backup, &failovers)
        },
        ended_ns: backup.ended_ns,
        only_survivors: has_wrong_data || !failovers.is_empty(),
        is_consistent: !has_wrong_data,
    }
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

impl Tally {
    fn add(&mut self, restore: &Restore, writes: &Writes, demands: Demands) {
        let Restore {
            backup,
            outcome,
            checks,
        } = restore;
        let mut note = |kind: FlawKind, cause: Option<&String>, words: String| {
            // A wrong script spoils every backup, and one example is enough.
            if self.flaws.iter().any(|flaw| flaw.kind == kind) {
                return;
            }
            self.flaws.push(Flaw {
                backup: backup.clone(),
                kind,
                cause: cause.cloned(),
                explanation: format!("a backup {}: {backup} {words}", kind.words()),
            });
        };

        match outcome {
            Outcome::Read(contents) => {
                let comparison = compare(contents, writes, demands);
                for (kind, words) in comparison.flaws {
                    note(kind, None, words);
                }
                self.read += 1;
                self.owed = self.owed.max(comparison.owed);
                self.has_transactions |= comparison.has_transactions;
            }
            Outcome::Refused { status, output } => {
                let said = output.lines().last().unwrap_or("it printed nothing");
                let words = format!(
                    "reported success, but its restore {status}: {}",
                    excerpt(said, QUOTED)
                );
                note(FlawKind::Refused, Some(output), words);
            }
            Outcome::NoStart { words, cause } => {
                note(
                    FlawKind::NoStart,
                    cause.as_ref(),
                    format!("was restored, but {words}"),
                );
            }
            Outcome::Logged { words, cause } => {
                let words = format!("was restored, and {words}");
                note(FlawKind::Logged, cause.as_ref(), words);
            }
            Outcome::Unreadable { key, error } => {
                let words = format!(
                    "was restored, but each read of {key} failed: {}",
                    excerpt(error, QUOTED)
                );
                note(FlawKind::Unreadable, Some(error), words);
            }
            Outcome::Undecided(why) => {
                self.doubt = Some(format!(
                    "{backup} was not checked: {}",
                    excerpt(why, QUOTED)
                ));
            }
        }

        for (name, result) in checks {
            let said = excerpt(&result.output.replace('\n', "; "), QUOTED);
            let words = format!(
                "was restored, but the check {name} {}: {said}",
                result.ended
            );

            match result.valid {
                Valid::Yes => _ = self.passed.insert(name.clone()),
                Valid::No => note(FlawKind::FailedCheck, Some(&result.output), words),
                Valid::Unknown => self.doubt = Some(format!("{backup} {words}")),
            }
        }
    }

    fn output(self, taken: usize) -> Option<Output> {
        let verdict = match (self.flaws.first(), &self.doubt) {
            (Some(first), _) => {
                // An error of the restore may name a temporary path.
                let text = format!(
                    "{} (its files: {}; the logs of its restore: {})",
                    first.explanation,
                    first.backup.files(),
                    first.backup.logs()
                );
                verdict(Valid::No, text)
            }
            (None, Some(doubt)) => verdict(Valid::Unknown, doubt.clone()),
            (None, None) if self.owed == 0 && !self.has_transactions => return None,
            (None, None) => verdict(Valid::Yes, self.evidence(taken)),
        };

        let details =
            json!({"taken": taken, "read": self.read, "owed": self.owed, "flaws": self.flaws});
        let detections = self.flaws.iter().map(Detection::backup).collect();
        Some(Output::of(verdict, detections).with_details(details))
    }

    fn evidence(&self, taken: usize) -> String {
        let writes = if self.owed == 0 {
            "no write was due".into()
        } else {
            format!("none of {} is missing", counted(self.owed, "earlier write"))
        };
        let transactions = if self.has_transactions {
            "transactions are whole"
        } else {
            "no transaction was compared"
        };
        let checks = self.passed.iter().map(|name| format!("; {name} passed"));

        format!(
            "restored {} of {}: {writes}, and {transactions}{}",
            self.read,
            counted(taken, "backup"),
            String::from_iter(checks)
        )
    }
}

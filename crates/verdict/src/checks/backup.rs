//! Checks the backups that a run has restored.
//!
//! A restored cluster must contain each write that was acknowledged before `take` began, with these exceptions:
//!
//! - With `may_lag = "at-failover"` or the promise `lost_writes`, a backup during a failover needs only the writes from
//!   before that failover. In a run with such a failover, backups need only the writes that the final reads still
//!   found.
//! - If the first cluster has itself lost writes or shown an anomaly, backups also need only those writes. Their values
//!   and transactions are then not checked.
//! - A restored cluster may also have later writes, as after the replay of an archive in `{shared}`.
//! - After `bit-rot` or `damaged-copy`, a bad backup is unknown, and so is a failed integrity check on live nodes.
//!   Either may only have found the injected damage. A check with `on = "all"` stays invalid if it fails first on a
//!   node that was never damaged.
//!
//! A backup is not blamed if the restart takes its data and the new writes too, as in a store without files; the
//! verdict then says so.

use std::collections::BTreeSet;

use checker::Valid;

use crate::checks::copies::{self, FirstRun, Judgement};
use crate::checks::{Input, Output, catalogue, excuses};
use crate::failures::CheckFailure;
use console::counts::counted;
use records::result::failure::wording::Host;
use records::result::not_tested::NotTested;
use records::run::backups::{BackupsFile, Flaw, Restore};
use records::run::copies::FlawKind;

/// Results of all restores.
#[derive(Default)]
struct Tally {
    read: usize,
    /// Most writes that the reads of one restored backup have checked.
    checked_writes: usize,
    has_transactions: bool,
    /// The user's checks that a restored cluster has passed.
    passed: BTreeSet<String>,
    /// True if a restart took all data of a copy, and its new writes too.
    is_volatile: bool,
    flaws: Vec<Flaw>,
    doubt: Option<String>,
}

/// Returns no result if nothing was restored, or nothing could be compared.
pub(super) fn check(input: &Input<'_>) -> Option<Output> {
    if !copies::has_file(input, records::BACKUPS) {
        return None;
    }
    let file: BackupsFile = match copies::read(input, records::BACKUPS) {
        Ok(file) => file,
        Err(why) => {
            let summary = format!("the backups cannot be checked: {why}");
            return Some(Output::undecided(summary));
        }
    };

    let first = FirstRun::after_checks(input);
    let mut tally = Tally::default();
    for restore in &file.restores {
        tally.is_volatile |= restore.result.is_volatile;
        let judgement = first.judge_backup(&restore.backup, file.may_lag, &restore.result);
        tally.add(restore, judgement);
    }
    if let Some((backup, error)) = file.broken {
        let kind = FlawKind::NoMoreBackups;
        let explanation = format!(
            "a backup {}: {} had worked, but after the last heal each try on {} failed: {error}",
            kind.words(),
            counted(file.taken, "backup"),
            backup.node
        );
        tally.flaws.push(Flaw {
            backup,
            kind,
            cause: Some(error),
            explanation,
        });
    }

    let mut output = tally.output(file.taken, input.records.host())?;
    output.excuse(|_| excuses::damage(None, &input.run.injections));
    Some(output)
}

/// Names the backups if restores have led to no verdict. A run without any gives its own reason.
pub(super) fn not_tested(input: &Input<'_>) -> Option<NotTested> {
    let name = catalogue::name_beside(catalogue::BACKUP.name, &input.run.plan.contract.checks);
    let verdict = input.outputs.iter().find(|verdict| verdict.check == name);

    let reason = match verdict {
        None if copies::has_file(input, records::BACKUPS) => {
            "the restored clusters started, but no acknowledged write that they had to contain could be read back"
        }
        Some(verdict) if verdict.valid() == Valid::Unknown => {
            "the check of the restored data was inconclusive"
        }
        _ => return None,
    };
    Some(NotTested::Backups {
        reason: reason.into(),
    })
}

impl Tally {
    fn add(&mut self, Restore { backup, result }: &Restore, judgement: Judgement) {
        for problem in judgement.problems {
            // A wrong script spoils every backup, and one example is enough.
            if self.flaws.iter().all(|flaw| flaw.kind != problem.kind) {
                self.flaws.push(Flaw {
                    backup: backup.clone(),
                    kind: problem.kind,
                    cause: problem.cause,
                    explanation: format!(
                        "a backup {}: {backup} {}, but {}",
                        problem.kind.words(),
                        if problem.kind == FlawKind::Refused {
                            "reported success"
                        } else {
                            "was restored"
                        },
                        problem.words
                    ),
                });
            }
        }
        if let Some(doubt) = judgement.doubt {
            self.doubt = Some(format!("{backup} was not checked: {doubt}"));
        }
        if let Some(writes) = judgement.checked_writes {
            self.read += 1;
            self.checked_writes = self.checked_writes.max(writes);
        }
        self.has_transactions |= judgement.has_transactions;

        let checks = result.checks.iter();
        let passed = checks.filter(|(_, check)| check.valid == Valid::Yes);
        self.passed.extend(passed.map(|(name, _)| name.clone()));
    }

    fn output(self, taken: usize, host: Host<'_>) -> Option<Output> {
        let output = match (self.flaws.first(), &self.doubt) {
            (Some(first), _) => {
                // An error of the restore may name a temporary path.
                let places = match first.kind {
                    FlawKind::NoMoreBackups => String::new(),
                    _ => format!(
                        " (its files: {}; the logs of its restore: {})",
                        first.backup.files(),
                        first.backup.logs()
                    ),
                };
                let failures = self
                    .flaws
                    .iter()
                    .map(|flaw| CheckFailure::backup(flaw, host))
                    .collect();
                let mut output = Output::failed(format!("{}{places}", first.explanation), failures);
                output.facts.bad_backup = Some(first.backup.number);
                output
            }
            (None, Some(doubt)) => Output::undecided(doubt),
            (None, None) if self.checked_writes == 0 && !self.has_transactions => return None,
            (None, None) => Output::passed(self.evidence(taken)),
        };

        Some(output)
    }

    fn evidence(&self, taken: usize) -> String {
        let writes = if self.checked_writes == 0 {
            "no write was acknowledged before a backup began".into()
        } else {
            format!(
                "none of {} is missing",
                counted(self.checked_writes, "earlier write")
            )
        };
        let transactions = if self.has_transactions {
            "no transaction is partly restored"
        } else {
            "no transaction was compared"
        };
        let checks: String = self
            .passed
            .iter()
            .map(|name| format!("; {name} passed"))
            .collect();
        let restart = if self.is_volatile {
            "; whether the restored data survives a restart was not tested, because a kill also discarded new writes"
        } else {
            ""
        };

        format!(
            "restored {} of {}: {writes}, and {transactions}{checks}{restart}",
            self.read,
            counted(taken, "backup")
        )
    }
}

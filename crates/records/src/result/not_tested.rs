//! What a verdict says nothing about, even if it is valid.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::faults::damage::Damage;
use crate::run::calls::Prefix;
use crate::run::replica::StatusRule;
use stdx::word::Word as _;

/// Most names in one line.
const NAMED: usize = 8;

/// Something that a run did not test. It does not change the verdict.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum NotTested {
    /// No fault ended the nodes of a service, because they run the test's commands.
    Spared {
        /// Its name.
        service: String,
    },
    /// A service is exempt from faults.
    Exempt {
        /// Its name.
        service: String,
    },
    /// The machine cannot mount Ordeal's disks, so each kill only ended a process.
    PowerLosses,
    /// Power losses and disk faults do not reach some data.
    Data {
        /// Service that writes the data.
        service: String,
        /// Directory of the data, as the service sees it.
        path: String,
        /// The reason as a clause.
        reason: String,
    },
    /// The database promises to detect damage to a kind of file, and no fault did any.
    Damage {
        /// The kind, such as `wal-*`.
        files: String,
    },
    /// The swarm leaves out damage that the database does not promise to detect.
    UnpromisedDamage {
        /// The kind of file.
        files: String,
        /// `None` stands for all damage.
        damage: Option<Damage>,
    },
    /// A pattern in `detects_damage_in` matched no file.
    UnmatchedFiles {
        /// The pattern.
        pattern: String,
    },
    /// The database promises that a healthy core serves, and the run had no client.
    Service,
    /// A promise of the database turns a check off.
    Unpromised {
        /// What that check is about, such as `the order of messages`.
        what: String,
        /// The promise, as a clause.
        reason: String,
    },
    /// The database promises an invariant, and no status could have broken it.
    Invariant {
        /// Its name.
        name: StatusRule,
    },
    /// The client cannot read a range of keys.
    Scans,
    /// The database did not take the old data.
    OldData,
    /// After the first fault, reads or writes succeeded only once the load had ended.
    UnderFaults {
        /// `read` or `write`.
        name: String,
    },
    /// Ordeal has no way to ask a service whether it serves.
    Recovery {
        /// Its name.
        service: String,
    },
    /// After the faults, only an open port has shown that a service serves.
    Answers {
        /// Its name.
        service: String,
    },
    /// Clients tried a kind of operation, and it never succeeded.
    Operation {
        /// Its verb, or the name that the client gives to one of its paths.
        name: String,
    },
    /// The database never accepted a form of condition, or never refused it.
    Condition {
        /// The form, such as `only if absent`.
        form: String,
        /// True if it never accepted one.
        is_true: bool,
    },
    /// After the recovery, some requests that would have shown the end of a lease or a lock got no answer.
    Expiry {
        /// `leases` or `locks`.
        name: String,
    },
    /// No node went back to the old program of an upgrade.
    Rollback,
    /// No node with the new program of an upgrade led nodes with the old program.
    NewLeader,
    /// No backup was restored and compared.
    Backups {
        /// The reason as a clause.
        reason: String,
    },
    /// No copy started on a crash state.
    CrashStates {
        /// The reason as a clause.
        reason: String,
    },
    /// `ordeal crash` has not failed some calls.
    IoErrors {
        /// The reason as a clause.
        reason: String,
    },
    /// A command or a check of the user has judged the run, but none of its crash states.
    OnCrashStates {
        /// Its name.
        name: String,
    },
    /// A program printed faster than the harness could search, so some lines were dropped unseen.
    Log {
        /// Path of the log in the run's directory.
        name: String,
    },
    /// No call of a command ended by itself.
    Command {
        /// Its file name.
        name: String,
        /// The reason.
        reason: Omission,
    },
}

/// Reason why a command has no result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Omission {
    /// The run ended before its turn.
    NoTurn,
    /// All its calls were killed, or failed for a reason that Ordeal may have caused.
    Killed,
    /// The seed, the swarm or a flag chose others.
    NotChosen,
}

impl NotTested {
    /// Returns the name of the command, if it is about one.
    pub fn command(&self) -> Option<&str> {
        match self {
            NotTested::Command { name, .. } => Some(name),
            _ => None,
        }
    }

    /// Returns true if it comes from a list of the nodes' files.
    pub fn is_about_files(&self) -> bool {
        matches!(
            self,
            NotTested::Damage { .. }
                | NotTested::UnpromisedDamage { .. }
                | NotTested::UnmatchedFiles { .. }
        )
    }

    /// Returns true if it is about damage that was done after all. `was_done` gets a key such as `flip: wal-*`.
    pub fn is_closed_by(&self, was_done: impl Fn(&str) -> bool) -> bool {
        match self {
            NotTested::UnpromisedDamage {
                files,
                damage: Some(damage),
            } => was_done(&damage.key(files)),
            NotTested::Damage { files } | NotTested::UnpromisedDamage { files, .. } => Damage::ALL
                .iter()
                .any(|damage| was_done(&damage.key(files))),
            _ => false,
        }
    }

    /// Describes all of them in a few lines. Those with the same reason share a line.
    pub fn lines<'a>(all: impl IntoIterator<Item = &'a NotTested>) -> Vec<String> {
        let mut groups: BTreeMap<_, Vec<String>> = BTreeMap::new();
        for untested in all {
            let (what, name, reason) = untested.words();
            groups.entry((what, reason)).or_default().push(name);
        }

        let line = |((what, reason), names): ((&str, &str), Vec<String>)| {
            let mut list = names[..names.len().min(NAMED)].join(", ");
            if names.len() > NAMED {
                list += &format!(" and {} more", names.len() - NAMED);
            }
            format!("{what}{list} ({reason})")
        };
        groups.into_iter().map(line).collect()
    }

    /// Returns the words before the name, the name, and the reason.
    fn words(&self) -> (&str, String, &str) {
        match self {
            NotTested::Spared { service } => (
                "kills and power losses of ",
                service.clone(),
                "a container that runs the test is spared without --may-kill NAME",
            ),
            NotTested::Exempt { service } => ("faults of ", service.clone(), "exempt"),
            NotTested::PowerLosses => (
                "",
                "power losses".into(),
                "they need the sandbox and FUSE, so each kill kept the unsynced writes: see `ordeal doctor`",
            ),
            NotTested::Data {
                service,
                path,
                reason,
            } => (
                "power losses and disk faults in ",
                format!("{path} of {service}"),
                reason,
            ),
            NotTested::Damage { files } => {
                ("damage to ", files.clone(), "no fault hit such a file")
            }
            NotTested::UnpromisedDamage { files, damage } => {
                let what = match damage {
                    None => "damage to ",
                    Some(Damage::Flip) => "a flipped bit in ",
                    Some(Damage::Zero) => "a zeroed block in ",
                    Some(Damage::Cut) => "a truncation of ",
                };
                (what, files.clone(), "not in detects_damage_in")
            }
            NotTested::UnmatchedFiles { pattern } => (
                "damage to ",
                pattern.clone(),
                "no file matched this pattern at the end of a run",
            ),
            NotTested::Service => (
                "the promise ",
                "serves_through".into(),
                "a run without a client does not show who was served",
            ),
            NotTested::Unpromised { what, reason } => ("", what.clone(), reason),
            NotTested::Invariant { name } => {
                let named = format!("{name}, {}", name.property());
                ("the invariant ", named, name.why_untested())
            }
            NotTested::IoErrors { reason } => ("", "I/O errors".into(), reason),
            NotTested::Scans => ("", "scans".into(), "the client lacks the verb scan"),
            NotTested::OldData => ("", "old data".into(), "a run could not load it"),
            NotTested::UnderFaults { name } => (
                "",
                format!("{name}s after a fault"),
                "in a run, none succeeded before the load had ended",
            ),
            NotTested::Recovery { service } => (
                "the recovery of ",
                service.clone(),
                "no client, health check or open port shows it",
            ),
            NotTested::Answers { service } => (
                "the recovery of ",
                service.clone(),
                "only an open port shows it: add a health check or an eventually_ command",
            ),
            NotTested::Operation { name } => {
                ("the operation ", name.clone(), "none succeeded in a run")
            }
            NotTested::Condition {
                form,
                is_true: true,
            } => (
                "a true condition ",
                format!("'{form}'"),
                "none was accepted in a run",
            ),
            NotTested::Condition {
                form,
                is_true: false,
            } => (
                "a false condition ",
                format!("'{form}'"),
                "none was refused in a run",
            ),
            NotTested::Log { name } => (
                "some lines of ",
                name.clone(),
                "it grew too fast to be searched: make the program quieter",
            ),
            NotTested::Expiry { name } => (
                "the expiry of ",
                name.clone(),
                "some requests after the recovery got no answer",
            ),
            NotTested::Rollback => (
                "",
                "a rollback to the old version".into(),
                "no node went back: an upgrade does that only as far as cluster.rollback allows",
            ),
            NotTested::NewLeader => (
                "",
                "a new leader with old followers".into(),
                "no upgraded node led before the last node was upgraded",
            ),
            NotTested::Backups { reason } => ("", "backups".into(), reason),
            NotTested::CrashStates { reason } => ("", "crash states".into(), reason),
            NotTested::OnCrashStates { name } => {
                let reason = match Prefix::of(name) {
                    Some(Prefix::Finally) => {
                        "a crash kills the drivers: if the command copes with that, name it eventually_"
                    }
                    _ => {
                        "it did not pass in the run itself, it reads the records of a whole run, or no copy got as far as running it"
                    }
                };
                ("on crash states, ", name.clone(), reason)
            }
            NotTested::Command { name, reason } => {
                let reason = match reason {
                    Omission::NoTurn => "the run ended before its first call",
                    Omission::Killed => "no call had a result",
                    Omission::NotChosen => "not chosen",
                };
                ("", name.clone(), reason)
            }
        }
    }
}

/// Describes it so that it can follow "not tested:".
impl fmt::Display for NotTested {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (what, name, reason) = self.words();
        write!(f, "{what}{name} ({reason})")
    }
}

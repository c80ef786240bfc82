//! Describes a failed crash state: the calls before the crash, and the cause of the failure.

use std::collections::BTreeSet;
use std::fmt;
use std::mem::discriminant;
use std::ops::Range;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::pattern;

/// Most lost calls that a sentence names.
const MOST_NAMED: usize = 3;

/// Name of the command of `ordeal crash` that is tested. It has no file, so it is named as sentences need it.
pub const PROGRAM: &str = "the program";
/// Name of the file in the working directory that gets the standard output of the program of `ordeal crash`.
pub const OUTPUT: &str = "output";
/// Name of the directory on the disk of `ordeal crash` in which its commands run.
pub const DATA: &str = "data";
/// Name of their `$HOME` on that disk.
pub const HOME: &str = "home";
/// Name of their `$TMPDIR` on that disk.
pub const TEMPORARY: &str = "tmp";

/// Kind of a call in a recording.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CallKind {
    /// A new file, directory or symbolic link.
    Create,
    /// A further name of an existing file.
    Link,
    /// `unlink` or `rmdir`.
    Delete,
    /// `rename`.
    Rename,
    /// `renameat2` with `RENAME_EXCHANGE`.
    Exchange,
    /// A write.
    Write,
    /// `fallocate` with `FALLOC_FL_PUNCH_HOLE` or `FALLOC_FL_ZERO_RANGE`.
    PunchHole,
    /// The kernel's write of pages that a program had changed through a memory map.
    MappedWrite,
    /// `ftruncate` or `fallocate`.
    Truncate,
    /// `chmod`, `chown`, `utimensat`, `setxattr` or `removexattr`.
    SetAttributes,
    /// `fsync`.
    Fsync,
    /// `fdatasync` or `msync`.
    Fdatasync,
    /// `sync` or `syncfs`.
    Syncfs,
    /// `sync_file_range`.
    SyncFileRange,
    /// A client has got the reply to an operation.
    Reply,
    /// A command of the test has written its output, or a file in its working directory.
    Output,
}

/// Says whether the effect of a call has survived a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fate {
    /// Its whole effect is in the files.
    Kept,
    /// Nothing of its effect is in the files.
    Lost,
    /// A part of its bytes is in the files, or only the new length. After a rename, the file has both names.
    PartlyLost,
    /// A sync that a fault failed with an error.
    Failed,
    /// A sync that a fault answered without writing anything.
    Faked,
    /// A call that looks like a sync, but makes nothing durable.
    NotDurable,
    /// A sync during which the crash came.
    Unfinished,
}

/// One call before a crash, or several writes in a row to one file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CrashCall {
    /// Its kind.
    pub call: CallKind,
    /// Name of the node, such as `n1`. `None` for a reply and for output.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The path in the data directory. For a reply, the operation in words.
    pub subject: String,
    /// The new path of a rename.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// The bytes from the lowest to the highest one that was written. The range of a truncation is empty, and at the new end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<Range<u64>>,
    /// The last line of a command's output, if that line is short.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub printed: Option<String>,
    /// Number of calls.
    pub times: u32,
    /// Time from the last of them to the crash, in microseconds.
    pub before_us: u64,
    /// Whether their effect has survived.
    pub fate: Fate,
}

/// The content that a partly lost write leaves in its file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Remains {
    /// The file ends within the write.
    ShortFile,
    /// The file has its new length, with zeros in place of some or all of the data.
    Zeros,
    /// The file has its new length, with old bytes of the disk in place of the data.
    OldBlocks,
    /// Some sectors have the new data, and others the data from before the write.
    Mixture,
}

/// Why a crash state fails. Copies on similar states have proved it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum CrashCause {
    /// The state fails although all changes survive.
    Kill,
    /// The state fails although all changes survive that the disk had seen, but a kill could not be simulated.
    KillOrMap {
        /// Files whose mapped pages may have been dirty. Empty if a running command was the obstacle.
        mapped: Vec<String>,
    },
    /// The loss of these changes is enough once a reply has promised them.
    MissingSync {
        /// The changes.
        lost: Vec<CrashCall>,
        /// That reply. `None` if the search has not found it.
        before: Option<CrashCall>,
        /// Time from the crash to the next sync of that file or directory in the run, if one came.
        next_sync_us: Option<u64>,
        /// True if the first start made the changes.
        is_of_first_start: bool,
        /// True if the program has called `sync_file_range` where it needs an fsync.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        has_range_sync: bool,
    },
    /// The loss of these changes is harmless unless another change survives.
    Order {
        /// The changes that must reach the disk first.
        lost: Vec<CrashCall>,
        /// The other change.
        kept: CrashCall,
        /// True if the program has called `sync_file_range` where it needs an fsync.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        has_range_sync: bool,
    },
    /// The loss of a part of one write is enough.
    NotAtomic {
        /// The write.
        write: CrashCall,
        /// The content that the write has left.
        remains: Remains,
        /// True if the tear lies within a block of 4 KiB.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_within_block: bool,
    },
    /// The loss of pages whose sync had failed is enough.
    FailedSync {
        /// That sync.
        sync: CrashCall,
    },
    /// The files are wrong after an injected I/O error, without any further crash.
    IoError,
    /// The search ran out of time, or the failure did not repeat.
    NotFound,
}

impl CallKind {
    /// Returns true if only a sync of a directory must make the call durable.
    pub fn changes_name(self) -> bool {
        matches!(
            self,
            CallKind::Create
                | CallKind::Link
                | CallKind::Delete
                | CallKind::Rename
                | CallKind::Exchange
        )
    }
}

impl Fate {
    /// Returns one or two words for a list of calls.
    pub fn words(self) -> &'static str {
        match self {
            Fate::Kept => "kept",
            Fate::Lost => "lost",
            Fate::PartlyLost => "partly lost",
            Fate::Failed => "failed",
            Fate::Faked => "faked",
            Fate::NotDurable => "no effect",
            Fate::Unfinished => "unfinished",
        }
    }
}

impl CrashCall {
    fn path(&self) -> impl fmt::Display {
        // A name may have line breaks or control characters.
        match self.subject.as_str() {
            "" => "the data directory".escape_debug(),
            path => path.escape_debug(),
        }
    }

    /// Returns the sync that makes this change durable: `fsync of log`.
    fn needed_sync(&self) -> String {
        if !self.call.changes_name() {
            return format!("fsync of {}", self.path());
        }
        let new_path = self.to.as_ref().filter(|_| !self.has_kept_old_name());
        let path = new_path.unwrap_or(&self.subject);
        match path.rsplit_once('/') {
            Some((directory, _)) => format!("fsync of the directory {}", directory.escape_debug()),
            None => "fsync of the data directory".into(),
        }
    }

    /// Returns true for a rename after which the file has both names.
    fn has_kept_old_name(&self) -> bool {
        self.call == CallKind::Rename && self.fate == Fate::PartlyLost
    }

    /// Returns true if a command has only created its file of output, which acknowledges nothing.
    pub fn is_empty_output(&self) -> bool {
        self.call == CallKind::Output
            && self.subject == OUTPUT
            && self.bytes.as_ref().is_none_or(Range::is_empty)
    }
}

/// Prints `the rename of db.tmp to db`.
impl fmt::Display for CrashCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path = self.path();
        let to = self.to.as_deref().unwrap_or_default().escape_debug();
        let bytes = self.bytes.clone().unwrap_or_default();
        let length = bytes.end - bytes.start;
        match self.call {
            CallKind::Create => write!(f, "the creation of {path}"),
            CallKind::Link => write!(f, "the creation of the hard link {path}"),
            CallKind::Delete => write!(f, "the removal of {path}"),
            CallKind::Rename if self.has_kept_old_name() => {
                write!(f, "the removal of {path} by its rename to {to}")
            }
            CallKind::Rename => write!(f, "the rename of {path} to {to}"),
            CallKind::Exchange => write!(f, "the exchange of {path} and {to}"),
            CallKind::Write | CallKind::MappedWrite => {
                let mapped = if self.call == CallKind::MappedWrite {
                    " through a memory map"
                } else {
                    ""
                };
                if self.times > 1 {
                    let Range { start, end } = bytes;
                    let times = self.times;
                    write!(
                        f,
                        "{times} writes to {path}{mapped} (offsets {start} to {end})"
                    )
                } else {
                    let noun = if length == 1 { "byte" } else { "bytes" };
                    let offset = bytes.start;
                    write!(
                        f,
                        "the write to {path}{mapped} ({length} {noun} at offset {offset})"
                    )
                }
            }
            CallKind::PunchHole => write!(
                f,
                "the fallocate that clears {length} bytes of {path} at offset {}",
                bytes.start
            ),
            CallKind::Truncate => write!(f, "the resize of {path} to {} bytes", bytes.start),
            CallKind::SetAttributes => write!(f, "the change of the attributes of {path}"),
            CallKind::Fsync => write!(f, "the fsync of {path}"),
            CallKind::Fdatasync => write!(f, "the fdatasync of {path}"),
            CallKind::Syncfs => f.write_str("the syncfs of the whole disk"),
            CallKind::SyncFileRange => write!(f, "the sync_file_range of {path}"),
            CallKind::Reply if self.subject == PROGRAM => f.write_str("the end of the program"),
            CallKind::Reply => write!(f, "the reply to {}", self.subject.escape_debug()),
            CallKind::Output if self.is_empty_output() => f.write_str("the start of the program"),
            CallKind::Output => {
                if self.subject == OUTPUT {
                    f.write_str("the program's output")?;
                } else {
                    write!(f, "the test's write to {path}")?;
                }
                match &self.printed {
                    Some(line) => write!(f, " \"{}\"", line.escape_debug()),
                    None => Ok(()),
                }
            }
        }
    }
}

/// Names the first calls of a list.
fn listed(calls: &[CrashCall]) -> String {
    let named: Vec<String> = calls
        .iter()
        .take(MOST_NAMED)
        .map(ToString::to_string)
        .collect();
    match calls.len() - named.len() {
        0 => named.join(" and "),
        1 => format!("{} and 1 more change", named.join(", ")),
        more => format!("{} and {more} more changes", named.join(", ")),
    }
}

fn needed_syncs(lost: &[CrashCall]) -> String {
    let mut syncs = Vec::new();
    for sync in lost.iter().map(CrashCall::needed_sync) {
        if !syncs.contains(&sync) {
            syncs.push(sync);
        }
    }
    syncs.truncate(MOST_NAMED);
    syncs.join(" or an ")
}

/// Prints sentences that can follow `The cause: `.
impl fmt::Display for CrashCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write_finding(f)?;
        match self {
            CrashCause::MissingSync {
                has_range_sync: true,
                ..
            }
            | CrashCause::Order {
                has_range_sync: true,
                ..
            } => f.write_str(
                " The program calls sync_file_range there, but that call makes nothing durable.",
            ),
            CrashCause::NotAtomic {
                is_within_block: true,
                ..
            } => f.write_str(
                " The tear is inside a 4 KiB block, as a disk with 512-byte sectors allows.",
            ),
            _ => Ok(()),
        }
    }
}

impl CrashCause {
    /// Returns true if both causes are of one kind, and blame files whose names differ at most in numbers. A cause that blames
    /// no call, such as a kill, is like no other, because different bugs can share it.
    pub fn is_like(&self, other: &CrashCause) -> bool {
        discriminant(self) == discriminant(other)
            && !self.blamed_calls().is_empty()
            && self.blamed_patterns() == other.blamed_patterns()
    }

    /// Names the files of the calls that it blames.
    pub fn files(&self) -> String {
        let paths = self
            .blamed_calls()
            .iter()
            .map(|call| call.path().to_string());
        Vec::from_iter(BTreeSet::from_iter(paths)).join(" and ")
    }

    /// Returns the calls whose loss or failure is the cause.
    pub fn blamed_calls(&self) -> &[CrashCall] {
        match self {
            CrashCause::MissingSync { lost, .. } | CrashCause::Order { lost, .. } => lost,
            CrashCause::NotAtomic { write: call, .. } | CrashCause::FailedSync { sync: call } => {
                std::slice::from_ref(call)
            }
            CrashCause::Kill
            | CrashCause::KillOrMap { .. }
            | CrashCause::IoError
            | CrashCause::NotFound => &[],
        }
    }

    /// The name of a file and its data need different syncs, so the flag is true for a change of a name.
    fn blamed_patterns(&self) -> BTreeSet<(bool, String)> {
        let calls = self.blamed_calls().iter();
        calls
            .map(|call| (call.call.changes_name(), pattern(Path::new(&call.subject))))
            .collect()
    }

    fn write_finding(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CrashCause::Kill => f.write_str(
                "a kill is enough. The state fails although every write survives, so no fsync can fix it.",
            ),
            CrashCause::KillOrMap { mapped } if mapped.is_empty() => f.write_str(
                "the crash itself is enough. The state fails although every write survives, so no fsync can fix it.",
            ),
            CrashCause::KillOrMap { mapped } => write!(
                f,
                "the state fails although every write call survives. So either a kill is enough, or an msync is missing for changes through the memory map of {}.",
                mapped.join(" or ").escape_debug()
            ),
            CrashCause::MissingSync {
                lost,
                before,
                next_sync_us,
                is_of_first_start,
                ..
            } => {
                write!(f, "an {} is missing", needed_syncs(lost))?;
                if *is_of_first_start {
                    f.write_str(" in the first start")?;
                } else if let Some(before) = before {
                    write!(f, " before {before}")?;
                }
                write!(f, ". The crash undoes {}, and that alone causes the failure.", listed(lost))?;
                match next_sync_us {
                    Some(us) => write!(f, " The next such fsync ended {:.1} ms later.", *us as f64 / 1e3),
                    None => Ok(()),
                }
            }
            CrashCause::Order { lost, kept, .. } => write!(
                f,
                "two changes must reach the disk in order. The state fails if it has {kept} but lacks {}. An {} must come before the change that survived.",
                listed(lost),
                needed_syncs(lost)
            ),
            CrashCause::NotAtomic { write, remains, .. } => {
                let remains = match remains {
                    Remains::ShortFile => "the file ends in the middle of the new data",
                    Remains::Zeros => "the file has its new length, but zeros in place of new data",
                    Remains::OldBlocks => {
                        "the file has its new length, but old bytes of the disk in place of new data"
                    }
                    Remains::Mixture => "some sectors have the new data, and the others the old data",
                };
                write!(
                    f,
                    "{write} is not atomic. After a power loss {remains}, and the recovery does not handle that."
                )
            }
            CrashCause::FailedSync { sync } => write!(
                f,
                "a failed fsync was ignored. After {sync} had failed with EIO, the program went on as if its changes were durable. Another fsync does not help, because the kernel does not write the failed pages of a file again."
            ),
            CrashCause::IoError => f.write_str(
                "the error is not handled. The files are still wrong when the disk works again.",
            ),
            CrashCause::NotFound => f.write_str(
                "Ordeal has not found it, because the failure did not repeat on similar states, or the time ran out.",
            ),
        }
    }
}

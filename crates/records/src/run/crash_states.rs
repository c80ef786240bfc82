//! The crash states of a run, and the results of their copies (`crash-states.json`).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use sandbox_types::disk::crash::{CrashCall, CrashCause, Fate};
use sandbox_types::disk::io_error::{AfterError, IoError};
use sandbox_types::disk::{Change, DiskCall, Lost, LostChange};
use serde::{Deserialize, Serialize};

use crate::run::copies::CopyResult;

/// Directory with a numbered directory for each state. After the run it has only those that have failed.
pub const DIRECTORY: &str = "crash-states";
/// Directory in a failed state with the records of its run, which a replay needs.
pub const RECORDS: &str = "records";

/// Name of the script in a failed state that starts all nodes of a cluster.
pub const START_ALL: &str = "start-all.sh";
/// Ending of the archive that stands for the directory of a state among the artifacts of a CI job.
pub const ARCHIVE: &str = ".tar.gz";

/// Returns the name of the script in a failed state that starts a node.
pub fn script(node: &str) -> String {
    format!("start-{node}.sh")
}

/// Content of the file.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct CrashStatesFile {
    pub format: crate::Format,
    /// Number of states whose files were built.
    pub saved: usize,
    /// Number of states with a result, also those of `opened`.
    pub tested: usize,
    /// Number of states that only one node had to open, and did.
    pub opened: usize,
    /// The kinds of the tested states.
    pub kinds: BTreeSet<String>,
    /// `None` if the promises allow the loss of acknowledged writes.
    pub replies: Option<Replies>,
    pub place: Place,
    /// The states that have failed or are undecided, and the first ones that have passed.
    pub copies: Vec<StartedState>,
    /// Seconds spent on the states, without the searches for causes and the waits for slow copies.
    #[serde(default)]
    pub examination_s: f64,
    /// `None` for a replay.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub coverage: Option<Coverage>,
    /// A command, check or assertion that has failed on a state [of the first start](Recorded::has_nothing_at_stake). It may only
    /// miss what the test's own setup creates, so it fails no run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_start: Option<String>,
    /// True if no failed state has ended the examination.
    #[serde(default)]
    pub went_on_after_failures: bool,
}

/// How much of a run its tested states cover.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Coverage {
    /// Number of the run's own kinds of crash points with a tested state.
    pub tested_kinds: usize,
    /// The other kinds, the rarest first.
    pub untested_kinds: Vec<String>,
    /// Number of the tested kinds that some sort of loss, such as a torn write, has not reached.
    #[serde(default)]
    pub partly_tested_kinds: usize,
    /// Number of crash points, and of those with a tested state.
    pub points: usize,
    pub tested_points: usize,
    /// True if every state of every crash point was tested.
    pub is_complete: bool,
    /// Times of the earliest and the latest tested state, in nanoseconds since the run began.
    pub tested_ns: [u64; 2],
    /// Number of tested states that follow an earlier crash.
    pub second_crashes: usize,
    /// Number of copies that got writes after their recovery.
    pub loaded_copies: usize,
    /// Names of the maintenance tasks that some of those copies have run before their restart.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub tasks: BTreeSet<String>,
    /// Number of failed states, also those that only repeat a failure.
    pub failed: usize,
    /// The reasons why some states could not be tested, each as a clause.
    pub limits: Vec<String>,
    /// Names of the user's commands and checks that have decided on a copy, or have hung on one.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub judged_by: BTreeSet<String>,
    /// `None` unless `--errors` was given.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub errors: Option<TestedErrors>,
}

/// The I/O errors that `ordeal crash --errors` has injected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestedErrors {
    /// Number of the runs of the program with a failed call or a full disk.
    pub runs: usize,
    /// Number of the kinds of calls that those runs have hit.
    pub kinds: usize,
    /// Number of the states that were tested after those errors.
    pub states: usize,
    /// Number of the runs of the check with a failed read.
    pub reads: usize,
}

/// Counts of the acknowledged writes whose values the disks looked for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replies {
    /// Number of writes whose value was in a file at the reply.
    pub measured: u64,
    /// Number of measured writes that were durable on too few disks.
    pub early: u64,
}

/// The addresses and paths of a run, which its saved files may name. A replay needs the same.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Place {
    pub subnet: [u8; 2],
    pub port: u16,
    /// Path of each node's data.
    pub data: BTreeMap<String, String>,
    /// Digest of the program under test and of its system file.
    pub program: u32,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StartedState {
    pub state: CrashState,
    #[serde(flatten)]
    pub result: CopyResult,
}

/// The files that a crash of all nodes would have left at one instant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CrashState {
    pub number: u32,
    /// The instant, in nanoseconds since the run began.
    pub at_ns: u64,
    pub crash: Crash,
    pub moment: Moment,
    /// The lost changes of each node that lost any.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub lost: BTreeMap<String, Lost>,
    /// Nodes that start only after the others have had the time to elect a leader.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub late_nodes: Vec<String>,
    /// Its details from the recording.  `None` if no recording has produced the state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recorded: Option<Recorded>,
}

/// The details of a state that come from the recording of the disks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recorded {
    /// Kind of its crash point, such as `sync log after append to log`.
    pub kind: String,
    /// The call or the reply at which the crash comes.
    pub point: Option<CrashCall>,
    /// The last calls before the crash, each kept or lost. Empty unless the state has failed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub calls: Vec<CrashCall>,
    /// `None` if nobody has searched for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<CrashCause>,
    /// For a crash of a copy: the state on which that copy had started. Both have the same `at_ns`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_crash: Option<Box<CrashState>>,
    /// True for a state of `ordeal crash`, whose user knows neither nodes nor copies.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_of_program: bool,
    /// True if the crash comes during the first start or loses its changes, and no write was acknowledged before it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_nothing_at_stake: bool,
    /// For `--dump`: the lines in which the state's output differs from that at the last acknowledgement, each after `-` or `+`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub difference: Vec<String>,
    /// For `--errors`: the injected error that has come before the state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after_error: Option<AfterError>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Crash {
    Kill,
    PowerLoss,
}

/// The crash point of a state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Moment {
    /// A node had just taken a step on its disk.
    Step {
        node: String,
        call: DiskCall,
        path: String,
    },
    /// A client had just got a reply, or a command had written its output.
    Reply {
        key: String,
        /// `None` unless the operation wrote a value.
        value: Option<i64>,
        /// Number of disks on which its value was durable.
        durable_on: usize,
        /// A node that had written the value without a sync, and that file.
        unsynced: Option<(String, String)>,
    },
}

impl CrashState {
    /// Returns its directory, relative to the run's.
    pub fn files(&self) -> String {
        format!("{DIRECTORY}/{}", self.number)
    }

    /// Returns the node whose disk explains the state best.
    pub fn node(&self) -> Option<&str> {
        match &self.moment {
            Moment::Step { node, .. } => Some(node),
            Moment::Reply { unsynced, .. } => unsynced.as_ref().map(|(node, _)| node.as_str()),
        }
    }

    /// Returns the state and the one before it, the earlier first.
    pub fn crashes(&self) -> impl Iterator<Item = &CrashState> {
        let first = self
            .recorded
            .as_ref()
            .and_then(|it| it.first_crash.as_deref());
        first.into_iter().chain([self])
    }

    /// Returns how much it takes to reach the state: the harshest of its crashes, and then their number.
    pub fn severity(&self) -> (Option<Crash>, usize) {
        let harshest = self.crashes().map(|state| state.crash).max();
        (harshest, self.crashes().count())
    }

    /// Returns true for a state of `ordeal crash`.
    pub fn is_of_program(&self) -> bool {
        self.recorded.as_ref().is_some_and(|it| it.is_of_program)
    }

    /// Returns true for a crash in the first start, before any write was acknowledged.
    pub fn has_nothing_at_stake(&self) -> bool {
        let recorded = self.recorded.as_ref();
        recorded.is_some_and(|recorded| recorded.has_nothing_at_stake)
    }

    /// Returns the injected I/O error that has come before the state.
    pub fn after_error(&self) -> Option<&AfterError> {
        self.recorded.as_ref()?.after_error.as_ref()
    }

    /// Returns false if the state has the files that a command has left after an I/O error.
    pub fn has_crashed(&self) -> bool {
        self.after_error().is_none_or(|after| !after.is_final)
    }

    /// Describes the I/O error before the state, and the crash before a failed read. `None` if there was no error.
    pub fn error_in_words(&self) -> Option<String> {
        let after = self.after_error()?;
        Some(match (&after.error, self.crashes().next()) {
            (IoError::Read { .. }, Some(first)) => {
                format!("{first}; then a restart, in which {after}")
            }
            _ => after.to_string(),
        })
    }

    /// Returns the last calls before the crash.
    pub fn calls(&self) -> &[CrashCall] {
        self.recorded.as_ref().map_or(&[], |it| &it.calls)
    }

    /// Returns the lines in which its dump is wrong.
    pub fn difference(&self) -> &[String] {
        self.recorded.as_ref().map_or(&[], |it| &it.difference)
    }

    /// Returns the cause that copies on similar states have proved.
    pub fn cause(&self) -> Option<&CrashCause> {
        self.recorded.as_ref()?.cause.as_ref()
    }

    /// Returns the cause as sentences that can follow `The cause: `. `None` if nobody has searched for the cause.
    pub fn cause_sentences(&self) -> Option<String> {
        let cause = self.cause()?;
        let first_crash = self.recorded.as_ref()?.first_crash.as_ref();

        // The search varies only the last crash, so it cannot show that the failure needs no power loss at all.
        match (cause, first_crash.and_then(|first| first.discarded())) {
            (CrashCause::Kill | CrashCause::KillOrMap { .. }, Some(discarded)) => Some(format!(
                "the state fails although every write call survives the second crash. But the failure may need the first crash, in which {discarded}."
            )),
            _ => Some(cause.to_string()),
        }
    }

    /// Says in whole sentences why it fails. Without a proved cause, it says only what the crash has discarded.
    pub fn cause_in_words(&self) -> Option<String> {
        let discarded = self
            .discarded()
            .map(|clause| format!("In this state, {clause}."));
        match (self.cause_sentences(), discarded) {
            (Some(cause), Some(discarded)) if self.cause() == Some(&CrashCause::NotFound) => {
                Some(format!("The cause: {cause} {discarded}"))
            }
            (Some(cause), _) => Some(format!("The cause: {cause}")),
            (None, discarded) => discarded,
        }
    }

    /// Returns the crash point as words that follow the crash: `right after the rename of a to b`.
    pub fn point_in_words(&self) -> String {
        let point = self.recorded.as_ref().and_then(|it| it.point.as_ref());
        match (point, &self.moment) {
            (Some(point), _) => {
                let is_unfinished = matches!(point.fate, Fate::Unfinished | Fate::PartlyLost);
                let when = if is_unfinished {
                    "during"
                } else {
                    "right after"
                };
                let node = point.node.iter().filter(|_| !self.is_of_program());
                let node = node.map(|node| format!(" on {node}"));
                format!("{when} {point}{}", String::from_iter(node))
            }
            (None, Moment::Step { node, call, path }) => {
                format!("right after {node} did '{call} {}'", path.escape_debug())
            }
            (None, Moment::Reply { key, value, .. }) => match value {
                Some(value) => format!("right after the reply to the write of {value} to {key}"),
                None => format!("right after the reply to a delete of {key}"),
            },
        }
    }

    /// Says what the crash has discarded, as a clause. `None` if it discarded nothing.
    pub fn discarded(&self) -> Option<String> {
        // Only in a state without a recording is `unsynced` the file with the value.
        if let Moment::Reply {
            value: Some(value),
            unsynced: Some((node, file)),
            ..
        } = &self.moment
            && self.recorded.is_none()
            && let Some(lost) = self.lost.get(node)
        {
            let missing = if lost.pages == 0 {
                "no sync of the directory had made that file durable"
            } else {
                "no sync had made it durable"
            };
            let file = file.escape_debug();
            return Some(format!(
                "{node} had written {value} to {file}, and {missing}"
            ));
        }

        let own = self.node().and_then(|node| self.lost.get_key_value(node));
        let (node, lost) = own.or_else(|| self.lost.iter().next())?;
        let needs_directory = |change: &LostChange| !matches!(change.lost, Change::Data { .. });
        let sync = if lost.files.iter().all(needs_directory) {
            "no sync of the directory"
        } else {
            "no sync"
        };
        let node = if self.is_of_program() {
            "the disk"
        } else {
            node
        };
        Some(format!("{node} lost {lost}, which {sync} had made durable"))
    }
}

/// Prints `a power loss at 5.244 s, right after the rename of db.tmp to db on n1`.
impl fmt::Display for CrashState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.error_in_words() {
            Some(error) if self.has_crashed() => write!(f, "{error}; then ")?,
            Some(error) => return f.write_str(&error),
            None => {}
        }

        let point = self.point_in_words();
        match self
            .recorded
            .as_ref()
            .and_then(|it| it.first_crash.as_ref())
        {
            Some(first) => write!(f, "{first}, then a restart, and {} {point}", self.crash),
            None => write!(
                f,
                "{} at {:.3} s, {point}",
                self.crash,
                self.at_ns as f64 / 1e9
            ),
        }
    }
}

impl fmt::Display for Crash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Crash::Kill => "a kill",
            Crash::PowerLoss => "a power loss",
        })
    }
}

/// Counts of a run's crash states, for its figures.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// Number of states on which a node or a copy has started.
    pub started: usize,
    /// Checksums of their kinds. A night counts the different ones.
    pub kinds: BTreeSet<u32>,
}

impl CrashStatesFile {
    pub fn counts(&self) -> Counts {
        let checksum = |kind: &String| crc32c::crc32c(kind.as_bytes());

        Counts {
            started: self.tested,
            kinds: self.kinds.iter().map(checksum).collect(),
        }
    }
}

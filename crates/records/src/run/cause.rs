//! Causes of crashes, failed starts and failed recoveries. They are part of `ending.json`.

use std::fmt;

use nix::sys::signal::Signal;
use serde::{Deserialize, Serialize};

use crate::run::logs;
use stdx::word::word_enum;

/// Everything that the harness knows about why one node failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cause {
    /// Kind of the failure.
    pub kind: Kind,
    /// Name of the node, such as `n1`.
    pub node: String,
    /// Time at which the harness saw the end or gave up waiting, in nanoseconds since the run began.
    pub time_ns: u64,
    /// End of the node, such as `exited with 2`. `None` if it still ran.
    pub exit: Option<String>,
    /// The same as a value, without how it came about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end: Option<End>,
    /// Step of the start that a running node had not passed, with its last error.
    pub waits_for: Option<String>,
    /// Line that says why. `None` if the log has none since the node's last start.
    pub line: Option<LogLine>,
    /// Where the program failed.
    #[serde(default, skip_serializing_if = "Site::is_unknown")]
    pub site: Site,
}

/// Where in its code a program has failed, by its log or by the stack of its dying thread.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Site {
    /// The first functions of the program, the innermost first.
    pub functions: Vec<String>,
    /// The exact spot.
    pub source: Option<SourceLine>,
    /// True if other bugs may have the same message and functions, as when the compiler has inlined theirs.
    pub is_uncertain: bool,
}

impl Site {
    fn is_unknown(&self) -> bool {
        *self == Site::default()
    }
}

/// A line of source. It identifies a place only within one build.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceLine {
    /// `wal.rs:90`, or else an address such as `db+0x1139`.
    pub line: String,
    /// Digest of the script, or of the node's programs.
    pub build: String,
}

impl SourceLine {
    /// Returns true if the two are certainly different places.
    pub fn differs_from(&self, other: &SourceLine) -> bool {
        self.build == other.build && self.line != other.line
    }
}

/// How a program of a node ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct End {
    /// Name of the program, if the node has several.
    pub program: Option<String>,
    /// Its exit status.
    pub status: Status,
}

/// Exit status of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Status {
    /// It exited with this code.
    Code(i32),
    /// This signal killed it.
    Signal(i32),
}

impl Status {
    /// Returns the signal that ended the program, also if a shell or an init process has turned it into an exit code.
    pub fn signal(self) -> Option<Signal> {
        const OFFSET: i32 = 128;

        let number = match self {
            Status::Signal(number) => number,
            Status::Code(code) => code - OFFSET,
        };
        Signal::try_from(number).ok()
    }
}

/// Prints `(patroni) exited with 1`. Keys of failures have these words, so they must not change.
impl fmt::Display for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(program) = &self.program {
            write!(f, "({program}) ")?;
        }

        match self.status {
            Status::Code(code) => write!(f, "exited with {code}"),
            Status::Signal(number) => match Signal::try_from(number) {
                Ok(name) => write!(f, "killed by signal {number} ({name})"),
                Err(_) => write!(f, "killed by signal {number}"),
            },
        }
    }
}

/// Kind of a node's failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// The node ended by itself.
    Crash,
    /// The cluster did not become ready.
    FailedStart,
    /// The cluster did not recover after the last heal.
    FailedRecovery,
    /// The node or a command printed the report of a sanitizer, or a line of `[log] never`. Or a fatal signal ended a command.
    ForbiddenLine,
}

/// Follows the names of the silent nodes. Known entries have these words in their patterns.
pub const DID_NOT_ANSWER: &str = "did not answer";

/// What kept a group of nodes from recovering.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Obstacle {
    /// What was wrong.
    pub state: Unrecovered,
    /// Name of a node that it concerns.
    pub node: Option<String>,
    /// The last error that a client got.
    pub error: Option<String>,
}

word_enum! {
    /// State of a cluster that has not recovered. The words are keys of failures.
    pub enum Unrecovered {
        /// A node does not answer.
        Silent = "a node does not answer",
        /// A node answers each probe with an error of its own.
        Refuses = "a node answers only with errors",
        /// No node leads.
        NoLeader = "no node leads",
        /// No node led until a member whose removal was acknowledged ran again.
        NeedsRemoved = "the cluster needs a removed member",
        /// A node does not follow the leader, or has not caught up.
        Behind = "a node stays behind",
        /// A node still says that its disk is full.
        DiskFull = "a disk stays full",
        /// Writes fail.
        NoWrites = "writes fail",
        /// Reads of some keys fail, as when one shard stays away.
        Unreadable = "some keys cannot be read",
        /// A queue says that it has messages, but does not deliver them.
        HeldBack = "messages are held back",
        /// A watch neither reports the last change nor fails.
        SilentWatch = "a watch stays silent",
        /// The key of an abandoned lease stays.
        EndlessLease = "a lease does not expire",
        /// Nobody can take an abandoned lock.
        EndlessLock = "a lock does not expire",
        /// A client that was kept through the faults gets only errors, and none says that it has ended.
        StuckSession = "a session neither works nor ends",
    }
}

/// Line of a log, and its place.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogLine {
    /// Path of the log in the run folder, such as `nodes/n1.log`.
    pub log: String,
    /// Number of bytes before the line.
    pub offset: u64,
    /// Number of the line, from 1.
    pub number: u64,
    /// The line. If a message spans several lines, as a Python traceback does, it has their gist.
    pub text: String,
    /// The same without the time stamp and the level.
    pub message: String,
    /// The first functions of the program in its stack trace, the innermost first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub place: Vec<String>,
    /// Reason why the harness chose the line.
    pub sign: Sign,
}

/// Evidence that a line names a cause, the weakest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Sign {
    /// None: the program printed it last, but prints such lines while all is well.
    Routine,
    /// The program printed it last, and it may be the reason.
    LastLine,
    /// It is a warning that a program which still runs has given up, or is its last line and complains.
    Warning,
    /// It has words such as "cannot", or is an error that other failures often cause.
    Complaint,
    /// It has the level "error".
    Error,
    /// It has the level "fatal" or "critical".
    Fatal,
    /// It is a panic, a failed assertion, an uncaught exception or a fatal signal.
    Panic,
    /// It matches a pattern of the system file.
    Pattern,
}

/// Quotes the line with its place: `panic: no log (nodes/n1.log:25)`.
impl fmt::Display for LogLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({}:{})", self.text, self.log, self.number)
    }
}

/// Describes the cause with a clause: `n1 exited with 2: panic: no log (nodes/n1.log:25)`.
impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let node = &self.node;
        match (&self.exit, &self.line) {
            (Some(exit), Some(line)) if line.sign <= Sign::LastLine => {
                write!(f, "{node} {exit}, and last printed: {line}")?;
            }
            (Some(exit), Some(line)) => write!(f, "{node} {exit}: {line}")?,
            (Some(exit), None) => write!(f, "{node} {exit}, and its log names no cause")?,
            (None, Some(line)) if node == logs::NO_NODE => write!(f, "{line}")?,
            (None, Some(line)) if line.log == logs::OF_ACTIONS => write!(f, "on {node}, {line}")?,
            (None, Some(line)) if self.kind == Kind::ForbiddenLine => {
                write!(f, "{node} logged: {line}")?
            }
            (None, Some(line)) => write!(f, "{node} still runs, and logged: {line}")?,
            (None, None) => write!(f, "{node} still runs, and its log names no cause")?,
        }
        // The line says more than the step, and `ending.json` has both.
        let has_cause = self.kind == Kind::FailedRecovery
            && self
                .line
                .as_ref()
                .is_some_and(|line| line.sign >= Sign::Error);
        match self.waits_for.as_ref().filter(|_| !has_cause) {
            Some(step) => write!(f, "; Ordeal waited for {step}"),
            None => Ok(()),
        }
    }
}

/// Number of causes that a message describes.
const DESCRIBED: usize = 3;

/// Adds the first causes to a message, each as a sentence of its own. Equal ones share a sentence.
pub fn explained(mut message: String, causes: &[Cause]) -> String {
    fn gist(cause: &Cause) -> impl PartialEq {
        let message = cause.line.as_ref().map(|line| &line.message);
        (
            &cause.exit,
            &cause.waits_for,
            message,
            &cause.site.functions,
        )
    }
    let mut groups: Vec<(&Cause, Vec<&str>)> = Vec::new();
    for cause in causes {
        match groups
            .iter_mut()
            .find(|(first, _)| gist(first) == gist(cause))
        {
            Some((_, others)) => others.push(&cause.node),
            None => groups.push((cause, Vec::new())),
        }
    }
    for (cause, others) in groups.iter().take(DESCRIBED) {
        message += &format!(". {cause}");
        if !others.is_empty() {
            message += &format!(" (likewise {})", others.join(", "));
        }
    }
    if groups.len() > DESCRIBED {
        message += ". verdict.json has more";
    }
    message
}

/// Returns the parts of the descriptions of these causes that are the database's own words.
pub fn quotes(causes: &[Cause]) -> Vec<String> {
    let lines = causes
        .iter()
        .filter_map(|cause| Some(cause.line.as_ref()?.to_string()));
    let steps = causes.iter().filter_map(|cause| cause.waits_for.clone());
    lines.chain(steps).collect()
}

//! Where the threads of a node were when it hung or crashed: `stacks.jsonl`, and the same for people in `stacks.txt`.

use std::fmt;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::path::Path;

use checker::terminal;
use sandbox_types::stacks::Missing;
use serde::{Deserialize, Serialize};

use crate::run::cause::{End, Status};
use console::counts::counted;

/// File with one [`Dump`] in each line. Most runs have none.
pub const FILE: &str = "stacks.jsonl";
/// File with the same as text.
pub const TEXT: &str = "stacks.txt";
/// Most bytes that are read of the file.
const LARGEST_BYTES: u64 = 32 << 20;

/// The stacks of one node at one moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dump {
    /// Name of the node, such as `n1`.
    pub node: String,
    /// Time in nanoseconds since the run began.
    pub time_ns: u64,
    /// Why it was taken.
    pub occasion: Occasion,
    /// Threads with equal stacks, the most telling first.
    pub groups: Vec<Group>,
    /// Number of groups beyond the limit.
    pub omitted: usize,
}

/// Why stacks were taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Occasion {
    /// The node did not become ready.
    FailedStart,
    /// The node did not recover, or the cluster did not and no node is to blame.
    FailedRecovery,
    /// The cluster stood still, or the node did not catch up, although a core was healthy.
    Standstill,
    /// The node did not end when it was asked to.
    Shutdown,
    /// Another node was stuck.
    Bystander,
    /// A thread got this fatal signal.
    Crash(i32),
}

/// Threads that have the same stack, or lack one for the same reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    /// Kind of the threads.
    pub kind: Kind,
    /// Their number.
    pub count: usize,
    /// The first different titles of their processes, or the names of Java's threads.
    pub names: Vec<String>,
    /// What Go or Java says about them, such as `chan receive`. Without a stack it is their place in the kernel.
    pub state: Option<String>,
    /// Their calls, the innermost first.
    pub frames: Vec<Frame>,
    /// True if the stack may go on beyond the last frame.
    pub is_cut: bool,
    /// Why there are no frames.
    pub missing: Option<Missing>,
}

/// Kind of a thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// A thread of the kernel.
    Thread,
    /// A goroutine, as Go has printed it.
    Goroutine,
    /// A thread as Java has printed it.
    JavaThread,
}

/// One call on a stack.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Frame {
    /// Name of the function, or else `library+offset`.
    pub function: String,
    /// Its source line, or else the name of its program or library.
    pub place: String,
}

impl Frame {
    /// Returns true if it belongs to the library or the runtime of a language.
    pub fn is_of_runtime(&self) -> bool {
        const LIBRARIES: [&str; 4] = ["libc.", "libc-", "libpthread", "ld-"];
        const FUNCTIONS: &str =
            "runtime. internal/ sync.runtime_ java. jdk. sun. std:: <std:: core:: <alloc:: __libc_";

        LIBRARIES
            .iter()
            .any(|library| self.place.starts_with(library))
            || FUNCTIONS
                .split(' ')
                .any(|start| self.function.starts_with(start))
            || self.function == "_start"
    }
}

impl Dump {
    /// Says whose stacks these are, and of which moment.
    pub fn heading(&self) -> String {
        let node = &self.node;
        let at = format!("at {:.1} s", self.time_ns as f64 / 1e9);

        match self.occasion {
            Occasion::FailedStart => format!("Where {node} waited {at}, when it had not started"),
            Occasion::FailedRecovery => {
                format!("Where {node} waited {at}, after the failed recovery")
            }
            Occasion::Standstill => format!("Where {node} waited {at}, during the standstill"),
            Occasion::Shutdown => format!("Where {node} waited {at}, when it had not shut down"),
            Occasion::Bystander => {
                format!("Where {node} waited {at}, while another node was stuck")
            }
            Occasion::Crash(signal) => {
                let end = End {
                    program: None,
                    status: Status::Signal(signal),
                };
                format!("Where a process of {node} was {end}")
            }
        }
    }

    /// Appends it to both files of a run.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn append_to(&self, directory: &Path) -> io::Result<()> {
        let append = |name: &str, text: String| {
            let mut file = File::options()
                .create(true)
                .append(true)
                .open(directory.join(name))?;
            file.write_all(text.as_bytes())
        };

        append(FILE, serde_json::to_string(self)? + "\n")?;
        append(TEXT, self.to_string())
    }
}

/// Returns the dumps of a run. No verdict rests on them, so a damaged line is left out.
pub fn read(directory: &Path) -> Vec<Dump> {
    let Ok(file) = File::open(directory.join(FILE)) else {
        return Vec::new();
    };

    let lines = BufReader::new(file.take(LARGEST_BYTES)).split(b'\n');
    lines
        .map_while(Result::ok)
        .filter_map(|line| serde_json::from_slice(&line).ok())
        .collect()
}

impl Group {
    /// Names its threads: `3 goroutines of etcd [chan receive]`.
    pub fn label(&self) -> String {
        let names = self.names.join(", ");
        let label = match (self.kind, self.count) {
            (Kind::Thread, 1) => names,
            (Kind::Thread, count) => format!("{count} threads of {names}"),
            (Kind::Goroutine, count) => format!("{} of {names}", counted(count, "goroutine")),
            (Kind::JavaThread, 1) => format!("thread {names}"),
            (Kind::JavaThread, count) => format!("{count} threads such as {names}"),
        };

        match &self.state {
            Some(state) => format!("{label} [{state}]"),
            None => label,
        }
    }

    /// Returns its label, and an indented line for each frame. None has a control character.
    pub fn lines(&self) -> Vec<String> {
        let frames = self.frames.iter().map(|Frame { function, place }| {
            if function.starts_with(&format!("{place}+")) {
                format!("    {function}")
            } else {
                format!("    {function} ({place})")
            }
        });
        let end = self.lack().or_else(|| self.is_cut.then(|| "…".into()));

        std::iter::once(self.label())
            .chain(frames)
            .chain(end.map(|end| format!("    {end}")))
            .map(|line| terminal::one_line(&line).into())
            .collect()
    }

    /// Says why it has no stack. `None` if it has one.
    pub fn lack(&self) -> Option<String> {
        let remedy = match self.missing? {
            Missing::Refused => "; a container needs --cap-add SYS_PTRACE",
            _ => "",
        };
        Some(format!("no stack, because {}{remedy}", self.missing?))
    }
}

impl fmt::Display for Dump {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "== {}\n", self.heading())?;

        for group in &self.groups {
            writeln!(f, "{}\n", group.lines().join("\n"))?;
        }

        if self.omitted > 0 {
            writeln!(f, "{} left out\n", counted(self.omitted, "more stack"))?;
        }
        Ok(())
    }
}

//! The commands that a run calls beside its nodes: tasks, hooks, loaders, backups, checks and the user's tests.
//!
//! They are part of the system under test. So an [`Output`] searches what each prints, as the log of a node is searched. And one that
//! works on a node's files ends when that node loses power.

mod log;
mod marks;
mod output;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, Weak};
use std::time::{Duration, Instant};

use records::node::NodeId;
use sandbox::disk::Disk;
use sandbox::process::{Exit, ProcessTree, Surroundings};
use stdx::sync::lock;

use log::ToolLog;
use log_search::Patterns;

pub(crate) use log::Report;
pub(crate) use marks::Marks;
use marks::RecordedCommand;
pub use output::{Output, Printed};

/// One call of a command.
#[derive(Clone, Debug)]
pub struct Tool {
    /// Its name in a sentence, such as `the action scrub`.
    pub name: String,
    /// The node that it is called for.
    pub node: Option<NodeId>,
}

/// How a command has ended.
#[derive(Debug)]
pub enum End {
    /// All its processes have ended.
    Exited(Exit),
    /// It was killed at its time limit.
    Late {
        /// The end of its first process, if only others were left.
        first: Option<Exit>,
    },
    /// It was killed, because it worked on the files of this node.
    WithNode(NodeId),
    /// The harness could not start or follow it.
    Error(io::Error),
}

impl End {
    /// Returns a clause such as `exited with 1`. `None` after a success.
    pub fn problem(&self, within: Duration) -> Option<String> {
        match self {
            End::Exited(exit) if exit.status.success() => None,
            End::Exited(exit) => Some(exit.status_only()),
            End::Late { .. } => Some(format!(
                "did not end within {} and was killed",
                humantime::format_duration(within)
            )),
            End::WithNode(node) => Some(format!("was killed when {node} lost power or its disk")),
            End::Error(error) => Some(error.to_string()),
        }
    }
}

/// The commands of one cluster.
#[derive(Debug)]
pub struct Tools {
    folder: PathBuf,
    patterns: OnceLock<Patterns>,
    /// The directory of the nodes, as commands see it.
    nodes: OnceLock<PathBuf>,
    log: Mutex<ToolLog>,
    running: Mutex<Vec<Weak<Running>>>,
    impaired: Mutex<BTreeMap<NodeId, Impairment>>,
    marks: OnceLock<Arc<Marks>>,
}

#[derive(Debug)]
struct Running {
    tree: ProcessTree,
    began: Instant,
    /// Its program and its arguments.
    words: Vec<Vec<u8>>,
    /// The node in whose container it runs.
    container: Option<NodeId>,
    ended_with: OnceLock<NodeId>,
    /// It is dropped after `tree`, so the mark of the end follows the command's last call.
    _recorded: Option<RecordedCommand>,
}

/// The faults that may make the programs of a node fail.
#[derive(Debug, Default)]
struct Impairment {
    owners: BTreeSet<u64>,
    last_heal: Option<Instant>,
}

/// No command starts while this lives.
pub(crate) struct Barrier<'a> {
    _running: MutexGuard<'a, Vec<Weak<Running>>>,
}

impl Tools {
    pub(crate) fn new(folder: &Path) -> Tools {
        Tools {
            folder: folder.into(),
            patterns: OnceLock::new(),
            nodes: OnceLock::new(),
            log: Mutex::default(),
            running: Mutex::default(),
            impaired: Mutex::default(),
            marks: OnceLock::new(),
        }
    }

    /// Sets the patterns of the system file and the directory of the nodes, before the first command.
    pub fn set_up(&self, patterns: &Patterns, nodes: &Path) {
        self.patterns.get_or_init(|| patterns.clone());
        self.nodes.get_or_init(|| nodes.into());
    }

    fn patterns(&self) -> &Patterns {
        self.patterns.get_or_init(Patterns::default)
    }

    /// Marks the start and the end of each command in a recording from now on.
    pub(crate) fn record_in(&self, marks: &Arc<Marks>) {
        self.marks.get_or_init(|| marks.clone());
    }

    /// Runs a command until its last process has ended. Dropping the future kills it.
    pub async fn run(
        self: Arc<Tools>,
        tool: Tool,
        command: Command,
        host: Surroundings,
        within: Duration,
    ) -> (End, Printed) {
        let node = tool.node;
        let mut output = match Output::with_pipe(&self, tool) {
            Ok(output) => output,
            Err(error) => return (End::Error(error), Printed::default()),
        };
        let running = match self.start(command, host, node, output.path()) {
            Ok(running) => running,
            Err(error) => return (End::Error(error), Printed::default()),
        };

        let exit = output.follow(within, || running.tree.exit()).await;
        let end = match (running.ended_with.get(), exit) {
            (_, Err(error)) => End::Error(error),
            (_, Ok(Some(exit))) if exit.signal() != Some(libc::SIGKILL) => End::Exited(exit),
            (Some(node), _) => End::WithNode(*node),
            (None, Ok(Some(exit))) => End::Exited(exit),
            (None, Ok(None)) => End::Late {
                first: running.tree.exit_of_first(),
            },
        };
        let is_in_container = running.container.is_some();
        drop(running);

        if let End::Exited(exit) | End::Late { first: Some(exit) } = &end {
            output.exited(exit.status, is_in_container);
        }
        (end, output.finish())
    }

    fn start(
        &self,
        command: Command,
        host: Surroundings,
        node: Option<NodeId>,
        output: &Path,
    ) -> io::Result<Arc<Running>> {
        let words = std::iter::once(command.get_program()).chain(command.get_args());
        let words = words.map(|word| word.as_bytes().to_vec()).collect();
        let is_in_container = sandbox::container::is_runtime(&command);

        let mut all = lock(&self.running);
        let running = Arc::new(Running {
            _recorded: self.marks.get().map(Marks::command),
            began: Instant::now(),
            tree: ProcessTree::spawn(host, command, output)?,
            words,
            container: if is_in_container { node } else { None },
            ended_with: OnceLock::new(),
        });

        all.retain(|earlier| earlier.strong_count() > 0);
        all.push(Arc::downgrade(&running));
        Ok(running)
    }

    /// Kills the commands that work on the files of a node: those that name its directory, run in its container, or have used its
    /// disk. One that lived on would build on writes that the disk is about to lose.
    ///
    /// # Errors
    /// A process hangs in the kernel.
    pub(crate) fn end_with(&self, node: NodeId, disk: Option<&Disk>) -> io::Result<Barrier<'_>> {
        let directory = self.nodes.get().map(|nodes| nodes.join(node.to_string()));
        let names_directory =
            |word: &Vec<u8>| directory.as_ref().is_some_and(|its| names(word, its));
        let has_used_disk = |running: &Running| {
            disk.is_some_and(|disk| disk.was_used_by(&running.tree.sessions(), running.began))
        };

        let all = lock(&self.running);
        let mut affected: Vec<_> = all.iter().filter_map(Weak::upgrade).collect();
        affected.retain(|running| {
            running.container == Some(node)
                || running.words.iter().any(names_directory)
                || has_used_disk(running)
        });

        // No command may see the death of another one, and take its lock.
        for running in &affected {
            running.ended_with.get_or_init(|| node);
            running.tree.freeze();
        }
        for running in &affected {
            running.tree.kill()?;
        }
        Ok(Barrier { _running: all })
    }

    /// Notes whether the fault `owner` may make the programs of a node fail. A fatal signal of its commands then shows no bug.
    pub(crate) fn set_impaired(&self, owner: u64, node: NodeId, is_impaired: bool) {
        let mut all = lock(&self.impaired);
        let impairment = all.entry(node).or_default();

        if is_impaired {
            impairment.owners.insert(owner);
        } else if impairment.owners.remove(&owner) {
            impairment.last_heal = Some(Instant::now());
        }
    }

    fn was_impaired(&self, node: NodeId, since: Instant) -> bool {
        lock(&self.impaired).get(&node).is_some_and(|impairment| {
            !impairment.owners.is_empty() || impairment.last_heal >= Some(since)
        })
    }

    /// Adds a line to `nodes/actions.log`.
    pub fn note(&self, line: &str) {
        lock(&self.log).append(line, &self.folder);
    }

    /// Returns what commands have printed or done that fails the run.
    pub(crate) fn reports(&self) -> Vec<Report> {
        lock(&self.log).reports()
    }
}

/// Returns true if a word has the path of a directory, or of a file in it. `nodes/n1` is no part of `nodes/n10`.
fn names(word: &[u8], directory: &Path) -> bool {
    let path = directory.as_os_str().as_bytes();

    (0..word.len())
        .filter_map(|start| word[start..].strip_prefix(path))
        .any(|rest| !rest.first().is_some_and(u8::is_ascii_alphanumeric))
}

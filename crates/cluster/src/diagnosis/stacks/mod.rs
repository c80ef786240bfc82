//! Saves the stacks of nodes that hang, before they are killed, and of nodes that crash.
//!
//! No verdict rests on stacks, so an error here only leaves them out.
//!
//! | failure | stacks |
//! |---|---|
//! | the cluster does not start or recover, and no node has ended | of all nodes, at the end of the run. The account shows the nodes that did not answer |
//! | a healthy core stands still, or a node does not catch up | of the core and its old leader, or of that node, before the heal |
//! | a node does not shut down in time | of that node |
//! | a crash by a signal | of the thread that caused it, if Ordeal traces its process |
//!
//! - Threads with equal stacks form one group. Threads that wait for a lock come first.
//! - Inlined functions and tail calls leave no frame.
//! - Go also gets SIGABRT, and Java SIGQUIT. They print their goroutines and methods to the node's log. Go then exits.
//!   That is no crash, and those lines are neither a cause nor a clue. Other virtual machines, such as Erlang's, show
//!   only their own threads.
//! - A dump takes at most 13 s, for up to 2,000 threads of each program. It keeps 100 groups of 64 frames. A run saves
//!   those of 5 shutdowns or crashes, and of 7 nodes at its end.
//!
//! Before the heal, Ordeal saves the stacks of the leader, and then of the core. A program in Go shows its goroutines
//! only as it exits. So Ordeal asks only one such node and restarts it, in runs that may kill nodes. Any node stops for
//! a moment while its stacks are taken. That can cause an election, and end the standstill just before the heal.

mod groups;
mod printed;

use std::collections::BTreeMap;
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use sandbox::failpoint::{Catalog, Crash, Failpoints, Role, Watch};
use sandbox::process::{Gate, Part, ProcessTree};
use sandbox::stacks::{self, Missing, Process, Stack, Stacks, Thread};
use tracing::debug;

use crate::deployment::programs::Program;
use crate::diagnosis::causes::length;
use crate::nodes::programs::End;
use crate::{Cluster, Diagnosis, ProcessControl, SUPERVISOR};
use records::node::NodeId;
use records::run::cause::Status;
use records::run::logs::Log;
use records::run::stacks::{Dump, Group, Occasion};
use stdx::sync::lock;

/// Time limit for the stacks of all threads. Most of it goes to the symbols of a large program.
const TAKEN_WITHIN: Duration = Duration::from_secs(10);
/// Time limit for the output of Go and Java.
const PRINTED_WITHIN: Duration = Duration::from_secs(3);
/// That output is over once the log has not grown for this long.
const QUIET: Duration = Duration::from_millis(200);
/// Most bytes that are read of it.
const LONGEST_OUTPUT: u64 = 8 << 20;
/// Most different stacks of one node.
const MOST_GROUPS: usize = 100;
/// Most nodes whose stacks are saved at the end of a run.
const MOST_NODES: usize = 7;
/// Most standstills, shutdowns and crashes of a run whose stacks are saved.
const MOST_EARLIER: usize = 5;
/// Most nodes whose stacks are saved for a standstill.
const MOST_STILL: usize = 3;

/// Owner with which a node ends for its stacks.
const FOR_STACKS: u64 = SUPERVISOR - 1;

/// What a cluster keeps for tracing and for stacks.
#[derive(Default)]
pub(crate) struct Tracing {
    hosts: Mutex<BTreeMap<NodeId, Host>>,
    /// True if nodes are traced from their start, for the stack at a fatal signal.
    watches_crashes: bool,
    /// True if they are traced from their start for coverage.
    pub(crate) measures: bool,
    pub(crate) catalog: Arc<Catalog>,
    /// Number of dumps so far.
    saved: Mutex<usize>,
    /// Parts of logs that nodes have printed because they were asked for their stacks, or after the cluster was held.
    printed: Mutex<Vec<(PathBuf, Range<u64>)>>,
}

struct Host {
    failpoints: Failpoints,
    /// The tracer that waits for crashes, and measures coverage.
    watch: Option<Watch>,
}

/// Processes of one program, and their stacks.
struct Subject {
    tree: Arc<ProcessTree>,
    log: PathBuf,
    processes: Vec<Process>,
}

impl Cluster {
    /// Traces all nodes, if `wanted`, so that a fatal signal leaves a stack. A system file may decline.
    pub fn with_crash_stacks(mut self, wanted: bool) -> Cluster {
        self.tracing.watches_crashes =
            wanted && self.profile().log_patterns.crash_stacks != Some(false);
        self
    }

    fn with_host<T>(&self, node: NodeId, work: impl FnOnce(&mut Host) -> T) -> T {
        let new = || {
            let failpoints = Failpoints::new(self.clocks.0.get(&node).map(Arc::as_ref))
                .with_catalog(self.tracing.catalog.clone());
            let watch = self.tracing.measures.then(|| failpoints.measure());

            Host {
                watch: watch.and_then(Result::ok),
                failpoints,
            }
        };
        work(lock(&self.tracing.hosts).entry(node).or_insert_with(new))
    }
}

impl ProcessControl<'_> {
    /// Returns the failpoints of a node.
    pub fn failpoints(self, node: NodeId) -> Failpoints {
        self.0.with_host(node, |host| host.failpoints.clone())
    }

    /// Returns the means to take the stacks of a node's threads.
    pub fn stacks(self, node: NodeId) -> Stacks {
        self.0.with_host(node, |host| host.failpoints.stacks())
    }

    /// Returns the gate for a program that is about to start, if the run wants coverage or the stacks of crashes.
    pub(crate) fn gate(self, node: NodeId, is_tested: bool) -> Option<Gate> {
        // A service that gets no faults only helps.
        let service = self.0.addresses.layout().service_of(node);
        let role = if is_tested && (service.faults || service.is_tested) {
            Role::Tested
        } else {
            Role::Other
        };
        let is_wanted = self.0.tracing.watches_crashes && Failpoints::problem().is_none();

        self.0.with_host(node, |host| {
            // They must not pass for those of a later end.
            host.failpoints.take_crashes();

            if is_wanted && host.watch.is_none() {
                host.watch = host.failpoints.watch().ok();
            }
            host.watch.as_ref()?.gate(role).ok()
        })
    }

    /// Returns the gate for a command on a node, if that may embed code which the system file names.
    pub(crate) fn gate_for_guest(self, node: NodeId) -> Option<Gate> {
        let tracing = &self.0.tracing;
        if !tracing.measures || !tracing.catalog.names_own_code() {
            return None;
        }
        self.0
            .with_host(node, |host| host.watch.as_ref()?.gate(Role::Guest).ok())
    }

    /// Returns a digest of the programs that a node has run. It is the same with and without coverage.
    pub(crate) fn digest_of_programs(self, node: NodeId) -> Option<u32> {
        let digest = self.failpoints(node).digest_of_programs();
        digest.filter(|_| self.0.tracing.watches_crashes)
    }
}

impl Diagnosis<'_> {
    /// Saves and returns the stack of the thread whose crash has ended a node.
    pub(crate) fn save_crash_stack(self, node: NodeId, end: &End) -> Option<Stack> {
        if !self.0.tracing.watches_crashes {
            return None;
        }
        let code = Status::Code(end.exit.code().unwrap_or_default());
        let signal = end
            .exit
            .signal()
            .or(code.signal().map(|signal| signal as i32));

        // The node may have survived the crash of a helper.
        let has_ended_node = |crash: &Crash| {
            crash.status == end.exit.status || signal.is_some() && crash.status.signal() == signal
        };
        let crashes = self.0.processes().failpoints(node).take_crashes();
        let mut process = match crashes.into_iter().rfind(has_ended_node) {
            Some(crash) => crash.process,
            None => Failpoints::problem().map(|_| untraced(node))?,
        };

        if let Some(signal) = signal.filter(|_| self.has_room()) {
            let groups = groups::of_process(&process).collect();
            self.save(node, Occasion::Crash(signal), self.0.now_ns(), groups);
        }
        process.threads.pop()?.stack.ok()
    }

    /// Saves the stacks of a node, or of one program, that does not shut down. The caller must then kill it.
    pub(crate) async fn save_shutdown_stacks(self, node: NodeId, program: Option<&Program>) {
        if self.has_room() {
            self.save_stacks(&[(node, Occasion::Shutdown)], program)
                .await;
        }
    }

    /// Saves the stacks of nodes that stand still, and lets them go on. Go shows its goroutines only as it exits, so only the
    /// node `may_restart` has those.
    pub async fn save_standstill_stacks(self, nodes: &[NodeId], may_restart: Option<NodeId>) {
        let processes = self.0.processes();
        let time_ns = self.0.now_ns();

        let mut taken = Vec::new();
        for &node in nodes.iter().take(MOST_STILL).filter(|_| self.has_room()) {
            taken.push((node, self.take(node, None).await.unwrap_or_default()));
        }

        for (node, subjects) in taken {
            let mut all = subjects.iter().flat_map(|subject| &subject.processes);
            let would_end = all.any(stacks::ends_by_printing);
            let restarts = would_end && may_restart == Some(node);
            if restarts {
                processes.may_end(FOR_STACKS, node);
            }

            let print = move || all_groups(&subjects, restarts || !would_end);
            let (groups, printed) = tokio::task::spawn_blocking(print).await.unwrap_or_default();
            lock(&self.0.tracing.printed).extend(printed);
            self.save(node, Occasion::Standstill, time_ns, groups);

            if restarts {
                // The wait for the recovery reports a node that does not come back.
                let _ = processes.kill(FOR_STACKS, node);
                let _ = processes.revive(FOR_STACKS, node);
            }
        }
    }

    /// Saves the stacks of all nodes that run, and kills all nodes. Without `suspects`, every node is one.
    pub async fn end_with_stacks(self, occasion: Occasion, suspects: &[NodeId]) {
        let occasion_of = |node: NodeId| {
            if suspects.is_empty() || suspects.contains(&node) {
                (node, occasion)
            } else {
                (node, Occasion::Bystander)
            }
        };
        let mut nodes = Vec::from_iter(self.0.nodes().into_iter().map(occasion_of));
        nodes.sort_by_key(|(_, occasion)| *occasion == Occasion::Bystander);

        // Go exits after it has printed its stacks, and no other node may crash over that.
        for (node, _) in nodes.split_off(nodes.len().min(MOST_NODES)) {
            self.0.processes().freeze(&[node]);
        }
        self.save_stacks(&nodes, None).await;
        self.0.processes().end_for_good();
    }

    async fn save_stacks(self, nodes: &[(NodeId, Occasion)], program: Option<&Program>) {
        let time_ns = self.0.now_ns();

        // All threads get their stacks before any process gets a signal.
        let taking = Vec::from_iter(nodes.iter().map(|(node, _)| self.take(*node, program)));
        let mut taken = Vec::new();
        for task in taking {
            taken.push(task.await.unwrap_or_default());
        }

        let may_print: Vec<bool> = (nodes.iter())
            .map(|(node, _)| self.doom(*node, program))
            .collect();
        let printing = (taken.into_iter().zip(may_print)).map(|(subjects, may_print)| {
            tokio::task::spawn_blocking(move || all_groups(&subjects, may_print))
        });

        for ((node, occasion), task) in nodes.iter().zip(Vec::from_iter(printing)) {
            let (groups, printed) = task.await.unwrap_or_default();
            lock(&self.0.tracing.printed).extend(printed);
            self.save(*node, *occasion, time_ns, groups);
        }
    }

    /// Begins to take the stacks of a node's threads. The node is not locked meanwhile, because clients and faults go on.
    fn take(
        self,
        node: NodeId,
        program: Option<&Program>,
    ) -> tokio::task::JoinHandle<Vec<Subject>> {
        let command = program.map(|program| program.place(&self.0.programs[&node]).0);
        let mut subjects = Vec::new();
        for (name, tree) in (self.0.member(node).running().iter()).flat_map(|all| all.commands()) {
            if command.is_none_or(|command| command == name) {
                subjects.push(Subject {
                    tree: tree.clone(),
                    log: self.log_of(node, name),
                    processes: Vec::new(),
                });
            }
        }

        let stacks = self.0.processes().stacks(node);
        let deadline = Instant::now() + TAKEN_WITHIN;
        tokio::task::spawn_blocking(move || {
            for subject in &mut subjects {
                let left = deadline.saturating_duration_since(Instant::now());
                subject.processes = stacks.of_tree(&subject.tree, left);
            }
            subjects
        })
    }

    /// Makes sure that no end from now on counts as a crash. Returns false if the processes must get no signal.
    fn doom(self, node: NodeId, program: Option<&Program>) -> bool {
        match program {
            // Nothing watches it any more. But the programs that it has started must live on.
            Some(program) => program.place(&self.0.programs[&node]).1 == Part::ALL,
            None => (self.0.member(node).process.as_mut()).is_some_and(|all| all.doom()),
        }
    }

    fn has_room(self) -> bool {
        *lock(&self.0.tracing.saved) < MOST_EARLIER
    }

    fn save(self, node: NodeId, occasion: Occasion, time_ns: u64, groups: Vec<Group>) {
        let mut groups = groups::joined(groups);
        if groups.is_empty() {
            return;
        }
        let omitted = groups.len().saturating_sub(MOST_GROUPS);
        groups.truncate(MOST_GROUPS);

        let dump = Dump {
            node: node.to_string(),
            time_ns,
            occasion,
            groups,
            omitted,
        };
        let mut saved = lock(&self.0.tracing.saved);
        *saved += 1;
        if let Err(error) = dump.append_to(self.0.addresses.folder()) {
            debug!("cannot save the stacks of {node}: {error}");
        }
    }

    /// Stops tracing the nodes, so that a debugger can attach. What they print from now on may be the user's doing.
    pub(crate) fn leave_to_user(self) {
        for host in lock(&self.0.tracing.hosts).values_mut() {
            host.watch = None;
        }

        let logs = Log::all(self.0.addresses.folder()).into_iter();
        lock(&self.0.tracing.printed).extend(logs.map(|log| (log.path, log.bytes..u64::MAX)));
    }

    /// Returns the parts of a log that its program has printed by itself.
    pub(crate) fn own_parts(self, log: &Path) -> Vec<Range<u64>> {
        let mut parts = Vec::new();
        let mut begin = 0;
        for (_, printed) in lock(&self.0.tracing.printed)
            .iter()
            .filter(|(path, _)| path == log)
        {
            parts.push(begin..printed.start);
            begin = begin.max(printed.end);
        }

        parts.push(begin..length(log));
        parts.retain(|part| part.start <= part.end);
        parts
    }
}

/// Stands for a process whose crash nothing could trace.
fn untraced(node: NodeId) -> Process {
    Process {
        id: 0,
        title: node.to_string(),
        threads: vec![Thread {
            name: String::new(),
            sleeps_in: None,
            stack: Err(Missing::Refused),
        }],
    }
}

/// Returns a group for each thread and each goroutine, and the parts of the logs that Go and Java have printed for that.
fn all_groups(subjects: &[Subject], may_print: bool) -> (Vec<Group>, Vec<(PathBuf, Range<u64>)>) {
    let mut all = Vec::new();
    let mut parts = Vec::new();
    let deadline = Instant::now() + PRINTED_WITHIN;

    for Subject { log, processes, .. } in subjects {
        // Children first, because a tree ends with its first process. One at a time, because they share a log.
        for process in processes
            .iter()
            .rev()
            .filter(|_| may_print && Instant::now() < deadline)
        {
            let begin = length(log);
            if stacks::ask_to_print(process) {
                let part = begin..wait_for_output(log, begin, deadline);
                all.extend(printed::groups(&read(log, &part), &process.title));
                parts.push((log.clone(), part));
            }
        }
        all.extend(processes.iter().flat_map(groups::of_process));
    }
    (all, parts)
}

/// Waits until a log has grown and is quiet again. Returns its length.
fn wait_for_output(log: &Path, begin: u64, deadline: Instant) -> u64 {
    let mut known = begin;
    loop {
        std::thread::sleep(QUIET);
        let now = length(log);
        if (now == known && now > begin) || Instant::now() > deadline {
            return now;
        }
        known = now;
    }
}

fn read(log: &Path, part: &Range<u64>) -> String {
    let mut bytes = vec![0; part.end.saturating_sub(part.start).min(LONGEST_OUTPUT) as usize];
    let read = File::open(log).and_then(|log| log.read_exact_at(&mut bytes, part.start));

    read.map(|()| String::from_utf8_lossy(&bytes).into())
        .unwrap_or_default()
}

//! Saves crash states while a run goes on: the files that a kill or a power loss of all nodes would leave.
//!
//! ```text
//! a rare disk step ───────────────┬─► choice ─► the disks save one instant ─► copies start on it after the run
//! a write acknowledged too early ─┘
//! ```

mod choice;
mod replies;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{
    AtomicBool, AtomicU32,
    Ordering::{Relaxed, SeqCst},
};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use sandbox::disk::{
    CrashKind, DiskCall, DiskHandle, Loss, SaveError, SavedState, Saving, Space, Step, Values,
    WantedState, WantedStates, save_states,
};
use tracing::debug;

use crate::Cluster;
use crate::tools::Tools;
use choice::{Choice, Rank};
use records::node::NodeId;
use records::plan::layout::Layout;
use records::plan::{CrashModel, MilderCrashes, Plan};
use records::run::crash_states::{self, Crash, CrashState, Moment, Place, Replies};
use records::run::observation::Harm;
use stdx::clock::nanos;
use stdx::files;
use stdx::sync::lock;

pub use replies::OpenWrite;

/// Most bytes of all states of a run, and the share of the free space that they may take.
const MOST_BYTES: u64 = 600_000_000;
const SHARE_OF_FREE_SPACE: u64 = 4;
/// Share of a run's time for which a thread may write states. Only a run with many new kinds uses it up.
const SHARE_OF_TIME: f64 = 0.6;
/// Most instants that a run saves, and the fewest for which it takes the time.
const MOST_INSTANTS: usize = 200;
const FEWEST_INSTANTS: usize = 4;

/// Saves the crash states of one run.
pub struct Saver {
    directory: PathBuf,
    began: Instant,
    layout: Layout,
    tools: Arc<Tools>,
    disks: Vec<(NodeId, DiskHandle)>,
    /// The crashes that the database must survive.
    crashes: Vec<Crash>,
    milder: MilderCrashes,
    seed: u64,
    /// `None` if the promises allow the loss of acknowledged writes.
    values: Option<Values>,
    value_size: usize,
    space: Arc<Space>,
    is_stopped: AtomicBool,
    suspensions: AtomicU32,
    numbers: AtomicU32,
    choice: Mutex<Choice>,
    replies: Mutex<Replies>,
    instants: Mutex<Instants>,
}

#[derive(Default)]
struct Instants {
    /// The disks are still writing these instants.
    pending: Vec<Pending>,
    saved: Vec<Candidate>,
    bytes: u64,
    /// Size of the instant that was written last.
    last_bytes: u64,
}

struct Pending {
    saving: Saving,
    /// True if the instant has turned out to prove nothing.
    is_missed: bool,
    /// One for each crash, still without what it took.
    candidates: Vec<Candidate>,
}

/// A saved state on which no copy has started yet.
pub struct Candidate {
    pub state: CrashState,
    /// Its kind, without the numbers in the names of files.
    pub kind: String,
    /// True if no run has started on a state of this kind.
    pub is_new: bool,
    rank: Rank,
}

/// All that a run has saved.
pub struct Saved {
    /// The least tried kinds come first.
    pub candidates: Vec<Candidate>,
    pub replies: Option<Replies>,
}

/// No state is saved while this exists.
pub struct Suspension<'a>(Option<&'a Saver>);

impl Drop for Suspension<'_> {
    fn drop(&mut self) {
        if let Some(saver) = self.0 {
            saver.suspensions.fetch_sub(1, SeqCst);
        }
    }
}

impl Cluster {
    /// Saves crash states from now on. The run must have disks.
    ///
    /// # Errors
    /// Returns the reason as a clause if it cannot save any.
    pub fn save_crash_states(&self, plan: &Plan) -> Result<(), String> {
        let mut saver = Saver::new(self, plan);
        if saver.crashes.is_empty() {
            return Err("the promises do not hold under kills".into());
        }

        let room = saver.room(plan.stimulus.time)?;
        let tried = self.behaviour.tried_states();
        let choice = Choice::new(
            tried,
            room,
            plan.stimulus.time,
            saver.seed,
            self.size() == 1,
        );
        saver.choice = Mutex::new(choice);
        let saver = Arc::new(saver);

        for node in self.nodes() {
            let disk = self.disks().of(node);
            let own = saver.clone();
            disk.on_step(Some(Arc::new(move |step| own.after_step(node, step))));

            if let Some(values) = &saver.values {
                disk.watch_values(values);
            }
        }
        self.saver.get_or_init(|| saver);
        Ok(())
    }

    /// Returns the name of a file that a node has made beside its data directory. No state has that file.
    pub fn file_beside_data(&self) -> Option<String> {
        let entries = std::fs::read_dir(self.addresses.folder().join("nodes")).ok()?;
        let prefixes: Vec<String> = self
            .nodes()
            .iter()
            .flat_map(|node| [format!("{node}-"), format!("{node}_")])
            .collect();
        let is_beside = |name: &String| {
            prefixes.iter().any(|prefix| name.starts_with(prefix))
                && !records::run::logs::belongs_to_log(name)
        };

        entries
            .flatten()
            .map(|entry| entry.file_name().to_string_lossy().into_owned())
            .find(is_beside)
    }

    /// Returns `None` unless the run saves crash states.
    pub fn saver(&self) -> Option<&Saver> {
        self.saver.get().map(Arc::as_ref)
    }

    /// Returns the addresses and paths that saved files may name. `program` is the digest of what it tests.
    pub fn place(&self, program: u32) -> Place {
        let (subnet, port) = self.addresses.place();
        let path_of = |node: NodeId| {
            Some((
                node.to_string(),
                self.protocols().saved_files?.data_path(node)?,
            ))
        };

        Place {
            subnet,
            port,
            data: self.nodes().into_iter().filter_map(path_of).collect(),
            program,
        }
    }

    /// Saves no further state. A copy could not undo what comes next, such as a change of members.
    pub fn stop_saving_states(&self) {
        if let Some(saver) = self.saver() {
            saver.is_stopped.store(true, SeqCst);
        }
    }

    /// Saves no state for a while, because a node may refuse its files until a fault has mended them.
    pub fn suspend_saving_states(&self) -> Suspension<'_> {
        if let Some(saver) = self.saver() {
            saver.suspensions.fetch_add(1, SeqCst);
        }
        Suspension(self.saver())
    }
}

impl Saver {
    fn new(cluster: &Cluster, plan: &Plan) -> Saver {
        let run = cluster.addresses.folder();
        let promises = plan.promised();
        let survives = |harm: Harm| {
            let name = harm.to_string();
            !promises.are_void_under(&name) && !promises.may_end_under.contains(&name)
        };

        let takes_power =
            plan.crash_model() == CrashModel::PowerLoss && !plan.stimulus.milder.keeps_unsynced;
        let mut crashes = Vec::new();
        if survives(Harm::Kill) {
            crashes.push(Crash::Kill);
            crashes.extend((takes_power && survives(Harm::PowerLoss)).then_some(Crash::PowerLoss));
        }

        let keeps_writes = plan.keeps_writes_through_crash();
        let free_bytes = nix::sys::statvfs::statvfs(run).map_or(u64::MAX, |found| {
            found.blocks_available() * found.fragment_size()
        });
        let limit_bytes = MOST_BYTES.min(free_bytes / SHARE_OF_FREE_SPACE);
        let handle = |node| (node, cluster.disks().of(node).handle());

        Saver {
            directory: run.join(crash_states::DIRECTORY),
            began: cluster.began,
            layout: plan.layout(),
            tools: cluster.addresses.tools().clone(),
            disks: cluster.nodes().into_iter().map(handle).collect(),
            crashes,
            milder: plan.stimulus.milder.clone(),
            seed: plan.stimulus.seed,
            values: keeps_writes.then(Values::default),
            value_size: plan.stimulus.load.value_size,
            space: Space::new(limit_bytes),
            is_stopped: AtomicBool::new(false),
            suspensions: AtomicU32::new(0),
            numbers: AtomicU32::new(0),
            choice: Mutex::default(),
            replies: Mutex::default(),
            instants: Mutex::default(),
        }
    }

    /// Saves one state to learn what that costs. Returns the number of instants that a run of this length can afford.
    fn room(&self, time: Duration) -> Result<usize, String> {
        let limit_bytes = self.space.limit_bytes();

        let began = Instant::now();
        let saving = self.save(&[(0, CrashKind::Kill)], Space::new(limit_bytes));
        let saved = saving.wait();
        let took = began.elapsed();
        self.delete(0);

        let bytes = saved.map_err(|error| why_not_saved(&error))?.bytes;
        let states = self.crashes.len() as u32;
        let by_size = limit_bytes / (bytes.max(1) * u64::from(states));
        let by_time = time.mul_f64(SHARE_OF_TIME).div_duration_f64(took * states) as usize;

        Ok(by_time
            .max(FEWEST_INSTANTS)
            .min(by_size.max(1) as usize)
            .min(MOST_INSTANTS))
    }

    fn is_saving(&self) -> bool {
        !self.is_stopped.load(SeqCst) && self.suspensions.load(SeqCst) == 0
    }

    fn after_step(&self, node: NodeId, step: &Step) {
        if !self.is_saving() {
            return;
        }
        let Some((kind, rank)) = lock(&self.choice).step(node, step.kind.call, &step.kind.files)
        else {
            return;
        };

        // Only a write can be torn. After the other steps, the most is learned if all unsynced changes go.
        let may_tear = step.kind.call == DiskCall::Write && !self.milder.never_tears;
        let loss = if may_tear {
            [Loss::Torn, Loss::All, Loss::Some][rank.tries() as usize % 3]
        } else {
            Loss::All
        };
        let moment = Moment::Step {
            node: node.to_string(),
            call: step.kind.call,
            path: step.path.to_string_lossy().into(),
        };

        let pending = self.begin(&self.crashes, loss, moment, &kind, rank);
        self.keep(pending);
    }

    /// Lets the disks save this instant, once for each crash.
    fn begin(
        &self,
        crashes: &[Crash],
        loss: Loss,
        moment: Moment,
        kind: &str,
        rank: Rank,
    ) -> Pending {
        // A kill of the nodes would let a command finish its work on their files.
        let has_command = self.tools.is_any_running();
        let numbered: Vec<(u32, Crash)> = crashes
            .iter()
            .filter(|crash| **crash == Crash::PowerLoss || !has_command)
            .map(|crash| (self.numbers.fetch_add(1, Relaxed) + 1, *crash))
            .collect();
        let wanted: Vec<(u32, CrashKind)> = numbered
            .iter()
            .map(|&(number, crash)| {
                let seed = self.seed ^ u64::from(number);
                match crash {
                    Crash::Kill => (number, CrashKind::Kill),
                    Crash::PowerLoss => (number, CrashKind::PowerLoss { loss, seed }),
                }
            })
            .collect();

        let saving = self.save(&wanted, self.space.clone());

        let candidate = |(number, crash)| Candidate {
            state: CrashState {
                number,
                at_ns: nanos(saving.at().saturating_duration_since(self.began)),
                crash,
                moment: moment.clone(),
                lost: BTreeMap::new(),
                late_nodes: Vec::new(),
            },
            kind: kind.into(),
            is_new: rank.tries() == 0,
            rank,
        };
        let candidates = numbered.into_iter().map(candidate).collect();
        Pending {
            saving,
            // A fault may have damaged a file while this thread waited for the disks.
            is_missed: !self.is_saving(),
            candidates,
        }
    }

    fn save(&self, crashes: &[(u32, CrashKind)], space: Arc<Space>) -> Saving {
        let of_node = |(node, disk): &(NodeId, DiskHandle)| {
            crate::disks::spare(disk, &self.milder);
            let state = |&(number, crash): &(u32, CrashKind)| WantedState {
                crash,
                directory: self.path(number).join(node.to_string()),
            };

            WantedStates {
                disk: disk.clone(),
                states: crashes.iter().map(state).collect(),
            }
        };
        save_states(self.disks.iter().map(of_node).collect(), space)
    }

    /// Adds an instant, and collects those that are written, because each holds a log of calls.
    fn keep(&self, pending: Pending) {
        let mut instants = lock(&self.instants);
        instants.pending.push(pending);

        let is_written = |pending: &mut Pending| pending.saving.is_finished();
        let written: Vec<Pending> = instants.pending.extract_if(.., is_written).collect();
        for pending in written {
            self.collect(pending, &mut instants);
        }

        let bytes = instants.bytes + instants.last_bytes * instants.pending.len() as u64;
        lock(&self.choice).filled = bytes as f64 / self.space.limit_bytes() as f64;
    }

    /// Waits until an instant is written, and keeps those of its states that differ.
    fn collect(&self, pending: Pending, instants: &mut Instants) {
        let saved = match pending.saving.wait() {
            Ok(saved) => saved,
            Err(error) => {
                // The next one would fare no better, and our own full disk is no failure of the database.
                debug!(
                    "no further crash state is saved, because {}",
                    why_not_saved(&error)
                );
                self.is_stopped.store(true, SeqCst);
                return;
            }
        };
        instants.bytes += saved.bytes;
        instants.last_bytes = saved.bytes;

        let mut has_whole_state = false;
        for (position, mut candidate) in pending.candidates.into_iter().enumerate() {
            let mut is_written = true;
            for ((node, _), disk) in self.disks.iter().zip(&saved.disks) {
                match &disk.states[position] {
                    SavedState::Written(lost) if lost.is_empty() => {}
                    SavedState::Written(lost) => {
                        candidate.state.lost.insert(node.to_string(), lost.clone());
                    }
                    SavedState::Mapped => is_written = false,
                }
            }

            // A power loss that takes nothing leaves the same files as a kill.
            let is_whole = candidate.state.lost.is_empty();
            if is_written && !pending.is_missed && !(is_whole && has_whole_state) {
                has_whole_state |= is_whole;
                instants.saved.push(candidate);
            } else {
                self.delete(candidate.state.number);
            }
        }
    }

    /// Stops saving, and waits until all states are written.
    pub fn finish(&self) -> Saved {
        self.is_stopped.store(true, SeqCst);

        let mut instants = lock(&self.instants);
        for pending in std::mem::take(&mut instants.pending) {
            self.collect(pending, &mut instants);
        }

        let choice = lock(&self.choice);
        let mut candidates = std::mem::take(&mut instants.saved);
        candidates.sort_by_key(|candidate| {
            let is_mild = candidate.state.crash == Crash::Kill;
            (choice.order(&candidate.kind, candidate.rank), is_mild)
        });

        Saved {
            candidates,
            replies: self.values.as_ref().map(|_| *lock(&self.replies)),
        }
    }

    fn path(&self, number: u32) -> PathBuf {
        self.directory.join(number.to_string())
    }

    fn delete(&self, number: u32) {
        // Ignore an error: the end of the run tries again.
        let _ = files::remove(&self.path(number));
    }
}

fn why_not_saved(error: &SaveError) -> String {
    format!("no state could be saved: {error}")
}

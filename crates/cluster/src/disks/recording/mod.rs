//! Records the disks of a cluster in one order with its history, so that crash states can be built after the run.

mod replies;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex, OnceLock};

use recording::{Limits, Mark, Recorder, Rules, Spares};
use sandbox::disk::pattern;

use crate::Cluster;
use crate::tools::Marks;
use records::node::NodeId;
use records::plan::{CrashModel, Plan, Spared};
use records::run::crash_states::{self, Place, Replies};
use records::run::observation::Harm;
use replies::Census;

pub use replies::OpenOperation;

/// Most bytes of written data in a recording, and the share of the free space that they may take.
const MOST_BYTES: u64 = 1_000_000_000;
const SHARE_OF_FREE_SPACE: u64 = 4;

/// Most calls, requests and replies in a recording.
const MOST_EVENTS: usize = 2_000_000;

/// The recording of one cluster.
pub struct DiskRecording {
    marks: Arc<Marks>,
    limits: Option<Limits>,
    /// `None` for a copy, and if the promises allow the loss of acknowledged writes.
    census: Option<Census>,
    /// The keys of each write that has no reply yet, by its invocation.
    open_writes: Mutex<BTreeMap<u64, Vec<String>>>,
    /// The time and the reason of the last crash point, if the run went on after it.
    early_end: OnceLock<Option<(u64, &'static str)>>,
}

/// No call is a crash point while this exists.
pub struct Suspension<'a>(Option<&'a DiskRecording>);

impl Drop for Suspension<'_> {
    fn drop(&mut self) {
        if let Some(recording) = self.0 {
            recording.mark(Mark::DamageEnds);
        }
    }
}

impl DiskRecording {
    pub fn recorder(&self) -> &Arc<Recorder> {
        &self.marks.recorder
    }

    pub fn mark(&self, mark: Mark) {
        self.marks.recorder.mark(mark);
    }

    /// Notes that the first start is over.
    pub fn mark_ready(&self) {
        self.marks.is_ready.store(true, SeqCst);
        self.mark(Mark::Ready);
    }

    /// Returns the largest size of the recording.
    pub fn limits(&self) -> Limits {
        self.limits.unwrap_or(Limits {
            bytes: MOST_BYTES,
            events: MOST_EVENTS,
        })
    }

    /// Returns the time of the last crash point and the reason for it, unless that is the end of the run.
    pub fn early_end(&self) -> Option<(u64, &'static str)> {
        *self.early_end.get()?
    }

    /// Returns `None` if the promises allow the loss of acknowledged writes.
    pub fn replies(&self) -> Option<Replies> {
        self.census.as_ref().map(Census::replies)
    }
}

/// Returns the crashes that the database of a plan must survive.
pub fn rules(plan: &Plan) -> Rules {
    let promises = plan.promised();
    let name = Harm::PowerLoss.to_string();
    let must_survive = !promises.are_void_under(&name) && !promises.may_end_under.contains(&name);

    let milder = &plan.stimulus.milder;
    let spares = |spared: &Spared| {
        let spared = Some(spared.clone()).filter(|spared| *spared != Spared::Nothing)?;
        Some(Box::new(move |path: &Path| spared.has(&pattern(path))) as Spares)
    };
    Rules {
        has_power_losses: must_survive
            && plan.crash_model() == CrashModel::PowerLoss
            && !milder.keeps_unsynced,
        never_tears: milder.never_tears,
        spares_data: spares(&milder.spared),
        spares_name: spares(&milder.spared_names),
    }
}

impl Cluster {
    /// Returns the directory of the recording. The examination of the crash states deletes it.
    pub fn recording_directory(&self) -> PathBuf {
        let states = self.addresses.folder().join(crash_states::DIRECTORY);
        states.join("recording")
    }

    /// Records the disks from now on. The run must have disks.
    ///
    /// # Errors
    /// Returns the reason as a clause if the present files cannot be copied.
    pub fn begin_recording(&self, plan: &Plan) -> Result<(), String> {
        let free_bytes = nix::sys::statvfs::statvfs(self.addresses.folder())
            .map_or(u64::MAX, |found| {
                found.blocks_available() * found.fragment_size()
            });
        let limits = Limits {
            bytes: MOST_BYTES.min(free_bytes / SHARE_OF_FREE_SPACE),
            events: MOST_EVENTS,
        };

        let directory = self.recording_directory();
        let begin = |roots: &[&Path]| {
            std::fs::create_dir_all(&directory)?;
            Recorder::begin(
                &directory,
                roots,
                self.size(),
                self.disks.model,
                self.began,
                limits,
            )
        };
        let recorder = sandbox::disk::record(&self.disks.recorded(), begin).map_err(|error| {
            // Ignore an error: it only leaves files behind.
            let _ = stdx::files::remove(&directory);
            format!("the recording could not copy the files of the nodes: {error}")
        })?;

        let census = plan
            .keeps_writes_through_crash()
            .then(|| Census::new(self, plan));
        self.record_in(recorder, Some(limits), census);
        Ok(())
    }

    /// Lets a copy add its marks to the recorder that its disks have.
    pub(crate) fn continue_recording(&self, recorder: &Arc<Recorder>) {
        let recording = self.record_in(recorder.clone(), None, None);
        recording.marks.is_ready.store(true, SeqCst);
    }

    fn record_in(
        &self,
        recorder: Arc<Recorder>,
        limits: Option<Limits>,
        census: Option<Census>,
    ) -> &DiskRecording {
        let marks = Arc::new(Marks {
            recorder,
            is_ready: AtomicBool::new(false),
        });
        self.addresses.tools().record_in(&marks);
        self.recording.get_or_init(|| DiskRecording {
            marks,
            limits,
            census,
            open_writes: Mutex::default(),
            early_end: OnceLock::new(),
        })
    }

    /// Returns `None` unless the disks are recorded.
    pub fn recording(&self) -> Option<&DiskRecording> {
        self.recording.get()
    }

    /// Ends the setup of a node, if this is its first start.
    pub(crate) fn note_launch(&self, node: NodeId) {
        // The nodes of a copy have had their first start in the run's own cluster.
        let recording = self.recording();
        if recording.is_some_and(|recording| recording.marks.is_ready.load(SeqCst)) {
            return;
        }

        if self.disks().begin_first_start(node)
            && let Some(recording) = recording
        {
            recording.mark(Mark::SetupStep);
        }
    }

    /// Makes no later call a crash point. `reason` names what a copy could not undo, such as a change of members. It is `None`
    /// at the end of a run.
    pub fn end_crash_points(&self, reason: Option<&'static str>) {
        if let Some(recording) = self.recording() {
            recording.early_end.get_or_init(|| {
                recording.mark(Mark::LastCrashPoint);
                reason.map(|reason| (self.now_ns(), reason))
            });
        }
    }

    /// Makes no call a crash point for a while, because a node may refuse its files until a fault has repaired them.
    pub fn suspend_crash_points(&self) -> Suspension<'_> {
        if let Some(recording) = self.recording() {
            recording.mark(Mark::DamageBegins);
        }
        Suspension(self.recording())
    }

    /// Returns the name of a file that a node has made beside its data directory. No crash state has that file.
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

    /// Returns the addresses and paths that the files of a crash state may name. `program` is the digest of what the run tests.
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
}

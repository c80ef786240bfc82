//! Records what each crash did to a node's files. A run that inspects a finding also takes stacks, and keeps those files.
//!
//! Each disk keeps its last 32,768 calls since its last power loss. A finding shows the last six on each of its files,
//! also under their earlier names, and the last one that changed its name. Writes in a row count as one. Between two
//! calls it shows the syncs of up to two other files, those of the file's directories first.
//!
//! - A call that was "never made" is the one before which a `crash-point` stopped the node.
//! - Writes through a memory map appear when the kernel passes them on.
//!
//! If several power losses hit the files, the finding shows the last one of a node that then could not start, or else
//! the first one with the worst damage. For a missing sync of a directory, it shows one that lost a name. The calls are
//! an observation of one run. They do not prove that this power loss did the harm.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Instant;

use sandbox::disk::{Change, DiskCall, Lost, LostChange, SyncCounts, pattern};
use sandbox::stacks::Missing;

use crate::disks::callers;
use crate::disks::snapshot::Snapshot;
use crate::{Crash, DiskControl};
use records::Lines;
use records::node::NodeId;
use records::run::inspection::{CrashCalls, DISK_CALLS, Inspection, NoProof};
use stdx::clock::nanos;
use stdx::sync::lock;

/// Most files whose calls the record of a crash has.
const MOST_FILES: usize = 4;

/// What a run knows about the crashes of its disks.
#[derive(Default)]
pub(crate) struct Inspector {
    /// Patterns of the files to trace. Only a run that inspects a finding has them.
    traced: OnceLock<Vec<String>>,
    no_stacks: Arc<OnceLock<Missing>>,
    /// It is created at the first crash.
    file: OnceLock<Option<Lines>>,
    /// The crashes that hit the traced files.
    crashes: Mutex<Vec<CrashCalls>>,
    sync_counts: Mutex<BTreeMap<String, SyncCounts>>,
    /// The files of each node after its last power loss.
    snapshots: Mutex<BTreeMap<NodeId, Result<Snapshot, NoProof>>>,
}

impl<'a> DiskControl<'a> {
    fn inspector(self) -> &'a Inspector {
        &self.0.disks.inspector
    }

    /// Makes this a run that inspects a finding: calls on files with these patterns get their stacks.
    pub fn inspect(self, patterns: &[String]) {
        self.inspector().traced.get_or_init(|| patterns.to_vec());

        let uncounted = |files: &String| (files.clone(), SyncCounts::default());
        lock(&self.inspector().sync_counts).extend(patterns.iter().map(uncounted));

        for node in self.0.nodes().into_iter().filter(|_| self.are_mounted()) {
            let stacks = self.0.processes().stacks(node);
            let obstacle = self.inspector().no_stacks.clone();
            let take =
                move |thread, _, _: &std::path::Path| callers::take(&stacks, thread, &obstacle);
            self.of(node).trace(patterns.to_vec(), take);
        }
    }

    /// Takes a node's power with a function, and records the calls that came before.
    pub(crate) fn recording_crash(
        self,
        node: NodeId,
        lose_power: impl FnOnce() -> std::io::Result<Lost>,
    ) -> std::io::Result<Lost> {
        let crashed_at = Instant::now();

        // A node that has failed to start has left its evidence already.
        if self.0.diagnosis().is_crashed(node) {
            return lose_power().inspect(|_| drop(self.of(node).take_calls(&[], crashed_at)));
        }

        let keeps_files = self.inspector().traced.get().is_some();
        let snapshot = keeps_files.then(|| Snapshot::prepare(self.0, node));

        let lost = lose_power()?;
        self.record_calls(node, &lost, crashed_at);

        if let Some(snapshot) = snapshot {
            let snapshot = snapshot.and_then(|snapshot| snapshot.take(self.of(node), &lost));
            lock(&self.inspector().snapshots).insert(node, snapshot);
        }
        Ok(lost)
    }

    fn record_calls(self, node: NodeId, lost: &Lost, crashed_at: Instant) {
        let traced = self.inspector().traced.get();
        let is_wanted =
            |path: &&String| traced.is_none_or(|traced| traced.contains(&pattern(path.as_ref())));
        let files = Vec::from_iter(
            lost.damaged
                .iter()
                .filter(is_wanted)
                .take(MOST_FILES)
                .cloned(),
        );

        if traced.is_some() {
            self.of(node)
                .count_syncs(&mut lock(&self.inspector().sync_counts));
        }

        let paths = Vec::from_iter(files.iter().map(PathBuf::from));
        let calls = self.of(node).take_calls(&paths, crashed_at);
        if calls.is_empty() && files.is_empty() {
            return;
        }

        // A lost rename gives the file its old name back.
        let old_names = Vec::from_iter(calls.iter().filter_map(|call| call.from.as_ref()));
        let is_of_files = |change: &&LostChange| {
            files.contains(&change.path)
                || old_names.contains(&&change.path)
                || matches!(&change.lost, Change::Rename { to } if files.contains(to))
        };
        let crash = CrashCalls {
            time_ns: nanos(crashed_at - self.0.began),
            node: node.to_string(),
            lost: lost.files.iter().filter(is_of_files).cloned().collect(),
            files,
            calls,
        };

        // No verdict rests on this file, so the run goes on without it.
        let create = || Lines::create(self.0.addresses.folder().join(DISK_CALLS)).ok();
        if let Some(file) = self.inspector().file.get_or_init(create) {
            file.append(&crash);
        }
        if traced.is_some() {
            lock(&self.inspector().crashes).push(crash);
        }
    }

    /// Returns the crash of a node that could not start, and its files after its last power loss. Deletes all others.
    pub(crate) fn take_failed_start(self) -> Option<(Crash, Result<Snapshot, NoProof>)> {
        let mut snapshots = std::mem::take(&mut *lock(&self.inspector().snapshots));
        let crash = self.0.diagnosis().failed_start()?;
        let snapshot = snapshots.remove(&crash.node)?;
        Some((crash, snapshot))
    }

    /// Returns what a run that inspects a finding has found, still without a proof.
    pub(crate) fn inspection(self) -> Option<Inspection> {
        let inspector = self.inspector();
        inspector.traced.get()?;

        let failed = self.0.diagnosis().failed_start();
        let crashes = lock(&inspector.crashes);
        let failed_node = failed.map(|crash| crash.node.to_string());
        Some(Inspection {
            crash: decisive(&crashes, failed_node.as_deref()).cloned(),
            crash_with_lost_name: with_lost_name(&crashes).cloned(),
            crashes: crashes.len(),
            sync_counts: lock(&inspector.sync_counts).clone(),
            no_stacks: inspector.no_stacks.get().copied(),
            proof: None,
        })
    }
}

/// Returns the last crash of a node that could not start. Without one, it is the first that did the worst damage.
fn decisive<'a>(crashes: &'a [CrashCalls], failed_node: Option<&str>) -> Option<&'a CrashCalls> {
    let last = crashes
        .iter()
        .rfind(|crash| Some(&*crash.node) == failed_node);

    last.or_else(|| {
        crashes.iter().min_by_key(|crash| {
            let worst = crash.lost.iter().map(LostChange::rank).min();
            (Reverse(crash.files.len()), worst.unwrap_or(u8::MAX))
        })
    })
}

/// Returns the first crash that undid a removal or a rename, or else a creation. Any unfinished work may lose a creation.
fn with_lost_name(crashes: &[CrashCalls]) -> Option<&CrashCalls> {
    let named = crashes
        .iter()
        .filter_map(|crash| Some((crash, crash.lost_name_call()?)));

    named
        .min_by_key(|(_, call)| call.call == DiskCall::Create)
        .map(|(crash, _)| crash)
}

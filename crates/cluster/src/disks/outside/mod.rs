//! Finds a node that keeps its data outside its disk, where no power loss reaches the data.
//!
//! A file elsewhere may also be a log of messages, a lock file or a scratch file. It counts as data if it has changed while the
//! node served, and if its first use after a power loss was a read. If the node also reads its own disk back, the
//! content of the file decides.

mod content;
mod first_use;
mod places;
mod sampler;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use sandbox::process::OpenFiles;

use crate::DiskControl;
use content::Content;
use first_use::FirstUse;
use records::node::NodeId;
use records::result::not_tested::NotTested;
use records::result::obligations::{Obligation, Shortfall, Subject};
use stdx::sync::lock;

pub use sampler::Sampler;

/// Most files that are followed for one node and one kind of [`Writer`].
const MOST_FILES: usize = 64;

const ADVICE: &str = "keep all data below {data}, or test only kills with --crash-model process";

/// The evidence that a node has written a file, the strongest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Writer {
    /// The node had the file open.
    Node,
    /// An argument or a variable of the node, such as `HOME`, names the file or a directory above it.
    Likely,
    /// The file is below the node's working directory.
    Possible,
}

#[derive(Clone, Copy)]
struct OutsideFile {
    writer: Writer,
    is_shared: bool,
}

/// The files that the nodes of a cluster have changed outside their disks.
#[derive(Default)]
pub(super) struct Observed {
    files: BTreeMap<NodeId, BTreeMap<PathBuf, OutsideFile>>,
    first_use: FirstUse,
    /// True if a node has lost power after it had acknowledged a write.
    had_writes_at_stake: bool,
}

impl Observed {
    fn add(&mut self, node: NodeId, path: PathBuf, file: OutsideFile) {
        let files = self.files.entry(node).or_default();
        let alike = files.values().filter(|it| it.writer == file.writer);
        if alike.count() < MOST_FILES {
            let known = files.entry(path).or_insert(file);
            known.writer = known.writer.min(file.writer);
        }
    }

    fn note_maps(&mut self, open: &OpenFiles) {
        self.first_use.update();
        for path in &open.mapped {
            self.first_use.note_map(path);
        }
        for path in &open.mapped_for_reading {
            self.first_use.note_map_for_reading(path);
        }
    }

    fn watch(&mut self, node: NodeId) {
        self.first_use.update();
        for path in self.files.get(&node).into_iter().flat_map(BTreeMap::keys) {
            self.first_use.watch(path);
        }
    }

    fn all(&self) -> impl Iterator<Item = (NodeId, &Path, OutsideFile)> {
        self.files.iter().flat_map(|(node, files)| {
            files
                .iter()
                .map(|(path, file)| (*node, path.as_path(), *file))
        })
    }
}

impl DiskControl<'_> {
    /// Waits for the first use of the files that a node, which has just ended, has changed outside its disk.
    pub(super) fn watch_outside_after_power_loss(self, node: NodeId) {
        let mut observed = lock(&self.0.disks.outside);
        observed.had_writes_at_stake |= self.0.serving.has_written(&[node], self.0.began);
        observed.watch(node);
    }

    /// Does the same for all nodes, before copies start on crash states. No state has those files.
    pub fn watch_outside_in_copies(self) {
        let mut observed = lock(&self.0.disks.outside);
        for node in self.0.nodes() {
            observed.watch(node);
        }
    }

    /// Returns an unmet obligation if the power losses have missed the data of a node. `has_read_writes` is true if the cluster
    /// must keep its writes through a crash, and clients have read them at the end.
    pub fn missed_data(self, has_read_writes: bool) -> Option<Obligation> {
        let mut observed = lock(&self.0.disks.outside);
        observed.first_use.update();

        let mut suspects = Vec::from_iter(observed.all());
        suspects.retain(|(_, _, file)| !self.is_common_storage(*file));
        suspects.sort_by_key(|(_, path, file)| (!observed.first_use.was_read(path), file.writer));

        let data = suspects.iter().find(|(node, path, file)| {
            observed.first_use.was_read(path) && self.has_data(*node, path, file.writer)
        });
        if let Some((node, path, _)) = data {
            let reason = format!(
                "{} keeps data in {}, which no power loss reaches: {ADVICE}",
                self.0.addresses.layout().label(*node),
                shown(path)
            );
            return Some(Subject::PowerLosses.unmet(Shortfall::Missing, reason));
        }

        // A node of a cluster may get all its data from its peers.
        let [node] = self.0.nodes()[..] else {
            return None;
        };
        let is_exposed = has_read_writes && observed.had_writes_at_stake;
        if !is_exposed || self.0.disks.storage.contains_key(&node) || self.of(node).was_read_back()
        {
            return None;
        }

        let place = suspects.first().map(|(_, path, _)| shown(path));
        let hint = place.map(|path| format!(" (they may be in {path})"));
        let reason = format!(
            "{node} never read its acknowledged writes from its data directory{}, so its power losses tested nothing: {ADVICE}",
            hint.unwrap_or_default()
        );
        Some(Subject::PowerLosses.unmet(Shortfall::Chance, reason))
    }

    /// Names the services that change files in `{shared}`, which stands for a storage that outlives each node.
    pub fn untested_shared_data(self) -> BTreeSet<NotTested> {
        let observed = lock(&self.0.disks.outside);
        let mut untested = BTreeSet::new();

        for (node, _, file) in observed.all() {
            if file.writer == Writer::Node && self.is_common_storage(file) {
                untested.insert(NotTested::Data {
                    service: self.0.addresses.layout().service_of(node).name.clone(),
                    path: "{shared}".into(),
                    reason: "that directory is on no node's disk".into(),
                });
            }
        }
        untested
    }

    fn is_common_storage(self, file: OutsideFile) -> bool {
        file.is_shared && self.0.nodes().len() > 1
    }

    /// Decides about a file whose first use after a power loss was a read.
    fn has_data(self, node: NodeId, path: &Path, writer: Writer) -> bool {
        let is_only_source = !self.of(node).was_read_back();
        let content = || Content::of(path, self.0.addresses.folder());

        match writer {
            Writer::Node => is_only_source || content() != Content::Other,
            // One of several services may be a proxy, which has no data at all.
            Writer::Likely if self.0.addresses.layout().has_several() => false,
            // A client or a probe may be the writer, so only the keys are evidence enough.
            Writer::Likely => is_only_source || content() == Content::Keys,
            Writer::Possible => false,
        }
    }
}

fn shown(path: &Path) -> String {
    path.to_string_lossy().escape_debug().to_string()
}

//! Keeps the files of a node as a power loss has left them, and the data that it took.

use std::path::{Path, PathBuf};
use std::{fs, io};

use sandbox::disk::{Disk, Lost};

use crate::Cluster;
use crate::disks::damage::{Versions, files_below};
use records::node::NodeId;
use records::run::inspection::{Damage, LARGEST_PROOF_MIB, NoProof};
use stdx::files;

/// The files of a node after a power loss. Dropping it deletes them.
pub(crate) struct Snapshot {
    pub(crate) directory: PathBuf,
    pub(crate) versions: Versions,
    /// Path at which the node's programs find its data.
    pub(crate) data_path: String,
    /// Number of all lost changes.
    pub(crate) changes: u64,
}

impl Drop for Snapshot {
    fn drop(&mut self) {
        // Ignore an error: the files only take room.
        let _ = files::remove(&self.directory);
    }
}

impl Snapshot {
    /// Lets the coming power loss of a node keep the data that it takes.
    pub(crate) fn prepare(cluster: &Cluster, node: NodeId) -> Result<Snapshot, NoProof> {
        let data_path = cluster
            .protocols()
            .saved_files
            .and_then(|files| files.data_path(node))
            .ok_or(NoProof::NoCommand)?;
        let disk = cluster.disks().of(node);

        let lengths = files_below(disk.below())?
            .into_iter()
            .map(|(_, length)| length);
        if lengths.sum::<u64>() > LARGEST_PROOF_MIB << 20 {
            return Err(NoProof::TooLarge);
        }

        // The snapshot of the node's last power loss is still there.
        let name = format!("nodes/.{node}-{}", cluster.now_ns());
        let directory = cluster.addresses.folder().join(name);
        let versions = Versions {
            damaged: directory.join("damaged"),
            intact: directory.join("intact"),
        };
        fs::create_dir_all(&versions.intact)?;
        disk.copy_intact_files_to(versions.intact.clone());

        Ok(Snapshot {
            directory,
            versions,
            data_path,
            changes: 0,
        })
    }

    /// Copies the files that the power loss has left.
    pub(crate) fn take(mut self, disk: &Disk, lost: &Lost) -> Result<Snapshot, NoProof> {
        files::copy(disk.below(), &self.versions.damaged, &mut |_, _| Ok(true))?;
        self.changes = lost.files.len() as u64 + lost.unlisted;
        Ok(self)
    }

    /// Makes a directory with the files, which have only the `kept` part of `all` their damage.
    pub(crate) fn lay_out(
        &self,
        directory: &Path,
        all: &[Damage],
        kept: &[Damage],
    ) -> io::Result<()> {
        files::copy(&self.versions.damaged, directory, &mut |_, _| Ok(true))?;
        self.versions.repair(directory, all, kept)
    }
}

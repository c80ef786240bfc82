//! Notices whether a node reads what it has written to its disk. A disk that gets only a log of messages is never read.

use std::collections::HashSet;
use std::sync::Mutex;

use crate::util::sync::lock;

#[derive(Debug, Default)]
pub(super) struct ReadBack(Mutex<Stage>);

#[derive(Debug, Default)]
enum Stage {
    /// The files of the first start have no data of clients.
    #[default]
    FirstStart,
    /// The inodes of the files that were written since then.
    Written(HashSet<u64>),
    Happened,
}

impl ReadBack {
    pub(super) fn begin(&self) {
        let mut stage = lock(&self.0);
        if matches!(*stage, Stage::FirstStart) {
            *stage = Stage::Written(HashSet::new());
        }
    }

    pub(super) fn note_write(&self, inode: u64) {
        if let Stage::Written(inodes) = &mut *lock(&self.0) {
            inodes.insert(inode);
        }
    }

    /// Notes that a file was opened with read access. The reads themselves may end in the kernel's cache.
    pub(super) fn note_reader(&self, inode: u64) {
        let mut stage = lock(&self.0);
        if matches!(&*stage, Stage::Written(inodes) if inodes.contains(&inode)) {
            *stage = Stage::Happened;
        }
    }

    /// Notes that a directory was listed or a symbolic link was read. A store may keep its data in names.
    pub(super) fn note_read_of_names(&self) {
        let mut stage = lock(&self.0);
        if matches!(*stage, Stage::Written(_)) {
            *stage = Stage::Happened;
        }
    }

    pub(super) fn has_happened(&self) -> bool {
        matches!(*lock(&self.0), Stage::Happened)
    }
}

//! Notices that the results disk is full, even for a moment. The nodes' data and the commands' notes are on it.

use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use nix::sys::statvfs::{Statvfs, statvfs};

const LOOK_EVERY: Duration = Duration::from_millis(10);
/// File systems refuse writes a little before their last block.
const LEAST_BYTES: u64 = 256 << 10;

/// Watch on a file system. Dropping it ends the watch.
pub struct Watch(Arc<OnceLock<Instant>>);

/// Tells what is used up: the space of ordinary users, that of root, and the inodes.
fn used_up(disk: &Statvfs) -> [bool; 3] {
    let are_few = |blocks: u64| blocks.saturating_mul(disk.fragment_size()) < LEAST_BYTES;
    [
        are_few(disk.blocks_available()),
        are_few(disk.blocks_free()),
        disk.files_available() == 0,
    ]
}

impl Watch {
    /// Begins to watch the file system of a directory in which the run has just written.
    pub fn start(directory: &Path) -> Watch {
        let directory = directory.to_owned();
        let look = move || statvfs(&directory).map_or([false; 3], |disk| used_up(&disk));
        // What is zero now does not limit this run. Some file systems always report that.
        let at_first = look();

        let full_at = Arc::new(OnceLock::new());
        let shared = Arc::downgrade(&full_at);
        std::thread::spawn(move || {
            while let Some(full_at) = shared.upgrade() {
                if look()
                    .into_iter()
                    .zip(at_first)
                    .any(|(now, before)| now && !before)
                {
                    full_at.get_or_init(Instant::now);
                }
                std::thread::sleep(LOOK_EVERY);
            }
        });
        Watch(full_at)
    }

    /// Returns the first time at which it was full.
    pub fn full_at(&self) -> Option<Instant> {
        self.0.get().copied()
    }
}

//! Notices that the results disk is full, even for a moment. The nodes' data and the commands' notes are on it.

use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use nix::sys::statvfs::{Statvfs, statvfs};

const LOOK_EVERY: Duration = Duration::from_millis(10);
/// The same while there is [`PLENTY`] of room, which no program takes and frees again between two looks.
const LOOK_RARELY: Duration = Duration::from_millis(250);
const PLENTY: u64 = 4 << 30;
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

fn has_plenty(disk: &Statvfs) -> bool {
    let holds_plenty = |blocks: u64| blocks.saturating_mul(disk.fragment_size()) > PLENTY;

    // Some file systems count no inodes. In the others, each new file may take one block.
    holds_plenty(disk.blocks_available())
        && (disk.files() == 0 || holds_plenty(disk.files_available()))
}

impl Watch {
    /// Begins to watch the file system of a directory in which the run has just written.
    pub fn start(directory: &Path) -> Watch {
        let directory = directory.to_owned();
        let look = move || statvfs(&directory).ok();
        // What is zero now does not limit this run. Some file systems always report that.
        let at_first = look().as_ref().map_or([false; 3], used_up);

        let full_at = Arc::new(OnceLock::new());
        let shared = Arc::downgrade(&full_at);
        std::thread::spawn(move || {
            while let Some(full_at) = shared.upgrade() {
                let disk = look();
                let mut limits = disk.iter().flat_map(used_up).zip(at_first);
                if limits.any(|(now, before)| now && !before) {
                    full_at.get_or_init(Instant::now);
                }

                let is_safe = disk.as_ref().is_some_and(has_plenty);
                std::thread::sleep(if is_safe { LOOK_RARELY } else { LOOK_EVERY });
            }
        });
        Watch(full_at)
    }

    /// Returns the first time at which it was full.
    pub fn full_at(&self) -> Option<Instant> {
        self.0.get().copied()
    }
}

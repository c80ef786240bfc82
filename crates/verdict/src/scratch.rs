//! Decides when the tables of the checks and of the report go to a scratch file.
//!
//! - The scratch file is an unnamed file in the run's directory. It can be a few times as large as the history.
//! - About 50 MB of the file are in memory at a time, or more during random access.
//! - The harness uses memory instead if less than 256 MiB of disk are free, or if the directory is on tmpfs or does not
//!   support unnamed files.
//! - The checks that `--stop-on-violation` does during a run always use memory.

use std::fs;
use std::path::Path;

use console::stdout::complain;

/// A run is long if the files that the harness keeps in memory have this many bytes. That is about 250,000
/// operations.
const LONG: u64 = 64 << 20;
/// Largest size of the scratch file, as a multiple of these files. It only limits the reserved addresses.
const CAPACITY: u64 = 64;

/// Moves the heap of this process into the folder of a run, if that run is long. Call it before reading the run.
pub fn spill_if_long(folder: &Path) {
    let size = |name| fs::metadata(folder.join(name)).map_or(0, |file| file.len());
    let bytes = size(records::HISTORY) + size(records::OBSERVATIONS);
    if bytes >= LONG
        && let Err(error) = spill::start(folder, bytes.saturating_mul(CAPACITY) as usize)
    {
        complain(&format!(
            "ordeal: cannot create a scratch file in {} ({error}); this long run may need much memory, unless you move it to a local disk",
            folder.display()
        ));
    }
}

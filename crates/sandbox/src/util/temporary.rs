//! The folder for temporary files.

use std::io;
use std::path::Path;

/// Explains that a temporary file or folder cannot be created. A probe must say this itself: otherwise
/// the error reads as a failure of the feature that it tries.
pub fn cannot_create(path: &Path, error: &io::Error) -> String {
    format!(
        "cannot create {} ({error}): set TMPDIR to a directory that you can write to",
        path.display()
    )
}

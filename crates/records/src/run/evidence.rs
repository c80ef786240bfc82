//! Names of the evidence files, in which nodes record their own events.

use std::path::{Path, PathBuf};

/// File name extension of evidence files.
pub const EXTENSION: &str = ".events.jsonl";

/// Returns the name of a node's evidence file, relative to the run's folder.
pub fn name(node: u16) -> String {
    format!("nodes/n{node}{EXTENSION}")
}

/// Returns the path of a node's evidence file. `folder` is the run's folder.
pub fn file(folder: &Path, node: u16) -> PathBuf {
    folder.join(name(node))
}

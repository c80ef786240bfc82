//! The disk below a container: it holds the writable layer of an overlay, and the volumes.

use std::path::{Path, PathBuf};

/// Source of a node's disk in the list of mounts.
pub(super) const SOURCE: &str = "ordeal";
/// The same for the shared disk.
pub(super) const SHARED_SOURCE: &str = "ordeal-shared";
/// Beginning of the same for the root of a container.
const ROOT_SOURCE: &str = "ordeal:";
/// Directory of the writable layer.
pub const UPPER: &str = "root";
/// Directory of the volumes, in the data directory of a node.
pub const VOLUMES: &str = "volumes";
/// Directory in which the kernel copies a file of the image before its first change. A program knows nothing of these
/// copies and cannot sync them. So they are durable at once, and are no steps of the program.
pub(crate) const WORK: &str = ".overlay";

/// Returns the source of a container's root. It names the node's data directory.
pub(crate) fn root_source(data: &Path) -> String {
    format!(
        "{ROOT_SOURCE}{}",
        data.file_name().unwrap_or_default().display()
    )
}

/// Returns that source for the container of a thread. `None` outside containers.
pub(super) fn root_source_of(thread: u32) -> Option<String> {
    let mounts = std::fs::read(format!("/proc/{thread}/mounts")).ok()?;
    let mounts = String::from_utf8_lossy(&mounts);
    let root = mounts.lines().find(|line| line.starts_with(ROOT_SOURCE))?;
    root.split(' ').next().map(String::from)
}

/// Returns true for the files that Python compiles. It never syncs them, and fails if one is torn.
pub fn is_bytecode(path: &Path) -> bool {
    path.iter().any(|part| part == "__pycache__")
}

/// Returns the first two parts of a path on a disk, such as `volumes/NAME`.
pub(super) fn top_directory(path: &Path) -> PathBuf {
    path.iter().take(2).collect()
}

/// Returns the path on its disk of a descriptor in a container. `inside` is the path that the thread sees.
pub(super) fn path_on_disk(thread: u32, descriptor: i32, inside: &Path) -> Option<PathBuf> {
    let facts = std::fs::read_to_string(format!("/proc/{thread}/fdinfo/{descriptor}")).ok()?;
    let id = facts
        .lines()
        .find_map(|line| line.strip_prefix("mnt_id:"))?
        .trim();
    let mounts = std::fs::read(format!("/proc/{thread}/mountinfo")).ok()?;
    let mounts = String::from_utf8_lossy(&mounts);
    // See proc_pid_mountinfo(5).
    let mount = mounts
        .lines()
        .find(|line| line.split(' ').next() == Some(id))?;
    let (place, kind) = mount.split_once(" - ")?;
    let mut paths = place
        .split(' ')
        .skip(3)
        .map(|path| path.replace("\\040", " "));
    let (root, target) = (paths.next()?, paths.next()?);
    let below = match kind.split(' ').collect::<Vec<_>>()[..] {
        ["overlay", source, ..] if source.starts_with(ROOT_SOURCE) => UPPER,
        ["fuse", SHARED_SOURCE, ..] => &format!("{VOLUMES}{root}"),
        // The whole of a disk is that of another node.
        ["fuse", SOURCE, ..] if root != "/" => root.trim_start_matches('/'),
        _ => return None,
    };
    Some(Path::new(below).join(inside.strip_prefix(target).ok()?))
}

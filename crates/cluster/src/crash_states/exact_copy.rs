//! Copies saved files with all that a database may rely on: also hard links and extended attributes.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::{fs, io};

use rustix::fs::{XattrFlags, lgetxattr, llistxattr, llistxattr_query, lsetxattr};

use records::node::NodeId;
use util::files;

/// The kernel's limit for a value, and for a list of names.
const MOST_ATTRIBUTE_BYTES: usize = 64 << 10;

/// Copies the files of a saved state into the directory `nodes` of a copy.
///
/// # Errors
/// A file cannot be copied.
pub fn lay_out(state: &Path, nodes: &[NodeId], directory: &Path) -> io::Result<()> {
    let mut names = nodes.iter().map(NodeId::to_string);
    names.try_for_each(|node| copy_exactly(&state.join(&node), &directory.join(&node)))
}

/// Copies a directory.
///
/// # Errors
/// A file cannot be copied.
pub fn copy_exactly(from: &Path, to: &Path) -> io::Result<()> {
    let mut first_names = HashMap::new();
    let mut links = Vec::new();
    let mut copied = Vec::new();

    files::copy(from, to, &mut |path, metadata| {
        let copy = to.join(path.strip_prefix(from).map_err(io::Error::other)?);
        if metadata.is_file() && metadata.nlink() > 1 {
            match first_names.entry(metadata.ino()) {
                Entry::Vacant(first) => _ = first.insert(copy.clone()),
                Entry::Occupied(first) => {
                    links.push((first.get().clone(), copy));
                    return Ok(false);
                }
            }
        }

        copied.push((path.to_path_buf(), copy));
        Ok(true)
    })?;

    for (first, later) in links {
        fs::hard_link(first, later)?;
    }
    copied
        .iter()
        .try_for_each(|(original, copy)| copy_attributes(original, copy))
}

fn copy_attributes(from: &Path, to: &Path) -> io::Result<()> {
    // A file system without attributes refuses to list them.
    let length = llistxattr_query(from).unwrap_or(0);
    if length == 0 {
        return Ok(());
    }

    let mut names = vec![0; length];
    let mut value = vec![0; MOST_ATTRIBUTE_BYTES];
    llistxattr(from, &mut names[..])?;

    // The others belong to the machine, such as the labels of SELinux.
    for name in names
        .split(|byte| *byte == 0)
        .filter(|name| name.starts_with(b"user."))
    {
        let length = lgetxattr(from, name, &mut value[..])?;
        lsetxattr(to, name, &value[..length], XattrFlags::empty())?;
    }
    Ok(())
}

#[test]
fn a_copy_keeps_hard_links_and_extended_attributes() {
    let directory = tempfile::tempdir().unwrap();
    let [from, to] = ["from", "to"].map(|name| directory.path().join(name));
    fs::create_dir_all(from.join("below")).unwrap();
    fs::write(from.join("log"), "old").unwrap();
    fs::hard_link(from.join("log"), from.join("below/link")).unwrap();
    lsetxattr(from.join("log"), "user.format", b"1", XattrFlags::empty()).unwrap();

    copy_exactly(&from, &to).unwrap();
    fs::write(to.join("log"), "new").unwrap();

    assert_eq!(fs::read(to.join("below/link")).unwrap(), b"new");
    assert_eq!(fs::read(from.join("log")).unwrap(), b"old");

    let mut format = [0];
    lgetxattr(to.join("log"), "user.format", &mut format).unwrap();
    assert_eq!(&format, b"1");
}

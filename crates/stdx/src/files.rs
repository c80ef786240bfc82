//! Copies and removes whole folders, and replaces files at once.

use std::collections::HashMap;
use std::io::{Read as _, Seek as _, Write as _};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, lchown, symlink};
use std::path::{Path, PathBuf};
use std::{fs, io};

use rustix::fs::{
    AtFlags, CWD, FileType, Mode, SeekFrom, Timespec, Timestamps, XattrFlags, lgetxattr,
    llistxattr, llistxattr_query, lsetxattr, mknodat, seek, utimensat,
};
use tempfile::NamedTempFile;
use walkdir::WalkDir;

/// The kernel's limit for the value of an extended attribute.
const MOST_ATTRIBUTE_BYTES: usize = 64 << 10;

/// Decides whether to copy a file or a directory.
pub type Filter<'a> = &'a mut dyn FnMut(&Path, &fs::Metadata) -> io::Result<bool>;

/// Copies the content of a folder as [`copy`] does, to a folder that may be new. That folder keeps its own owner and mode.
///
/// # Errors
/// A file cannot be read or written.
pub fn copy_all(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    copy_tree(WalkDir::new(from).min_depth(1), from, to, &mut |_, _| {
        Ok(true)
    })
}

/// Copies a file of any type with all that a database may rely on: owner, mode, times, holes, hard links and extended attributes.
///
/// # Errors
/// A file cannot be read or written, or `wanted` fails.
pub fn copy(old: &Path, new: &Path, wanted: Filter<'_>) -> io::Result<()> {
    copy_tree(WalkDir::new(old).follow_root_links(false), old, new, wanted)
}

/// Creates a file beside `path`, which [`NamedTempFile::persist`] then puts in its place. So no reader sees a part of it.
///
/// # Errors
/// The file cannot be created.
pub fn beside(path: &Path) -> io::Result<NamedTempFile> {
    // The umask applies, as for any other new file.
    let mode = fs::Permissions::from_mode(0o666);
    tempfile::Builder::new()
        .permissions(mode)
        .tempfile_in(path.parent().unwrap_or(path))
}

/// Writes a file so that readers see either its old content or all of the new content.
///
/// # Errors
/// The file cannot be written.
pub fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = beside(path)?;
    file.write_all(bytes)?;
    file.persist(path)?;
    Ok(())
}

/// Returns the plain files below a directory with their relative paths, sorted by those. It follows no links.
///
/// # Errors
/// A directory cannot be read. A file that a running program deletes meanwhile is only left out.
pub fn below(root: &Path) -> io::Result<Vec<(PathBuf, fs::Metadata)>> {
    let mut files = Vec::new();

    for entry in WalkDir::new(root).sort_by_file_name() {
        let entry = entry.map_err(io::Error::from);
        match entry.and_then(|entry| Ok((entry.path().symlink_metadata()?, entry))) {
            Ok((metadata, entry)) if metadata.is_file() => {
                files.extend(
                    entry
                        .path()
                        .strip_prefix(root)
                        .map(|path| (path.into(), metadata)),
                );
            }
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    Ok(files)
}

fn copy_tree(walk: WalkDir, from: &Path, to: &Path, wanted: Filter<'_>) -> io::Result<()> {
    // The copy of each file that has several names, by its device and inode.
    let mut first_names: HashMap<(u64, u64), PathBuf> = HashMap::new();
    let mut copied = Vec::new();

    let mut entries = walk.into_iter();
    while let Some(entry) = entries.next().transpose()? {
        let found = entry.path().symlink_metadata()?;
        let old = entry.into_path();
        if !wanted(&old, &found)? {
            if found.is_dir() {
                entries.skip_current_dir();
            }
            continue;
        }

        let mut new = to.to_path_buf();
        new.extend(old.strip_prefix(from).map_err(io::Error::other)?);
        if found.is_file() && found.nlink() > 1 {
            let first = first_names
                .entry((found.dev(), found.ino()))
                .or_insert(new.clone());
            if *first != new {
                remove(&new)?;
                fs::hard_link(first, new)?;
                continue;
            }
        }

        if found.is_dir() {
            fs::create_dir_all(&new)?;
        } else if found.is_symlink() {
            symlink(fs::read_link(&old)?, &new)?;
        } else if found.is_file() {
            copy_content(&old, &new, found.len())?;
        } else {
            let kind = FileType::from_raw_mode(found.mode());
            mknodat(CWD, &new, kind, Mode::empty(), found.rdev())?;
        }
        copy_attributes(&old, &new)?;
        copied.push((found, new));
    }

    // A directory gets its mode and its time only once nothing more is created in it.
    let mut innermost_first = copied.iter().rev();
    innermost_first.try_for_each(|(found, new)| copy_metadata(found, new))
}

/// Returns the names and values of the extended attributes that belong to the data of a file.
///
/// # Errors
/// An attribute cannot be read.
pub fn attributes(path: &Path) -> io::Result<Vec<(Vec<u8>, Vec<u8>)>> {
    // A file system without attributes refuses to list them.
    let length = llistxattr_query(path).unwrap_or(0);
    if length == 0 {
        return Ok(Vec::new());
    }

    let mut names = vec![0; length];
    let mut value = vec![0; MOST_ATTRIBUTE_BYTES];
    llistxattr(path, &mut names[..])?;

    let mut all = Vec::new();
    for name in names.split(|byte| *byte == 0).filter(|name| is_data(name)) {
        let length = lgetxattr(path, name, &mut value[..])?;
        all.push((name.to_vec(), value[..length].to_vec()));
    }
    Ok(all)
}

fn copy_attributes(old: &Path, new: &Path) -> io::Result<()> {
    for (name, value) in attributes(old)? {
        match lsetxattr(new, &name[..], &value, XattrFlags::empty()) {
            // No node can have used attributes on such a file system, so this copy is only for people.
            Err(rustix::io::Errno::OPNOTSUPP) => {}
            set => set?,
        }
    }
    Ok(())
}

/// Returns false for an attribute that belongs to the machine or to one mount, such as a label of SELinux.
fn is_data(attribute: &[u8]) -> bool {
    match attribute {
        // With these, a directory of a container hides that of its image.
        b"trusted.overlay.opaque" | b"user.overlay.opaque" => true,
        _ => attribute.starts_with(b"user.") && !attribute.starts_with(b"user.overlay."),
    }
}

fn copy_metadata(found: &fs::Metadata, new: &Path) -> io::Result<()> {
    let times = Timestamps {
        last_access: Timespec {
            tv_sec: found.atime(),
            tv_nsec: found.atime_nsec(),
        },
        last_modification: Timespec {
            tv_sec: found.mtime(),
            tv_nsec: found.mtime_nsec(),
        },
    };
    utimensat(CWD, new, &times, AtFlags::SYMLINK_NOFOLLOW)?;
    give(new, found.uid(), found.gid())?;

    if found.is_symlink() {
        return Ok(());
    }
    fs::set_permissions(new, found.permissions())
}

/// Copies the data of a file, and leaves its holes. A preallocated log is mostly one.
fn copy_content(old: &Path, new: &Path, length: u64) -> io::Result<()> {
    let mut from = fs::File::open(old)?;
    let mut to = fs::File::create(new)?;
    to.set_len(length)?;

    let mut offset = 0;
    while offset < length {
        let start = match seek(&from, SeekFrom::Data(offset)) {
            Err(rustix::io::Errno::NXIO) => break,
            start => start?,
        };
        offset = seek(&from, SeekFrom::Hole(start))?;

        from.seek(io::SeekFrom::Start(start))?;
        to.seek(io::SeekFrom::Start(start))?;
        io::copy(&mut (&from).take(offset - start), &mut to)?;
    }
    Ok(())
}

/// Changes the owner of a file, unless this user namespace lacks the new one.
///
/// # Errors
/// The kernel refuses for another reason.
pub fn give(path: &Path, uid: u32, gid: u32) -> io::Result<()> {
    match lchown(path, Some(uid), Some(gid)) {
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(()),
        given => given,
    }
}

/// Removes a file or a folder, if there is one.
///
/// # Errors
/// It cannot be removed.
pub fn remove(path: &Path) -> io::Result<()> {
    let removed = match fs::symlink_metadata(path) {
        Ok(found) if found.is_dir() => fs::remove_dir_all(path),
        Ok(_) => fs::remove_file(path),
        Err(error) => Err(error),
    };
    match removed {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

#[test]
fn a_copy_has_the_same_bytes_and_keeps_the_holes() {
    use std::os::unix::fs::FileExt as _;

    let directory = tempfile::tempdir().unwrap();
    let [old, new] = ["old", "new"].map(|name| directory.path().join(name));
    let file = fs::File::create(&old).unwrap();
    file.set_len(8 << 20).unwrap();
    file.write_all_at(b"head", 0).unwrap();
    file.write_all_at(b"middle", (4 << 20) + 7).unwrap();

    copy(&old, &new, &mut |_, _| Ok(true)).unwrap();

    assert!(fs::read(&old).unwrap() == fs::read(&new).unwrap());
    assert!(new.metadata().unwrap().blocks() <= old.metadata().unwrap().blocks());
}

#[test]
fn a_copy_keeps_hard_links_and_extended_attributes() {
    let directory = tempfile::tempdir().unwrap();
    let [from, to] = ["from", "to"].map(|name| directory.path().join(name));
    fs::create_dir_all(from.join("below")).unwrap();
    fs::write(from.join("log"), "old").unwrap();
    fs::hard_link(from.join("log"), from.join("below/link")).unwrap();
    lsetxattr(from.join("log"), "user.format", b"1", XattrFlags::empty()).unwrap();

    copy_all(&from, &to).unwrap();
    fs::write(to.join("log"), "new").unwrap();

    assert_eq!(fs::read(to.join("below/link")).unwrap(), b"new");
    assert_eq!(fs::read(from.join("log")).unwrap(), b"old");

    let mut format = [0];
    lgetxattr(to.join("log"), "user.format", &mut format).unwrap();
    assert_eq!(&format, b"1");
}

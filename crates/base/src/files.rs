//! Copies and removes whole folders.

use std::io::{Read as _, Seek as _};
use std::os::unix::fs::{MetadataExt as _, lchown, symlink};
use std::path::Path;
use std::{fs, io};

use rustix::fs::{
    AtFlags, CWD, FileType, Mode, SeekFrom, Timespec, Timestamps, XattrFlags, lgetxattr, lsetxattr,
    mknodat, seek, utimensat,
};

/// Copies all in a folder, with owners and modes, to a folder that may be new.
///
/// # Errors
/// A file cannot be read or written.
pub fn copy_all(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    fs::read_dir(from)?.try_for_each(|entry| {
        let name = entry?.file_name();
        copy(&from.join(&name), &to.join(name), &mut |_, _| Ok(true))
    })
}

/// Copies a file of any type, with its owner, mode and times. `wanted` decides on each file and directory.
///
/// # Errors
/// A file cannot be read or written, or `wanted` fails.
pub fn copy(
    old: &Path,
    new: &Path,
    wanted: &mut dyn FnMut(&Path, &fs::Metadata) -> io::Result<bool>,
) -> io::Result<()> {
    let found = fs::symlink_metadata(old)?;
    if !wanted(old, &found)? {
        return Ok(());
    } else if found.is_dir() {
        fs::create_dir_all(new)?;
        for entry in fs::read_dir(old)? {
            let name = entry?.file_name();
            copy(&old.join(&name), &new.join(name), wanted)?;
        }
        // With these, a directory of a container hides that of its image.
        for name in ["trusted.overlay.opaque", "user.overlay.opaque"] {
            if lgetxattr(old, name, &mut [0u8]).is_ok() {
                match lsetxattr(new, name, b"y", XattrFlags::empty()) {
                    // Such a file system cannot hold a container's layer, so the copy is only for people.
                    Err(rustix::io::Errno::OPNOTSUPP) => {}
                    set => set?,
                }
            }
        }
    } else if found.is_symlink() {
        symlink(fs::read_link(old)?, new)?;
    } else if found.is_file() {
        copy_content(old, new, found.len())?;
    } else {
        mknodat(
            CWD,
            new,
            FileType::from_raw_mode(found.mode()),
            Mode::empty(),
            found.rdev(),
        )?;
    }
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
    match found.is_symlink() {
        true => Ok(()),
        false => fs::set_permissions(new, found.permissions()),
    }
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

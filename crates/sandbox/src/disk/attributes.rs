//! Modes, owners, times and extended attributes of the files below.

use std::ffi::OsStr;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, lchown};
use std::path::Path;
use std::time::UNIX_EPOCH;

use fuser::{Mode, Owner, SetAttr, TimeOrNow};
use rustix::fs::{AtFlags, CWD, Timespec, Timestamps, UTIME_NOW, UTIME_OMIT, XattrFlags};

/// Changes the owner, the mode and the times of a file, but not its length.
pub(super) fn change(path: &Path, changes: &SetAttr) -> io::Result<()> {
    // In this order, because a new owner clears the set-user-ID bit.
    if changes.uid.is_some() || changes.gid.is_some() {
        lchown(path, changes.uid, changes.gid)?;
    }
    if let Some(mode) = changes.mode {
        set_mode(path, mode.bits().into())?;
    }
    if changes.atime.is_some() || changes.mtime.is_some() {
        let times = Timestamps {
            last_access: time(changes.atime),
            last_modification: time(changes.mtime),
        };
        rustix::fs::utimensat(CWD, path, &times, AtFlags::SYMLINK_NOFOLLOW)?;
    }
    Ok(())
}

fn time(given: Option<TimeOrNow>) -> Timespec {
    let special = |tv_nsec| Timespec { tv_sec: 0, tv_nsec };
    let nanos = match given {
        None => return special(UTIME_OMIT),
        Some(TimeOrNow::Now) => return special(UTIME_NOW),
        Some(TimeOrNow::SpecificTime(time)) => match time.duration_since(UNIX_EPOCH) {
            Ok(after) => after.as_nanos() as i128,
            Err(before) => -(before.duration().as_nanos() as i128),
        },
    };
    Timespec {
        tv_sec: nanos.div_euclid(1_000_000_000) as _,
        tv_nsec: nanos.rem_euclid(1_000_000_000) as _,
    }
}

fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
    fs::set_permissions(path, Permissions::from_mode(mode & 0o7777))
}

/// Gives a file that the harness has made for a program the owner and mode that the program would have got in
/// `folder`.
pub(super) fn hand_over(path: &Path, folder: &Path, owner: Owner, mode: Mode) -> io::Result<()> {
    let mode = u32::from(mode.bits());
    let (made, folder) = (fs::symlink_metadata(path)?, fs::metadata(folder)?);
    let inherited = folder.mode() & libc::S_ISGID;
    let group = if inherited == 0 {
        owner.gid
    } else {
        folder.gid()
    };
    lchown(path, Some(owner.uid), Some(group))?;
    match made.file_type() {
        kind if kind.is_symlink() => Ok(()),
        kind if kind.is_dir() => set_mode(path, mode | inherited),
        _ => set_mode(path, mode),
    }
}

/// Clears the set-user-ID and set-group-ID bits, as a write by a plain user does.
pub(super) fn drop_privileges(path: &Path) -> io::Result<()> {
    let mode = fs::symlink_metadata(path)?.mode();
    let of_group = if mode & libc::S_IXGRP == 0 {
        0
    } else {
        libc::S_ISGID
    };
    match mode & (libc::S_ISUID | of_group) {
        0 => Ok(()),
        bits => set_mode(path, mode & !bits),
    }
}

/// Reads the extended attribute `name`, or the list of all names, into `buffer`. Returns the length, also if the
/// buffer is empty.
pub(super) fn read_extended(
    path: &Path,
    name: Option<&OsStr>,
    buffer: &mut [u8],
) -> io::Result<usize> {
    Ok(match name {
        Some(name) if buffer.is_empty() => rustix::fs::lgetxattr_query(path, name)?,
        None if buffer.is_empty() => rustix::fs::llistxattr_query(path)?,
        Some(name) => rustix::fs::lgetxattr(path, name, buffer)?,
        None => rustix::fs::llistxattr(path, buffer)?,
    })
}

/// Sets an extended attribute, as `setxattr(2)` does with these flags.
pub(super) fn set_extended(path: &Path, name: &OsStr, value: &[u8], flags: i32) -> io::Result<()> {
    let flags = XattrFlags::from_bits_retain(flags as _);
    Ok(rustix::fs::lsetxattr(path, name, value, flags)?)
}

/// Removes an extended attribute.
pub(super) fn remove_extended(path: &Path, name: &OsStr) -> io::Result<()> {
    Ok(rustix::fs::lremovexattr(path, name)?)
}

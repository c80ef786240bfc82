//! Reports the paths that programs open or examine. Each call waits until it is reported, so this is slow.

use std::ffi::{CStr, OsStr};
use std::fs::{self, File};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::{Call, Interceptor, Job, Pattern};
use crate::processor::code;

/// The way in which a program is about to use a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// It asks whether the file exists, or for its attributes.
    Examine,
    /// It opens the file only to read.
    Read,
    /// It opens the file to read and to write.
    Update,
    /// It opens the file only to append.
    Append,
    /// It opens the file only to write, or empties the file.
    Overwrite,
}

/// Gets each access with its absolute path, before the kernel carries out the call.
#[derive(Clone)]
pub struct PathWatch(pub Arc<OnAccess>);

type OnAccess = dyn Fn(&Path, Access) + Send + Sync;

/// The calls whose first two arguments are a directory and a path in it.
const RELATIVE: [libc::c_long; 6] = [
    libc::SYS_openat,
    libc::SYS_openat2,
    libc::SYS_newfstatat,
    libc::SYS_statx,
    libc::SYS_faccessat,
    libc::SYS_faccessat2,
];

impl Interceptor for PathWatch {
    fn patterns(&self) -> Vec<Pattern> {
        let numbers = RELATIVE.iter().chain(code::OPEN).chain(code::EXAMINE);
        let patterns = numbers.map(|number| Pattern {
            number: *number,
            conditions: Vec::new(),
        });
        patterns.collect()
    }

    fn answer(self: Arc<Self>, call: Call) -> Option<Job> {
        let (path, access) = access_of(&call)?;
        (self.0)(&path, access);
        None
    }
}

fn access_of(call: &Call) -> Option<(PathBuf, Access)> {
    let process = PathBuf::from(format!("/proc/{}", call.thread));
    let memory = File::open(process.join("mem")).ok()?;
    let (directory, arguments) = if RELATIVE.contains(&call.number) {
        (call.arguments[0] as i32, &call.arguments[1..])
    } else {
        (libc::AT_FDCWD, &call.arguments[..])
    };

    let mut text = [0; libc::PATH_MAX as usize];
    memory.read_at(&mut text, arguments[0]).ok()?;
    let text = CStr::from_bytes_until_nul(&text).ok()?.to_bytes();
    // An empty path stands for a file that is open already.
    let mut path = PathBuf::from(OsStr::from_bytes(Some(text).filter(|it| !it.is_empty())?));
    if path.is_relative() {
        let link = match directory {
            libc::AT_FDCWD => process.join("cwd"),
            descriptor => process.join(format!("fd/{descriptor}")),
        };
        path = fs::read_link(link).ok()?.join(path);
    }

    let flags = if call.number == libc::SYS_openat2 {
        // The flags are the first field of `struct open_how`.
        let mut flags = [0; 8];
        memory.read_exact_at(&mut flags, arguments[1]).ok()?;
        u64::from_ne_bytes(flags)
    } else if call.number == libc::SYS_openat || code::OPEN.contains(&call.number) {
        arguments[1]
    } else {
        return Some((path, Access::Examine));
    };
    Some((path, Access::of_flags(flags as i32)))
}

impl Access {
    fn of_flags(flags: i32) -> Access {
        match flags & libc::O_ACCMODE {
            _ if flags & libc::O_PATH != 0 => Access::Examine,
            _ if flags & libc::O_TRUNC != 0 => Access::Overwrite,
            libc::O_RDONLY => Access::Read,
            libc::O_RDWR => Access::Update,
            _ if flags & libc::O_APPEND != 0 => Access::Append,
            _ => Access::Overwrite,
        }
    }
}

//! Soft limits of a running process. The harness sets them from outside with prlimit(2), and
//! restores the old value later.
// The libraries used here have no safe wrapper for this system call.
#![allow(unsafe_code)]

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::ptr::{null, null_mut};
use std::{fs, io, thread};

use nix::errno::Errno;

/// A resource that a limit applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Limit {
    /// Private writable memory, in bytes. The size of the address space would say less, because
    /// much of it is only reserved.
    Memory,
    /// File descriptors.
    Files,
}

impl Limit {
    fn resource(self) -> libc::__rlimit_resource_t {
        match self {
            Limit::Memory => libc::RLIMIT_DATA,
            Limit::Files => libc::RLIMIT_NOFILE,
        }
    }
}

/// A process with less memory left than this cannot get the smallest stack or arena.
const LEAST_BYTES: u64 = 64 << 10;

/// Limits of one resource that the harness has lowered, by process.
#[derive(Debug, Default)]
pub(super) struct Lowered(BTreeMap<u32, Change>);

#[derive(Clone, Copy, Debug)]
struct Change {
    healthy: u64,
    used: u64,
    most: u64,
}

impl Lowered {
    /// Lets a process get at most `headroom` more than it uses. Does nothing if it has ended.
    pub(super) fn lower(&mut self, pid: u32, limit: Limit, headroom: u64) -> io::Result<()> {
        unless_ending(pid, || {
            let used = used(pid, limit)?;
            let most = used + headroom;
            let before = change_soft(pid, limit, |_| most)?;
            let healthy = self.0.get(&pid).map_or(before, |known| known.healthy);
            self.0.insert(
                pid,
                Change {
                    healthy,
                    used,
                    most,
                },
            );
            Ok(())
        })
    }

    /// Restores the limit of a process, also if it has only inherited the low one.
    pub(super) fn restore(&self, pid: u32, limit: Limit) -> io::Result<()> {
        let healthy = |soft| {
            let inherited = || self.0.values().find(|change| change.most == soft);
            (self.0.get(&pid).or_else(inherited)).map_or(soft, |change| change.healthy)
        };
        unless_ending(pid, || change_soft(pid, limit, healthy).map(drop))
    }

    /// Returns true if a process has used up what was left to it.
    pub(super) fn has_run_out(&self, limit: Limit) -> bool {
        self.0.iter().any(|(pid, change)| {
            used(*pid, limit).is_ok_and(|used| match limit {
                Limit::Files => used >= change.most,
                Limit::Memory => used > change.used && used + LEAST_BYTES > change.most,
            })
        })
    }
}

/// Ignores the error of work on a process that ends meanwhile. Its memory is gone first.
fn unless_ending(pid: u32, work: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
    match work() {
        Err(_) if used(pid, Limit::Memory).unwrap_or(0) == 0 => Ok(()),
        done => done,
    }
}

/// Replaces the soft limit of a process, and returns the old one. The hard limit stays as it is.
fn change_soft(pid: u32, limit: Limit, soft: impl Fn(u64) -> u64 + Sync) -> io::Result<u64> {
    let change = || {
        let mut old = libc::rlimit {
            rlim_cur: 0,
            rlim_max: 0,
        };
        let (pid, resource) = (pid as i32, limit.resource());
        // SAFETY: the kernel writes one `rlimit` to `old`, which outlives the call.
        Errno::result(unsafe { libc::prlimit(pid, resource, null(), &raw mut old) })?;
        let new = libc::rlimit {
            rlim_cur: soft(old.rlim_cur).min(old.rlim_max),
            ..old
        };
        // SAFETY: the kernel reads one `rlimit` from `new`, which outlives the call.
        Errno::result(unsafe { libc::prlimit(pid, resource, &raw const new, null_mut()) })?;
        Ok(old.rlim_cur)
    };
    // In a container, root often lacks CAP_SYS_RESOURCE. It then changes the limits of the servers that it
    // runs as another user in the name of that user.
    let as_owner = || {
        let owner = fs::metadata(format!("/proc/{pid}"))?;
        // SAFETY: these are system calls without pointers. Unlike their wrappers in libc, they change only
        // this thread, which ends afterwards.
        unsafe {
            Errno::result(libc::syscall(libc::SYS_setresgid, owner.gid(), -1, -1))?;
            Errno::result(libc::syscall(libc::SYS_setresuid, owner.uid(), -1, -1))?;
        }
        change()
    };
    change().or_else(|error: io::Error| match error.kind() {
        io::ErrorKind::PermissionDenied => {
            thread::scope(|scope| scope.spawn(as_owner).join()).unwrap_or(Err(error))
        }
        _ => Err(error),
    })
}

/// Returns how much of a resource a process uses now.
///
/// # Errors
/// /proc is not readable.
fn used(pid: u32, limit: Limit) -> io::Result<u64> {
    match limit {
        Limit::Files => Ok(fs::read_dir(format!("/proc/{pid}/fd"))?.count() as u64),
        Limit::Memory => {
            // This line is missing if the process is ending.
            let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
            let line = status.lines().find_map(|line| line.strip_prefix("VmData:"));
            let kilobytes = line.and_then(|line| line.trim().strip_suffix(" kB")?.parse().ok());
            Ok(kilobytes.unwrap_or(0) << 10)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_process_has_memory_and_files() {
        let pid = std::process::id();
        assert!(used(pid, Limit::Memory).unwrap() > 1 << 20);
        assert!(used(pid, Limit::Files).unwrap() >= 3);
    }
}

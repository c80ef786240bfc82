//! Finds the descendants of a process in /proc.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::process::keeper;
use crate::process::state::{has_signal, numbers_in};

/// `PF_FORKNOEXEC` among the flags of a process: it has executed no program since its fork.
const ONLY_FORKED: u64 = 0x40;

/// A process below another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Descendant {
    pub(crate) pid: u32,
    pub(super) parent: u32,
    /// True if it is a copy of its parent, such as a backend of PostgreSQL.
    pub(super) is_worker: bool,
    name: Name,
}

/// Name of a process. The kernel keeps its first 15 bytes.
type Name = [u8; 15];

fn short(name: &[u8]) -> Name {
    std::array::from_fn(|at| name.get(at).copied().unwrap_or(0))
}

impl Descendant {
    /// Reads `/proc/PID/stat`. The name in it may itself contain brackets and spaces.
    fn read(pid: u32) -> Option<Descendant> {
        let stat = fs::read(format!("/proc/{pid}/stat")).ok()?;
        let stat = String::from_utf8_lossy(&stat);
        let (name, rest) = stat.split_once('(')?.1.rsplit_once(')')?;
        let mut fields = rest.split_ascii_whitespace();
        let parent = fields.nth(1)?.parse().ok()?;
        let flags: u64 = fields.nth(4)?.parse().ok()?;
        Some(Descendant {
            pid,
            parent,
            is_worker: flags & ONLY_FORKED != 0,
            name: short(name.as_bytes()),
        })
    }

    pub(super) fn is_named(&self, name: impl AsRef<[u8]>) -> bool {
        self.name == short(name.as_ref())
    }

    /// Sends a signal. Does nothing if the process has ended.
    pub(super) fn signal(&self, signal: Signal) {
        let _ = kill(Pid::from_raw(self.pid as i32), signal);
    }

    /// Returns true if the process ignores a signal.
    pub(super) fn ignores(&self, signal: Signal) -> bool {
        let status = fs::read_to_string(format!("/proc/{}/status", self.pid));
        status.is_ok_and(|status| has_signal(&status, "SigIgn:", signal))
    }
}

/// Returns all descendants of `root`, parents before children. It can miss a process whose parent
/// ends meanwhile, but then it has that parent. O(their threads).
pub(crate) fn of(root: u32) -> Vec<Descendant> {
    if Path::new("/proc/thread-self/children").exists() {
        return below(root, children);
    }
    // Without `CONFIG_PROC_CHILDREN`, only each process of the machine names its parent.
    let mut all: BTreeMap<u32, Vec<Descendant>> = BTreeMap::new();
    for process in numbers_in("/proc").filter_map(Descendant::read) {
        all.entry(process.parent).or_default().push(process);
    }
    below(root, |parent| all.remove(&parent).unwrap_or_default())
}

/// Returns the IDs of the children of a process that has only one thread.
pub(super) fn children_of(parent: u32) -> Vec<u32> {
    if let Ok(list) = fs::read_to_string(format!("/proc/{parent}/task/{parent}/children")) {
        return list.split_ascii_whitespace().flat_map(str::parse).collect();
    }

    let all = numbers_in("/proc").filter_map(Descendant::read);
    let children = all.filter(|process| process.parent == parent);
    children.map(|child| child.pid).collect()
}

fn below(root: u32, mut children: impl FnMut(u32) -> Vec<Descendant>) -> Vec<Descendant> {
    let mut found = children(root);
    let mut next = 0;
    while let Some(parent) = found.get(next) {
        found.extend(children(parent.pid));
        next += 1;
    }
    found
}

fn children(parent: u32) -> Vec<Descendant> {
    let of_thread = |thread| fs::read_to_string(format!("/proc/{parent}/task/{thread}/children"));
    let threads = numbers_in(&format!("/proc/{parent}/task"));
    let list: String = threads.flat_map(of_thread).collect();
    let ended = |pid| Descendant {
        pid,
        parent,
        is_worker: true,
        name: Name::default(),
    };
    let pids = list.split_ascii_whitespace().flat_map(str::parse);
    pids.map(|pid| Descendant::read(pid).unwrap_or(ended(pid)))
        .collect()
}

/// Returns the memory in bytes that a process and its descendants use alone, without files and
/// shared memory. Keepers do not count, because they share the pages of their harness.
pub(super) fn memory_with(root: u32) -> u64 {
    let below = of(root)
        .into_iter()
        .filter(|process| !process.is_named(keeper::NAME.to_bytes()));
    below.map(|process| memory(process.pid)).sum::<u64>() + memory(root)
}

/// Returns the CPU time of a process and its descendants, with that of the children for which they have waited.
pub(super) fn cpu_time_with(root: u32) -> Duration {
    let ticks = |pid: u32| {
        let stat = fs::read(format!("/proc/{pid}/stat")).ok()?;
        let stat = String::from_utf8_lossy(&stat);
        // utime, stime, cutime and cstime in proc_pid_stat(5).
        let times = stat
            .rsplit_once(')')?
            .1
            .split_ascii_whitespace()
            .skip(11)
            .take(4);
        Some(times.flat_map(str::parse::<u64>).sum::<u64>())
    };
    let pids = of(root).into_iter().map(|process| process.pid);
    let sum: u64 = pids.chain([root]).filter_map(ticks).sum();
    let per_second = nix::unistd::sysconf(nix::unistd::SysconfVar::CLK_TCK);
    Duration::from_secs_f64(sum as f64 / per_second.ok().flatten().unwrap_or(100) as f64)
}

fn memory(pid: u32) -> u64 {
    let pages = fs::read_to_string(format!("/proc/{pid}/statm")).unwrap_or_default();
    let mut pages = pages
        .split(' ')
        .skip(1)
        .map(|pages| pages.parse().unwrap_or(0u64));
    let (resident, shared) = (pages.next().unwrap_or(0), pages.next().unwrap_or(0));
    let page = nix::unistd::sysconf(nix::unistd::SysconfVar::PAGE_SIZE);
    let page = page.ok().flatten().unwrap_or(4096) as u64;
    resident.saturating_sub(shared) * page
}

//! Names of system calls, which stand in for the functions of Java, Erlang and Python.

use nix::sys::ptrace;
use nix::unistd::Pid;

use crate::trace::tracee::Registers;

/// Calls whose first argument is a descriptor.
const ON_FILES: [(libc::c_long, &str); 16] = [
    (libc::SYS_read, "read"),
    (libc::SYS_readv, "read"),
    (libc::SYS_recvfrom, "read"),
    (libc::SYS_recvmsg, "read"),
    (libc::SYS_write, "write"),
    (libc::SYS_writev, "write"),
    (libc::SYS_pwrite64, "write"),
    (libc::SYS_pwritev, "write"),
    (libc::SYS_sendto, "write"),
    (libc::SYS_sendmsg, "write"),
    (libc::SYS_fsync, "fsync"),
    (libc::SYS_fdatasync, "fdatasync"),
    (libc::SYS_ftruncate, "truncate"),
    (libc::SYS_connect, "connect"),
    (libc::SYS_accept, "accept"),
    (libc::SYS_accept4, "accept"),
];
const OTHERS: [(libc::c_long, &str); 6] = [
    (libc::SYS_rename, "rename"),
    (libc::SYS_renameat, "rename"),
    (libc::SYS_renameat2, "rename"),
    (libc::SYS_unlink, "unlink"),
    (libc::SYS_unlinkat, "unlink"),
    (libc::SYS_kill, "kill"),
];
/// A virtual machine reads such files to load the program.
const CODE: [&str; 7] = [".jar", ".class", ".beam", ".py", ".pyc", ".so", "/modules"];

/// Names the call at which a thread stands: `fdatasync of log in SyncThread`, or `the end of rename in main`. `None` if
/// the call is no step of the database.
pub(super) fn name(thread: Pid) -> Option<String> {
    let registers = ptrace::getregs(thread).ok()?;
    let find = |all: &[(libc::c_long, &'static str)]| {
        all.iter()
            .find(|one| one.0 as u64 == registers.orig_rax)
            .map(|one| one.1)
    };
    let call = find(&OTHERS).map(String::from).or_else(|| {
        let call = find(&ON_FILES)?;
        let path =
            std::fs::read_link(format!("/proc/{thread}/fd/{}", registers.rdi as i32)).ok()?;
        let path = path.to_string_lossy();
        let is_runtime = CODE.iter().any(|end| path.ends_with(end))
            || [
                "/proc/",
                "/sys/",
                "/dev/",
                "/etc/",
                "/usr/lib/",
                "anon_inode:",
            ]
            .iter()
            .any(|start| path.starts_with(start));
        (!is_runtime).then(|| {
            format!(
                "{call} of {}",
                without_numbers(path.rsplit('/').next().unwrap_or(&path))
            )
        })
    })?;
    let side = match registers.rax as i64 {
        _ if is_unfinished(&registers) => "",
        0.. => "the end of ",
        _ => return None,
    };
    Some(format!(
        "{side}{call} in {}",
        without_numbers(&crate::trace::name_of(thread))
    ))
}

/// Returns true if a thread stands in a call that has no result yet. The kernel puts this error there beforehand.
pub(super) fn is_unfinished(call: &Registers) -> bool {
    call.orig_rax as i64 >= 0 && call.rax as i64 == -i64::from(libc::ENOSYS)
}

pub(super) fn has_mapped_code(call: &Registers) -> bool {
    call.orig_rax == libc::SYS_mmap as u64
        && call.rdx as i32 & libc::PROT_EXEC != 0
        && call.rax as i64 > 0
}

/// Names the call at which a thread stands, if it has asked for memory in vain.
pub(super) fn refused_memory(thread: Pid) -> Option<String> {
    let call = ptrace::getregs(thread).ok()?;
    let has_failed = call.rax as i64 == -i64::from(libc::ENOMEM);
    let name = match call.orig_rax as libc::c_long {
        libc::SYS_mmap if has_failed => "mmap",
        libc::SYS_mprotect if has_failed => "mprotect",
        // Without this flag it also fails if a neighbour is in the way.
        libc::SYS_mremap if has_failed && call.r10 as i32 & libc::MREMAP_MAYMOVE != 0 => "mremap",
        // It reports a failure by returning the old end of the heap.
        libc::SYS_brk if call.rax < call.rdi => "brk",
        _ => return None,
    };
    Some(format!("{name} in {}", crate::trace::name_of(thread)))
}

/// Keeps the words of a name that are the same in each run.
fn without_numbers(name: &str) -> String {
    let words = name.split(|sign: char| !sign.is_ascii_alphanumeric());
    let words =
        words.filter(|word| !word.is_empty() && !word.contains(|sign: char| sign.is_ascii_digit()));
    let kept = Vec::from_iter(words).join("-");
    if kept.is_empty() {
        name.replace(|sign: char| !sign.is_ascii_alphabetic(), "")
    } else {
        kept
    }
}

//! Creation of namespaces, and their setup: the loopback device, `/proc` and private mounts.
// The libraries used here have no safe wrappers for these system calls.
#![allow(unsafe_code)]

use std::io::{self, PipeReader};
use std::os::fd::{AsFd as _, AsRawFd as _, OwnedFd};

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::Signal;
use nix::sys::socket::{AddressFamily, SockFlag, SockType, socket};
use nix::unistd::{getppid, setsid};

use crate::isolation::{ids, relay};

nix::ioctl_write_ptr_bad!(set_flags, libc::SIOCSIFFLAGS, libc::ifreq);
nix::ioctl_read_bad!(get_flags, libc::SIOCGIFFLAGS, libc::ifreq);

/// Moves this process to a new session, so that only the outer process gets signals from the
/// terminal. The kernel kills this process when the outer one ends.
pub(super) fn leave_terminal_and_die_with(outside: u32) -> Result<(), String> {
    let cannot = |error: nix::Error| format!("no process can leave its session ({error})");
    setsid().map_err(cannot)?;
    set_pdeathsig(Signal::SIGKILL).map_err(cannot)?;
    // If the parent ended before the call above, the kernel never sends the signal.
    if getppid().as_raw() as u32 != outside {
        relay::leave(0);
    }
    Ok(())
}

/// Moves this process to new mount, network, UTS and IPC namespaces, and its future children to a new
/// PID namespace.
pub(super) fn make() -> Result<(), String> {
    let (uid, _) = ids::own();
    let cannot_map = |error| format!("mapping users in a user namespace: {error}");
    let mapper = (uid != 0)
        .then(ids::Mapper::new)
        .transpose()
        .map_err(cannot_map)?;
    let mut kinds = libc::CLONE_NEWNS
        | libc::CLONE_NEWPID
        | libc::CLONE_NEWNET
        | libc::CLONE_NEWIPC
        | libc::CLONE_NEWUTS;
    if uid != 0 {
        kinds |= libc::CLONE_NEWUSER;
    }
    // SAFETY: the argument is a number. This process has a single thread, so no other thread shares
    // its namespaces.
    Errno::result(unsafe { libc::unshare(kinds) }).map_err(|error| {
        let mend = if uid == 0 {
            "root needs CAP_SYS_ADMIN: in a container, start that with --privileged"
        } else {
            "a plain user needs user namespaces: sysctl kernel.unprivileged_userns_clone=1, \
             kernel.apparmor_restrict_unprivileged_userns=0 (where there are such), user.max_user_namespaces above 0; \
             in a container, start that with --privileged"
        };
        format!("namespaces: {}; {mend}", io::Error::from(error))
    })?;
    mapper.map_or(Ok(()), ids::Mapper::map).map_err(cannot_map)
}

/// Lets the kernel kill this process, and so its whole namespace, when the parent ends. The parent
/// holds the write end of the pipe `guardian`.
pub(super) fn die_with_guardian(guardian: &PipeReader) -> Result<(), String> {
    let cannot = |error: nix::Error| format!("no process can die with its parent ({error})");
    set_pdeathsig(Signal::SIGKILL).map_err(cannot)?;
    // The parent may have ended before the call above. It has no process ID in this namespace, so
    // the closed pipe shows that it has ended.
    let mut polled = [PollFd::new(guardian.as_fd(), PollFlags::empty())];
    poll(&mut polled, PollTimeout::ZERO).map_err(cannot)?;
    if polled[0].any().unwrap_or(false) {
        relay::leave(0);
    }
    Ok(())
}

/// Makes mounts private, mounts a `/proc` for the new PID namespace, and brings the loopback up.
pub(super) fn furnish() -> Result<(), String> {
    mount(c"none", c"/", libc::MS_REC | libc::MS_PRIVATE)
        .map_err(|error| format!("mounts of its own: {error}"))?;
    let careful = libc::MS_NOSUID | libc::MS_NODEV | libc::MS_NOEXEC;
    mount(c"proc", c"/proc", careful).map_err(|error| {
        format!(
            "a /proc of its own: {error}; a container hides parts of its own, which forbids that: start it with \
             --security-opt systempaths=unconfined"
        )
    })?;
    loopback().map_err(|error| format!("a loopback of its own: {error}"))
}

/// Mounts `what` at `onto` in the mount namespace of this process.
pub fn mount(what: &std::ffi::CStr, onto: &std::ffi::CStr, how: libc::c_ulong) -> io::Result<()> {
    let (what, onto) = (what.as_ptr(), onto.as_ptr());
    // SAFETY: both strings end with a zero byte and live during the call. The data pointer may be
    // null.
    Errno::result(unsafe { libc::mount(what, onto, what, how, std::ptr::null()) })?;
    Ok(())
}

/// Brings the loopback interface of this network namespace up.
pub fn loopback() -> io::Result<()> {
    let socket = socket(
        AddressFamily::Inet,
        SockType::Datagram,
        SockFlag::SOCK_CLOEXEC,
        None,
    )?;
    // SAFETY: an `ifreq` consists of numbers and a union of numbers, and all of them may be zero.
    let mut request: libc::ifreq = unsafe { std::mem::zeroed() };
    request.ifr_name[..2].copy_from_slice(&[b'l' as libc::c_char, b'o' as libc::c_char]);
    // SAFETY: the kernel reads a name from the structure and writes flags to it. The structure
    // outlives the call.
    unsafe { get_flags(socket.as_raw_fd(), &mut request) }?;
    // SAFETY: the call above has set the flags.
    unsafe { request.ifr_ifru.ifru_flags |= libc::IFF_UP as libc::c_short };
    // SAFETY: the kernel only reads the structure.
    unsafe { set_flags(socket.as_raw_fd(), &request) }?;
    Ok(())
}

/// Moves the calling thread to new mount, network and IPC namespaces. Processes that it starts later are in them too.
pub(crate) fn separate_thread() -> io::Result<()> {
    let kinds = libc::CLONE_FS | libc::CLONE_NEWNS | libc::CLONE_NEWNET | libc::CLONE_NEWIPC;
    // SAFETY: the argument is a number. These kinds of namespaces belong to a thread, so other threads keep theirs.
    Errno::result(unsafe { libc::unshare(kinds) })?;
    loopback()
}

/// Moves the calling thread to a network namespace. Processes that it starts later are in it too.
pub(crate) fn enter(namespace: &OwnedFd) -> io::Result<()> {
    // SAFETY: both arguments are numbers, and the descriptor is open.
    Errno::result(unsafe { libc::setns(namespace.as_raw_fd(), libc::CLONE_NEWNET) })?;
    Ok(())
}

/// Calls `what` on a new thread in a network namespace. Processes and sockets that it creates stay
/// in the namespace.
pub fn within<T: Send>(
    namespace: &OwnedFd,
    what: impl FnOnce() -> io::Result<T> + Send,
) -> io::Result<T> {
    elsewhere(|| {
        enter(namespace)?;
        what()
    })
}

/// Calls `what` on a new thread, so that changes of namespaces end with that thread.
pub fn elsewhere<T: Send>(what: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
    std::thread::scope(|scope| {
        let done = scope.spawn(what).join();
        done.unwrap_or_else(|_| Err(io::Error::other("the thread that makes wires failed")))
    })
}

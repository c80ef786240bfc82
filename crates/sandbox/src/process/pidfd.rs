//! A file descriptor for a process, used to wait for its end. Unlike a process ID, it never
//! refers to a later process.
// The Linux system call has no safe wrapper, and tokio requires a guarantee about the descriptor.
#![allow(unsafe_code)]

use std::io;
use std::os::fd::{AsFd, AsRawFd as _, FromRawFd, OwnedFd};
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::time::Duration;

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// A descriptor from pidfd_open(2). It becomes readable when the process ends, reaped or not.
#[derive(Debug)]
pub(super) struct PidFd(OwnedFd);

impl AsFd for PidFd {
    fn as_fd(&self) -> std::os::fd::BorrowedFd<'_> {
        self.0.as_fd()
    }
}

impl PidFd {
    /// Opens the descriptor. `pid` must be a child that is not reaped, or a process that lived a moment ago.
    /// Otherwise the ID may belong to another process.
    ///
    /// # Errors
    /// Linux is older than 5.3, or no file descriptor is free.
    pub(super) fn open(pid: u32) -> io::Result<PidFd> {
        // SAFETY: the call takes two integers and does not access our memory.
        let fd = Errno::result(unsafe { libc::syscall(libc::SYS_pidfd_open, pid, 0) })?;
        // SAFETY: the kernel has just created this descriptor, and nothing else owns it. It is
        // closed on exec.
        Ok(PidFd(unsafe { OwnedFd::from_raw_fd(fd as i32) }))
    }

    /// Blocks the thread until the process has ended, the timeout is over, or a signal arrives.
    ///
    /// # Errors
    /// The kernel refuses.
    pub(super) fn wait(&self, timeout: Duration) -> io::Result<()> {
        let mut end = [PollFd::new(self.0.as_fd(), PollFlags::POLLIN)];
        let timeout = PollTimeout::try_from(timeout).unwrap_or(PollTimeout::MAX);
        match poll(&mut end, timeout) {
            Ok(_) | Err(Errno::EINTR) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    pub(super) fn has_ended(&self) -> bool {
        let mut end = [PollFd::new(self.0.as_fd(), PollFlags::POLLIN)];
        poll(&mut end, PollTimeout::ZERO) == Ok(1)
    }

    /// Returns how the process with the ID `pid` ended, even if it is the child of another one. `None` while it
    /// lives. Before Linux 6.15, also `None` once its parent has reaped it.
    pub(super) fn status(&self, pid: u32) -> Option<ExitStatus> {
        let of_zombie = || {
            let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
            // `exit_code` in proc_pid_stat(5). It is 0 for a reader who may not trace the process.
            let status = stat.rsplit_once(") Z ")?.1.split_whitespace().nth(48)?;
            status.parse().ok().filter(|status| *status != 0)
        };
        let of_reaped = || {
            // SAFETY: the structure consists of numbers.
            let mut info: libc::pidfd_info = unsafe { std::mem::zeroed() };
            let wanted = u64::from(libc::PIDFD_INFO_EXIT);
            info.mask = wanted;
            // SAFETY: the request writes one such structure.
            let result =
                unsafe { libc::ioctl(self.0.as_raw_fd(), libc::PIDFD_GET_INFO, &mut info) };
            (result == 0 && info.mask & wanted != 0).then_some(info.exit_code)
        };
        let status = self.has_ended().then(|| of_reaped().or_else(of_zombie));
        status.flatten().map(ExitStatus::from_raw)
    }

    /// Waits until the process has ended.
    ///
    /// # Errors
    /// No file descriptor is free.
    pub(super) async fn ended(&self) -> io::Result<()> {
        let twin = self.0.try_clone()?;
        // SAFETY: `AsyncFd` owns the duplicate as long as it lives. No other code can close or
        // replace it.
        let end = unsafe { AsyncFd::register_with_interest(twin, Interest::READABLE) }?;
        end.readable().await?.retain_ready();
        Ok(())
    }
}

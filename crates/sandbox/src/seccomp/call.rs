//! One system call that the kernel holds until the harness answers.
// The requests of a seccomp listener have no safe wrappers.
#![allow(unsafe_code)]

use std::io;
use std::os::fd::{AsRawFd as _, BorrowedFd, OwnedFd};
use std::sync::Arc;

use nix::errno::Errno;

/// A system call that waits. Dropping it lets the kernel carry it out.
#[derive(Debug)]
pub struct Call {
    /// ID of the calling thread.
    pub thread: i32,
    /// Number of the system call.
    pub number: libc::c_long,
    /// Its arguments.
    pub arguments: [u64; 6],
    /// Address of the instruction after the call.
    pub returns_to: u64,
    listener: Arc<OwnedFd>,
    response: libc::seccomp_notif_resp,
}

impl Call {
    pub(super) fn receive(listener: &Arc<OwnedFd>) -> io::Result<Call> {
        // SAFETY: the structure consists of numbers, and the kernel demands that they are zero.
        let mut notice: libc::seccomp_notif = unsafe { std::mem::zeroed() };
        let request = libc::SECCOMP_IOCTL_NOTIF_RECV;
        // SAFETY: the request writes one such structure.
        Errno::result(unsafe { libc::ioctl(listener.as_raw_fd(), request, &mut notice) })?;
        Ok(Call {
            thread: notice.pid as i32,
            number: notice.data.nr.into(),
            arguments: notice.data.args,
            returns_to: notice.data.instruction_pointer,
            listener: listener.clone(),
            response: libc::seccomp_notif_resp {
                id: notice.id,
                val: 0,
                error: 0,
                flags: libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32,
            },
        })
    }

    /// Returns false if a signal has ended the call, or has killed its thread.
    pub fn still_waits(&self) -> bool {
        let request = libc::SECCOMP_IOCTL_NOTIF_ID_VALID;
        // SAFETY: the request reads one number.
        unsafe { libc::ioctl(self.listener.as_raw_fd(), request, &self.response.id) == 0 }
    }

    /// Ends the call with a result or an error number. The kernel does not carry it out.
    pub fn reply(mut self, result: Result<i64, i32>) {
        self.response.flags = 0;
        match result {
            Ok(value) => self.response.val = value,
            Err(number) => self.response.error = -number,
        }
    }

    /// Ends the call as if it had opened this file.
    pub fn reply_with_file(self, file: BorrowedFd<'_>) {
        let add = libc::seccomp_notif_addfd {
            id: self.response.id,
            flags: 0,
            srcfd: file.as_raw_fd() as u32,
            newfd: 0,
            newfd_flags: libc::O_CLOEXEC as u32,
        };
        let request = libc::SECCOMP_IOCTL_NOTIF_ADDFD;
        // SAFETY: the request reads one such structure.
        let added = unsafe { libc::ioctl(self.listener.as_raw_fd(), request, &add) };
        let added = Errno::result(added).map_err(|error| error as i32);
        self.reply(added.map(i64::from));
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        let (listener, request) = (self.listener.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_SEND);
        // SAFETY: the request reads one such structure.
        let send = || Errno::result(unsafe { libc::ioctl(listener, request, &self.response) });
        // Any other error means that a signal has ended the call.
        while send() == Err(Errno::EINTR) {}
    }
}

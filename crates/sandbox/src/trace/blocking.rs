//! The blocking system calls that the kernel does not repeat after an interruption, and the work that is left of each. See signal(7).

use std::os::unix::net::UnixStream;
use std::time::Duration;

use libc::c_long;
use nix::unistd::Pid;
use rustix::fs::{AtFlags, CWD, FileType, StatxFlags};

use super::{Memory, signals};
use crate::processor::code::EPOLL_WAITS;

/// A repeated wait may end late by its whole timeout. Past this length, EINTR does less harm to a program that must expect it anyway.
const LONGEST_HIDDEN_WAIT: Duration = Duration::from_secs(2);
/// `MAX_RW_COUNT` of the kernel, with pages of 4 KiB.
const MOST_BYTES: u64 = 0x7fff_f000;
/// With this flag, the timeout of `io_uring_enter` lies in a structure that depends on the kernel's version.
const IORING_ENTER_EXT_ARG: u64 = 8;

/// A system call with its arguments.
#[derive(Clone, Copy)]
pub(super) struct Request {
    pub(super) number: c_long,
    pub(super) arguments: [u64; 6],
}

#[derive(Clone, Copy)]
pub(super) enum Blocking {
    /// It has done nothing so far.
    Wait(Option<Timeout>),
    /// It returns only when it has moved all bytes.
    Transfer { total_bytes: u64 },
}

#[derive(Clone, Copy)]
pub(super) struct Timeout {
    pub(super) length: Duration,
    /// The result of the call then.
    pub(super) result: i64,
}

/// A part of a thread's memory.
struct Buffer {
    address: u64,
    bytes: u64,
}

impl Request {
    /// Describes a call that has failed with EINTR. `None` if it must not be repeated.
    pub(super) fn as_wait(&self, thread: Pid) -> Option<Blocking> {
        use libc::{EAGAIN, EINPROGRESS};

        let timespec = |index: usize| match self.arguments[index] {
            0 => Some(None),
            address => {
                let [seconds, nanos] = memory(thread)?.words(address).ok()?;
                let nanos = Duration::from_nanos(nanos);
                Some(Duration::from_secs(seconds).checked_add(nanos))
            }
        };
        let socket = || socket(thread, self.arguments[0] as i32);

        let (length, error) = match self.number {
            number if EPOLL_WAITS.contains(&number) => {
                let millis = u64::try_from(self.arguments[3] as i32).ok();
                (millis.map(Duration::from_millis), 0)
            }
            libc::SYS_epoll_pwait2 => (timespec(3)?, 0),
            libc::SYS_io_getevents => (timespec(4)?, 0),
            libc::SYS_io_uring_enter if self.arguments[3] & IORING_ENTER_EXT_ARG == 0 => (None, 0),
            libc::SYS_semop => (None, 0),
            libc::SYS_semtimedop => (timespec(3)?, EAGAIN),
            libc::SYS_rt_sigtimedwait => (timespec(2)?, EAGAIN),
            libc::SYS_connect => (socket()?.write_timeout().ok()?, EINPROGRESS),
            libc::SYS_write | libc::SYS_writev | libc::SYS_sendto | libc::SYS_sendmsg => {
                (socket()?.write_timeout().ok()?, EAGAIN)
            }
            libc::SYS_read
            | libc::SYS_readv
            | libc::SYS_recvfrom
            | libc::SYS_recvmsg
            | libc::SYS_accept
            | libc::SYS_accept4 => (socket()?.read_timeout().ok()?, EAGAIN),
            _ => return None,
        };

        if length.is_some_and(|length| length > LONGEST_HIDDEN_WAIT) && must_expect_eintr(thread) {
            return None;
        }
        let result = -i64::from(error);
        Some(Blocking::Wait(
            length.map(|length| Timeout { length, result }),
        ))
    }

    /// Describes a call that has moved some bytes. `None` if it is complete, or may return early by itself.
    pub(super) fn as_transfer(&self, thread: Pid, done_bytes: u64) -> Option<Blocking> {
        let flags = self.flags();
        let waits_for_all = self.number != libc::SYS_recvfrom || flags & libc::MSG_WAITALL != 0;
        if !waits_for_all || flags & (libc::MSG_DONTWAIT | libc::MSG_PEEK) != 0 {
            return None;
        }

        let buffers = self.buffers(thread)?;
        let total_bytes = (buffers.iter().map(|buffer| buffer.bytes)).fold(0, u64::saturating_add);
        let is_short = done_bytes < total_bytes && total_bytes <= MOST_BYTES;

        (is_short && self.is_on_blocking_stream(thread))
            .then_some(Blocking::Transfer { total_bytes })
    }

    /// Returns the same wait with a shorter timeout, if that is in a register.
    pub(super) fn within(mut self, left: Duration) -> Request {
        if EPOLL_WAITS.contains(&self.number) {
            self.arguments[3] = left.as_nanos().div_ceil(1_000_000) as u64;
        }
        self
    }

    /// Returns a call for the rest of the first buffer that is not done. That needs no change of the program's memory.
    pub(super) fn after_bytes(&self, thread: Pid, mut done_bytes: u64) -> Option<Request> {
        let number = match self.number {
            libc::SYS_writev => libc::SYS_write,
            libc::SYS_sendmsg => libc::SYS_sendto,
            number => number,
        };

        for buffer in self.buffers(thread)? {
            if done_bytes < buffer.bytes {
                let address = buffer.address + done_bytes;
                let bytes = buffer.bytes - done_bytes;
                let arguments = [self.arguments[0], address, bytes, self.flags() as u64, 0, 0];
                return Some(Request { number, arguments });
            }
            done_bytes -= buffer.bytes;
        }
        None
    }

    fn flags(&self) -> i32 {
        match self.number {
            libc::SYS_sendto | libc::SYS_recvfrom => self.arguments[3] as i32,
            libc::SYS_sendmsg => self.arguments[2] as i32,
            _ => 0,
        }
    }

    fn buffers(&self, thread: Pid) -> Option<Vec<Buffer>> {
        let [_, address, length, ..] = self.arguments;
        let vector = |memory: &Memory, address: u64, count: u64| {
            let bytes = memory.read(address, 16 * usize::from(u16::try_from(count).ok()?));
            let bytes = bytes.ok()?;
            let pairs = bytes.as_chunks::<8>().0.as_chunks::<2>().0.iter();

            let buffers = pairs.map(|[address, bytes]| Buffer {
                address: u64::from_le_bytes(*address),
                bytes: u64::from_le_bytes(*bytes),
            });
            Some(buffers.collect())
        };

        match self.number {
            libc::SYS_write | libc::SYS_sendto | libc::SYS_recvfrom => Some(vec![Buffer {
                address,
                bytes: length,
            }]),
            libc::SYS_writev => vector(&memory(thread)?, address, length),
            libc::SYS_sendmsg => {
                let memory = memory(thread)?;
                let [_name, _name_length, address, count] = memory.words(address).ok()?;
                vector(&memory, address, count)
            }
            _ => None,
        }
    }

    fn is_on_blocking_stream(&self, thread: Pid) -> bool {
        let descriptor = self.arguments[0] as i32;
        let facts = super::proc_file(thread, &format!("fdinfo/{descriptor}"));
        let flags = facts.lines().find_map(|line| line.strip_prefix("flags:"));
        let flags = flags.and_then(|flags| i32::from_str_radix(flags.trim(), 8).ok());

        flags.is_some_and(|flags| flags & libc::O_NONBLOCK == 0)
            && match file_type(thread, descriptor) {
                Some(FileType::Fifo) => true,
                Some(FileType::Socket) => is_stream(thread, descriptor),
                _ => false,
            }
    }
}

fn memory(thread: Pid) -> Option<Memory> {
    Memory::of(thread.as_raw()).ok()
}

fn file_type(thread: Pid, descriptor: i32) -> Option<FileType> {
    // The flag keeps the tracer from waiting for a stalled disk.
    let path = format!("/proc/{thread}/fd/{descriptor}");
    let facts = rustix::fs::statx(CWD, path, AtFlags::STATX_DONT_SYNC, StatxFlags::TYPE).ok()?;

    Some(FileType::from_raw_mode(facts.stx_mode.into()))
}

/// Borrows a socket of any family, to read its options.
fn socket(thread: Pid, descriptor: i32) -> Option<UnixStream> {
    if file_type(thread, descriptor)? != FileType::Socket {
        return None;
    }

    super::duplicate(thread, descriptor).map(UnixStream::from)
}

/// A datagram may be shorter than the buffer, in spite of `MSG_WAITALL`.
fn is_stream(thread: Pid, descriptor: i32) -> bool {
    use nix::sys::socket::{SockType, getsockopt, sockopt};

    socket(thread, descriptor)
        .is_some_and(|socket| getsockopt(&socket, sockopt::SockType) == Ok(SockType::Stream))
}

/// Returns true if a thread has a handler for a signal that comes from outside, in normal work.
fn must_expect_eintr(thread: Pid) -> bool {
    use libc::{SIGALRM, SIGCHLD, SIGHUP, SIGIO, SIGPROF, SIGURG, SIGUSR1, SIGUSR2};

    let status = super::proc_file(thread, "status");
    let handled = signals(&status, "SigCgt:") & !signals(&status, "SigBlk:");

    [
        SIGALRM, SIGCHLD, SIGHUP, SIGIO, SIGPROF, SIGURG, SIGUSR1, SIGUSR2,
    ]
    .iter()
    .any(|signal| handled >> (signal - 1) & 1 == 1)
}

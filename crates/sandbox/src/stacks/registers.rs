//! The registers of one frame.

use gimli::Register;
use nix::unistd::Pid;

use super::Missing;
use crate::processor::code::OLD_FILE_CALLS;
use crate::processor::frames::{self, LINK, REGISTERS};
use crate::{processor, trace};

/// The registers in one frame, as far as they are known.
#[derive(Clone)]
pub(super) struct Registers {
    values: [Option<u64>; REGISTERS],
    /// True if the thread is at the end of a system call that can wait for a file system.
    pub(super) is_in_file_call: bool,
}

impl Registers {
    pub(super) const UNKNOWN: Registers = Registers {
        values: [None; REGISTERS],
        is_in_file_call: false,
    };

    /// Takes all registers, in the order of their numbers.
    pub(super) fn new(values: [u64; REGISTERS]) -> Registers {
        Registers {
            values: values.map(Some),
            is_in_file_call: false,
        }
    }

    /// Reads the registers of a thread that the calling thread traces.
    pub(super) fn of(thread: Pid) -> Result<Registers, Missing> {
        let registers = match processor::Registers::of(thread) {
            Ok(registers) => registers,
            Err(_) if trace::has_ended(thread) => return Err(Missing::Ended),
            Err(_) => return Err(Missing::NotStopped),
        };

        Ok(Registers {
            is_in_file_call: registers
                .call()
                .is_some_and(|call| is_file_call(call.number)),
            ..Registers::new(frames::numbered(&registers))
        })
    }

    pub(super) fn get(&self, register: Register) -> Option<u64> {
        *self.values.get(usize::from(register.0))?
    }

    pub(super) fn set(&mut self, register: Register, value: Option<u64>) {
        self.values[usize::from(register.0)] = value;
    }

    /// Sets the link register, if the processor has one.
    pub(super) fn set_link(&mut self, value: Option<u64>) {
        if let Some(link) = LINK {
            self.set(link, value);
        }
    }
}

fn is_file_call(number: libc::c_long) -> bool {
    use libc::*;
    #[rustfmt::skip]
    const FILE_CALLS: &[c_long] = &[
        SYS_openat, SYS_openat2, SYS_close, SYS_mknodat, SYS_bind,
        SYS_read, SYS_readv, SYS_pread64, SYS_preadv, SYS_preadv2,
        SYS_write, SYS_writev, SYS_pwrite64, SYS_pwritev, SYS_pwritev2, SYS_sendfile, SYS_splice, SYS_copy_file_range,
        SYS_truncate, SYS_ftruncate, SYS_fallocate,
        SYS_fsync, SYS_fdatasync, SYS_msync, SYS_sync_file_range, SYS_sync, SYS_syncfs,
        SYS_renameat, SYS_renameat2, SYS_linkat, SYS_symlinkat, SYS_unlinkat, SYS_mkdirat,
    ];

    FILE_CALLS.contains(&number) || OLD_FILE_CALLS.iter().any(|(old, _)| *old == number)
}

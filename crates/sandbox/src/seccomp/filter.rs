//! Patterns of system calls, and the BPF program that recognises them.

use std::mem::offset_of;

use libc::{BPF_ABS, BPF_ALU, BPF_AND, BPF_JEQ, BPF_JMP, BPF_LD, BPF_RET, BPF_W};
use libc::{seccomp_data, sock_filter};

use crate::processor::code::MACHINE;

/// Upper half of an argument with which the harness lets a call pass that it has already seen. The kernel ignores
/// this half if the argument is an `int` or unused.
pub const MARK: u64 = 0x6f72_646c << 32;

/// `AUDIT_ARCH_*` of linux/audit.h: 64 bits, little-endian, and the ELF number of the processor.
const ARCHITECTURE: u32 = 0xc000_0000 | MACHINE as u32;

/// System calls with one number that meet all conditions.
#[derive(Clone, Debug)]
pub struct Pattern {
    /// Number of the system call.
    pub number: libc::c_long,
    /// Conditions on its arguments.
    pub conditions: Vec<Condition>,
}

/// A condition on one argument. Arguments count from 0.
#[derive(Clone, Copy, Debug)]
pub enum Condition {
    /// Some bits of the lower half have a value.
    Bits {
        /// Position of the argument.
        argument: usize,
        /// Bits that count.
        mask: u32,
        /// Their value.
        value: u32,
    },
    /// The argument is not 0.
    NotNull(usize),
    /// The argument does not carry [`MARK`].
    Unmarked(usize),
}

fn statement(code: u32, k: u32) -> sock_filter {
    let (code, jt, jf) = (code as u16, 0, 0);
    sock_filter { code, jt, jf, k }
}

fn load(offset: usize) -> sock_filter {
    statement(BPF_LD | BPF_W | BPF_ABS, offset as u32)
}

/// Skips `equal` instructions if the loaded word has this value, and else `other` ones.
fn branch(value: u32, equal: usize, other: usize) -> sock_filter {
    sock_filter {
        jt: equal as u8,
        jf: other as u8,
        ..statement(BPF_JMP | BPF_JEQ, value)
    }
}

impl Condition {
    /// Returns instructions that skip the `rest` behind them unless the condition holds.
    fn compile(self, rest: usize) -> Vec<sock_filter> {
        let lower = |argument: usize| load(offset_of!(seccomp_data, args) + 8 * argument);
        let upper = |argument: usize| load(offset_of!(seccomp_data, args) + 8 * argument + 4);
        match self {
            Condition::Bits {
                argument,
                mask,
                value,
            } => {
                let masked = statement(BPF_ALU | BPF_AND, mask);
                vec![lower(argument), masked, branch(value, 0, rest)]
            }
            Condition::NotNull(at) => {
                vec![lower(at), branch(0, 0, 2), upper(at), branch(0, rest, 0)]
            }
            Condition::Unmarked(at) => vec![upper(at), branch((MARK >> 32) as u32, rest, 0)],
        }
    }
}

/// Returns a program that notifies the listener of calls that match a pattern, and allows all others.
pub(super) fn compile(patterns: &[Pattern]) -> Vec<sock_filter> {
    let allow = statement(BPF_RET, libc::SECCOMP_RET_ALLOW);
    let architecture = load(offset_of!(seccomp_data, arch));
    let mut program = vec![architecture, branch(ARCHITECTURE, 1, 0), allow];
    for pattern in patterns {
        let mut block = vec![statement(BPF_RET, libc::SECCOMP_RET_USER_NOTIF)];
        for condition in &pattern.conditions {
            block.splice(..0, condition.compile(block.len()));
        }
        program.push(load(offset_of!(seccomp_data, nr)));
        program.push(branch(pattern.number as u32, 0, block.len()));
        program.extend(block);
    }
    program.push(allow);
    program
}

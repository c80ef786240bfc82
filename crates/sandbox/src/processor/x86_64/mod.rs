//! The processor x86-64, as its System V ABI and arch/x86 in the kernel describe it.

pub(crate) mod code;
pub(crate) mod frames;
mod registers;
pub(crate) mod stub;

pub(crate) use registers::Registers;

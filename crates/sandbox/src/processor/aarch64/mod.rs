//! The processor aarch64, as Arm's procedure call standard and arch/arm64 in the kernel describe it.

pub(crate) mod code;
pub(crate) mod frames;
mod registers;
pub(crate) mod stub;

pub(crate) use registers::Registers;

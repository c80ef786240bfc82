//! Preloaded library that injects faults into a program's disk. A shared page controls it.
//!
//! `LD_PRELOAD` puts these functions before those of the C library in any dynamically linked
//! program. Each function calls the real one. Its result differs only while the page ([`page`])
//! asks for that.
//!
//! The library does not affect:
//!
//! - statically linked programs (Go);
//! - system calls made without the C library (io_uring, `syscall`);
//! - memory-mapped files;
//! - stdio's own buffers (`fwrite`).
//!
//! This code runs inside other programs, at any time and in any thread. So it must allocate
//! nothing, lock nothing, never panic, and leave `errno` as the real function left it.
// Foreign code calls these functions with its own pointers. A C library cannot avoid unsafe code.
#![allow(unsafe_code)]

mod attach;
mod disk;
pub mod page;
mod real;

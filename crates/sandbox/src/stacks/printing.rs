//! Lets Go and Java print their own stacks. The stacks of their threads show neither goroutines nor methods.

use std::fs::File;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use object::ReadCache;

use super::Process;
use crate::process::state::has_signal;
use crate::symbols::{Elf, go};
use crate::trace;

/// Returns true for a process of Go, which exits after it has printed its stacks.
pub fn ends_by_printing(process: &Process) -> bool {
    let program = File::open(format!("/proc/{}/exe", process.id)).map(ReadCache::new);
    program.is_ok_and(|program| Elf::parse(&program).is_ok_and(|elf| go::is_go(&elf)))
}

/// Sends a signal to a process of Go or Java, and returns true. Leaves any other process alone.
///
/// The caller must be ready for the end of a process that [`ends_by_printing`].
pub fn ask_to_print(process: &Process) -> bool {
    let id = Pid::from_raw(process.id as i32);

    // Many servers in Go take SIGQUIT for a request to shut down. The runtime prints the same on SIGABRT.
    let signal = if ends_by_printing(process) {
        Signal::SIGABRT
    } else if trace::proc_file(id, "maps").contains("/libjvm.so") {
        Signal::SIGQUIT
    } else {
        return false;
    };

    has_signal(&trace::proc_file(id, "status"), "SigCgt:", signal) && kill(id, signal).is_ok()
}

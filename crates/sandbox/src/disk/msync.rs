//! Finds the range of an `msync(2)`, which the kernel passes on like an `fdatasync(2)` of the whole file.
//!
//! The range comes from `/proc` while the caller waits. A seccomp filter would let a signal fail the call with `EINTR`.

use std::fs;
use std::ops::Range;
use std::time::{Duration, Instant};

use super::tree::Id;

/// Longest wait until a caller sleeps. Afterwards its sync covers the whole file, which can only hide a loss.
const PATIENCE: Duration = Duration::from_secs(1);

/// Returns the memory that a thread syncs. `None` if the thread waits in another call.
pub(super) fn memory_of(thread: u32) -> Option<Range<u64>> {
    // See `proc_pid_syscall(5)`: the file has `running`, or the number and the arguments of the call.
    let began = Instant::now();
    let call = loop {
        let call = fs::read_to_string(format!("/proc/{thread}/syscall")).ok()?;
        if !call.starts_with("running") || began.elapsed() > PATIENCE {
            break call;
        }
        std::thread::sleep(Duration::from_micros(10));
    };

    let mut arguments = call
        .strip_prefix(&format!("{} ", libc::SYS_msync))?
        .split(' ');
    let start = hexadecimal(arguments.next()?)?;
    Some(start..start.saturating_add(hexadecimal(arguments.next()?)?))
}

/// Returns the bytes of a file that a thread has mapped to this memory. `None` unless one map of that file has all of it.
pub(super) fn mapped_bytes(thread: u32, memory: &Range<u64>, file: Id) -> Option<Range<u64>> {
    let maps = fs::read(format!("/proc/{thread}/maps")).ok()?;

    // See `proc_pid_maps(5)`: the addresses, the permissions, the offset, the device and the inode.
    String::from_utf8_lossy(&maps).lines().find_map(|line| {
        let mut fields = line.split(' ');
        let (start, end) = fields.next()?.split_once('-')?;
        let before = memory.start.checked_sub(hexadecimal(start)?)?;
        (memory.end <= hexadecimal(end)?).then_some(())?;

        let offset = hexadecimal(fields.nth(1)?)? + before;
        (fields.nth(1)?.parse() == Ok(file)).then(|| offset..offset + (memory.end - memory.start))
    })
}

fn hexadecimal(text: &str) -> Option<u64> {
    u64::from_str_radix(text.trim_start_matches("0x"), 16).ok()
}

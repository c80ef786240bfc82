//! The threads of a process, as /proc shows them: whether they run or are stopped.

use std::fs;

use nix::sys::signal::Signal;

/// The state of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// At least one thread runs or waits for something.
    Running,
    /// Every thread is stopped, or waits in the kernel and will stop before it returns from there.
    Stopped,
    /// The process has ended.
    Ended,
}

/// Returns the state of a process. O(threads).
pub(super) fn state(pid: u32) -> State {
    let mut all = State::Ended;
    for thread in threads(pid) {
        // The thread may have ended since the folder was read.
        let read = |file| {
            // The name of a thread need not be UTF-8.
            let bytes = fs::read(format!("/proc/{pid}/task/{thread}/{file}"));
            bytes.map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
        };
        let has_own_stop = |status: String| has_signal(&status, "SigPnd:", Signal::SIGSTOP);
        let Ok(stat) = read("stat") else {
            continue;
        };
        match letter(&stat) {
            Some('Z' | 'X' | 'x') => {}
            Some('T' | 't') => all = State::Stopped,
            Some('D') if read("status").is_ok_and(has_own_stop) => all = State::Stopped,
            _ => return State::Running,
        }
    }
    all
}

/// Returns true if a thread of a process runs, or waits for a CPU or a disk.
pub(super) fn is_busy(pid: u32) -> bool {
    threads(pid).any(|thread| {
        let stat = fs::read(format!("/proc/{pid}/task/{thread}/stat")).unwrap_or_default();
        matches!(letter(&String::from_utf8_lossy(&stat)), Some('R' | 'D'))
    })
}

/// Sends SIGSTOP to each thread of a process. The kernel gives a signal for the whole process to one
/// thread. If that one waits for a stalled disk, the others would run on. SIGCONT cancels all these signals.
#[allow(unsafe_code)]
pub(super) fn stop_each_thread(pid: u32) {
    for thread in threads(pid) {
        // SAFETY: a system call without pointers. It fails if the thread has ended.
        unsafe { libc::syscall(libc::SYS_tgkill, pid, thread, libc::SIGSTOP) };
    }
}

pub(crate) fn threads(pid: u32) -> impl Iterator<Item = u32> {
    numbers_in(&format!("/proc/{pid}/task"))
}

/// Returns the IDs of the processes or threads in a folder of /proc.
pub(super) fn numbers_in(folder: &str) -> impl Iterator<Item = u32> + use<> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

/// Returns true if a set of signals in a `status` file, such as `SigPnd:`, has this signal.
pub(crate) fn has_signal(status: &str, set: &str, signal: Signal) -> bool {
    crate::trace::signals(status, set) & 1 << (signal as i32 - 1) != 0
}

/// Returns the third field, the state. The second field is a name in brackets, which may itself
/// contain brackets and spaces.
fn letter(stat: &str) -> Option<char> {
    stat.rsplit_once(')')?.1.trim_start().chars().next()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_with_brackets_does_not_confuse() {
        assert_eq!(letter("12 (a) R (b)) T 1 2"), Some('T'));
        assert_eq!(letter("12"), None);
        assert_eq!(letter("12 (x)"), None);
    }

    #[test]
    fn this_process_runs() {
        assert_eq!(state(std::process::id()), State::Running);
    }
}

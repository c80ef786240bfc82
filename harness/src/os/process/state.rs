//! The threads of a process, as /proc shows them: whether they run or are stopped.

use std::{fs, io};

/// The state of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// At least one thread runs or waits for something.
    Running,
    /// Every thread is stopped, or waits in the kernel and will stop before it returns from there.
    Stopped,
    /// The process has ended.
    Ended,
}

/// Returns the state of a child that is not reaped. O(threads).
///
/// # Errors
/// /proc is not mounted or not readable.
pub(super) fn state(pid: u32) -> io::Result<State> {
    let mut all = State::Ended;
    for thread in threads(pid)? {
        // The thread may have ended since the folder was read.
        let read = |file| fs::read_to_string(format!("/proc/{pid}/task/{thread}/{file}"));
        let Ok(stat) = read("stat") else {
            continue;
        };
        match letter(&stat) {
            Some('Z' | 'X' | 'x') => {}
            Some('T' | 't') => all = State::Stopped,
            Some('D') if read("status").is_ok_and(|status| has_own_stop(&status)) => {
                all = State::Stopped
            }
            _ => return Ok(State::Running),
        }
    }
    Ok(all)
}

/// Sends SIGSTOP to each thread of a child that is not reaped. The kernel gives a signal for the whole process to one
/// thread. If that one waits for a stalled disk, the others would run on. SIGCONT cancels all these signals.
///
/// # Errors
/// /proc is not mounted or not readable.
#[allow(unsafe_code)]
pub(super) fn stop_each_thread(pid: u32) -> io::Result<()> {
    for thread in threads(pid)? {
        // SAFETY: a system call without pointers. It fails if the thread has ended.
        unsafe { libc::syscall(libc::SYS_tgkill, pid, thread, libc::SIGSTOP) };
    }
    Ok(())
}

fn threads(pid: u32) -> io::Result<impl Iterator<Item = u32>> {
    let tasks = fs::read_dir(format!("/proc/{pid}/task"))?;
    Ok(tasks.filter_map(|task| task.ok()?.file_name().to_str()?.parse().ok()))
}

/// Returns true if a SIGSTOP waits for the thread with this `status` file.
fn has_own_stop(status: &str) -> bool {
    let pending = status.lines().find_map(|line| line.strip_prefix("SigPnd:"));
    let pending = pending.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    pending.is_some_and(|mask| mask & 1 << (libc::SIGSTOP - 1) != 0)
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
        assert_eq!(state(std::process::id()).unwrap(), State::Running);
    }
}

//! The thread of a node that waits for a sync. If it is killed meanwhile, the sync makes nothing durable.

use std::io;
use std::time::{Duration, Instant};

use super::rules::Fate;

/// Interval between two checks whether a sync may go on.
const LOOK_EVERY: Duration = Duration::from_millis(5);

/// Thread that has called a sync.
#[derive(Clone, Copy, Debug)]
pub(super) struct Caller(u32);

impl Caller {
    pub(super) fn new(thread: u32) -> Caller {
        Caller(thread)
    }

    /// Returns the first thread of this thread's process, which stays until the whole process has ended.
    pub(super) fn process_of(thread: u32) -> Caller {
        let status = Caller(thread).status().unwrap_or_default();
        let process = field(&status, "Tgid").and_then(|id| id.parse().ok());
        Caller(process.unwrap_or(thread))
    }

    /// Waits while faults delay or stall a sync.
    ///
    /// # Errors
    /// The thread was killed. It ends only after its call has returned, so the call must return now.
    pub(super) fn waits_for_sync(self, fate: Fate, stalls: impl Fn() -> bool) -> io::Result<()> {
        if !fate.holds_up() || self.is_killed().is_none() {
            // No kill could end the stall of an unknown thread.
            std::thread::sleep(fate.delay);
            return Ok(());
        }
        let began = Instant::now();
        loop {
            let left = match fate.stalled && stalls() {
                true => LOOK_EVERY,
                false => fate.delay.saturating_sub(began.elapsed()),
            };
            // In this order, a kill counts even if the fault is healed right after it.
            if self.is_killed() != Some(false) {
                return Err(io::Error::from_raw_os_error(libc::EINTR));
            }
            if left.is_zero() {
                return Ok(());
            }
            std::thread::sleep(left.min(LOOK_EVERY));
        }
    }

    /// Returns whether SIGKILL is pending for the thread or its process. `None` if there is no such thread.
    fn is_killed(self) -> Option<bool> {
        let status = self.status()?;
        let mask = |name| u64::from_str_radix(field(&status, name)?, 16).ok();
        Some((mask("SigPnd")? | mask("ShdPnd")?) & (1 << (libc::SIGKILL - 1)) != 0)
    }

    fn status(self) -> Option<String> {
        let status = std::fs::read(format!("/proc/{}/status", self.0)).ok()?;
        // The name of a thread need not be UTF-8.
        Some(String::from_utf8_lossy(&status).into())
    }
}

fn field<'a>(status: &'a str, name: &str) -> Option<&'a str> {
    let mut lines = status.lines();
    lines.find_map(|line| Some(line.strip_prefix(name)?.strip_prefix(':')?.trim()))
}

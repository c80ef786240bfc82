//! Limits how much of the scratch file the process holds at a time.
//!
//! The kernel could also take mapped pages back by itself. But until then they count as memory of the process, for
//! the kernel's choice of a process to kill and for CI systems that limit a job.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;

use crate::file::Mapping;

/// Bytes of mapped files that the process may hold, with its own code. The window doubles if it is too small for a check.
const WINDOW: usize = 48 << 20;
/// Bytes of ordinary memory beyond which small blocks go to the file, too.
const ORDINARY: usize = 48 << 20;
/// Time between two looks at the memory.
const EVERY: Duration = Duration::from_millis(2);
/// Time after which the watcher decides whether the window is too small.
const PERIOD: Duration = Duration::from_millis(500);
/// Releases in a period below which the kernel's time has another cause, such as reading the run.
const RELEASES: u32 = 10;
const PAGE: usize = 4096;

/// The kernel's count of the pages that this process holds.
pub(crate) struct Usage(File);

impl Usage {
    pub(crate) fn open() -> io::Result<Usage> {
        File::open("/proc/self/statm").map(Usage)
    }

    /// Returns the bytes of ordinary memory, and those of mapped files.
    fn read(&self) -> Option<(usize, usize)> {
        let mut line = [0; 160];
        let length = self.0.read_at(&mut line, 0).ok()?;
        let mut fields = str::from_utf8(&line[..length]).ok()?.split(' ').skip(1);
        let mut bytes = || Some(fields.next()?.parse::<usize>().ok()? * PAGE);
        let (all, mapped) = (bytes()?, bytes()?);
        Some((all.saturating_sub(mapped), mapped))
    }
}

/// Releases the pages of the file whenever there are too many. Calls `spill_all` if ordinary memory has grown too far.
pub(crate) fn watch(mapping: Mapping, usage: &Usage, spill_all: impl Fn()) {
    let (mut window, mut period) = (WINDOW, Period::begin());
    while let Some((ordinary, mapped)) = usage.read() {
        if ordinary > ORDINARY {
            spill_all();
        }
        if mapped > window {
            mapping.release();
            period.releases += 1;
        }
        if period.began.elapsed() >= PERIOD {
            let next = Period::begin();
            if period.thrashed(&next) {
                window = window.saturating_mul(2);
            }
            period = next;
        }
        thread::sleep(EVERY);
    }
}

/// A stretch of time in which the watcher counts what the window costs.
struct Period {
    began: Instant,
    /// CPU time until the period began, in microseconds: in the program, and in the kernel.
    spent: [i64; 2],
    releases: u32,
}

impl Period {
    fn begin() -> Period {
        let times = getrusage(UsageWho::RUSAGE_SELF).map(|it| [it.user_time(), it.system_time()]);
        Period {
            began: Instant::now(),
            spent: times.map_or([0; 2], |times| times.map(|time| time.num_microseconds())),
            releases: 0,
        }
    }

    /// Returns true if the process spent most of this period on getting pages back. It then jumps about in a table that
    /// is larger than the window.
    fn thrashed(&self, next: &Period) -> bool {
        let [program, kernel] = [0, 1].map(|at| next.spent[at] - self.spent[at]);
        self.releases >= RELEASES && kernel > 2 * program
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_many_releases_with_much_time_in_the_kernel_widen_the_window() {
        let period = |spent, releases| Period {
            spent,
            releases,
            ..Period::begin()
        };
        let begun = [9_000, 100];
        assert!(period(begun, RELEASES).thrashed(&period([9_100, 500], 0)));
        assert!(!period(begun, RELEASES).thrashed(&period([9_300, 500], 0)));
        assert!(!period(begun, RELEASES - 1).thrashed(&period([9_100, 500], 0)));
    }
}

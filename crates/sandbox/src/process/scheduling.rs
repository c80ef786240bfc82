//! How the kernel has scheduled the threads of a process: see `Documentation/scheduler/sched-stats.rst` and proc_pid_stat(5).

use std::fs;
use std::time::Duration;

use crate::process::state;

/// The counters of a thread since its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Thread {
    /// Its ID.
    pub id: u32,
    /// Time on a CPU.
    pub ran: Duration,
    /// Time for which it was runnable, but had no CPU.
    pub waited: Duration,
    /// A higher number gives way to a lower one. It is the nice value, or 20 under `SCHED_IDLE`.
    pub niceness: i32,
    /// True during an uninterruptible wait, which is usually one for a disk.
    pub is_blocked: bool,
}

impl Thread {
    /// Reads the threads of a process. Without `CONFIG_SCHED_INFO`, their times are zero.
    pub fn all_of(pid: u32) -> impl Iterator<Item = Thread> {
        state::threads(pid).filter_map(move |id| {
            let read = |file| fs::read(format!("/proc/{pid}/task/{id}/{file}")).unwrap_or_default();
            Thread::parse(id, &read("stat"), &read("schedstat"))
        })
    }

    fn parse(id: u32, stat: &[u8], schedstat: &[u8]) -> Option<Thread> {
        // The name may contain brackets and spaces. The field after it is the third.
        let stat = String::from_utf8_lossy(stat);
        let fields = Vec::from_iter(stat.rsplit_once(')')?.1.split_ascii_whitespace());
        let field = |number: usize| fields.get(number - 3)?.parse::<i32>().ok();
        let is_idle = field(41)? == libc::SCHED_IDLE;

        let schedstat = String::from_utf8_lossy(schedstat);
        let mut times_ns = schedstat.split(' ').flat_map(str::parse);
        Some(Thread {
            id,
            ran: Duration::from_nanos(times_ns.next().unwrap_or(0)),
            waited: Duration::from_nanos(times_ns.next().unwrap_or(0)),
            niceness: if is_idle { 20 } else { field(19)? },
            is_blocked: fields[0] == "D",
        })
    }
}

#[test]
fn the_fields_are_those_of_the_kernel() {
    let stat = |policy: i32| {
        format!(
            "7 (a) b) D 1 7 7 0 -1 4194304 80 0 0 0 0 0 0 0 25 5 1 0 900 2703360 288 1 1 1 1 0 0 0 0 0 0 0 0 0 17 1 0 {policy} 0"
        )
    };
    let parse = |policy| Thread::parse(7, stat(policy).as_bytes(), b"1000 2000 3\n").unwrap();

    let expected = Thread {
        id: 7,
        ran: Duration::from_micros(1),
        waited: Duration::from_micros(2),
        niceness: 5,
        is_blocked: true,
    };
    assert_eq!(parse(libc::SCHED_OTHER), expected);
    assert_eq!(parse(libc::SCHED_IDLE).niceness, 20);
    assert!(Thread::all_of(std::process::id()).any(|thread| thread.id == std::process::id()));
}

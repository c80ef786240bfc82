//! Limits of the runs: how many go on at a time, and how much time and memory each may use.

use std::time::{Duration, Instant};

use cluster::os::memory;
use nemesis::swarm::Usage;

/// Time that a run may need in addition to twice its planned time: to build programs, to start and
/// recover the cluster, and to check the history.
const AROUND: Duration = Duration::from_secs(600);
/// Time in which a run must check its history after the scheduler asked it to end.
pub const CHECKED_WITHIN: Duration = Duration::from_secs(120);
/// Free memory in bytes that the machine needs before another run begins beside the current ones.
const ROOM: u64 = 1 << 30;
/// Memory in bytes that one run may use if the size of the machine is unknown.
const USUAL_MEMORY: u64 = 4 << 30;

/// Share of the CPUs that runs side by side may use on average. The rest is for their peaks.
const CPU_SHARE: f64 = 0.8;
/// Most runs for each core, however little they use it.
const MOST_PER_CORE: usize = 4;

/// Limits of a series of runs.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Most runs at the same time.
    pub jobs: usize,
    /// Most memory in bytes that the processes of one run may use together.
    pub memory: u64,
}

/// End of the time for all runs.
#[derive(Clone, Copy, Debug)]
pub struct Deadline {
    /// Runs are asked to end, so that they check what they have recorded.
    pub interrupt: Instant,
    /// They are killed.
    pub kill: Instant,
}

impl Limits {
    /// Returns the limits for `jobs` runs at a time. Together they may use nearly all memory.
    pub fn of_jobs(jobs: usize) -> Limits {
        let jobs = jobs.max(1);
        let all = memory::total().map_or(USUAL_MEMORY, |total| total / 10 * 9);
        Limits {
            jobs,
            memory: all / jobs as u64,
        }
    }

    /// Returns the limits for a series that decides by itself how many runs go on. It expects `jobs` of them.
    pub fn for_source(jobs: usize) -> Limits {
        Limits {
            jobs: usize::MAX,
            ..Limits::of_jobs(jobs)
        }
    }
}

/// Returns true if another run can begin beside `going` runs, of at most `jobs`.
pub fn have_room(going: usize, jobs: usize) -> bool {
    let enough = || memory::available().is_none_or(|bytes| bytes > ROOM);
    going == 0 || (going < jobs && enough())
}

/// Returns how many runs this machine can do at a time: one for every two cores, and for every two
/// GiB of memory.
pub fn usual_jobs() -> usize {
    jobs(|cores| cores / 2, 2 << 30)
}

/// Returns how many short runs of the built-in store this machine can do at a time. They wait for timeouts
/// most of the time, so a core carries two.
pub fn short_jobs() -> usize {
    jobs(|cores| 2 * cores, 1 << 30)
}

/// Returns how many runs this machine can do at a time, if they are like the runs that have had this usage together.
/// Until a run has been measured, that is one for each core. `round` makes a whole number of the runs that the CPUs carry.
pub fn fitting_jobs(usage: &Usage, round: fn(f64) -> f64) -> usize {
    if usage.cpu_time.is_zero() {
        return jobs(|cores| cores, 2 << 30);
    }

    let used = usage.cpu_time.div_duration_f64(usage.time);
    let by_cpu =
        |cores| (round(cores as f64 * CPU_SHARE / used) as usize).min(MOST_PER_CORE * cores);
    jobs(by_cpu, 2 * usage.memory.max(1))
}

/// Returns how many runs the cores of this machine carry, if its memory has `bytes` for each. At least one.
fn jobs(carried_by: impl Fn(usize) -> usize, bytes: u64) -> usize {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let memory = memory::total().map_or(usize::MAX, |total| (total / bytes) as usize);
    carried_by(cores).min(memory).max(1)
}

/// Returns the longest time that a run of this planned time may take.
pub fn longest(time: Duration) -> Duration {
    time * 2 + AROUND
}

//! Detects when the kernel does not schedule the harness, or when its file descriptors run out.
//! Slow or failed requests of that time are this machine's fault, not the database's.

use std::io;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use sandbox::descriptors;

/// Time between two wake-ups of the thread. A stall may be this much longer than its report says.
const PERIOD: Duration = Duration::from_millis(20);
/// Delay of a wake-up above which the harness reports it.
pub const WORTH_REPORTING: Duration = Duration::from_millis(50);

/// Minimum time between two reports about missing file descriptors.
const BETWEEN_SHORTAGES: Duration = Duration::from_millis(100);

/// Time over which the number of runnable threads is averaged.
const CROWD_OVER: Duration = Duration::from_secs(1);
/// Runnable threads for each core from which the machine counts as overloaded. Each then runs for a tenth of the time.
const OVERLOAD: usize = 10;
/// The same number from which a single thread may wait for a CPU longer than an election timeout.
const CROWD: usize = 4;

/// A problem of the harness process itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// The kernel did not schedule it for a while.
    Stall(Stall),
    /// So many threads wanted to run that nodes may have missed their timeouts.
    Overload(Stall),
    /// Fewer threads wanted to run, but enough to delay a heartbeat.
    Crowded(Stall),
    /// It had no free file descriptor at this moment.
    NoDescriptors(Instant),
}

/// A period in which the harness did not run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stall {
    /// The moment when it ran again.
    pub ended: Instant,
    /// Length of the period.
    pub duration: Duration,
}

/// Numbers of runnable threads on the machine since a moment.
struct Crowd {
    since: Instant,
    samples: Vec<usize>,
}

impl Crowd {
    fn new() -> Crowd {
        Crowd {
            since: Instant::now(),
            samples: Vec::new(),
        }
    }

    /// Takes a sample ten times in a period. At its end, returns the trouble of that period.
    fn look(&mut self, now: Instant) -> Option<Trouble> {
        let duration = now - self.since;
        if duration >= CROWD_OVER / 10 * self.samples.len() as u32 {
            // The fourth field of proc_loadavg(5) is `runnable/all`.
            let text = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
            let runnable = text
                .split([' ', '/'])
                .nth(3)
                .and_then(|count| count.parse().ok());
            self.samples.push(runnable.unwrap_or(0));
        }
        if duration < CROWD_OVER {
            return None;
        }
        let samples = std::mem::replace(self, Crowd::new()).samples;
        let cores = thread::available_parallelism().map_or(1, usize::from);
        let exceeds = |threads| samples.iter().sum::<usize>() > threads * cores * samples.len();

        let period = Stall {
            ended: now,
            duration,
        };
        if exceeds(OVERLOAD) {
            Some(Trouble::Overload(period))
        } else {
            exceeds(CROWD).then_some(Trouble::Crowded(period))
        }
    }
}

/// A thread that wakes up regularly and reports late wake-ups. It ends when this is dropped.
#[derive(Debug)]
pub struct Watch {
    end: Option<mpsc::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Watch {
    /// Starts the thread. It calls `tell` for each stall longer than `threshold`, such as
    /// [`WORTH_REPORTING`], and for missing file descriptors. It wakes up 50 times a second.
    ///
    /// # Errors
    /// The thread cannot be started.
    pub fn start(
        threshold: Duration,
        mut tell: impl FnMut(Trouble) + Send + 'static,
    ) -> io::Result<Watch> {
        let (end, ended) = mpsc::channel::<()>();
        let thread = thread::Builder::new()
            .name("stalls".to_owned())
            .spawn(move || {
                let mut before = Instant::now();
                let mut shortage: Option<Instant> = None;
                let mut crowd = Crowd::new();
                // The timeout uses the monotonic clock. The loop ends as soon as the sender is
                // dropped.
                while ended.recv_timeout(PERIOD) == Err(RecvTimeoutError::Timeout) {
                    let now = Instant::now();
                    if let Some(stall) = stall(before, now, threshold) {
                        tell(Trouble::Stall(stall));
                    }
                    if let Some(trouble) = crowd.look(now) {
                        tell(trouble);
                    }
                    if shortage.is_none_or(|last| now >= last + BETWEEN_SHORTAGES)
                        && descriptors::none_left()
                    {
                        shortage = Some(now);
                        tell(Trouble::NoDescriptors(now));
                    }
                    // The time that `tell` takes does not count as a stall.
                    before = Instant::now();
                }
            })?;
        Ok(Watch {
            end: Some(end),
            thread: Some(thread),
        })
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        drop(self.end.take());
        if let Some(thread) = self.thread.take() {
            // If `tell` panicked, the panic has already printed its message.
            let _ = thread.join();
        }
    }
}

fn stall(before: Instant, now: Instant, threshold: Duration) -> Option<Stall> {
    let duration = now.saturating_duration_since(before).saturating_sub(PERIOD);
    (duration > threshold).then_some(Stall {
        ended: now,
        duration,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_late_wake_up_is_a_stall() {
        let begin = Instant::now();
        let after = |millis| begin + Duration::from_millis(millis);
        assert_eq!(stall(begin, after(20), WORTH_REPORTING), None);
        assert_eq!(stall(begin, after(70), WORTH_REPORTING), None);
        assert_eq!(stall(after(1), begin, WORTH_REPORTING), None);
        let stall = stall(begin, after(170), WORTH_REPORTING).unwrap();
        assert_eq!(
            (stall.ended, stall.duration),
            (after(170), Duration::from_millis(150))
        );
    }

    #[test]
    fn the_thread_tells_and_ends_with_its_watch() {
        let (reported, tells) = mpsc::channel();
        // With a threshold of zero every wake-up counts as late.
        let watch = Watch::start(Duration::ZERO, move |stall| {
            reported.send(stall).unwrap_or(())
        })
        .unwrap();
        let Trouble::Stall(stall) = tells.recv().unwrap() else {
            panic!("this process has descriptors left");
        };
        assert!(stall.duration > Duration::ZERO && stall.ended <= Instant::now());
        drop(watch);
        // The channel is disconnected only if the thread has ended.
        while tells.try_recv().is_ok() {}
        assert_eq!(tells.try_recv(), Err(mpsc::TryRecvError::Disconnected));
    }
}

//! The one measurement of overload: how late a probe thread of the harness, or a runnable node, got a CPU. The probe also
//! notices when the harness runs out of file descriptors.
//!
//! The number of runnable threads proves nothing, because they may run on other CPUs or at a lower priority. Nor does a delay
//! that the database causes itself. So the time in which a node ran is taken from that node's wait, and the share of the CPUs
//! that all nodes had is taken from the result.

use std::collections::BTreeMap;
use std::io;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use sandbox::descriptors;
use sandbox::process::Thread;

/// Time between two wake-ups of the thread. A stall may be this much longer than its report says.
const PERIOD: Duration = Duration::from_millis(20);
/// Delay of a wake-up above which the harness reports it.
pub const WORTH_REPORTING: Duration = Duration::from_millis(50);

/// Minimum time between two reports about missing file descriptors.
const BETWEEN_SHORTAGES: Duration = Duration::from_millis(100);

/// Time over which delays are added up.
const DELAYS_OVER: Duration = Duration::from_secs(1);
/// Share of that time from which delays may explain a missed deadline.
const OVERLOADED: f64 = 0.5;
/// Share of that time from which a single delay may have been longer than an election timeout.
const CROWDED: f64 = 0.15;

/// A problem of the harness process itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// The kernel did not schedule it for a while.
    Stall(Stall),
    /// The probe or a node waited for a CPU for most of this period.
    Overload(Stall),
    /// They waited less, but enough to delay a heartbeat.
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

/// The delays since a moment.
struct Delays {
    since: Instant,
    /// Sum of the times by which the probe woke up late.
    of_probe: Duration,
    /// The counters of the nodes' threads at that moment, by ID.
    before: BTreeMap<u32, Thread>,
    cpus: usize,
    /// That of the harness. A thread with a higher one has chosen to wait.
    niceness: i32,
}

impl Delays {
    fn new(nodes: &[Vec<Thread>]) -> Delays {
        let own = Thread::all_of(std::process::id()).next();
        let threads = nodes.iter().flatten();

        Delays {
            since: Instant::now(),
            of_probe: Duration::ZERO,
            before: threads.map(|thread| (thread.id, *thread)).collect(),
            cpus: thread::available_parallelism().map_or(1, usize::from),
            niceness: own.map_or(0, |thread| thread.niceness),
        }
    }

    /// Returns the trouble of the period that ends now, at which the nodes have these threads.
    fn trouble(&self, nodes: &[Vec<Thread>], ended: Instant) -> Option<Trouble> {
        let duration = ended - self.since;
        let mut delay = self.of_probe;
        let mut all_ran = Duration::ZERO;

        for threads in nodes {
            let mut ran = Duration::ZERO;
            let mut waited = Duration::ZERO;
            for thread in threads {
                let before = self.before.get(&thread.id).copied().unwrap_or_default();
                ran += thread.ran.saturating_sub(before.ran);
                if thread.niceness <= self.niceness {
                    waited = waited.max(thread.waited.saturating_sub(before.waited));
                }
            }
            delay = delay.max(waited.min(duration).saturating_sub(ran));
            all_ran += ran;
        }

        let share_of_others = 1.0 - all_ran.div_duration_f64(duration) / self.cpus as f64;
        let share = delay.div_duration_f64(duration) * share_of_others;
        let period = Stall { ended, duration };
        if share > OVERLOADED {
            Some(Trouble::Overload(period))
        } else {
            (share > CROWDED).then_some(Trouble::Crowded(period))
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
    /// [`WORTH_REPORTING`], for overload and for missing file descriptors. It wakes up 50 times a second.
    /// `threads` returns the threads of each node.
    ///
    /// # Errors
    /// The thread cannot be started.
    pub fn start(
        threshold: Duration,
        threads: impl Fn() -> Vec<Vec<Thread>> + Send + 'static,
        mut tell: impl FnMut(Trouble) + Send + 'static,
    ) -> io::Result<Watch> {
        let (end, ended) = mpsc::channel::<()>();
        let thread = thread::Builder::new()
            .name("stalls".to_owned())
            .spawn(move || {
                let mut delays = Delays::new(&threads());
                let mut before = Instant::now();
                let mut shortage: Option<Instant> = None;
                // The timeout uses the monotonic clock. The loop ends as soon as the sender is
                // dropped.
                while ended.recv_timeout(PERIOD) == Err(RecvTimeoutError::Timeout) {
                    let now = Instant::now();
                    if let Some(stall) = stall(before, now, threshold) {
                        tell(Trouble::Stall(stall));
                    }
                    delays.of_probe += (now - before).saturating_sub(PERIOD);
                    if now >= delays.since + DELAYS_OVER {
                        let nodes = threads();
                        if let Some(trouble) = delays.trouble(&nodes, now) {
                            tell(trouble);
                        }
                        delays = Delays {
                            since: now,
                            ..Delays::new(&nodes)
                        };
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

    /// Judges a second on two CPUs. Each node is a number of equal threads, their times in milliseconds, and their niceness.
    fn judge(probe_ms: u64, nodes: &[(u32, u64, u64, i32)]) -> &'static str {
        let delays = Delays {
            of_probe: Duration::from_millis(probe_ms),
            cpus: 2,
            niceness: 0,
            ..Delays::new(&[])
        };
        let nodes = Vec::from_iter(nodes.iter().map(|&(count, ran_ms, waited_ms, niceness)| {
            Vec::from_iter((0..count).map(|id| Thread {
                id,
                ran: Duration::from_millis(ran_ms),
                waited: Duration::from_millis(waited_ms),
                niceness,
                is_blocked: false,
            }))
        }));

        match delays.trouble(&nodes, delays.since + DELAYS_OVER) {
            Some(Trouble::Overload(_)) => "overloaded",
            Some(_) => "crowded",
            None => "calm",
        }
    }

    #[test]
    fn a_late_probe_or_a_waiting_node_is_an_overload() {
        assert_eq!(judge(20, &[(4, 10, 20, 0)]), "calm");
        assert_eq!(judge(300, &[]), "crowded");
        assert_eq!(judge(700, &[]), "overloaded");
        assert_eq!(judge(20, &[(1, 100, 400, 0)]), "crowded");
        assert_eq!(judge(20, &[(1, 100, 900, 0)]), "overloaded");
    }

    #[test]
    fn the_busy_threads_of_the_database_are_no_overload() {
        // They delay each other, another node and the probe.
        assert_eq!(judge(600, &[(22, 85, 915, 0), (1, 80, 900, 0)]), "calm");
        // They have chosen to wait for all other programs.
        assert_eq!(judge(20, &[(22, 1, 999, 20)]), "calm");
    }

    #[test]
    fn the_thread_tells_and_ends_with_its_watch() {
        let (reported, tells) = mpsc::channel();
        // With a threshold of zero every wake-up counts as late.
        let watch = Watch::start(Duration::ZERO, Vec::new, move |stall| {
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

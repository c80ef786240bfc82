//! The one measurement of overload: how late the harness, or a runnable node, got a CPU. A probe thread wakes up regularly, and
//! reads for how long the kernel has let each thread wait. The harness's other threads count too, because they are the nodes'
//! clients, links and disks. The probe also notices when the harness runs out of file descriptors.
//!
//! The number of runnable threads proves nothing, because they may run on other CPUs or at a lower priority. Nor does a delay
//! that the database causes itself. So the time in which a node ran is taken from its wait, and the share of the CPUs that
//! all nodes had is taken from the result.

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
/// Share of that time from which delays may explain a missed deadline. A request passes several threads, and waits for each.
const OVERLOADED: f64 = 0.3;
/// Share of that time from which a single delay may have been longer than an election timeout.
const CROWDED: f64 = 0.15;

/// A problem of the harness process itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// The kernel did not schedule it for a while.
    Stall(Stall),
    /// The harness or a node waited for a CPU for much of this period.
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

/// The threads of the harness and of each node at one moment.
#[derive(Default)]
struct Threads {
    own: Vec<Thread>,
    nodes: Vec<Vec<Thread>>,
}

/// The delays since a moment.
struct Delays {
    since: Instant,
    /// Sum of the times by which the probe woke up late.
    of_probe: Duration,
    /// The counters of all threads at that moment, by ID.
    before: BTreeMap<u32, Thread>,
    cpus: usize,
    /// That of the harness. A thread with a higher one has chosen to wait.
    niceness: i32,
}

impl Delays {
    fn new(since: Instant, threads: &Threads) -> Delays {
        let all = threads.nodes.iter().flatten().chain(&threads.own);

        Delays {
            since,
            of_probe: Duration::ZERO,
            before: all.map(|thread| (thread.id, *thread)).collect(),
            cpus: thread::available_parallelism().map_or(1, usize::from),
            niceness: threads.own.first().map_or(0, |thread| thread.niceness),
        }
    }

    fn before(&self, thread: &Thread) -> Thread {
        self.before.get(&thread.id).copied().unwrap_or_default()
    }

    /// Returns the CPU time of a program in the period.
    fn ran(&self, program: &[Thread]) -> Duration {
        let threads = program.iter();
        threads
            .map(|it| it.ran.saturating_sub(self.before(it).ran))
            .sum()
    }

    /// Returns the longest time for which one thread of a program was runnable in a period, but had no CPU.
    fn waited(&self, program: &[Thread], period: Duration) -> Duration {
        let eager = program.iter().filter(|it| it.niceness <= self.niceness);
        let waits = eager.map(|it| it.waited.saturating_sub(self.before(it).waited));
        waits.max().unwrap_or_default().min(period)
    }

    /// Returns the trouble of the period that ends now.
    fn trouble(&self, threads: &Threads, ended: Instant) -> Option<Trouble> {
        let duration = ended - self.since;
        let of_harness = self.of_probe.max(self.waited(&threads.own, duration));
        let nodes = threads.nodes.iter();
        let of_nodes = nodes.map(|node| self.waited(node, duration).saturating_sub(self.ran(node)));
        let delay = of_nodes.fold(of_harness, Duration::max);

        let nodes_ran: Duration = threads.nodes.iter().map(|node| self.ran(node)).sum();
        let share_of_others = 1.0 - nodes_ran.div_duration_f64(duration) / self.cpus as f64;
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
    /// `of_nodes` returns the threads of each node.
    ///
    /// # Errors
    /// The thread cannot be started.
    pub fn start(
        threshold: Duration,
        of_nodes: impl Fn() -> Vec<Vec<Thread>> + Send + 'static,
        mut tell: impl FnMut(Trouble) + Send + 'static,
    ) -> io::Result<Watch> {
        let threads = move || Threads {
            own: Thread::all_of(std::process::id()).collect(),
            nodes: of_nodes(),
        };
        let (end, ended) = mpsc::channel::<()>();
        let thread = thread::Builder::new()
            .name("stalls".to_owned())
            .spawn(move || {
                let mut delays = Delays::new(Instant::now(), &threads());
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
                        let threads = threads();
                        if let Some(trouble) = delays.trouble(&threads, now) {
                            tell(trouble);
                        }
                        delays = Delays::new(now, &threads);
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

    /// Returns equal threads, with their times in milliseconds.
    fn program(count: u32, ran_ms: u64, waited_ms: u64, niceness: i32) -> Vec<Thread> {
        Vec::from_iter((0..count).map(|id| Thread {
            id,
            ran: Duration::from_millis(ran_ms),
            waited: Duration::from_millis(waited_ms),
            niceness,
            is_blocked: false,
        }))
    }

    /// Judges a second on two CPUs.
    fn judge(probe_ms: u64, own: Vec<Thread>, nodes: Vec<Vec<Thread>>) -> &'static str {
        let delays = Delays {
            of_probe: Duration::from_millis(probe_ms),
            cpus: 2,
            ..Delays::new(Instant::now(), &Threads::default())
        };

        match delays.trouble(&Threads { own, nodes }, delays.since + DELAYS_OVER) {
            Some(Trouble::Overload(_)) => "overloaded",
            Some(_) => "crowded",
            None => "calm",
        }
    }

    #[test]
    fn a_late_harness_or_a_waiting_node_is_an_overload() {
        let with_node = |waited_ms| judge(20, vec![], vec![program(1, 100, waited_ms, 0)]);
        assert_eq!(with_node(200), "calm");
        assert_eq!(with_node(320), "crowded");
        assert_eq!(with_node(900), "overloaded");

        assert_eq!(judge(200, vec![], vec![]), "crowded");
        assert_eq!(judge(700, vec![], vec![]), "overloaded");
        // The nodes sleep while they wait for their disks and links.
        assert_eq!(judge(100, program(8, 60, 500, 0), vec![]), "overloaded");
    }

    #[test]
    fn the_busy_threads_of_the_database_are_no_overload() {
        // They delay each other, another node and the harness.
        let nodes = vec![program(22, 85, 915, 0), program(1, 80, 900, 0)];
        assert_eq!(judge(600, program(1, 50, 900, 0), nodes), "calm");
        // They have chosen to wait for all other programs.
        assert_eq!(judge(20, vec![], vec![program(22, 1, 999, 20)]), "calm");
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

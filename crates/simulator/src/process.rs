//! One simulated process. The replica and its log are the real ones, the disk and the clock are
//! simulated.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use node::events::{Events, observed::Observed};
use node::kv::Machine;
use node::raft::{Core, NodeId, Role, Status, Time, Write};
use node::replica::{Job, Parts, Replica};
use node::storage::files::Files;
use node::storage::{self, Boot, KnownDisks, Mode, OpenError, Options, Recovered, Storage};

use crate::disk::Disk;
use crate::swarm::Swarm;

/// A node, running or not.
pub struct Process {
    /// Number of the node, from 1 on.
    pub id: NodeId,
    /// Disk of the node. It outlives the process.
    pub disk: Disk,
    /// State in memory; `None` while the node is down.
    pub running: Option<Running>,
    /// Number of starts so far. Events for an earlier process of the node are dropped.
    pub boot: u64,
    /// End of the present pause, in nanoseconds of the run.
    pub paused_until: u64,
    /// Monotonic clock of the node.
    pub clock: Clock,
    /// Minimum and maximum duration of a sync in microseconds, while the disk is slow.
    pub slow: Option<(u64, u64)>,
    /// The node's own disk, while a fault has put an empty one in its place.
    pub missing: Option<Disk>,
    /// The node's record of its peers' disks, as of its last start.
    pub known: Option<KnownDisks>,
    /// Bit that a fault flipped on the disk: file name, offset of the byte, bit mask.
    pub flipped: Option<(String, usize, u8)>,
}

/// State that a process keeps in memory.
pub struct Running {
    /// The replica.
    pub replica: Replica,
    /// Storage of the replica's log.
    pub storage: Box<dyn Storage>,
    /// Issued writes that are not on disk yet.
    pub queue: Vec<Write>,
    /// Number of writes in the queue that the present sync covers; 0 if there is no sync.
    pub syncing: usize,
    /// Whether the replica knows that its disk is full.
    pub full: bool,
    /// Time of the next delayed turn, in nanoseconds of the run.
    pub turn_at: Option<u64>,
    /// Time of the next alarm, in nanoseconds of the run.
    pub wake_at: u64,
    /// Status of the replica after its last turn.
    pub status: Status,
    /// Time at which the storage wants to do deferred work, in nanoseconds of the run.
    pub idle_at: Option<u64>,
    /// Jobs on whole states, each with the time at which it is done.
    pub jobs: Vec<(u64, Job)>,
}

/// A monotonic clock that can run faster or slower than the simulated time, and can jump ahead. It
/// also shows a wall clock.
#[derive(Clone, Debug)]
pub struct Clock {
    /// Reading of the clock at the simulated time `since`, in nanoseconds.
    shown: u64,
    since: u64,
    /// Speed of the clock, in millionths of the true rate.
    rate: u64,
    /// Speed of the clock without a fault, in millionths of the true rate.
    usual: u64,
    /// Last reading of the clock in nanoseconds, shared with the storage.
    face: Arc<AtomicU64>,
    /// Error of the wall clock in milliseconds.
    wall_error_ms: i64,
}

impl Clock {
    /// Creates a clock that runs at `rate` millionths of the true rate.
    pub fn new(rate: u64) -> Clock {
        Clock {
            shown: 0,
            since: 0,
            rate,
            usual: rate,
            face: Arc::default(),
            wall_error_ms: 0,
        }
    }

    /// Returns the reading of the clock at the simulated time `now`.
    pub fn at(&self, now: u64) -> Time {
        let elapsed = u128::from(now - self.since) * u128::from(self.rate) / 1_000_000;
        let shown = self.shown + elapsed as u64;
        self.face.store(shown, Relaxed);
        self.show_wall(now);
        Time(Duration::from_nanos(shown))
    }

    /// Sets the wall clock that the node's code reads next. Only planted bugs read one.
    #[cfg(feature = "planted-bugs")]
    fn show_wall(&self, now: u64) {
        // The run begins in December 2026.
        const BEGINNING_MS: i64 = 1_796_000_000_000;
        let now_ms = BEGINNING_MS + (now / 1_000_000) as i64 + self.wall_error_ms;
        node::clock::planted::set_wall_ms(now_ms as f64);
    }

    #[cfg(not(feature = "planted-bugs"))]
    fn show_wall(&self, _: u64) {}

    /// Sets the wall clock ahead, or back if `by_ms` is negative.
    pub fn set_wall(&mut self, by_ms: i64) {
        self.wall_error_ms += by_ms;
    }

    /// Returns the simulated time at which the clock has reached `time`.
    pub fn when(&self, time: Time) -> u64 {
        let left = (time.0.as_nanos() as u64).saturating_sub(self.shown);
        self.since + (u128::from(left) * 1_000_000).div_ceil(u128::from(self.rate)) as u64
    }

    /// Changes the clock's speed from `now` on; `None` restores its usual speed.
    pub fn set_rate(&mut self, now: u64, rate: Option<u64>) {
        self.shown = self.at(now).0.as_nanos() as u64;
        self.since = now;
        self.rate = rate.unwrap_or(self.usual);
    }

    /// Moves the clock ahead by `by` nanoseconds.
    pub fn jump(&mut self, now: u64, by: u64) {
        self.set_rate(now, Some(self.rate));
        self.shown += by;
    }

    /// Sets the clock to 0, because a new process counts time from its start.
    fn restart(&mut self, now: u64) {
        self.shown = 0;
        self.since = now;
    }
}

/// Reason why a process did not start.
pub enum NoStart {
    /// The data directory cannot be used.
    Refused(OpenError),
    /// The state in the snapshot cannot be read.
    Unreadable(String),
}

impl Process {
    /// Creates a node that has never run.
    pub fn new(id: NodeId, rate: u64) -> Process {
        Process {
            id,
            disk: Disk::default(),
            running: None,
            boot: 0,
            paused_until: 0,
            clock: Clock::new(rate),
            slow: None,
            missing: None,
            known: None,
            flipped: None,
        }
    }

    /// Opens a node's data directory.
    ///
    /// # Errors
    /// Fails as the start of a real node does.
    pub fn open(
        disk: &Disk,
        id: NodeId,
        swarm: &Swarm,
        events: Events,
    ) -> Result<(storage::Disk, Recovered, Boot), OpenError> {
        let options = Options {
            directory: ".".into(),
            mode: Mode::Direct,
            cluster: "simulated".into(),
            node: id,
            segment_size: swarm.segment_size,
            events: events.clone(),
        };
        let number = disk.number();
        let disk: Arc<dyn Files> = Arc::new(disk.clone());
        let disk = match events.on() {
            // The observer sits directly on the disk, below all code that may contain a bug.
            true => Arc::new(Observed::new(disk, events)),
            false => disk,
        };
        let log = swarm.config.seed ^ u64::from(id.0) ^ number << 16;
        storage::Disk::open_files(disk, &options, log)
    }

    /// Starts the process and returns what it recovered from its disk.
    ///
    /// # Errors
    /// Fails if the data directory cannot be used. The node then stays down.
    pub fn start(
        &mut self,
        now: u64,
        swarm: &Swarm,
        events: Events,
    ) -> Result<(Recovered, Boot), NoStart> {
        let id = self.id;
        events.record(|| node::events::Event::Start { node: id });
        let (disk, recovered, boot) =
            Process::open(&self.disk, id, swarm, events.clone()).map_err(NoStart::Refused)?;
        events.record(|| crate::evidence::boot(id, swarm, &recovered, boot));
        let machine = match &recovered.snapshot {
            None => Machine::new(),
            Some(snapshot) => {
                Machine::at_start(snapshot).map_err(|why| NoStart::Unreadable(why.to_string()))?
            }
        };
        self.boot += 1;
        self.known = Some(disk.known());
        self.clock.restart(now);
        let face = self.clock.face.clone();
        let storage = storage::wrap(
            disk,
            Box::new(move || Duration::from_nanos(face.load(Relaxed))),
        );
        let config = swarm.config_of(self.id, self.boot);
        let core = Core::new(config, recovered.clone(), self.clock.at(now));
        let status = core.status();
        let replica = Replica::new(Parts {
            core,
            machine,
            snapshot_every: swarm.snapshot_every,
            incarnation: boot.incarnation,
            request_timeout: swarm.request_timeout,
            events,
        });
        self.running = Some(Running {
            replica,
            storage,
            queue: Vec::new(),
            syncing: 0,
            full: false,
            turn_at: None,
            wake_at: u64::MAX,
            status,
            idle_at: None,
            jobs: Vec::new(),
        });
        Ok((recovered, boot))
    }

    /// Reports whether the node has lost its disk, so that it has forgotten its votes and its log. It
    /// then has no part in the cluster, and no check follows what it does.
    pub fn is_stranger(&self) -> bool {
        self.missing.is_some()
    }

    /// Reports whether the process runs.
    pub fn is_up(&self) -> bool {
        self.running.is_some()
    }

    /// Reports whether the process runs and is a leader.
    pub fn leads(&self) -> bool {
        let running = self.running.as_ref();
        running.is_some_and(|r| r.status.role == Role::Leader)
    }

    /// Returns the node's term, or 0 while it is down.
    pub fn term(&self) -> u64 {
        self.running.as_ref().map_or(0, |r| r.status.term.0)
    }
}

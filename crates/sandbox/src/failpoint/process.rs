//! What a tracer knows of one process.

use std::collections::BTreeSet;
use std::io;
use std::time::{Duration, Instant};

use nix::unistd::Pid;

use super::breakpoints::CodeId;
use super::signals::OnTrap;
use super::{Role, calls};
use crate::executable::{self, Executable};
use crate::processor::Registers;
use crate::trace::{self, Memory};

/// Time after which a new process is searched for new libraries. It doubles each time.
pub(super) const FIRST_SEARCH: Duration = Duration::from_millis(10);
/// Shortest time between coverage's looks at a process. Most forks end before the first one.
pub(super) const FIRST_LOOK: Duration = Duration::from_millis(100);
/// Number of stops at system calls for which a thread is watched. A program loads its libraries and sets its signal
/// handlers in its first calls.
const WATCHED_STOPS: u32 = 1000;
/// The same for coverage, which pays for them at each start, and learns of libraries from the loader.
const STARTING_STOPS: u32 = 400;
/// Age in seconds up to which a process may still be starting.
const YOUNG_S: f64 = 1.0;

/// The processes that came through one gate.
#[derive(Clone, Copy)]
pub(super) struct Tree {
    pub(super) keeper: u32,
    pub(super) first: Pid,
    pub(super) role: Role,
}

/// State that a system call may have changed.
pub(super) enum Change {
    Code,
    /// Permission to open the memory of the process.
    Rights,
}

pub(super) struct Process {
    pub(super) memory: Memory,
    /// `None` if a failpoint has seized it.
    pub(super) tree: Option<Tree>,
    /// False if it must be let go at once.
    pub(super) may_be_traced: bool,
    /// True if it is traced also without a failpoint.
    pub(super) stays: bool,
    /// Code that has got the breakpoints of coverage, here or in the parent.
    pub(super) measured: BTreeSet<CodeId>,
    /// Time of coverage's next look at its action for SIGTRAP, and at its rights.
    pub(super) next_look: Instant,
    /// Code that has got the failpoint's breakpoints, here or in the parent.
    pub(super) code: BTreeSet<CodeId>,
    /// False if it gets only single breakpoints. `None` while that is open.
    pub(super) gets_many: Option<bool>,
    /// The title under which it gets many.
    pub(super) title: Option<String>,
    /// True if system calls stand in for its functions.
    pub(super) stops_at_calls: bool,
    pub(super) on_trap: OnTrap,
    /// True if it has hit a breakpoint while its action for SIGTRAP was not known.
    pub(super) may_have_lost_action: bool,
    /// True if it has got a SIGTRAP of its own.
    pub(super) has_got_trap: bool,
    /// The process that has forked it.
    pub(super) parent: Option<Pid>,
    /// Number of times that the loader's breakpoint is set again. `None` for no limit.
    pub(super) loads_left: Option<u8>,
    /// A thread whose system calls are watched, and the number of stops that are left.
    pub(super) watched: Option<(Pid, u32)>,
    /// True if that watch ends once the program has set its action for SIGTRAP.
    awaits_only_action: bool,
    pub(super) began: Instant,
    pub(super) next_search: Instant,
}

impl Process {
    /// Describes the process of a thread. It has a `parent` if it is a fork of a traced one.
    pub(super) fn new(thread: Pid, id: Pid, parent: Option<&Process>) -> io::Result<Process> {
        let now = Instant::now();
        let mut process = Process {
            memory: Memory::of(thread.as_raw())?,
            tree: None,
            may_be_traced: parent
                .map_or_else(|| executable::may_trace(thread), |its| its.may_be_traced),
            stays: false,
            measured: BTreeSet::new(),
            next_look: now + FIRST_LOOK,
            parent: None,
            loads_left: None,
            may_have_lost_action: false,
            has_got_trap: false,
            code: BTreeSet::new(),
            gets_many: None,
            title: None,
            stops_at_calls: false,
            on_trap: OnTrap::Default,
            watched: None,
            awaits_only_action: false,
            began: now,
            next_search: now,
        };

        if let Some(parent) = parent {
            process.tree = parent.tree;
            process.stays = parent.stays;
            process.measured.clone_from(&parent.measured);
            process.code.clone_from(&parent.code);
            process.on_trap = parent.on_trap;
            process.may_have_lost_action = parent.may_have_lost_action;
            process.loads_left = parent.loads_left;
            process.stops_at_calls = parent.stops_at_calls;
            process.next_search += FIRST_SEARCH;
        } else {
            process.on_trap.refresh(thread);
            if age_s(id).is_some_and(|age| age < YOUNG_S) {
                process.watch(id);
            }
        }
        Ok(process)
    }

    /// Forgets all that belongs to a failpoint.
    pub(super) fn reset_failpoint(&mut self) {
        self.code.clear();
        self.gets_many = None;
        self.title = None;
        self.stops_at_calls = false;
        self.began = Instant::now();
        self.search_now();
    }

    pub(super) fn search_now(&mut self) {
        self.next_search = Instant::now();
    }

    /// Returns the code that has got any breakpoints.
    pub(super) fn known_code(&self) -> impl Iterator<Item = CodeId> {
        self.measured.iter().rev().chain(&self.code).copied()
    }

    pub(super) fn watch_start(&mut self, thread: Pid, program: Executable) {
        self.watched = Some((thread, STARTING_STOPS));
        // Go spends the next hundred calls on the other signals: see `initsig` in runtime/signal_unix.go.
        self.awaits_only_action = program.is_go;
    }

    /// Gives a watched thread the stops of a start again.
    pub(super) fn renew_watch(&mut self, thread: Pid) {
        if let Some((_, left)) = self.watched.as_mut().filter(|(id, _)| *id == thread) {
            *left = STARTING_STOPS.max(*left);
        }
    }

    /// Begins to watch the system calls of a thread.
    pub(super) fn watch(&mut self, thread: Pid) {
        self.watched = Some((thread, WATCHED_STOPS));
        self.awaits_only_action = false;
    }

    pub(super) fn watches(&self, thread: Pid) -> bool {
        self.watched
            .is_some_and(|(watched, left)| watched == thread && left > 0)
    }

    /// Looks at the system call at which a thread stands.
    pub(super) fn observe(&mut self, thread: Pid) -> Option<Change> {
        let call = Registers::of(thread).ok()?;
        if let Some((_, left)) = &mut self.watched {
            *left = left.saturating_sub(1);
        }
        self.on_trap.observe(&call, &self.memory);
        if self.awaits_only_action && self.on_trap.has_handler() {
            self.watched = None;
        }

        if calls::has_mapped_code(&call) {
            self.search_now();
            Some(Change::Code)
        } else {
            calls::may_change_rights(&call).then_some(Change::Rights)
        }
    }
}

fn age_s(process: Pid) -> Option<f64> {
    // This is `starttime` of proc_pid_stat(5). On both processors a second has 100 ticks.
    let stat = trace::proc_file(process, "stat");
    let ticks: f64 = stat.rsplit_once(") ")?.1.split(' ').nth(19)?.parse().ok()?;

    let uptime = std::fs::read_to_string("/proc/uptime").ok()?;
    let now: f64 = uptime.split(' ').next()?.parse().ok()?;
    Some(now - ticks / 100.0)
}

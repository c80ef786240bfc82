//! The thread that traces a host while it has breakpoints: for one failpoint, or for coverage and all failpoints of a run.
//!
//! A breakpoint kills a thread that has no tracer. So the first one is set only when all threads are traced, and a
//! thread is let go only when its memory has none left and no trap is on its way.
//!
//! Errors of ptrace are ignored: they mean that the thread was killed, which its next stop reports.

mod armed;
mod coverage;
mod own_traps;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{Receiver, TryRecvError};
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sys::ptrace;
use nix::sys::signal::Signal;
use nix::unistd::Pid;

use super::breakpoints::{Breakpoints, Place, Points};
use super::loader::Loader;
use super::process::{Change, FIRST_LOOK, FIRST_SEARCH, Process, Tree};
use super::signals::{self, OnTrap};
use super::{Failpoints, REMEDY, Role, Scope, calls};
use crate::coverage::Reason;
use crate::executable;
use crate::process::descendants;
use crate::process::gate::Waiting;
use crate::process::state::{has_signal, threads};
use crate::processor::Registers;
use crate::processor::code::{BREAKPOINT_CODE, PAST_BREAKPOINT};
use crate::trace::{self, Memory, Resume, Stop, Turn, has_ended};

pub(super) use armed::Armed;

/// Pause while there is no thread to wait for.
pub(super) const IDLE: Duration = Duration::from_millis(1);
/// Each page with a breakpoint is copied. So of the processes with the same title, such as a server's workers, only
/// [`ALIKE`] get more breakpoints than this.
const MANY: usize = 500;
const ALIKE: usize = 2;
/// Time without a stop after which a tracer leaves threads that have ended, but whose process lives on.
pub(super) const LAST_STOP: Duration = Duration::from_millis(500);

/// A request to a tracer.
pub(super) enum Task {
    /// Trace a process, and all that it starts, until they end.
    Admit(Waiting, Role),
    Arm(Box<Armed>),
    /// Let all processes go that no failpoint needs.
    Release,
}

/// A breakpoint that a thread has hit.
enum Hit {
    Function(Place),
    Loader(Loader),
}

struct Tracer<'a> {
    host: &'a Failpoints,
    breakpoints: Breakpoints,
    /// Failpoints that wait for their turn.
    queue: VecDeque<Armed>,
    armed: Option<Armed>,
    /// The failpoint whose threads are being let go.
    ending: Option<Armed>,
    /// Time of the last stop of a thread that is being let go.
    last_stop: Instant,
    /// Processes that wait at their gates.
    waiting: Vec<(Waiting, Role)>,
    /// The trees that came through a gate, by their keepers.
    trees: BTreeMap<Pid, Tree>,
    /// Breakpoints in loaders, by their addresses.
    loaders: BTreeMap<u64, Loader>,
    /// Threads that have hit such a breakpoint. It is set again at their next system call, when they have passed it.
    loading: BTreeMap<Pid, Loader>,
    /// Threads that have not stopped since they were seized. They may be starting a thread that is not traced.
    seized: BTreeSet<Pid>,
    /// The other threads, with their processes.
    threads: BTreeMap<Pid, Pid>,
    processes: BTreeMap<Pid, Process>,
    /// Threads that stand before their own SIGTRAP, and since when.
    postponed: BTreeMap<Pid, Instant>,
    /// Threads whose own SIGTRAP was sent again, with its first details.
    repeated: BTreeMap<Pid, libc::siginfo_t>,
    /// Functions that a process of this host has reached.
    reached: BTreeSet<Place>,
    next_look: Instant,
}

/// Does tasks until no more can come. Between them the host has no tracer.
pub(super) fn run(host: &Failpoints, tasks: &Receiver<Task>) {
    for first in tasks {
        let mut tracer = Tracer {
            host,
            breakpoints: Breakpoints::new(host.catalog.clone()),
            queue: VecDeque::new(),
            armed: None,
            ending: None,
            last_stop: Instant::now(),
            waiting: Vec::new(),
            trees: BTreeMap::new(),
            loaders: BTreeMap::new(),
            loading: BTreeMap::new(),
            seized: BTreeSet::new(),
            threads: BTreeMap::new(),
            processes: BTreeMap::new(),
            postponed: BTreeMap::new(),
            repeated: BTreeMap::new(),
            reached: BTreeSet::new(),
            next_look: Instant::now(),
        };
        tracer.accept(first);

        host.tracers.fetch_add(1, Relaxed);
        host.turns.wake();
        if let Some(turn) = tracer.wait_for_turn() {
            tracer.trace(&turn, tasks);
        }
        host.tracers.fetch_sub(1, Relaxed);
    }
}

pub(super) fn processes_below(keeper: u32) -> impl Iterator<Item = Pid> {
    descendants::of(keeper)
        .into_iter()
        .map(|process| Pid::from_raw(process.pid as i32))
}

fn interrupt_all(threads: &BTreeMap<Pid, Pid>, process: Pid) {
    for (thread, _) in threads.iter().filter(|(_, of)| **of == process) {
        let _ = ptrace::interrupt(*thread);
    }
}

impl<'a> Tracer<'a> {
    fn accept(&mut self, task: Task) {
        match task {
            Task::Admit(process, role) => self.waiting.push((process, role)),
            Task::Arm(armed) => self.queue.push_back(*armed),
            Task::Release => {
                self.trees.clear();
                self.loading.clear();
                self.processes
                    .values_mut()
                    .for_each(|process| process.stays = false);
                self.release();
            }
        }
    }

    /// Returns `None` if nothing is left to do.
    fn wait_for_turn(&mut self) -> Option<Turn<'a>> {
        loop {
            self.queue.retain_mut(Armed::obeys);
            if self.queue.is_empty() && self.waiting.is_empty() {
                return None;
            }

            match self.host.turns.try_take() {
                Ok(Some(turn)) => return Some(turn),
                Ok(None) => sleep(IDLE),
                Err(error) => {
                    for armed in self.queue.drain(..) {
                        let _ =
                            (armed.progress.error).set(format!("cannot start a tracer: {error}"));
                    }
                    if !std::mem::take(&mut self.waiting).is_empty() {
                        self.host.catalog.add_gap_to_all(Reason::Missed);
                    }
                }
            }
        }
    }

    fn trace(&mut self, turn: &Turn<'_>, tasks: &Receiver<Task>) {
        loop {
            let is_last = loop {
                match tasks.try_recv() {
                    Ok(task) => self.accept(task),
                    Err(error) => break error == TryRecvError::Disconnected,
                }
            };
            for (process, role) in std::mem::take(&mut self.waiting) {
                self.admit(process.id, role);
            }

            self.advance_failpoints();
            let has_failpoint = self.armed.is_some() || !self.queue.is_empty();
            if has_failpoint || self.ending.is_some() {
                turn.hurry();
            }
            self.read_actions();
            self.deliver_postponed();

            match turn.next() {
                Ok((thread, stop)) => self.stopped(thread, stop),
                Err(Errno::EINTR) => {
                    self.seized.retain(|thread| !has_ended(*thread));

                    // Only the end of a tracer releases a first thread that has ended before the others.
                    let is_quiet =
                        is_last && !has_failpoint && self.last_stop.elapsed() >= LAST_STOP;
                    if is_quiet
                        && self
                            .threads
                            .keys()
                            .chain(&self.seized)
                            .all(|pid| has_ended(*pid))
                    {
                        return;
                    }
                }
                Err(_) if has_failpoint => sleep(IDLE),
                Err(_) => return,
            }
        }
    }

    /// Ends a failpoint, begins the next one, and sets the breakpoints that are due.
    fn advance_failpoints(&mut self) {
        self.queue.retain_mut(Armed::obeys);
        if let Some(armed) = self.armed.take_if(|armed| !armed.obeys()) {
            self.disarm(armed);
        }

        if self.ending.is_some() {
            let leaving = self.threads.keys().filter(|thread| self.leaves(**thread));
            if !leaving.chain(&self.seized).all(|thread| has_ended(*thread)) {
                return;
            }
            self.ending = None;
        }

        if self.armed.is_none() && !self.queue.is_empty() {
            self.armed = self.queue.pop_front();
            self.processes
                .values_mut()
                .for_each(Process::reset_failpoint);
        }
        self.seize();
        self.set_breakpoints();
    }

    /// Seizes the threads of the failpoint that are not traced yet. Once there are none, the kernel adds each new one.
    fn seize(&mut self) {
        let Some(armed) = self.armed.as_mut().filter(|_| self.seized.is_empty()) else {
            return;
        };

        for (keeper, is_whole) in armed.keepers.iter_mut().filter(|(_, is_whole)| !**is_whole) {
            let progress = &armed.progress;
            let may_trace = |process: &Pid| {
                let is_allowed = executable::may_trace(*process);
                if !is_allowed {
                    progress.spared.get_or_init(|| trace::name_of(*process));
                }
                is_allowed
            };

            // A large program takes long to read, and traced threads would wait for that.
            let new = processes_below(*keeper).filter(|id| !self.processes.contains_key(id));
            for process in new.filter(may_trace) {
                self.breakpoints.survey(process, &armed.scope);
            }

            *is_whole = true;
            let all = processes_below(*keeper)
                .filter(may_trace)
                .flat_map(|process| threads(process.as_raw() as u32));
            for thread in all
                .map(|id| Pid::from_raw(id as i32))
                .filter(|thread| !self.threads.contains_key(thread))
            {
                match ptrace::seize(thread, trace::FOLLOW) {
                    Ok(()) => {
                        let _ = ptrace::interrupt(thread);
                        self.seized.insert(thread);
                        *is_whole = false;
                    }
                    // Only its tracer can interrupt it, so the kernel has added it already.
                    Err(_) if ptrace::interrupt(thread).is_ok() => {}
                    // It may have started another one first.
                    Err(Errno::ESRCH) => *is_whole = false,
                    Err(_) if has_ended(thread) => {}
                    Err(error) => {
                        *is_whole = false;
                        let _ = armed.progress.error.set(format!(
                            "cannot trace {} ({}): it must have no debugger, {REMEDY}",
                            trace::name_of(thread),
                            error.desc()
                        ));
                        return;
                    }
                }
            }
        }
    }

    fn set_breakpoints(&mut self) {
        let Some(armed) = self.armed.as_mut().filter(|armed| armed.is_whole()) else {
            return;
        };

        let now = Instant::now();
        for (id, process) in &mut self.processes {
            if process.next_search > now || !armed.follows(process) {
                continue;
            }
            process.next_search = now + FIRST_SEARCH.max(process.began.elapsed());

            let Points { code, has_calls } = self.breakpoints.survey(*id, &armed.scope);
            if has_calls && !process.stops_at_calls {
                process.stops_at_calls = true;
                process.watched = None;
                armed.progress.has_functions.store(true, Relaxed);
                interrupt_all(&self.threads, *id);
            }
            if code.is_empty() {
                process.watched = None;
                continue;
            }
            let count = self.breakpoints.count(&code);
            armed.progress.has_functions.fetch_or(count > 0, Relaxed);

            process.on_trap.refresh(*id);
            if process.on_trap == OnTrap::Unread {
                process.next_search = now + FIRST_SEARCH;
                interrupt_all(&self.threads, *id);
                continue;
            }

            let is_among_first = || {
                let line = trace::proc_file(*id, "cmdline");
                let title: String = line.split([' ', '\0']).take(2).collect();
                let alike = armed.titles.entry(title.clone()).or_default();
                if *alike < ALIKE {
                    *alike += 1;
                    process.title = Some(title);
                }
                process.title.is_some()
            };
            if count <= MANY || *process.gets_many.get_or_insert_with(is_among_first) {
                for code in code.into_iter().filter(|code| process.code.insert(*code)) {
                    self.breakpoints.set_chosen(&process.memory, code);
                }
            }
        }

        for place in std::mem::take(&mut armed.again) {
            self.processes
                .values()
                .filter(|process| armed.follows(process) && process.on_trap != OnTrap::Unread)
                .for_each(|process| self.breakpoints.switch(&process.memory, place, true));
        }
        let has_process = self
            .processes
            .values()
            .any(|process| armed.follows(process));
        let has_spared = armed.progress.spared.get().is_some();
        (armed.progress.is_set).fetch_or(has_process || has_spared, Relaxed);
    }

    /// Looks now and then whether a measured process has got an action for SIGTRAP, or has lost its rights.
    fn read_actions(&mut self) {
        let now = Instant::now();
        if now < self.next_look {
            return;
        }
        self.next_look = now + FIRST_LOOK;

        let mut due = Vec::new();
        for (id, process) in &mut self.processes {
            if process.next_look <= now && !process.measured.is_empty() {
                process.next_look = now + FIRST_LOOK.max(process.began.elapsed());
                process.on_trap.refresh(*id);
                if process.on_trap == OnTrap::Unread {
                    interrupt_all(&self.threads, *id);
                }
                due.push(*id);
            }
        }
        due.into_iter().for_each(|id| self.check_access(id));
    }

    /// Returns the process of a thread, and registers both if they are new.
    fn register(&mut self, thread: Pid, is_forked: bool) -> Pid {
        if let Some(known) = self.threads.get(&thread) {
            return *known;
        }
        let status = trace::proc_file(thread, "status");
        let id = trace::id_in(&status, "Tgid:").unwrap_or(thread);
        self.threads.insert(thread, id);
        if self.processes.contains_key(&id) {
            return id;
        }

        let parent = trace::id_in(&status, "PPid:").filter(|_| is_forked && thread == id);
        let Ok(mut process) =
            Process::new(thread, id, parent.and_then(|id| self.processes.get(&id)))
        else {
            return id;
        };
        process.parent = parent;
        if let Some(armed) = &self.armed
            && !process.may_be_traced
        {
            armed.progress.spared.get_or_init(|| trace::name_of(id));
        }

        // It is the first process of its tree, or its parent has ended.
        if let Some(tree) = parent.and_then(|keeper| self.trees.get(&keeper)) {
            process.tree = Some(*tree);
            process.stays = process.may_be_traced;
            process.watched = None;
        }

        if is_forked && !self.needs(&process) {
            self.clean(&process.memory);
        }
        self.processes.insert(id, process);
        id
    }

    /// Returns the process of a registered thread.
    fn process(&mut self, thread: Pid) -> Option<&mut Process> {
        self.processes.get_mut(self.threads.get(&thread)?)
    }

    fn needs(&self, process: &Process) -> bool {
        process.stays
            || self
                .armed
                .as_ref()
                .is_some_and(|armed| armed.follows(process))
    }

    /// Returns true if a thread must be let go.
    fn leaves(&self, thread: Pid) -> bool {
        let process = self
            .threads
            .get(&thread)
            .and_then(|id| self.processes.get(id));
        !process.map_or(self.armed.is_some(), |process| self.needs(process))
    }

    fn forget(&mut self, thread: Pid) -> Option<Process> {
        self.threads.remove(&thread);
        self.postponed.remove(&thread);
        self.repeated.remove(&thread);
        self.loading.remove(&thread);
        let mut process = self.processes.remove(&thread);

        if let Some(armed) = &mut self.armed {
            armed.held.take_if(|held| *held == thread);
            if let Some(title) = process.as_mut().and_then(|process| process.title.take()) {
                armed.titles.entry(title).and_modify(|alike| *alike -= 1);
            }
        }
        process
    }

    fn stopped(&mut self, thread: Pid, stop: Stop) {
        let is_forked = !self.seized.remove(&thread);
        match stop {
            Stop::Ended => return drop(self.forget(thread)),
            Stop::Executed(former) => {
                self.threads.remove(&former);
                let before = self.forget(thread).filter(|process| process.stays);
                self.register(thread, false);
                if let Some(tree) = before.and_then(|process| process.tree) {
                    self.executed(thread, tree);
                }
            }
            _ => {}
        }

        let id = self.register(thread, is_forked);
        let leaves = self.leaves(thread);
        let Some(process) = self.processes.get_mut(&id) else {
            return self.resume(thread, stop);
        };
        if stop == Stop::Call
            && let Some(loader) = self.loading.remove(&thread)
        {
            loader.switch(&process.memory, true);
        }

        let scope = self.armed.as_ref().map(|armed| &armed.scope);
        let mut change = None;
        match stop {
            Stop::Signal(libc::SIGTRAP) => return self.trapped(thread),
            Stop::Call if process.stops_at_calls => {
                let name = match scope {
                    Some(Scope::RefusedMemory) => calls::refused_memory(thread),
                    _ => calls::name(thread),
                };
                if name.is_some_and(|name| self.holds(thread, name, None)) {
                    return;
                }
            }
            Stop::Call => change = process.observe(thread),
            Stop::Executed(_) if scope.is_some() => {
                process.watch(thread);
                change = Some(Change::Code);
            }
            Stop::Interrupted if process.on_trap == OnTrap::Unread && !leaves => {
                let _ = process.on_trap.read(thread, &process.memory);
            }
            _ => {}
        }

        match change {
            // A short program would be over before the next step.
            Some(Change::Code) => self.set_breakpoints(),
            Some(Change::Rights) => self.check_access(id),
            None => {}
        }
        self.resume(thread, stop);
    }

    fn trapped(&mut self, thread: Pid) {
        match self.step_back(thread) {
            None => return self.own_trap(thread),
            Some(Hit::Loader(loader)) => self.loaded(thread, loader),
            Some(Hit::Function(place)) => {
                self.remove_from_others(thread, place);

                let name = self.breakpoints.chosen_name(place).map(String::from);
                if name.is_some_and(|name| self.holds(thread, name, Some(place))) {
                    return;
                }
            }
        }

        // The program must not get the signal of a breakpoint.
        self.resume(thread, Stop::Call);
    }

    /// Spares other processes a breakpoint that a thread has hit.
    ///
    /// Each removal copies a page, and most processes never run that function. So the first hit spares only the parent, and
    /// with it all later workers.
    fn remove_from_others(&mut self, thread: Pid, place: Place) {
        let is_common =
            !self.reached.insert(place) || self.breakpoints.chosen_name(place).is_some();
        let parent = self.process(thread).and_then(|process| process.parent);
        let own = self.threads.get(&thread);

        for (id, other) in &self.processes {
            if (is_common || parent == Some(*id))
                && own != Some(id)
                && other.known_code().any(|code| code == place.0)
            {
                self.breakpoints.switch(&other.memory, place, false);
            }
        }
    }

    fn resume(&mut self, thread: Pid, stop: Stop) {
        let tree = self.process(thread).and_then(|process| process.tree);
        if tree.is_none_or(|tree| tree.role != Role::Guest) {
            self.host.crashes.observe(thread, stop);
        }

        let is_searching = self
            .armed
            .as_ref()
            .is_some_and(|armed| armed.held.is_none());
        let stops_at_calls = self.process(thread).is_some_and(|process| {
            process.stops_at_calls && is_searching || process.watches(thread)
        });
        let how = match stop {
            Stop::Signal(signal) if signals::is_crash_of_init(thread, signal) => {
                self.detached(thread);
                return signals::crash_again(thread, signal);
            }
            _ if self.leaves(thread) => return self.let_go(thread, stop),
            Stop::Paused => Resume::AfterPause,
            _ if stops_at_calls || self.loading.contains_key(&thread) => Resume::ToCall,
            _ => Resume::Freely,
        };
        let _ = trace::go_on(thread, stop, how);
    }

    /// Removes the breakpoint that a thread has hit, and puts the thread before it. `None` if the trap is the program's own.
    fn step_back(&mut self, thread: Pid) -> Option<Hit> {
        ptrace::getsiginfo(thread)
            .ok()
            .filter(|signal| signal.si_code == BREAKPOINT_CODE)?;
        let process = self.processes.get_mut(self.threads.get(&thread)?)?;
        let memory = &process.memory;

        let mut registers = Registers::of(thread).ok()?;
        let address = registers.counter() - PAST_BREAKPOINT;
        let hit = match self.loaders.get(&address) {
            Some(loader) if loader.switch(memory, false) => Hit::Loader(*loader),
            _ => {
                let place = self
                    .breakpoints
                    .find(memory, address, process.known_code())?;
                // Once the breakpoint is gone, another thread may run the function, and a kill may follow.
                self.breakpoints.add_hit(place);
                self.breakpoints.switch(memory, place, false);
                Hit::Function(place)
            }
        };
        registers.set_counter(address);
        registers.write().ok()?;

        // Ignoring the signal again would discard the pending breakpoints of other threads, so that waits for the end.
        let has_lost_handler = !process.on_trap.ignores() && process.on_trap.is_reset(thread);
        signals::block_trap_again(thread, has_lost_handler);
        if has_lost_handler {
            process.on_trap.restore(thread, memory);
        }

        // The handler of a crash resets the action itself, while its calls are watched.
        let is_known = matches!(process.on_trap, OnTrap::Own { .. })
            || process.has_got_trap && process.watches(thread);
        process.may_have_lost_action |= !is_known;
        Some(hit)
    }

    /// Reports a function to the failpoint if it is new. Returns true if its thread must wait.
    fn holds(&mut self, thread: Pid, name: String, place: Option<Place>) -> bool {
        let process = self
            .threads
            .get(&thread)
            .and_then(|id| self.processes.get(id));
        let Some((armed, process)) = self.armed.as_mut().zip(process) else {
            return false;
        };
        if !armed.follows(process)
            || matches!(&armed.scope, Scope::Named(matches) if !matches(&name))
        {
            return false;
        }

        let is_wanted = !armed.reported.contains_key(&name) && (armed.holds)(&name);
        armed.reported.entry(name).or_default().extend(place);
        is_wanted && *armed.held.get_or_insert(thread) == thread
    }

    /// Removes the breakpoints of a failpoint, and begins to let the threads go that coverage does not need.
    fn disarm(&mut self, mut armed: Armed) {
        // A breakpoint that this misses goes with its first hit.
        for process in self.processes.values_mut().filter(|process| process.stays) {
            for code in &process.code {
                self.breakpoints.remove_chosen(&process.memory, *code);
            }
            process.reset_failpoint();
        }
        self.breakpoints.clear_chosen();
        self.release();

        if let Some(held) = armed.held.take() {
            self.resume(held, Stop::Call);
        }
        self.ending = Some(armed);
    }

    /// Makes the threads stop that must be let go.
    fn release(&mut self) {
        for process in self
            .processes
            .values()
            .filter(|process| !self.needs(process))
        {
            self.clean(&process.memory);
        }
        for thread in self.threads.keys().filter(|thread| self.leaves(**thread)) {
            let _ = ptrace::interrupt(*thread);
        }
        self.last_stop = Instant::now();
    }

    /// Removes all breakpoints.
    fn clean(&self, memory: &Memory) {
        self.breakpoints.remove_all(memory);
        for loader in self.loaders.values() {
            loader.switch(memory, false);
        }
    }

    /// Forgets a thread that is no longer traced, and its process with the last one.
    fn detached(&mut self, thread: Pid) {
        if let Some(id) = self.threads.remove(&thread)
            && !self.threads.values().any(|of| *of == id)
        {
            self.forget(id);
        }
    }

    /// Lets a process ignore SIGTRAP as before, if this is its last traced thread.
    fn ignore_traps_again(&self, thread: Pid) {
        if let Some(id) = self.threads.get(&thread)
            && let Some(process) = self.processes.get(id)
            && process.on_trap.ignores()
            && self.threads.values().filter(|of| *of == id).count() == 1
        {
            process.on_trap.restore(thread, &process.memory);
        }
    }

    /// Detaches from a thread, or sends it to a stop at which that is safe.
    fn let_go(&mut self, thread: Pid, stop: Stop) {
        // An interrupt overtakes the signal of a breakpoint that the thread has just hit.
        let status = trace::proc_file(thread, "status");
        let has_trap = has_signal(&status, "SigPnd:", Signal::SIGTRAP)
            && !has_signal(&status, "SigBlk:", Signal::SIGTRAP);
        if !has_trap && !matches!(stop, Stop::Signal(_)) {
            self.ignore_traps_again(thread);
        }

        // The action can be set again only outside a system call.
        let is_in_call = || Registers::of(thread).is_ok_and(|call| call.is_unfinished());
        let is_too_early = self
            .process(thread)
            .is_some_and(|process| process.on_trap.ignores())
            && matches!(stop, Stop::Call | Stop::Cloned)
            && is_in_call()
            && ptrace::interrupt(thread).is_ok();

        let stays = has_trap || is_too_early;
        let how = if stays {
            Resume::Freely
        } else {
            Resume::Untraced
        };
        if trace::go_on(thread, stop, how).is_ok() && !stays {
            self.detached(thread);
        }
        self.last_stop = Instant::now();
    }
}

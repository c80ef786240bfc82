//! The thread that traces a host while a failpoint is armed.
//!
//! A breakpoint kills a thread that has no tracer. So the first one is set only when all threads are traced, and a
//! thread is let go only when its memory has none left and no trap is on its way.
//!
//! Errors of ptrace are ignored: they mean that the thread was killed, which its next stop reports.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{Receiver, TryRecvError};
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sys::ptrace;
use nix::sys::signal::Signal;
use nix::unistd::Pid;

use super::breakpoints::{Breakpoints, Place, Points};
use super::process::{FIRST_SEARCH, Process};
use super::signals::{self, OnTrap};
use super::{ByName, Failpoints, Order, Progress, REMEDY, Scope, calls};
use crate::process::descendants;
use crate::process::state::{has_signal, threads};
use crate::processor::Registers;
use crate::processor::code::{BREAKPOINT_CODE, PAST_BREAKPOINT};
use crate::trace::{self, Resume, Stop, Turn, has_ended};

/// Pause while there is no thread to wait for.
pub(super) const IDLE: Duration = Duration::from_millis(1);
/// Each page with a breakpoint is copied. So of the processes with the same title, such as a server's workers, only
/// [`ALIKE`] get more breakpoints than this.
const MANY: usize = 500;
const ALIKE: usize = 2;
/// Time without a stop after which a tracer leaves threads that have ended, but whose process lives on.
pub(super) const LAST_STOP: Duration = Duration::from_millis(500);
/// Time for which a program's own SIGTRAP waits, if the breakpoint of another thread has just reset its handler.
const RESTORED_WITHIN: Duration = Duration::from_millis(50);

struct Tracer<'a> {
    host: &'a Failpoints,
    breakpoints: Breakpoints,
    holds: ByName,
    progress: &'a Progress,
    /// Keepers, and whether all threads below them are traced.
    keepers: BTreeMap<u32, bool>,
    /// Threads that have not stopped since they were seized. They may be starting a thread that is not traced.
    seized: BTreeSet<Pid>,
    /// The other threads, with their processes.
    threads: BTreeMap<Pid, Pid>,
    processes: BTreeMap<Pid, Process>,
    /// Number of living processes with each title that have many breakpoints.
    titles: BTreeMap<String, usize>,
    /// Places of the functions that were reported. A system call has none.
    reported: BTreeMap<String, BTreeSet<Place>>,
    /// Places that wait for their second breakpoint.
    again: Vec<Place>,
    /// Threads that stand before their own SIGTRAP, and since when.
    postponed: BTreeMap<Pid, Instant>,
    held: Option<Pid>,
    is_over: bool,
}

/// Traces until the orders end.
pub(super) fn run(
    host: &Failpoints,
    scope: Scope,
    holds: ByName,
    orders: &Receiver<Order>,
    progress: &Progress,
) {
    let mut tracer = Tracer {
        host,
        breakpoints: Breakpoints::new(scope),
        holds,
        progress,
        keepers: BTreeMap::new(),
        seized: BTreeSet::new(),
        threads: BTreeMap::new(),
        processes: BTreeMap::new(),
        titles: BTreeMap::new(),
        reported: BTreeMap::new(),
        again: Vec::new(),
        postponed: BTreeMap::new(),
        held: None,
        is_over: false,
    };

    host.armed.fetch_add(1, Relaxed);
    host.turns.wake();

    let mut turn = None;
    while tracer.obeys(orders) && progress.error.get().is_none() {
        let worked = match &turn {
            Some(turn) => tracer.step(turn),
            None => {
                sleep(IDLE);
                host.turns
                    .try_take(trace::TICK)
                    .map(|taken| turn = taken)
                    .map_err(|error| format!("cannot start a tracer: {error}"))
            }
        };
        if let Err(error) = worked {
            progress.error.get_or_init(|| error);
        }
    }
    if let Some(turn) = turn {
        tracer.let_all_go(&turn);
    }
    host.armed.fetch_sub(1, Relaxed);
}

pub(super) fn processes_below(keeper: u32) -> impl Iterator<Item = Pid> {
    descendants::of(keeper)
        .into_iter()
        .map(|one| Pid::from_raw(one.pid as i32))
}

fn interrupt_all(threads: &BTreeMap<Pid, Pid>, process: Pid) {
    for (thread, _) in threads.iter().filter(|(_, of)| **of == process) {
        let _ = ptrace::interrupt(*thread);
    }
}

impl Tracer<'_> {
    /// Takes all new orders. Returns false after the last one.
    fn obeys(&mut self, orders: &Receiver<Order>) -> bool {
        loop {
            match orders.try_recv() {
                Ok(Order::Follow(keeper)) if self.keepers.contains_key(&keeper) => {}
                Ok(Order::Follow(keeper)) => {
                    self.keepers.insert(keeper, false);
                    // A large program takes long to read, and traced threads would wait for that.
                    processes_below(keeper)
                        .for_each(|process| drop(self.breakpoints.survey(process)));
                }
                Ok(Order::Again(name)) => self
                    .again
                    .extend(self.reported.remove(&name).into_iter().flatten()),
                Ok(Order::End) | Err(TryRecvError::Disconnected) => return false,
                Err(TryRecvError::Empty) => return true,
            }
        }
    }

    fn step(&mut self, turn: &Turn<'_>) -> Result<(), String> {
        if self.seize()? {
            self.set_breakpoints();
        }
        self.deliver_postponed();
        match turn.next() {
            Ok((thread, stop)) => self.stopped(thread, stop),
            Err(Errno::EINTR) => self.seized.retain(|thread| !has_ended(*thread)),
            Err(_) => sleep(IDLE),
        }
        Ok(())
    }

    /// Seizes the threads that are not traced yet. Returns true if there are none. The kernel then adds each new one.
    fn seize(&mut self) -> Result<bool, String> {
        if !self.seized.is_empty() {
            return Ok(false);
        }
        for (keeper, is_whole) in self.keepers.iter_mut().filter(|(_, is_whole)| !**is_whole) {
            *is_whole = true;
            let all = processes_below(*keeper).flat_map(|process| threads(process.as_raw() as u32));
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
                        return Err(format!(
                            "cannot trace {} ({}): it must have no debugger, {REMEDY}",
                            trace::name_of(thread),
                            error.desc()
                        ));
                    }
                }
            }
        }
        Ok(!self.processes.is_empty() && self.keepers.values().all(|is_whole| *is_whole))
    }

    fn set_breakpoints(&mut self) {
        let now = Instant::now();
        for (id, process) in self
            .processes
            .iter_mut()
            .filter(|(_, one)| one.next_search <= now)
        {
            process.next_search = now + FIRST_SEARCH.max(process.began.elapsed());
            let code = match self.breakpoints.survey(*id) {
                Points::Functions(code) => code,
                Points::SystemCalls if process.stops_at_calls => continue,
                Points::SystemCalls => {
                    process.stops_at_calls = true;
                    process.watched = None;
                    self.progress.has_functions.store(true, Relaxed);
                    interrupt_all(&self.threads, *id);
                    continue;
                }
            };
            if code.is_empty() {
                process.watched = None;
                continue;
            }
            let count = self.breakpoints.count(&code);
            self.progress.has_functions.fetch_or(count > 0, Relaxed);

            process.on_trap.refresh(*id);
            if process.on_trap == OnTrap::Unread {
                process.next_search = now + FIRST_SEARCH;
                interrupt_all(&self.threads, *id);
                continue;
            }

            let is_among_first = || {
                let line = trace::proc_file(*id, "cmdline");
                let title: String = line.split([' ', '\0']).take(2).collect();
                let alike = self.titles.entry(title.clone()).or_default();
                if *alike < ALIKE {
                    *alike += 1;
                    process.title = Some(title);
                }
                process.title.is_some()
            };
            if count <= MANY || *process.gets_many.get_or_insert_with(is_among_first) {
                for code in code.into_iter().filter(|code| process.code.insert(*code)) {
                    self.breakpoints.set_all(&process.memory, code);
                }
            }
        }
        for place in self.again.drain(..) {
            self.processes
                .values()
                .filter(|process| process.on_trap != OnTrap::Unread)
                .for_each(|process| self.breakpoints.switch(&process.memory, place, true));
        }
        self.progress.is_set.store(true, Relaxed);
    }

    /// Returns the process of a stopped thread, and registers both if they are new.
    fn process_of(&mut self, thread: Pid, is_forked: bool) -> Option<Pid> {
        if let Some(known) = self.threads.get(&thread) {
            return Some(*known);
        }
        let id = trace::relative(thread, "Tgid:").unwrap_or(thread);
        self.threads.insert(thread, id);
        if !self.processes.contains_key(&id) {
            let parent = trace::relative(thread, "PPid:")
                .filter(|_| is_forked)
                .and_then(|parent| self.processes.get(&parent));
            let process = Process::new(thread, id, parent).ok()?;
            if self.is_over {
                self.breakpoints.remove_all(&process.memory);
            }
            self.processes.insert(id, process);
        }
        Some(id)
    }

    /// Returns the process of a registered thread.
    fn process(&mut self, thread: Pid) -> Option<&mut Process> {
        self.processes.get_mut(self.threads.get(&thread)?)
    }

    fn forget(&mut self, thread: Pid) {
        self.threads.remove(&thread);
        self.postponed.remove(&thread);
        self.held.take_if(|held| *held == thread);
        if let Some(title) = self
            .processes
            .remove(&thread)
            .and_then(|process| process.title)
        {
            self.titles.entry(title).and_modify(|alike| *alike -= 1);
        }
    }

    fn stopped(&mut self, thread: Pid, stop: Stop) {
        let mut is_forked = !self.seized.remove(&thread);
        match stop {
            Stop::Ended => return self.forget(thread),
            Stop::Executed(former) => {
                self.threads.remove(&former);
                self.forget(thread);
                is_forked = false;
            }
            _ => {}
        }

        let is_over = self.is_over;
        let Some(process) = self
            .process_of(thread, is_forked)
            .and_then(|id| self.processes.get_mut(&id))
        else {
            return self.resume(thread, stop);
        };
        let mut has_new_code = false;
        match stop {
            Stop::Signal(libc::SIGTRAP) => {
                return match self.step_back(thread) {
                    Some((place, name)) => self.hold_or_resume(thread, name, Some(place)),
                    None => self.own_trap(thread),
                };
            }
            Stop::Call if process.stops_at_calls => {
                let name = match self.breakpoints.scope {
                    Scope::RefusedMemory => calls::refused_memory(thread),
                    _ => calls::name(thread),
                };
                if let Some(name) = name {
                    return self.hold_or_resume(thread, name, None);
                }
            }
            Stop::Call => has_new_code = process.observe(thread),
            Stop::Executed(_) => {
                process.watch(thread);
                has_new_code = true;
            }
            Stop::Interrupted if process.on_trap == OnTrap::Unread && !is_over => {
                let _ = process.on_trap.read(thread, &process.memory);
            }
            _ => {}
        }

        // A short program would be over before the next step.
        if has_new_code && !is_over && self.keepers.values().all(|is_whole| *is_whole) {
            self.set_breakpoints();
        }
        self.resume(thread, stop);
    }

    fn hold_or_resume(&mut self, thread: Pid, name: String, place: Option<Place>) {
        if self.reached(name, place) {
            self.held = Some(thread);
        } else {
            // The program must not get the signal of a breakpoint.
            self.resume(thread, Stop::Call);
        }
    }

    fn resume(&mut self, thread: Pid, stop: Stop) {
        self.host.crashes.observe(thread, stop);

        let is_searching = self.held.is_none();
        let stops_at_calls = self.process(thread).is_some_and(|process| {
            process.stops_at_calls && is_searching || process.watches(thread)
        });
        let how = match stop {
            Stop::Signal(signal) if signals::is_crash_of_init(thread, signal) => {
                self.threads.remove(&thread);
                return signals::crash_again(thread, signal);
            }
            _ if self.is_over => return self.let_go(thread, stop),
            Stop::Paused => Resume::AfterPause,
            _ if stops_at_calls => Resume::ToCall,
            _ => Resume::Freely,
        };
        let _ = trace::resume(thread, stop, how);
    }

    /// Treats a SIGTRAP that is no breakpoint as the program has asked.
    fn own_trap(&mut self, thread: Pid) {
        let on_trap = self
            .process(thread)
            .map_or(OnTrap::Default, |process| process.on_trap);
        if on_trap.ignores() && !signals::is_from_instruction(thread) {
            return self.resume(thread, Stop::Call);
        }
        if on_trap.is_reset(thread)
            && self
                .postponed
                .entry(thread)
                .or_insert_with(Instant::now)
                .elapsed()
                < RESTORED_WITHIN
        {
            return;
        }

        self.postponed.remove(&thread);
        if let Some(process) = self
            .process(thread)
            .filter(|process| !process.stops_at_calls)
        {
            process.on_trap.deliver();
            // The handler of a crash resets the action itself, and that must last.
            process.watch(thread);
        }
        self.resume(thread, Stop::Signal(libc::SIGTRAP));
    }

    fn deliver_postponed(&mut self) {
        for thread in self.postponed.clone().into_keys() {
            self.own_trap(thread);
        }
    }

    /// Removes the breakpoint that a thread has hit, and puts the thread before it. `None` if the trap is the program's own.
    fn step_back(&self, thread: Pid) -> Option<(Place, String)> {
        ptrace::getsiginfo(thread)
            .ok()
            .filter(|signal| signal.si_code == BREAKPOINT_CODE)?;
        let Process {
            memory, on_trap, ..
        } = self.processes.get(self.threads.get(&thread)?)?;

        let mut registers = Registers::of(thread).ok()?;
        registers.set_counter(registers.counter() - PAST_BREAKPOINT);
        let (place, name) = self.breakpoints.find(memory, registers.counter())?;
        self.breakpoints.switch(memory, place, false);
        registers.write().ok()?;

        signals::block_trap_again(thread);
        // Ignoring the signal again would discard the pending breakpoints of other threads, so that waits for the end.
        if !on_trap.ignores() {
            on_trap.restore(thread, memory);
        }
        Some((place, name.into()))
    }

    /// Reports a function if it is new. Returns true if its thread must wait.
    fn reached(&mut self, name: String, place: Option<Place>) -> bool {
        if self.is_over
            || matches!(&self.breakpoints.scope, Scope::Named(matches) if !matches(&name))
        {
            return false;
        }
        let is_wanted = !self.reported.contains_key(&name) && (self.holds)(&name);
        let places = self.reported.entry(name).or_default();
        // Otherwise each worker that a server forks would hit all breakpoints again.
        if let Some(place) = place.filter(|place| places.insert(*place) && self.processes.len() > 1)
        {
            let set = self.processes.values().filter(|one| !one.code.is_empty());
            set.for_each(|one| self.breakpoints.switch(&one.memory, place, false));
        }
        is_wanted && self.held.is_none()
    }

    fn let_all_go(&mut self, turn: &Turn<'_>) {
        self.is_over = true;
        self.processes
            .values()
            .for_each(|one| self.breakpoints.remove_all(&one.memory));
        for thread in self.threads.keys() {
            let _ = ptrace::interrupt(*thread);
        }
        if let Some(held) = self.held.take() {
            self.let_go(held, Stop::Call);
        }
        let mut last_stop = Instant::now();
        loop {
            self.deliver_postponed();
            match turn.next() {
                Ok((thread, stop)) => {
                    self.stopped(thread, stop);
                    last_stop = Instant::now();
                }
                Err(Errno::EINTR) if last_stop.elapsed() < LAST_STOP => {}
                Err(Errno::EINTR)
                    if !self
                        .threads
                        .keys()
                        .chain(&self.seized)
                        .all(|one| has_ended(*one)) => {}
                Err(_) => return,
            }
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
        if trace::resume(thread, stop, how).is_ok() && !stays {
            self.threads.remove(&thread);
        }
    }
}

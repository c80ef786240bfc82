//! Converts the deadlines of waits from a node's clock to the true one.
//!
//! The deadline lies in the program's memory, and the program may read it again. So the harness leaves it alone. It
//! puts a true deadline on the thread's stack, and sends the thread to the stub, which waits with that one.

use std::io;

use super::Clock;
use super::page::{self, Kind};
use crate::processor::code::LARGEST_PAGE;
use crate::processor::layout::{self, Frame, RED_ZONE};
use crate::processor::{CallSite, stub};
use crate::seccomp::{Call, Condition, MARK, Pattern};
use crate::trace::Memory;
use crate::trace::tracee::Tracee;
use crate::util::sync::lock;

const SECOND: i64 = 1_000_000_000;
/// Number of addresses of the stub that a clock remembers.
const REMEMBERED: usize = 8;

/// Returns all calls that take an absolute time. The second argument of each is an `int`, which has room for the
/// mark.
pub(super) fn patterns() -> Vec<Pattern> {
    let pattern = |number, mask: i32, value: i32, pointer| {
        let (argument, mask, value) = (1, mask as u32, value as u32);
        let bits = Condition::Bits {
            argument,
            mask,
            value,
        };
        let conditions = vec![bits, Condition::NotNull(pointer), Condition::Unmarked(1)];
        Pattern { number, conditions }
    };
    let futexes = [
        libc::FUTEX_WAIT_BITSET,
        libc::FUTEX_WAIT_REQUEUE_PI,
        libc::FUTEX_LOCK_PI,
        libc::FUTEX_LOCK_PI2,
    ];
    let others = [
        libc::SYS_clock_nanosleep,
        libc::SYS_timerfd_settime,
        libc::SYS_timer_settime,
    ];
    let futexes = futexes.map(|op| pattern(libc::SYS_futex, libc::FUTEX_CMD_MASK, op, 3));
    let others = others.map(|number| pattern(number, libc::TIMER_ABSTIME, libc::TIMER_ABSTIME, 2));
    futexes.into_iter().chain(others).collect()
}

/// Returns the clock of a wait, if its arguments name one.
fn named_clock(call: &Call) -> Option<libc::clockid_t> {
    let (first, second) = (call.arguments[0] as i32, call.arguments[1] as i32);
    match call.number {
        libc::SYS_clock_nanosleep => Some(first),
        libc::SYS_futex => {
            let is_wall = second & libc::FUTEX_CLOCK_REALTIME != 0
                || second & libc::FUTEX_CMD_MASK == libc::FUTEX_LOCK_PI;
            Some([libc::CLOCK_MONOTONIC, libc::CLOCK_REALTIME][usize::from(is_wall)])
        }
        _ => None,
    }
}

/// Returns the clock with which a timer was created; see proc(5).
fn clock_of_timer(call: &Call) -> Option<libc::clockid_t> {
    let (thread, timer) = (call.thread, call.arguments[0] as i32);
    let (file, heading, label) = match call.number {
        libc::SYS_timerfd_settime => (format!("fdinfo/{timer}"), None, "clockid:"),
        _ => ("timers".into(), Some(format!("ID: {timer}")), "ClockID:"),
    };
    let text = std::fs::read_to_string(format!("/proc/{thread}/{file}")).ok()?;
    let is_before = |line: &&str| heading.as_ref().is_some_and(|heading| heading != line);
    let mut lines = text.lines().skip_while(is_before);
    let id = lines.find_map(|line| line.strip_prefix(label))?;
    id.trim().parse().ok()
}

/// Returns whether the kernel may misread the call's deadline.
pub(super) fn may_be_wrong(clock: &Clock, call: &Call) -> bool {
    let clocks = *lock(&clock.clocks);
    let is_wrong = |kind: Kind| !clocks.agree(kind, kind.now_ns());
    match named_clock(call) {
        Some(id) => Kind::of(id).is_some_and(is_wrong),
        None => is_wrong(Kind::Wall) || is_wrong(Kind::Monotonic),
    }
}

/// Makes the call wait until the node's clock reaches its deadline.
pub(super) fn convert(clock: &Clock, call: Call) -> io::Result<()> {
    let id = named_clock(&call).or_else(|| clock_of_timer(&call));
    let kind = id.and_then(Kind::of).ok_or(io::ErrorKind::InvalidInput)?;
    let memory = match Memory::of(call.thread) {
        Err(_) if !call.still_waits() => return Ok(()),
        memory => memory?,
    };
    let stub_at = find_stub(clock, &memory)?;
    let [origin_ns] = memory.words(stub_at + (layout::ORIGINS + 8 * kind as usize) as u64)?;
    let number = call.number;
    // A timer's interval comes before its deadline. Only a call that waits has a result for a timeout.
    let (mut time, at, timeout) = match number {
        libc::SYS_futex => {
            let [seconds, nanos] = memory.words(call.arguments[3])?;
            ([seconds, nanos, 0, 0], 0, Some(libc::ETIMEDOUT))
        }
        libc::SYS_clock_nanosleep => {
            let [seconds, nanos] = memory.words(call.arguments[2])?;
            ([seconds, nanos, 0, 0], 0, Some(0))
        }
        _ => (memory.words(call.arguments[2])?, 2, None),
    };
    let deadline_ns = nanos(time[at], time[at + 1]).ok_or(io::ErrorKind::InvalidInput)?;
    let deadline_ns = deadline_ns.saturating_sub(origin_ns as i64);
    let wait = lock(&clock.clocks).wait(kind, deadline_ns, kind.now_ns());
    let until_ns = wait.until_ns.saturating_add(origin_ns as i64).max(1);
    (time[at], time[at + 1]) = ((until_ns / SECOND) as u64, (until_ns % SECOND) as u64);

    let frame = Frame {
        arguments: std::array::from_fn(|index| call.arguments[index]),
        repeats_after: timeout.filter(|_| !wait.is_final),
        number,
        returns_to: call.returns_to,
        time,
    };
    send_to_stub(call, &memory, stub_at, &frame)
}

/// Cancels a call, and makes its thread wait in the stub instead.
fn send_to_stub(call: Call, memory: &Memory, stub_at: u64, frame: &Frame) -> io::Result<()> {
    let Some((mut tracee, mut registers)) = Tracee::catch(call)? else {
        return Ok(());
    };
    let second = frame.arguments[1];
    let marked = second & u64::from(u32::MAX) | MARK;

    let frame_at = registers
        .stack_pointer()
        .wrapping_sub(RED_ZONE + Frame::SIZE);
    if memory.write_words(frame_at, &frame.words()).is_err() {
        // The stack is full. The call must still pass, or the thread would repeat it for ever.
        let Some(mut after) = tracee.repeat(1, marked)? else {
            return Ok(());
        };
        after.set_argument(1, second);
        return after.write();
    }

    let deadline = if frame.number == libc::SYS_futex {
        3
    } else {
        2
    };
    registers.set_argument(1, marked);
    registers.set_argument(deadline, frame_at + Frame::TIME);
    registers.set_stack_pointer(frame_at);
    registers.go_to(CallSite {
        number: frame.number,
        instruction: stub_at + stub::entries().wait as u64,
    });
    registers.write()
}

/// Returns true if the stub has waited, and cannot return to the program by itself.
pub(super) fn ends_frame(call: &Call) -> bool {
    call.number == libc::SYS_timerfd_settime && call.arguments[0] as i64 == layout::END_FRAME
}

/// Sends a thread from the stub back to its program, with the registers that the stub has left in the frame.
pub(super) fn end_frame(call: Call) -> io::Result<()> {
    let frame_at = call.arguments[2];
    let memory = Memory::of(call.thread)?;
    let Some((_tracee, mut registers)) = Tracee::catch(call)? else {
        return Ok(());
    };

    // Until it was caught, a signal could take the thread to a later wait with a frame at the same address.
    let [arguments @ .., _, number, instruction] = memory.words::<7>(frame_at)?;
    for (index, value) in arguments.into_iter().enumerate() {
        registers.set_argument(index, value);
    }
    registers.set_stack_pointer(frame_at + Frame::SIZE + RED_ZONE);
    registers.go_to(CallSite {
        number: number as libc::c_long,
        instruction,
    });
    registers.write()
}

/// Returns a time in nanoseconds. `None` if it is invalid, means "never", or is 0, which disarms a timer.
fn nanos(seconds: u64, nanos: u64) -> Option<i64> {
    let nanos = i64::try_from(nanos).ok().filter(|nanos| *nanos < SECOND)?;
    let whole = i64::try_from(seconds).ok()?.checked_mul(SECOND)?;
    whole.checked_add(nanos).filter(|time| *time > 0)
}

/// Returns the address of the stub. Fails for a program that has none, and so reads the true time.
fn find_stub(clock: &Clock, memory: &Memory) -> io::Result<u64> {
    // Reading all mappings of a large program takes milliseconds.
    let code = stub::code();
    let is_there = |at: &u64| memory.read(*at, code.len()).is_ok_and(|it| it == code);
    let known = lock(&clock.addresses).clone();
    let at = match known.into_iter().find(is_there) {
        Some(at) => at,
        None => {
            let page = memory.mapping(&format!("/memfd:{}", page::NAME))?;
            let at = Some(page.start - LARGEST_PAGE as u64).filter(is_there);
            at.ok_or(io::ErrorKind::NotFound)?
        }
    };
    let mut addresses = lock(&clock.addresses);
    addresses.retain(|other| *other != at);
    addresses.insert(0, at);
    addresses.truncate(REMEMBERED);
    Ok(at)
}

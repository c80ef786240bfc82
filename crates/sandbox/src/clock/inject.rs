//! Gives each program that a node executes a copy of the vDSO.
//!
//! The harness traces the thread through its `exec`. Before the program's first instruction it lets the thread map
//! the copy, the stub and the clock's page, in this order. Then it changes the address of the vDSO that the kernel
//! has put on the stack.

use std::io;

use super::Clock;
use super::calls::name;
use super::page::{self, Kind};
use super::vdso::Vdso;
use crate::processor::code::{ALIGNMENT, LARGEST_PAGE, SYSTEM_CALL};
use crate::processor::layout::{self, Jump};
use crate::processor::{CallSite, Registers, stub};
use crate::seccomp::{Call, Condition, MARK, Pattern};
use crate::trace::Memory;
use crate::trace::tracee::Tracee;

const EXECS: [libc::c_long; 2] = [libc::SYS_execve, libc::SYS_execveat];
/// Neither kind of `exec` has a sixth argument. With this one the call asks the harness for the clock's page, which
/// a process of another user could not open.
const OPEN_PAGE: u64 = u64::from_le_bytes(*b"getclock");

pub(super) fn patterns() -> Vec<Pattern> {
    let pattern = |number| Pattern {
        number,
        conditions: vec![Condition::Unmarked(5)],
    };
    EXECS.map(pattern).into()
}

pub(super) fn is_exec(call: &Call) -> bool {
    EXECS.contains(&call.number)
}

pub(super) fn opens_page(call: &Call) -> bool {
    call.arguments[5] == OPEN_PAGE
}

/// Carries an `exec` out, and gives the new program the clock. If that fails, the program runs with the true time,
/// and the clock remembers why.
pub(super) fn follow(clock: &Clock, call: Call) {
    let miss = |program: &str, error: io::Error| {
        // A program that was killed has missed nothing.
        if error.raw_os_error() != Some(libc::ESRCH) {
            let _ = (clock.missed).set(format!("{program} kept the true time: {error}"));
        }
    };
    let (number, caller) = (call.number, name(call.thread));
    match execute(call) {
        Ok(None) => {}
        Ok(Some((mut tracee, registers))) => {
            let installed = install(&mut tracee, &registers, number);
            if let Err(error) = registers.write().and(installed) {
                miss(&name(tracee.id()), error);
            }
        }
        Err(error) if error.raw_os_error() == Some(libc::ESRCH) => {}
        Err(error) => miss(
            &format!("a program that {caller} started"),
            io::Error::other(format!("ptrace was refused ({error})")),
        ),
    }
}

/// Returns the thread, stopped before the new program's first instruction. `None` if the `exec` failed or must be
/// repeated.
fn execute(call: Call) -> io::Result<Option<(Tracee, Registers)>> {
    let Some((mut tracee, before)) = Tracee::catch(call)? else {
        return Ok(None);
    };
    let Some(mut after) = tracee.repeat(5, MARK)? else {
        return Ok(None);
    };
    if after.result() == Some(0) {
        return Ok(Some((tracee, after)));
    }

    after.set_argument(5, before.argument(5));
    after.write().map(|()| None)
}

fn install(tracee: &mut Tracee, registers: &Registers, exec: libc::c_long) -> io::Result<()> {
    if !registers.is_64_bit() {
        return Err(io::Error::other("it is a 32-bit program"));
    }
    let memory = Memory::of(tracee.id())?;
    let on_stack = address_on_stack(&memory, registers.stack_pointer())?;
    let original = memory.mapping(" [vdso]")?;
    let image = memory.read(original.start, (original.end - original.start) as usize)?;
    let code = copy(&image, original.start, origins(tracee.id()))?;

    let mut positions = (0..image.len()).step_by(ALIGNMENT);
    let position = positions.find(|at| image[*at..].starts_with(SYSTEM_CALL));
    let position = position.ok_or_else(|| io::Error::other("the vDSO makes no call"))?;
    let instruction = original.start + position as u64;
    let mut call = |number, arguments| {
        tracee.call(
            CallSite {
                number,
                instruction,
            },
            arguments,
        )
    };

    // The vDSO fills whole pages, so the clock's page begins at a page of any size.
    let length = (image.len() + LARGEST_PAGE) as u64;
    let size = page::SIZE as u64;
    let writable = (libc::PROT_READ | libc::PROT_WRITE) as u64;
    let executable = (libc::PROT_READ | libc::PROT_EXEC) as u64;
    let private = (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS) as u64;
    let shared = (libc::MAP_SHARED | libc::MAP_FIXED) as u64;

    let all = [0, length + size, writable, private, u64::MAX, 0];
    let base = call(libc::SYS_mmap, all)?;
    memory.write(base, &code)?;
    call(libc::SYS_mprotect, [base, length, executable, 0, 0, 0])?;

    let file = call(exec, [0, 0, 0, 0, 0, OPEN_PAGE])?;
    let page = [base + length, size, writable, shared, file, 0];
    let mapped = call(libc::SYS_mmap, page);
    call(libc::SYS_close, [file, 0, 0, 0, 0, 0])?;
    mapped?;
    memory.write_words(on_stack, &[base])
}

/// Finds the place on the new stack that holds the address of the vDSO. Below it are the number of arguments, the
/// arguments, a zero, the environment and another zero.
fn address_on_stack(memory: &Memory, stack: u64) -> io::Result<u64> {
    let [arguments] = memory.words(stack)?;
    let mut at = stack + 8 * (arguments + 2);
    while memory.words(at)? != [0] {
        at += 8;
    }
    at += 8;
    loop {
        match memory.words(at)? {
            [0] => return Err(io::Error::other("the kernel gives it no vDSO")),
            [libc::AT_SYSINFO_EHDR] => return Ok(at + 8),
            _ => at += 16,
        }
    }
}

/// Returns by how much each true clock of a process is ahead of the harness's; see time_namespaces(7).
fn origins(process: i32) -> [i64; Kind::COUNT] {
    let offsets = |process: &str| {
        let text = std::fs::read_to_string(format!("/proc/{process}/timens_offsets"));
        let text = text.unwrap_or_default();
        let mut lines = text.lines().map(|line| {
            let mut numbers = line.split_whitespace().skip(1).map(str::parse::<i64>);
            Some(numbers.next()?.ok()? * 1_000_000_000 + numbers.next()?.ok()?)
        });
        let [monotonic, boot] = [(); 2].map(|()| lines.next().flatten().unwrap_or(0));
        [0, monotonic, monotonic, boot]
    };
    let (its, own) = (offsets(&process.to_string()), offsets("self"));
    std::array::from_fn(|kind| its[kind] - own[kind])
}

/// Returns the word at [`layout::SLOT_NUMBERS`].
fn slot_numbers() -> u64 {
    let slot = |id| Kind::of(id).map_or(layout::NO_SLOT, |kind| kind as u64);
    (0..16).map(|id| slot(id) << (4 * id)).sum()
}

/// Returns the position of the function of the stub that replaces one of the vDSO. `None` if that one stays as it is.
fn replacement(name: &str) -> Option<usize> {
    match name {
        "clock_gettime" => Some(stub::entries().clock_gettime),
        "gettimeofday" => Some(stub::entries().gettimeofday),
        "time" => stub::entries().time,
        _ => None,
    }
}

/// Returns the vDSO with the stub behind it. Its functions jump to the stub or, through the stub's table, to the
/// kernel's own ones.
fn copy(image: &[u8], original: u64, origins: [i64; Kind::COUNT]) -> io::Result<Vec<u8>> {
    let stub_at = image.len();
    let mut copy = [image, stub::code()].concat();
    copy.resize(stub_at + layout::STUB_SIZE, 0);
    let mut put = |at: usize, bytes: &[u8]| copy[at..at + bytes.len()].copy_from_slice(bytes);

    let origins = origins.map(i64::to_le_bytes);
    put(stub_at + layout::ORIGINS, origins.as_flattened());
    put(
        stub_at + layout::SLOT_NUMBERS,
        &slot_numbers().to_le_bytes(),
    );

    let vdso = Vdso::of(image)?;
    for (at, bytes) in vdso.one_bucket()? {
        put(at, &bytes);
    }

    let functions = vdso.functions()?;
    let ends = functions.keys().skip(1).chain([&stub_at]);
    for (index, ((&at, names), &end)) in functions.iter().zip(ends).enumerate() {
        let address = (original + at as u64).to_le_bytes();
        if names.iter().any(|name| name == "clock_gettime") {
            put(stub_at + layout::TRUE_CLOCK, &address);
        }

        let entry = stub_at + layout::TABLE + 8 * index;
        let jump = match names.iter().find_map(|name| replacement(name)) {
            Some(function) => Jump::To(stub_at + function),
            None => Jump::Through(entry),
        };
        let jump = stub::jump(at, jump);
        if at + jump.len() > end.min(stub_at) || entry >= stub_at + layout::STUB_SIZE {
            return Err(io::Error::other("the vDSO has no room for a jump"));
        }

        put(entry, &address);
        put(at, &jump);
    }
    Ok(copy)
}

//! The address space of a process, and the walk from frame to frame in it.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::sync::{Arc, Mutex, OnceLock};

use nix::unistd::Pid;
use object::ReadCache;

use super::binary::Binary;
use super::cfi::Caller;
use super::registers::Registers;
use super::{MOST_FRAMES, Missing, Stack};
use crate::processor::code::{LONGEST_CALL, ends_with_call};
use crate::processor::frames::{self, PROGRAM_COUNTER, STACK_POINTER};
use crate::symbols::{Mapping, file_name};
use crate::trace::{self, Memory};
use crate::util::sync::lock;

/// Number of bytes by which a file is recognised. They hold its headers and its build ID.
const HEAD: usize = 1024;

pub(super) struct Space {
    thread: Pid,
    memory: Memory,
    maps: String,
    /// Bits of a return address that are no part of the address.
    signature_bits: u64,
    /// Files that frames were in, by the address of their code.
    binaries: BTreeMap<u64, Option<Arc<Binary>>>,
}

impl Space {
    pub(super) fn of(thread: Pid) -> Result<Space, Missing> {
        Ok(Space {
            thread,
            memory: Memory::of(thread.as_raw()).map_err(|_| Missing::Refused)?,
            maps: trace::proc_file(thread, "maps"),
            signature_bits: frames::signature_bits(thread),
            binaries: BTreeMap::new(),
        })
    }

    /// Returns the stack of a stopped thread with these registers.
    pub(super) fn unwind(&mut self, registers: Registers) -> Result<Stack, Missing> {
        self.unwind_handlers(registers).map(|(stack, _)| stack)
    }

    /// Also returns how many of its first frames belong to handlers of signals.
    pub(super) fn unwind_handlers(
        &mut self,
        mut registers: Registers,
    ) -> Result<(Stack, usize), Missing> {
        let mut of_handlers = 0;
        let mut stack = Stack {
            frames: Vec::new(),
            is_complete: false,
        };

        // A call can be the last instruction of its function, so a caller is looked up before its return address.
        let mut has_called = false;
        while stack.frames.len() < MOST_FRAMES
            && let Some(counter) = registers.get(PROGRAM_COUNTER)
            && let counter = counter & !self.signature_bits
            && let Some((binary, address)) = self.find(counter.wrapping_sub(has_called.into()))
        {
            let caller = (self
                .saved_by_signal(counter, &registers)
                .map(Caller::Signal))
            .or_else(|| binary.caller(address, &registers, &self.memory));

            // Assembly code can have wrong tables. Only a thread's start and a signal return without a call.
            let needs_call = has_called && matches!(caller, Some(Caller::Function(_)) | None);
            if needs_call && !self.follows_call(counter) {
                break;
            }

            stack.frames.push(binary.frame(address));
            stack.is_complete = matches!(caller, Some(Caller::Nothing));
            if matches!(caller, Some(Caller::Signal(_))) {
                of_handlers = stack.frames.len();
            }
            (registers, has_called) = match caller {
                Some(Caller::Function(registers)) => (registers, true),
                Some(Caller::Signal(registers)) => (registers, false),
                Some(Caller::Nothing) | None => break,
            };
        }

        if stack.frames.is_empty() {
            return Err(Missing::UnknownCode);
        }
        Ok((stack, of_handlers))
    }

    /// Returns the registers of the code that a signal has interrupted, if its handler returns to this address.
    fn saved_by_signal(&self, address: u64, registers: &Registers) -> Option<Registers> {
        let [code] = self.memory.words(address).ok()?;
        let distance = frames::saved_by_signal(code)?;
        let at = registers.get(STACK_POINTER)?.checked_add(distance)?;
        self.memory.words(at).ok().map(Registers::new)
    }

    fn follows_call(&self, address: u64) -> bool {
        let before = address.wrapping_sub(LONGEST_CALL as u64);
        (self.memory.read(before, LONGEST_CALL)).is_ok_and(|code| ends_with_call(&code))
    }

    /// Returns the file that has the code at an address, and the address in that file's tables.
    fn find(&mut self, address: u64) -> Option<(Arc<Binary>, u64)> {
        // Stacks and heaps can have thousands of lines.
        let code = (self.maps.lines())
            .filter(|line| line.contains(" r-xp "))
            .filter_map(Mapping::parse)
            .find(|mapping| mapping.addresses.contains(&address))?;

        let binary = match self.binaries.get(&code.addresses.start) {
            Some(known) => known.clone(),
            None => self.load(&code),
        };
        self.binaries.insert(code.addresses.start, binary.clone());

        let binary = binary?;
        let address = binary.address_of(address - code.addresses.start + code.offset)?;
        Some((binary, address))
    }

    fn load(&self, code: &Mapping<'_>) -> Option<Arc<Binary>> {
        let (start, end) = (code.addresses.start, code.addresses.end);
        if code.path == "[vdso]" {
            let image = self.memory.read(start, (end - start) as usize).ok()?;
            return Binary::read(&*image, code.path).map(Arc::new);
        }

        let first = (self.maps.lines().filter_map(Mapping::parse))
            .take_while(|mapping| mapping.addresses.start <= start)
            .filter(|mapping| mapping.path == code.path && mapping.offset == 0)
            .last()
            .filter(|_| code.path.starts_with('/'))?;
        let head = self.memory.read(first.addresses.start, HEAD).ok()?;

        // A path can lead to another file: in an image, after `chroot`, or after an upgrade.
        let thread = self.thread;
        let paths = [
            format!("/proc/{thread}/map_files/{start:x}-{end:x}"),
            format!("/proc/{thread}/exe"),
            format!("/proc/{thread}/root{}", code.path),
            code.path.into(),
        ];
        let file = paths
            .iter()
            .find_map(|path| open_if_begins_with(path, &head))?;
        read_once(file, file_name(code.path), head)
    }
}

fn open_if_begins_with(path: &str, head: &[u8]) -> Option<File> {
    // Opening a pipe would block.
    let file = (File::options()
        .read(true)
        .custom_flags(libc::O_NONBLOCK)
        .open(path))
    .ok()?;

    let mut bytes = [0; HEAD];
    file.read_exact_at(&mut bytes, 0).ok()?;
    (bytes == head).then_some(file)
}

/// Reads the tables of a file, unless an earlier stack has needed them.
fn read_once(file: File, name: &str, head: Vec<u8>) -> Option<Arc<Binary>> {
    type Identity = (String, Vec<u8>, u64, i64, i64);
    type Slot = Arc<OnceLock<Option<Arc<Binary>>>>;
    static KNOWN: Mutex<BTreeMap<Identity, Slot>> = Mutex::new(BTreeMap::new());

    let facts = file.metadata().ok()?;
    let identity = (
        name.into(),
        head,
        facts.len(),
        facts.mtime(),
        facts.mtime_nsec(),
    );
    let slot = lock(&KNOWN).entry(identity).or_default().clone();

    slot.get_or_init(|| Binary::read(&ReadCache::new(file), name).map(Arc::new))
        .clone()
}

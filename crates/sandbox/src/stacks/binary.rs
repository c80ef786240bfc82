//! The tables of one program or library, which name a frame and lead to its caller.

use std::collections::BTreeMap;
use std::ops::Range;

use object::{Object as _, ObjectSegment as _, ReadRef};

use super::Frame;
use super::cfi::{Caller, Cfi};
use super::registers::Registers;
use crate::processor::frames::{self, LINK, PROGRAM_COUNTER, STACK_POINTER};
use crate::symbols::{self, Elf, go};
use crate::trace::Memory;

/// Most characters of a function's name. Templates can have thousands.
const LONGEST_NAME: usize = 200;
/// Functions of Go's runtime with which a stack begins.
const GO_FIRST: [&str; 3] = ["goexit", "mstart", "rt0_go"];
/// Beginnings of the names of those that change stacks, or that nothing calls. Only newer tables mark them.
const GO_SWITCHES: &str = "asmcgocall cgocallback cgoSigtramp clone gogo jmpdefer mcall morestack nanotime \
    sigfwd sigreturn sigtramp systemstack walltime";
/// Those that the runtime enters by a signal, at any instruction.
const GO_INJECTED: [&str; 3] = ["asyncPreempt", "sigpanic", "sigpanic0"];

pub(super) struct Binary {
    name: String,
    /// Parts of the file that are loaded, with their addresses.
    segments: Vec<(Range<u64>, u64)>,
    /// End and symbol of each function, by its beginning.
    functions: BTreeMap<u64, (u64, Box<str>)>,
    go: Option<go::Table>,
    cfi: Option<Cfi>,
}

impl Binary {
    pub(super) fn read<'a>(data: impl ReadRef<'a>, name: &str) -> Option<Binary> {
        let elf = Elf::parse(data).ok()?;

        // Of several names for one function, the shortest is the public one, and it comes last here.
        let mut symbols = symbols::functions(&elf);
        symbols.retain(|(addresses, _)| !addresses.is_empty());
        symbols.sort_by_key(|(_, symbol)| std::cmp::Reverse(symbol.len()));
        let mut functions = BTreeMap::new();
        for (addresses, symbol) in symbols {
            functions.insert(addresses.start, (addresses.end, symbol.into()));
        }

        let segments = elf.segments().map(|segment| {
            let (offset, size) = segment.file_range();
            (offset..offset.saturating_add(size), segment.address())
        });
        Some(Binary {
            name: name.into(),
            segments: segments.collect(),
            functions,
            go: go::Table::of(&elf),
            cfi: Cfi::of(&elf),
        })
    }

    /// Converts a place in the file to the address that its tables use.
    pub(super) fn address_of(&self, offset: u64) -> Option<u64> {
        let (part, address) = self
            .segments
            .iter()
            .find(|(part, _)| part.contains(&offset))?;
        address.checked_add(offset - part.start)
    }

    pub(super) fn frame(&self, address: u64) -> Frame {
        let in_go = self.go.as_ref().and_then(|table| table.place(address));
        let function = match &in_go {
            Some(place) => Some(place.function.into()),
            None => self.function(address),
        };
        let source = in_go.and_then(|place| place.source);

        Frame {
            function: function.map(|name: String| name.chars().take(LONGEST_NAME).collect()),
            file: self.name.clone(),
            address,
            source: source.map(|(path, line)| format!("{}:{line}", symbols::file_name(path))),
        }
    }

    fn function(&self, address: u64) -> Option<String> {
        let (_, (end, symbol)) = self.functions.range(..=address).next_back()?;

        // In a stripped file, the nearest symbol mostly belongs to another function.
        (address < *end).then(|| {
            symbols::demangle_rust(symbol)
                .or_else(|| symbols::demangle_cpp(symbol))
                .unwrap_or_else(|| symbol.to_string())
        })
    }

    /// Returns the caller of the frame at an address. `None` if that is uncertain.
    pub(super) fn caller(
        &self,
        address: u64,
        registers: &Registers,
        memory: &Memory,
    ) -> Option<Caller> {
        match self.go.as_ref().and_then(|table| table.place(address)) {
            Some(place) => caller_in_go(&place, registers, memory),
            None => self.cfi.as_ref()?.caller(address, registers, memory),
        }
    }
}

fn caller_in_go(place: &go::Place<'_>, registers: &Registers, memory: &Memory) -> Option<Caller> {
    let in_runtime = place.function.strip_prefix("runtime.").unwrap_or_default();
    if GO_FIRST.contains(&in_runtime) {
        return Some(Caller::Nothing);
    }
    if GO_SWITCHES
        .split(' ')
        .any(|name| in_runtime.starts_with(name))
    {
        return None;
    }

    let is_injected = GO_INJECTED.contains(&in_runtime);
    let way = frames::go_return(
        registers.get(STACK_POINTER)?,
        place.frame_size?,
        is_injected,
    )?;
    let load = |at: u64| memory.words(at).ok().map(|[word]| word);
    let return_address = match way.saved_at {
        Some(at) => load(at)?,
        None => registers.get(LINK?)?,
    };

    let mut caller = Registers::UNKNOWN;
    caller.set(PROGRAM_COUNTER, Some(return_address));
    caller.set(STACK_POINTER, Some(way.stack_pointer));
    caller.set_link(way.link_at.and_then(load));
    if is_injected {
        Some(Caller::Signal(caller))
    } else {
        Some(Caller::Function(caller))
    }
}

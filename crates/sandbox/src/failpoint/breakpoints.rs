//! Sets and removes breakpoints in the memory of processes.
//!
//! A fork copies breakpoints at any moment, so no list could say which process has which. The memory itself does: a
//! breakpoint is the trap instruction at the address of a known function, followed by the rest of that function's first bytes.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::ops::Range;
use std::sync::Arc;

use nix::unistd::Pid;

use super::binary::{self, Function, HEAD};
use super::{Scope, runtimes};
use crate::processor::code::BREAKPOINT;
use crate::symbols::{Mapping, file_name};
use crate::trace::{self, Memory};

/// Number of bytes that are read and written together. One system call for each function would take ten times as long.
const PIECE: u64 = 16 << 10;

/// The code of one file, at one address.
struct Code {
    functions: Arc<[Function]>,
    /// Address and index of each function in the scope, in their order.
    chosen: Vec<(u64, usize)>,
}

/// Names a [`Code`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CodeId(usize);

/// The beginning of a function in memory.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place(CodeId, usize);

/// Where the threads of a process can be held.
pub(super) enum Points {
    Functions(Vec<CodeId>),
    SystemCalls,
}

/// All code that the processes of a host have mapped.
pub(super) struct Breakpoints {
    pub(super) scope: Scope,
    code: Vec<Code>,
    /// The same by its line in /proc/PID/maps, which forked processes share.
    by_line: BTreeMap<String, CodeId>,
}

impl Breakpoints {
    pub(super) fn new(scope: Scope) -> Breakpoints {
        Breakpoints {
            scope,
            code: Vec::new(),
            by_line: BTreeMap::new(),
        }
    }

    /// Reads the code that a process has now.
    pub(super) fn survey(&mut self, process: Pid) -> Points {
        if matches!(self.scope, Scope::RefusedMemory) {
            return Points::SystemCalls;
        }
        let link = format!("/proc/{process}/exe");
        let program = fs::read_link(&link).unwrap_or_default();
        let program = program.to_string_lossy();
        if runtimes::is_wrapper(file_name(&program))
            || trace::name_of(process) == crate::container::RUNTIME
        {
            return Points::Functions(Vec::new());
        }
        let maps = trace::proc_file(process, "maps");
        let mut mappings = Vec::from_iter(maps.lines().filter_map(Mapping::parse));
        mappings.retain(|mapping| mapping.is_code && mapping.path.starts_with('/'));
        if runtimes::is_virtual_machine(file_name(&program)) {
            return Points::SystemCalls;
        }
        mappings.retain(|one| one.path == program || !matches!(self.scope, Scope::Program));
        let add = |mapping: &Mapping<'_>| match mapping.path == program {
            true => self.add(mapping, &link),
            false => self.add(mapping, &format!("/proc/{process}/root{}", mapping.path)),
        };
        let all = Vec::from_iter(mappings.iter().filter_map(add));
        match !all.is_empty() && all.iter().all(|id| self.code[id.0].functions.is_empty()) {
            true => Points::SystemCalls,
            false => Points::Functions(all),
        }
    }

    fn add(&mut self, mapping: &Mapping<'_>, path: &str) -> Option<CodeId> {
        if let Some(known) = self.by_line.get(mapping.line) {
            return Some(*known);
        }
        let functions = binary::functions(File::open(path).ok()?, file_name(mapping.path));
        let choose = |(index, function): (usize, &Function)| {
            let at = mapping.addresses.start + function.offset.checked_sub(mapping.offset)?;
            let is_chosen = match &self.scope {
                Scope::Program => function.is_own,
                Scope::Libraries => true,
                Scope::RefusedMemory => false,
                Scope::Named(matches) => matches(function.name()),
            };
            (is_chosen && at + HEAD as u64 <= mapping.addresses.end).then_some((at, index))
        };
        let (chosen, id) = (
            functions.iter().enumerate().filter_map(choose).collect(),
            CodeId(self.code.len()),
        );
        self.code.push(Code { functions, chosen });
        self.by_line.insert(mapping.line.into(), id);
        Some(id)
    }

    /// Returns the number of functions in the scope.
    pub(super) fn count(&self, code: &[CodeId]) -> usize {
        code.iter().map(|id| self.code[id.0].chosen.len()).sum()
    }

    /// Sets all breakpoints of some code. Each thread that uses this memory must be traced.
    pub(super) fn set_all(&self, memory: &Memory, id: CodeId) {
        let code = &self.code[id.0];
        code.patch(memory, &code.chosen, true);
    }

    /// Sets or removes one breakpoint, if the memory has that function.
    pub(super) fn switch(&self, memory: &Memory, Place(id, at): Place, is_set: bool) {
        let code = &self.code[id.0];
        code.patch(memory, &code.chosen[at..=at], is_set);
    }

    pub(super) fn remove_all(&self, memory: &Memory) {
        self.code
            .iter()
            .for_each(|code| code.patch(memory, &code.chosen, false));
    }

    /// Returns the function at an address, and its name. `None` means that a trap there is the program's own.
    pub(super) fn find(&self, memory: &Memory, address: u64) -> Option<(Place, &str)> {
        let head = memory.read(address, HEAD).ok()?;
        self.code.iter().enumerate().find_map(|(id, code)| {
            let at = code
                .chosen
                .binary_search_by_key(&address, |(at, _)| *at)
                .ok()?;
            let function = &code.functions[code.chosen[at].1];
            let is_same = head[BREAKPOINT.len()..] == function.head[BREAKPOINT.len()..];
            is_same.then(|| (Place(CodeId(id), at), function.name()))
        })
    }
}

impl Code {
    /// Threads may run meanwhile, because only single instructions change. An error means that the code is not mapped.
    fn patch(&self, memory: &Memory, chosen: &[(u64, usize)], is_set: bool) {
        for piece in chosen.chunk_by(|a, b| a.0 / PIECE == b.0 / PIECE) {
            let (first, last) = (piece[0].0, piece[piece.len() - 1].0);
            let Ok(mut bytes) = memory.read(first, (last - first) as usize + HEAD) else {
                continue;
            };
            let mut changed: Option<Range<usize>> = None;
            for (address, index) in piece {
                let at = (address - first) as usize;
                let (own, rest) = self.functions[*index].head.split_at(BREAKPOINT.len());
                let (old, new) = if is_set {
                    (own, BREAKPOINT)
                } else {
                    (BREAKPOINT, own)
                };

                let (now, following) = bytes[at..at + HEAD].split_at_mut(BREAKPOINT.len());
                if now == old && following == rest {
                    now.copy_from_slice(new);
                    changed.get_or_insert(at..at).end = at + BREAKPOINT.len();
                }
            }
            if let Some(changed) = changed {
                let _ = memory.write(first + changed.start as u64, &bytes[changed]);
            }
        }
    }
}

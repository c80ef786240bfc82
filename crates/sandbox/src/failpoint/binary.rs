//! The functions of a program or a shared library: from its symbol tables, Go's table, or its unwind table.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::MetadataExt as _;
use std::sync::{Arc, Mutex, OnceLock};

use object::{Object as _, ObjectSection as _, ReadCache};

use super::{address, runtimes};
use crate::processor::code::{ALIGNMENT, begins_with_breakpoint};
use crate::symbols::{self, Elf, go};
use crate::util::sync::lock;

/// Number of bytes by which a function is recognised in memory. Shorter functions get no breakpoint.
pub(super) const HEAD: usize = 12;
/// Number of functions that must bear the program's name, so that all others count as those of libraries.
const LEAST_OWN: usize = 200;

pub(super) struct Function {
    /// Its place in the file.
    pub(super) offset: u64,
    /// Its first bytes.
    pub(super) head: [u8; HEAD],
    /// False if it belongs to a library that Go or Rust has linked into the program.
    pub(super) is_own: bool,
    symbol: String,
    /// A large program in C++ needs seconds to demangle all its names.
    demangled: OnceLock<Option<String>>,
}

impl Function {
    pub(super) fn name(&self) -> &str {
        self.demangled
            .get_or_init(|| symbols::demangle_cpp(&self.symbol))
            .as_ref()
            .unwrap_or(&self.symbol)
    }
}

/// Returns the functions of a file in their order. Each file is read once, also if each node has a copy.
pub(super) fn functions(file: File, name: &str) -> Arc<[Function]> {
    type Identity = (String, Option<(u64, i64)>);
    static KNOWN: Mutex<BTreeMap<Identity, Arc<[Function]>>> = Mutex::new(BTreeMap::new());
    let identity = (
        name.into(),
        file.metadata()
            .ok()
            .map(|facts| (facts.len(), facts.mtime())),
    );
    lock(&KNOWN)
        .entry(identity)
        .or_insert_with(|| read(file, name).unwrap_or_default().into())
        .clone()
}

fn read(file: File, file_name: &str) -> Option<Vec<Function>> {
    let cache = ReadCache::new(file);
    let elf = Elf::parse(&cache).ok()?;
    let text = elf.section_by_name(".text")?;
    let (text_at, code, (text_offset, _)) = (text.address(), text.data().ok()?, text.file_range()?);
    let is_go = go::is_go(&elf);
    let go_table = elf
        .symbol_table()
        .is_none()
        .then(|| go::Table::of(&elf))
        .flatten();

    let mut starts = BTreeMap::<u64, Option<&str>>::new();
    if let Some(table) = elf.section_by_name(".eh_frame_hdr") {
        starts.extend(unwound(table.address(), table.data().ok()?).map(|at| (at, None)));
    }
    let named = symbols::functions(&elf).into_iter();
    for (at, name) in named
        .map(|(addresses, name)| (addresses.start, name))
        .chain(go_table.iter().flat_map(go::Table::functions))
    {
        // Of several names for one function, the shortest is the public one.
        let known = starts.entry(at).or_default();
        *known = known
            .filter(|known| known.len() <= name.len())
            .or(Some(name));
    }

    let (is_left_out, mut of_rust) = (runtimes::left_out_of(file_name, is_go), 0);
    let ends = starts.keys().skip(1).chain([&u64::MAX]);
    let function = |((at, name), end): ((&u64, &Option<&str>), &u64)| {
        let within = at
            .checked_sub(text_at)
            .filter(|_| end - at >= HEAD as u64 && at.is_multiple_of(ALIGNMENT as u64))?;
        let head = *code.get(within as usize..)?.first_chunk::<HEAD>()?;
        let symbol = match name.map(|name| symbols::demangle_rust(name).ok_or(name)) {
            Some(Ok(demangled)) => {
                of_rust += 1;
                demangled
            }
            Some(Err(name)) => name.into(),
            None => address::name(file_name, *at),
        };
        (!begins_with_breakpoint(&head) && !is_left_out(&symbol)).then(|| Function {
            offset: text_offset + within,
            head,
            is_own: true,
            symbol,
            demangled: OnceLock::new(),
        })
    };
    let mut all = Vec::from_iter(starts.iter().zip(ends).filter_map(function));
    if is_go || 2 * of_rust > starts.len() {
        mark_libraries(&mut all, file_name);
    }
    Some(all)
}

/// Go and Rust begin each name with its module, and a program's own modules mostly bear its name.
fn mark_libraries(all: &mut [Function], program: &str) {
    let mut words = program
        .split(|sign: char| !sign.is_ascii_alphabetic())
        .filter(|word| word.len() > 1);
    let is_common =
        |word: &&str| all.iter().filter(|one| one.symbol.contains(word)).count() >= LEAST_OWN;
    if let Some(word) = words.find(is_common) {
        for one in all {
            one.is_own = one.symbol.contains(word) || one.symbol.starts_with("main.");
        }
    }
}

/// Returns the addresses in the search table of `.eh_frame_hdr`, which the Linux Standard Base defines.
fn unwound(table_at: u64, table: &[u8]) -> impl Iterator<Item = u64> {
    // Version 1, with the encodings that all linkers use: pairs of 32-bit distances from the table.
    let pairs = table
        .strip_prefix(&[1, 0x1b, 0x03, 0x3b])
        .and_then(|rest| rest.get(8..));
    let starts = pairs
        .unwrap_or_default()
        .as_chunks::<4>()
        .0
        .iter()
        .step_by(2);
    starts.map(move |distance| table_at.wrapping_add_signed(i32::from_le_bytes(*distance).into()))
}

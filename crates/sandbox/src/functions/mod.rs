//! The functions of a program or a shared library, as failpoints and coverage know them.
//!
//! | module | answers |
//! |---|---|
//! | `symbol` | Where do functions begin, and what are their names? |
//! | `uses` | Which texts, lines and functions does their code refer to? |
//! | `sources` | Which file or module do they come from? |
//! | `own`, `runtimes` | Which are the program's own? |
//! | `inlining` | Which can run without passing their first instruction? |
//! | `listing` | Which symbols are one function of the source? |
//! | `catalog` | Has this run or an earlier one read the file already? |

pub mod address;
mod catalog;
mod inlining;
mod listing;
pub(crate) mod own;
pub(crate) mod runtimes;
mod sources;
mod symbol;
#[cfg(test)]
mod tests;
mod uses;

use std::fs::File;
use std::sync::OnceLock;

use object::{Object as _, ObjectSection as _, ReadCache};
use serde::{Deserialize, Serialize};

use crate::coverage::{Hits, Program};
use crate::symbols::{self, Elf, dwarf, go};
use inlining::BlindSpots;

pub use catalog::Catalog;
pub use own::{ByName, OwnCode};

/// Number of bytes by which a function is recognised in memory. Shorter functions get no breakpoint.
pub(crate) const HEAD: usize = 12;
/// The sections that tell builds apart: code, data and names.
const CONTENTS: &str =
    ".text .rodata .data .data.rel.ro .tdata .noptrdata .rela.dyn .strtab .dynstr .gopclntab";

/// A function that can take a breakpoint.
#[derive(Serialize, Deserialize)]
pub(crate) struct Function {
    /// Its place in the file.
    pub(crate) offset: u64,
    /// Its first bytes.
    pub(crate) head: [u8; HEAD],
    /// Its index among the program's own functions, if it is one.
    pub(crate) own: Option<usize>,
    /// True if a hold there is unlikely to show anything that one in its caller does not.
    pub(crate) is_plumbing: bool,
    symbol: String,
    /// A large program in C++ needs seconds to demangle all its names.
    #[serde(skip)]
    demangled: OnceLock<Option<String>>,
}

impl Function {
    pub(crate) fn name(&self) -> &str {
        self.demangled
            .get_or_init(|| symbols::demangle_cpp(&self.symbol))
            .as_ref()
            .unwrap_or(&self.symbol)
    }
}

/// Facts about one file.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Binary {
    /// Its functions outside runtimes, in their order.
    pub(crate) functions: Vec<Function>,
    pub(crate) program: Program,
    /// Set once the file is measured.
    #[serde(skip)]
    pub(crate) hits: OnceLock<Hits>,
}

/// Way to read a file of the program under test.
#[derive(Clone, Copy)]
struct Reading<'a> {
    own_code: &'a OwnCode,
    most_debug_bytes: u64,
    /// False if only failpoints use the result. They need no list of names.
    is_for_coverage: bool,
}

impl Binary {
    /// Without `reading`, the file is other people's library.
    fn read(file: &File, name: &str, reading: Option<Reading<'_>>) -> Option<Binary> {
        let cache = ReadCache::new(file);
        let elf = Elf::parse(&cache).ok()?;
        let go_table = go::Table::of(&elf);
        let mut symbols = symbol::all(&elf, go_table.as_ref(), name);

        let mut program = Program::default();
        if let Some(reading) = reading {
            let origins = match &go_table {
                Some(table) => table
                    .origins()
                    .map(|origins| (origins, listing::inlined_in_go(table))),
                None => dwarf::origins(&elf, reading.most_debug_bytes),
            };
            let (mut origins, inlined) = origins.unwrap_or_default();
            for symbol in &mut symbols {
                symbol.origin = origins.remove(&symbol.address);
            }

            if go_table.is_none() {
                uses::find(&elf, &mut symbols);
            }
            sources::find_files(&mut symbols);
            own::mark(&mut symbols, name, go::main_module(&elf));
            sources::find_parts(&mut symbols, name);
            reading.own_code.apply(&mut symbols, name);

            if reading.is_for_coverage {
                let blind_spots = BlindSpots::of(&elf, &symbols);
                program = listing::program(&mut symbols, blind_spots);
                program.inlined = inlined;
                program.unmatched = reading.own_code.unmatched(&symbols, name);

                let other_code = (symbol::code_sections(&elf).into_iter())
                    .filter(|section| section.name != ".text")
                    .map(|section| section.code);
                let contents = CONTENTS
                    .split(' ')
                    .filter_map(|section| elf.section_by_name(section)?.data().ok())
                    .chain(other_code);
                program.build = format!(
                    "{:08x}{:x}-{:08x}",
                    crc32c::crc32c_append(contents.fold(0, crc32c::crc32c_append), name.as_bytes()),
                    file.metadata().ok()?.len(),
                    crc32c::crc32c(reading.own_code.identity.as_bytes())
                );
            }
        }
        program.name = name.into();

        let functions = symbols.into_iter().filter_map(|symbol| {
            Some(Function {
                offset: symbol.offset,
                head: symbol.head.filter(|_| !symbol.is_runtime)?,
                own: symbol.is_own.then_some(symbol.index),
                is_plumbing: own::is_plumbing(&symbol),
                symbol: symbol.name,
                demangled: OnceLock::new(),
            })
        });
        Some(Binary {
            functions: functions.collect(),
            program,
            hits: OnceLock::new(),
        })
    }
}

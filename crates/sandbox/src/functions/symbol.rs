//! Finds the functions of a file: in its symbol tables, Go's table, or its unwind table.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::rc::Rc;

use object::{
    Object as _, ObjectSection as _, ObjectSymbol as _, ReadRef, SectionKind, SymbolKind,
};

use super::uses::Use;
use super::{HEAD, address, runtimes};
use crate::processor::code::{ALIGNMENT, begins_with_breakpoint};
use crate::symbols::{self, Elf, Origin, go, unwind};

/// The language that a name shows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Language {
    /// The function has no name.
    #[default]
    Unknown,
    /// C or C++.
    C,
    Go,
    Rust,
}

/// One piece of machine code. The steps of [`super::Binary::read`] fill its fields from top to bottom.
#[derive(Default)]
pub(super) struct Symbol<'a> {
    pub(super) address: u64,
    pub(super) offset: u64,
    /// Its bytes, up to the next symbol.
    pub(super) code: &'a [u8],
    /// `None` if it cannot take a breakpoint.
    pub(super) head: Option<[u8; HEAD]>,
    /// Only names of Rust are demangled.
    pub(super) name: String,
    /// Other symbols with the same address, because their code is the same.
    pub(super) aliases: Vec<&'a str>,
    pub(super) language: Language,
    pub(super) is_fragment: bool,
    /// True if the loader calls it to choose the code of an `ifunc`.
    pub(super) is_resolver: bool,
    /// The source file of a static function, as the symbol table has it.
    pub(super) unit: Option<&'a str>,
    pub(super) is_runtime: bool,
    pub(super) origin: Option<Origin>,
    /// References in its code, each with the number of symbols that have it.
    pub(super) uses: Vec<(Use<'a>, usize)>,
    /// Path of its source.
    pub(super) file: Option<Rc<str>>,
    pub(super) is_own: bool,
    pub(super) part: String,
    /// Index of its function in the list for coverage.
    pub(super) index: usize,
}

impl Symbol<'_> {
    pub(super) fn source_name(&self) -> String {
        source_name(&self.name, self.language)
    }

    /// Returns the functions that share its code, without their type arguments.
    pub(super) fn plain_names(&self) -> BTreeSet<String> {
        let aliases = self
            .aliases
            .iter()
            .copied()
            .filter(|_| self.language != Language::Go);
        let names = aliases.chain([self.name.as_str()]);
        names
            .map(|name| without_type_arguments(&source_name(name, self.language)))
            .collect()
    }
}

/// Returns a name without the suffix of a compiler's clone, such as `.cold`, `.part.0` or `.isra.0`.
pub(super) fn source_name(name: &str, language: Language) -> String {
    let plain = |name: &str| name.split(['.', '@']).next().unwrap_or(name).to_owned();

    match language {
        Language::Unknown | Language::Go => name.into(),
        Language::Rust => plain(symbols::demangle_rust(name).as_deref().unwrap_or(name)),
        Language::C => symbols::demangle_cpp(&plain(name)).unwrap_or_else(|| plain(name)),
    }
}

/// Returns what the names of all instances of a generic function have in common.
pub(super) fn without_type_arguments(name: &str) -> String {
    let mut plain = String::new();
    let mut depth = 0;

    for (at, sign) in name.char_indices() {
        let (before, rest) = name.split_at(at);
        // Rust also has `<Type as Trait>::method` and `module::<impl Type>::method`.
        let begins_list = || {
            before.ends_with(|last: char| last.is_alphanumeric() || "_:".contains(last))
                && !before.ends_with("operator")
                && !rest.starts_with("<impl ")
        };
        match sign {
            '<' | '[' if depth > 0 || begins_list() => depth += 1,
            '>' | ']' if depth > 0 && !before.ends_with('-') => depth -= 1,
            _ if depth == 0 => plain.push(sign),
            _ => {}
        }
    }
    plain
}

/// A section with functions.
pub(super) struct CodeSection<'a> {
    pub(super) name: &'a str,
    address: u64,
    offset: u64,
    pub(super) code: &'a [u8],
}

impl CodeSection<'_> {
    fn has(&self, address: u64) -> bool {
        address.wrapping_sub(self.address) < self.code.len() as u64
    }
}

/// Returns all executable sections, such as `.text` and `.text.hot`, except those that the linker writes.
pub(super) fn code_sections<'a, R: ReadRef<'a>>(elf: &Elf<'a, R>) -> Vec<CodeSection<'a>> {
    let is_of_linker =
        |name: &str| name.starts_with(".plt") || [".iplt", ".init", ".fini"].contains(&name);

    elf.sections()
        .filter(|section| section.kind() == SectionKind::Text)
        .filter_map(|section| {
            Some(CodeSection {
                name: section.name().ok().filter(|name| !is_of_linker(name))?,
                address: section.address(),
                offset: section.file_range()?.0,
                code: section.data().ok()?,
            })
        })
        .collect()
}

/// Returns the symbols of a file in their order.
pub(super) fn all<'a, 'file: 'a, R: ReadRef<'file>>(
    elf: &Elf<'file, R>,
    go_table: Option<&'a go::Table>,
    file_name: &str,
) -> Vec<Symbol<'a>> {
    let mut sections = code_sections(elf);

    let mut starts = BTreeMap::<u64, Symbol<'a>>::new();
    for piece in unwind::pieces(elf).unwrap_or_default() {
        starts.entry(piece.address).or_default().is_fragment = piece.is_fragment;
    }
    for (addresses, name) in symbols::functions(elf) {
        let symbol = starts.entry(addresses.start).or_default();
        symbol.aliases.push(name);
        symbol.language = Language::C;
    }
    mark_resolvers_and_units(elf, &mut starts);

    let is_stripped = elf.symbol_table().is_none();
    for (address, name) in go_table.iter().flat_map(|table| table.functions()) {
        let symbol = starts.entry(address).or_default();
        if is_stripped || symbol.aliases.is_empty() {
            symbol.aliases.push(name);
        }
        symbol.language = Language::Go;
    }

    let is_left_out = runtimes::left_out_of(file_name, go::is_go(elf));
    let mut all = Vec::new();
    for (address, mut symbol) in starts.into_iter().rev() {
        let Some(section) = sections.iter_mut().find(|section| section.has(address)) else {
            continue;
        };
        let within = address - section.address;
        (section.code, symbol.code) = section.code.split_at(within as usize);
        symbol.address = address;
        symbol.offset = section.offset + within;
        symbol.head = (symbol.code.first_chunk().copied()).filter(|head| {
            address.is_multiple_of(ALIGNMENT as u64) && !begins_with_breakpoint(head)
        });

        // Of several names for one function, the shortest is the public one.
        let name = symbol.aliases.iter().copied().min_by_key(|name| name.len());
        symbol.aliases.retain(|alias| Some(*alias) != name);
        symbol.name = match name.and_then(symbols::demangle_rust) {
            Some(demangled) => {
                symbol.language = Language::Rust;
                demangled
            }
            None => name.map_or_else(|| address::name(file_name, address), String::from),
        };
        symbol.is_runtime = is_left_out(&symbol.name);
        all.push(symbol);
    }

    all.reverse();
    all
}

fn mark_resolvers_and_units<'a, 'file: 'a, R: ReadRef<'file>>(
    elf: &Elf<'file, R>,
    starts: &mut BTreeMap<u64, Symbol<'a>>,
) {
    let globals: HashSet<&str> = elf
        .symbols()
        .filter(|entry| entry.is_global())
        .filter_map(|entry| entry.name().ok())
        .collect();

    let mut unit = None;
    for entry in elf.symbols().chain(elf.dynamic_symbols()) {
        let name = entry.name().unwrap_or_default();
        if entry.kind() == SymbolKind::File {
            unit = (!name.is_empty()).then_some(name);
        } else if entry.kind() == SymbolKind::Text
            && let Some(symbol) = starts.get_mut(&entry.address())
        {
            // The clones of a global function are local too.
            let is_clone = name
                .split_once('.')
                .is_some_and(|(whole, _)| globals.contains(whole));
            symbol.unit = unit.filter(|_| entry.is_local() && !is_clone);

            if entry.elf_symbol().st_type() == object::elf::STT_GNU_IFUNC {
                symbol.is_resolver = true;
                if symbol.aliases.iter().any(|alias| *alias != name) {
                    symbol.aliases.retain(|alias| *alias != name);
                }
            }
        }
    }
}

#[test]
fn instances_and_clones_have_one_name() {
    for (name, plain) in [
        (
            "<db::Log<fn() -> [u8]> as Drop>::drop",
            "<db::Log as Drop>::drop",
        ),
        ("db::<impl db::Log<T>>::sync", "db::<impl db::Log>::sync"),
        ("db::Key<int>::operator<", "db::Key::operator<"),
        ("db.(*Tree[go.shape.int]).Get", "db.(*Tree).Get"),
    ] {
        assert_eq!(without_type_arguments(name), plain);
    }

    assert_eq!(source_name("flush.isra.0.cold", Language::C), "flush");
    assert_eq!(source_name("_ZN2db4openEv.cold", Language::C), "db::open");
}

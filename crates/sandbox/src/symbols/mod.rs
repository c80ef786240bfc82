//! What failpoints and stacks both read: the code that a process has mapped, and the names of its functions.

pub(crate) mod go;

use std::ops::Range;

use object::read::elf::ElfFile64;
use object::{LittleEndian, Object as _, ObjectSymbol as _, ReadRef, SymbolKind};

/// A program or a shared library.
pub(crate) type Elf<'a, R> = ElfFile64<'a, LittleEndian, R>;

/// Returns the addresses and the names of the functions in both symbol tables. A range is empty if its size is unknown.
pub(crate) fn functions<'a, R: ReadRef<'a>>(elf: &Elf<'a, R>) -> Vec<(Range<u64>, &'a str)> {
    elf.symbols()
        .chain(elf.dynamic_symbols())
        .filter(|symbol| symbol.kind() == SymbolKind::Text)
        .filter_map(|symbol| {
            let end = symbol.address().checked_add(symbol.size())?;
            Some((symbol.address()..end, symbol.name().ok()?))
        })
        .collect()
}

/// Returns the name in a symbol of Rust, without its hash.
pub(crate) fn demangle_rust(symbol: &str) -> Option<String> {
    let name = rustc_demangle::try_demangle(symbol).ok()?;
    Some(format!("{name:#}"))
}

/// Returns the name in a symbol of C++, without its parameters.
pub(crate) fn demangle_cpp(symbol: &str) -> Option<String> {
    if !symbol.starts_with("_Z") {
        return None;
    }

    let short = cpp_demangle::DemangleOptions::new()
        .no_params()
        .no_return_type();
    let symbol = cpp_demangle::Symbol::new(symbol).ok()?;
    symbol.demangle_with_options(&short).ok()
}

/// A line of /proc/PID/maps.
pub(crate) struct Mapping<'a> {
    pub(crate) line: &'a str,
    pub(crate) addresses: Range<u64>,
    /// True if it is private, executable and not writable.
    pub(crate) is_code: bool,
    /// Place of its first byte in the file.
    pub(crate) offset: u64,
    /// A path, a name such as `[vdso]`, or nothing.
    pub(crate) path: &'a str,
}

impl<'a> Mapping<'a> {
    pub(crate) fn parse(line: &'a str) -> Option<Mapping<'a>> {
        let hex = |text| u64::from_str_radix(text, 16).ok();
        let mut fields = line.splitn(6, ' ');
        let (from, to) = fields.next()?.split_once('-')?;

        Some(Mapping {
            line,
            addresses: hex(from)?..hex(to)?,
            is_code: fields.next()? == "r-xp",
            offset: hex(fields.next()?)?,
            path: fields.nth(2).unwrap_or_default().trim_start(),
        })
    }
}

/// Returns the last part of a path in /proc.
pub(crate) fn file_name(path: &str) -> &str {
    path.rsplit('/')
        .next()
        .unwrap_or(path)
        .trim_end_matches(" (deleted)")
}

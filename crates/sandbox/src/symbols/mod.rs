//! Reads the code that a process has mapped, and the names of its functions, for failpoints, coverage and stacks.

pub(crate) mod dwarf;
pub(crate) mod go;
pub(crate) mod unwind;

use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::rc::Rc;

use object::read::elf::ElfFile64;
use object::{LittleEndian, Object as _, ObjectSymbol as _, ReadCache, ReadRef, SymbolKind};

/// A program or a shared library.
pub(crate) type Elf<'a, R> = ElfFile64<'a, LittleEndian, R>;

/// The compiler's record of a function.
pub(crate) struct Origin {
    /// Path of its source.
    pub(crate) file: Option<Rc<str>>,
    /// True if another function has a copy of it.
    pub(crate) is_inlined: bool,
    /// True if a file defines it that other files include.
    pub(crate) is_in_header: bool,
    /// True if its code is in another compilation unit than its declaration.
    pub(crate) is_from_other_unit: bool,
    /// A digest of the names that debug information has for it and for its file.
    pub(crate) declaration: Option<u32>,
}

/// Returns a digest of a program's build, without reading all of it. `None` if the file is no program.
pub(crate) fn digest(file: &File) -> Option<u32> {
    let cache = ReadCache::new(file);
    let elf = Elf::parse(&cache).ok()?;

    // These bytes hold the headers and the build ID.
    let mut head = [0; 4096];
    let length = file.read_at(&mut head, 0).ok()?;
    let digest = crc32c::crc32c(&head[..length]);

    let ids = [".note.gnu.build-id", ".note.go.buildid"];
    if ids.iter().any(|id| elf.section_by_name(id).is_some()) {
        Some(digest)
    } else {
        let time = file.metadata().ok()?.mtime();
        Some(crc32c::crc32c_append(digest, &time.to_le_bytes()))
    }
}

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
    let name = format!("{name:#}");
    Some(without_brackets_of_type(&name).unwrap_or(name))
}

/// Turns `<db::Log>::sync` into `db::Log::sync`. The mangling scheme v0 gives the first form, and the legacy scheme the
/// second. A user's pattern must match with every compiler. `None` for any other name, such as that of a trait's method.
fn without_brackets_of_type(name: &str) -> Option<String> {
    let inner = name.strip_prefix('<')?;
    let mut depth = 0;

    for (at, sign) in inner.char_indices() {
        let (own_type, rest) = inner.split_at(at);
        match sign {
            '<' => depth += 1,
            '>' if own_type.ends_with('-') => {}
            '>' if depth > 0 => depth -= 1,
            '>' => {
                return own_type
                    .contains("::")
                    .then(|| [own_type, &rest[1..]].concat());
            }
            _ if depth > 0 || sign.is_alphanumeric() || "_:".contains(sign) => {}
            _ => return None,
        }
    }
    None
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

#[test]
fn a_method_has_one_name_in_both_mangling_schemes() {
    for symbol in [
        "_RNvMC2dbNtC2db3Log4sync",
        "_ZN2db3Log4sync17h0123456789abcdefE",
    ] {
        assert_eq!(demangle_rust(symbol).unwrap(), "db::Log::sync");
    }

    let generic = without_brackets_of_type("<db::Log<fn() -> u8>>::sync::<u8>");
    assert_eq!(generic.unwrap(), "db::Log<fn() -> u8>::sync::<u8>");

    for other in [
        "<db::Log as Drop>::drop",
        "<[db::Key]>::sort",
        "<u8>::pow",
        "db::open",
    ] {
        assert_eq!(without_brackets_of_type(other), None, "{other}");
    }
}

//! The table of functions that Go keeps even in a stripped program. Go's package `debug/gosym` defines its versions.

use std::collections::{HashMap, HashSet};
use std::ffi::CStr;

use object::{Object as _, ObjectSection as _, ReadRef};

use super::{Elf, Origin};
use crate::processor::code::{ALIGNMENT, GO_PADDING, precedes_go_function};

/// Sections that may have the table. An external linker merges it into the last one.
const SECTIONS: [&str; 3] = [".gopclntab", ".data.rel.ro.gopclntab", ".data.rel.ro"];
/// Bytes of the header that follow the version. The last two are the unit of addresses and the size of a pointer.
const MAGIC: [u8; 7] = [0xff, 0xff, 0xff, 0, 0, ALIGNMENT as u8, 8];
/// Most bytes of C's start-up code that are searched for the beginning of Go's code.
const BEFORE_GO: u64 = 1 << 20;

// Places of the 32-bit fields that follow the address in a function's record; see `_func` in runtime/runtime2.go.
const NAME: u64 = 0;
const FRAME_SIZES: u64 = 3;
const FILES: u64 = 4;
const LINES: u64 = 5;
const EXTRA_TABLES: u64 = 6;
const UNIT: u64 = 7;
/// Place of the table of inlined calls among the extra tables.
const INLINED: u64 = 2;
/// Flag of a function that sets the stack pointer to any value.
const WRITES_STACK_POINTER: u64 = 2;

/// The first release of Go with a layout.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Version {
    Go2,
    Go16,
    Go18,
    Go20,
}

/// The table of one program.
pub(crate) struct Table {
    bytes: Box<[u8]>,
    version: Version,
    /// Address from which the functions' addresses count.
    base: u64,
    /// The address of each function without the base, and the place of its fields.
    functions: Vec<(u64, u64)>,
    /// End of the last function, without the base.
    end: u64,
}

/// What the table says about one address.
pub(crate) struct Place<'a> {
    pub(crate) function: &'a str,
    /// Bytes by which the function has moved the stack pointer. `None` if the table has no reliable size.
    pub(crate) frame_size: Option<u64>,
    /// File and line. `None` in inlined code, whose line belongs to another function.
    pub(crate) source: Option<(&'a str, u64)>,
}

pub(crate) fn is_go<'a, R: ReadRef<'a>>(elf: &Elf<'a, R>) -> bool {
    [".go.buildinfo", SECTIONS[0]]
        .iter()
        .any(|name| elf.section_by_name(name).is_some())
}

/// Returns the path of a program's main package, from the text that `go version -m` prints.
pub(crate) fn main_module<'a, R: ReadRef<'a>>(elf: &Elf<'a, R>) -> Option<&'a str> {
    // The end of the mark before that text, and its first word.
    const MARK: &[u8] = b"\xd6\x18\xe6path\t";

    // Before Go 1.18 it is among the other constants.
    let sections = [".go.buildinfo", ".rodata"].into_iter();
    let path = sections.filter(|_| is_go(elf)).find_map(|name| {
        let bytes = elf.section_by_name(name)?.data().ok()?;
        let at = bytes.windows(MARK.len()).position(|some| some == MARK)?;
        str::from_utf8(
            bytes[at + MARK.len()..]
                .split(|byte| *byte == b'\n')
                .next()?,
        )
        .ok()
    });
    path.filter(|path| *path != "command-line-arguments")
}

/// The place of a file's name in the table, and a line of that file.
type Line = (u64, i64);

impl Table {
    /// Reads the table of a program. `None` if it has none that fits its code.
    pub(crate) fn of<'a, R: ReadRef<'a>>(elf: &Elf<'a, R>) -> Option<Table> {
        let text = elf.section_by_name(".text").filter(|_| is_go(elf))?;

        SECTIONS.iter().find_map(|name| {
            let section = elf.section_by_name(name)?.data().ok()?;
            Table::parse(section, text.address(), text.data().ok()?)
        })
    }

    fn parse(section: &[u8], text_at: u64, text: &[u8]) -> Option<Table> {
        let mut words = section.as_chunks::<8>().0.iter();
        let bytes = &section[8 * words.position(|word| word[1..] == MAGIC)?..];
        let version = match bytes[0] {
            0xfb => Version::Go2,
            0xfa => Version::Go16,
            0xf0 => Version::Go18,
            0xf1 => Version::Go20,
            _ => return None,
        };
        let mut table = Table {
            bytes: bytes.into(),
            version,
            base: 0,
            functions: Vec::new(),
            end: 0,
        };

        let (size, stated_base, list, records) = match version {
            Version::Go2 => (8, 0, 16, 0),
            Version::Go16 => (8, 0, table.header(6)?, table.header(6)?),
            _ => (4, table.header(2)?, table.header(7)?, table.header(7)?),
        };
        let count = table.header(0)?;
        let function = |index: u64| {
            let pair = list + 2 * size * index;
            let fields = records + table.number(pair + size, size)? + size;
            table
                .name(fields)
                .and(Some((table.number(pair, size)?, fields)))
        };
        table.functions = (0..count).map(function).collect::<Option<_>>()?;
        table.end = table.number(list + 2 * size * count, size)?;

        // A relocated program may have no base in its file. A wrong one would put breakpoints inside instructions.
        table.base = [stated_base]
            .into_iter()
            .chain((text_at..text_at + BEFORE_GO).step_by(16))
            .find(|base| table.fits(*base, text_at, text))?;
        Some(table)
    }

    /// Returns true if most functions begin after a gap in the code at `text_at`.
    fn fits(&self, base: u64, text_at: u64, text: &[u8]) -> bool {
        let follows_gap = |offset: u64| {
            let at = (base + offset).checked_sub(text_at + ALIGNMENT as u64);
            let code = at.and_then(|at| text.get(at as usize..)?.split_at_checked(ALIGNMENT));
            code.is_some_and(|(before, function)| {
                precedes_go_function(before) && !function.starts_with(GO_PADDING)
            })
        };

        let sample = (self.functions.iter()).step_by(self.functions.len() / 200 + 1);
        let tolerated = sample.len() / 5;
        sample
            .filter(|(offset, _)| !follows_gap(*offset))
            .nth(tolerated)
            .is_none()
    }

    /// Returns the addresses and the names of all functions.
    pub(crate) fn functions(&self) -> impl Iterator<Item = (u64, &str)> {
        (self.functions.iter())
            .filter_map(|(offset, fields)| Some((self.base + offset, self.name(*fields)?)))
    }

    /// Describes an address. `None` if it is not in Go's code.
    pub(crate) fn place(&self, address: u64) -> Option<Place<'_>> {
        let offset = address.checked_sub(self.base).filter(|at| *at < self.end)?;
        let after = (self.functions).partition_point(|(start, _)| *start <= offset);
        let (start, fields) = self.functions[after.checked_sub(1)?];
        let distance = offset - start;

        // A function of C between those of Go has no frame sizes.
        let frame_size = self.value(self.field(fields, FRAME_SIZES)?, distance)?;
        let flags = self.number(self.end_of_fields(fields) - 3, 1)?;
        let is_reliable = self.version == Version::Go2 || flags & WRITES_STACK_POINTER == 0;

        Some(Place {
            function: self.name(fields)?,
            frame_size: u64::try_from(frame_size).ok().filter(|_| is_reliable),
            source: self.source(fields, distance),
        })
    }

    fn source(&self, fields: u64, distance: u64) -> Option<(&str, u64)> {
        // Before Go 1.16, the table of inlined calls has no fixed place.
        if self.version == Version::Go2 {
            return None;
        }
        if self.field(fields, EXTRA_TABLES)? > INLINED {
            let inlined = self.field(self.end_of_fields(fields), INLINED)?;
            if self.value(inlined, distance).is_some_and(|call| call >= 0) {
                return None;
            }
        }

        let look_up = |field| u64::try_from(self.value(self.field(fields, field)?, distance)?).ok();
        let file = self.field(self.part(1)?, self.field(fields, UNIT)? + look_up(FILES)?)?;
        Some((self.text(self.part(2)? + file)?, look_up(LINES)?))
    }

    /// Describes all functions by their addresses. `None` if the table is too old for that.
    ///
    /// A stripped program does not say where its names of inlined functions are. But each inlined instruction keeps its line.
    pub(crate) fn origins(&self) -> Option<HashMap<u64, Origin>> {
        if self.version == Version::Go2 {
            return None;
        }

        let mut inlined = HashSet::new();
        let mut own_lines = Vec::new();
        // Inlining copies the closures of a function under other names.
        let mut beginnings = HashMap::<Line, usize>::new();
        for (offset, fields) in &self.functions {
            let lines = self.lines(*fields, &mut inlined).unwrap_or_default();
            if let Some(first) = lines.first().copied() {
                *beginnings.entry(first).or_default() += 1;
                own_lines.push((self.base + offset, first, lines));
            }
        }

        let files = self.part(2)?;
        let origins = own_lines.into_iter().map(|(address, first, lines)| {
            let origin = Origin {
                file: self.text(files + first.0).map(Into::into),
                declaration: None,
                is_in_header: false,
                is_from_other_unit: false,
                is_inlined: beginnings[&first] > 1
                    || lines
                        .iter()
                        .any(|line| line.0 == first.0 && inlined.contains(line)),
            };
            (address, origin)
        });
        Some(origins.collect())
    }

    /// Returns the names of all functions, also of those that are inlined everywhere.
    pub(crate) fn all_names(&self) -> impl Iterator<Item = &str> {
        let bounds = (self.version != Version::Go2).then(|| self.part(0).zip(self.part(1)));
        let (mut next, end) = bounds.flatten().unwrap_or_default();

        std::iter::from_fn(move || {
            let name = self.text(next).filter(|_| next < end)?;
            next += name.len() as u64 + 1;
            Some(name)
        })
    }

    /// Returns the lines of a function's own instructions, and adds those of the others to `inlined`.
    fn lines(&self, fields: u64, inlined: &mut HashSet<Line>) -> Option<Vec<Line>> {
        let calls = if self.field(fields, EXTRA_TABLES)? > INLINED {
            self.field(self.end_of_fields(fields), INLINED)?
        } else {
            0
        };
        let mut lists = [
            self.field(fields, FILES)?,
            self.field(fields, LINES)?,
            calls,
        ]
        .map(|list| self.values(list).peekable());
        let unit = self.part(1)? + 4 * self.field(fields, UNIT)?;

        let mut own = Vec::new();
        while let [Some(file), Some(line), call] = lists.each_mut().map(|list| list.peek().copied())
        {
            let call = call.unwrap_or((u64::MAX, -1));
            let name = u32::try_from(file.1)
                .ok()
                .and_then(|file| self.field(unit, file.into()));
            let place = name.map(|name| (name, line.1));
            if call.1 < 0 {
                own.extend(place);
            } else {
                inlined.extend(place);
            }

            let end = file.0.min(line.0).min(call.0);
            for list in &mut lists {
                list.next_if(|(its_end, _)| *its_end == end);
            }
        }
        Some(own)
    }

    fn end_of_fields(&self, fields: u64) -> u64 {
        fields
            + if self.version == Version::Go20 {
                40
            } else {
                36
            }
    }

    /// Returns the value that a list of changes has at some distance from the beginning of its function.
    fn value(&self, list: u64, distance: u64) -> Option<i64> {
        let (_, value) = self.values(list).find(|(end, _)| distance < *end)?;
        Some(value)
    }

    /// Returns all values of such a list, each with the distance at which it ends.
    fn values(&self, list: u64) -> impl Iterator<Item = (u64, i64)> {
        let start = self.part(3).filter(|_| list != 0);
        let bytes = start.and_then(|start| self.bytes.get((start + list) as usize..));
        let mut bytes = bytes.unwrap_or_default().iter();
        let mut next = move || {
            let mut number = 0;
            for shift in (0..35).step_by(7) {
                let byte = bytes.next()?;
                number |= u64::from(byte & 0x7f) << shift;
                if *byte < 0x80 {
                    return Some(number);
                }
            }
            None
        };

        let mut value = -1_i64;
        let mut reached = 0;
        let values = std::iter::from_fn(move || {
            // Only the first change can be 0. A later one ends the list.
            let change = next().filter(|change| *change != 0 || reached == 0)? as i64;
            value = value.checked_add((change >> 1) ^ -(change & 1))?;
            reached += next()? * ALIGNMENT as u64;
            Some((reached, value))
        });
        values.fuse()
    }

    /// Returns the beginning of the names (0), the compilation units (1), the files (2) or the lists of changes (3).
    fn part(&self, index: u64) -> Option<u64> {
        match self.version {
            Version::Go2 => Some(0),
            Version::Go16 => self.header(2 + index),
            Version::Go18 | Version::Go20 => self.header(3 + index),
        }
    }

    fn name(&self, fields: u64) -> Option<&str> {
        self.text(self.part(0)? + self.field(fields, NAME)?)
    }

    fn text(&self, at: u64) -> Option<&str> {
        let text = CStr::from_bytes_until_nul(self.bytes.get(at as usize..)?).ok()?;
        text.to_str().ok()
    }

    fn header(&self, index: u64) -> Option<u64> {
        self.number(8 + 8 * index, 8)
    }

    fn field(&self, fields: u64, index: u64) -> Option<u64> {
        self.number(fields + 4 * index, 4)
    }

    /// Reads a number that is small enough for any sum here.
    fn number(&self, at: u64, size: u64) -> Option<u64> {
        let bytes = self.bytes.get(at as usize..)?.get(..size as usize)?;
        let number = (bytes.iter()).rfold(0, |sum, byte| sum << 8 | u64::from(*byte));
        (number >> 48 == 0).then_some(number)
    }
}

#[test]
fn a_table_counts_only_where_it_fits_the_code() {
    let mut table = [&[0xf1][..], &MAGIC].concat();
    table.extend(
        [2u64, 0, 0, 72, 0, 0, 0, 80]
            .map(u64::to_le_bytes)
            .as_flattened(),
    );
    table.extend(b"a.F\0a.G\0");
    table.extend(
        [0u32, 20, 48, 28, 96, 0, 0, 48, 4]
            .map(u32::to_le_bytes)
            .as_flattened(),
    );
    let mut text = [0x90; 128];
    assert!(Table::parse(&table, 4096, &text).is_none());

    for function in [32, 80] {
        text[function - ALIGNMENT..function].copy_from_slice(GO_PADDING);
    }
    let parsed = Table::parse(&table, 4096, &text).unwrap();
    assert_eq!(
        Vec::from_iter(parsed.functions()),
        [(4128, "a.F"), (4176, "a.G")]
    );
    assert!((0..table.len()).all(|cut| Table::parse(&table[..cut], 4096, &text).is_none()));
}

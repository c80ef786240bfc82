//! Reads from debug information the source file of each function, and whether the compiler has inlined it anywhere.

use std::borrow::Cow;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::rc::Rc;

use gimli::{AttributeValue, EndianSlice, LittleEndian, UnitRef};
use object::{CompressionFormat, Object as _, ObjectSection as _, ReadRef};

use super::{Elf, Origin, file_name};

/// The sections that are needed.
const SECTIONS: &str = "info abbrev str str_offsets line line_str addr ranges rnglists";
/// Most entries between a copy of a function and its declaration.
const LONGEST_CHAIN: usize = 8;

type Bytes<'a> = EndianSlice<'a, LittleEndian>;
/// A name without its type arguments, the name of a file, and a line. All instances of a generic function have the same. If two other functions
/// do, only one more counts as inlined.
type Declaration<'a> = (&'a [u8], Option<&'a str>, Option<u64>);

/// A `DW_TAG_subprogram`.
#[derive(Default)]
struct Entry<'a> {
    /// Offset of the entry that has its other attributes.
    completes: Option<usize>,
    /// Offset of its compilation unit.
    unit: usize,
    name: Option<&'a [u8]>,
    line: Option<u64>,
    file: Option<Rc<str>>,
}

#[derive(Default)]
struct Entries<'a> {
    by_offset: HashMap<usize, Entry<'a>>,
    /// Addresses of code, with the offsets of their entries.
    starts: Vec<(u64, usize)>,
    /// Offsets of inlined functions, each with that of the function which has the copy.
    inlined: HashSet<(usize, Option<usize>)>,
    /// Names of the files that were given to the compiler, without their directories.
    compiled: HashSet<String>,
}

/// Describes the functions by their addresses, and returns the digests of all inlined ones. `None` if the information is
/// missing, incomplete, or has a section of more than `most_bytes`.
pub(crate) fn origins<'a, R: ReadRef<'a>>(
    elf: &Elf<'a, R>,
    most_bytes: u64,
) -> Option<(HashMap<u64, Origin>, BTreeSet<u32>)> {
    let mut sections = HashMap::new();
    for name in SECTIONS.split(' ').map(|name| format!(".debug_{name}")) {
        let bytes = section(elf, &name, most_bytes)?;
        sections.insert(name, bytes);
    }
    let dwarf = gimli::Dwarf::load(|id| {
        let bytes = sections.get(id.name()).map_or(&[][..], AsRef::as_ref);
        gimli::Result::Ok(Bytes::new(bytes, LittleEndian))
    })
    .ok()?;

    let mut entries = Entries::default();
    let mut headers = dwarf.units();
    while let Some(header) = headers.next().ok()? {
        entries.read(dwarf.unit(header).ok()?.unit_ref(&dwarf))?;
    }

    // GCC often splits a function, and then inlines the rest into its beginning again.
    let first = |offset| entries.chain(offset).last().map(std::ptr::from_ref);
    let inlined: HashSet<_> = (entries.inlined.iter())
        .filter(|(offset, host)| host.and_then(first) != first(*offset))
        .filter_map(|(offset, _)| entries.declaration(*offset))
        .collect();
    let origins = entries.starts.iter().filter_map(|(address, offset)| {
        let declaration = entries.declaration(*offset)?;
        let file = entries.chain(*offset).find_map(|entry| entry.file.clone());
        let unit = entries.by_offset.get(offset)?.unit;

        // With `-gline-tables-only`, Clang records only the name of an inlined function.
        let by_name = (declaration.0, None, None);
        let origin = Origin {
            is_inlined: inlined.contains(&declaration) || inlined.contains(&by_name),
            is_in_header: (file.as_deref())
                .is_none_or(|file| !entries.compiled.contains(file_name(file))),
            is_from_other_unit: entries.chain(*offset).any(|entry| entry.unit != unit),
            file,
            declaration: Some(digest(&declaration)),
        };
        Some((*address, origin))
    });
    Some((origins.collect(), inlined.iter().map(digest).collect()))
}

/// Leaves out the line, which changes from build to build.
fn digest((name, file, _): &Declaration<'_>) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(name), file.unwrap_or_default().as_bytes())
}

fn section<'a, R: ReadRef<'a>>(
    elf: &Elf<'a, R>,
    name: &str,
    most_bytes: u64,
) -> Option<Cow<'a, [u8]>> {
    let Some(section) = elf.section_by_name(name) else {
        return Some(Cow::default());
    };
    let size = section.compressed_file_range().ok()?.uncompressed_size;
    if size > most_bytes {
        return None;
    }

    let stored = section.compressed_data().ok()?;
    match stored.format {
        CompressionFormat::None => Some(stored.data.into()),
        CompressionFormat::Zlib => {
            miniz_oxide::inflate::decompress_to_vec_zlib_with_limit(stored.data, size as usize)
                .ok()
                .map(Cow::Owned)
        }
        _ => None,
    }
}

impl<'a> Entries<'a> {
    fn read(&mut self, unit: UnitRef<'_, Bytes<'a>>) -> Option<()> {
        let base = unit.header.debug_info_offset()?.0;
        if let Some(name) = unit.name {
            (self.compiled).insert(file_name(&name.to_string_lossy()).into());
        }

        let mut files = HashMap::new();
        // The functions that contain the next entry, with their depths.
        let mut around: Vec<(isize, usize)> = Vec::new();

        let mut raw = unit.entries_raw(None).ok()?;
        while !raw.is_empty() {
            let offset = base + raw.next_offset().0;
            let depth = raw.next_depth();
            around.pop_if(|(its_depth, _)| *its_depth >= depth);

            let Some(form) = raw.read_abbreviation().ok()? else {
                continue;
            };
            let is_function = form.tag() == gimli::DW_TAG_subprogram;
            if !is_function && form.tag() != gimli::DW_TAG_inlined_subroutine {
                raw.skip_attributes(form.attributes()).ok()?;
                continue;
            }

            let mut entry = Entry {
                unit: base,
                ..Entry::default()
            };
            for specification in form.attributes() {
                let attribute = raw.read_attribute(*specification).ok()?;
                match attribute.name() {
                    gimli::DW_AT_abstract_origin | gimli::DW_AT_specification => {
                        entry.completes = Some(match attribute.value() {
                            AttributeValue::UnitRef(other) => base + other.0,
                            AttributeValue::DebugInfoRef(other) => other.0,
                            // It is in another file.
                            _ => return None,
                        });
                    }
                    _ if !is_function => {}
                    gimli::DW_AT_name => {
                        entry.name = Some(unit.attr_string(attribute.value()).ok()?.slice());
                    }
                    gimli::DW_AT_decl_line => entry.line = attribute.udata_value(),
                    gimli::DW_AT_decl_file => {
                        let index = attribute.udata_value()?;
                        let file = files.entry(index).or_insert_with(|| path(unit, index));
                        entry.file.clone_from(file);
                    }
                    // These are `DW_INL_inlined` and `DW_INL_declared_inlined`. No instruction of the copy need be left.
                    gimli::DW_AT_inline if matches!(attribute.udata_value(), Some(1 | 3)) => {
                        self.inlined.insert((offset, None));
                    }
                    gimli::DW_AT_low_pc => {
                        let start = unit.attr_address(attribute.value()).ok()??;
                        self.starts.push((start, offset));
                    }
                    gimli::DW_AT_ranges => {
                        let mut ranges = unit.attr_ranges(attribute.value()).ok()??;
                        while let Ok(Some(range)) = ranges.next() {
                            self.starts.push((range.begin, offset));
                        }
                    }
                    _ => {}
                }
            }

            if is_function {
                self.by_offset.insert(offset, entry);
                around.push((depth, offset));
            } else if let Some(inlined) = entry.completes {
                self.inlined
                    .insert((inlined, around.last().map(|(_, host)| *host)));
            }
        }
        Some(())
    }

    fn chain(&self, offset: usize) -> impl Iterator<Item = &Entry<'a>> {
        let first = self.by_offset.get(&offset);
        std::iter::successors(first, |entry| self.by_offset.get(&entry.completes?))
            .take(LONGEST_CHAIN)
    }

    fn declaration(&self, offset: usize) -> Option<Declaration<'_>> {
        let entry = self.chain(offset).last()?;
        let name = entry.name?.split(|sign| *sign == b'<').next()?;
        Some((name, entry.file.as_deref().map(file_name), entry.line))
    }
}

fn path(unit: UnitRef<'_, Bytes<'_>>, index: u64) -> Option<Rc<str>> {
    let header = unit.line_program.as_ref()?.header();
    let file = header.file(index)?;
    let text = |value| unit.attr_string(value).ok();

    let pieces = [
        unit.comp_dir,
        file.directory(header).and_then(text),
        text(file.path_name()),
    ];
    let mut steps = Vec::new();
    for piece in pieces.into_iter().flatten() {
        let piece = piece.to_string().ok()?;
        if piece.starts_with('/') {
            steps = vec![""];
        }
        for step in piece.split('/') {
            match step {
                "" | "." => {}
                ".." => _ = steps.pop(),
                _ => steps.push(step),
            }
        }
    }
    Some(steps.join("/").into())
}

//! The symbols of the vDSO, which is an ELF file in memory. Its format is that of the System V ABI for 64 bits.

use std::collections::BTreeMap;
use std::io;

// Tags in the dynamic section.
const HASH: u64 = 4;
const NAMES: u64 = 5;
const SYMBOLS: u64 = 6;
const GNU_HASH: u64 = 0x6fff_fef5;

/// Bytes of one symbol.
const SYMBOL: usize = 24;

/// The tables of one image.
pub(super) struct Vdso<'a> {
    image: &'a [u8],
    /// Distance from an address in the file to its position in the image.
    bias: u64,
    /// Position and value of each entry of the dynamic section, by its tag.
    dynamic: BTreeMap<u64, (usize, u64)>,
}

fn unknown_form() -> io::Error {
    io::Error::other("the kernel's vDSO has an unknown form")
}

fn number(image: &[u8], at: usize, length: usize) -> Option<u64> {
    let bytes = image.get(at..at.checked_add(length)?)?;
    let add = |sum, byte: &u8| sum << 8 | u64::from(*byte);
    Some(bytes.iter().rev().fold(0, add))
}

impl<'a> Vdso<'a> {
    pub(super) fn of(image: &'a [u8]) -> io::Result<Vdso<'a>> {
        Vdso::parse(image).ok_or_else(unknown_form)
    }

    fn parse(image: &'a [u8]) -> Option<Vdso<'a>> {
        const LOAD: u64 = 1;
        const DYNAMIC: u64 = 2;

        let headers = number(image, 32, 8)? as usize;
        let count = number(image, 56, 2)? as usize;
        let mut bias = 0;
        let mut section = 0;
        for header in (0..count).map(|index| headers + index * 56) {
            let position = number(image, header + 8, 8)?;
            match number(image, header, 4)? {
                LOAD => bias = position.wrapping_sub(number(image, header + 16, 8)?),
                DYNAMIC => section = position as usize,
                _ => {}
            }
        }

        let mut dynamic = BTreeMap::new();
        for entry in (section..).step_by(16) {
            match number(image, entry, 8)? {
                0 => break,
                tag => dynamic.insert(tag, (entry, number(image, entry + 8, 8)?)),
            };
        }
        Some(Vdso {
            image,
            bias,
            dynamic,
        })
    }

    /// Returns the position of the table with this tag.
    fn table(&self, tag: u64) -> Option<usize> {
        Some(self.dynamic.get(&tag)?.1.wrapping_add(self.bias) as usize)
    }

    /// Returns the positions of the symbols. The table of names follows them.
    fn symbols(&self) -> Option<impl ExactSizeIterator<Item = usize>> {
        let first = self.table(SYMBOLS)?;
        let count = self.table(NAMES)?.checked_sub(first)? / SYMBOL;
        Some((0..count).map(move |index| first + index * SYMBOL))
    }

    /// Returns the positions of the functions, each with its names, such as `clock_gettime`.
    pub(super) fn functions(&self) -> io::Result<BTreeMap<usize, Vec<String>>> {
        let found = self.read_functions().filter(|found| !found.is_empty());
        found.ok_or_else(unknown_form)
    }

    fn read_functions(&self) -> Option<BTreeMap<usize, Vec<String>>> {
        const FUNCTION: u64 = 2;
        let image = self.image;

        let mut found: BTreeMap<usize, Vec<String>> = BTreeMap::new();
        for symbol in self.symbols()? {
            let kind = number(image, symbol + 4, 1)? & 0xf;
            let section = number(image, symbol + 6, 2)?;
            if kind != FUNCTION || section == 0 {
                continue;
            }

            let name = image.get(self.table(NAMES)? + number(image, symbol, 4)? as usize..)?;
            let name = String::from_utf8_lossy(name.split(|byte| *byte == 0).next()?);
            // Each processor has its own prefix; see vdso(7).
            let name = name
                .trim_start_matches("__vdso_")
                .trim_start_matches("__kernel_");

            let position = number(image, symbol + 8, 8)?.wrapping_add(self.bias) as usize;
            found.entry(position).or_default().push(name.into());
        }
        Some(found)
    }

    /// Returns the bytes, with their positions, that leave the image one hash table with all symbols in one bucket.
    ///
    /// On aarch64, older releases of Go look `clock_gettime` up under the hash of another name. If that fails, as in the
    /// tables of Linux 6.12, they make the system call, and keep the true time.
    pub(super) fn one_bucket(&self) -> io::Result<Vec<(usize, Vec<u8>)>> {
        let count = self.symbols().ok_or_else(unknown_form)?.len() as u32;
        let tags = Vec::from_iter(
            [HASH, GNU_HASH]
                .into_iter()
                .filter(|tag| self.dynamic.contains_key(tag)),
        );
        let kept = *tags.first().ok_or_else(unknown_form)?;

        // The bucket has the last symbol, and each one leads to the one before it. Both old tables are at least as long.
        let chain = (0..count).map(|index| index.saturating_sub(1));
        let words = [1, count, count.saturating_sub(1)].into_iter().chain(chain);
        let table = words.flat_map(u32::to_le_bytes).collect();

        let entry = [HASH, self.dynamic[&kept].1].map(u64::to_le_bytes).concat();
        let mut changes =
            Vec::from_iter(tags.iter().map(|tag| (self.dynamic[tag].0, entry.clone())));
        changes.push((self.table(kept).ok_or_else(unknown_form)?, table));
        Ok(changes)
    }
}

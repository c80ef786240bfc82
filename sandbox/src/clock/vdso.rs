//! Functions in the vDSO, which is an ELF file in memory.

use std::collections::BTreeMap;
use std::io;

/// Reads the functions that the vDSO offers: their positions in `image`, each with its names, such as `clock_gettime`.
///
/// The format is that of the System V ABI for 64 bits. Its table of names follows the table of symbols.
///
/// # Errors
/// The image is not as expected.
pub(super) fn functions(image: &[u8]) -> io::Result<BTreeMap<usize, Vec<String>>> {
    parse(image).ok_or_else(|| io::Error::other("the kernel's vDSO has an unknown form"))
}

fn number(image: &[u8], at: usize, length: usize) -> Option<u64> {
    let bytes = image.get(at..at.checked_add(length)?)?;
    let add = |sum, byte: &u8| sum << 8 | u64::from(*byte);
    Some(bytes.iter().rev().fold(0, add))
}

fn parse(image: &[u8]) -> Option<BTreeMap<usize, Vec<String>>> {
    const LOAD: u64 = 1;
    const DYNAMIC: u64 = 2;
    const NAMES: u64 = 5;
    const SYMBOLS: u64 = 6;
    const SYMBOL: usize = 24;
    const FUNCTION: u64 = 2;

    let (headers, count) = (
        number(image, 32, 8)? as usize,
        number(image, 56, 2)? as usize,
    );
    let (mut bias, mut dynamic) = (0, 0);
    for header in (0..count).map(|index| headers + index * 56) {
        match number(image, header, 4)? {
            LOAD => {
                bias = number(image, header + 8, 8)?.wrapping_sub(number(image, header + 16, 8)?)
            }
            DYNAMIC => dynamic = number(image, header + 8, 8)? as usize,
            _ => {}
        }
    }
    let (mut names, mut symbols) = (0, 0);
    for entry in (dynamic..).step_by(16) {
        let value = number(image, entry + 8, 8)?.wrapping_add(bias) as usize;
        match number(image, entry, 8)? {
            0 => break,
            NAMES => names = value,
            SYMBOLS => symbols = value,
            _ => {}
        }
    }
    let mut found: BTreeMap<usize, Vec<String>> = BTreeMap::new();
    for symbol in (symbols..names).step_by(SYMBOL) {
        let kind = number(image, symbol + 4, 1)? & 0xf;
        let section = number(image, symbol + 6, 2)?;
        if kind != FUNCTION || section == 0 {
            continue;
        }
        let name = image.get(names + number(image, symbol, 4)? as usize..)?;
        let name = name.split(|byte| *byte == 0).next()?;
        let position = number(image, symbol + 8, 8)?.wrapping_add(bias) as usize;
        // Each processor has its own prefix; see vdso(7).
        let name = String::from_utf8_lossy(name);
        let name = name
            .trim_start_matches("__vdso_")
            .trim_start_matches("__kernel_");
        found.entry(position).or_default().push(name.into());
    }
    (!found.is_empty()).then_some(found)
}

//! Finds the holes of files, so that the disk neither reads nor remembers their zeros.
//!
//! Logs often reserve many megabytes, and read or cut them at each start. A file system may report a hole as data, but
//! never data as a hole (lseek(2)).

use std::fs::File;
use std::num::NonZeroU64;
use std::ops::Range;

use rustix::fs::{Advice, SeekFrom, fadvise, seek};
use rustix::io::Errno;

/// Smallest read for which a search for holes pays.
pub(super) const LARGE_READ: usize = 1 << 16;

static ZEROS: [u8; 1 << 17] = [0; _];

/// Keeps the kernel from reading ahead in a file. Reserved space counts as data once it is in the page cache.
pub(super) fn keep_out_of_cache(file: &File) {
    // An error only costs time.
    let _ = fadvise(file, 0, None, Advice::Random);
}

/// Returns the parts of these bytes that may have data, in ascending order.
pub(super) fn data_within(file: &File, bytes: Range<u64>) -> Vec<Range<u64>> {
    let mut parts = Vec::new();
    let mut from = bytes.start;

    while from < bytes.end {
        let start = match seek(file, SeekFrom::Data(from)) {
            Ok(start) if start < bytes.end => start,
            Ok(_) | Err(Errno::NXIO) => break,
            Err(_) => from,
        };
        let hole = seek(file, SeekFrom::Hole(start))
            .ok()
            .filter(|hole| *hole > start);

        from = hole.unwrap_or(bytes.end).min(bytes.end);
        parts.push(start..from);
    }
    parts
}

/// Returns true if no write has reached these whole pages: they are a hole, or space that `fallocate(2)` has reserved.
pub(super) fn is_unwritten(file: &File, pages: Range<u64>) -> bool {
    // Reserved space counts as data while a read keeps it in the page cache.
    let length = NonZeroU64::new(pages.end - pages.start);
    let _ = fadvise(file, pages.start, length, Advice::DontNeed);

    match seek(file, SeekFrom::Data(pages.start)) {
        Ok(data) => data >= pages.end,
        Err(error) => error == Errno::NXIO,
    }
}

/// Returns the result of a large read if it lies within a hole. Nothing may change the file meanwhile.
pub(super) fn read(file: &File, offset: u64, length: usize) -> Option<&'static [u8]> {
    let zeros = ZEROS.get(..length).filter(|_| length >= LARGE_READ)?;
    let end = offset + length as u64;

    let is_within_file = file.metadata().ok()?.len() >= end;
    (is_within_file && data_within(file, offset..end).is_empty()).then_some(zeros)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt as _;

    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    #[test]
    fn no_written_byte_counts_as_a_hole() {
        let mut holes = 0;

        for seed in 0..200 {
            let mut rng = StdRng::seed_from_u64(seed);
            let file = tempfile::tempfile().unwrap();
            let written = [(); 4].map(|()| rng.random_range(0..1 << 20));
            for offset in written {
                file.write_all_at(&[1], offset).unwrap();
            }

            let from = rng.random_range(0..1 << 20);
            let bytes = from..from + LARGE_READ as u64;
            let parts = data_within(&file, bytes.clone());
            for offset in written.iter().filter(|offset| bytes.contains(offset)) {
                assert!(
                    parts.iter().any(|part| part.contains(offset)),
                    "seed {seed}"
                );
            }

            if let Some(zeros) = read(&file, from, LARGE_READ) {
                assert!(
                    super::super::old_bytes::read(&file, from, LARGE_READ).unwrap() == zeros,
                    "seed {seed}"
                );
                holes += 1;
            }
        }
        assert!(holes > 0);
    }
}

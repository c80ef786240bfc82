//! Keeps the bytes that a call replaces, so that a power loss can put them back.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;

use disk_model::{PAGE, common, whole_blocks};

use super::holes;

/// An offset, and the bytes from there on.
type Part = (u64, Vec<u8>);

/// Earlier parts of a file, in ascending order. All other bytes were zeros, or behind the end.
#[derive(Clone, Debug, Default)]
pub(super) struct OldBytes(Option<Arc<[Part]>>);

impl OldBytes {
    /// Reads the bytes that a write is about to replace in a file of this length. Also returns true if one of their pages is a
    /// hole or reserved space.
    pub(super) fn before_write(
        file: &File,
        bytes: &Range<u64>,
        length: u64,
    ) -> io::Result<(OldBytes, bool)> {
        if bytes.start >= length {
            return Ok((OldBytes::default(), false));
        }
        let pages = whole_blocks(bytes, PAGE);
        let content = read(file, pages.start, (pages.end - pages.start) as usize)?;

        // Zeros that a program has written already have their block, so only the file below can distinguish them from a hole.
        let offsets = (pages.start..).step_by(PAGE as usize);
        let mut by_page = offsets.zip(content.chunks(PAGE as usize));
        let fills_hole = by_page.any(|(offset, page)| {
            is_zero(page) && holes::is_unwritten(file, offset..offset + PAGE)
        });

        let replaced = content
            .get((bytes.start - pages.start) as usize..)
            .unwrap_or_default();
        let replaced = &replaced[..replaced.len().min((bytes.end - bytes.start) as usize)];
        let parts = (!is_zero(replaced)).then(|| Arc::from([(bytes.start, replaced.to_vec())]));
        Ok((OldBytes(parts), fills_hole))
    }

    /// Reads the bytes that a call is about to free. A log that reserves its space frees many megabytes, most of them holes.
    pub(super) fn before_freeing(file: &File, bytes: Range<u64>) -> io::Result<OldBytes> {
        let mut parts = Vec::new();
        for part in holes::data_within(file, bytes) {
            let length = (part.end - part.start) as usize;
            parts.push((part.start, read(file, part.start, length)?));
        }
        Ok(OldBytes(Some(parts.into())))
    }

    /// Returns true if the call has replaced no data.
    pub(super) fn is_blank(&self) -> bool {
        self.0.is_none()
    }

    /// Puts the earlier content of `bytes` into a buffer that has the file from the offset `start` on.
    pub(super) fn restore(&self, bytes: &Range<u64>, buffer: &mut [u8], start: u64) {
        let bytes = common(bytes, &(start..start + buffer.len() as u64));
        if bytes.is_empty() {
            return;
        }
        buffer[relative(&bytes, start)].fill(0);

        let parts = self.0.as_deref().unwrap_or_default();
        let first = parts.partition_point(|(offset, old)| offset + old.len() as u64 <= bytes.start);
        for (offset, old) in parts[first..].iter().take_while(|part| part.0 < bytes.end) {
            let shared = common(&bytes, &(*offset..offset + old.len() as u64));
            buffer[relative(&shared, start)].copy_from_slice(&old[relative(&shared, *offset)]);
        }
    }
}

fn relative(bytes: &Range<u64>, start: u64) -> Range<usize> {
    (bytes.start - start) as usize..(bytes.end - start) as usize
}

/// Compares whole pages at once, which is much faster than a loop over bytes in a build with little optimization.
fn is_zero(bytes: &[u8]) -> bool {
    static ZEROS: [u8; PAGE as usize] = [0; _];
    let mut pages = bytes.chunks(PAGE as usize);
    pages.all(|page| *page == ZEROS[..page.len()])
}

/// Reads up to `length` bytes. Returns fewer only at the end of the file.
pub(super) fn read(file: &File, offset: u64, length: usize) -> io::Result<Vec<u8>> {
    let mut data = vec![0; length];
    let mut read = 0;
    while read < length {
        match file.read_at(&mut data[read..], offset + read as u64) {
            Ok(0) => break,
            Ok(more) => read += more,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    data.truncate(read);
    Ok(data)
}

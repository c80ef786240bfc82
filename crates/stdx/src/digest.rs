//! Digests that tell whether a file has changed.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

/// Continues a CRC-32C with the content of a file. `None` if that cannot be read.
pub fn with_file(mut digest: u32, path: &Path) -> Option<u32> {
    let mut file = File::open(path).ok()?;
    let mut buffer = vec![0; 1 << 16];

    while let length @ 1.. = file.read(&mut buffer).ok()? {
        digest = crc32c::crc32c_append(digest, &buffer[..length]);
    }
    Some(digest)
}

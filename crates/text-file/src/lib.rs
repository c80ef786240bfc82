//! Decodes text files, however an editor has saved them: in UTF-8, or in UTF-16 with a byte order mark.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use encoding_rs_io::DecodeReaderBytesBuilder;

/// Returns the bytes of `input` in UTF-8, without a byte order mark. Bytes that are not valid UTF-8 stay, so that the reader notices them.
pub fn decoded(input: impl Read) -> impl Read {
    DecodeReaderBytesBuilder::new()
        .utf8_passthru(true)
        .strip_bom(true)
        .build(input)
}

/// Reads a whole file, with LF in place of each CRLF.
///
/// # Errors
/// The file cannot be read. If it is no text, the error is of the kind [`io::ErrorKind::InvalidData`] and says what to do.
pub fn read(path: &Path) -> io::Result<String> {
    from_reader(File::open(path)?)
}

/// Does what [`read`] does for a file of at most so many MiB. The limit also holds for a pipe or a device.
///
/// # Errors
/// As for [`read`]. A larger file counts as no text.
pub fn read_at_most(path: &Path, most_mib: u64) -> io::Result<String> {
    let mut input = File::open(path)?.take((most_mib << 20) + 1);
    let text = from_reader(&mut input);

    if input.limit() == 0 {
        let problem =
            format!("larger than the limit of {most_mib} MiB; shorten the file, or check its name");
        return Err(io::Error::new(io::ErrorKind::InvalidData, problem));
    }
    text
}

/// Does what [`read`] does for an open file, or for its bytes.
///
/// # Errors
/// As for [`read`].
pub fn from_reader(input: impl Read) -> io::Result<String> {
    let mut bytes = Vec::new();
    decoded(input).read_to_end(&mut bytes)?;

    // UTF-32, and UTF-16 without its mark, are valid UTF-8 with many zeros.
    match String::from_utf8(bytes) {
        Ok(text) if !text.contains('\0') => Ok(text.replace("\r\n", "\n")),
        _ => Err(io::Error::new(
            io::ErrorKind::InvalidData,
            "not UTF-8 text; save the file as UTF-8",
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SAVED: &str = "\u{feff}name = \"é\"\r\n";

    #[test]
    fn a_file_from_windows_has_the_text_of_a_clean_one() {
        let little = Vec::from_iter(SAVED.encode_utf16().flat_map(u16::to_le_bytes));
        let big = Vec::from_iter(SAVED.encode_utf16().flat_map(u16::to_be_bytes));

        for bytes in [SAVED.as_bytes(), &little, &big] {
            assert_eq!(from_reader(bytes).unwrap(), "name = \"é\"\n");
        }
    }

    #[test]
    fn an_endless_file_is_refused_at_the_limit() {
        let error = read_at_most(Path::new("/dev/zero"), 1).unwrap_err();
        assert!(error.to_string().contains("limit of 1 MiB"), "{error}");
    }

    #[test]
    fn another_encoding_is_refused() {
        for bytes in [&b"caf\xe9"[..], b"a\0b\0", b"\xff\xfe\0\0a\0\0\0"] {
            assert!(
                from_reader(bytes)
                    .unwrap_err()
                    .to_string()
                    .contains("save the file as UTF-8")
            );
        }
    }
}

//! Reads a file while another thread or process appends lines to it.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::PathBuf;

/// Reader that holds back each line until it is whole. At the end of the file it returns nothing, and later goes on
/// with what was added. A file that does not exist yet is empty.
pub struct WholeLines {
    path: PathBuf,
    file: Option<BufReader<File>>,
    line: Vec<u8>,
    /// Number of bytes of `line` that the caller has consumed.
    consumed: usize,
}

impl WholeLines {
    /// Creates a reader at the beginning of the file.
    pub fn of(path: PathBuf) -> WholeLines {
        WholeLines {
            path,
            file: None,
            line: Vec::new(),
            consumed: 0,
        }
    }

    /// Returns the next line with its line break. `None` if there is no whole line yet, or if reading fails.
    pub fn line(&mut self) -> Option<&[u8]> {
        let length = self.fill_buf().ok()?.len();
        self.consume(length);
        (length > 0).then(|| &self.line[self.line.len() - length..])
    }
}

impl BufRead for WholeLines {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.consumed == self.line.len() {
            self.line.clear();
            self.consumed = 0;
        }
        if self.file.is_none() {
            self.file = File::open(&self.path).ok().map(BufReader::new);
        }
        if let Some(file) = &mut self.file
            && !self.line.ends_with(b"\n")
        {
            file.read_until(b'\n', &mut self.line)?;
        }
        Ok(match self.line.ends_with(b"\n") {
            true => &self.line[self.consumed..],
            false => &[],
        })
    }

    fn consume(&mut self, bytes: usize) {
        self.consumed += bytes;
    }
}

impl Read for WholeLines {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let bytes = self.fill_buf()?.read(buffer)?;
        self.consume(bytes);
        Ok(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write as _;

    #[test]
    fn half_a_line_waits_for_its_other_half() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("log");
        let mut lines = WholeLines::of(path.clone());
        assert_eq!(lines.line(), None);
        let mut file = File::create(path).unwrap();
        write!(file, "n1 rolled").unwrap();
        assert_eq!(lines.line(), None);
        write!(file, " back 1@1\nnext\nhalf").unwrap();
        assert_eq!(lines.line(), Some(&b"n1 rolled back 1@1\n"[..]));
        assert_eq!(io::read_to_string(lines).unwrap(), "next\n");
    }
}

//! Memory of another process.

use std::fs::{File, OpenOptions};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;

/// Memory of a thread's current program.
pub(crate) struct Memory {
    thread: i32,
    file: File,
}

impl Memory {
    pub(crate) fn of(thread: i32) -> io::Result<Memory> {
        let path = format!("/proc/{thread}/mem");
        let file = OpenOptions::new().read(true).write(true).open(path)?;
        Ok(Memory { thread, file })
    }

    pub(crate) fn read(&self, at: u64, length: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; length];
        self.file.read_exact_at(&mut bytes, at)?;
        Ok(bytes)
    }

    pub(crate) fn words<const N: usize>(&self, at: u64) -> io::Result<[u64; N]> {
        let mut words = [[0; 8]; N];
        self.file.read_exact_at(words.as_flattened_mut(), at)?;
        Ok(words.map(u64::from_le_bytes))
    }

    pub(crate) fn write(&self, at: u64, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all_at(bytes, at)
    }

    pub(crate) fn write_words(&self, at: u64, words: &[u64]) -> io::Result<()> {
        let bytes: Vec<u8> = words.iter().flat_map(|word| word.to_le_bytes()).collect();
        self.write(at, &bytes)
    }

    /// Returns the addresses of the first mapping with this name.
    pub(crate) fn mapping(&self, name: &str) -> io::Result<Range<u64>> {
        let maps = std::fs::read(format!("/proc/{}/maps", self.thread))?;
        let maps = String::from_utf8_lossy(&maps);
        let range = || {
            let line = maps.lines().find(|line| line.contains(name))?;
            let (from, to) = line.split_once(' ')?.0.split_once('-')?;
            let hex = |text| u64::from_str_radix(text, 16).ok();
            Some(hex(from)?..hex(to)?)
        };
        range().ok_or_else(|| io::Error::other(format!("it has no mapping {name}")))
    }
}

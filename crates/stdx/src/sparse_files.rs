//! Frees disk space that nodes have reserved but never written. etcd, for example, reserves 128 MB
//! per node for its log.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsFd as _;
use std::path::Path;

use nix::errno::Errno;
use nix::fcntl::{FallocateFlags, fallocate};
use nix::unistd::{Whence, lseek};
use walkdir::WalkDir;
use walkdir::os::unix::MetadataExt as _;

/// Minimum size in bytes of a file to process. Smaller files reserve too little to matter.
const SMALLEST: u64 = 1 << 20;

/// Frees reserved but unwritten space in all large files below `folder`. Length and content stay
/// the same, because unwritten parts read as zeros before and after. It frees nothing if the file
/// system does not support this, and skips parts that were read recently.
pub fn free_reserved(folder: &Path) {
    for entry in WalkDir::new(folder)
        .into_iter()
        .flatten()
        .filter(|entry| entry.file_type().is_file())
    {
        // Errors are ignored, because this only saves space.
        let _ = free_in(entry.path());
    }
}

/// Returns the bytes that a tree takes on the disk. It follows no links, and counts a file with hard links once.
pub fn disk_use(path: &Path) -> u64 {
    disk_use_of_all([path])
}

/// Does the same for several trees, which may share files.
pub fn disk_use_of_all(paths: impl IntoIterator<Item = impl AsRef<Path>>) -> u64 {
    let mut counted = BTreeSet::new();
    let entries = paths
        .into_iter()
        .flat_map(|path| WalkDir::new(path).follow_root_links(false));

    entries
        .filter_map(|entry| entry.ok()?.metadata().ok())
        .filter(|file| file.nlink() == 1 || counted.insert((file.dev(), file.ino())))
        .map(|file| file.blocks() * 512)
        .sum()
}

fn free_in(path: &Path) -> io::Result<()> {
    let length = fs::metadata(path)?.len();
    if length < SMALLEST {
        return Ok(());
    }
    let file = File::options().read(true).write(true).open(path)?;
    let end = i64::try_from(length).unwrap_or(i64::MAX);
    let mut at = 0;
    while at < end {
        let hole = lseek(file.as_fd(), at, Whence::SeekHole)?;
        if hole >= end {
            break;
        }
        let data = match lseek(file.as_fd(), hole, Whence::SeekData) {
            // The file has no data after this position.
            Err(Errno::ENXIO) => end,
            found => found?,
        };
        let how = FallocateFlags::FALLOC_FL_PUNCH_HOLE | FallocateFlags::FALLOC_FL_KEEP_SIZE;
        fallocate(file.as_fd(), how, hole, data - hole)?;
        at = data;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::os::unix::fs::FileExt as _;

    use super::*;

    #[test]
    fn a_hard_link_takes_no_room() {
        let folder = tempfile::tempdir().unwrap();
        let table = folder.path().join("table");
        let mut file = File::create(&table).unwrap();
        file.write_all(&[7; 100_000]).unwrap();
        file.sync_all().unwrap();
        let before = disk_use(folder.path());

        let checkpoint = folder.path().join("checkpoint");
        fs::hard_link(&table, &checkpoint).unwrap();
        assert!(disk_use(folder.path()) < before + disk_use(&table));
        assert_eq!(disk_use_of_all([&table, &checkpoint]), disk_use(&table));
    }

    #[test]
    fn what_was_reserved_is_freed_and_what_was_written_stays() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("inner/log");
        fs::create_dir(folder.path().join("inner")).unwrap();
        let file = File::create(&path).unwrap();
        let length = 8 << 20;
        if fallocate(&file, FallocateFlags::empty(), 0, length).is_err() {
            let strict = std::env::var_os("NOTHING_LEFT_OUT").is_some();
            assert!(!strict, "this file system reserves nothing");
            let _ = writeln!(io::stderr(), "LEFT OUT: this file system reserves nothing");
            return;
        }
        for at in [0, 3 << 20] {
            file.write_all_at(b"written", at).unwrap();
        }
        file.sync_all().unwrap();
        let mut expected = vec![0; length as usize];
        for at in [0, 3 << 20] {
            expected[at..at + 7].copy_from_slice(b"written");
        }
        free_reserved(folder.path());
        assert!(fs::read(&path).unwrap() == expected);
        let kilobytes = disk_use(&path) >> 10;
        assert!(kilobytes < 1 << 10, "{kilobytes} KB are still reserved");
    }
}

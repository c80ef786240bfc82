//! Finds in /proc the files that a process can write, and the places in which it may create others.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use crate::process::state::numbers_in;

/// The files of some processes. A path may be that of a device, or of a file that is gone by now.
#[derive(Debug, Default)]
pub struct OpenFiles {
    /// Files with a descriptor for writing, apart from the standard output and the standard error.
    pub written: BTreeSet<PathBuf>,
    /// Files with a shared and writable memory map.
    pub mapped: BTreeSet<PathBuf>,
    /// Files with a shared memory map that is only for reading.
    pub mapped_for_reading: BTreeSet<PathBuf>,
    /// The arguments and the values of variables, each taken as a path. Most of them name no file.
    pub named: BTreeSet<PathBuf>,
    /// The working directories.
    pub directories: BTreeSet<PathBuf>,
}

impl OpenFiles {
    /// Adds the files of a process. It has none after its end.
    pub(super) fn add(&mut self, pid: u32) {
        self.add_descriptors(pid);
        self.add_maps(pid);
        self.add_named(pid);
    }

    fn add_descriptors(&mut self, pid: u32) {
        let directory = format!("/proc/{pid}/fd");
        let outputs = [1, 2].map(|number| fs::read_link(format!("{directory}/{number}")).ok());

        for number in numbers_in(&directory) {
            let link = format!("{directory}/{number}");
            let target = fs::read_link(&link).ok();
            if outputs.contains(&target) {
                continue;
            }

            // The mode of the link is the access mode of the descriptor. Pipes and sockets have no absolute path.
            if let Some(path) = target.filter(|path| path.is_absolute())
                && fs::symlink_metadata(&link).is_ok_and(|it| it.permissions().mode() & 0o200 != 0)
            {
                self.written.insert(path);
            }
        }
    }

    fn add_maps(&mut self, pid: u32) {
        let maps = fs::read(format!("/proc/{pid}/maps")).unwrap_or_default();

        for line in maps.split(|byte| *byte == b'\n') {
            let access = line.split(|byte| *byte == b' ').nth(1);
            let files = match access {
                Some([_, b'w', _, b's']) => &mut self.mapped,
                Some([_, _, _, b's']) => &mut self.mapped_for_reading,
                _ => continue,
            };
            if let Some(start) = line.iter().position(|byte| *byte == b'/') {
                files.insert(OsStr::from_bytes(&line[start..]).into());
            }
        }
    }

    fn add_named(&mut self, pid: u32) {
        let Ok(directory) = fs::read_link(format!("/proc/{pid}/cwd")) else {
            return;
        };

        for list in ["cmdline", "environ"] {
            let words = fs::read(format!("/proc/{pid}/{list}")).unwrap_or_default();
            for word in words.split(|byte| *byte == 0) {
                let value = word.splitn(2, |byte| *byte == b'=').last();
                if let Some(value) = value.filter(|value| !value.is_empty()) {
                    let path = Path::new(OsStr::from_bytes(value));
                    self.named.insert(directory.join(path));
                }
            }
        }
        self.directories.insert(directory);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_descriptor_for_writing_counts() {
        let directory = tempfile::tempdir().unwrap();
        let written = directory.path().canonicalize().unwrap().join("a b");
        let read = written.with_file_name("read");
        fs::write(&read, "").unwrap();
        let _open = [fs::File::create(&written), fs::File::open(&read)];

        let mut files = OpenFiles::default();
        files.add(std::process::id());

        assert!(files.written.contains(&written), "{files:?}");
        assert!(!files.written.contains(&read), "{files:?}");
    }
}

//! Finds out with inotify(7) whether the next use of a file is a read or a change.
//!
//! A restarted node reads its data first. It appends to a log of messages and empties a scratch file without reading them.

use std::collections::{BTreeSet, HashMap};
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use rustix::fs::inotify::{self, CreateFlags, ReadFlags, Reader, WatchFlags};

#[derive(Default)]
pub(super) struct FirstUse {
    /// Created for the first file, because a user has few instances, and most runs need none.
    instance: Option<OwnedFd>,
    unused: HashMap<i32, PathBuf>,
    watched: BTreeSet<PathBuf>,
    read: BTreeSet<PathBuf>,
}

impl FirstUse {
    /// Waits for the next use of a file, unless the file is gone.
    pub(super) fn watch(&mut self, path: &Path) {
        if self.instance.is_none() {
            self.instance = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK).ok();
        }

        let uses = WatchFlags::ACCESS | WatchFlags::MODIFY | WatchFlags::ONESHOT;
        if let Some(instance) = &self.instance
            && let Ok(watch) = inotify::add_watch(instance, path, uses)
        {
            self.unused.insert(watch, path.into());
            self.watched.insert(path.into());
        }
    }

    /// Takes the events so far.
    pub(super) fn update(&mut self) {
        let Some(instance) = &self.instance else {
            return;
        };

        let mut buffer = [MaybeUninit::uninit(); 4096];
        let mut events = Reader::new(instance, &mut buffer);
        while let Ok(event) = events.next() {
            let path = self.unused.remove(&event.wd());
            if event.events().contains(ReadFlags::ACCESS) {
                self.read.extend(path);
            }
        }
    }

    /// Counts a memory map as a read, because the kernel has no event for it.
    pub(super) fn note_map(&mut self, path: &Path) {
        if self.unused.values().any(|unused| unused == path) {
            self.read.insert(path.into());
        }
    }

    /// Counts a map that is only for reading also if a change is known already, because maps are noticed late.
    pub(super) fn note_map_for_reading(&mut self, path: &Path) {
        self.read.extend(self.watched.get(path).cloned());
    }

    /// Returns true if the first use of a watched file was a read.
    pub(super) fn was_read(&self, path: &Path) -> bool {
        self.read.contains(path)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_file_that_is_rewritten_before_its_first_read_has_no_data() {
        let directory = tempfile::tempdir().unwrap();
        let [data, scratch] = ["data", "scratch"].map(|name| directory.path().join(name));
        let mut first_use = FirstUse::default();
        for path in [&data, &scratch] {
            fs::write(path, "old").unwrap();
            first_use.watch(path);
        }

        fs::read(&data).unwrap();
        fs::write(&data, "new").unwrap();
        fs::write(&scratch, "new").unwrap();
        fs::read(&scratch).unwrap();
        first_use.update();

        assert!(first_use.was_read(&data));
        assert!(!first_use.was_read(&scratch));
    }
}

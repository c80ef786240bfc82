//! Waits until a program changes a file of some directories, with inotify(7).

use std::mem::MaybeUninit;
use std::os::fd::{AsFd as _, OwnedFd};
use std::path::Path;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use rustix::fs::inotify::{self, CreateFlags, WatchFlags};

/// Changes of the files in some directories.
pub struct Writes {
    /// `None` if the user has no inotify instance left.
    instance: Option<OwnedFd>,
    first_watch: OnceLock<i32>,
    /// True once the kernel may miss a change.
    is_blind: AtomicBool,
}

impl Writes {
    /// Watches a directory, but none below it.
    pub fn in_directory(directory: &Path) -> Writes {
        let writes = Writes::of_names(directory);
        writes.add(directory);
        writes
    }

    /// Watches which files a directory has, but not what they contain.
    pub fn of_names(directory: &Path) -> Writes {
        let writes = Writes {
            instance: inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK).ok(),
            first_watch: OnceLock::new(),
            is_blind: AtomicBool::new(false),
        };
        writes.watch(directory, WatchFlags::empty());
        writes
    }

    /// Watches a further directory or file.
    pub fn add(&self, path: &Path) {
        self.watch(path, WatchFlags::MODIFY);
    }

    fn watch(&self, path: &Path, of_content: WatchFlags) {
        let changes = of_content | WatchFlags::CREATE | WatchFlags::MOVE | WatchFlags::DELETE;
        let watch = |instance| inotify::add_watch(instance, path, changes).ok();

        match self.instance.as_ref().and_then(watch) {
            Some(id) => drop(self.first_watch.set(id)),
            None => self.is_blind.store(true, Relaxed),
        }
    }

    /// Returns true as soon as a file may have changed since the last call, or false after `limit`.
    pub fn wait(&self, limit: Duration) -> bool {
        let Some(instance) = self
            .instance
            .as_ref()
            .filter(|_| !self.is_blind.load(Relaxed))
        else {
            return true;
        };

        let mut polled = [PollFd::new(instance.as_fd(), PollFlags::POLLIN)];
        if poll(
            &mut polled,
            PollTimeout::try_from(limit).unwrap_or(PollTimeout::MAX),
        ) == Ok(0)
        {
            return false;
        }

        // A busy writer must not keep this call from returning. Events that are left over end the next wait early.
        let mut events = [MaybeUninit::<u8>::uninit(); 1 << 16];
        let _ = rustix::io::read(instance, &mut events);
        true
    }

    /// Ends the current wait at once, and all later ones.
    pub fn give_up(&self) {
        self.is_blind.store(true, Relaxed);

        if let Some((instance, id)) = self.instance.as_ref().zip(self.first_watch.get()) {
            // The kernel confirms the removal with an event.
            let _ = inotify::remove_watch(instance, *id);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG: Duration = Duration::from_secs(30);

    #[test]
    fn a_watch_of_names_ignores_writes_until_their_file_is_added() {
        let directory = tempfile::tempdir().unwrap();
        let log = directory.path().join("n1.log");
        let writes = Writes::of_names(directory.path());

        std::fs::write(&log, "created").unwrap();
        assert!(writes.wait(LONG));
        std::fs::write(&log, "ignored").unwrap();
        assert!(!writes.wait(Duration::from_millis(10)));

        writes.add(&log);
        std::fs::write(&log, "announced").unwrap();
        assert!(writes.wait(LONG));
    }

    #[test]
    fn only_a_write_or_giving_up_ends_a_wait() {
        let [first, second] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let writes = Writes::in_directory(first.path());
        writes.add(second.path());
        assert!(!writes.wait(Duration::from_millis(10)));

        std::fs::write(second.path().join("n1.log"), "x").unwrap();
        assert!(writes.wait(LONG));
        assert!(!writes.wait(Duration::from_millis(10)));

        std::thread::scope(|scope| {
            let waiter = scope.spawn(|| writes.wait(LONG));
            std::thread::sleep(Duration::from_millis(50));
            writes.give_up();
            assert!(waiter.join().unwrap());
        });
    }

    #[test]
    fn a_directory_without_a_watch_may_always_have_changed() {
        assert!(Writes::in_directory("/no/such/directory".as_ref()).wait(LONG));
    }
}

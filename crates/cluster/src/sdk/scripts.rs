//! The file `sdk.jsonl`, to which the scripts of one host append their records. They may also remove or replace it.

use std::io;
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};

use super::create_directory;
use super::inbox::{Replaced, Tail};
use super::tally::Tally;
use records::run::assertions::Origin;

pub(super) const NAME: &str = "sdk.jsonl";

/// Reader of each file that bears that name.
pub(super) struct ScriptOutput {
    path: PathBuf,
    current: Tail,
    replaced: Replaced,
    /// Reports files that come and go between two looks. `None` if the user has no inotify instance left.
    watch: Option<OwnedFd>,
    /// Numbers of later files that got the name, and of those that were read.
    appeared: u64,
    opened: u64,
}

fn watch(directory: &Path) -> io::Result<OwnedFd> {
    let watch = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK)?;
    // The kernel merges equal events that follow each other. The removals keep them apart.
    inotify::add_watch(
        &watch,
        directory,
        WatchFlags::CREATE | WatchFlags::MOVE | WatchFlags::DELETE,
    )?;
    Ok(watch)
}

impl ScriptOutput {
    /// Creates the directory of `ANTITHESIS_OUTPUT_DIR`, with an empty file.
    pub(super) fn create(directory: &Path, origin: &Origin) -> io::Result<ScriptOutput> {
        create_directory(directory, 0o777)?;
        let path = directory.join(NAME);
        Ok(ScriptOutput {
            current: Tail::create(&path, origin)?,
            path,
            replaced: Replaced::default(),
            watch: watch(directory).ok(),
            appeared: 0,
            opened: 0,
        })
    }

    /// Counts some new records.
    pub(super) fn read(&mut self, tally: &mut Tally, time_ns: u64) {
        self.count_new_files();
        if let Some(earlier) = self.current.follow(&self.path) {
            self.replaced.add(earlier);
            self.opened += 1;
        }

        self.replaced.read(tally, time_ns);
        self.current.read(tally, time_ns);
    }

    fn count_new_files(&mut self) {
        let Some(watch) = &self.watch else { return };
        let mut buffer = [MaybeUninit::uninit(); 1024];
        let mut events = inotify::Reader::new(watch, &mut buffer);
        while let Ok(event) = events.next() {
            let is_new = event
                .events()
                .intersects(ReadFlags::CREATE | ReadFlags::MOVED_TO);
            let has_name = event
                .file_name()
                .is_some_and(|name| name.to_bytes() == NAME.as_bytes());
            self.appeared += u64::from(is_new && has_name);
        }
    }

    /// Counts the last records.
    pub(super) fn close(mut self, tally: &mut Tally, time_ns: u64) {
        self.read(tally, time_ns);
        self.replaced.finish(tally, time_ns);
        self.current.finish(false, tally, time_ns);

        if self.appeared > self.opened {
            let origin = &self.current.origin;
            tally.lose(format!("{origin} replaced {NAME} by something that was gone or unreadable a moment later: only append to that file"));
        }
    }
}

#[test]
fn a_file_that_came_and_went_between_two_looks_counts_as_lost() {
    use records::Lines;
    use records::run::assertions::Assertions;

    for looks in [true, false] {
        let run = tempfile::tempdir().unwrap();
        let mut tally = Tally::new(Lines::create(run.path().join(records::ASSERTIONS)).unwrap());
        let mut output = ScriptOutput::create(&run.path().join("n1"), &Origin::default()).unwrap();
        for _ in 0..3 {
            std::fs::remove_file(&output.path).unwrap();
            std::fs::write(&output.path, "a line\n").unwrap();
            if looks {
                output.read(&mut tally, 0);
            }
        }
        output.close(&mut tally, 0);

        let found = Assertions::read(run.path()).unwrap();
        assert_eq!(found.malformed.count, if looks { 3 } else { 1 });
        assert_eq!(found.lost.is_none(), looks);
    }
}

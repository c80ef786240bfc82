//! Files in which programs leave their records. They lie on no node's disk, so no fault reaches them.

use std::fs::{self, File};
use std::io::{self, BufRead as _};
use std::os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use sandbox::util::lease;

use super::tally::Tally;
use super::{create, create_directory};
use console::counts::counted;
use records::run::assertions::Origin;

/// Largest record, in bytes.
const LONGEST: usize = 16 << 20;
/// Most bytes that are read from one file.
const MOST_BYTES: u64 = 256 << 20;
/// Bytes of one read. Other files have their turn in between.
const PIECE: u64 = 1 << 18;
/// Bytes that are read twice, to notice that a script has replaced the file with `>`.
const OVERLAP: usize = 1024;
/// The library begins each record with this character, as in RFC 7464. So a record that a kill has torn spoils no other.
const SEPARATOR: char = '\u{1e}';
/// Name of the file of `ANTITHESIS_SDK_LOCAL_OUTPUT`.
pub(super) const LOCAL: &str = "local";
/// Name of the file with the library's `struct Shared`.
const SHARED: &str = "shared";

/// Reader of a file that grows.
pub(super) struct Tail {
    file: File,
    pub(super) origin: Origin,
    offset: u64,
    /// The bytes before `offset`.
    last: Vec<u8>,
    /// Beginning of a line whose end has not come yet.
    line: Vec<u8>,
}

impl Tail {
    /// Creates an empty file that every user may write to.
    pub(super) fn create(path: &Path, origin: &Origin) -> io::Result<Tail> {
        // A fork could inherit a descriptor for writing, and that would prevent a lease.
        let flags = nix::fcntl::OFlag::O_CREAT | nix::fcntl::OFlag::O_CLOEXEC;
        let file = File::from(nix::fcntl::open(
            path,
            flags,
            nix::sys::stat::Mode::S_IRWXU,
        )?);
        super::permit(path, 0o666)?;
        Ok(Tail::of(file, origin))
    }

    fn of(file: File, origin: &Origin) -> Tail {
        Tail {
            file,
            origin: origin.clone(),
            offset: 0,
            last: Vec::new(),
            line: Vec::new(),
        }
    }

    /// Moves on to the file at `path`, if a program has put another one there. Returns the reader of the earlier one.
    pub(super) fn follow(&mut self, path: &Path) -> Option<Tail> {
        let named = fs::symlink_metadata(path).ok()?;
        if !named.is_file() || named.ino() == self.file.metadata().ok()?.ino() {
            return None;
        }

        // A link that a container has made would lead to a file of the machine.
        let file = File::options()
            .read(true)
            .custom_flags(libc::O_NOFOLLOW | libc::O_NONBLOCK)
            .open(path);
        let next = Tail::of(file.ok()?, &self.origin);
        Some(std::mem::replace(self, next))
    }

    /// Counts some new lines. Returns false if there was nothing to read.
    pub(super) fn read(&mut self, tally: &mut Tally, time_ns: u64) -> bool {
        let length = self.file.metadata().map_or(self.offset, |file| file.len());
        if length == 0 || self.offset > MOST_BYTES {
            return false;
        }
        let from = self.offset - self.last.len() as u64;
        let mut bytes = vec![0; length.saturating_sub(from).min(PIECE) as usize];
        let Ok(count) = self.file.read_at(&mut bytes, from) else {
            return false;
        };
        let Some(mut new) = bytes[..count].strip_prefix(&self.last[..]) else {
            (self.offset, self.last, self.line) = (0, Vec::new(), Vec::new());
            return true;
        };
        let has_news = !new.is_empty();
        self.offset += new.len() as u64;
        self.last = bytes[count.saturating_sub(OVERLAP)..count].to_vec();
        while new.read_until(b'\n', &mut self.line).is_ok() && self.line.ends_with(b"\n") {
            self.end_line(false, tally, time_ns);
        }
        self.line.truncate(LONGEST + 1);
        if self.offset > MOST_BYTES {
            tally.refuse(
                &self.origin,
                "more than 256 MiB of records, and the rest was not read",
            );
        }
        has_news
    }

    fn end_line(&mut self, may_be_torn: bool, tally: &mut Tally, time_ns: u64) {
        let line = std::mem::take(&mut self.line);
        if line.len() > LONGEST {
            return tally.refuse(&self.origin, "a record of more than 16 MiB");
        }
        let text = String::from_utf8_lossy(&line);
        let record = text.rsplit(SEPARATOR).next().unwrap_or_default();
        tally.add(record, may_be_torn, &self.origin, time_ns);
    }

    /// Counts the rest of a file whose writers have ended.
    pub(super) fn finish(&mut self, may_be_torn: bool, tally: &mut Tally, time_ns: u64) {
        while self.read(tally, time_ns) {}
        self.end_line(may_be_torn, tally, time_ns);
    }
}

/// Files that have lost their name to another one, but may still have a writer.
#[derive(Default)]
pub(super) struct Replaced(Vec<Tail>);

impl Replaced {
    pub(super) fn add(&mut self, tail: Tail) {
        lease::release(&tail.file);
        self.0.push(tail);
    }

    pub(super) fn read(&mut self, tally: &mut Tally, time_ns: u64) {
        self.0.retain_mut(|tail| {
            let has_writer = tail.read(tally, time_ns) || !lease::take(&tail.file);
            if !has_writer {
                tail.finish(true, tally, time_ns);
            }
            has_writer
        });
    }

    pub(super) fn finish(self, tally: &mut Tally, time_ns: u64) {
        for mut tail in self.0 {
            tail.finish(true, tally, time_ns);
        }
    }
}

/// Directory for the SDKs of one node or one call.
///
/// An SDK that cannot load the library, as in Go without cgo, opens [`LOCAL`] and truncates it. It accepts no pipe. So a lease
/// holds each writer in its `open` until a new file has that name: every process then has a file of its own.
pub(super) struct Inbox {
    directory: PathBuf,
    of_library: Tail,
    local: Tail,
    is_leased: bool,
    replaced: Replaced,
}

impl Inbox {
    /// Creates the directory. `seed` is that of the library's random numbers.
    pub(super) fn create(directory: PathBuf, origin: &Origin, seed: u64) -> io::Result<Inbox> {
        create_directory(&directory, 0o755)?;
        create(
            &directory.join(SHARED),
            [seed, 0].map(u64::to_ne_bytes).as_flattened(),
            0o666,
        )?;
        let local = Tail::create(&directory.join(LOCAL), origin)?;
        Ok(Inbox {
            of_library: Tail::create(&directory.join("records"), origin)?,
            is_leased: lease::take(&local.file),
            local,
            replaced: Replaced::default(),
            directory,
        })
    }

    /// Returns true if a program waits to open the local output. Inotify shows that only afterwards.
    pub(super) fn is_opened(&self) -> bool {
        self.is_leased && lease::is_wanted(&self.local.file)
    }

    fn replace_local(&mut self) -> io::Result<()> {
        let aside = self.directory.join("next");
        let next = Tail::create(&aside, &self.local.origin)?;
        let is_leased = lease::take(&next.file);
        fs::rename(aside, self.directory.join(LOCAL))?;
        self.is_leased = is_leased;
        self.replaced.add(std::mem::replace(&mut self.local, next));
        Ok(())
    }

    /// Counts some new records.
    pub(super) fn read(&mut self, tally: &mut Tally, time_ns: u64) {
        if let Some(earlier) = self.local.follow(&self.directory.join(LOCAL)) {
            self.replaced.add(earlier);
            self.is_leased = false;
        }

        self.replaced.read(tally, time_ns);
        self.of_library.read(tally, time_ns);
        if !self.is_leased {
            self.local.read(tally, time_ns);
        } else if self.is_opened() {
            // After an error the writer waits for the next look.
            let _ = self.replace_local();
        }
    }

    /// Counts the last records, and deletes the directory.
    pub(super) fn close(mut self, tally: &mut Tally, time_ns: u64) {
        self.read(tally, time_ns);
        self.replaced.finish(tally, time_ns);
        self.of_library.finish(true, tally, time_ns);
        self.local.finish(true, tally, time_ns);

        let shared = fs::read(self.directory.join(SHARED)).unwrap_or_default();
        if let Some(lost @ 1..) = shared.last_chunk().copied().map(u64::from_ne_bytes) {
            tally.lose(format!("{} could not write {}: the results disk was full, or it had reached a limit on files", self.local.origin, counted(lost, "record")));
        }
        let _ = fs::remove_dir_all(&self.directory);
    }
}

//! Writer of the history file.
//!
//! The recorder writes events as they happen. If a run crashes, the events before the crash can
//! still be checked.

use std::fs::File;
use std::io::{self, BufWriter};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use checker::Event;
use checker::history::jsonl::Writer;

use console::exit::Error;

/// Shortest time between two flushes. A killed harness loses about this much of the history.
const FLUSH_EVERY: Duration = Duration::from_millis(20);

/// Name of the event that begins an open loop. Its value has the `rate`, in operations a second. The
/// operation with number n, counted from 0, should begin n / rate seconds after that event.
pub const OPEN_LOOP: &str = "open-loop";

/// Name of the event after which clients only test whether watches catch up, leases and locks expire, and sessions work.
/// These requests have pauses between them, so they are no part of the load. A run that needs none lacks this event.
pub const END_OF_LOAD: &str = "end-of-load";

/// Writer of the history file.
///
/// It keeps no events in memory, because a long run would fill it. The checks read the file.
pub struct Recorder {
    path: PathBuf,
    file: Writer<BufWriter<File>>,
    flushed: Instant,
    failed: Option<io::Error>,
    /// Index of the next event.
    next: u64,
}

impl Recorder {
    /// Creates the file in the run's folder.
    ///
    /// # Errors
    /// Exit code 73 if the file cannot be created.
    pub fn create(folder: &Path) -> Result<Recorder, Error> {
        let path = folder.join(crate::HISTORY);
        let file = File::create(&path).map_err(|error| crate::cannot_write(&path, &error))?;
        let file = Writer::new(BufWriter::with_capacity(1 << 16, file));
        Ok(Recorder {
            path,
            file,
            flushed: Instant::now(),
            failed: None,
            next: 0,
        })
    }

    /// Appends an event and returns it with its index, which this method assigns. `revision` is that of the
    /// value that the operation wrote or read, if the database reports it.
    pub fn append(&mut self, mut event: Event, revision: Option<u64>) -> Event {
        event.index = self.next;
        self.next += 1;
        if self.failed.is_none() {
            let written = match revision {
                None => self.file.append(&event),
                Some(revision) => self.file.append_with_revision(&event, revision),
            };
            self.failed = written.err();
        }
        event
    }

    /// Flushes the file if the last flush was at least 20 ms ago. The caller calls this when it has
    /// nothing else to do.
    pub fn idle(&mut self) {
        if self.flushed.elapsed() >= FLUSH_EVERY {
            self.flush();
        }
    }

    fn flush(&mut self) {
        self.flushed = Instant::now();
        if self.failed.is_none() {
            self.failed = self.file.flush().err();
        }
    }

    /// Returns true after a failed write. The run should then end and keep what was recorded.
    pub fn has_failed(&self) -> bool {
        self.failed.is_some()
    }

    /// Flushes and closes the file.
    ///
    /// # Errors
    /// Exit code 73 if an event could not be written. The file then holds all events before that
    /// one.
    pub fn finish(mut self) -> Result<(), Error> {
        self.flush();
        let failed = self.failed.take();
        failed.map_or(Ok(()), |error| Err(crate::cannot_write(&self.path, &error)))
    }
}

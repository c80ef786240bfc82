//! Gives the lines of all logs the run's time, by noting when each log grew.
//!
//! The stamper never reads a log, and stands between no program and its log. So it costs the same
//! however much a program writes, and it can neither slow a program down nor lose its last words.

use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant, SystemTime};

use cluster::os::writes::Writes;
use console::exit::{self, Error};
use records::plan::Plan;
use records::run::logs::{Log, Source, Stamp};
use stdx::clock::nanos;

/// Shortest interval at which the stamper looks at the logs. A line's time is late by at most this much, on
/// a machine that runs the harness.
const EVERY: Duration = Duration::from_millis(5);
/// The same at the cadence of the swarm, where many runs share the machine.
const IN_EPISODE: Duration = Duration::from_millis(25);
/// Longest interval. The kernel announces no write through a memory map.
const UNANNOUNCED: Duration = Duration::from_millis(500);

/// Thread that stamps the logs of a run. When it is dropped, it stamps the last lines and ends.
pub struct Stamper {
    stop: mpsc::Sender<()>,
    writes: Arc<Writes>,
    thread: Option<JoinHandle<()>>,
}

impl Stamper {
    /// Starts to stamp all logs of the run in `folder`, also those that appear later.
    ///
    /// # Errors
    /// The thread cannot be started: exit code 70.
    pub fn start(folder: &Path, began: Instant, plan: &Plan) -> Result<Stamper, Error> {
        let interval = if plan.is_aimed() {
            IN_EPISODE
        } else {
            plan.limits().stretched(EVERY)
        };

        let mut logs = Logs::new(folder, began);
        let directory = Log::directory(folder);
        // After an error the stamper polls, and the start of the first node reports the problem.
        let _ = std::fs::create_dir_all(&directory);
        // The directory also has files that change far more often than the logs, such as the nodes' evidence.
        let writes = Arc::new(Writes::of_names(&directory));
        let (stop, stopped) = mpsc::channel();

        let awaited = writes.clone();
        let watch = move || {
            // A new log may grow before its watch begins.
            let mut are_all_watched = false;
            while stopped.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
                if are_all_watched {
                    awaited.wait(UNANNOUNCED);
                }
                let new_logs = logs.stamp();
                new_logs.iter().for_each(|log| awaited.add(log));
                are_all_watched = new_logs.is_empty();
            }
            logs.stamp();
        };

        let thread = thread::Builder::new().name("log stamps".into());
        let thread = thread.spawn(watch).map_err(|error| {
            Error::new(exit::INTERNAL, format!("cannot start a thread: {error}"))
        })?;
        Ok(Stamper {
            stop,
            writes,
            thread: Some(thread),
        })
    }
}

impl Drop for Stamper {
    fn drop(&mut self) {
        let _ = self.stop.send(());
        self.writes.give_up();
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

/// Logs of a run, with the length that the last stamp of each has.
struct Logs {
    folder: PathBuf,
    began: Instant,
    began_utc: String,
    stamped: BTreeMap<Source, u64>,
}

impl Logs {
    fn new(folder: &Path, began: Instant) -> Logs {
        let began_utc = humantime::format_rfc3339_millis(SystemTime::now() - began.elapsed());
        Logs {
            folder: folder.to_owned(),
            began,
            began_utc: began_utc.to_string(),
            stamped: BTreeMap::new(),
        }
    }

    /// Returns the logs that no earlier call has seen.
    fn stamp(&mut self) -> Vec<PathBuf> {
        let mut new_logs = Vec::new();
        let logs = Log::all(&self.folder);
        // Read the clock after the lengths, so that no line gets a time before it was written.
        let time_ns = nanos(self.began.elapsed());
        for log in logs {
            let stamped = *self.stamped.entry(log.source.clone()).or_insert_with(|| {
                new_logs.push(log.path.clone());
                0
            });
            // A script that writes to `/dev/stderr` opens the log again, and empties it.
            let is_new = stamped == 0 || log.bytes < stamped;
            // No check needs the stamps, so a failed write only waits for the next look.
            if log.bytes != stamped && self.write(&log, time_ns, is_new).is_ok() {
                self.stamped.insert(log.source, log.bytes);
            }
        }
        new_logs
    }

    /// Appends a stamp, or begins the file anew. The file does not stay open, because large
    /// clusters need the descriptors.
    fn write(&self, log: &Log, time_ns: u64, is_new: bool) -> io::Result<()> {
        let first = is_new.then(|| (0, 0, Some(self.began_utc.clone())));
        let mut lines = Vec::new();
        for (time_ns, bytes, utc) in first.into_iter().chain([(time_ns, log.bytes, None)]) {
            let stamp = Stamp {
                time_ns,
                bytes,
                utc,
            };
            serde_json::to_writer(&mut lines, &stamp)?;
            lines.push(b'\n');
        }
        let mut file = OpenOptions::new();
        file.create(true).write(true);
        file.truncate(is_new).append(!is_new);
        file.open(log.stamps_path())?.write_all(&lines)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn lengths(folder: &Path) -> Vec<Vec<u64>> {
        let of = |log: &Log| log.stamps().map(|stamp| stamp.bytes).collect();
        Log::all(folder).iter().map(of).collect()
    }

    #[test]
    fn a_log_gets_a_stamp_whenever_it_grew_and_new_ones_when_it_was_emptied() {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join("nodes")).unwrap();
        let mut logs = Logs::new(folder.path(), Instant::now());
        let mut write = |text: &str| {
            fs::write(folder.path().join("nodes/n1.log"), text).unwrap();
            logs.stamp();
            lengths(folder.path()).concat()
        };
        assert_eq!(write("one\n"), [0, 4]);
        assert_eq!(write("one\n"), [0, 4]);
        assert_eq!(write("one\ntwo\n"), [0, 4, 8]);
        assert_eq!(write("new\n"), [0, 4]);
    }

    #[test]
    fn the_last_words_are_stamped_and_the_log_stays_as_it_is() {
        let folder = tempfile::tempdir().unwrap();
        let stamper = Stamper::start(
            folder.path(),
            Instant::now(),
            &verdict::fixture::valid().plan,
        )
        .unwrap();
        let log = folder.path().join("nodes/clients.log");
        fs::write(&log, b"\xff end").unwrap();
        drop(stamper);
        assert_eq!(lengths(folder.path()), [[0, 5]]);
        assert_eq!(fs::read(&log).unwrap(), b"\xff end");
    }
}

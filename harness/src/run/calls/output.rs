//! Copies the output of calls into one log, line by line and within limits.
//!
//! Each call writes to a pipe. A file could fill the disk, and `> /dev/stderr` would empty it.

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use sandbox::process::last_lines;

use cluster::log_search;
use records::calls;
use util::excerpt::excerpt;

/// Bytes of the log that one call gets. Its last lines follow them.
const PER_CALL: usize = 1 << 20;
/// Size of the log from which calls add only their last lines.
const PER_RUN: u64 = 256 << 20;
/// Bytes at the end of an output that are always at hand. Longer lines are divided.
const END: usize = 16 << 10;
/// Capacity of a pipe.
const PIECE: u64 = 64 << 10;

/// Output of one call.
pub(super) struct Output {
    /// The named pipe.
    pub(super) path: PathBuf,
    pipe: File,
    log: File,
    label: String,
    /// Bytes that it may still add to the log.
    room: usize,
    /// Beginning of a line whose end has not come yet.
    line: Vec<u8>,
    end: Vec<u8>,
    /// Functions in which the call has crashed. [`Output::finish`] finds them.
    pub(super) place: Vec<String>,
}

impl Output {
    /// Creates the pipe of the call with this number. `label` begins each of its lines in the log.
    pub(super) fn create(run: &Path, number: u64, label: &str) -> io::Result<Output> {
        let log = File::options()
            .create(true)
            .append(true)
            .open(run.join(calls::LOG))?;
        let room = if log.metadata()?.len() < PER_RUN {
            PER_CALL
        } else {
            0
        };
        let path = run.join(format!("nodes/call-{number}.pipe"));
        nix::unistd::mkfifo(&path, nix::sys::stat::Mode::S_IRWXU)?;
        // A call that runs as another user opens it again as `/dev/stderr`.
        fs::set_permissions(&path, fs::Permissions::from_mode(0o622))?;
        // With both ends here, no other `open` of the pipe waits.
        let pipe = File::options()
            .read(true)
            .write(true)
            .custom_flags(libc::O_NONBLOCK)
            .open(&path)?;
        Ok(Output {
            path,
            pipe,
            log,
            label: excerpt(label, 300),
            room,
            line: Vec::new(),
            end: Vec::new(),
            place: Vec::new(),
        })
    }

    /// Takes what is in the pipe.
    pub(super) fn read(&mut self) {
        let mut new = Vec::new();
        // The read ends with an error when the pipe is empty.
        let _ = (&self.pipe).take(PIECE).read_to_end(&mut new);
        self.end.extend_from_slice(&new);
        self.end.drain(..self.end.len().saturating_sub(END));
        if self.room == 0 || new.is_empty() {
            return;
        }
        self.line.append(&mut new);
        let whole = match self.line.iter().rposition(|byte| *byte == b'\n') {
            Some(at) => at + 1,
            None if self.line.len() > END => self.line.len(),
            None => return,
        };
        let rest = self.line.split_off(whole);
        let lines = std::mem::replace(&mut self.line, rest);
        self.room = self
            .room
            .saturating_sub(self.write(&String::from_utf8_lossy(&lines)));
    }

    /// Adds lines to the log. Returns the number of bytes.
    fn write(&self, text: &str) -> usize {
        let mut lines = String::new();
        for line in text.lines() {
            if lines.len() < PER_CALL {
                lines += &format!("{}: {}\n", self.label, excerpt(line, usize::MAX));
            }
        }
        // No check reads the log. On a full disk the history ends the run.
        let _ = (&self.log).write_all(lines.as_bytes());
        lines.len()
    }

    /// Ends the call's part of the log. `problem` says how it ended, unless it succeeded. Returns its last lines.
    pub(super) fn finish(&mut self, problem: Option<&str>) -> String {
        self.read();
        if problem.is_some() {
            let text = String::from_utf8_lossy(&self.end);
            let mut lines = Vec::from_iter(text.lines().map(String::from));

            self.place = log_search::take_place(&mut lines);
            self.end = lines.join("\n").into();
        }

        let last = |lines| {
            Vec::from_iter(
                last_lines(&self.end, lines)
                    .iter()
                    .map(|line| excerpt(line, 300)),
            )
            .join("\n")
        };
        let last = last(if problem.is_some() { 20 } else { 1 });
        let rest = std::mem::take(&mut self.line);
        match self.room {
            0 => self.write(&format!(
                "[the output has reached its limit; its end follows]\n{last}"
            )),
            _ => self.write(&String::from_utf8_lossy(&rest)),
        };
        if let Some(problem) = problem {
            self.write(&format!("[{problem}]"));
        }
        last
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}

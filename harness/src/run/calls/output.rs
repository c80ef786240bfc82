//! Copies the output of calls into one log, line by line and within limits.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::Path;

use sandbox::process::last_lines;

use cluster::network::addresses::RunAddresses;
use cluster::tools::{self, Tool};
use console::excerpt::excerpt;
use records::run::calls;

/// Bytes of the log that one call gets. Its last lines follow them.
const PER_CALL: usize = 1 << 20;
/// Size of the log from which calls add only their last lines.
const PER_RUN: u64 = 256 << 20;
/// Bytes at the end of an output that are always at hand. Longer lines are divided.
const END: usize = 16 << 10;

/// Output of one call.
pub(super) struct Output {
    /// The pipe, whose lines are searched.
    pub(super) searched: tools::Output,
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
    /// Creates the pipe of a call. `label` begins each of its lines in the log.
    pub(super) fn create(addresses: &RunAddresses, tool: Tool, label: &str) -> io::Result<Output> {
        let log = File::options()
            .create(true)
            .append(true)
            .open(addresses.folder().join(calls::LOG))?;
        let room = if log.metadata()?.len() < PER_RUN {
            PER_CALL
        } else {
            0
        };
        Ok(Output {
            searched: tools::Output::with_pipe(addresses.tools(), tool)?,
            log,
            label: excerpt(label, 300),
            room,
            line: Vec::new(),
            end: Vec::new(),
            place: Vec::new(),
        })
    }

    pub(super) fn path(&self) -> &Path {
        self.searched.path()
    }

    /// Takes what is in the pipe.
    pub(super) fn read(&mut self) {
        let mut new = self.searched.read();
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
        let written = self.write_up_to(self.room, &String::from_utf8_lossy(&lines));
        self.room = self.room.saturating_sub(written);
    }

    fn write(&self, text: &str) {
        self.write_up_to(PER_CALL, text);
    }

    /// Adds lines to the log until they fill the `room`. Returns the number of bytes.
    fn write_up_to(&self, room: usize, text: &str) -> usize {
        let mut lines = String::new();
        for line in text.lines() {
            if lines.len() < room {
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
        }
        if let Some(problem) = problem {
            self.write(&format!("[{problem}]"));
        }
        last
    }
}

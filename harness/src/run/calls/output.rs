//! Copies the output of calls into one log, line by line and within limits.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::Path;

use checker::Kind;
use sandbox::process::last_lines;

use cluster::network::addresses::RunAddresses;
use cluster::tools::{self, Tool};
use console::excerpt::excerpt;
use records::run::calls::{self, CallValue};

/// Bytes of the log that one call gets. Its last lines follow them.
const PER_CALL: usize = 1 << 20;
/// Size of the log from which calls add only their last lines.
const PER_RUN: u64 = 256 << 20;
/// Bytes at the end of an output that are always at hand. Longer lines are divided.
pub(in crate::run) const END: usize = 16 << 10;

/// Output of one call.
pub(in crate::run) struct Output {
    /// The pipe, whose lines are searched.
    pub(in crate::run) searched: tools::Output,
    log: File,
    label: String,
    /// Bytes that it may still add to the log.
    room: usize,
    /// Beginning of a line whose end has not come yet.
    line: Vec<u8>,
    end: Vec<u8>,
}

impl Output {
    /// Creates the pipe of a call. `label` begins each of its lines in the log.
    pub(in crate::run) fn create(
        addresses: &RunAddresses,
        tool: Tool,
        label: &str,
    ) -> io::Result<Output> {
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
        })
    }

    pub(in crate::run) fn path(&self) -> &Path {
        self.searched.path()
    }

    /// Takes what is in the pipe.
    pub(in crate::run) fn read(&mut self) {
        let new = self.searched.read();
        self.keep(new);
    }

    /// Takes output that has not come through the pipe.
    pub(in crate::run) fn add(&mut self, bytes: &[u8]) {
        self.searched.add(bytes);
        self.keep(bytes.into());
    }

    fn keep(&mut self, mut new: Vec<u8>) {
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
    /// The second result has the functions in which the call has crashed.
    pub(super) fn finish(&mut self, problem: Option<&str>) -> (String, Vec<String>) {
        self.read();
        let (last, place) = last_words(&self.end, problem.is_some());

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
        (last, place)
    }

    /// Finishes the output of the call with this number, and returns the value of its completion in the history.
    pub(in crate::run) fn complete(
        &mut self,
        call: u64,
        kind: Kind,
        problem: Option<&str>,
        exit_code: Option<i32>,
    ) -> CallValue {
        let (output, place) = self.finish(problem);
        if kind == Kind::Fail {
            self.searched.failed();
        }
        CallValue {
            call,
            output,
            exit_code,
            place,
        }
    }
}

/// Returns the last lines of a call's output, and the functions in which the call has crashed.
pub(in crate::run) fn last_words(end: &[u8], has_problem: bool) -> (String, Vec<String>) {
    let text = String::from_utf8_lossy(end);
    let mut lines = Vec::from_iter(text.lines().map(String::from));
    let place = if has_problem {
        log_search::take_place(&mut lines)
    } else {
        Vec::new()
    };

    let last = last_lines(
        lines.join("\n").as_bytes(),
        if has_problem { 20 } else { 1 },
    );
    let last = Vec::from_iter(last.iter().map(|line| excerpt(line, 300)));
    (last.join("\n"), place)
}

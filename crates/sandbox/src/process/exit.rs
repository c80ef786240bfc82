//! Descriptions of how a process ended: `killed by signal 9 (SIGKILL)`, or
//! `exited with 65: <last line of its log>`.

use std::fmt;
use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::ExitStatus;

use nix::sys::signal::Signal;

/// Begins the last line of a program in Rust that panicked. The line before it has the reason.
const HINT: &str = "note: run with `RUST_BACKTRACE";

/// Number of bytes at the end of a log in which its last line is searched.
const TAIL: u64 = 4096;

/// The end of a process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exit {
    /// The exit status from the kernel.
    pub status: ExitStatus,
    /// The last line that the process printed. `None` if it printed nothing.
    pub last_line: Option<String>,
}

impl Exit {
    /// Combines a status with the last line of the log. Only lines after offset `begin`, in bytes,
    /// count.
    pub(super) fn read(status: ExitStatus, log: &Path, begin: u64) -> Exit {
        // If the log cannot be read, the status is still useful.
        Exit {
            status,
            last_line: last_line(log, begin).ok().flatten(),
        }
    }

    /// Returns the signal that killed the process. `None` if it exited by itself.
    pub fn signal(&self) -> Option<i32> {
        self.status.signal()
    }

    /// Returns the exit code. `None` if a signal killed the process.
    pub fn code(&self) -> Option<i32> {
        self.status.code()
    }

    /// Describes the end without the last line: `exited with 65`.
    pub fn status_only(&self) -> String {
        match self
            .signal()
            .map(|number| (number, Signal::try_from(number)))
        {
            Some((number, Ok(signal))) => format!("killed by signal {number} ({signal})"),
            Some((number, Err(_))) => format!("killed by signal {number}"),
            None => format!("exited with {}", self.code().unwrap_or_default()),
        }
    }
}

impl fmt::Display for Exit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.status_only())?;
        // The sender of SIGKILL knows the reason. For other ends, the last line may explain it.
        if self.status.success() || self.signal() == Some(Signal::SIGKILL as i32) {
            return Ok(());
        }
        match &self.last_line {
            Some(line) => write!(f, ": {line}"),
            None => f.write_str(", having printed nothing"),
        }
    }
}

fn last_line(log: &Path, begin: u64) -> std::io::Result<Option<String>> {
    let mut file = File::open(log)?;
    let end = file.metadata()?.len();
    file.seek(SeekFrom::Start(
        begin.max(end.saturating_sub(TAIL)).min(end),
    ))?;
    let mut tail = vec![];
    file.take(TAIL).read_to_end(&mut tail)?;
    let text = String::from_utf8_lossy(&tail);
    Ok(text
        .lines()
        .map(str::trim)
        .rfind(|line| !line.is_empty() && !line.starts_with(HINT))
        .map(str::to_owned))
}

/// Returns the last lines of a program's output, at most `most` of them.
pub fn last_lines(output: &[u8], most: usize) -> Vec<String> {
    let text = String::from_utf8_lossy(output);
    // Python underlines each frame of a traceback.
    let has_words = |line: &&str| !line.trim_matches([' ', '^', '~']).is_empty();
    let lines: Vec<&str> = text.lines().filter(has_words).collect();
    let last = &lines[lines.len().saturating_sub(most)..];
    last.iter().map(ToString::to_string).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reported(raw: i32, log: &str, begin: u64) -> String {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("log");
        std::fs::write(&path, log).unwrap();
        Exit::read(ExitStatus::from_raw(raw), &path, begin).to_string()
    }

    #[test]
    fn an_exit_tells_code_and_last_line() {
        assert_eq!(
            reported(65 << 8, "a\nthe log is damaged\n\n", 0),
            "exited with 65: the log is damaged"
        );
        assert_eq!(reported(0, "bye\n", 0), "exited with 0");
        assert_eq!(reported(9, "bye\n", 0), "killed by signal 9 (SIGKILL)");
        let hint = "note: run with `RUST_BACKTRACE=1` environment variable to display a backtrace";
        assert_eq!(
            reported(
                6,
                &format!("panicked at x:\n5 conflicts with 4\n{hint}\n"),
                0
            ),
            "killed by signal 6 (SIGABRT): 5 conflicts with 4"
        );
    }

    #[test]
    fn lines_of_an_earlier_process_are_not_its_own() {
        assert_eq!(
            reported(1 << 8, "old\n", 4),
            "exited with 1, having printed nothing"
        );
        assert_eq!(
            reported(1 << 8, "old\n", 400),
            "exited with 1, having printed nothing"
        );
        let long = "x".repeat(10_000) + "\nend";
        assert_eq!(reported(1 << 8, &long, 0), "exited with 1: end");
    }
}

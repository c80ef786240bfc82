//! Makes programs flush each line that they print to one file, as they do on a terminal.
//!
//! A real pseudo-terminal would pass the lines on only after the program has gone on, and would turn on pagers, colours and
//! columns. So the file stays a file, and only the calls by which a runtime chooses its buffer find a terminal:
//!
//! - glibc asks `fstat` for the device (`_IO_file_doallocate`), and flushes each line on a pseudo-terminal.
//! - Interpreters call `isatty` for standard output when they start, and then for standard error.
//!
//! All other calls of `isatty` still find a file.

use std::collections::HashSet;
use std::fs::{self, File};
use std::io;
use std::mem::offset_of;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use libc::{STDERR_FILENO, STDOUT_FILENO};

use super::{Call, Condition, Interceptor, Job, Pattern};
use crate::util::sync::lock;

/// Beginnings of the names of the interpreters that have buffers of their own.
const INTERPRETERS: [&str; 3] = ["perl", "python", "ruby"];

/// Major device number of pseudo-terminals.
const PSEUDO_TERMINAL: u32 = 136;

pub(crate) struct Terminal {
    /// Canonical path of the file.
    file: PathBuf,
    /// The interpreters that have chosen their buffers. Their further calls come from scripts.
    started: Mutex<HashSet<i32>>,
}

impl Terminal {
    pub(crate) fn new(file: PathBuf) -> Terminal {
        Terminal {
            file,
            started: Mutex::default(),
        }
    }

    fn comes_from_start_of_interpreter(&self, call: &Call) -> bool {
        let program = fs::read_link(format!("/proc/{}/exe", call.thread)).unwrap_or_default();
        let name = program.file_name().unwrap_or_default().to_string_lossy();
        if !INTERPRETERS.iter().any(|it| name.starts_with(it)) {
            return false;
        }

        let mut started = lock(&self.started);
        if call.arguments[0] as i32 == STDERR_FILENO {
            started.insert(call.thread);
        }
        !started.contains(&call.thread)
    }
}

impl Interceptor for Terminal {
    fn patterns(&self) -> Vec<Pattern> {
        let mut patterns =
            Vec::from(
                [libc::SYS_fstat, libc::SYS_newfstatat].map(|number| Pattern {
                    number,
                    conditions: vec![equal(0, STDOUT_FILENO as u32)],
                }),
            );
        for descriptor in [STDOUT_FILENO, STDERR_FILENO] {
            patterns.extend([libc::TCGETS, libc::TCGETS2].map(|request| Pattern {
                number: libc::SYS_ioctl,
                conditions: vec![equal(0, descriptor as u32), equal(1, request as u32)],
            }));
        }
        patterns
    }

    fn answer(self: Arc<Self>, call: Call) -> Option<Job> {
        let output = fs::read_link(format!("/proc/{}/fd/1", call.thread));
        let is_to_file = output.is_ok_and(|path| path == self.file);

        let is_answered = match call.number {
            libc::SYS_ioctl => self.comes_from_start_of_interpreter(&call) && is_to_file,
            libc::SYS_fstat => is_to_file && describe(&call, call.arguments[1]).is_ok(),
            _ => is_to_file && describe(&call, call.arguments[2]).is_ok(),
        };
        if is_answered {
            call.reply(Ok(0));
        }
        None
    }
}

fn equal(argument: usize, value: u32) -> Condition {
    Condition::Bits {
        argument,
        mask: u32::MAX,
        value,
    }
}

/// Writes the `struct stat` of a pseudo-terminal to an address of the caller.
fn describe(call: &Call, address: u64) -> io::Result<()> {
    let mut stat = [0; size_of::<libc::stat>()];
    let mode = libc::S_IFCHR | 0o620;
    let device = libc::makedev(PSEUDO_TERMINAL, 0);
    stat[offset_of!(libc::stat, st_mode)..][..4].copy_from_slice(&mode.to_ne_bytes());
    stat[offset_of!(libc::stat, st_rdev)..][..8].copy_from_slice(&device.to_ne_bytes());

    let memory = format!("/proc/{}/mem", call.thread);
    let memory = File::options().write(true).open(memory)?;
    // After a signal, the caller may use that memory for something else.
    if !call.still_waits() {
        return Err(io::ErrorKind::Interrupted.into());
    }
    memory.write_all_at(&stat, address)
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;
    use crate::seccomp::{intercept, problem};

    #[test]
    fn lines_are_flushed_although_no_script_finds_a_terminal() {
        if problem().is_some() {
            crate::util::left_out("this machine allows no seccomp listener");
            return;
        }
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().canonicalize().unwrap().join("output");

        // Each program bypasses its buffer for the second line. `sed` prints it to standard error.
        let script = r#"exec >>"$0"
            perl -e 'print -t STDOUT ? "terminal\n" : "1\n"; syswrite STDOUT, "2\n"'
            printf '3\n4\n' | sed -n -e 1p -e '2w /dev/stderr' 2>&1
            [ -t 1 ] || echo 5"#;
        let mut shell = Command::new("sh");
        shell.args(["-c", script]).arg(&path);
        intercept(&mut shell, vec![Arc::new(Terminal::new(path.clone()))]).unwrap();

        assert!(shell.status().unwrap().success());
        assert_eq!(fs::read_to_string(path).unwrap(), "1\n2\n3\n4\n5\n");
    }
}

//! Finds out whether processes run a certain program: a binary, a script or a jar, or a copy of it.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, File, Metadata};
use std::io::{self, BufRead as _, BufReader, Read as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use crate::process::descendants::Descendant;
use crate::seccomp::{Call, Condition, Interceptor, Job, Pattern};
use crate::util::sync::lock;

const EXECS: [libc::c_long; 2] = [libc::SYS_execve, libc::SYS_execveat];

/// Looks out for one program. A script that ends with `exec` leaves no trace in /proc, so only a lookout in the
/// surroundings of its process can see it.
#[derive(Debug)]
pub struct Lookout {
    program: PathBuf,
    file: Metadata,
    other: Option<Metadata>,
    /// True if an interpreter reads it: a script or a jar.
    is_interpreted: bool,
    /// Processes that ran the program when they called `exec`.
    heirs: Mutex<BTreeSet<u32>>,
}

fn is_same(a: &Metadata, b: &Metadata) -> bool {
    (a.dev(), a.ino()) == (b.dev(), b.ino())
}

impl Lookout {
    /// Looks out for `program`. `other` never counts as its copy, because two releases often have equal start scripts.
    ///
    /// # Errors
    /// The program cannot be read.
    pub fn new(program: &Path, other: Option<&Path>) -> io::Result<Lookout> {
        let mut magic = Vec::new();
        File::open(program)?.take(4).read_to_end(&mut magic)?;
        Ok(Lookout {
            program: program.into(),
            file: fs::metadata(program)?,
            other: other.and_then(|other| fs::metadata(other).ok()),
            is_interpreted: magic != b"\x7fELF",
            heirs: Mutex::default(),
        })
    }

    /// Returns true if a file is the program, or a copy of it.
    pub fn matches(&self, path: &Path) -> bool {
        fs::metadata(path).is_ok_and(|file| {
            let is_other = self
                .other
                .as_ref()
                .is_some_and(|other| is_same(other, &file));
            let may_be_copy = file.is_file() && file.len() == self.file.len() && !is_other;
            is_same(&file, &self.file) || may_be_copy && self.equals(path).unwrap_or(false)
        })
    }

    fn equals(&self, path: &Path) -> io::Result<bool> {
        let mut own = BufReader::with_capacity(1 << 20, File::open(&self.program)?);
        let mut copy = File::open(path)?;
        loop {
            let mut piece = vec![0; own.fill_buf()?.len()];
            copy.read_exact(&mut piece)?;
            if piece.is_empty() || piece != own.buffer() {
                return Ok(piece.is_empty());
            }
            own.consume(piece.len());
        }
    }

    /// Returns true if one of the processes below a keeper runs the program, or was started by it.
    pub(super) fn finds(&self, processes: &[Descendant], keeper: u32) -> bool {
        let heirs = lock(&self.heirs).clone();
        // A daemon forks once more and lets the heir end. The keeper then adopts it.
        let is_daemon =
            |one: &Descendant| one.is_worker && one.parent == keeper && !heirs.is_empty();
        processes
            .iter()
            .any(|one| heirs.contains(&one.pid) || is_daemon(one) || self.is_run_by(one.pid))
    }

    fn is_run_by(&self, pid: u32) -> bool {
        let process = PathBuf::from(format!("/proc/{pid}"));
        let line = fs::read(process.join("cmdline")).unwrap_or_default();
        let path = |word: &[u8]| PathBuf::from(OsStr::from_bytes(word));
        let Ok(executable) = fs::metadata(process.join("exe")) else {
            // Without CAP_SYS_PTRACE, as in a container, root sees only the command line of another user's process.
            let words = line.split(|byte| [0, b':'].contains(byte));
            let mut words = words.take(if self.is_interpreted { usize::MAX } else { 1 });
            return words.any(|word| self.matches(&path(word)));
        };
        // Before its first `exec`, a process has our own command line, which may name the program.
        if fs::metadata("/proc/self/exe").is_ok_and(|own| is_same(&own, &executable)) {
            return false;
        }
        let mut files = BTreeSet::from([process.join("exe")]);
        if self.is_interpreted {
            // Shells and Java keep their files open. Python does not, but its script is the first file that it is given.
            let open = fs::read_dir(process.join("fd")).into_iter().flatten();
            files.extend(open.flatten().map(|entry| entry.path()));
            let words = line
                .split(|byte| *byte == 0)
                .skip(1)
                .take_while(|word| *word != b"-c");
            files.extend(
                words
                    .map(|word| process.join("cwd").join(path(word)))
                    .find(|file| file.is_file()),
            );
        } else {
            // A loader or an emulator maps the program.
            let maps = fs::read_to_string(process.join("maps")).unwrap_or_default();
            files.extend(
                maps.lines()
                    .filter_map(|map| Some(PathBuf::from(&map[map.find('/')?..]))),
            );
        }
        files.iter().any(|file| self.matches(file))
    }
}

impl Interceptor for Lookout {
    fn patterns(&self) -> Vec<Pattern> {
        // A private clock repeats the call with its mark.
        let pattern = |number| Pattern {
            number,
            conditions: vec![Condition::Unmarked(5)],
        };
        EXECS.map(pattern).into()
    }

    fn observe(&self, call: &Call) {
        if EXECS.contains(&call.number) && self.is_run_by(call.thread as u32) {
            lock(&self.heirs).insert(call.thread as u32);
        }
    }

    fn answer(self: Arc<Self>, _: Call) -> Option<Job> {
        None
    }
}

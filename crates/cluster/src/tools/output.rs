//! Takes the output of one call: searches all of it, and keeps its beginning and its end.
//!
//! A command writes to a pipe. A file could fill the disk, and `> /dev/stderr` would empty it.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use console::terminal::without_controls;
use records::run::cause::Status;
use sandbox::process::{Exit, last_lines};
use stdx::sync::lock;
use tokio::net::unix::pipe;

use super::{Tool, Tools};
use log_search::{CommandSearch, Found, Rule};

/// Bytes that are kept of the beginning of an output.
const HEAD_BYTES: usize = 1 << 20;
/// The same for its end.
const TAIL_BYTES: usize = 16 << 10;
/// Most bytes of one read. An unprivileged program cannot make a pipe larger.
const PIECE_BYTES: u64 = 1 << 20;
/// Time between two looks at a silent command.
const LOOK_EVERY: Duration = Duration::from_millis(10);

/// The kept part of an output.
#[derive(Debug, Default)]
pub struct Printed {
    head: Vec<u8>,
    tail: Vec<u8>,
    has_gap: bool,
}

impl Printed {
    fn add(&mut self, bytes: &[u8]) {
        let (first, rest) = bytes.split_at(bytes.len().min(HEAD_BYTES - self.head.len()));
        self.head.extend_from_slice(first);
        self.tail.extend_from_slice(rest);

        let surplus = self.tail.len().saturating_sub(TAIL_BYTES);
        self.tail.drain(..surplus);
        self.has_gap |= surplus > 0;
    }

    /// Returns the output. A line break stands for the middle of a long one.
    pub fn bytes(&self) -> Vec<u8> {
        let gap: &[u8] = if self.has_gap { b"\n" } else { b"" };
        [&self.head, gap, &self.tail].concat()
    }

    /// Returns the last lines as plain text.
    pub fn last_lines(&self, most: usize) -> Vec<String> {
        last_lines(&without_controls(&self.bytes()), most)
    }
}

/// The output of one call. Dropping it ends the search.
pub struct Output {
    tools: Arc<Tools>,
    tool: Tool,
    began: Instant,
    path: PathBuf,
    pipe: Option<File>,
    search: CommandSearch,
    printed: Printed,
}

impl Output {
    /// Begins an output whose bytes the caller gets, and passes to [`Output::add`].
    pub fn new(tools: &Arc<Tools>, tool: Tool) -> Output {
        Output {
            tools: tools.clone(),
            tool,
            began: Instant::now(),
            path: PathBuf::new(),
            pipe: None,
            search: CommandSearch::default(),
            printed: Printed::default(),
        }
    }

    /// Begins an output that a command writes to [`Output::path`].
    ///
    /// # Errors
    /// The pipe cannot be created.
    pub fn with_pipe(tools: &Arc<Tools>, tool: Tool) -> io::Result<Output> {
        static CALLS: AtomicU64 = AtomicU64::new(0);

        let name = format!("nodes/call-{}.pipe", CALLS.fetch_add(1, Relaxed));
        let mut output = Output::new(tools, tool);
        output.path = tools.folder.join(name);

        nix::unistd::mkfifo(&output.path, nix::sys::stat::Mode::S_IRWXU)?;
        // A call that runs as another user opens it again as `/dev/stderr`.
        fs::set_permissions(&output.path, fs::Permissions::from_mode(0o622))?;

        // With both ends here, no other `open` of the pipe waits.
        let pipe = File::options()
            .read(true)
            .write(true)
            .custom_flags(libc::O_NONBLOCK)
            .open(&output.path)?;
        output.pipe = Some(pipe);
        Ok(output)
    }

    /// Returns the path of the pipe.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Takes what is in the pipe, and returns it.
    pub fn read(&mut self) -> Vec<u8> {
        let mut new = Vec::new();
        if let Some(pipe) = &self.pipe {
            // The read ends with an error when the pipe is empty.
            let _ = pipe.take(PIECE_BYTES).read_to_end(&mut new);
        }

        self.add(&new);
        new
    }

    pub fn add(&mut self, bytes: &[u8]) {
        self.printed.add(bytes);
        for found in self.search.add(bytes, self.tools.patterns()) {
            self.report(found);
        }
    }

    /// Reads the pipe until `exit` has a result. Returns `None` at the time limit.
    ///
    /// # Errors
    /// `exit` fails, or the harness is out of descriptors.
    pub async fn follow(
        &mut self,
        within: Duration,
        exit: impl Fn() -> io::Result<Option<Exit>>,
    ) -> io::Result<Option<Exit>> {
        let pipe = self.pipe.as_ref().ok_or(io::ErrorKind::NotFound)?;
        let pipe = pipe::Receiver::from_file(pipe.try_clone()?)?;
        let deadline = Instant::now() + within;
        let mut piece = vec![0; 64 << 10];

        loop {
            let exit = exit()?;
            if exit.is_some() || Instant::now() >= deadline {
                self.read();
                return Ok(exit);
            }

            // A command must not wait for its pipe, or much output would make it late.
            let next_look = tokio::time::Instant::now() + LOOK_EVERY;
            while tokio::time::Instant::now() < next_look
                && tokio::time::timeout_at(next_look, pipe.readable())
                    .await
                    .is_ok()
            {
                if let Ok(length) = pipe.try_read(&mut piece) {
                    self.add(&piece[..length]);
                }
                tokio::task::yield_now().await;
            }
        }
    }

    /// Runs a command without a time limit, and leaves its daemons alone. This blocks.
    ///
    /// # Errors
    /// The command cannot be started.
    pub fn wait_for(&mut self, mut command: Command) -> io::Result<ExitStatus> {
        let is_in_container = sandbox::container::is_runtime(&command);
        let (mut reader, writer) = io::pipe()?;
        command.stdin(Stdio::null()).stdout(writer.try_clone()?);
        let mut child = command.stderr(writer).spawn()?;

        // The pipe ends only when the command's copies of it are closed too.
        drop(command);
        let copied = io::copy(&mut reader, self);
        let status = child.wait()?;

        self.exited(status, is_in_container);
        copied.map(|_| status)
    }

    /// Notes how the command has ended by itself. A fatal signal fails the run, unless a fault of its node may have caused it.
    pub fn exited(&mut self, status: ExitStatus, is_in_container: bool) {
        self.read();
        // A sanitizer's report says more than the signal after it.
        if self.end_search() {
            return;
        }

        let code = Status::Code(status.code().unwrap_or_default());
        let status = status.signal().map_or(code, Status::Signal);
        let was_impaired = |node| self.tools.was_impaired(node, self.began);

        if let Some(crash) = self.search.crash(status, is_in_container, &self.tool.name)
            && !self.tool.node.is_some_and(was_impaired)
        {
            self.report(crash);
        }
    }

    /// Notes that the call's exit status is a failure of its own. The sanitizer's report that it has ended with is then no second one.
    pub fn failed(&mut self) {
        self.read();

        let mut last = self.search.finish(self.tools.patterns());
        last.pop_if(|found| found.rule == Rule::Sanitizer);
        last.into_iter().for_each(|found| self.report(found));
    }

    /// Ends the search, and returns what is kept.
    pub fn finish(mut self) -> Printed {
        self.read();
        std::mem::take(&mut self.printed)
    }

    /// Returns true if the output has the report of a sanitizer at its end.
    fn end_search(&mut self) -> bool {
        let last = self.search.finish(self.tools.patterns());
        let has_report = last.iter().any(|found| found.rule == Rule::Sanitizer);

        last.into_iter().for_each(|found| self.report(found));
        has_report
    }

    fn report(&self, found: Found) {
        lock(&self.tools.log).report(&self.tool, self.began, found, &self.tools.folder);
    }
}

impl io::Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.add(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        self.read();
        self.end_search();
        let _ = fs::remove_file(&self.path);
    }
}

//! Process of a client program: how it starts and greets, and how lines go to and fro.

use std::fmt;
use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use sandbox::links::packets;
use sandbox::process::last_lines;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, BufReader, Lines};
use tokio::net::unix::pipe::Receiver;

use crate::messages::{self, Hello};
use tracing::debug;

use cluster::os::debug_log;

/// Time limit for the first line of a program, which may have to load an interpreter.
pub const GREETING: Duration = Duration::from_secs(10);
/// Number of last lines of a program's errors that a message quotes.
const LINES: usize = 3;

/// How a client program starts.
pub struct Start {
    /// Creates the command.
    pub command: Box<dyn Fn() -> Command + Send + Sync>,
    /// Network of client programs. `None` is the harness's own one.
    pub network: Option<Arc<OwnedFd>>,
    /// File to which all client programs write their errors.
    pub log: PathBuf,
    /// First line from the harness.
    pub greeting: protocol::Greeting,
}

/// Program that has greeted. Dropping it kills the process.
pub struct Running {
    child: Child,
    input: ChildStdin,
    lines: Lines<BufReader<Receiver>>,
    /// What the program has announced.
    pub hello: Arc<Hello>,
    /// True from a request to its answer. It stays true if the caller stops waiting.
    pub owes_answer: bool,
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Reason why a program did not greet.
#[derive(Debug)]
pub struct NoGreeting {
    /// What happened, with the last errors of the program.
    pub problem: String,
    /// True if the program says that its settings are wrong.
    pub wrong_settings: bool,
}

/// Reason why a program did not answer.
#[derive(Debug)]
pub enum Silence {
    /// It has not greeted yet.
    Starting,
    /// The node that it belongs to is down, so nothing was sent.
    Down,
    /// That node still owes this client an answer.
    Busy,
    /// That node ended while the request was open.
    Ended,
    /// The time limit was reached.
    Timeout,
    /// The program ended, or broke the protocol.
    Broken(String),
}

impl fmt::Display for Silence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Silence::Starting => {
                "the program has not sent its first line yet; it must print and flush that line"
            }
            Silence::Down => "the node is down",
            Silence::Busy => "an earlier request timed out, and still has no answer",
            Silence::Ended => "the node ended before it answered",
            Silence::Timeout => "timed out",
            Silence::Broken(problem) => problem,
        })
    }
}

impl Start {
    /// Starts the program and waits for its greeting.
    ///
    /// # Errors
    /// The program does not greet as the protocol demands.
    pub async fn run(&self) -> Result<Running, NoGreeting> {
        let mut running = self.spawn().map_err(|error| {
            let program = (self.command)();
            let program = program.get_program().to_string_lossy().into_owned();
            NoGreeting {
                problem: format!("the client program {program} cannot start: {error}"),
                wrong_settings: false,
            }
        })?;
        let hello = match running.exchange(&self.greeting.to_json(), GREETING).await {
            Ok(hello) => messages::hello(&hello),
            Err(Silence::Broken(problem)) => Err(problem),
            Err(_) => Err(format!(
                "the client program did not print its first line within {} s",
                GREETING.as_secs()
            )),
        };
        match hello {
            Ok(hello) => {
                running.hello = Arc::new(hello);
                Ok(running)
            }
            Err(problem) => Err(NoGreeting {
                problem: self.with_errors(&problem),
                wrong_settings: running.exit_code().await == Some(protocol::WRONG_SETTINGS.into()),
            }),
        }
    }

    fn spawn(&self) -> io::Result<Running> {
        let mut command = (self.command)();
        debug!("client command: {}", debug_log::command_line(&command));
        let errors = OpenOptions::new()
            .create(true)
            .append(true)
            .open(&self.log)?;
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(errors);
        let mut child = match &self.network {
            Some(network) => packets::within(network, || command.spawn())?,
            None => command.spawn()?,
        };
        let (Some(input), Some(output)) = (child.stdin.take(), child.stdout.take()) else {
            return Err(io::Error::other("it has no pipes"));
        };
        let lines = BufReader::new(Receiver::from_owned_fd(output.into())?).lines();
        Ok(Running {
            child,
            input,
            lines,
            hello: Arc::default(),
            owes_answer: false,
        })
    }

    /// Adds the last errors that client programs printed.
    pub fn with_errors(&self, problem: &str) -> String {
        let log = std::fs::read(&self.log).unwrap_or_default();
        match last_lines(&log, LINES).join("; ") {
            last if last.is_empty() => problem.to_owned(),
            last => format!("{problem}: {last}"),
        }
    }
}

impl Running {
    /// Returns the exit code if the program has ended, or does so right now.
    async fn exit_code(&mut self) -> Option<i32> {
        for _ in 0..10 {
            if let Ok(Some(status)) = self.child.try_wait() {
                return status.code();
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        None
    }

    /// Sends a line and waits for the answer.
    ///
    /// # Errors
    /// The program did not answer in time, has ended, or printed no JSON.
    pub async fn exchange(&mut self, line: &Value, timeout: Duration) -> Result<Value, Silence> {
        let pid = self.child.id();
        // The greeting has the client's settings, which may have passwords.
        match line.get("f") {
            Some(_) => debug!("client {pid} request: {line}"),
            None => debug!("client {pid} greeting for {}", line["address"]),
        }

        // `writeln!` would send each token by itself, and wake the client for each.
        let sent = self.input.write_all(format!("{line}\n").as_bytes());
        if sent.is_err() {
            return Err(Silence::Broken("the client program has ended".into()));
        }
        self.owes_answer = true;
        let answer = tokio::time::timeout(timeout, self.lines.next_line()).await;
        let answer = answer.map(Result::unwrap_or_default);
        self.owes_answer = false;
        if let Ok(Some(text)) = &answer {
            debug!("client {pid} answer: {text}");
        }
        match answer {
            Err(_) => Err(Silence::Timeout),
            Ok(None) => Err(Silence::Broken("the client program has ended".into())),
            Ok(Some(text)) => serde_json::from_str(&text).map_err(|_| {
                Silence::Broken(format!(
                    "the client program printed {text:?}, which is no JSON"
                ))
            }),
        }
    }
}

//! Runs a program for the user, with the terminal or without one.
//!
//! The sandbox has left the session of the user's terminal, so a shell inside cannot control that terminal. The shell gets a
//! pseudo-terminal instead, and the user's terminal passes each key on unchanged. Ctrl-C and Ctrl-Z then reach the shell's
//! job, and not the harness.

use std::fs::File;
use std::io;
use std::os::fd::{AsFd as _, OwnedFd};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use nix::fcntl::OFlag;
use nix::pty::{posix_openpt, ptsname_r, unlockpt};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use rustix::termios::{OptionalActions, tcgetattr, tcgetwinsize, tcsetattr, tcsetwinsize};

use super::Process;

/// Time between two looks at the size of the terminal, and at the wish to end.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// Lets `sh`, which must have no arguments yet, execute `$SHELL` on the terminal of standard input. Returns when that shell
/// ends, or when `must_end` returns true.
///
/// # Errors
/// Standard input is no terminal, or the shell cannot be started.
pub fn run_shell(mut sh: Command, must_end: &dyn Fn() -> bool) -> io::Result<()> {
    let user = File::from(io::stdin().as_fd().try_clone_to_owned()?);
    let settings = tcgetattr(&user)?;
    let pseudo = posix_openpt(OFlag::O_RDWR | OFlag::O_NOCTTY | OFlag::O_CLOEXEC)?;
    unlockpt(&pseudo)?;
    let path = ptsname_r(&pseudo)?;
    let pseudo = File::from(OwnedFd::from(pseudo));
    tcsetattr(&pseudo, OptionalActions::Now, &settings)?;
    let resize = || tcgetwinsize(&user).and_then(|size| tcsetwinsize(&pseudo, size));
    resize()?;

    // The first terminal that the leader of a session opens becomes its controlling terminal.
    sh.args(["-c", r#"exec <>"$0" >&0 2>&0; exec "${SHELL:-sh}""#])
        .arg(path);

    let mut keys = user.try_clone()?;
    let mut input = pseudo.try_clone()?;
    let mut output = pseudo.try_clone()?;
    let mut screen = user.try_clone()?;
    let mut raw = settings.clone();
    raw.make_raw();
    tcsetattr(&user, OptionalActions::Now, &raw)?;

    let (is_open, closed) = mpsc::channel::<()>();
    thread::spawn(move || io::copy(&mut keys, &mut input));
    thread::spawn(move || (io::copy(&mut output, &mut screen), is_open));
    let ended = run(sh, &|| resize().is_err() || must_end());

    // The last output may still be on its way. A background job would keep the pseudo-terminal open for ever.
    let _ = closed.recv_timeout(LOOK_EVERY);
    // This fails if the terminal has hung up, and nobody needs its settings then.
    let _ = tcsetattr(&user, OptionalActions::Now, &settings);
    ended
}

/// Runs a command without input until it ends, or until `must_end` returns true. All its output goes to standard error,
/// because standard output is for the verdict.
///
/// # Errors
/// The command cannot be started.
pub fn run(mut command: Command, must_end: &dyn Fn() -> bool) -> io::Result<()> {
    command.stdin(Stdio::null()).stdout(io::stderr());
    let process = Process::spawn_with_input(command, None)?;
    while process.wait(LOOK_EVERY)?.is_none() && !must_end() {}

    // A shell passes this signal on to its jobs, and saves its history. The group may be empty already.
    let _ = killpg(Pid::from_raw(process.pid() as i32), Signal::SIGHUP);
    process.wait(LOOK_EVERY).map(drop)
}

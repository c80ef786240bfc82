//! The runtime: a process outside a container that starts a program inside, passes on its output and the request to
//! end, and ends as the program did.

use std::ffi::CString;
use std::fs::{self, File};
use std::io::{self, PipeReader, Read as _, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, exit};
use std::time::Duration;
use std::{env, thread};

use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::prctl;
use nix::sys::signal::{SaFlags, SigSet, Signal};
use nix::sys::signalfd::{SfdFlags, SignalFd, siginfo};
use nix::sys::stat::{Mode, fchmod, umask};
use nix::sys::time::TimeSpec;
use nix::sys::timerfd::{ClockId, Expiration, TimerFd, TimerFlags, TimerSetTimeFlags};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{Pid, dup2_stderr, dup2_stdin, dup2_stdout, setsid};

use super::{
    Container, Entry, NO_CONTAINER, RUNTIME, User, VARIABLE, root, sysctl, system, ulimit,
};

/// Time between two looks at a container that starts or stops.
const LOOK_EVERY: Duration = Duration::from_millis(10);

/// Does the work of the runtime and ends this process, if [`Container::command`] has started it. Call it first in `main`.
pub fn act_if_runtime() {
    if env::args_os().next().is_some_and(|name| name == RUNTIME) {
        let Err(error) = run();
        eprintln!("{RUNTIME}: error: {error}");
        exit(NO_CONTAINER);
    }
}

enum Way {
    /// With the locked file that gets the ID of the container's first process.
    Start(File),
    /// With that ID.
    Join(u32),
}

impl Way {
    /// The runtime of a container holds a lock, so no two containers ever use one writable layer.
    fn find(container: &Container, entry: Entry) -> io::Result<Way> {
        let path = container.pid_file();
        let file = File::options().create(true).append(true).open(&path)?;
        loop {
            if entry == Entry::Join && file.try_lock_shared().is_ok() {
                return Err(io::Error::other("the container is not running"));
            }
            if entry != Entry::Join && file.try_lock().is_ok() {
                return file.set_len(0).map(|()| Way::Start(file));
            }
            match fs::read_to_string(&path)?.parse() {
                Ok(first) if entry != Entry::Start => return Ok(Way::Join(first)),
                _ => thread::sleep(LOOK_EVERY),
            }
        }
    }
}

fn run() -> io::Result<!> {
    prctl::set_name(&CString::new(RUNTIME)?)?;
    let (entry, container): (Entry, Container) =
        serde_json::from_str(&env::var(VARIABLE).unwrap_or_default()).map_err(|_| {
            io::Error::other("containers need paths in UTF-8: choose another --out")
        })?;
    let way = Way::find(&container, entry)?;
    let mut flags = SaFlags::SA_NOCLDSTOP;
    match way {
        Way::Start(_) => system::unshare(libc::CLONE_NEWPID)?,
        Way::Join(first) => {
            // A container ends only when all its processes are reaped, and a fault may have stopped this one.
            flags |= SaFlags::SA_NOCLDWAIT;
            system::enter(first, &["pid"])?;
        }
    }
    system::reset(Signal::SIGCHLD, flags);
    let signals = Signal::SIGCHLD | Signal::SIGTERM | Signal::SIGINT;
    signals.thread_block()?;
    // With the log file as its output, a program would empty the log by `echo >/dev/stdout`.
    let (output, input) = io::pipe()?;
    fchmod(&input, Mode::from_bits_truncate(0o666))?;
    // The runtime keeps the other end open, and never writes to it.
    let (endless, _writer) = io::pipe()?;
    let Some(child) = system::fork()? else {
        if container.stdin_open && entry == Entry::Start {
            fchmod(&endless, Mode::from_bits_truncate(0o666))?;
            dup2_stdin(&endless)?;
        }
        dup2_stdout(&input)?;
        dup2_stderr(&input)?;
        return inside(&container, way);
    };
    let end = watch(&container, child, output, &signals)?;
    let _ = waitpid(child, None);
    if end.ssi_code == libc::CLD_EXITED {
        exit(end.ssi_status);
    }
    prctl::set_dumpable(false)?;
    if let Ok(signal) = Signal::try_from(end.ssi_status) {
        system::reset(signal, SaFlags::empty());
        SigSet::from(signal).thread_unblock()?;
    }
    system::signal(Pid::this(), end.ssi_status);
    exit(128 + end.ssi_status)
}

/// Copies the output until the child ends, and stops the child on request as `docker stop` does.
fn watch(
    container: &Container,
    child: Pid,
    mut output: PipeReader,
    signals: &SigSet,
) -> io::Result<siginfo> {
    let signals = SignalFd::with_flags(signals, SfdFlags::SFD_NONBLOCK)?;
    // This process has the node's clock, which may be wrong. Timers count the true time.
    let timer = TimerFd::new(ClockId::CLOCK_MONOTONIC, TimerFlags::empty())?;
    fcntl(&output, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
    let (mut log, mut buffer) = (io::stdout(), vec![0; 1 << 20]);
    let (mut request, mut has_heard) = (None, false);
    loop {
        let is_asked = request.is_some();
        let mut polled =
            [output.as_fd(), signals.as_fd()].map(|one| PollFd::new(one, PollFlags::POLLIN));
        let _ = poll(
            &mut polled,
            PollTimeout::from(is_asked.then_some(LOOK_EVERY.as_millis() as u16)),
        );
        // In this order, the last read follows the child's end. It takes all that the pipe holds.
        let signal = signals.read_signal()?;
        let length = output.read(&mut buffer).unwrap_or(0);
        // Ignore an error: a full log must not end the node.
        let _ = log.write_all(&buffer[..length]).and_then(|()| log.flush());
        if let Some(mut end) = signal.filter(|signal| signal.ssi_signo == libc::SIGCHLD as u32) {
            if let Some(request) = request
                && obeyed(&end, child, container.stop_signal, has_heard)
            {
                (end.ssi_code, end.ssi_status) = (libc::CLD_KILLED, request);
            }
            return Ok(end);
        }
        if signal.is_some() && !is_asked {
            let limit = TimeSpec::from(container.stop_within);
            timer.set(Expiration::OneShot(limit), TimerSetTimeFlags::empty())?;
            request = signal.map(|signal| signal.ssi_signo as i32);
            has_heard = handles(child, container.stop_signal);
            system::signal(child, container.stop_signal);
        } else if is_asked && timer.get()?.is_none() {
            system::signal(child, libc::SIGKILL);
        } else if is_asked && !has_heard && handles(child, container.stop_signal) {
            // The kernel drops signals for a process 1 that has no handler yet.
            has_heard = true;
            system::signal(child, container.stop_signal);
        }
    }
}

/// Returns true if an exit code stands for the stop signal, which cannot kill a process 1.
fn obeyed(end: &siginfo, zombie: Pid, signal: i32, had_handler: bool) -> bool {
    // Go removes its handler, raises the signal again, and exits with 2 if it survives. A panic leaves the handler.
    let is_go = end.ssi_status == 2 && had_handler && !handles(zombie, signal);
    end.ssi_code == libc::CLD_EXITED && (end.ssi_status == 128 + signal || is_go)
}

fn handles(process: Pid, signal: i32) -> bool {
    let status = fs::read_to_string(format!("/proc/{process}/status")).unwrap_or_default();
    crate::trace::signals(&status, "SigCgt:") >> (signal - 1) & 1 == 1
}

/// Enters the container, and executes the program.
fn inside(container: &Container, way: Way) -> io::Result<!> {
    setsid()?;
    umask(Mode::from_bits_truncate(0o022));
    let has_init = container.init && matches!(way, Way::Start(_));
    match way {
        Way::Start(mut file) => {
            let outside = fs::read_link("/proc/self")?;
            system::unshare(
                libc::CLONE_NEWNS | libc::CLONE_NEWUTS | libc::CLONE_NEWIPC | libc::CLONE_NEWCGROUP,
            )?;
            system::set_host_name(&container.host_name)?;
            sysctl::apply(&container.sysctls)?;
            root::enter(container)?;
            file.write_all(outside.as_os_str().as_encoded_bytes())?;
        }
        Way::Join(first) => {
            system::enter(first, &["net", "uts", "ipc", "cgroup", "mnt"])?;
            // Its orphans would go to process 1, where a kill of this command misses them.
            prctl::set_child_subreaper(true)?;
        }
    }
    env::set_current_dir(Path::new("/").join(&container.working_directory))?;
    let user = User::find(&container.user, &container.groups, |path| Some(path.into()))
        .map_err(io::Error::other)?;
    ulimit::apply(&container.ulimits)?;
    (user.assume())
        .map_err(|error| io::Error::other(format!("cannot become user {}: {error}", user.uid)))?;
    // A change of user would clear this.
    prctl::set_pdeathsig(Signal::SIGKILL)?;
    if has_init && let Some(child) = system::fork()? {
        return init(child);
    }
    SigSet::empty().thread_set_mask()?;
    let mut words = env::args_os().skip(1);
    let program = words.next().unwrap_or_default();
    let error = (Command::new(&program).args(words).env_clear())
        .envs([("HOME", &user.home), ("HOSTNAME", &container.host_name)])
        .envs(&container.environment)
        .envs(env::vars_os().filter(|(name, _)| name != VARIABLE))
        .exec();
    eprintln!(
        "{RUNTIME}: error: cannot execute {} in the container: {error}",
        program.display()
    );
    exit(if error.kind() == io::ErrorKind::NotFound {
        127
    } else {
        126
    })
}

/// Reaps orphans and passes signals on, until the child ends.
fn init(child: Pid) -> io::Result<!> {
    SigSet::all().thread_block()?;
    let signals = SignalFd::new(&SigSet::all())?;
    loop {
        match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
            Ok(WaitStatus::Exited(pid, code)) if pid == child => exit(code),
            Ok(WaitStatus::Signaled(pid, signal, _)) if pid == child => exit(128 + signal as i32),
            Ok(WaitStatus::StillAlive) => {
                match signals.read_signal()?.map(|signal| signal.ssi_signo as i32) {
                    // The harness continues each process itself. A late copy would end the next pause.
                    None | Some(libc::SIGCHLD | libc::SIGCONT) => {}
                    Some(signal) => system::signal(child, signal),
                }
            }
            Err(error @ nix::Error::ECHILD) => return Err(error.into()),
            _ => {}
        }
    }
}

//! A test program that reads clocks and waits, as each line of its input asks. It is this test binary, started again.
#![allow(unsafe_code)]

use std::io::{BufRead as _, BufReader, Lines, Write as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::ptr::{null, null_mut};
use std::sync::Arc;

use libc::{CLOCK_MONOTONIC, CLOCK_REALTIME, clockid_t, timespec};

use crate::clock::Clock;
use crate::seccomp;

const SECOND: i64 = 1_000_000_000;
const ARGUMENTS: [&str; 4] = [
    "--exact",
    "clock::tests::puppet::a_puppet",
    "--ignored",
    "--nocapture",
];
pub(super) const MONOTONIC: [clockid_t; 4] = [
    CLOCK_MONOTONIC,
    libc::CLOCK_MONOTONIC_RAW,
    libc::CLOCK_MONOTONIC_COARSE,
    libc::CLOCK_BOOTTIME,
];
pub(super) const WAITS: [&str; 4] = ["futex", "sleep", "timerfd", "timer"];

/// A running test program.
pub(super) struct Puppet {
    pub child: Child,
    input: ChildStdin,
    output: Lines<BufReader<ChildStdout>>,
}

impl Puppet {
    /// Starts it with this clock, behind a wrapper such as `env`, and waits until it runs.
    pub(super) fn start(clock: &Arc<Clock>, wrapper: &[&str]) -> Puppet {
        let mut command = Command::new(wrapper[0]);
        let program = std::env::current_exe().unwrap();
        command.args(&wrapper[1..]).arg(program).args(ARGUMENTS);
        command.env("ORDEAL_TEST_PUPPET", "1");
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        seccomp::intercept(&mut command, vec![clock.clone()]).unwrap();
        let mut child = command.spawn().unwrap();
        let input = child.stdin.take().unwrap();
        let output = BufReader::new(child.stdout.take().unwrap()).lines();
        let mut puppet = Puppet {
            child,
            input,
            output,
        };
        puppet.ask("wall");
        puppet
    }

    pub(super) fn send(&mut self, command: &str) {
        writeln!(self.input, "{command}").unwrap();
    }

    pub(super) fn answer(&mut self) -> Vec<i64> {
        let answer = |line: String| Some(line.split_once("= ")?.1.to_owned());
        let answer = self.output.find_map(|line| answer(line.unwrap())).unwrap();
        answer.split(' ').map(|it| it.parse().unwrap()).collect()
    }

    pub(super) fn ask(&mut self, command: &str) -> Vec<i64> {
        self.send(command);
        self.answer()
    }
}

impl Drop for Puppet {
    fn drop(&mut self) {
        self.child.kill().unwrap();
        // If the program is traced right now, its tracer may take the status first.
        let _ = self.child.wait();
    }
}

#[test]
#[ignore = "takes commands"]
fn a_puppet() {
    if std::env::var_os("ORDEAL_TEST_PUPPET").is_none() {
        return;
    }
    for line in std::io::stdin().lines() {
        let line = line.unwrap();
        let answer = match line.split(' ').collect::<Vec<_>>()[..] {
            ["wall"] => wall(),
            ["lead"] => MONOTONIC.into_iter().flat_map(lead).collect(),
            ["race"] => vec![steps_back()],
            ["exec"] => {
                println!("= 0");
                let mut again = Command::new(std::env::current_exe().unwrap());
                again.args(ARGUMENTS);
                panic!("{:?}", std::thread::spawn(move || again.exec()).join());
            }
            [how, id, ms] => wait(how, id.parse().unwrap(), ms.parse().unwrap()),
            _ => panic!("{line}"),
        };
        let words: Vec<String> = answer.iter().map(i64::to_string).collect();
        println!("= {}", words.join(" "));
    }
}

fn spec(nanos: i64) -> timespec {
    timespec {
        tv_sec: nanos / SECOND,
        tv_nsec: nanos % SECOND,
    }
}

fn read(id: clockid_t) -> i64 {
    let now = nix::time::clock_gettime(id.into()).unwrap();
    now.tv_sec() * SECOND + now.tv_nsec()
}

/// Asks the kernel, not the vDSO.
fn read_true(id: clockid_t) -> i64 {
    let mut now = spec(0);
    // SAFETY: the call writes to the variable, which outlives it.
    unsafe { libc::syscall(libc::SYS_clock_gettime, id, &mut now) };
    now.tv_sec * SECOND + now.tv_nsec
}

/// Returns the seconds of each function that reads the wall clock.
fn wall() -> Vec<i64> {
    // SAFETY: zeros are a valid time, and the call writes to the variable, which outlives it.
    let (of_day, time) = unsafe {
        let mut now: libc::timeval = std::mem::zeroed();
        libc::gettimeofday(&mut now, null_mut());
        (now.tv_sec, libc::time(null_mut()))
    };
    let clocks = [CLOCK_REALTIME, libc::CLOCK_REALTIME_COARSE];
    [clocks.map(|id| read(id) / SECOND), [of_day, time]].concat()
}

/// Returns a lower and an upper bound of a clock's lead.
fn lead(id: clockid_t) -> [i64; 2] {
    let fine = match id {
        libc::CLOCK_MONOTONIC_COARSE => CLOCK_MONOTONIC,
        _ => id,
    };
    let (before, own, after) = (read_true(id), read(id), read_true(fine));
    [own - after, own - before]
}

/// Reads all monotonic clocks many times, and returns how often one went back.
fn steps_back() -> i64 {
    let (mut last, mut back) = (MONOTONIC.map(read), 0);
    for _ in 0..200_000 {
        let now = MONOTONIC.map(read);
        back += i64::from(now.iter().zip(last).any(|(now, last)| *now < last));
        last = now;
    }
    back
}

/// Waits until a clock has advanced by this much. Returns the milliseconds that passed on it, and the true ones.
fn wait(how: &str, id: clockid_t, ms: i64) -> Vec<i64> {
    let (true_start, start) = (read_true(CLOCK_MONOTONIC), read(id));
    let deadline = spec(start + ms * 1_000_000);
    let timer = libc::itimerspec {
        it_interval: spec(0),
        it_value: deadline,
    };
    // SAFETY: all pointers are null or lead to variables that outlive the calls. Zeros are valid for each structure.
    unsafe {
        match how {
            "futex" => {
                let wall = i32::from(id == CLOCK_REALTIME) * libc::FUTEX_CLOCK_REALTIME;
                let op = libc::FUTEX_WAIT_BITSET | libc::FUTEX_PRIVATE_FLAG | wall;
                libc::syscall(libc::SYS_futex, &0, op, 0, &deadline, null::<u32>(), -1);
                assert_eq!(nix::errno::Errno::last_raw(), libc::ETIMEDOUT);
            }
            "sleep" => {
                let result = libc::clock_nanosleep(id, libc::TIMER_ABSTIME, &deadline, null_mut());
                assert_eq!(result, 0);
            }
            "timerfd" => {
                let file = libc::timerfd_create(id, 0);
                libc::timerfd_settime(file, libc::TFD_TIMER_ABSTIME, &timer, null_mut());
                assert_eq!(libc::read(file, [0u64].as_mut_ptr().cast(), 8), 8);
                libc::close(file);
            }
            _ => {
                let (mut event, mut handle): (libc::sigevent, _) = std::mem::zeroed();
                event.sigev_notify = libc::SIGEV_NONE;
                assert_eq!(libc::timer_create(id, &mut event, &mut handle), 0);
                libc::timer_settime(handle, libc::TIMER_ABSTIME, &timer, null_mut());
                let mut left = timer;
                while (left.it_value.tv_sec, left.it_value.tv_nsec) != (0, 0) {
                    libc::usleep(1000);
                    libc::timer_gettime(handle, &mut left);
                }
                libc::timer_delete(handle);
            }
        }
    }
    let passed = [read(id) - start, read_true(CLOCK_MONOTONIC) - true_start];
    passed.map(|nanos| nanos / 1_000_000).into()
}

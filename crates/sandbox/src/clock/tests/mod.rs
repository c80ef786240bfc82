//! Tests with real programs: a shell, `date`, and a test program.

mod puppet;

use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use libc::{CLOCK_MONOTONIC, CLOCK_REALTIME};
use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;

use super::*;
use puppet::{Puppet, WAITS};

const SECOND: i64 = 1_000_000_000;
const HOUR: i64 = 3600 * SECOND;

fn clock() -> Arc<Clock> {
    Arc::new(Clock::new().unwrap())
}

/// Gives the monotonic clocks a lead that a fault would need hours for.
fn gain(clock: &Clock, offset_ns: i64) {
    for kind in Kind::MONOTONIC {
        let drift = |since_ns| Drift {
            since_ns,
            offset_ns,
            rate: 0,
        };
        lock(&clock.clocks).drifts[kind as usize] = clock.page.change(kind, drift);
    }
}

fn shell(clock: &Arc<Clock>, script: &str) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", script]).process_group(0);
    seccomp::intercept(&mut command, vec![clock.clone()]).unwrap();
    command
}

/// Returns by how many whole hours a time in seconds is ahead.
fn hours_ahead(seconds: i64) -> i64 {
    ((seconds * SECOND - Kind::Wall.now_ns()) as f64 / HOUR as f64).round() as i64
}

fn hours_printed(output: &[u8]) -> Vec<i64> {
    let lines = std::str::from_utf8(output).unwrap().lines();
    let hours = lines.map(|line| hours_ahead(line.parse().unwrap()));
    hours.collect()
}

/// Returns whether a command works here, and announces the gap otherwise.
fn works(command: &str) -> bool {
    let tried = Command::new("sh").args(["-c", command]).output();
    let works = tried.unwrap().status.success();
    if !works {
        crate::util::left_out(&format!("`{command}` fails here"));
    }
    works
}

#[test]
fn this_machine_allows_private_clocks() {
    assert_eq!(Clock::problem(), None);
}

#[test]
fn every_program_that_a_command_starts_has_the_clock() {
    let clock = clock();
    clock.set_offset(5 * HOUR);
    // `env` tries the first folder in vain.
    let script =
        "date +%s; (setsid date +%s &) | cat; env -i PATH=/none:$PATH date +%s; exec date +%s";
    let output = shell(&clock, script).output().unwrap();
    assert_eq!(hours_printed(&output.stdout), [5; 4]);
    assert!(clock.skewed_readings() >= 4);
    assert_eq!((clock.missed(), clock.drifting_readings()), (None, 0));
}

#[test]
fn a_program_of_another_user_has_the_clock() {
    let date = "setpriv --reuid 65534 --regid 65534 --clear-groups date +%s";
    if works(date) {
        let clock = clock();
        clock.set_offset(-HOUR);
        let output = shell(&clock, date).output().unwrap();
        assert_eq!(hours_printed(&output.stdout), [-1]);
    }
}

#[test]
fn a_program_gets_its_own_descriptors_and_no_others() {
    let script = "exec 9</dev/null; ls /proc/self/fd";
    let bare = Command::new("sh").args(["-c", script]).output().unwrap();
    assert_eq!(shell(&clock(), script).output().unwrap(), bare);
}

#[test]
fn every_wall_clock_moves_at_once_also_after_an_exec_by_a_thread() {
    let clock = clock();
    let mut puppet = Puppet::start(&clock, &["env"]);
    assert_eq!(clock.skewed_readings(), 0);
    for hours in [1, -720, 0] {
        clock.set_offset(hours * HOUR);
        let seen: Vec<i64> = puppet.ask("wall").into_iter().map(hours_ahead).collect();
        assert_eq!(seen, [hours; 4]);
        puppet.ask("exec");
    }
    clock.set_offset(i64::MIN);
    assert_eq!(puppet.ask("wall"), [0; 4], "it stands still at 1970");
}

#[test]
fn programs_that_start_while_faults_stop_and_kill_them_have_the_clock() {
    let clock = clock();
    clock.set_offset(HOUR);
    let script = "for i in $(seq 40); do sleep 60 & kill -9 $!; date +%s; done; wait";
    let mut command = shell(&clock, script);
    command.stdout(Stdio::piped()).stderr(Stdio::null());
    let mut child = command.spawn().unwrap();
    let (group, mut output) = (Pid::from_raw(child.id() as i32), child.stdout.take());
    let reader = std::thread::spawn(move || std::io::read_to_string(output.take().unwrap()));
    while !reader.is_finished() {
        for signal in [Signal::SIGSTOP, Signal::SIGCONT] {
            killpg(group, signal).unwrap();
            sleep(Duration::from_micros(300));
        }
    }
    let output = reader.join().unwrap().unwrap();
    assert!(child.wait().unwrap().success());
    assert_eq!(hours_printed(output.as_bytes()), [1; 40]);
    assert_eq!(clock.missed(), None);
}

/// Checks that each monotonic clock gains what its rate gives it, no more and no less.
fn gains_without_a_jump(wrapper: &[&str]) {
    for percent in [100, -50] {
        let clock = clock();
        let mut puppet = Puppet::start(&clock, wrapper);
        let longest = Instant::now();
        clock.set_rate(percent * 10_000);
        let shortest = Instant::now();
        sleep(Duration::from_millis(100));
        let gain = |since: Instant| since.elapsed().as_nanos() as i64 * percent / 100;
        let least = gain(shortest);
        let during = puppet.ask("lead");
        clock.set_rate(0);
        let most = gain(longest);
        let (low, high) = (least.min(most) - 1_000_000, least.max(most) + 1_000_000);
        let (readings, seen) = (clock.drifting_readings(), clock.gain_seen_ns());
        assert!(readings >= 4 && (low..high).contains(&seen), "{seen}");
        for lead in [during, puppet.ask("lead")].concat().chunks(2) {
            assert!(lead[0] < high && lead[1] > low, "{lead:?}: {low}..{high}");
        }
        assert_eq!(
            clock.drifting_readings(),
            readings,
            "a healed clock is right"
        );
        assert_eq!(clock.skewed_readings(), 0);
    }
}

#[test]
fn all_monotonic_clocks_run_at_the_rate_and_keep_their_gain() {
    gains_without_a_jump(&["env"]);
}

#[test]
fn clocks_with_other_origins_do_not_jump() {
    let unshare = "unshare --time --boottime 36000 --monotonic 7200 --fork --kill-child";
    if works(&format!("{unshare} true")) {
        gains_without_a_jump(&unshare.split(' ').collect::<Vec<_>>());
    }
}

#[test]
fn a_rate_that_nobody_reads_has_no_effect() {
    let clock = clock();
    let _idle = shell(&clock, ":").output().unwrap();
    clock.set_rate(500_000);
    sleep(Duration::from_millis(10));
    clock.set_rate(0);
    assert_eq!((clock.drifting_readings(), clock.gain_seen_ns()), (0, 0));
}

#[test]
fn no_monotonic_clock_goes_back_while_its_rate_changes() {
    let clock = clock();
    let mut puppet = Puppet::start(&clock, &["env"]);
    std::thread::scope(|scope| {
        let reader = scope.spawn(|| puppet.ask("race"));
        while !reader.is_finished() {
            for ppm in [-900_000, 900_000, 0, -10_000, 40_000] {
                clock.set_rate(ppm);
                sleep(Duration::from_micros(20));
            }
        }
        assert_eq!(reader.join().unwrap(), [0]);
    });
}

/// Without a conversion, these waits take an hour or end at once.
#[test]
fn waits_take_their_usual_time_whatever_a_clock_has_gained_or_lost() {
    let clock = clock();
    let mut puppet = Puppet::start(&clock, &["env"]);
    for lead in [-10 * SECOND, HOUR] {
        gain(&clock, lead);
        clock.set_offset(lead);
        for id in [CLOCK_MONOTONIC, CLOCK_REALTIME] {
            for how in WAITS {
                let passed = puppet.ask(&format!("{how} {id} 20"));
                let is_usual = passed.iter().all(|ms| (19..60_000).contains(ms));
                assert!(is_usual, "{how} on clock {id}, {lead} ns: {passed:?}");
            }
        }
    }
}

#[test]
fn a_wait_follows_a_slow_clock_through_a_pause_and_the_heal() {
    let clock = clock();
    let mut puppet = Puppet::start(&clock, &["env"]);
    let process = Pid::from_raw(puppet.child.id() as i32);
    for how in ["futex", "sleep"] {
        clock.set_rate(-750_000);
        let passed = puppet.ask(&format!("{how} {CLOCK_MONOTONIC} 40"));
        assert!(passed[0] >= 40 && passed[1] >= 159, "{how}: {passed:?}");
        puppet.send(&format!("{how} {CLOCK_MONOTONIC} 200"));
        for signal in [Signal::SIGSTOP, Signal::SIGCONT] {
            sleep(Duration::from_millis(20));
            kill(process, signal).unwrap();
        }
        clock.set_rate(0);
        assert!(puppet.answer()[0] >= 200, "{how}");
    }
}

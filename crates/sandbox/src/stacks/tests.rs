//! Tests with a small program in C, whose calls are known.

use std::fs;
use std::process::Command;
use std::thread::sleep;

use super::*;
use crate::disk::{Disk, DiskModel, Rule, Trouble};
use crate::failpoint::{Failpoint, Failpoints, Role, Scope, Watch};
use crate::process::Surroundings;
use crate::util::left_out;

const LIMIT: Duration = Duration::from_secs(30);
const CALLS: &str = "inner hidden outer main";

struct Puppet {
    tree: ProcessTree,
    directory: tempfile::TempDir,
}

impl Puppet {
    /// Compiles and starts the program, and waits until it is in `inner`. `None` without ptrace.
    fn start(flags: &str, mode: &str) -> Option<Puppet> {
        Puppet::under(None, flags, mode)
    }

    fn under(watch: Option<&Watch>, flags: &str, mode: &str) -> Option<Puppet> {
        if let Some(problem) = Failpoints::problem() {
            left_out(&problem);
            return None;
        }
        let directory = tempfile::tempdir().unwrap();
        let program = directory.path().join("puppet");
        fs::write(program.with_extension("c"), include_str!("puppet.c")).unwrap();

        let mut compiler = Command::new("cc");
        compiler.args(["-w", "-O1", "-pthread", "puppet.c", "-o", "puppet"]);
        compiler
            .args(flags.split_whitespace())
            .current_dir(&directory);
        assert!(compiler.status().unwrap().success());

        let mut command = Command::new(program);
        command.arg(mode);
        Some(Puppet::run(watch, command, directory, "ready"))
    }

    fn run(
        watch: Option<&Watch>,
        mut command: Command,
        directory: tempfile::TempDir,
        ready: &str,
    ) -> Puppet {
        command.current_dir(&directory);
        let log = directory.path().join("log");
        let surroundings = Surroundings {
            gate: watch.map(|watch| watch.gate(Role::Tested).unwrap()),
            ..Surroundings::default()
        };
        let tree = ProcessTree::spawn(surroundings, command, &log).unwrap();

        let puppet = Puppet { tree, directory };
        until(|| puppet.log().contains(ready));
        puppet
    }

    fn log(&self) -> String {
        fs::read_to_string(self.directory.path().join("log")).unwrap()
    }

    fn is_traced(&self) -> bool {
        let first = descendants::of(self.tree.keeper().unwrap())[0].pid;
        trace::relative(Pid::from_raw(first as i32), "TracerPid:") != Some(Pid::from_raw(0))
    }

    fn go(&self) {
        fs::write(self.directory.path().join("go"), "").unwrap();
    }

    fn first_process(&self, stacks: &Stacks) -> Process {
        stacks.of_tree(&self.tree, LIMIT).remove(0)
    }

    fn main_stack(&self, stacks: &Stacks) -> Stack {
        self.first_process(stacks).threads.remove(0).stack.unwrap()
    }

    fn trace(&self, failpoints: &Failpoints) -> Failpoint {
        let failpoint = failpoints
            .arm(Scope::Named(Arc::new(|_| false)), Arc::new(|_| false))
            .unwrap();
        failpoint.follow(&self.tree);
        until(|| failpoint.is_set().unwrap());
        failpoint
    }
}

#[track_caller]
fn until(has_come: impl Fn() -> bool) {
    let began = Instant::now();
    while !has_come() {
        assert!(began.elapsed() < LIMIT);
        sleep(Duration::from_millis(2));
    }
}

fn names(stack: &Stack) -> String {
    Vec::from_iter(stack.frames.iter().map(Frame::to_string)).join(" ")
}

#[track_caller]
fn assert_has(stack: &Stack, calls: &str) {
    assert!(names(stack).contains(calls), "{}", names(stack));
}

#[test]
fn every_kind_of_build_gives_the_whole_stack() {
    for flags in [
        "-fomit-frame-pointer",
        "-fno-omit-frame-pointer -no-pie",
        "-static",
        // This signs the return addresses.
        #[cfg(target_arch = "aarch64")]
        "-mbranch-protection=standard",
    ] {
        let Some(puppet) = Puppet::start(flags, "wait") else {
            return;
        };
        let process = puppet.first_process(&Stacks::default());
        assert_eq!((&*process.title, process.threads.len()), ("puppet", 2));

        let stack = process.threads[0].stack.as_ref().unwrap();
        assert_has(stack, CALLS);
        assert!(stack.is_complete, "{flags}: {}", names(stack));
        assert!(!ask_to_print(&process));
    }
}

#[test]
fn a_stripped_function_does_not_get_the_name_of_its_neighbour() {
    let Some(puppet) = Puppet::start("-rdynamic -s", "wait") else {
        return;
    };
    // An upgrade replaces the file of a running program.
    let program = puppet.directory.path().join("puppet");
    fs::remove_file(&program).unwrap();
    fs::copy("/bin/sh", &program).unwrap();

    let stack = puppet.main_stack(&Stacks::default());
    assert_has(&stack, "inner puppet+0x");
    assert_has(&stack, "outer main");
}

#[test]
fn a_stack_ends_where_the_tables_end() {
    let Some(puppet) = Puppet::start("-fno-asynchronous-unwind-tables -fno-unwind-tables", "wait")
    else {
        return;
    };
    let stack = puppet.main_stack(&Stacks::default());
    assert!(
        names(&stack).ends_with("inner") && !stack.is_complete,
        "{}",
        names(&stack)
    );
}

#[test]
fn a_stack_leads_through_a_signal_handler() {
    let Some(puppet) = Puppet::start("", "signal") else {
        return;
    };
    let stack = puppet.main_stack(&Stacks::default());
    assert_has(&stack, "handler");
    assert_has(&stack, CALLS);
}

#[test]
fn a_paused_process_stays_paused_with_and_without_a_failpoint() {
    let Some(puppet) = Puppet::start("", "crash") else {
        return;
    };
    let failpoints = Failpoints::new(None);
    puppet.tree.pause(1).unwrap();
    puppet.go();

    assert_has(&puppet.main_stack(&failpoints.stacks()), CALLS);
    let _failpoint = puppet.trace(&failpoints);
    assert_has(&puppet.main_stack(&failpoints.stacks()), CALLS);

    sleep(Duration::from_millis(50));
    assert_eq!(puppet.tree.exit().unwrap(), None);
    puppet.tree.resume(1);
    until(|| puppet.tree.exit().unwrap().is_some());
}

#[test]
fn a_thread_that_cannot_stop_delays_no_other() {
    let Some(puppet) = Puppet::start("", "vfork") else {
        return;
    };
    let take = || Stacks::default().of_tree(&puppet.tree, LIMIT);

    // On a busy machine, the new thread may not have reached its function yet. The first try waits long enough for that.
    take();
    let processes = take();

    assert_eq!(processes[0].threads[0].stack, Err(Missing::NotStopped));
    assert_has(processes[0].threads[1].stack.as_ref().unwrap(), "worker");
    assert_has(processes[1].threads[0].stack.as_ref().unwrap(), "handler");
    puppet.tree.kill().unwrap();
}

#[test]
fn a_thread_that_never_stopped_is_free_for_the_next_tracer() {
    let Some(puppet) = Puppet::start("", "vfork") else {
        return;
    };
    let first = descendants::of(puppet.tree.keeper().unwrap()).remove(0);
    let thread = Pid::from_raw(first.pid as i32);
    let turns = Turns::default();

    for run in [Turns::run_alone, Turns::run_and_release].repeat(200) {
        let (sender, outcome) = mpsc::channel();
        let job = move || {
            let hold = Hold::interrupt(thread, true);
            let _ = sender.send(hold.and_then(|hold| hold.registers()).err());
        };
        run(&turns, Box::new(job));

        let tracer = trace::relative(thread, "TracerPid:");
        assert_eq!(tracer, Some(Pid::from_raw(0)));
        assert_eq!(outcome.recv(), Ok(Some(Missing::NotStopped)));
    }
    puppet.tree.kill().unwrap();
}

#[test]
fn a_thread_of_another_tracer_is_refused() {
    let Some(puppet) = Puppet::start("", "wait") else {
        return;
    };
    let _debugger = puppet.trace(&Failpoints::new(None));

    let process = puppet.first_process(&Stacks::default());
    assert_eq!(process.threads[0].stack, Err(Missing::Refused));
}

#[track_caller]
fn assert_crashes(puppet: &Puppet, host: &Failpoints, count: usize) {
    until(|| puppet.tree.exit().unwrap().is_some());
    let exit = puppet.tree.exit().unwrap().unwrap();

    let crashes = host.take_crashes();
    assert_eq!(crashes.len(), count, "{crashes:?}");
    for crash in crashes {
        assert_eq!(crash.status.code(), exit.code());
        assert!(
            names(crash.process.threads[0].stack.as_ref().unwrap()).starts_with(CALLS),
            "{crash:?}"
        );
    }
}

#[test]
fn a_crash_at_the_start_has_its_stack_whatever_its_handler_does() {
    let host = Failpoints::new(None);
    let watch = host.watch().unwrap();

    for (mode, count) in [("silent", 1), ("exits", 1), ("aborts", 1), ("survives", 0)] {
        let Some(puppet) = Puppet::under(Some(&watch), "", mode) else {
            return;
        };
        assert_crashes(&puppet, &host, count);
    }
}

#[test]
fn a_crash_has_its_stack_during_and_after_a_failpoint() {
    for is_after in [false, true] {
        let host = Failpoints::new(None);
        let watch = host.watch().unwrap();
        let Some(puppet) = Puppet::under(Some(&watch), "", "crash") else {
            return;
        };
        assert_has(&puppet.main_stack(&host.stacks()), CALLS);

        puppet.tree.pause(1).unwrap();
        let failpoint = puppet.trace(&host);
        if is_after {
            until(|| failpoint.end());
            until(|| puppet.is_traced());
        }

        puppet.go();
        sleep(Duration::from_millis(50));
        assert_eq!(puppet.tree.exit().unwrap(), None, "it is still paused");
        puppet.tree.resume(1);
        assert_crashes(&puppet, &host, 1);
    }
}

#[test]
fn the_watch_leaves_a_program_that_traces_or_gets_many_signals() {
    let watch = Failpoints::new(None).watch().unwrap();

    for (flags, mode) in [("-DTRACES", "wait"), ("", "busy")] {
        let Some(puppet) = Puppet::under(Some(&watch), flags, mode) else {
            return;
        };
        until(|| !puppet.is_traced());
    }
}

#[test]
fn a_thread_that_waits_for_the_disk_stops_as_its_call_returns() {
    if let Some(problem) = crate::disk::problem() {
        return left_out(&problem);
    }
    for is_traced in [false, true] {
        let Some(puppet) = Puppet::start("", "sync") else {
            return;
        };
        let failpoints = Failpoints::new(None);
        let _failpoint = is_traced.then(|| puppet.trace(&failpoints));
        let thread = puppet.first_process(&failpoints.stacks()).id;

        let data = puppet.directory.path().join("disk");
        fs::create_dir(&data).unwrap();
        fs::write(data.join("file"), "").unwrap();
        let disk = Disk::mount(&data, DiskModel::default()).unwrap();
        let stall = Rule {
            trouble: Trouble::Stalls,
            files: None,
        };
        disk.want(1, Some(stall));
        puppet.go();
        let in_sync = format!("{} ", libc::SYS_fsync);
        until(|| trace::proc_file(Pid::from_raw(thread as i32), "syscall").starts_with(&in_sync));

        // One system call can make several requests.
        let (sender, taken) = mpsc::channel();
        for sender in [sender.clone(), sender] {
            failpoints
                .stacks()
                .of_call(thread, move |stack| sender.send(stack).unwrap());
        }
        disk.heal();

        for _ in 0..2 {
            assert_has(
                &taken.recv_timeout(LIMIT).unwrap().unwrap(),
                &format!("fsync {CALLS}"),
            );
        }
        until(|| puppet.log().contains("synced"));
        puppet.tree.kill().unwrap();
    }
}

mod real {
    use super::*;

    #[test]
    #[ignore = "needs etcd"]
    fn go_has_stacks_with_lines_and_prints_its_goroutines() {
        let mut etcd = Command::new("etcd");
        etcd.args([
            "--listen-client-urls=unix://client:1",
            "--advertise-client-urls=unix://client:1",
        ]);
        etcd.arg("--listen-peer-urls=unix://peer:1");
        let puppet = Puppet::run(None, etcd, tempfile::tempdir().unwrap(), "ready to serve");

        let process = puppet.first_process(&Stacks::default());
        let stacks = Vec::from_iter(process.threads.iter().flat_map(|thread| &thread.stack));
        for stack in &stacks {
            println!(
                "{:?}",
                Vec::from_iter(
                    stack
                        .frames
                        .iter()
                        .map(|frame| (frame.to_string(), &frame.source))
                )
            );
        }
        let monitor = (stacks
            .iter()
            .find(|stack| names(stack).contains("runtime.sysmon")))
        .unwrap();
        assert_has(monitor, "runtime.sysmon runtime.mstart1");
        assert!(monitor.is_complete);
        let mut sources = monitor.frames.iter().flat_map(|frame| &frame.source);
        assert!(sources.any(|source| source.starts_with("proc.go:")));

        assert!(ask_to_print(&process));
        until(|| puppet.log().contains("(*EtcdServer).run("));
    }
}

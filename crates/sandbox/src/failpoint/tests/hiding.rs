//! Tests with a program in C that checks the results of its own calls. The oracle is the same program without a tracer.

use std::fs;
use std::process::Command;
use std::sync::Arc;
use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::disk::{Disk, DiskModel};
use crate::failpoint::{Failpoints, Role, Scope};
use crate::process::{ProcessTree, Surroundings};
use crate::util::left_out;

const CALLS: &str = "epoll_wait sigtimedwait semtimedop recv write writev sendmsg waitall \
    closed_pipe nonblocking handled_wait handled_write paused";

#[derive(Clone, Copy, Debug)]
enum Tracer {
    Nobody,
    Watch,
    Coverage,
    /// Failpoints come and go, and stacks are taken in between.
    Visitors,
}

fn check(tracer: Tracer, calls: &str) {
    if let Some(problem) = Failpoints::problem() {
        return left_out(&problem);
    }
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("calls.c"), include_str!("calls.c")).unwrap();
    let mut compiler = Command::new("cc");
    compiler.args(["-w", "calls.c", "-o", "calls"]);
    assert!(compiler.current_dir(&directory).status().unwrap().success());

    let host = Failpoints::new(None);
    let watch = match tracer {
        Tracer::Watch => Some(host.watch().unwrap()),
        Tracer::Coverage => Some(host.measure().unwrap()),
        Tracer::Nobody | Tracer::Visitors => None,
    };
    let surroundings = Surroundings {
        gate: (watch.as_ref()).map(|watch| watch.gate(Role::Tested).unwrap()),
        ..Surroundings::default()
    };
    let mut command = Command::new(directory.path().join("calls"));
    command.args(calls.split_whitespace());
    let log = directory.path().join("log");
    let tree = ProcessTree::spawn(surroundings, command, &log).unwrap();

    let began = Instant::now();
    while tree.exit().unwrap().is_none() && began.elapsed() < Duration::from_secs(60) {
        sleep(Duration::from_millis(20));
        if matches!(tracer, Tracer::Visitors) {
            visit(&host, &tree);
        }
    }

    let passed: String = (calls.split_whitespace())
        .map(|call| format!("{call}: right\n"))
        .collect();
    assert_eq!(fs::read_to_string(log).unwrap(), passed, "{tracer:?}");
}

fn visit(host: &Failpoints, tree: &ProcessTree) {
    host.stacks().of_tree(tree, Duration::from_secs(10));

    let failpoint = host.arm(Scope::Program, Arc::new(|_| false)).unwrap();
    failpoint.follow(tree);
    sleep(Duration::from_millis(20));
    while !failpoint.end() {
        sleep(Duration::from_millis(1));
    }
}

#[test]
fn calls_end_as_they_do_without_a_tracer() {
    for tracer in [Tracer::Nobody, Tracer::Watch, Tracer::Coverage] {
        check(tracer, CALLS);
    }
}

#[test]
fn a_wait_without_a_timeout_outlasts_tracers_that_come_and_go() {
    check(Tracer::Visitors, "endless_wait endless_wait");
}

#[test]
fn a_signal_fails_no_sync_that_waits_for_the_harness() {
    let directory = tempfile::tempdir().unwrap();
    fs::create_dir(directory.path().join("n1")).unwrap();
    let disk = Disk::mount(&directory.path().join("n1"), DiskModel::default());
    let (Ok(disk), None) = (disk, Failpoints::problem()) else {
        return left_out("it needs a disk and a tracer");
    };
    fs::write(directory.path().join("timer.c"), include_str!("timer.c")).unwrap();
    let mut compiler = Command::new("cc");
    compiler.args(["timer.c", "-o", "timer"]);
    assert!(compiler.current_dir(&directory).status().unwrap().success());

    let watch = Failpoints::new(None).watch().unwrap();
    let surroundings = Surroundings {
        gate: Some(watch.gate(Role::Tested).unwrap()),
        disk: Some(disk.syncs()),
        ..Surroundings::default()
    };
    let mut command = Command::new(directory.path().join("timer"));
    command.current_dir(&directory);
    let log = directory.path().join("log");
    let tree = ProcessTree::spawn(surroundings, command, &log).unwrap();

    while tree.exit().unwrap().is_none() {
        sleep(Duration::from_millis(20));
    }
    assert_eq!(fs::read_to_string(log).unwrap(), "");
}

//! Tests with real processes that end, stop and lose their parent.

use std::io::{BufRead, BufReader};
use std::process::{self, Command};
use std::thread;

use crate::process::state::{State, state};
use crate::process::*;

/// Starts a shell that runs the script. Returns it with the folder of its log.
fn shell(script: &str) -> (Process, tempfile::TempDir) {
    let folder = tempfile::tempdir().unwrap();
    let mut command = Command::new("sh");
    command.args(["-c", script]);
    (
        Process::spawn(command, &folder.path().join("log")).unwrap(),
        folder,
    )
}

fn sleeper() -> (Process, tempfile::TempDir) {
    shell("exec sleep 1000")
}

fn log(folder: &tempfile::TempDir) -> String {
    std::fs::read_to_string(folder.path().join("log")).unwrap()
}

/// Waits until the condition is true. Fails after 10 s.
fn until(mut wanted: impl FnMut() -> bool) {
    let late = Instant::now() + Duration::from_secs(10);
    while !wanted() {
        assert!(Instant::now() < late, "it never came");
        thread::sleep(Duration::from_millis(1));
    }
}

const LONG: Duration = Duration::from_secs(10);

#[test]
fn what_it_prints_goes_to_its_log_and_it_reads_nothing() {
    let (process, folder) = shell("cat; echo out; echo err >&2; exit 3");
    let exit = process.wait(LONG).unwrap().unwrap();
    assert_eq!(log(&folder), "out\nerr\n");
    assert_eq!(exit.to_string(), "exited with 3: err");
}

#[test]
fn a_second_process_adds_to_the_same_log() {
    let (first, folder) = shell("echo first; exit 1");
    first.wait(LONG).unwrap().unwrap();
    let second = Process::spawn(Command::new("false"), &folder.path().join("log")).unwrap();
    let exit = second.wait(LONG).unwrap().unwrap();
    assert_eq!(log(&folder), "first\n");
    assert_eq!(exit.to_string(), "exited with 1, having printed nothing");
}

#[test]
fn a_kill_is_told_as_one_and_may_be_repeated() {
    let (process, _folder) = sleeper();
    assert_eq!(process.wait(Duration::ZERO).unwrap(), None);
    let exit = process.kill().unwrap();
    assert_eq!(exit.to_string(), "killed by signal 9 (SIGKILL)");
    assert_eq!(process.kill().unwrap(), exit);
    process.ask_to_end(Signal::SIGTERM).unwrap();
    assert_eq!(process.exit().unwrap(), Some(exit));
}

#[test]
fn a_program_can_end_itself_when_asked() {
    let (process, folder) =
        shell("trap 'echo bye; exit 0' TERM; echo up; while :; do sleep 0.01; done");
    until(|| log(&folder).contains("up"));
    process.ask_to_end(Signal::SIGTERM).unwrap();
    assert_eq!(
        process.wait(LONG).unwrap().unwrap().to_string(),
        "exited with 0"
    );
}

/// Starts a script as a node. Each of its `count` servers prints its process ID. Returns these too.
fn node(script: &str, count: usize) -> (ProcessTree, Vec<u32>, tempfile::TempDir) {
    let folder = tempfile::tempdir().unwrap();
    let mut command = Command::new("sh");
    command.args(["-c", script]).env("SERVER", SERVER);
    let tree = ProcessTree::spawn(Surroundings::default(), command, &folder.path().join("log"));
    let pids = || Vec::from_iter(log(&folder).lines().filter_map(|line| line.parse().ok()));
    until(|| pids().len() == count);
    (tree.unwrap(), pids(), folder)
}

/// A server with a worker, which it ends by itself. It prints a line when it has ended cleanly.
const SERVER: &str = r#"
    end() { sleep 0.1; grep -q "^State:.[^Z]" /proc/$worker/status && echo clean; kill -9 $worker; exit 0; }
    fifo=$(mktemp -u); mkfifo $fifo; exec 3<>$fifo; rm $fifo; { read _ <&3; } &
    worker=$!; trap end TERM; echo $$; wait"#;
/// Three servers: one detached with an empty environment, one beside the first, and the first.
const THREE: &str = r#"
    (env -i setsid sh -c "$SERVER" &); sh -c "$SERVER" & exec sh -c "$SERVER""#;

fn all_are(pids: &[u32], wanted: State) -> bool {
    pids.iter().all(|pid| state(*pid) == wanted)
}

fn ended(tree: &ProcessTree) -> Exit {
    until(|| tree.exit().unwrap().is_some());
    tree.exit().unwrap().unwrap()
}

#[test]
fn all_processes_stand_until_the_last_holder_resumes_them() {
    let (tree, servers, _folder) = node(THREE, 3);
    tree.pause(1).unwrap();
    tree.pause(2).unwrap();
    tree.pause(2).unwrap();
    assert!(all_are(&servers, State::Stopped));
    tree.resume(2);
    tree.resume(7);
    assert!(all_are(&servers, State::Stopped));
    tree.resume(1);
    until(|| all_are(&servers, State::Running));
    tree.pause(3).unwrap();
    tree.resume_all();
    until(|| all_are(&servers, State::Running));
}

#[test]
fn a_program_that_another_one_has_started_stops_and_dies_alone() {
    let script = "(setsid sleep 1000 & echo $!); echo $$; exec tail -f /dev/null";
    let (tree, pids, _folder) = node(script, 2);
    let (child, parent) = (&pids[..1], &pids[1..]);
    let named = Part::Named("sleep".into());
    let others = Part::Without(vec!["sleep".into()]);
    until(|| tree.has(&named));
    tree.pause_part(1, &others).unwrap();
    assert!(all_are(parent, State::Stopped) && all_are(child, State::Running));
    tree.pause(2).unwrap();
    tree.resume(2);
    until(|| all_are(child, State::Running));
    assert!(all_are(parent, State::Stopped));
    tree.outlive_first();
    tree.kill_part(&others).unwrap();
    assert!(all_are(parent, State::Ended) && tree.exit().unwrap().is_none());
    assert!(tree.has(&named) && !tree.has(&others));
    tree.kill_part(&named).unwrap();
    ended(&tree);
}

#[test]
fn a_limit_reaches_every_process_and_is_restored() {
    let (tree, servers, _folder) = node(THREE, 3);
    let limits = |pid: &u32| std::fs::read_to_string(format!("/proc/{pid}/limits")).unwrap();
    let healthy = limits(&servers[0]);
    // A shell that runs on without file descriptors may end.
    tree.pause(1).unwrap();
    tree.limit(Limit::Files, 0).unwrap();
    assert!(servers.iter().all(|pid| limits(pid) != healthy));
    assert!(tree.has_run_out(Limit::Files));
    tree.unlimit(Limit::Files).unwrap();
    assert!(servers.iter().all(|pid| limits(pid) == healthy));
}

#[test]
fn a_kill_leaves_no_process_even_if_they_are_stopped() {
    let (tree, servers, _folder) = node(THREE, 3);
    tree.pause(1).unwrap();
    assert_eq!(tree.kill().unwrap().signal(), Some(9));
    assert!(all_are(&servers, State::Ended));
    tree.resume(1);
    let error = tree.pause(2).unwrap_err().to_string();
    assert_eq!(error, "it is not running: killed by signal 9 (SIGKILL)");
}

#[test]
fn processes_that_detach_all_the_time_are_stopped_and_killed() {
    let hop = r#"HOP='echo hop; setsid sh -c "$HOP" &'; export HOP; sh -c "$HOP"; exec sleep 1000"#;
    let (tree, _, folder) = node(hop, 0);
    let is_silent = || {
        let before = log(&folder).len();
        thread::sleep(Duration::from_millis(30));
        log(&folder).len() == before
    };
    for _ in 0..5 {
        until(|| !is_silent());
        tree.pause(1).unwrap();
        assert!(is_silent());
        tree.resume(1);
    }
    tree.kill().unwrap();
    assert!(is_silent());
}

#[test]
fn each_server_is_asked_to_end_and_its_workers_are_left_to_it() {
    let (tree, servers, folder) = node(THREE, 3);
    tree.ask_to_end(Signal::SIGTERM);
    assert_eq!(ended(&tree).code(), Some(0));
    assert!(all_are(&servers, State::Ended));
    assert_eq!(log(&folder).matches("clean").count(), 3, "{}", log(&folder));
}

#[test]
fn nothing_is_left_when_the_first_process_crashes() {
    let (tree, servers, _folder) = node(THREE, 3);
    let is_first = |pid: &&u32| descendants::of(**pid).len() > 1;
    let first = *servers.iter().find(is_first).unwrap();
    signal::kill(Pid::from_raw(first as i32), Signal::SIGUSR1).unwrap();
    assert_eq!(ended(&tree).signal(), Some(Signal::SIGUSR1 as i32));
    assert!(all_are(&servers, State::Ended));
}

#[test]
fn a_server_outlives_its_launcher_and_ends_the_tree() {
    let (tree, pids, _folder) = node("setsid sh -c 'echo $$; exec sleep 1000' & echo $$", 2);
    until(|| pids.iter().any(|pid| gone(*pid)));
    tree.serves();
    assert_eq!(tree.exit().unwrap(), None);
    let server = *pids.iter().find(|pid| !gone(**pid)).unwrap();
    signal::kill(Pid::from_raw(server as i32), Signal::SIGUSR1).unwrap();
    assert_eq!(ended(&tree).signal(), Some(Signal::SIGUSR1 as i32));
}

/// Starts a script whose function `server` listens on a port, and runs `at_end` at SIGTERM or SIGUSR1.
fn behind(script: &str, at_end: &str) -> (ProcessTree, Pid, tempfile::TempDir) {
    let tests = std::env::current_exe().unwrap();
    let server = format!(
        "server() {{ AT_END='{at_end}' '{}' --exact process::tests::a_server --ignored; }}",
        tests.display()
    );
    let (tree, pids, directory) = node(&format!("ulimit -c 0; {server}; {script}"), 1);
    tree.serves();
    (tree, Pid::from_raw(pids[0] as i32), directory)
}

#[test]
#[ignore = "other tests start it"]
fn a_server() {
    use std::os::unix::process::CommandExt as _;
    let Ok(at_end) = std::env::var("AT_END") else {
        return;
    };
    let socket = OwnedFd::from(std::net::TcpListener::bind("127.0.0.1:0").unwrap());
    let script = format!("trap '{at_end}' TERM USR1; echo; echo $$; while :; do sleep 0.05; done");
    panic!(
        "{}",
        Command::new("sh")
            .args(["-c", &script])
            .stdin(socket)
            .exec()
    );
}

/// Returns true if the kernel keeps the status of a process that another one has reaped.
fn kernel_keeps_statuses() -> bool {
    !crate::util::kernel::Release::running().is_before(6, 15)
}

#[test]
fn a_server_that_is_asked_to_end_decides_the_status_behind_any_script() {
    let mut scripts = vec![
        "server; echo stopped",
        "server 2>&1 | cat | cat",
        "server | while read line; do echo $line; done",
        "server | { cat; exec sleep 1000; }",
        "sh -c 'trap \"sleep 0.4; exit 1\" TERM; sleep 1000' & server &",
    ];
    scripts.extend(kernel_keeps_statuses().then_some("trap : TERM; server; exit 0"));
    for (script, code) in scripts.iter().flat_map(|script| [(script, 0), (script, 2)]) {
        let (tree, _, directory) = behind(script, &format!("sleep 0.2; echo bye; exit {code}"));
        tree.ask_to_end(Signal::SIGTERM);
        assert_eq!(ended(&tree).code().unwrap_or(0), code, "{script}");
        assert!(log(&directory).contains("bye"), "{script}");
    }
}

#[test]
fn a_crash_ends_the_tree_although_a_script_or_a_helper_lives_on() {
    if !kernel_keeps_statuses() {
        return;
    }
    for script in [
        "while :; do server; done",
        "server | cat",
        "server & exec sleep 1000",
        "sleep 1000 & server &",
    ] {
        let (tree, server, _directory) = behind(script, "kill -SEGV $$");
        signal::kill(server, Signal::SIGUSR1).unwrap();
        assert_eq!(ended(&tree).signal(), Some(libc::SIGSEGV), "{script}");
    }
}

#[test]
fn helpers_may_fail_and_a_script_may_end_a_server() {
    let script = "while :; do (false &); yes | head -c 0; sleep 0.05; done & server; server";
    let (tree, server, _directory) = behind(script, "exit 143");
    signal::kill(server, Signal::SIGTERM).unwrap();
    until(|| gone(server.as_raw() as u32));
    assert_eq!(tree.kill().unwrap().signal(), Some(libc::SIGKILL));
}

#[test]
fn a_missing_program_and_a_log_without_a_folder_are_named() {
    let folder = tempfile::tempdir().unwrap();
    let log = folder.path().join("log");
    let error = ProcessTree::spawn(Surroundings::default(), Command::new("/no/such/node"), &log)
        .unwrap_err()
        .to_string();
    assert!(
        error.starts_with("cannot start /no/such/node: No such file"),
        "{error}"
    );
    let log = folder.path().join("none/log");
    let error = Process::spawn(Command::new("true"), &log)
        .unwrap_err()
        .to_string();
    assert!(
        error.starts_with("cannot write the log ") && error.contains("none/log"),
        "{error}"
    );
}

#[tokio::test]
async fn an_end_can_be_awaited() {
    let (process, _folder) = sleeper();
    let (exit, ()) = tokio::join!(process.exited(), async { drop(process.kill().unwrap()) });
    assert_eq!(exit.unwrap().signal(), Some(9));
    assert_eq!(process.exited().await.unwrap().signal(), Some(9));
}

#[test]
fn dropping_kills() {
    let (process, _folder) = sleeper();
    let pid = process.pid();
    drop(process);
    assert!(gone(pid));
}

#[test]
fn children_live_on_when_the_thread_that_asked_for_them_ends() {
    let (process, _folder) = thread::spawn(sleeper).join().unwrap();
    assert_eq!(process.wait(Duration::from_millis(50)).unwrap(), None);
}

#[test]
fn no_child_is_left_when_the_harness_is_killed() {
    let mut harness = Command::new(std::env::current_exe().unwrap())
        .args([
            "--exact",
            "process::tests::a_harness",
            "--ignored",
            "--nocapture",
        ])
        .env("ORDEAL_TEST_HARNESS", "1")
        .stdout(process::Stdio::piped())
        .spawn()
        .unwrap();
    let output = BufReader::new(harness.stdout.take().unwrap());
    let pids = output.lines().find_map(|line| {
        let line = line.unwrap();
        let (_, pids) = line.split_once("children ")?;
        Some(
            pids.split(' ')
                .map(|pid| pid.parse().unwrap())
                .collect::<Vec<u32>>(),
        )
    });
    let pids = pids.unwrap();
    assert_eq!(pids.len(), 4);
    assert!(pids.iter().all(|pid| !gone(*pid)));
    harness.kill().unwrap();
    harness.wait().unwrap();
    until(|| pids.iter().all(|pid| gone(*pid)));
}

/// A process that the test above starts and kills.
#[test]
#[ignore = "waits to be killed"]
fn a_harness() {
    if std::env::var_os("ORDEAL_TEST_HARNESS").is_none() {
        return;
    }
    let (paused, servers, _folder) = node(THREE, 3);
    let (running, _folder) = sleeper();
    paused.pause(1).unwrap();
    let servers: Vec<String> = servers.iter().map(u32::to_string).collect();
    println!("children {} {}", servers.join(" "), running.pid());
    loop {
        thread::park();
    }
}

/// Returns true if the process has ended, even if nobody has reaped it.
fn gone(pid: u32) -> bool {
    std::fs::read_to_string(format!("/proc/{pid}/stat"))
        .map_or(true, |stat| stat.contains(") Z ") || stat.contains(") X "))
}

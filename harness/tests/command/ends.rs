//! Interrupts and kills: a run is still judged, and nothing is left behind.

use super::*;

/// Starts a run, interrupts it as soon as clients have done some work, and waits for its end.
fn interrupted(out: &Path, arguments: &[&str], how: nix::sys::signal::Signal) -> Output {
    let mut all = vec!["--nemesis", "none", "--time", "600", "--nodes", "2"];
    all.extend(["--no-events", "--json-lines"]);
    all.extend(arguments);
    let (child, folder) = begin(out, &all, "history.jsonl", "\"ok\"");
    let read = || fs::read_to_string(folder.join("history.jsonl")).unwrap_or_default();
    wait_until(|| read().lines().count() >= 1000);
    signal(&child, how);
    child.wait_with_output().expect("the harness ends")
}

#[test]
#[ignore = "a live run"]
fn live_an_interrupted_run_says_so_and_is_unknown_by_default() {
    use nix::sys::signal::Signal::{SIGINT, SIGTERM};
    let cases: [(&[&str], _, i32); 2] = [
        (&["--repeat", "3"], SIGINT, 2),
        (&["--interrupted-is", "verdict"], SIGTERM, 0),
    ];
    for (arguments, how, code) in cases {
        let out = tempfile::tempdir().expect("a folder");
        let output = interrupted(out.path(), arguments, how);
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        assert_eq!(last_object(&output)["interrupted"], true);
        let verdict = fs::read_to_string(out.path().join("latest/verdict.json"));
        let verdict: serde_json::Value =
            serde_json::from_str(&verdict.expect("a verdict")).expect("JSON");
        assert_eq!(verdict["interrupted"], true);
        assert_eq!(verdict["exit_code"], code);
        let entries = fs::read_dir(out.path()).expect("a folder").count();
        assert_eq!(
            entries, 2,
            "a run and latest: none follows an interrupted one"
        );
    }
}

#[test]
fn a_kill_of_the_harness_leaves_no_process_and_a_checkable_history() {
    let out = tempfile::tempdir().expect("a folder");
    let arguments = [
        "--nemesis",
        "pause",
        "--time",
        "600",
        "--nodes",
        "3",
        "--interval",
        "20",
    ];
    let (mut child, folder) = begin(out.path(), &arguments, "injuries.jsonl", "pause");
    let alive = processes(&folder).len();
    signal(&child, nix::sys::signal::Signal::SIGKILL);
    child.wait().expect("the harness ends");
    assert_eq!(alive, 3, "three nodes were running");
    nothing_stays(|| processes(&folder));
    let checked = run(&["check", &folder.display().to_string()]);
    let said = String::from_utf8_lossy(&checked.stdout).to_string();
    assert_eq!(checked.status.code(), Some(2), "{said}");
    assert!(said.contains("stopped before its end"), "{said}");
    assert!(folder.join("report.html").is_file());
}

/// Waits until a run has come as far as a test needs.
fn wait_until(is_there: impl Fn() -> bool) {
    let patience = Instant::now() + Duration::from_secs(240);
    while !is_there() {
        assert!(Instant::now() < patience, "the run did not come so far");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Waits until nothing is left of a run.
fn nothing_stays<T: std::fmt::Debug>(left: impl Fn() -> Vec<T>) {
    let patience = Instant::now() + Duration::from_secs(10);
    while !left().is_empty() {
        assert!(Instant::now() < patience, "left behind: {:?}", left());
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// Returns the processes whose command line contains `text`.
fn with_words(text: &str) -> Vec<u32> {
    let words = |pid: &u32| fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    pids()
        .into_iter()
        .filter(|pid| {
            String::from_utf8_lossy(&words(pid))
                .replace('\0', " ")
                .contains(text)
        })
        .collect()
}

fn pids() -> Vec<u32> {
    let entries = fs::read_dir("/proc").expect("/proc").flatten();
    entries
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
        .collect()
}

/// Returns the namespace of a process. `kind` is its name in `/proc`, such as `net`.
fn namespace(pid: u32, kind: &str) -> Option<PathBuf> {
    fs::read_link(format!("/proc/{pid}/ns/{kind}")).ok()
}

#[test]
#[ignore = "a live run"]
fn live_a_kill_of_the_harness_leaves_no_daemon_no_namespace_and_no_mount() {
    let looked = run(&["doctor"]);
    let looked = String::from_utf8_lossy(&looked.stdout).to_string();
    if looked.contains("  -- a sandbox") {
        // This machine has no sandbox. The harness must then refuse `--sandbox on`, and the test ends
        // here.
        let arguments = [
            "--sandbox",
            "on",
            "--nemesis",
            "none",
            "--time",
            "1",
            "--quiet",
        ];
        let out = tempfile::tempdir().expect("a folder");
        let refused = ordeal()
            .args(arguments)
            .arg("--out")
            .arg(out.path())
            .output();
        assert_eq!(refused.expect("the harness starts").status.code(), Some(69));
        return;
    }
    let out = tempfile::tempdir().expect("a folder");
    let short = [
        "--nemesis",
        "none",
        "--time",
        "1",
        "--nodes",
        "1",
        "--quiet",
    ];
    let made = ordeal().args(short).arg("--out").arg(out.path()).output();
    made.expect("the harness starts");
    let node = out
        .path()
        .join("latest")
        .canonicalize()
        .expect("a run")
        .join("bin/node");
    // This node leaves a daemon behind. The daemon has its own session, and init becomes its
    // parent.
    let daemon = format!("sleep 3600.{}", std::process::id());
    let script = out.path().join("node-with-daemon");
    let text = format!(
        "#!/bin/sh\n(LD_PRELOAD= setsid {daemon} &)\nexec {} \"$@\"\n",
        node.display()
    );
    fs::write(&script, text).expect("writable");
    let executable = std::os::unix::fs::PermissionsExt::from_mode(0o755);
    fs::set_permissions(&script, executable).expect("ours");
    let script = script.display().to_string();
    // If the machine allows it, each node gets its own network.
    let links = if looked.contains("  ok links of packets") {
        "packets"
    } else {
        "proxies"
    };
    let arguments = [
        "--sandbox",
        "on",
        "--links",
        links,
        "--binary",
        &script,
        "--nemesis",
        "pause",
        "--time",
        "600",
        "--nodes",
        "3",
        "--interval",
        "20",
    ];
    let (mut child, folder) = begin(out.path(), &arguments, "injuries.jsonl", "pause");
    let daemons = with_words(&daemon);
    assert_eq!(daemons.len(), 3, "each node has left one");
    let inside = |kind: &str| namespace(daemons[0], kind).expect("it lives");
    let kinds = ["pid", "net", "mnt", "ipc"];
    let own = kinds.map(inside);
    // While these are open, the namespaces of other tests cannot get the same numbers.
    let _held = kinds.map(|kind| fs::File::open(format!("/proc/{}/ns/{kind}", daemons[0])));
    for (kind, own) in kinds.iter().zip(&own) {
        assert_ne!(
            Some(own),
            namespace(std::process::id(), kind).as_ref(),
            "{kind}"
        );
    }
    signal(&child, nix::sys::signal::Signal::SIGKILL);
    child.wait().expect("the harness ends");
    let left = || {
        let lives = |pid: &u32| {
            let in_there =
                |(kind, own): (&&str, &PathBuf)| namespace(*pid, kind).as_ref() == Some(own);
            kinds.iter().zip(&own).any(in_there)
        };
        let strangers = pids().into_iter().filter(lives);
        strangers.chain(with_words(&daemon)).collect::<Vec<u32>>()
    };
    nothing_stays(left);
    nothing_stays(|| processes(&folder));
    let mounts = fs::read_to_string("/proc/mounts").expect("mounts");
    assert!(
        !mounts.contains(&out.path().display().to_string()),
        "{mounts}"
    );
}

#[test]
#[ignore = "a live run"]
fn live_a_kill_of_the_harness_under_all_faults_leaves_nothing() {
    let faults = [
        "bandwidth",
        "bit-flip",
        "client-partition",
        "clock-rate",
        "clock-skew",
        "corrupt",
        "disk-full",
        "duplicate",
        "fd-exhaustion",
        "flaky",
        "half-open",
        "handover",
        "hold",
        "kill",
        "latency",
        "loss",
        "memory",
        "messages",
        "partition",
        "pause",
        "reorder",
        "reset",
        "rolling-restart",
        "slow-cpu",
        "swizzle",
        "sync-error",
        "term",
    ];
    let out = tempfile::tempdir().expect("a folder");
    let all = faults.join(",");
    let arguments = [
        "--nemesis",
        &all,
        "--cadence",
        "fast",
        "--time",
        "600",
        "--nodes",
        "3",
    ];
    let (mut child, folder) = begin(out.path(), &arguments, "injuries.jsonl", "\"effect\":\"");
    let begun = || fs::read_to_string(folder.join("injuries.jsonl")).unwrap_or_default();
    wait_until(|| {
        let lines = begun();
        let is_there = |fault: &&str| lines.contains(&format!("\"fault\":\"{fault}\""));
        faults.iter().all(is_there)
    });
    signal(&child, nix::sys::signal::Signal::SIGKILL);
    child.wait().expect("the harness ends");
    nothing_stays(|| processes(&folder));
    let swept = run(&["heal"]);
    assert_eq!(swept.status.code(), Some(0));
    // All changed links, limits, clocks and disks belonged to processes that have ended. Only a
    // mount could be left.
    let mounts = fs::read_to_string("/proc/mounts").expect("mounts");
    assert!(!mounts.contains(&folder.display().to_string()), "{mounts}");
}

#[test]
fn an_interrupt_heals_judges_and_reports() {
    let out = tempfile::tempdir().expect("a folder");
    let arguments = [
        "--nemesis",
        "kill,partition",
        "--time",
        "600",
        "--nodes",
        "3",
        "--interval",
        "0.3",
        "--interrupted-is",
        "verdict",
    ];
    let (child, folder) = begin(out.path(), &arguments, "injuries.jsonl", "\"effect\":\"");
    // For a valid verdict, the run needs enough work and an effect of each requested fault.
    let read = |file: &str| fs::read_to_string(folder.join(file)).unwrap_or_default();
    let acted = |fault: &str| {
        let name = format!("\"fault\":\"{fault}\"");
        let has = |line: &str| line.contains(&name) && line.contains("\"effect\":\"");
        read("injuries.jsonl").lines().any(has)
    };
    let served = || read("history.jsonl").matches("\"type\":\"ok\"").count();
    wait_until(|| served() >= 500 && acted("kill") && acted("partition"));
    signal(&child, nix::sys::signal::Signal::SIGINT);
    let output = child.wait_with_output().expect("the harness ends");
    let said = String::from_utf8_lossy(&output.stdout).to_string();
    assert_eq!(
        output.status.code(),
        Some(0),
        "{said}{}",
        String::from_utf8_lossy(&output.stderr)
    );
    assert!(said.starts_with("VALID"), "{said}");
    assert!(folder.join("report.html").is_file());
    assert_eq!(processes(&folder), Vec::<String>::new());
    damaged_files_are_refused(&folder);
}

#[test]
#[ignore = "a live run"]
fn live_the_runs_of_a_table_end_with_it_by_an_interrupt_and_by_a_kill() {
    for how in [
        nix::sys::signal::Signal::SIGINT,
        nix::sys::signal::Signal::SIGKILL,
    ] {
        let out = tempfile::tempdir().expect("a folder");
        let mut command = ordeal();
        command.args(["table", "--nemesis", "kill,pause,term", "--jobs", "2"]);
        command.args(["--time", "600", "--out"]).arg(out.path());
        let child = command.spawn().expect("the harness starts");
        let begun = |fault: &str| {
            let injections = out
                .path()
                .join(format!("node/{fault}/latest/injuries.jsonl"));
            fs::read_to_string(injections).is_ok_and(|text| text.contains("\"effect\":\""))
        };
        wait_until(|| begun("kill") && begun("pause"));
        signal(&child, how);
        let output = child.wait_with_output().expect("the harness ends");
        let said = String::from_utf8_lossy(&output.stdout);
        let named = |fault: &str| said.contains(&format!("| node | {fault} |"));
        let interrupted = how == nix::sys::signal::Signal::SIGINT;
        let rows = ["kill", "pause", "term"].map(named);
        assert_eq!(rows, [interrupted; 3], "{said}");
        assert_eq!(said.contains("term | not begun"), interrupted, "{said}");
        // A killed harness prints nothing, and the processes that it started may need a moment to
        // end.
        let words = out.path().display().to_string();
        nothing_stays(|| with_words(&words));
    }
}

/// Damages the files of a finished run one after the other, and checks that `ordeal check` reports
/// each damage.
fn damaged_files_are_refused(folder: &Path) {
    let name = folder.display().to_string();
    let history = folder.join("history.jsonl");
    let whole = fs::read_to_string(&history).expect("a history");

    // A run that died can leave an incomplete last line. The harness ignores that line and checks
    // the others.
    fs::write(&history, &whole[..whole.len() - 20]).expect("writable");
    let torn = run(&["check", &name]);
    assert!(
        matches!(torn.status.code(), Some(0 | 2)),
        "{}",
        String::from_utf8_lossy(&torn.stderr)
    );

    let mut lines: Vec<&str> = whole.lines().collect();
    lines[7] = "{\"index\":7,";
    fs::write(&history, lines.join("\n")).expect("writable");
    refused(&["check", &name], 65, &["history.jsonl:8"]);

    lines.remove(7);
    fs::write(&history, lines.join("\n")).expect("writable");
    refused(&["check", &name], 65, &["history.jsonl:"]);

    fs::write(&history, &whole).expect("writable");
    let mut plan = fs::OpenOptions::new()
        .append(true)
        .open(folder.join("plan.json"))
        .expect("a plan");
    writeln!(plan, "]").expect("writable");
    refused(&["check", &name], 65, &["plan.json"]);

    fs::remove_file(&history).expect("removable");
    refused(&["check", &name], 66, &["history.jsonl"]);
}

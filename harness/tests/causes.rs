//! Tests that a run says why a node crashed, did not start or did not recover. The nodes are the built-in
//! store behind a script.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use records::run::cause::{Cause, Kind, Sign};
use records::run::load;

use crate::left_out::left_out;
use crate::runner::{self, NODE};

const SERVER: &str = "{binary} --id 1 --cluster test --data-dir {data} --listen-client {client} --listen-peer {peer}";

const ONE_NODE: &str = "--system db.toml --nodes 1 --rate 100 --seed 1";

/// Writes a system file whose node `script` starts. `more` follows the command there.
fn describe(folder: &Path, script: &str, more: &str) {
    let example = include_str!("../../examples/node-http.toml");
    let clients = &example[example.find("[client.read]").expect("the example reads")..];
    let script = script.replace("SERVER", SERVER);
    let file = format!(
        "format = 1\n[node]\nbinary = '{NODE}'\ncommand = ['sh', '-c', '''{script}''']\n{more}\n{clients}"
    );
    fs::write(folder.join("db.toml"), file).expect("a file");
}

/// Returns a run of such a node.
fn run(folder: &Path, script: &str, more: &str, flags: &str) -> Command {
    describe(folder, script, more);
    runner::command(folder, &format!("{ONE_NODE} {flags}"))
}

/// Does the run. Returns its output, and the first cause of a check.
fn failed(mut run: Command, code: i32, check: &str) -> (String, Cause) {
    let outcome = runner::finish(&mut run).expect(code, &[]);
    let folder = run.get_current_dir().expect("it was set");
    (outcome.said, first_cause(folder, check))
}

fn first_cause(folder: &Path, check: &str) -> Cause {
    let ending = load::ending(&folder.join("results/latest"))
        .unwrap()
        .expect("an ending");
    let kind = if check == "recovery" {
        Kind::FailedRecovery
    } else {
        Kind::Crash
    };

    let mut causes = ending.causes.into_iter();
    causes.find(|cause| cause.kind == kind).expect("a cause")
}

#[test]
fn a_crash_quotes_its_panic_and_stops_the_run() {
    let folder = tempfile::tempdir().expect("a folder");
    let script = r#"SERVER &
        until [ -s {data}/../../history.jsonl ]; do sleep 0.1; done
        echo "panic: page 7 is torn"; seq -f "  frame %g" 20000; echo aborting; exit 2"#;
    let flags = "--nemesis none --time 10m --stop-on-violation";
    let (said, cause) = failed(run(folder.path(), script, "", flags), 4, "nodes");
    assert!(
        said.contains("n1 exited with 2: panic: page 7 is torn (nodes/n1.log:"),
        "{said}"
    );
    assert!(said.contains("the run ends here"), "{said}");
    assert_eq!(
        (cause.kind, cause.line.expect("a line").sign),
        (Kind::Crash, Sign::Panic)
    );
}

#[test]
#[ignore = "a live run"]
fn live_a_node_is_asked_for_its_backtrace_unless_the_user_declines() {
    let script = "SERVER & until [ -s {data}/../../history.jsonl ]; do sleep 0.1; done; echo FATAL trace=$RUST_BACKTRACE; exit 2";

    for (more, flags, expected) in [
        ("", "", "trace=1"),
        ("environment.RUST_BACKTRACE = 'full'", "", "trace=full"),
        ("", " --env RUST_BACKTRACE=0", "trace=0"),
    ] {
        let folder = tempfile::tempdir().expect("a folder");
        let flags = format!("--nemesis none --time 10m --stop-on-violation{flags}");

        let (_, cause) = failed(run(folder.path(), script, more, &flags), 4, "nodes");
        assert_eq!(cause.line.expect("a line").message, expected);
    }
}

#[test]
#[ignore = "a live run"]
fn live_a_recovery_waits_for_the_restart_after_a_late_crash() {
    let folder = tempfile::tempdir().expect("a folder");
    let schedule = "[[fault]]\nat = '500ms'\nfor = '100ms'\nfault = 'kill'\ntargets = 'n1'\n";
    fs::write(folder.path().join("kill.toml"), schedule).expect("a file");

    let script = "echo >>starts; [ $(wc -l <starts) = 2 ] || exec SERVER; sleep 6; exit 2";
    let flags = "--schedule kill.toml --crash-model process --restart-crashed --time 1";

    let (said, _) = failed(run(folder.path(), script, "", flags), 4, "nodes");
    let passed = said.lines().find(|line| line.starts_with("  ok "));
    assert!(passed.is_some_and(|it| it.contains("recovery")), "{said}");
}

#[test]
#[ignore = "a live run"]
fn live_a_known_entry_needs_its_clue_in_a_log() {
    let schedule = "[[fault]]\nat = '500ms'\nfor = '100ms'\nfault = 'kill'\ntargets = 'n1'\n";
    let script = "[ -e ran ] && exec sleep 600; touch ran; echo INFO gap at 7; exec SERVER";
    let more = "[cluster]\nrecovers_within = 1\n[log.clues]\ngap = 'gap at \\d'\ntorn = 'is torn'";
    let flags = "--schedule kill.toml --crash-model process --time 1 --known known.toml";

    // The excused run is unknown, because nobody answers its final reads.
    for (clue, code, words) in [("gap", 2, "our bug"), ("torn", 3, r#"clues = ["gap"]"#)] {
        let folder = tempfile::tempdir().expect("a folder");
        let known = format!(
            "[[known]]\nclass = 'no-recovery'\nline = 'n1'\nclues = ['{clue}']\nreason = 'our bug'"
        );
        fs::write(folder.path().join("known.toml"), known).expect("a file");
        fs::write(folder.path().join("kill.toml"), schedule).expect("a file");

        let (said, _) = failed(run(folder.path(), script, more, flags), code, "recovery");
        assert!(said.contains(words), "{said}");
    }
}

#[test]
fn stored_a_failed_recovery_quotes_the_server_below_a_living_script() {
    let folder = tempfile::tempdir().expect("a folder");
    let schedule = "[[fault]]\nat = '100ms'\nfor = '100ms'\nfault = 'kill'\ntargets = 'n1'\n";
    fs::write(folder.path().join("kill.toml"), schedule).expect("a file");
    let script = r#"if [ -e ran ]; then echo "INFO took another ID"; echo "INFO idle"; exec sleep 600; fi
        touch ran; echo "panic: of the first start"; exec SERVER"#;
    let more = "[cluster]\nrecovers_within = 1\n[log]\ncauses = ['took \\w+ ID']";
    describe(folder.path(), script, more);

    let flags = format!("{ONE_NODE} --schedule kill.toml --crash-model process --time 1");
    runner::stored(folder.path(), "script-without-server", &flags)
        .expect(3, &[])
        .expect_failures(&["stuck: took another ID"]);

    let step = first_cause(folder.path(), "recovery").waits_for;
    assert!(
        step.as_ref().is_some_and(|step| step.starts_with("port ")),
        "{step:?}"
    );
}

#[test]
fn a_failed_start_names_its_cause_or_its_step() {
    let folder = tempfile::tempdir().expect("a folder");
    let script = r#"echo "ERROR no licence"; seq -f "INFO closing %g" 9000; exit 1"#;
    let said = runner::finish(&mut run(folder.path(), script, "", "--nemesis none"))
        .expect(69, &[])
        .said;
    assert!(
        said.contains("n1 exited with 1: ERROR no licence (nodes/n1.log:1)"),
        "{said}"
    );
    assert!(runner::read(folder.path(), "verdict.json").contains("failed-start"));
}

#[test]
#[ignore = "a live run"]
fn live_a_slow_start_says_for_what_it_waits_and_the_debug_log_has_the_rest() {
    let folder = tempfile::tempdir().expect("a folder");
    let more = "ready = ['ls', 'ready']\n[cluster]\nsetup = [['ls', 'joined']]";
    let mut command = run(
        folder.path(),
        "exec SERVER",
        more,
        "--nemesis none --time 1 -v",
    );
    let mut child =
        (command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn()).expect("the harness starts");
    let mut steps = vec![
        ("`ready`: 'ls ready' exited with 2", "ready"),
        ("for n1: 'ls joined' ended", "joined"),
    ];
    for line in BufReader::new(child.stderr.take().expect("a pipe")).lines() {
        let line = line.expect("text");
        if let Some((_, file)) =
            steps.pop_if(|(step, _)| line.contains("the start waits on n1") && line.contains(*step))
        {
            fs::write(folder.path().join(file), "").expect("a file");
        }
    }
    child.wait().expect("it ends");
    assert_eq!(steps, []);
    let log =
        fs::read_to_string(folder.path().join("results/latest/debug.log")).expect("a debug log");
    for words in [
        "n1 command: ",
        "n1 probe: waits for",
        "HTTP request: PUT",
        "worker 0 answer",
    ] {
        assert!(log.contains(words), "{words}");
    }
}

#[test]
#[ignore = "a live run"]
fn live_crash_points_find_a_file_that_is_renamed_without_a_sync() {
    if fs::File::options().write(true).open("/dev/fuse").is_err() {
        return left_out("crash points need /dev/fuse");
    }
    // The file is replaced only at a start, and the next step makes it durable. A power loss at a random time misses that.
    // Some crash points fail a call, so the script must stop at an error.
    let script = |sync: &str| {
        format!(
            r#"set -e; cd {{data}}
            if [ -e config ] && ! grep -q whole config; then echo "fatal: config is torn"; exit 1; fi
            echo whole >config.new; {sync}
            mv config.new config; sync .; sync config
            exec SERVER"#
        )
    };
    let flags = |seconds| {
        format!(
            "--nemesis crash-point:phase=recovery --interval 0.5 --time {seconds} --stop-on-violation"
        )
    };
    let folder = tempfile::tempdir().expect("a folder");
    let careless = run(folder.path(), &script(""), "", &flags(300));
    let (said, _) = failed(careless, 4, "nodes");
    assert!(said.contains("config is torn"), "{said}");
    let mut careful = run(folder.path(), &script("sync config.new"), "", &flags(15));
    let output = careful.output().expect("the harness starts");
    assert!(matches!(output.status.code(), Some(0 | 2)), "{output:?}");
}

#[test]
#[ignore = "a live run"]
fn live_a_pause_may_delay_the_exit_that_a_full_disk_causes() {
    if fs::File::options().write(true).open("/dev/fuse").is_err() {
        return left_out("a full disk needs /dev/fuse");
    }
    // The node takes its time to exit, so the pause begins first.
    let script = "SERVER & while seq 200 >>{data}/probe; do sleep 0.05; done
        for step in $(seq 10); do sleep 0.1; done; kill -9 $!; echo fatal: no space; exit 1";
    let schedule = "[[fault]]\nat = '1s'\nfor = '500ms'\nfault = 'disk-full'\n\
        [[fault]]\nat = '1400ms'\nfor = '5s'\nfault = 'pause'\n";
    let folder = tempfile::tempdir().expect("a folder");
    fs::write(folder.path().join("faults.toml"), schedule).expect("a file");
    let output = run(folder.path(), script, "", "--schedule faults.toml --time 9").output();
    let output = output.expect("the harness starts");
    assert!(matches!(output.status.code(), Some(0 | 2)), "{output:?}");
    let log = fs::read_to_string(folder.path().join("results/latest/nodes/n1.log"));
    assert!(log.expect("a log").contains("fatal: no space"));
}

#[test]
#[ignore = "a live run"]
fn live_a_node_that_asks_for_a_restart_gets_one_after_a_full_disk() {
    if fs::File::options().write(true).open("/dev/fuse").is_err() {
        return left_out("a full disk needs /dev/fuse");
    }
    let script = "SERVER & while seq 200 >>{data}/probe; do sleep 0.05; done
        kill -STOP $!; echo frozen until a restart; exec sleep 600";
    let schedule = "[[fault]]\nat = '1s'\nfor = '500ms'\nfault = 'disk-full'\n";

    for (pattern, codes) in [("frozen until", [0, 2].as_slice()), ("other words", &[3])] {
        let folder = tempfile::tempdir().expect("a folder");
        fs::write(folder.path().join("faults.toml"), schedule).expect("a file");
        let more = format!("[cluster]\nrecovers_within = 5\n[log]\nneeds_restart = ['{pattern}']");

        let output = run(
            folder.path(),
            script,
            &more,
            "--schedule faults.toml --time 3",
        )
        .output();
        let output = output.expect("the harness starts");
        assert!(
            codes.contains(&output.status.code().unwrap_or(-1)),
            "{output:?}"
        );
    }
}

#[test]
fn stored_a_node_that_is_up_and_serves_nobody_fails_the_run() {
    let folder = tempfile::tempdir().expect("a folder");
    let script = |seconds: u32| {
        format!(
            "SERVER &
            until [ -s {{data}}/../../history.jsonl ]; do sleep 0.1; done
            sleep 2; kill -STOP $!; sleep {seconds}; kill -CONT $!; wait"
        )
    };
    let check = |name: &str, stop_s: u32, time_s: u32| {
        describe(folder.path(), &script(stop_s), "");
        let flags = format!("{ONE_NODE} --nemesis none --time {time_s} --serves-within 3s");
        runner::stored(folder.path(), name, &flags)
    };

    check("long-standstill", 12, 17)
        .expect(3, &[])
        .expect_failures(&["outage: connected nodes served nobody"]);

    let said = check("short-standstill", 0, 5).expect(0, &[]).said;
    assert!(!said.contains("although n1"), "{said}");
}

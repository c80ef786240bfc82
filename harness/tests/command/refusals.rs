//! Flags and files that are refused, or have no effect.

use super::*;

#[test]
fn what_makes_no_sense_is_refused_in_one_sentence() {
    refused(&["--nemesis", "comet"], 64, &["comet", "partition"]);
    refused(&["--workload", "poetry"], 64, &["poetry", "register"]);
    refused(&["--system", "oracle"], 64, &["oracle", "node"]);
    refused(&["--bug", "y2k"], 64, &["y2k", "leader-local-read"]);
    refused(&["--replication", "chain"], 64, &["chain", "semi-sync"]);
    refused(&["modes", "--nodes", "99"], 64, &["99"]);
    refused(&["--frobnicate"], 64, &["--frobnicate", "--help"]);
    refused(&["--sandbox", "perhaps"], 64, &["perhaps", "auto"]);
    refused(&["--time", "0"], 64, &["--time 0"]);
    refused(&["--time", "NaN"], 64, &["--time"]);
    refused(&["--nodes", "0"], 64, &["1 to 9"]);
    refused(&["--nodes", "10"], 64, &["1 to 9"]);
    refused(
        &["--nemesis", "partition", "--nodes", "1"],
        69,
        &["partition", "no links"],
    );
    refused(&["list", "dreams"], 64, &["dreams"]);

    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml");
    refused(&["shrink", file], 66, &["is a file", "results/latest"]);
}

#[test]
fn a_shell_needs_a_single_run_and_a_capture_needs_packets() {
    let shell = "--shell-on-failure=true";
    refused(
        &[shell, "--nemesis", "swarm"],
        64,
        &["single run", "--replay"],
    );
    refused(&[shell, "--repeat", "2"], 64, &["drop --repeat"]);
    refused(&["modes", shell], 64, &["single run"]);
    refused(
        &["campaign", "--preset", "nightly", shell],
        64,
        &["--replay"],
    );
    refused(&["--shell-on-failure"], 64, &["needs a terminal"]);
    refused(&["--pcap", "--links", "proxies"], 64, &["--links packets"]);
}

#[test]
fn a_flag_whose_effect_would_be_made_up_is_refused() {
    let file = tempfile::NamedTempFile::new().expect("a file");
    let injection = "[[fault]]\nat = \"1s\"\nfor = \"1s\"\nfault = \"pause\"\n";
    fs::write(file.path(), injection).expect("writable");
    let schedule = file.path().to_str().expect("a readable path");
    let cases: &[(&[&str], &str)] = &[
        (&["--system", "etcd", "--bug", "leader-local-read"], "--bug"),
        (
            &["--system", "postgres", "--bug", "leader-local-read"],
            "--bug",
        ),
        (
            &["--binary", "/bin/true", "--bug", "leader-local-read"],
            "--bug",
        ),
        (&["--system", "etcd", "--no-events"], "--no-events"),
        (&["--system", "postgres", "--no-events"], "--no-events"),
        (&["--system", "etcd", "--strict"], "--strict"),
        (
            &["--system", "postgres", "--node-flag=--port=1"],
            "--node-flag",
        ),
        (
            &["--nemesis", "pause", "--crash-model", "process"],
            "--crash-model",
        ),
        (
            &["--nemesis", "kill", "--disk-model", "ext4"],
            "--disk-model",
        ),
        (
            &[
                "--sandbox",
                "off",
                "--nemesis",
                "swarm",
                "--disk-model",
                "posix",
            ],
            "--disk-model",
        ),
        (&["--schedule", schedule, "--cadence", "fast"], "--cadence"),
        (&["--schedule", schedule, "--interval", "3"], "--interval"),
        (&["--schedule", schedule, "--max-down", "1"], "--max-down"),
        (&["--schedule", schedule, "--nemesis", "kill"], "--nemesis"),
        (&["modes", "--replication", "async"], "--replication"),
        (&["modes", "--repeat", "2"], "--repeat"),
    ];
    for (arguments, flag) in cases {
        refused(arguments, 64, &[flag]);
    }
}

#[test]
fn a_replay_refuses_what_it_would_ignore() {
    let folder = tempfile::tempdir().expect("a folder");
    let out = folder.path().join("results");
    let name = out.to_str().expect("a readable path");
    // A run has a plan even if its nodes do not start. The injected fault is made up.
    let bug = ["--bug", "leader-local-read"];
    let flags = ["--node-flag=--no-such-flag", "--time", "1", "--nodes", "2"];
    let output = run(&[&flags[..], &["--nemesis", "none", "--out", name]].concat());
    assert_eq!(output.status.code(), Some(4), "{output:?}");
    let latest = out.join("latest");
    let injection = r#"{"id":0,"fault":"pause","shape":"one","targets":["n1"],"description":"n1 was stopped","parameters":{},"at_ns":0,"planned_ns":[0,1],"injected_ns":null,"healed_ns":null,"effect":null,"error":null}"#;
    fs::write(latest.join("injuries.jsonl"), format!("{injection}\n")).expect("writable");
    let latest = latest.to_str().expect("a readable path");
    for ignored in [
        &["--seed", "3"][..],
        &["--nodes", "3"],
        &["--time", "9"],
        &["--nemesis", "kill"],
        &["--system", "etcd"],
        &["--interval", "2"],
        &["--cadence", "fast"],
        &["--max-down", "1"],
        &["--no-events"],
        &["--strict"],
        &["--node-flag=--x=1"],
        &bug,
    ] {
        refused(
            &[&["--replay", latest], ignored].concat(),
            64,
            &[ignored[0].split('=').next().unwrap_or_default(), "--replay"],
        );
    }
    // A replay accepts this flag, so the missing binary is the error.
    refused(
        &["--replay", latest, "--binary", "/nowhere/x"],
        66,
        &["/nowhere/x"],
    );
}

#[test]
fn a_flag_that_merely_does_nothing_is_named_and_the_run_goes_on() {
    let arguments = ["--nemesis", "none", "--interval", "2", "--strict"];
    let output = run(&[&arguments[..], &["--binary", "/nowhere/node"]].concat());
    let said = String::from_utf8_lossy(&output.stderr);
    // The run continues until it needs the binary, which does not exist.
    assert_eq!(output.status.code(), Some(66), "{said}");
    let lines: Vec<&str> = said.lines().collect();
    assert_eq!(lines.len(), 3, "{said}");
    assert!(said.contains("--interval has no effect"), "{said}");
    assert!(said.contains("--strict has no effect"), "{said}");
}

#[test]
fn what_was_probably_meant_is_named() {
    for (arguments, meant) in [
        (&["--nemesis", "partion"][..], "partition"),
        (&["--nemesis", "kill:leeder"], "leader"),
        (&["--nemesis", "kill:target=one"], "targets"),
        (&["--nemesis", "partition:halfs"], "halves"),
        (&["--system", "postgresql"], "postgres"),
        (&["--workload", "registers"], "register"),
        (&["--bug", "leader-local-reed"], "leader-local-read"),
        (&["--replication", "semisync"], "semi-sync"),
        (&["--cadence", "fats"], "fast"),
        (&["--links", "packet"], "packets"),
        (&["--sandbox", "of"], "off"),
        (&["--crash-model", "powerloss"], "power-loss"),
        (&["--keep", "figure"], "figures"),
        (&["--nemisis", "kill"], "--nemesis"),
        (&["docter"], "doctor"),
        (&["list", "fault"], "faults"),
        (&["list", "faults", "kil"], "kill"),
        (&["table", "--nemesis", "puase"], "pause"),
    ] {
        refused(arguments, 64, &["did you mean", meant]);
    }
}

#[test]
fn numbers_and_times_are_read_or_explained() {
    for (arguments, said) in [
        (
            ["--nodes", "x"],
            "--nodes x: give a whole number from 1 to 9",
        ),
        (
            ["--keys", "0"],
            "--keys 0: give a whole number from 1 to 100000",
        ),
        (["--seed", "-1"], "--seed -1: give a whole number"),
        (["--rate", "fast"], "--rate fast: give operations a second"),
        (["--time", "5x"], "--time 5x: give a time from 1 s to 24 h"),
        (["--interval", "soon"], "--interval soon: give a time"),
        (["--live=here", "--quiet"], "--live here: give an address"),
    ] {
        refused(&arguments, 64, &[said]);
    }
    // These durations are valid, so the missing binary is the error. The subcommand `run` can be
    // left out.
    for time in ["5m", "90s", "1h30m", "90", "1.5"] {
        refused(
            &["run", "--time", time, "--binary", "/nowhere/x"],
            66,
            &["/nowhere/x"],
        );
    }
    refused(
        &["--interval", "500ms", "--binary", "/nowhere/x"],
        66,
        &["/nowhere/x"],
    );
}

#[test]
fn what_a_terminal_would_obey_is_shown_instead() {
    let hostile = "a\n##[error]forged\x1b[2J\u{202e}";
    for arguments in [
        &["--nemesis", hostile][..],
        &["--system", hostile],
        &["--time", hostile],
        &["--binary", hostile],
        &["--schedule", hostile],
        &["--node-flag", hostile],
        &["check", hostile],
        &["list", hostile],
        &[hostile],
    ] {
        let output = run(arguments);
        let said = String::from_utf8_lossy(&output.stderr);
        assert_eq!(said.trim_end().lines().count(), 1, "{said:?}");
        assert!(said.contains("forged"), "{said:?}");
        assert!(!said.contains(['\x1b', '\u{202e}']), "{said:?}");
    }
}

#[test]
fn the_command_that_repeats_a_run_begins_as_it_was_started() {
    let out = tempfile::tempdir().expect("a folder");
    let program = PathBuf::from(HARNESS);
    let folder = program.parent().expect("a folder").display().to_string();
    let path = format!("{folder}:{}", std::env::var("PATH").unwrap_or_default());
    let typed = program.display().to_string();
    let flags = "--nemesis none --time 1 --nodes 1 --node-flag=--no-such-flag --quiet";
    // Cargo sets this variable for a program that it runs, but not for the program's parent
    // process.
    let by_cargo = format!("CARGO_PKG_NAME=harness {typed}");
    for (words, begins) in [
        (&typed, typed.as_str()),
        (&"harness".to_string(), "harness"),
        (&by_cargo, "cargo run -p harness --"),
    ] {
        let script = format!("{words} {flags} --out \"$OUT\"; exit $?");
        let output = Command::new("sh")
            .args(["-c", &script])
            .env_remove("CARGO_PKG_NAME")
            .env("PATH", &path)
            .env("OUT", out.path())
            .output()
            .expect("a shell");
        assert_eq!(output.status.code(), Some(4), "{output:?}");
        let plan = fs::read_to_string(out.path().join("latest/plan.json")).expect("a plan");
        let plan: serde_json::Value = serde_json::from_str(&plan).expect("JSON");
        let command = plan["command"].as_str().unwrap_or_default();
        assert!(
            command.starts_with(&format!("{begins} --system node")),
            "{command}"
        );
    }
}

#[test]
fn a_missing_or_unexecutable_binary_is_code_66() {
    refused(
        &["--binary", "/nowhere/node"],
        66,
        &["/nowhere/node", "does not exist"],
    );
    refused(
        &["--binary", "/etc/passwd"],
        66,
        &["/etc/passwd", "not executable"],
    );
}

#[test]
fn a_program_or_an_address_of_another_processor_is_code_69() {
    // The numbers are those of ELF.
    let (machine, address) = match std::env::consts::ARCH {
        "x86_64" => (183_u16, "db@aarch64"),
        _ => (62, "db"),
    };

    let failpoint = format!(r"failpoint:function=^{address}\+0x1a2b$");
    refused(
        &["--nemesis", &failpoint],
        69,
        &["+0x1a2b is an address in a program for"],
    );

    // No emulator accepts so short a header.
    let folder = tempfile::tempdir().expect("a folder");
    let program = folder.path().join("db");
    fs::write(
        &program,
        [&b"\x7fELF"[..], &[0; 14], &machine.to_le_bytes()].concat(),
    )
    .expect("writable");
    let runs = std::os::unix::fs::PermissionsExt::from_mode(0o755);
    fs::set_permissions(&program, runs).expect("our own file");
    let program = program.to_str().expect("a readable path");
    refused(
        &["--binary", program],
        69,
        &["is a program for", "use a build for"],
    );
}

#[test]
fn results_that_cannot_be_written_are_code_73() {
    refused(&["--out", "/proc/results"], 73, &["/proc/results", "--out"]);
}

#[test]
fn a_run_that_is_refused_leaves_no_folder_and_latest_where_it_was() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("wrong");
    fs::write(&file, "{ at = oops").expect("writable");
    let wrong = file.to_str().expect("a readable path");
    let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let live = format!("--live={}", taken.local_addr().expect("an address"));
    let refusals: [(&[&str], i32); 7] = [
        (&["--nodes", "12"], 64),
        (&["--binary", "/nowhere/node"], 66),
        (&["--binary", wrong], 66),
        (&["--schedule", wrong], 64),
        (&["--slo", wrong], 65),
        (&[&live], 69),
        (&["--links", "packets", "--sandbox", "off"], 69),
    ];
    let out = folder.path().join("results");
    let name = out.to_str().expect("a readable path");
    for (arguments, code) in refusals {
        let all = [arguments, &["--out", name]].concat();
        refused(&all, code, &[]);
        assert!(!out.exists(), "{arguments:?} left {}", out.display());
    }
    fs::create_dir(&out).expect("writable");
    std::os::unix::fs::symlink("earlier", out.join("latest")).expect("writable");
    for (arguments, code) in refusals {
        refused(&[arguments, &["--out", name]].concat(), code, &[]);
        let left: Vec<_> = fs::read_dir(&out).expect("a folder").flatten().collect();
        assert_eq!(left.len(), 1, "{arguments:?} left {left:?}");
        assert_eq!(
            fs::read_link(out.join("latest")).expect("a link"),
            Path::new("earlier")
        );
    }
}

#[test]
fn a_node_that_does_not_start_leaves_its_reason() {
    let out = tempfile::tempdir().expect("a folder");
    let output = ordeal()
        .args(["--nemesis", "none", "--time", "1", "--nodes", "2"])
        .args(["--node-flag=--no-such-flag", "--json-lines", "--out"])
        .arg(out.path())
        .output()
        .expect("the harness starts");
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(4), "{said}");
    assert!(said.contains("--no-such-flag"), "{said}");
    let latest = out.path().join("latest");
    assert!(latest.join("plan.json").is_file());
    let verdict = fs::read_to_string(latest.join("verdict.json")).expect("a verdict");
    let verdict: serde_json::Value = serde_json::from_str(&verdict).expect("JSON");
    assert_eq!(verdict["exit_code"], 4);
    assert_eq!(verdict["verdicts"][0]["checker"], "nodes");
    let summary = verdict["verdicts"][0]["summary"].as_str();
    assert!(
        summary.is_some_and(|text| text.contains("--no-such-flag")),
        "{verdict}"
    );
    let line = verdict["start_failures"][0]["detections"][0]["line"].to_string();
    assert!(line.contains("--no-such-flag"), "{verdict}");
    assert_eq!(last_object(&output)["exit_code"], 4);
}

#[test]
fn faults_schedules_and_systems_that_make_no_sense_are_refused() {
    refused(
        &["--nemesis", "kill:everybody"],
        64,
        &["everybody", "majority"],
    );
    refused(
        &["--nemesis", "kill:n7", "--nodes", "3"],
        64,
        &["n7", "n1 to n3"],
    );
    refused(
        &["--nemesis", "loss", "--system", "etcd"],
        69,
        &["loss", "etcd", "frames"],
    );
    refused(
        &[
            "--system",
            "etcd",
            "--sandbox",
            "off",
            "--crash-model",
            "power-loss",
        ],
        69,
        &["power loss", "etcd"],
    );
    refused(
        &["--system", "etcd", "--replication", "async"],
        69,
        &["etcd", "majority"],
    );
    refused(&["--links", "string"], 64, &["string", "packets"]);
    refused(
        &["--links", "none", "--nemesis", "partition"],
        69,
        &["partition", "none", "--links"],
    );
    refused(
        &["--links", "packets", "--nemesis", "corrupt"],
        69,
        &["corrupt", "packets"],
    );
    refused(&["--schedule", "/nowhere"], 66, &["/nowhere"]);
    refused(&["--replay", "/nowhere"], 66, &["/nowhere"]);
    let file = tempfile::NamedTempFile::new().expect("a file");
    fs::write(
        file.path(),
        "[[fault]]\nat = \"1s\"\nfor = \"1s\"\nfault = \"comet\"\n",
    )
    .expect("writable");
    let name = file.path().display().to_string();
    refused(
        &["--schedule", &name],
        64,
        &["fault 1", "comet", "partition"],
    );
}

#[test]
fn too_few_open_files_for_the_links_are_refused() {
    let out = tempfile::tempdir().expect("a folder");
    let run = "ulimit -n 256; exec \"$0\" --nodes 9 --binary \"$1\" --quiet --out \"$2\"";
    let programs = [HARNESS, NODE];
    let output = Command::new("sh")
        .args(["-c", run])
        .args(programs)
        .arg(out.path())
        .output()
        .expect("the shell starts");
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(69), "{said}");
    assert!(said.contains("the limit is 256: raise it"), "{said}");
}

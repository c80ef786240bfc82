//! Tests of the scripts that start a node without Ordeal.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Command, Output};

use super::old_names::OldNames;
use super::script::{Afterwards, Network, Start};
use super::words::Words;
use crate::deployment::Exchange;

/// The data directory of the run.
const OLD: &str = "/runs/it's [a] $run|*/n1";

fn shell(text: &str) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", text, ""]);
    command
}

/// Describes a node whose saved files are in `state/data`.
fn start(state: &Path, command: Command) -> Start {
    let words = Words {
        data: OLD.into(),
        addresses: vec![("10.0.0.1".into(), "127.0.0.1".into())],
        ..Words::default()
    };
    fs::create_dir_all(state.join("data")).unwrap();

    Start {
        command,
        saved: "data".into(),
        old_names: OldNames::find(&state.join("data"), &words).unwrap(),
        words,
        network: Network::Loopback,
        input: Vec::new(),
        avoids_root: false,
        failure: "it's $(wrong)".into(),
        afterwards: Afterwards::Nothing,
    }
}

fn run(state: &Path, start: &Start) -> (String, Output) {
    let script = state.join("start.sh");
    fs::write(&script, start.script()).unwrap();

    let temporary = state.join("a|b&c");
    fs::create_dir(&temporary).unwrap();
    let output = Command::new("sh")
        .arg(script)
        .env("TMPDIR", temporary)
        .output()
        .unwrap();
    (String::from_utf8_lossy(&output.stdout).into(), output)
}

#[test]
fn the_script_runs_on_a_copy_with_its_own_path_and_address() {
    let state = tempfile::tempdir().unwrap();
    let settings = state.path().join("data/db.conf");
    fs::create_dir(state.path().join("data")).unwrap();
    fs::write(&settings, format!("{OLD}/db.conf 10.0.0.1:80 10.0.0.12")).unwrap();
    symlink(format!("{OLD}/db.conf"), state.path().join("data/link")).unwrap();

    let mut command = shell(
        "# The node's own script.\nread -r file rest <\"$1\"\necho \"$rest $2 $OWN $(cat)\"; rm \"$file\"",
    );
    command.args([&format!("{OLD}/link"), "10.0.0.1,10.0.0.12"]);
    command.env("OWN", "$(x)");
    let mut start = start(state.path(), command);
    start.input = vec!["it's 10.0.0.1".into()];

    let (printed, output) = run(state.path(), &start);
    assert_eq!(
        printed,
        "127.0.0.1:80 10.0.0.12 127.0.0.1,10.0.0.12 $(x) it's 127.0.0.1\n"
    );
    assert!(output.status.success() && settings.exists());
}

#[test]
fn a_signal_to_the_script_ends_the_server_and_deletes_the_copy() {
    let state = tempfile::tempdir().unwrap();
    let server = shell("pwd; sleep 20 && echo alive & kill $PPID; wait");

    // The output ends only with the server.
    let (copy, _) = run(state.path(), &start(state.path(), server));
    assert!(
        copy.lines().count() == 1 && !Path::new(copy.trim()).exists(),
        "{copy}"
    );
}

#[test]
fn a_check_waits_for_the_server_and_decides_the_exit_code() {
    let state = tempfile::tempdir().unwrap();
    let mut start = start(
        state.path(),
        shell("sleep 0.2; echo recovered >log; exec sleep 20"),
    );
    start.afterwards = Afterwards::Check {
        readiness: vec![Exchange {
            command: Some(shell("test -s log")),
            input: Vec::new(),
        }],
        command: Box::new(shell("cat log; exit 7")),
        needs_node: true,
    };

    let (printed, output) = run(state.path(), &start);
    assert_eq!((&*printed, output.status.code()), ("recovered\n", Some(7)));
}

#[test]
fn another_binary_also_runs_behind_a_shell_and_in_a_saved_script() {
    let state = tempfile::tempdir().unwrap();
    let data = state.path().join("data");
    let mut start = start(
        state.path(),
        shell("/old/db first /old/db-tool; sh ./wrapper.sh"),
    );
    fs::write(data.join("wrapper.sh"), "exec /old/db second\n").unwrap();

    start.words.set_binary(&super::Binary {
        in_run: "/old/./db".as_ref(),
        installed: "/bin/echo".as_ref(),
    });
    start.old_names = OldNames::find(&data, &start.words).unwrap();

    let (_, output) = run(state.path(), &start);
    assert_eq!(output.stdout, b"first /old/db-tool\nsecond\n");
}

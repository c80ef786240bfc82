//! The wording of the command: help texts, lists and refusals in `messages.txt`, and the tables of the manual.
//!
//! `scripts/rewrite-golden` writes these files anew. Review reads their changes.

mod system_file;
mod tables;

use std::fmt::Write as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;

/// Command lines that start nothing: each prints a text and ends.
const LINES: &[&str] = &[
    "-h",
    "--help",
    "run -h",
    "help list",
    "list faults",
    "list faults kill",
    "list workloads",
    "list schedules",
    "list systems",
    "list comets",
    "list faults comet",
    "--nemesis comet",
    "--nemesis kil",
    "--nemesis kill:color=red",
    "--nemesis kill:restart=soon",
    "--nemesis kill:n9 --nodes 3",
    "--nemesis kill,kill",
    "--nemesis none,kill",
    "--nemesis swarm,kill",
    "--nemesis swarm --repeat 2",
    "modes --nemesis swarm",
    "recall --bugs leader-local-reed",
    "--nemesis partition --nodes 1",
    "--nemesis bit-flip --system etcd",
    "--nemesis partition --links none",
    "--nodes 0",
    "--time soon",
    "--rate -1",
    "--seed x",
    "--color red",
    "--workload regster",
    "--system etdc",
    "--replication asynk",
    "--replication async --system etcd",
    "--bug leader-local-reed",
    "--bug leader-local-read --system etcd",
    "--sandbox perhaps",
    "--box perhaps",
    "--crash-model powerloss",
    "--kill-means powerloss",
    "--env PATH",
    "--pass-env NO_SUCH_VARIABLE_IS_SET",
    "--node-flag=--id=7",
    "--nemesis rolling-restart:flags=--id=7",
    "--schedule no-such-file",
    "--replay no-such-run",
    "--slo no-such-file",
    "check no-such-run",
    "report no-such-run",
    "compare no-such-run no-such-run",
    "prune no-such-directory",
    "table --system node,node",
    "table --box perhaps",
    "bench --against no-such-file",
    "bench --load get",
    "campaign",
    "campaign no-such.toml",
    "campaign --preset nigtly",
    "campaign --preset nightly --shard 4/3",
    "campaign --preset nightly --budget 20",
    "campaign --preset nightly --system etdc",
    "merge no-such-directory",
    "--label commit",
    "--unknown-is good",
    "stop",
];

fn output(line: &str, folder: &Path) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_harness"));
    // Texts name the program as it was started.
    let command = command.arg0("ordeal").args(line.split(' '));
    let output = command.current_dir(folder).output();
    let output = output.expect("the harness starts");
    let code = output.status.code().expect("it ends by itself");
    let texts =
        [output.stdout, output.stderr].map(|text| String::from_utf8_lossy(&text).into_owned());
    format!("$ ordeal {line}\n{}[exit code {code}]\n\n", texts.concat())
}

#[test]
fn every_text_of_the_command_is_as_it_was_reviewed() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut all = String::new();
    for line in LINES {
        let _ = write!(all, "{}", output(line, folder.path()));
    }
    let left: Vec<_> = std::fs::read_dir(folder.path())
        .expect("it is there")
        .collect();
    assert!(left.is_empty(), "a refused command left {left:?}");
    golden("harness/tests/messages.txt", &all);
}

/// Compares a text with a file of the workspace, or rewrites that file.
fn golden(name: &str, text: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).with_file_name(name);
    if std::env::var_os("REWRITE_GOLDEN").is_some() {
        std::fs::write(&path, text).expect("it can be written");
    }
    let reviewed = std::fs::read_to_string(&path).unwrap_or_default();
    let mut pairs = text.lines().zip(reviewed.lines());
    let changed = pairs.find(|(now, before)| now != before);
    assert!(
        text == reviewed,
        "{name} is behind, first in {changed:?}: run scripts/rewrite-golden, and read the diff"
    );
}

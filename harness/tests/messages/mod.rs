//! The wording of the command: help texts, lists and refusals in `messages.txt`, and the tables of the manual.
//!
//! `scripts/rewrite-golden` writes these files anew. Review reads their changes.

mod system_file;
mod tables;

use std::fmt::Write as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;

use crate::runner::{self, golden};

/// Command lines that start nothing: each prints a text and ends.
const LINES: &[&str] = &[
    "-h",
    "--help",
    "run -h",
    "help list",
    "list faults",
    "list faults --system sqlite",
    "list faults kill",
    "list workloads",
    "list schedules",
    "list systems",
    "list",
    "list comets",
    "list faults comet",
    "list faults --system etdc",
    "list workloads --system etcd",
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
    "--crash-model powerloss",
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
    "table --sandbox perhaps",
    "bench --against no-such-file",
    "bench --load get",
    "campaign",
    "campaign no-such.toml",
    "campaign --preset nigtly",
    "campaign --preset nightly --setting sync=never",
    "campaign --preset nightly --workload set",
    "campaign --preset nightly --shard 4/3",
    "campaign --preset nightly --budget 15",
    "campaign --preset nightly --system etdc",
    "merge no-such-directory",
    "--label commit",
    "--unknown-is good",
    "stop",
];

fn output(line: &str, folder: &Path) -> String {
    // Texts name the program as it was started.
    let outcome = runner::finish(runner::command(folder, line).arg0("ordeal"));
    assert_ne!(outcome.code, -1, "a signal ended {line}");

    format!(
        "$ ordeal {line}\n{}[exit code {}]\n\n",
        outcome.said, outcome.code
    )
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

//! `--shell-on-failure`: opens a shell beside the nodes of a failed cluster.
//!
//! The history is closed before the shell opens, and the cluster is [held](cluster::health::hold). So neither the time in
//! the shell nor the user's requests reach the checks.
//!
//! With this flag, a sequence waits 200 ms before each step that ends a fault, so that the harness notices a wrong read in time. At
//! the failure, the sequence takes no further step, and a fault that has ended just before is not injected again. A cluster that does
//! not recover is held before the final reads, which could free a stuck node.

use std::ffi::OsString;
use std::path::PathBuf;

use sandbox::process::interactive;

use crate::run::phases::Testbed;
use crate::run::traffic;
use cluster::Cluster;
use records::node::NodeId;
use records::run::{load, steps};

/// Variables of the user's environment that a shell needs, and that the programs of a run do not get.
const OF_USER: [&str; 6] = ["HOME", "LANG", "LC_ALL", "SHELL", "TERM", "USER"];

/// The value of `--shell-on-failure`.
#[derive(Clone, Debug)]
pub enum Shell {
    /// The user's own shell, on the terminal.
    Interactive,
    /// A command for `sh`.
    Command(OsString),
}

/// Holds the cluster, and returns when the user has left the shell. `state` is a sentence about the moment that the shell
/// shows. Does nothing unless the user wants a shell.
pub(super) fn open(testbed: Testbed<'_>, state: &str) {
    let Testbed {
        cluster,
        progress,
        stop,
        ..
    } = testbed;
    let Some(shell) = stop.shell.as_ref().filter(|_| !stop.by_user()) else {
        return;
    };
    cluster.begin_hold();
    // The traffic of a long session would replace that of the failure.
    traffic::finish(cluster, progress);

    progress.line(state);
    for line in faults_in_force(cluster).into_iter().chain(nodes(cluster)) {
        progress.line(&format!("  {line}"));
    }

    let mut sh = cluster.addresses().command("sh");
    sh.envs(
        OF_USER
            .iter()
            .filter_map(|name| Some((name, std::env::var_os(name)?))),
    );
    sh.envs(variables(cluster));

    let is_interrupted = || stop.by_user();
    let ended = tokio::task::block_in_place(|| match shell {
        Shell::Interactive => {
            progress.line(
                "This shell has $N1_CLIENT, $N1_PEER, $N1_PIDS, $N1_DATA and $N1_LOG for each node. \
                 `exit` kills the nodes and prints the verdict.",
            );
            interactive::run_shell(sh, &is_interrupted)
        }
        Shell::Command(command) => {
            sh.arg("-c").arg(command);
            interactive::run(sh, &is_interrupted)
        }
    });
    // The failure matters more, so the run goes on to its verdict.
    if let Err(error) = ended {
        progress.line(&format!("cannot open the shell: {error}"));
    }
}

fn faults_in_force(cluster: &Cluster) -> Vec<String> {
    let directory = cluster.addresses().folder();
    let (Ok(injections), Ok(observations)) =
        (load::injections(directory), load::observations(directory))
    else {
        return vec!["the records of the faults cannot be read".into()];
    };

    let mut lines = Vec::new();
    for fault in steps::in_force(&injections, &observations) {
        if fault.healed_ns.is_none() && fault.error.is_none() {
            lines.push(format!("still in force: {}", fault.description));
        }
    }
    if lines.is_empty() {
        lines.push("no fault is in force".into());
    }
    lines
}

/// Returns a line for each node.
fn nodes(cluster: &Cluster) -> Vec<String> {
    let processes = cluster.processes();

    let mut lines = Vec::new();
    for node in cluster.nodes() {
        let state = match processes.is_running(node) {
            true if processes.is_paused(node) => format!("paused, PID {}", pids(cluster, node)),
            true => format!("running, PID {}", pids(cluster, node)),
            false if cluster.diagnosis().is_crashed(node) => "crashed".into(),
            false => "down".into(),
        };
        let name = cluster.addresses().layout().label(node);
        lines.push(format!(
            "{name}  {}  {state}",
            cluster.addresses().client(node)
        ));
    }
    lines
}

fn pids(cluster: &Cluster, node: NodeId) -> String {
    let pids = cluster.processes().pids(node);
    Vec::from_iter(pids.iter().map(u32::to_string)).join(" ")
}

/// Returns the variables that describe the cluster.
fn variables(cluster: &Cluster) -> Vec<(String, OsString)> {
    let addresses = cluster.addresses();
    // The user may change the directory.
    let absolute = |path: PathBuf| std::path::absolute(&path).unwrap_or(path).into_os_string();
    let names = Vec::from_iter(addresses.nodes().map(|node| node.to_string()));

    let mut all = vec![
        ("ORDEAL_NODES".into(), names.join(" ").into()),
        ("ORDEAL_RUN".into(), absolute(addresses.folder().into())),
        ("PS1".into(), "(ordeal) $ ".into()),
        // The `.bashrc` of Debian and Ubuntu replaces the prompt, but shows this variable.
        ("debian_chroot".into(), "ordeal".into()),
    ];
    for node in addresses.nodes() {
        let saved_files = cluster.protocols().saved_files;
        let data = saved_files.and_then(|files| files.data_path(node));
        let data = data.map_or_else(|| addresses.node_folder(node), PathBuf::from);

        let facts = [
            ("CLIENT", addresses.client(node).to_string().into()),
            ("PEER", addresses.peer(node).to_string().into()),
            ("PIDS", pids(cluster, node).into()),
            ("DATA", absolute(data)),
            ("LOG", absolute(cluster.diagnosis().log_to_read(node))),
        ];
        all.extend(facts.map(|(fact, value)| (format!("N{}_{fact}", node.0), value)));
    }
    all
}

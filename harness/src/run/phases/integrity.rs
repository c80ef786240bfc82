//! The last phase: inspects the files that the ended nodes have left.

use std::io;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use sandbox::process::{Exit, ProcessTree, Surroundings};

use cluster::Cluster;
use cluster::deployment::white_box::WhiteBox;
use records::node::NodeId;
use records::run::run_end::{DamagedDirectory, RunEnd};
use stdx::sparse_files;

/// Measures the files of each node. If the database has a check for them, `binary` runs that.
pub(in crate::run) fn run(cluster: &Cluster, binary: &Path, ending: &mut RunEnd) {
    for node in cluster.nodes() {
        if let Some(white_box) = cluster.protocols().white_box {
            ending.verified += 1;
            if let Err(reason) = verify(cluster, white_box, binary, node) {
                ending.damaged_directories.push(DamagedDirectory {
                    node: node.to_string(),
                    reason,
                });
            }
        }

        // Not through the mount: a process that is killed while it waits for its own file system never ends.
        let disks = cluster.disks();
        disks.edit_files(node, sparse_files::free_reserved);
        let bytes = disks.edit_files(node, sparse_files::disk_use);
        ending.data_bytes = ending.data_bytes.max(Some(bytes));
    }
}

fn verify(
    cluster: &Cluster,
    white_box: &dyn WhiteBox,
    binary: &Path,
    node: NodeId,
) -> Result<(), String> {
    let mut command = cluster.addresses().command(binary);
    white_box.verify(&mut command, &cluster.addresses().node_folder(node));

    let exit = run_tool(cluster, command).map_err(|error| error.to_string())?;
    if exit.status.success() {
        return Ok(());
    }
    Err(exit.last_line.unwrap_or_else(|| "no reason given".into()))
}

/// Runs a command to its end. Its functions count for coverage.
fn run_tool(cluster: &Cluster, command: Command) -> io::Result<Exit> {
    let log = cluster.addresses().folder().join("tool.out");
    let surroundings = Surroundings {
        gate: cluster.addresses().gate_for_tool(&command),
        ..Surroundings::default()
    };

    let exit = ProcessTree::spawn(surroundings, command, &log).and_then(|tree| {
        loop {
            match tree.exit()? {
                Some(exit) => break Ok(exit),
                None => std::thread::sleep(Duration::from_millis(1)),
            }
        }
    });
    let _ = std::fs::remove_file(log);
    exit
}

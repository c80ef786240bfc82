//! Tests of `node verify` by a user who may only read the data, or not even that. It accepts intact
//! data and does not report unreadable data as damaged.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use crate::support;
use crate::support::Cluster;

/// User and group id without special rights.
const STRANGER: u32 = 65534;

/// Data directory of a stopped node, and a copy of the program that every user may run.
struct Left {
    cluster: Cluster,
    program: PathBuf,
}

impl Left {
    fn behind() -> Left {
        let mut cluster = Cluster::start(1, &["--segment-size", "4096", "--snapshot-every", "20"]);
        for number in 0..50 {
            cluster.put(1, "x", &number.to_string()).unwrap();
        }
        assert!(cluster.terminate(1).success());

        // If this process wrote the copy, a child of another test could inherit it open, and it could not start.
        let program = cluster.directory.path().join("node");
        let mut copy = Command::new("cp");
        copy.arg(env!("CARGO_BIN_EXE_node")).arg(&program);
        assert!(copy.status().unwrap().success());

        allow(cluster.directory.path(), 0o755);
        allow(&program, 0o755);
        Left { cluster, program }
    }

    fn files(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.cluster.data(1)).unwrap();
        let mut files: Vec<PathBuf> = entries.map(|entry| entry.unwrap().path()).collect();
        files.sort();
        files
    }

    fn allow(&self, files: u32, directory: u32) {
        for file in self.files() {
            allow(&file, files);
        }
        allow(&self.cluster.data(1), directory);
    }

    /// Runs `node verify`. As root it switches to another user, because root may read everything.
    fn verify(&self) -> Output {
        let mut command = Command::new(&self.program);
        command
            .args(["verify", "--data-dir"])
            .arg(self.cluster.data(1));
        if support::is_root() {
            command.uid(STRANGER).gid(STRANGER);
        }
        command.output().unwrap()
    }
}

fn allow(path: &Path, mode: u32) {
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
}

#[test]
fn whole_data_that_may_only_be_read_is_whole_and_stays_as_it_is() {
    let left = Left::behind();
    fs::remove_file(left.cluster.data(1).join("LOCK")).unwrap();
    let before = left.files();
    left.allow(0o444, 0o555);
    let verify = left.verify();
    let said = String::from_utf8_lossy(&verify.stdout);
    assert_eq!(verify.status.code(), Some(0), "{verify:?}");
    assert!(said.contains("covers entries up to"), "{said}");
    left.allow(0o644, 0o755);
    assert_eq!(left.files(), before);
}

#[test]
fn data_that_may_not_be_read_is_not_called_damaged() {
    let left = Left::behind();
    for (files, directory) in [(0o000, 0o755), (0o644, 0o000)] {
        left.allow(files, directory);
        let verify = left.verify();
        let said = String::from_utf8_lossy(&verify.stderr);
        assert_eq!(verify.status.code(), Some(74), "{verify:?}");
        assert!(said.contains("Permission denied"), "{said}");
        allow(&left.cluster.data(1), 0o755);
    }
}

#[test]
fn damage_is_told_also_to_who_may_only_read() {
    let left = Left::behind();
    let state = left.cluster.data(1).join("hard-state");
    fs::write(&state, vec![0; 8192]).unwrap();
    left.allow(0o444, 0o555);
    assert_eq!(left.verify().status.code(), Some(65));
    left.allow(0o644, 0o755);
    fs::remove_file(&state).unwrap();
    assert_eq!(left.verify().status.code(), Some(65));
}

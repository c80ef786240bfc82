//! Tests of the table `[backup]`: its mistakes, and good and bad scripts on real databases.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use tempfile::TempDir;

use crate::runner;

const ETCD: &str = include_str!("../../systems/etcd.toml");

/// A system file in a directory of its own.
struct System(TempDir);

impl System {
    /// Returns etcd with the variant `changed`, which has these lines.
    fn etcd_with(lines: &str) -> System {
        let directory = tempfile::tempdir().expect("a directory");
        let text = format!("{ETCD}\n[variants.changed]\n{lines}");
        fs::write(directory.path().join("db.toml"), text).expect("a file");
        System(directory)
    }

    /// Demands an exit code and some words.
    fn ordeal(&self, flags: &str, code: i32, words: &str) {
        runner::run(self.0.path(), flags).expect(code, &[words]);
    }

    fn run(&self, flags: &str, code: i32, words: &str) {
        let usual = "--system db.toml:changed --nodes 1 --nemesis backup --interval 0.3 --time 3 --rate 200 --seed 1";
        self.ordeal(&format!("{usual} {flags}"), code, words);
    }

    fn in_run(&self, name: &str) -> PathBuf {
        self.0.path().join("results/latest").join(name)
    }

    fn backups_left(&self) -> usize {
        fs::read_dir(self.in_run("nodes/backups"))
            .expect("a directory")
            .count()
    }
}

#[test]
fn mistakes_in_the_table_are_refused() {
    for (line, words) in [
        ("backup.take = []", "backup.take: name a program"),
        (
            "backup.restore = ['cp', '{backup}', '{date}']",
            "{date} is unknown",
        ),
        (
            "backup.restore = ['cp', '{backup_dir}', '{data}']",
            "{backup_dir} is unknown",
        ),
        ("backup.tools = []", "name them in backup.tools"),
        ("backup.may_lag = true", "takes a word in quotes"),
        ("backup.may_lag = 'true'", "at-failover"),
        ("backup.on = 'all'", "choose leader, follower or any"),
        ("backup.service = 'other'", "backup.service"),
        ("actions.backup.command = ['true']", "rename this one"),
    ] {
        System::etcd_with(line).run("", 65, words);
    }
}

#[test]
fn a_shipped_system_lists_its_backup_outside_the_sources() {
    System::etcd_with("").ordeal("list faults mysql-single", 0, "take a backup");
}

#[test]
fn a_server_without_its_own_tools_takes_no_backup() {
    let system = System::etcd_with("");
    let server = system.0.path().join("etcd");
    fs::write(&server, "#!/bin/sh\n").expect("a file");
    fs::set_permissions(server, fs::Permissions::from_mode(0o755)).expect("it is ours");
    system.run("--binary ./etcd", 66, "a backup needs etcdctl beside");
}

mod real {
    use super::*;

    const LACKS: &str = "a backup lacks acknowledged writes";

    #[test]
    #[ignore = "needs etcd"]
    fn a_snapshot_is_valid_beside_a_users_check_of_the_same_name() {
        let system = System::etcd_with("checks.backup.command = ['true']");
        system.run("", 0, "ordeal:backup: restored");
        assert_eq!(system.backups_left(), 0);

        fs::remove_file(system.in_run("backups.json")).expect("the run wrote it");
        system.ordeal("check results/latest", 2, "not tested: backups");
    }

    #[test]
    #[ignore = "needs etcd"]
    fn an_old_backup_is_invalid_also_when_it_is_checked_again() {
        let system = System::etcd_with(
            "backup.take = ['sh', '-ec', '[ -e {shared}/db ] || {tools}/etcdctl --endpoints={client} snapshot save {shared}/db; cp {shared}/db {backup}']",
        );
        system.run("", 1, LACKS);
        assert_eq!(system.backups_left(), 1);

        fs::remove_file(system.in_run("verdict.json")).expect("the run wrote it");
        system.ordeal("check results/latest", 1, LACKS);
    }

    #[test]
    #[ignore = "needs etcd"]
    fn a_copy_of_the_live_file_is_invalid() {
        let system = System::etcd_with("backup.take = ['cp', '{data}/member/snap/db', '{backup}']");
        system.run("", 1, "a backup cannot be restored");
        system.ordeal("check results/latest", 1, "its files: nodes/backups/");

        // The usual way around that refusal only hides the loss. On a busy machine, `cp` may start after the next commit.
        let file = system.0.path().join("db.toml");
        let text = fs::read_to_string(&file).expect("a file");
        fs::write(
            file,
            text.replace("snapshot restore", "snapshot restore --skip-hash-check"),
        )
        .expect("a file");
        system.run("--node-flag=--backend-batch-interval=1s", 1, LACKS);
    }
}

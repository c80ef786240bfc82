//! Runs the command `restore` in a cluster that was made for a backup.

use sandbox::container::Entry;
use sandbox::process::Surroundings;
use workloads::allowances::When;

use super::Cluster;
use crate::file::backup::Destination;
use crate::file::template;
use cluster::deployment::BoxFuture;
use cluster::deployment::backups::{Archive, BACKUP, Backups};
use cluster::tools::End;
use records::node::NodeId;
use records::run::copies::Outcome;

/// Exit codes with which a shell says that it cannot run a program.
const NO_PROGRAM: [i32; 2] = [126, 127];
/// Number of last lines of a failed command that are recorded.
const LINES: usize = 20;

impl Cluster {
    /// Restores the backup into the files of a node, if it belongs there.
    pub(super) async fn restore_files(&self, node: NodeId) -> Result<(), String> {
        if self.is_in_files()
            && self.holders().contains(&node)
            && let Err(outcome) = self.restore_on(node).await
        {
            let _ = self.failed_restore.set(outcome);
            return Err(format!("the restore failed on {node}"));
        }
        Ok(())
    }

    /// Returns the nodes of the service whose data a backup has.
    fn holders(&self) -> Vec<NodeId> {
        let action = &self.commands.config.actions[BACKUP];
        self.commands
            .addresses
            .layout()
            .nodes_where(|service| action.runs_on(service))
    }

    async fn restore_on(&self, node: NodeId) -> Result<(), Outcome> {
        let commands = &self.commands;
        let Some((table, number)) = commands
            .config
            .backup
            .as_ref()
            .zip(commands.restored_backup())
        else {
            return Ok(());
        };
        let value = |name: &str| match name {
            "backup" => Some(commands.backup_path(number)),
            _ => commands.value(name, node, node),
        };
        let mut command = commands.tool(&table.restore[0], &[], node, Entry::JoinOrStart);
        command.args(
            table.restore[1..]
                .iter()
                .map(|word| template::fill(word, value)),
        );

        let undecided = |why: String| Outcome::Undecided(format!("backup.restore {why}"));
        let host = Surroundings {
            host_name: commands.host_name(node),
            ..Surroundings::default()
        };
        let timeout = commands.config.actions[BACKUP].timeout;
        let (end, printed) = commands
            .run("backup.restore", command, node, host, timeout)
            .await;

        // Ignore an error: the log only helps people.
        let log = format!("nodes/restore-{node}.log");
        let _ = std::fs::write(commands.addresses.folder().join(log), printed.bytes());

        let exit = match end {
            // A script may leave a helper behind, such as an agent for keys.
            End::Exited(exit) | End::Late { first: Some(exit) } => exit,
            End::Late { first: None } => {
                let timeout = humantime::format_duration(timeout);
                let said = printed.last_lines(LINES).join("; ");
                let said = if said.is_empty() {
                    "it printed nothing".into()
                } else {
                    format!("it printed: {said}")
                };
                return Err(undecided(format!(
                    "did not end within {timeout} (raise backup.timeout if it is only slow); {said}"
                )));
            }
            other => {
                let problem = other.problem(timeout).unwrap_or_default();
                return Err(undecided(format!("cannot run: {problem}")));
            }
        };
        if exit.status.success() {
            return Ok(());
        }

        let lines = printed.last_lines(LINES);
        if exit.code().is_some_and(|code| NO_PROGRAM.contains(&code)) {
            return Err(undecided(format!(
                "cannot run a program: {}",
                lines.join("; ")
            )));
        }
        Err(Outcome::Refused {
            status: exit.status_only(),
            output: lines.join("\n"),
        })
    }
}

impl Backups for Cluster {
    fn archive(&self) -> &Archive {
        &self.archive
    }

    fn may_lag(&self) -> When {
        self.commands
            .config
            .backup
            .as_ref()
            .map_or(When::Never, |table| table.may_lag)
    }

    fn is_in_files(&self) -> bool {
        let table = self.commands.config.backup.as_ref();
        self.commands.is_restore()
            && table.is_some_and(|table| table.restore_into == Destination::Files)
    }

    fn failed_restore(&self) -> Option<Outcome> {
        self.failed_restore.get().cloned()
    }

    fn finish_restore(&self) -> BoxFuture<'_, Result<(), Outcome>> {
        Box::pin(async move {
            if self.is_in_files() {
                return Ok(());
            }
            let nodes = self.holders();
            let leader = self
                .hosts()
                .ok()
                .and_then(|hosts| hosts.members().leader_among(&nodes));
            self.restore_on(leader.unwrap_or(nodes[0])).await
        })
    }
}

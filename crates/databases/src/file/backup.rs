//! The table `[backup]`: its fields, the action that it adds, and its tools.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Deserialize;
use workloads::allowances::When;

use super::check::{self, Mistake, mistake};
use super::config::Config;
use super::{File, install, template};
use cluster::deployment::actions::{Action, On};
use cluster::deployment::backups::BACKUP;
use console::time::Time;
use records::faults::names;

const USUAL_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct BackupTable {
    /// Command that writes a whole backup into the empty directory `{backup}`. It becomes the action `backup`.
    take: Vec<String>,
    /// Command that reads `{backup}`. Both commands get the placeholders of their node, and run as its user or in its
    /// container.
    pub(super) restore: Vec<String>,
    /// With `files`, the default, `restore` runs on each node between its `setup` and its first start, and `cluster.setup`
    /// is left out. With `cluster`, it runs once, on the leader of an empty cluster.
    #[serde(default)]
    pub(super) restore_into: Destination,
    /// Where `take` runs: `leader`, `follower` or `any`, the default.
    on: Option<On>,
    /// Service whose data is backed up. By default, the service that has the leader. After a restore, all other
    /// services start without their old data.
    pub(super) service: Option<String>,
    /// Time limit of each command. The default is a minute.
    timeout: Option<Time<100, 600>>,
    /// When a backup may lack writes that were acknowledged before the backup began. The default is `never`.
    #[serde(default)]
    pub(super) may_lag: When,
    /// Programs whose version must match the server's, and which must therefore be in the server's directory,
    /// `{tools}`. If one of them is missing, a swarm takes no backups and says so.
    #[serde(default)]
    tools: Vec<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Destination {
    /// The files of each node, before its first start.
    #[default]
    Files,
    /// An empty cluster that runs.
    Cluster,
}

impl BackupTable {
    fn commands(&self) -> [(&'static str, &Vec<String>); 2] {
        [
            ("backup.take", &self.take),
            ("backup.restore", &self.restore),
        ]
    }

    fn check(&self, config: &Config) -> Result<(), Mistake> {
        let service = config.service_or_led(self.service.as_deref());
        let rules = [
            (
                config.actions.contains_key(BACKUP),
                "actions.backup",
                "the table [backup] adds an action of this name: rename this one",
            ),
            (
                !config.client.is_given(),
                "backup",
                "only a client can read a restored cluster: add [client], or drop the table",
            ),
            (
                self.on == Some(On::All),
                "backup.on",
                "one call takes a whole backup: choose leader, follower or any",
            ),
            (
                service.image.is_some() && !self.tools.is_empty(),
                "backup.tools",
                "an image brings its own tools: drop the field",
            ),
        ];
        if let Some((_, field, problem)) = rules.into_iter().find(|(is_broken, ..)| *is_broken) {
            return Err(mistake(field, problem));
        }

        let mut known = check::of_service(config, service);
        known.push("backup".into());
        let without_tools = known.clone();
        known.push("tools".into());

        for (field, words) in self.commands() {
            check::texts(field, words, &known)?;

            if self.tools.is_empty() && check::texts(field, words, &without_tools).is_err() {
                return Err(mistake(
                    field,
                    "{tools} is the directory of some programs: name them in backup.tools",
                ));
            }

            if !words.iter().skip(1).any(|word| word.contains("{backup}")) {
                return Err(mistake(
                    field,
                    "name a program, and give it the directory {backup} in an argument",
                ));
            }
        }
        Ok(())
    }

    fn action(&self) -> Action {
        Action {
            about: Some("take a backup, which may be restored and checked at the end".into()),
            service: self.service.clone(),
            on: self.on,
            command: Some(self.take.clone()),
            timeout: self.timeout.map_or(USUAL_TIMEOUT, |time| time.0),
            ..toml::from_str("").expect("each field has a default")
        }
    }
}

/// Checks the table, and adds its action.
pub(super) fn settle(config: &mut Config) -> Result<(), Mistake> {
    if let Some(table) = &config.backup {
        table.check(config)?;
        config.actions.insert(BACKUP.into(), table.action());
        names::claim(config.actions.keys());
    }
    Ok(())
}

impl File {
    /// Finds the directory `{tools}` for this value of `--binary`. `None` if there is no need for one.
    ///
    /// # Errors
    /// A tool is missing, so no backup can be taken. The text has a remedy.
    pub(super) fn backup_tools(&self, binary: Option<&Path>) -> Result<Option<PathBuf>, String> {
        let Some(table) = self
            .config
            .backup
            .as_ref()
            .filter(|table| !table.tools.is_empty())
        else {
            return Ok(None);
        };
        let service = self.config.service_or_led(table.service.as_deref());
        let named = binary.filter(|_| self.config.is_under_test(service));

        // A missing server has its own message.
        let server = named
            .map(Path::to_owned)
            .or_else(|| self.find(service.program_name()));
        let Some(server) = server
            .and_then(|server| std::path::absolute(server).ok())
            .filter(|server| server.exists())
        else {
            return Ok(None);
        };

        let real = server.canonicalize().unwrap_or_else(|_| server.clone());
        let mut places: Vec<PathBuf> = real.parent().into_iter().map(Path::to_owned).collect();
        places.extend(
            real.parent()
                .filter(|own| own.ends_with("sbin"))
                .map(|own| own.with_file_name("bin")),
        );
        let has_all = |place: &PathBuf| table.tools.iter().all(|tool| place.join(tool).is_file());

        places.into_iter().find(has_all).map(Some).ok_or_else(|| {
            let advice = if named.is_some() {
                "put the tools of that version there".into()
            } else {
                install::advice(self.config.install.as_ref())
            };
            format!(
                "a backup needs {} beside the server, in {}: {advice}",
                table.tools.join(" and "),
                real.parent().unwrap_or(&real).display()
            )
        })
    }

    /// Fills `{tools}` in the configuration of a run. Other placeholders cannot be part of a program's path.
    pub(super) fn fill_backup_tools(&self, config: &mut Config, binary: Option<&Path>) {
        let (Some(table), Ok(Some(tools))) = (&mut config.backup, self.backup_tools(binary)) else {
            return;
        };

        let tools = template::literal(&tools.to_string_lossy());
        for word in table.take.iter_mut().chain(&mut table.restore) {
            *word = word.replace("{tools}", &tools);
        }
        config.actions.insert(BACKUP.into(), table.action());
    }

    /// Describes a program of the table that does not exist.
    pub(super) fn missing_for_backups(&self) -> Option<String> {
        let table = self.config.backup.as_ref()?;
        let service = self.config.service_or_led(table.service.as_deref());
        let mut commands = table.commands().into_iter();
        commands.find_map(|(field, words)| self.missing_program(field, service, words))
    }
}

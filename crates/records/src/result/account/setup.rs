//! What a database's maker needs to set up the same test: the build, the load, and how the nodes start.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::Path;

use checker::terminal;
use serde::{Deserialize, Serialize};

use crate::plan::Plan;
use crate::plan::promises::Reads;
use console::program::quoted;
use console::secrets::without_credentials;

/// Most characters of a command or a file.
const LONGEST: usize = 3_000;
/// Most characters of all texts of one node.
const ROOM: usize = 8_000;

/// What was tested.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Setup {
    /// The line that the program prints about its version.
    pub build: Option<String>,
    /// The kernel of the machine.
    pub kernel: Option<String>,
    /// The cluster and its clients.
    pub load: Load,
    /// The kinds of operations that the clients sent. A database may lack some of those of the workload.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub verbs: Vec<String>,
    /// The promise of the database for the reads of a key.
    #[serde(skip_serializing_if = "Reads::is_linearizable")]
    pub reads: Reads,
    /// When the clients began, in nanoseconds since the run began.
    pub load_began_ns: Option<u64>,
    /// The first node of each service, that under test first.
    pub nodes: Vec<NodeSetup>,
    /// The user's commands and scripts, if the run had any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub commands: Option<CommandSetup>,
}

/// Setup of the user's commands. The program under test may be a library in them. Part of `ending.json`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CommandSetup {
    /// The system file's description of the test. It may be empty.
    pub about: String,
    /// Names of the commands of the run.
    pub names: Vec<String>,
    /// Number of parallel drivers at the same time.
    pub at_once: u8,
    /// Their environment variables, each as `NAME=VALUE`.
    pub environment: Vec<String>,
    /// Names of the scripts of which the run has a copy.
    pub scripts: Vec<String>,
}

impl CommandSetup {
    /// See [`NodeSetup::shareable`].
    #[must_use]
    pub fn shareable(self, directory: &Path) -> CommandSetup {
        let mut share = sharer(directory);

        CommandSetup {
            about: share(&self.about).unwrap_or_default(),
            environment: self
                .environment
                .iter()
                .filter_map(|text| share(text))
                .collect(),
            names: self.names.iter().filter_map(|text| share(text)).collect(),
            ..self
        }
    }
}

/// Returns a function that makes texts fit to pass on, until they have used up their room.
fn sharer(directory: &Path) -> impl FnMut(&str) -> Option<String> {
    let prefix = format!("{}/", directory.display());
    let mut room = ROOM;

    move |text: &str| {
        let text = without_credentials(&text.replace(&prefix, ""));
        let text = terminal::shortened(&text, LONGEST).into_owned();
        room = room.checked_sub(text.chars().count())?;
        Some(text)
    }
}

/// The size of a cluster, and the work of its clients.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Load {
    /// Number of nodes.
    pub nodes: u16,
    /// Name of the workload.
    pub workload: String,
    /// Number of clients.
    pub clients: usize,
    /// Number of keys.
    pub keys: usize,
    /// Number of old keys with which the database begins.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub old_keys: Option<u32>,
}

impl Load {
    /// Returns the load of a plan.
    pub fn of(plan: &Plan) -> Load {
        Load {
            nodes: plan.stimulus.nodes,
            workload: plan.stimulus.workload.clone(),
            clients: plan.stimulus.concurrency,
            keys: plan.stimulus.keys,
            old_keys: plan.stimulus.load.preload.map(|preload| preload.keys),
        }
    }
}

/// How one node starts. Part of `ending.json`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeSetup {
    /// Name of the node.
    pub node: String,
    /// Its image, if it is a container.
    pub image: Option<String>,
    /// Commands that run once before its first start.
    pub preparation: Vec<String>,
    /// The command of each of its programs.
    pub commands: Vec<String>,
    /// Commands that follow each start.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub after_start: Vec<String>,
    /// Its environment variables, each as `NAME=VALUE`, or as `NAME` alone.
    pub environment: Vec<String>,
    /// Settings of its clients, each as `NAME=VALUE`.
    pub client: Vec<String>,
    /// Its configuration files by their paths.
    pub files: BTreeMap<String, String>,
}

impl NodeSetup {
    /// Joins words into a command that a shell takes.
    pub fn command(words: impl IntoIterator<Item: AsRef<OsStr>>) -> String {
        let words = words.into_iter().map(|word| quoted(word.as_ref()));
        Vec::from_iter(words).join(" ")
    }

    /// Makes it fit to pass on: short, without passwords, and with paths that are relative to `directory`.
    #[must_use]
    pub fn shareable(self, directory: &Path) -> NodeSetup {
        let mut share = sharer(directory);
        let mut share_all =
            |texts: &[String]| Vec::from_iter(texts.iter().filter_map(|text| share(text)));

        // The first fields matter most, so they get their room first.
        NodeSetup {
            commands: share_all(&self.commands),
            after_start: share_all(&self.after_start),
            client: share_all(&self.client),
            environment: share_all(&self.environment),
            preparation: share_all(&self.preparation),
            files: (self.files.iter())
                .filter_map(|(path, text)| Some((share(path)?, share(text)?)))
                .collect(),
            ..self
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shared_setup_has_no_passwords_and_no_paths_of_the_run() {
        let setup = NodeSetup {
            commands: vec![
                "db --dir /runs/7/nodes/n1 --requirepass hunter2 --no-password --sync off".into(),
            ],
            environment: vec![
                "DB_URL=db://me:hunter2@host/x".into(),
                "ACCESS_KEY=hunter2".into(),
            ],
            files: [(
                "db.toml".into(),
                "admin_token = \"hunter2\"\nsync = false".into(),
            )]
            .into(),
            ..NodeSetup::default()
        };

        let shared = setup.shareable(Path::new("/runs/7"));
        assert_eq!(
            shared.commands,
            ["db --dir nodes/n1 --requirepass ****** --no-password --sync off"]
        );
        assert_eq!(
            shared.environment,
            ["DB_URL=db://me:******@host/x", "ACCESS_KEY=******"]
        );
        assert_eq!(
            shared.files["db.toml"],
            "admin_token = \"******\"\nsync = false"
        );
    }

    #[test]
    fn large_files_cannot_displace_the_command() {
        let files = (0..100).map(|number| (format!("{number}.conf"), "x ".repeat(10_000)));
        let setup = NodeSetup {
            commands: vec!["db".into()],
            files: files.collect(),
            ..NodeSetup::default()
        };

        let shared = setup.shareable(Path::new("/runs/7"));
        assert_eq!(shared.commands, ["db"]);
        assert_eq!(shared.files.len(), 2);
    }
}

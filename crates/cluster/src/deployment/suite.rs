//! The user's own test: templates of commands, and checks. It says which of the commands a run uses.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, IteratorRandom as _};

use crate::deployment::actions::On;
use records::node::NodeId;
use records::plan::layout::Layout;
use records::run::calls::{CommandLoad, Prefix};

/// Directory of the templates in an image.
pub const IN_IMAGES: &str = "/opt/antithesis/test/v1";

/// Executable of a template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TestCommand {
    /// Its file name.
    pub name: String,
    /// The beginning of that name.
    pub prefix: Prefix,
    /// Its path on its host.
    pub path: PathBuf,
    /// Services on whose nodes it runs. Without any, it runs where clients do.
    pub services: Vec<String>,
    /// Program that the first line of a script names. A name without a slash is searched in `PATH`.
    pub interpreter: Option<String>,
    /// Text for the shell at `path`, if the command comes from the command line and has no file.
    pub shell_text: Option<String>,
}

impl TestCommand {
    /// Returns true if a container has brought it along.
    pub fn is_of_image(&self) -> bool {
        !self.services.is_empty() && self.path.starts_with(IN_IMAGES)
    }

    /// Returns true if its path is that of the user's own file on this machine.
    pub fn is_file_of_user(&self) -> bool {
        !self.is_of_image() && self.shell_text.is_none()
    }

    /// Returns the nodes on which it can run. `None` stands for the host of the clients.
    pub fn hosts(&self, layout: &Layout) -> Vec<Option<NodeId>> {
        match layout.nodes_where(|service| self.services.contains(&service.name)) {
            nodes if nodes.is_empty() => vec![None],
            nodes => nodes.into_iter().map(Some).collect(),
        }
    }
}

/// Commands that belong together. A run uses one template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Template {
    /// Name of its directory.
    pub name: String,
    /// Its commands, on all hosts.
    pub commands: Vec<TestCommand>,
}

impl Template {
    /// Returns the template that `load` names, or else draws one. `None` if there is no such template.
    pub fn choose<'a>(
        all: &'a [Template],
        load: &CommandLoad,
        rng: &mut StdRng,
    ) -> Option<&'a Template> {
        if let Some(name) = &load.template {
            return all.iter().find(|one| one.name == *name);
        }
        let works = |one: &TestCommand| one.prefix.drives() || one.prefix == Prefix::Anytime;
        let working = all.iter().filter(|one| one.allowed(load).any(works));
        working.choose(rng).or_else(|| all.choose(rng))
    }

    /// Returns the commands that are not skipped.
    pub fn allowed(&self, load: &CommandLoad) -> impl Iterator<Item = &TestCommand> {
        self.commands
            .iter()
            .filter(|one| !load.skipped.contains(&one.name))
    }

    /// Draws the commands of a run: one `first_`, and either one singleton or all other drivers.
    pub fn cast(&self, load: &CommandLoad, rng: &mut StdRng) -> Vec<TestCommand> {
        let mut choose = |is_of_kind: fn(Prefix) -> bool| {
            let candidates = || self.allowed(load).filter(|one| is_of_kind(one.prefix));
            let drawn = candidates().choose(rng);
            let remembered = candidates().find(|one| load.cast.contains(&one.name));

            // Copies of a command on several hosts share its name, so a fitting draw stays.
            drawn
                .filter(|one| load.cast.contains(&one.name))
                .or(remembered)
                .or(drawn)
        };
        let first = choose(|prefix| prefix == Prefix::First);
        let driver = choose(Prefix::drives);

        let singleton = driver.filter(|one| one.prefix == Prefix::Singleton);
        let takes_part = |one: &&TestCommand| match one.prefix {
            Prefix::First => Some(*one) == first,
            Prefix::Singleton => Some(*one) == singleton,
            Prefix::Parallel | Prefix::Serial => singleton.is_none(),
            Prefix::Anytime | Prefix::Eventually | Prefix::Finally => true,
        };
        self.allowed(load).filter(takes_part).cloned().collect()
    }
}

/// Means to start the user's commands and checks in one run.
pub trait Suite: Send + Sync {
    /// Returns all templates.
    fn templates(&self) -> &[Template];
    /// Returns true if the test begins only after a program has written the setup record.
    fn awaits_setup(&self) -> bool;
    /// Returns the time limit of a command that runs without faults, and of a driver after the faults.
    fn ends_within(&self) -> Duration;
    /// Returns true if the programs of this node see the root of an image.
    fn has_image(&self, node: NodeId) -> bool;
    /// Returns a command with the user, environment and working directory of calls on this host.
    fn call(&self, program: &Path, node: Option<NodeId>) -> Command;
    /// Does the same for a command of a template.
    fn call_of(&self, command: &TestCommand, node: Option<NodeId>) -> Command {
        let mut call = self.call(&command.path, node);
        if let Some(text) = &command.shell_text {
            call.args(["-c", text]);
        }
        call
    }
    /// Returns the directory of the system file.
    fn directory(&self) -> &Path;
    /// Returns what the system file says that it tests.
    fn about(&self) -> &str;
    /// Returns the variables that the system file gives to calls on this host, each as `NAME=VALUE`.
    fn variables(&self, node: Option<NodeId>) -> Vec<String>;
    /// Returns the command that prints the version of the library under test, if the file has one.
    fn version_command(&self) -> Option<Command>;
    /// Returns the command of a node's program under test, only to be read. It counts as no start.
    fn command_of_node(&self, node: NodeId) -> Command;
    /// Returns the command of a check with the placeholders of a node, and its time limit.
    fn check(&self, name: &str, node: NodeId) -> Option<(Command, Duration)>;
    /// Returns which nodes a check asks, and those that they are chosen from. `None` if it runs after their end.
    fn nodes_of_check(&self, name: &str) -> Option<(On, Vec<NodeId>)>;
}

//! Databases under test: the built-in ones, and those that a system file describes.
//!
//! A built-in database takes all addresses from `RunAddresses`, so that network faults apply, and starts programs with
//! `RunAddresses::command`.
//!
//! | module | what it holds |
//! |---|---|
//! | `capabilities` | what a database can do. Other crates ask this, and never branch on a database's name |
//! | `file` | system files: `config` has their fields, `reader` and `check` read them, and `running` is their `Deployment`. The rest is one module for each table or kind of client |
//! | `node`, `postgres` | the built-in databases. Other crates reach the store's internals only through the trait `WhiteBox` |
//! | `messages` | translates operations to and from the client protocol |
//!
//! A node that embeds a library answers on pipes. `file/in_node` gives each start new pipes, so no request reaches a later process.
//! Clients, probes and old data use the same `Program` as with a server.

#![allow(missing_docs, reason = "only the harness uses this crate")]

use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};

use sandbox::isolation::Wanted;

use cluster::deployment::Deployer;

use crate::isolation::{Isolation, Terms};
use cluster::deployment::white_box::WhiteBox;
use console::closest::no_such;
use console::exit::{self, Error};
use records::plan::Plan;

mod capabilities;
pub mod file;
mod hosts;
mod http;
pub mod isolation;
mod messages;
mod node;
mod postgres;
pub mod prepared;
mod server_user;
mod version;

pub use capabilities::{Asked, Capabilities, Features, Varied, known_verbs};
pub use version::VersionCommand;

/// The program under test.
pub struct Executable {
    /// Path of the installed program. `None` if it is not installed, or if this workspace builds it.
    pub path: Option<PathBuf>,
    /// Command that prints its version. `None` if none is known, because a guessed flag could start a server.
    pub version: Option<VersionCommand>,
    /// True if it is copied into the run's folder. A later build or upgrade then cannot change a running cluster.
    pub is_copied: bool,
}

/// Kind of database.
pub trait Database: Deployer {
    /// Returns the name that the user gave, for messages. Decisions ask [`Database::capabilities`].
    fn name(&self) -> &str;
    /// Describes the database in one sentence, for lists.
    fn about(&self) -> &str;
    /// Returns the remarks on its Compose file.
    fn remarks(&self) -> file::compose::Remarks {
        Default::default()
    }
    /// Returns what the database can do.
    fn capabilities(&self) -> &Capabilities;
    /// Returns the same database with other services under test (`--service`).
    ///
    /// # Errors
    /// It has no such services.
    fn testing(&self, _services: &[String]) -> Result<Arc<dyn Database>, String> {
        Err(format!("{} has no services: drop the flag", self.name()))
    }
    /// Returns the database with the user's commands and the roles of its services, or `None` if it can have none. This
    /// fetches the images, of which `binary` may replace the one under test. The services in `may_kill` are not spared.
    ///
    /// # Errors
    /// Their directory is missing (exit code 66), or one of them could not start (65).
    fn with_roles(
        &self,
        _binary: Option<&Path>,
        may_kill: &[String],
    ) -> Result<Option<Arc<dyn Database>>, Error> {
        if may_kill.is_empty() {
            Ok(None)
        } else {
            Err(Error::new(
                exit::USAGE,
                format!("--may-kill: {} has no services: drop the flag", self.name()),
            ))
        }
    }
    /// Returns what Ordeal assumes about its containers. This fetches the images.
    ///
    /// # Errors
    /// As for [`Database::with_roles`].
    fn guesses(&self, _binary: Option<&Path>) -> Result<Vec<file::Guess>, Error> {
        Ok(Vec::new())
    }
    /// Returns the images of a run with these values of `--binary` and `--upgrade-to`, and fetches none.
    ///
    /// # Errors
    /// Exit code 64 if a flag names an image where a program is needed, or the reverse.
    fn images(
        &self,
        binary: Option<&Path>,
        upgrade: Option<&Path>,
    ) -> Result<Vec<images::Name>, Error> {
        match binary
            .into_iter()
            .chain(upgrade)
            .find_map(images::Name::unless_program)
        {
            Some(name) => Err(Error::new(
                exit::USAGE,
                format!("{name} is an image, which only a system file can run: name a program"),
            )),
            None => Ok(Vec::new()),
        }
    }
    /// Finds the program under test.
    fn executable(&self) -> Executable;
    /// Returns the terms on which transactions run. `level` is `None` without `--isolation`.
    /// `reads_anywhere` is true if every node should answer reads.
    ///
    /// # Errors
    /// The database does not offer that. The text has the reason and a remedy.
    fn isolation(&self, level: Option<Isolation>, reads_anywhere: bool) -> Result<Terms, String> {
        let flag = match (level, reads_anywhere) {
            (Some(_), _) => "--isolation",
            (None, true) => "--read-from",
            (None, false) => return Ok(Terms::default()),
        };
        Err(format!(
            "{flag} does not work with {}: drop it",
            self.name()
        ))
    }
    /// Describes what has to be installed before the database can run. `None` if nothing is
    /// missing.
    fn missing(&self) -> Option<String> {
        self.missing_server()
    }
    /// The same for the servers alone. It builds and starts no client.
    fn missing_server(&self) -> Option<String> {
        None
    }
    /// Says which tools are missing for backups with this value of `--binary`. It then lacks the action.
    fn missing_backup_tools(&self, _binary: Option<&Path>) -> Option<String> {
        None
    }

    /// Checks whether the database could work in a run's folder below `out`. The harness calls this
    /// before it creates that folder.
    ///
    /// # Errors
    /// Exit code 66 if it could not. The text has the reason and a remedy.
    fn check_results(&self, _out: &Path, _sandbox: Wanted) -> Result<(), Error> {
        Ok(())
    }
    /// Checks whether the user may add this flag to the nodes' command (`--node-flag`).
    ///
    /// # Errors
    /// The flag is refused. The text has the reason and a remedy, in one sentence.
    fn check_flag(&self, flag: &str) -> Result<(), String>;
}

/// Databases that need no system file, sorted by name.
pub static BUILT_IN: LazyLock<Vec<Arc<dyn Database>>> = LazyLock::new(|| {
    vec![
        Arc::new(node::Node::new()),
        Arc::new(postgres::Postgres::new()),
    ]
});

/// Insides of the built-in store, for the commands that are about it alone.
pub const STORE: &dyn WhiteBox = &node::Insides;

fn find(name: &str) -> Option<&'static Arc<dyn Database>> {
    BUILT_IN.iter().find(|database| database.name() == name)
}

/// Returns what the database of a plan can do. `None` for one of a system file: a stored run must open without
/// that file.
pub fn built_in_of(plan: &Plan) -> Option<&'static Capabilities> {
    find(&plan.target.system).map(|database| database.capabilities())
}

/// Returns all databases that have a name: the built-in ones, then those with a system file.
///
/// # Errors
/// A system file that comes with Ordeal is wrong.
pub fn all() -> Result<Vec<Arc<dyn Database>>, Error> {
    let described = file::shipped();
    let described = described.iter().map(|(name, path)| file::load(name, path));
    BUILT_IN.iter().cloned().map(Ok).chain(described).collect()
}

/// Finds a database by its name, or reads the system file at this path. `:VARIANT` may follow both.
///
/// # Errors
/// Exit code 64 if there is no such database, 66 if the file cannot be read, and 65 if it is wrong.
pub fn named(name: &str) -> Result<Arc<dyn Database>, Error> {
    if let Some(database) = find(name) {
        return Ok(database.clone());
    }
    if let Some(command) = records::plan::CrashCommand::of_system(name) {
        return file::of_crash_command(&command.revealed());
    }
    if let Some(path) = file::path_in(name) {
        return file::load(name, path);
    }
    let (plain, _) = file::variants::split(name);
    if find(plain).is_some() {
        let text = format!("{plain} has no variants: write --system {plain}");
        return Err(Error::new(exit::USAGE, text));
    }
    let shipped = file::shipped();
    if let Some(path) = shipped.get(plain) {
        return file::load(name, path);
    }
    let built_in = BUILT_IN.iter().map(|known| known.name());
    let known: Vec<&str> = built_in.chain(shipped.keys().map(String::as_str)).collect();
    Err(Error::new(exit::USAGE, no_such("system", plain, &known)))
}

/// Does the same, and puts these services under test, if any are named.
///
/// # Errors
/// As for [`named`]. Exit code 64 if there is no such service.
pub fn testing(name: &str, services: &[String]) -> Result<Arc<dyn Database>, Error> {
    let database = named(name)?;
    match services {
        [] => Ok(database),
        _ => (database.testing(services))
            .map_err(|problem| Error::new(exit::USAGE, format!("--service: {problem}"))),
    }
}

/// Searches the folders of `PATH` for a program with this name.
fn on_path(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut folders = std::env::split_paths(&path);
    folders.find_map(|folder| Some(folder.join(name)).filter(|file| file.is_file()))
}

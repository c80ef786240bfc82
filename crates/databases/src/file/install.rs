//! Finds the programs that a system file names, and says how to get those that are missing.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde::Deserialize;

use super::driver;
use cluster::os::servers;
use console::closest::no_such;

/// Name of a database for `scripts/install-databases`.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "String")]
pub struct Install(String);

impl TryFrom<String> for Install {
    type Error = String;

    fn try_from(name: String) -> Result<Install, String> {
        let known: Vec<&str> = servers::installable().map(|(name, _)| name).collect();
        match known.contains(&name.as_str()) {
            true => Ok(Install(name)),
            false => Err(no_such("database to install", &name, &known)),
        }
    }
}

/// Returns what a user should do about a missing program.
pub fn advice(install: Option<&Install>) -> String {
    match install {
        Some(Install(name)) => format!(
            "correct the name, or install {name} with `{}`",
            servers::install_command(name)
        ),
        None => "install it, or correct the path".into(),
    }
}

/// The same for a program that the script may have installed. `ordeal doctor` finds it, but a system file must ask for it.
pub fn advice_for(install: Option<&Install>, program: &str) -> String {
    if program.contains('/') {
        // A relative path starts at the system file, and the script puts nothing there.
        return advice(install.filter(|_| Path::new(program).is_absolute()));
    }
    if install.is_some() {
        return advice(install);
    }

    let has_it = |name: &str| servers::find(&servers::folders(Some(name)), program).is_some();
    match servers::installable().find(|(name, _)| has_it(name)) {
        Some((name, _)) => format!(
            "to use the one from {}, add install = \"{name}\" at the top of the file",
            servers::SCRIPT
        ),
        None => advice(None),
    }
}

/// Folders in which the programs of a system file are searched.
pub struct Search(Vec<PathBuf>);

impl Search {
    /// Creates the search. The folder of the program under test comes first, because its tools must have its version.
    pub fn new(install: Option<&Install>, tested: Option<&Path>) -> Search {
        let mut folders = servers::folders(install.map(|install| install.0.as_str()));
        // A folder of the whole machine keeps its place in the user's `PATH`.
        let is_own = |folder: &&Path| !servers::path().iter().any(|known| known == folder);
        if let Some(own) = tested.and_then(Path::parent).filter(is_own) {
            folders.retain(|folder| folder != own);
            folders.insert(0, own.into());
        }
        Search(folders)
    }

    /// Finds a program. A name with a slash starts at `folder`, which is that of the system file.
    pub fn find(&self, folder: &Path, name: &str) -> Option<PathBuf> {
        if driver::is_shipped(name) {
            return driver::find(name);
        }
        match name.contains('/') {
            true => Some(folder.join(name)).filter(|path| path.is_file()),
            false => servers::find(&self.0, name),
        }
    }

    /// Gives a command the folders as its `PATH`, so that scripts find the same programs. A `PATH` from `--env` stays.
    pub fn set_path(&self, command: &mut Command) {
        let mut variables = command.get_envs();
        let set = variables.find_map(|(name, value)| value.filter(|_| name == "PATH"));
        if set.is_none_or(|set| env::split_paths(set).eq(servers::path()))
            && let Ok(path) = env::join_paths(&self.0)
        {
            command.env("PATH", path);
        }
    }
}

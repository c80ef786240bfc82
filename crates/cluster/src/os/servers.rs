//! Where the programs of databases are, and how a user gets those that are missing.

use std::path::{Path, PathBuf};
use std::{env, fs};

use crate::os::build;

/// Name of the script that installs databases.
pub const SCRIPT: &str = "install-databases";

/// Folder in which Debian installs each version of PostgreSQL. None of them is on the `PATH`.
const POSTGRES_VERSIONS: &str = "/usr/lib/postgresql";

/// Directories of the distribution's packages.
const PACKAGED: [&str; 4] = ["/usr/sbin", "/usr/bin", "/sbin", "/bin"];

/// Returns the command that installs a database.
pub fn install_command(name: &str) -> String {
    let carried = build::installation().map(|folder| folder.join("systems").join(SCRIPT));
    match carried.filter(|script| script.is_file()) {
        Some(script) => format!("sh {} {name}", script.display()),
        None => format!("scripts/{SCRIPT} {name}"),
    }
}

/// Returns the folders of the user's `PATH`.
pub fn path() -> Vec<PathBuf> {
    env::split_paths(&env::var_os("PATH").unwrap_or_else(|| "/usr/bin:/bin".into())).collect()
}

/// Returns the folders to search for the programs of a database, in order. `install` is its name for
/// the script.
///
/// What the script installed for one database never serves another: MySQL and MariaDB have programs
/// of the same names.
pub fn folders(install: Option<&str>) -> Vec<PathBuf> {
    let homes = homes();
    let installed = install
        .into_iter()
        .flat_map(|name| homes.iter().map(move |home| home.join(name).join("bin")));
    // Plain users often lack the folders of servers in their path.
    let servers = ["/usr/sbin", "/usr/local/sbin", "/sbin"].map(PathBuf::from);
    // The distribution's servers are set up as system services, so the script's come before them.
    let mut own = path();
    let is_packaged = |folder: &PathBuf| PACKAGED.iter().any(|known| folder == Path::new(known));
    let rest = own.split_off(own.iter().position(is_packaged).unwrap_or(own.len()));
    own.into_iter()
        .chain(installed)
        .chain(rest)
        .chain(servers)
        .chain(debian_postgres())
        .filter(|folder| folder.is_dir())
        .collect()
}

/// Returns the folders below which the script installs: that of a plain user, and that of root.
fn homes() -> [PathBuf; 2] {
    [
        build::data_home().join("ordeal/databases"),
        "/opt/ordeal".into(),
    ]
}

/// Returns the rows of the script's table, each as the name of a database and its program under test.
pub fn installable() -> impl Iterator<Item = (&'static str, &'static str)> {
    // These are its only lines that begin with a word and a bar.
    let lines = include_str!("../../../../scripts/install-databases").lines();
    let rows = lines.filter_map(|row| row.split_once('|'));
    let rows = rows.filter(|(name, _)| !name.is_empty() && name.chars().all(char::is_alphanumeric));
    rows.filter_map(|(name, rest)| Some((name, rest.split_once('|')?.0)))
}

/// Finds the program that the script has installed for `NAME=VERSION`.
pub fn of_version(name: &str, version: &str) -> Option<PathBuf> {
    let (_, program) = installable().find(|(known, _)| *known == name)?;
    find(
        &homes().map(|home| home.join(format!("{name}-{version}/bin"))),
        program,
    )
}

/// Finds a program in the first of the folders that has it.
pub fn find(folders: &[PathBuf], name: &str) -> Option<PathBuf> {
    let mut paths = folders.iter().map(|folder| folder.join(name));
    let found = paths.find(|path| path.is_file() && !is_mariadb_as_mysql(path))?;
    Some(behind_wrapper(&found).unwrap_or(found))
}

/// Returns the script behind a command of RabbitMQ's packages. The command itself works only for their system service.
fn behind_wrapper(path: &Path) -> Option<PathBuf> {
    let prefix = path
        .parent()
        .filter(|folder| folder.ends_with("sbin"))?
        .parent()?;
    Some(prefix.join("lib/rabbitmq/bin").join(path.file_name()?)).filter(|script| script.is_file())
}

/// Returns true for the link with which MariaDB answers to the name of MySQL's server, whose flags it lacks.
fn is_mariadb_as_mysql(path: &Path) -> bool {
    path.ends_with("mysqld") && fs::canonicalize(path).is_ok_and(|real| real.ends_with("mariadbd"))
}

/// Returns the folder with the programs of the newest PostgreSQL from Debian.
pub fn debian_postgres() -> Option<PathBuf> {
    let versions = fs::read_dir(POSTGRES_VERSIONS).ok()?.flatten();
    let versions = versions.filter_map(|entry| {
        let version: u32 = entry.file_name().to_str()?.parse().ok()?;
        Some((version, entry.path().join("bin")))
    });
    let servers = versions.filter(|(_, bin)| bin.join("postgres").is_file());
    servers.max().map(|(_, bin)| bin)
}

#[test]
fn the_wrapper_of_a_package_gives_way_to_its_script() {
    let usr = tempfile::tempdir().unwrap();
    let [wrapper, script] = ["sbin", "lib/rabbitmq/bin"].map(|folder| usr.path().join(folder));
    for folder in [&wrapper, &script] {
        fs::create_dir_all(folder).unwrap();
        fs::write(folder.join("rabbitmq-server"), "").unwrap();
    }
    assert_eq!(
        find(&[wrapper], "rabbitmq-server"),
        Some(script.join("rabbitmq-server"))
    );
}

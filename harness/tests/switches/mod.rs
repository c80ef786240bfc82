//! One small store with switches for flaws, and the ways to describe it to Ordeal.

mod causes;
pub mod coverage;
mod crash_states;
mod descriptors;
mod durability;
mod eventual;
mod findings;
mod first_start;
mod old_data;
mod operator;
mod shell;
mod table;
mod values;

use std::fs;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use crate::runner;

/// Directory with the program as `root/bin/store`, its other names, and the images `db.tar` and `tests.tar`.
static BUILT: LazyLock<PathBuf> = LazyLock::new(|| {
    let version = BuildHasherDefault::<DefaultHasher>::new().hash_one([
        include_str!("store.rs"),
        include_str!("leaderless.rs"),
        include_str!("build.sh"),
    ]);
    let built = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("store-{version:x}"));
    if !built.exists() {
        let aside = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a directory");
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/switches/build.sh");
        let status = Command::new(script).current_dir(&aside).status();
        assert!(status.expect("bash starts").success());
        // Another test program may have been faster.
        let _ = fs::rename(&aside, &built);
    }
    built
});

/// Lines of a system file with which Ordeal's own clients reach the store.
pub const CLIENT: &str = "client.read = { path = '/{key}', value = '/value' }
client.write = { method = 'PUT', path = '/{key}', body = '{value}' }";

/// Returns the beginning of a system file for the store.
pub fn system_file(switches: &str) -> String {
    format!(
        "format = 1
node.command = ['built/root/bin/store']
node.environment.STORE = '{{client}}'
node.environment.DATA = '{{data}}'
node.environment.NODE = '{{name}}'
node.environment.SWITCHES = '{switches}'"
    )
}

/// Runs the harness in a new directory with these files and the store. Returns its exit code and all that it printed.
pub fn run(files: &[(&str, &str)], flags: &str) -> (i32, String) {
    let directory = directory_with(files);
    run_in(directory.path(), flags)
}

/// Returns a new directory with these files and the store.
pub fn directory_with(files: &[(&str, &str)]) -> tempfile::TempDir {
    let directory = runner::directory_with(files);
    symlink(&*BUILT, directory.path().join("built")).expect("a link");
    directory
}

/// Runs the harness in such a directory.
pub fn run_in(directory: &Path, flags: &str) -> (i32, String) {
    let mut command = runner::command(directory, flags);
    let outcome = runner::finish(command.env("XDG_CACHE_HOME", directory.join("cache")));
    (outcome.code, outcome.said)
}

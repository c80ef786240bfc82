//! Where the other programs and files of Ordeal are: with an installed harness, or in the sources, where
//! cargo builds them.

use std::collections::BTreeSet;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;
use std::{env, fs, io};

use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::Signal;

use console::stdout;

/// Files that an installed harness carries inside itself: their names and contents.
pub type Carried = &'static [(&'static str, &'static str)];

static SYSTEM_FILES: OnceLock<Carried> = OnceLock::new();

/// Sets the system files that come with an installed harness. Only the first call counts.
pub fn carry(system_files: Carried) {
    let _ = SYSTEM_FILES.set(system_files);
}

/// Returns the folder that the harness was installed to, with its other programs. `None` if the harness
/// still is where cargo built it.
pub fn programs() -> Option<PathBuf> {
    let own = env::current_exe().ok()?;
    let folder = own.parent()?;
    let built_here = folder.join(".cargo-lock").exists();
    (!built_here).then(|| folder.to_path_buf())
}

/// Returns the folder with the folder `systems` of an installed harness. `None` if the harness
/// still is where cargo built it.
///
/// It is the harness' own folder, if that has a folder `systems`. Cargo installs only programs, so
/// otherwise the harness writes the files that it carries to the user's data folder.
pub fn installation() -> Option<PathBuf> {
    static FOUND: OnceLock<Option<PathBuf>> = OnceLock::new();
    let find = || {
        let own = programs()?;
        if own.join("systems").is_dir() {
            return Some(own);
        }
        let carried = SYSTEM_FILES.get().copied().unwrap_or_default();
        let folder = data_folder(carried);
        if let Err(error) = unpack(carried, &folder) {
            stdout::complain(&format!(
                "cannot write the system files to {}: {error}; set XDG_DATA_HOME to a directory that can be written",
                folder.display()
            ));
        }
        Some(folder)
    };
    FOUND.get_or_init(find).clone()
}

/// Returns the folder in which programs keep the user's data.
pub fn data_home() -> PathBuf {
    let home = || PathBuf::from(env::var_os("HOME").unwrap_or_default()).join(".local/share");
    let data = env::var_os("XDG_DATA_HOME").map(PathBuf::from);
    data.filter(|path| path.is_absolute()).unwrap_or_else(home)
}

/// Returns the command that installs all of Ordeal. It names the repository and the commit of this
/// harness, if cargo has noted them beside the folder `programs`.
pub fn install_command(programs: &Path) -> String {
    let noted = fs::read_to_string(programs.with_file_name(".crates.toml")).unwrap_or_default();
    // "harness 0.1.0 (git+URL?branch=NAME#COMMIT)" = [...]
    let source = noted.lines().find_map(|line| {
        let (_, source) = line.strip_prefix("\"harness ")?.split_once("(git+")?;
        let (url, commit) = source.split_once(")\"")?.0.rsplit_once('#')?;
        Some(format!("{} --rev {commit}", url.split('?').next()?))
    });
    let source = source.as_deref().unwrap_or("URL");
    format!("cargo install --locked --git {source} harness checker drivers")
}

/// Returns the folder for these files. Other files get another folder, so that versions of Ordeal do not
/// disturb each other.
fn data_folder(carried: Carried) -> PathBuf {
    let sum = carried.iter().fold(0, |sum, (name, text)| {
        crc32c::crc32c_append(crc32c::crc32c_append(sum, name.as_bytes()), text.as_bytes())
    });
    data_home().join(format!("ordeal/{}-{sum:08x}", env!("CARGO_PKG_VERSION")))
}

/// Writes the files to `folder/systems`, unless that exists. It appears with all files at once, because
/// other processes may do the same.
fn unpack(carried: Carried, folder: &Path) -> io::Result<()> {
    let systems = folder.join("systems");
    if systems.is_dir() {
        return Ok(());
    }
    fs::create_dir_all(folder)?;
    let new = tempfile::tempdir_in(folder)?;
    for (name, text) in carried {
        fs::write(new.path().join(name), text)?;
    }
    match fs::rename(&new, &systems) {
        Err(_) if systems.is_dir() => Ok(()),
        renamed => renamed,
    }
}

/// Returns the version, with the commit that the harness was built from if it is known.
pub fn version() -> String {
    let version = env!("CARGO_PKG_VERSION");
    let commit = option_env!("COMMIT").map(String::from);
    match commit.or_else(commit_of_checkout) {
        Some(commit) => format!("{version} ({commit})"),
        None => version.into(),
    }
}

/// Asks git for the commit of the checkout that the harness is in.
fn commit_of_checkout() -> Option<String> {
    if programs().is_some() {
        return None;
    }
    let mut git = Command::new("git");
    git.args([
        "describe",
        "--always",
        "--dirty",
        "--exclude=*",
        "--abbrev=8",
    ]);
    let output = git.current_dir(sources()).output().ok()?;
    let commit = String::from_utf8(output.stdout).ok()?;
    (output.status.success()).then(|| commit.trim().to_owned())
}

/// Returns the root of the sources that the harness was built from.
pub fn sources() -> &'static Path {
    let mut above = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
    above.nth(2).expect("the package is in a workspace")
}

/// Returns true if cargo has nothing to do for a program that it has built. In any doubt, ask cargo.
///
/// Cargo lists the sources of each program for this question, in a dep-info file. To call it each time would compile
/// everything again whenever a variable such as `CARGO_INCREMENTAL` differs from that of the last build.
pub fn is_fresh(program: &Path) -> bool {
    let changed = |path: &Path| path.metadata().and_then(|file| file.modified()).ok();
    let Some(built) = changed(program) else {
        return false;
    };

    let rule = fs::read_to_string(program.with_extension("d")).unwrap_or_default();
    let sources = prerequisites(&rule);
    let is_older = |source: &PathBuf| changed(source).is_some_and(|time| time <= built);

    // The list lacks the files that choose the dependencies.
    let directories = BTreeSet::from_iter(sources.iter().flat_map(|source| source.ancestors()));
    let mut manifests = directories
        .into_iter()
        .flat_map(|directory| ["Cargo.toml", "Cargo.lock"].map(|name| directory.join(name)))
        .filter(|manifest| manifest.is_file());

    !sources.is_empty() && sources.iter().all(is_older) && manifests.all(|file| is_older(&file))
}

/// Reads the paths after the target of a Makefile rule. A space in a path follows a backslash.
fn prerequisites(rule: &str) -> Vec<PathBuf> {
    let protected = rule.trim_end().replace("\\ ", "\0");
    let paths = protected.split(' ').skip(1);
    paths.map(|path| path.replace('\0', " ").into()).collect()
}

/// Creates a cargo command that reads no input. It dies with the thread that starts it, so that thread must wait for it.
pub fn cargo() -> Command {
    let mut command = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.stdin(Stdio::null());
    // `cargo run` sets these variables for the harness. They would be wrong for another build.
    for (name, _) in env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_")
            || text.starts_with("CARGO_MANIFEST")
            || text == "CARGO_PRIMARY_PACKAGE"
        {
            command.env_remove(&name);
        }
    }

    let die_with_us = || set_pdeathsig(Signal::SIGKILL).map_err(Into::into);
    // SAFETY: between fork and exec the closure makes one system call. It allocates nothing and takes no lock.
    #[allow(unsafe_code)]
    unsafe {
        command.pre_exec(die_with_us);
    }
    command
}

#[test]
fn a_program_is_stale_after_a_change_of_any_listed_source_or_of_a_manifest_above_it() {
    use std::time::{Duration, SystemTime};

    let root = tempfile::tempdir().unwrap();
    let touch = |name: &str, age_s: u64| {
        let path = root.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        let time = SystemTime::now() - Duration::from_secs(age_s);
        fs::File::create(&path).unwrap().set_modified(time).unwrap();
        path
    };
    let inputs = [
        "my lib/src/lib.rs",
        "my lib/Cargo.toml",
        "app/main.rs",
        "Cargo.lock",
    ];
    inputs.iter().for_each(|name| drop(touch(name, 20)));
    let program = touch("target/app", 10);
    assert!(!is_fresh(&program), "cargo has not listed its sources");

    let top = root.path().display();
    let rule = format!("{top}/target/app: {top}/app/main.rs {top}/my\\ lib/src/lib.rs\n");
    fs::write(program.with_extension("d"), rule).unwrap();
    touch("other/lib.rs", 0);
    assert!(is_fresh(&program));

    for name in inputs {
        touch(name, 0);
        assert!(!is_fresh(&program), "{name}");
        touch(name, 20);
    }

    fs::remove_file(root.path().join("app/main.rs")).unwrap();
    assert!(!is_fresh(&program));
}

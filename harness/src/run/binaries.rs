//! Builds or finds the binary of the database under test, and puts it into the run folder.

use std::io::IsTerminal;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Instant;
use std::{env, fs};

use sandbox::shim::Library;

use cluster::os::build;
use console::exit::{self, Error};

/// Files that a run needs to start its nodes.
pub struct Binaries {
    /// Binary of the database under test.
    pub system: PathBuf,
    /// Library that nodes preload for clock and disk faults.
    pub shim: PathBuf,
}

impl Binaries {
    /// Returns the new program of an upgrade, which reads the files of both programs, or else the only program.
    pub fn newest<'a>(&'a self, plan: &'a records::plan::Plan) -> &'a Path {
        plan.target.upgrade_to.as_ref().unwrap_or(&self.system)
    }
}

/// Cargo profile for a node that is slow to build and fast to run.
const FASTEST: &str = "fastest";

/// Kind of build.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Build {
    /// As the harness.
    Usual,
    /// With planted bugs.
    PlantedBugs,
    /// For speed.
    Fastest,
}

/// Workspace and cargo profile that the harness itself was built in. Other
/// packages are built there too.
struct Workshop {
    workspace: PathBuf,
    target: PathBuf,
    /// Name of the profile's folder. It is the profile's own name, except that
    /// `dev` builds into `debug`.
    folder: String,
}

impl Workshop {
    fn find() -> Result<Workshop, Error> {
        let lost = |what: &str| {
            Error::new(
                exit::MISSING,
                format!(
                    "{what}: run the harness by `cargo run -p harness` in its workspace, or install it"
                ),
            )
        };
        let workspace = Some(build::sources().to_path_buf())
            .filter(|folder| folder.join("node/Cargo.toml").is_file())
            .ok_or_else(|| {
                lost("the workspace that the node is built from is not where the harness was built")
            })?;
        let harness = env::current_exe()
            .map_err(|error| lost(&format!("cannot find the harness' own file: {error}")))?;
        let profile = harness
            .parent()
            .filter(|folder| folder.file_name().is_some());
        let target = profile
            .and_then(Path::parent)
            .ok_or_else(|| lost("the harness is not in a target directory"))?;
        let folder = profile.and_then(Path::file_name).unwrap_or_default();
        Ok(Workshop {
            workspace,
            target: target.to_path_buf(),
            folder: folder.to_string_lossy().into_owned(),
        })
    }

    /// Builds the program of a package, and returns its path.
    fn build(&self, package: &str, build: Build) -> Result<PathBuf, Error> {
        let (mut target, mut folder) = (self.target.clone(), self.folder.as_str());
        let mut command = build::cargo();
        command.current_dir(&self.workspace).arg("build");
        command.args(["--package", package, "--bin", package]);
        match build {
            // Cargo joins the features of all named packages. With the harness among them they are the
            // same as when cargo built the harness, so that almost everything is built already.
            Build::Usual => {
                for name in [package, &format!("ordeal-{package}")] {
                    let built = target.join(folder).join(name);
                    if build::is_fresh(&built) {
                        return Ok(built);
                    }
                }
                command.args(["--package", "harness"]);
            }
            Build::PlantedBugs => {
                target.push("planted-bugs");
                command.args(["--features", "planted-bugs"]);
            }
            Build::Fastest => {
                folder = FASTEST;
                command.args(["--features", "mimalloc"]);
            }
        }
        let profile = if folder == "debug" { "dev" } else { folder };
        command.args(["--profile", profile]);
        command.arg("--target-dir").arg(&target);
        if !std::io::stderr().is_terminal() {
            command.arg("--quiet");
        }
        let status = command.status().map_err(|error| {
            Error::new(
                exit::MISSING,
                format!("cannot run cargo to build {package}: {error}"),
            )
        })?;
        if !status.success() {
            return Err(Error::new(
                exit::MISSING,
                format!("cargo could not build {package}: see its messages above"),
            ));
        }
        Ok(target.join(folder).join(package))
    }
}

/// Builds the node for speed, or finds that of an installed harness. `say` gets the progress.
///
/// # Errors
/// It is missing or cannot be built: exit code 66.
pub fn fastest_node(say: &dyn Fn(&str)) -> Result<PathBuf, Error> {
    const NODE: &str = "node";
    if let Some(folder) = build::programs() {
        return installed(&folder, NODE, false);
    }
    say("building the node for speed (some minutes the first time)");
    Workshop::find()?.build(NODE, Build::Fastest)
}

/// Returns whether cargo built this program together with the harness.
fn is_built_here(program: &Path) -> bool {
    Workshop::find().is_ok_and(|workshop| program.starts_with(workshop.target))
}

/// Builds or finds the program of a package once for many runs, which then need not ask cargo.
///
/// # Errors
/// As for [`prepare`].
pub fn program(package: &str, bugs: bool) -> Result<PathBuf, Error> {
    match build::programs() {
        Some(folder) => installed(&folder, package, bugs),
        None if bugs => Workshop::find()?.build(package, Build::PlantedBugs),
        None => Workshop::find()?.build(package, Build::Usual),
    }
}

/// Builds or finds the binaries and puts them into `folder/bin`. A later build then cannot
/// change a running cluster.
///
/// Binaries that cargo built are hard-linked, which takes no disk space. This is safe: cargo
/// deletes a binary before it builds another of the same name, and never writes into the old file.
/// Other binaries may be overwritten in place, so they are copied. If `copied` is false, the
/// database's binary is used where it is.
///
/// A database with planted bugs is built in a target folder of its own, so that nobody
/// mistakes it for a healthy one.
///
/// # Errors
/// A binary is missing or cannot be built: exit code 66. A file cannot be written: exit code 73.
pub fn prepare(
    package: Option<&str>,
    named: Option<&Path>,
    bugs: bool,
    copied: bool,
    folder: &Path,
    say: &dyn Fn(&str),
) -> Result<Binaries, Error> {
    let began = Instant::now();
    let installed = build::programs();
    let system = match (named, package) {
        (Some(named), _) => named.to_path_buf(),
        (None, Some(package)) => {
            let about = match bugs {
                true => {
                    "with planted bugs, apart from the healthy one (a minute or two the first time)"
                }
                false => "(some seconds the first time)",
            };
            if installed.is_none() {
                say(&format!("building {package} {about}"));
            }
            program(package, bugs)?
        }
        (None, None) => {
            let text = "this system is not built here: name its binary with --binary";
            return Err(Error::new(exit::MISSING, text));
        }
    };
    let bin = folder.join("bin");
    fs::create_dir_all(&bin).map_err(|error| records::cannot_write(&bin, &error))?;
    let shim = bin.join("libshim.so");
    Library::write(&shim).map_err(|error| records::cannot_write(&shim, &error))?;
    // An installed node has another name, because Node.js is called `node`.
    let name = match (named, package) {
        (None, Some(package)) => package.into(),
        _ => system.file_name().unwrap_or("system".as_ref()).to_owned(),
    };
    let by_cargo = installed.is_none() && named.is_none_or(is_built_here);
    let copy = bin.join(&name);
    let binaries = Binaries {
        system: if copied {
            link_or_copy(&system, &copy, by_cargo)
                .map_err(|error| store_failure(&system, &copy, &error))?;
            copy
        } else {
            system
        },
        shim,
    };
    // Only a wait that the user has noticed needs a line.
    let took_s = began.elapsed().as_secs_f64();
    if took_s >= 1.0 {
        let name = name.display();
        say(&format!(
            "the program {name} is prepared, after {took_s:.1} s"
        ));
    }
    Ok(binaries)
}

/// Finds the program of a package in the folder that the harness was installed to.
///
/// # Errors
/// It is missing: exit code 66.
pub fn installed(folder: &Path, package: &str, bugs: bool) -> Result<PathBuf, Error> {
    let path = match bugs {
        true => folder.join(format!("{package}-planted-bugs")),
        false => folder.join(format!("ordeal-{package}")),
    };
    if path.is_file() {
        return Ok(path);
    }
    let path = path.display();
    let text = match bugs {
        true => format!(
            "--bug needs {path}: build it in Ordeal's sources with `cargo build --release -p {package} --features planted-bugs --target-dir target/planted-bugs` and copy target/planted-bugs/release/{package} there under that name"
        ),
        false => format!("{path} is missing: install Ordeal again, or copy the file there"),
    };
    Err(Error::new(exit::MISSING, text))
}

/// Hard-links a file that cargo built. Copies any other file, and also copies if the link fails,
/// for example between two file systems.
fn link_or_copy(from: &Path, to: &Path, by_cargo: bool) -> std::io::Result<()> {
    if by_cargo && fs::hard_link(from, to).is_ok() {
        return Ok(());
    }
    fs::copy(from, to).map(drop)
}

fn store_failure(from: &Path, to: &Path, error: &std::io::Error) -> Error {
    if from.is_file() {
        records::cannot_write(to, error)
    } else {
        Error::new(
            exit::MISSING,
            format!("{} is missing: put it there", from.display()),
        )
    }
}

/// Checks that the path which the user gave for `flag` is an executable file or a jar.
///
/// # Errors
/// It is not: exit code 66.
pub fn check_executable(flag: &str, path: &Path) -> Result<(), Error> {
    let wrong = |reason: &str| {
        Error::new(
            exit::MISSING,
            format!(
                "{flag} {} {reason}: name an executable file",
                path.display()
            ),
        )
    };
    let facts = fs::metadata(path).map_err(|_| wrong("does not exist"))?;
    if !facts.is_file() {
        return Err(wrong("is not a file"));
    }
    // Java runs a jar, and archives do not mark it as executable.
    let is_jar = path.extension().is_some_and(|ending| ending == "jar");
    if facts.permissions().mode() & 0o111 == 0 && !is_jar {
        return Err(wrong("is not executable"));
    }
    Ok(())
}

#[test]
fn only_a_jar_needs_no_run_bit() {
    for (end, passes) in [(".jar", true), (".sh", false)] {
        let file = tempfile::NamedTempFile::with_suffix(end).unwrap();
        assert_eq!(check_executable("--binary", file.path()).is_ok(), passes);
    }
}

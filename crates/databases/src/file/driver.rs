//! Clients that come with Ordeal: finds the program of a driver, or builds it.

use std::io::{self, BufRead as _, BufReader};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use cluster::os::build::{cargo, install_command, is_fresh, programs, sources};
use console::exit::{self, Error};
use console::stdout;

/// Program of this package that is the client of [`OF_HARNESS`]. Commands of a system file may name it, too.
pub const CLIENT: &str = "ordeal-client";
/// Drivers that need no crates but those of the harness. All others are in the workspace `drivers`.
const OF_HARNESS: [&str; 2] = clients::DRIVERS;
/// Programs of that workspace that also run an operator's commands.
const WITH_COMMANDS: [&str; 3] = ["ordeal-mongodb", "ordeal-nats", "ordeal-zookeeper"];

fn missing(text: String) -> Error {
    Error::new(exit::MISSING, text)
}

/// Returns the program of a driver, with its arguments. A checkout builds it on first use, an installed harness
/// has it in its own folder.
///
/// # Errors
/// Exit code 66 if the program is missing or cannot be built.
pub fn program(driver: &str) -> Result<(PathBuf, Vec<String>), Error> {
    match OF_HARNESS.contains(&driver) {
        true => Ok((client()?, vec![driver.into()])),
        false => Ok((of_drivers(driver)?, Vec::new())),
    }
}

/// Returns true if a command names the program of a shipped client.
pub(crate) fn is_shipped(name: &str) -> bool {
    name == CLIENT || WITH_COMMANDS.contains(&name)
}

/// Returns the path of a program for which [`is_shipped`] holds. `None` if it is missing.
pub fn find(name: &str) -> Option<PathBuf> {
    if name == CLIENT {
        return client().ok();
    }
    of_drivers(name.strip_prefix("ordeal-")?).ok()
}

/// Returns the path of [`CLIENT`].
///
/// # Errors
/// Exit code 66 if it is missing or cannot be built.
pub fn client() -> Result<PathBuf, Error> {
    if let Some(installed) = installed(CLIENT) {
        return installed;
    }
    let built = std::env::current_exe()
        .unwrap_or_default()
        .with_file_name(CLIENT);
    if is_fresh(&built) {
        return Ok(built);
    }

    let package = &sources().join("harness");
    let folder = built.parent().unwrap_or(package);
    let profile = folder.file_name().filter(|name| *name != "debug");
    let mut build = cargo();
    build
        .args(["build", "--locked", "--bin", CLIENT, "--profile"])
        .arg(profile.unwrap_or("dev".as_ref()))
        .arg("--target-dir")
        .arg(folder.parent().unwrap_or(package))
        .current_dir(package);
    run(build, &OF_HARNESS.join(" and ")).map(|()| built)
}

/// Returns the path of a program beside an installed harness. `None` in a checkout.
fn installed(name: &str) -> Option<Result<PathBuf, Error>> {
    programs().map(|folder| {
        let path = folder.join(name);
        match path.is_file() {
            true => Ok(path),
            false => Err(missing(format!(
                "the client {} is missing: `{}` installs it",
                path.display(),
                install_command(&folder)
            ))),
        }
    })
}

fn of_drivers(driver: &str) -> Result<PathBuf, Error> {
    let name = format!("ordeal-{driver}");
    if let Some(installed) = installed(&name) {
        return installed;
    }
    let workspace = sources().join("drivers");
    // A harness without optimizations gains little from clients with them, which take much longer to build.
    let (profile, folder) = match cfg!(debug_assertions) {
        true => ("dev", "target/debug"),
        false => ("release", "target/release"),
    };
    let built = workspace.join(folder).join(&name);
    if is_fresh(&built) {
        return Ok(built);
    }

    let mut build = cargo();
    build
        .args(["build", "--profile", profile, "--locked"])
        .args([
            "--bin",
            &name,
            "--no-default-features",
            "--features",
            driver,
        ])
        .arg("--target-dir")
        .arg(workspace.join("target"))
        .current_dir(&workspace);
    run(build, driver).map(|()| built)
}

fn run(mut build: Command, driver: &str) -> Result<(), Error> {
    let cannot_run = |error: io::Error| {
        missing(format!(
            "cannot run cargo to build the client for {driver}: {error}"
        ))
    };
    build.args(["--color", "never"]).stderr(Stdio::piped());
    let mut cargo = build.spawn().map_err(cannot_run)?;

    // Cargo often has nothing to do. If it has, a wait in silence would look like a hang.
    let output = BufReader::new(cargo.stderr.take().expect("it is piped"));
    let mut is_announced = false;
    let mut messages = Vec::new();
    for line in output.lines().map_while(Result::ok) {
        let status = line.split_whitespace().next();
        if !matches!(status, Some("Updating" | "Downloading" | "Compiling")) {
            messages.push(line);
        } else if !is_announced {
            is_announced = true;
            stdout::complain(&format!(
                "building the client for {driver} (up to some minutes)"
            ));
        }
    }

    if cargo.wait().map_err(cannot_run)?.success() {
        return Ok(());
    }

    for line in &messages {
        stdout::complain(line);
    }
    Err(missing(format!(
        "cargo could not build the client for {driver}: see its messages above"
    )))
}

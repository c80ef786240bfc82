//! The user's cache of images.

use std::collections::BTreeMap;
use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::SystemTime;

use images::{Cache, Host, Image, Name};
use sandbox::isolation::{self, Wanted, ids};

use super::driver;
use console::exit::{self, Error};
use console::stdout;
use stdx::sync::lock;

/// The time from which a lookup of `latest` holds. The process of a run takes it from the command that has planned the run.
pub static BEGAN: OnceLock<SystemTime> = OnceLock::new();

/// Returns an image. The first call for a name may fetch it, so it must come before the sandbox, which has no network.
///
/// # Errors
/// Exit code 66 if it is missing, 65 if it is damaged, 69 if it cannot be fetched or run, and 73 if it cannot be stored.
pub fn get(name: &Name) -> Result<Arc<Image>, Error> {
    static KNOWN: Mutex<BTreeMap<Name, Arc<Image>>> = Mutex::new(BTreeMap::new());
    let mut known = lock(&KNOWN);
    if let Some(image) = known.get(name) {
        return Ok(image.clone());
    }
    super::image_builds::ensure(&name.to_string())?;
    let alone = ids::want_root();
    if let Some(remedy) = alone.filter(|_| known.is_empty()) {
        stdout::complain(remedy);
    }
    let usual = || env::home_dir().unwrap_or_default().join(".cache");
    let home = env::var_os("XDG_CACHE_HOME")
        .map(PathBuf::from)
        .filter(|path| path.is_absolute());
    // The owners of unpacked files depend on who unpacked them, and `sudo -E` keeps the home directory.
    let own = format!(
        "ordeal-images-{}{}",
        ids::own().0,
        alone.map_or("", |_| "-alone")
    );
    let since = *BEGAN.get_or_init(SystemTime::now);
    let image = Cache(home.unwrap_or_else(usual).join(own)).get(name, since, &Terminal(name));
    let image = image.map_err(|error| {
        let (code, problem) = match error {
            images::Error::Missing(problem) => (exit::MISSING, problem),
            images::Error::Damaged(problem) => (exit::DAMAGED, problem),
            images::Error::Unavailable(problem) => (exit::UNAVAILABLE, problem),
            images::Error::Cache(problem) => (exit::CANNOT_WRITE, problem),
        };
        Error::new(code, format!("the image {name}: {problem}"))
    })?;
    Ok(known.entry(name.clone()).or_insert(Arc::new(image)).clone())
}

/// Returns a value of `--binary` or `--upgrade-to` in a form that works in any directory.
pub fn absolute(binary: &Path) -> PathBuf {
    match Name::unless_program(binary) {
        Some(name) => name.to_string().into(),
        None => std::path::absolute(binary).unwrap_or(binary.into()),
    }
}

/// Checks that a run can have containers.
///
/// # Errors
/// Exit code 69 without a sandbox.
pub fn check_sandbox(wanted: Wanted) -> Result<(), Error> {
    let remedy = match wanted {
        Wanted::Off => "drop --sandbox off",
        _ if isolation::problem().is_some() => NO_SANDBOX,
        _ => return Ok(()),
    };
    Err(Error::new(
        exit::UNAVAILABLE,
        format!("images run only in the sandbox: {remedy}"),
    ))
}

const NO_SANDBOX: &str = "this machine allows none, and `ordeal doctor` says what to do";

struct Terminal<'a>(&'a Name);

impl Host for Terminal<'_> {
    fn say(&self, text: &str) {
        stdout::complain(&format!("image {}: {text}", self.0));
    }

    fn puller(&self) -> images::Result<Command> {
        let (path, _) = driver::program("pull").map_err(|failure| {
            images::Error::Missing(format!(
                "neither Docker nor Podman has it, and for a pull {failure}"
            ))
        })?;
        Ok(Command::new(path))
    }

    fn as_root(&self, work: &dyn Fn() -> images::Result<()>) -> images::Result<()> {
        if ids::own().0 == 0 {
            return work();
        }
        isolation::act(Wanted::On, &|_| {}, work).map_err(|_| {
            images::Error::Unavailable(format!("it needs the sandbox: {NO_SANDBOX}"))
        })?
    }
}

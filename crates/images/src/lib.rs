//! Container images: fetches them, verifies them, and unpacks them into a cache.

mod cache;
mod compression;
mod digest;
mod manifest;
mod name;
mod source;
mod unpack;

use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde::{Deserialize, Serialize};

pub use cache::Cache;
pub use digest::Digest;
pub use manifest::Config;
pub use name::Name;

/// Image in the cache.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Image {
    /// Digest of its configuration, which covers all layers. Docker calls it the image's ID.
    pub id: Digest,
    /// Digest by which its registry knows it, if it came from one.
    pub digest: Option<Digest>,
    /// Defaults of its containers.
    pub config: Config,
    /// Directory with the files of all layers. Nobody may change it.
    pub root: PathBuf,
}

impl Image {
    /// Finds a file of the image on this machine. Symbolic links lead where they do in a container.
    pub fn path(&self, inside: impl AsRef<Path>) -> Option<PathBuf> {
        let path = unpack::resolve(&self.root, inside.as_ref()).ok();
        path.filter(|path| path.exists())
    }
}

/// Services of the program that uses the cache.
pub trait Host {
    /// Shows progress.
    fn say(&self, text: &str);

    /// Returns the command `ordeal-pull`, which reads from registries.
    ///
    /// # Errors
    /// That program is missing.
    fn puller(&self) -> Result<Command>;

    /// Calls a function with the right to give files to other users.
    ///
    /// # Errors
    /// The function fails, or the machine does not allow that.
    fn as_root(&self, work: &dyn Fn() -> Result<()>) -> Result<()>;
}

/// Reason why an image cannot be used. Each has a clause with the remedy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Error {
    /// No source has it.
    Missing(String),
    /// It is malformed or too large, or a digest is wrong.
    Damaged(String),
    /// Its source does not deliver it, or this machine cannot run it.
    Unavailable(String),
    /// The cache cannot be written.
    Cache(String),
}

/// Result with an [`Error`].
pub type Result<T> = std::result::Result<T, Error>;

impl Error {
    fn damaged(problem: impl std::fmt::Display) -> Error {
        // Messages of the tar crate quote raw bytes.
        let problem = problem.to_string();
        let letters = problem.chars().filter(|letter| !letter.is_control());
        let problem: String = letters.take(300).collect();
        Error::Damaged(format!("{problem}: build, save or push the image again"))
    }

    fn cache(error: io::Error) -> Error {
        Error::Cache(format!(
            "the cache cannot be written ({error}): set XDG_CACHE_HOME to a directory with free space"
        ))
    }

    /// Blames the cache or the image for an error of unpacking `what`.
    fn unpacking(what: &str, error: io::Error) -> Error {
        use io::ErrorKind::{QuotaExceeded, ReadOnlyFilesystem, StorageFull};
        match error.kind() {
            StorageFull | QuotaExceeded | ReadOnlyFilesystem => Error::cache(error),
            _ => Error::damaged(format!("{what} cannot be unpacked ({error})")),
        }
    }
}

//! Reads the text of a file, and names places in it.

use std::path::{Component, Path, PathBuf};
use std::sync::Arc;
use std::{fmt, io, path};

/// Longest value after its variables are replaced.
pub const MAX_BYTES: usize = 1 << 20;

/// Reason why a project cannot be read, as one sentence.
#[derive(Debug)]
pub enum Error {
    /// A file cannot be opened.
    Missing(String),
    /// A file has a mistake, or something that is not supported.
    Wrong(String),
}

pub type Result<T> = std::result::Result<T, Error>;

/// A line of a file.
#[derive(Clone, Debug)]
pub struct Place {
    /// The file, as the user named it.
    pub file: Arc<Path>,
    /// Line number, from 1.
    pub line: usize,
}

impl Place {
    pub(crate) fn wrong(&self, problem: impl fmt::Display) -> Error {
        Error::Wrong(format!("{self}: {problem}"))
    }

    /// Makes a path that stands here absolute. Like Compose, it follows no symbolic links.
    pub(crate) fn resolve(&self, relative: &str) -> PathBuf {
        let joined = match (Path::new(relative).strip_prefix("~"), std::env::home_dir()) {
            (Ok(rest), Some(home)) => home.join(rest),
            _ => self.file.with_file_name(relative),
        };
        let mut clean = PathBuf::new();
        for part in path::absolute(&joined).unwrap_or(joined).components() {
            match part {
                Component::ParentDir => _ = clean.pop(),
                part => clean.push(part),
            }
        }
        clean
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.file.display(), self.line)
    }
}

/// Returns the text of a file, with LF at the end of each line.
pub fn text(path: &Path) -> Result<String> {
    let file = path.display();
    let text = text_file::read_at_most(path, 1).map_err(|error| match error.kind() {
        io::ErrorKind::InvalidData => Error::Wrong(format!("{file} is {error}")),
        _ => Error::Missing(format!("cannot read {file}: {error}")),
    })?;
    let mut text = text.replace('\r', "\n");
    if !text.ends_with('\n') {
        text.push('\n');
    }
    Ok(text)
}

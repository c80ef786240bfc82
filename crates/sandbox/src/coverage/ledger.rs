//! The folder that the runs of a series share. It lasts no longer than the series, so its formats may change.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Gap, Program};

/// Extension of the file with the [`Program`] of a build.
pub(super) const PROGRAM: &str = "program";
/// Extension of the file with one byte for each of its functions. That is 0 until the function is reached.
pub(super) const HITS: &str = "hits";
/// Extension of the file with the names that were reached before the series.
pub(super) const EARLIER: &str = "earlier";
/// Extension of a file with a [`Gap`].
pub(super) const GAP: &str = "gap";

/// The reader of such a folder.
#[derive(Debug)]
pub struct Ledger {
    folder: PathBuf,
    /// The programs so far, with the hits that were reported.
    known: BTreeMap<PathBuf, (Arc<Program>, Vec<u8>)>,
}

/// Functions that a program has reached since the last look.
#[derive(Clone, Debug)]
pub struct News {
    /// The program.
    pub program: Arc<Program>,
    /// True if this ledger has not reported it before.
    pub is_first: bool,
    /// Names of the functions. The first news include those of [`Ledger::assume_reached`].
    pub reached: Vec<String>,
}

impl Ledger {
    /// The folder need not exist yet.
    pub fn at(folder: impl Into<PathBuf>) -> Ledger {
        Ledger {
            folder: folder.into(),
            known: BTreeMap::new(),
        }
    }

    /// Spares some functions of a build their breakpoints. Call it before the first run.
    pub fn assume_reached(&self, build: &str, names: impl IntoIterator<Item = impl AsRef<str>>) {
        let names: BTreeSet<String> = names.into_iter().map(|name| name.as_ref().into()).collect();

        // The digest comes from a journal, and must not lead out of the folder.
        if !build.is_empty()
            && build
                .chars()
                .all(|sign| sign.is_ascii_alphanumeric() || sign == '-')
        {
            // After an error they are only hit once more.
            let _ = store(&self.folder.join(build).with_extension(EARLIER), &names);
        }
    }

    /// Returns the programs that have reached more functions since the last call.
    pub fn take_news(&mut self) -> Vec<News> {
        let files = self.files(HITS).into_iter();
        files.filter_map(|path| self.news_in(path)).collect()
    }

    fn news_in(&mut self, path: PathBuf) -> Option<News> {
        let hits = fs::read(&path).ok()?;
        let known = self.known.get(&path);
        let (program, before) = match known {
            Some((program, before)) => (program.clone(), before.as_slice()),
            None => (Arc::new(load(&path.with_extension(PROGRAM))?), &[][..]),
        };

        let is_hit = |hits: &[u8], index: usize| hits.get(index).is_some_and(|hit| *hit != 0);
        let reached: Vec<String> = (program.functions.iter().enumerate())
            .filter(|(index, _)| is_hit(&hits, *index) && !is_hit(before, *index))
            .map(|(_, function)| function.name.clone())
            .collect();
        let is_first = known.is_none();

        self.known.insert(path, (program.clone(), hits));
        (is_first || !reached.is_empty()).then_some(News {
            program,
            is_first,
            reached,
        })
    }

    /// Returns all programs so far that ran without being measured.
    pub fn gaps(&self) -> Vec<Gap> {
        let files = self.files(GAP);
        files.iter().filter_map(|path| load(path)).collect()
    }

    fn files(&self, extension: &str) -> BTreeSet<PathBuf> {
        let entries = fs::read_dir(&self.folder).into_iter().flatten().flatten();
        entries
            .map(|entry| entry.path())
            .filter(|path| path.extension().is_some_and(|its| its == extension))
            .collect()
    }
}

pub(crate) fn load<T: DeserializeOwned>(path: &Path) -> Option<T> {
    postcard::from_bytes(&fs::read(path).ok()?).ok()
}

pub(crate) fn store(path: &Path, value: &impl Serialize) -> io::Result<()> {
    create(path, &postcard::to_vec(value).map_err(io::Error::other)?)
}

/// Creates a file unless another run has done so. Nobody sees a part of it.
pub(super) fn create(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let folder = path.parent().ok_or(io::ErrorKind::InvalidInput)?;
    fs::create_dir_all(folder)?;

    let turn = fs::File::create(folder.join("lock"))?;
    turn.lock()?;
    let created = if path.exists() {
        Ok(())
    } else {
        stdx::files::replace(path, bytes)
    };

    // Closing is not enough, because a fork on another thread may have copied the descriptor.
    turn.unlock().and(created)
}

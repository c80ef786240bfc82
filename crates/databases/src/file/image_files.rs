//! Files that a container will have, before it exists: those of its image, and the user's that it mounts.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use images::Image;

use super::discovery::{Files, Machine};

/// Most symbolic links in a row.
const MOST_LINKS: usize = 8;

/// Files of one service.
pub struct ImageFiles {
    /// Its image.
    pub image: Arc<Image>,
    /// Source and target of each bind mount.
    pub binds: Vec<(PathBuf, PathBuf)>,
}

impl ImageFiles {
    fn find(&self, path: &Path) -> Option<PathBuf> {
        let bound = (self.binds.iter())
            .filter_map(|(source, target)| Some((source, path.strip_prefix(target).ok()?)));
        match bound.min_by_key(|(_, rest)| rest.as_os_str().len()) {
            Some((source, rest)) => Some(source.iter().chain(rest).collect()),
            None => self.image.path(path),
        }
    }
}

impl Files for ImageFiles {
    fn locate(&self, path: &Path) -> PathBuf {
        // A link may lead from a mount into the image, or the other way.
        let target = |path: &PathBuf| {
            let link = self.find(path.parent()?)?.join(path.file_name()?);
            fs::read_link(link)
                .ok()
                .filter(|target| target.is_absolute())
        };
        let last = std::iter::successors(Some(path.to_owned()), target)
            .take(MOST_LINKS)
            .last();
        last.and_then(|path| self.find(&path)).unwrap_or_default()
    }

    fn names(&self, directory: &Path) -> io::Result<Vec<String>> {
        let mounted = (self.binds.iter())
            .filter_map(|(_, target)| target.strip_prefix(directory).ok()?.iter().next());
        let mut names =
            BTreeSet::from_iter(mounted.map(|name| name.to_string_lossy().into_owned()));
        match Machine.names(&self.locate(directory)) {
            Err(error) if names.is_empty() => return Err(error),
            own => names.extend(own.unwrap_or_default()),
        }
        Ok(Vec::from_iter(names))
    }
}

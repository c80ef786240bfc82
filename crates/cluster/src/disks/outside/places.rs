//! Sorts the paths that a node uses: those on its disk and those of Ordeal itself are of no interest.

use std::collections::{HashMap, VecDeque};
use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use sandbox::container::is_bytecode;

use crate::network::addresses::RunAddresses;
use crate::os::environment::HOME;
use records::node::NodeId;
use records::run::{backups, calls, logs};

/// Most entries that one search visits. A node may name the directory of a whole installation.
const MOST_VISITED: usize = 2000;

/// Device and inode. A server that runs as another user reaches the run's directory by a second path.
type FileId = (u64, u64);

fn id_of(metadata: &Metadata) -> FileId {
    (metadata.dev(), metadata.ino())
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Place {
    /// A disk of a node, or a directory of Ordeal or of the kernel.
    Ignored,
    /// The directory that is the nodes' `HOME`. It also has their logs.
    Home,
    /// The directory `{shared}`, or one below it.
    Shared,
    Elsewhere,
}

pub(super) struct Places {
    run: PathBuf,
    roots: HashMap<FileId, Place>,
    directories: HashMap<PathBuf, Place>,
}

impl Places {
    pub(super) fn of(addresses: &RunAddresses) -> Places {
        let run = addresses.folder();
        let home = run.join(HOME);

        let mut roots = vec![
            (run.join(records::SDK), Place::Ignored),
            (home.join(calls::HOST), Place::Ignored),
            (home.join(backups::DIRECTORY), Place::Ignored),
            ("/proc".into(), Place::Ignored),
            ("/sys".into(), Place::Ignored),
            (home.join("shared"), Place::Shared),
            (home, Place::Home),
        ];
        for node in addresses.nodes() {
            roots.push((addresses.node_folder(node), Place::Ignored));
        }

        let existing = roots
            .into_iter()
            .filter_map(|(path, place)| Some((id_of(&fs::metadata(path).ok()?), place)));
        Places {
            run: run.canonicalize().unwrap_or_else(|_| run.into()),
            roots: existing.collect(),
            directories: HashMap::new(),
        }
    }

    /// Returns the place of an absolute path. Makes no call on a node's disk below its root.
    pub(super) fn of_file(&mut self, path: &Path) -> Place {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        match path.parent().map(|parent| self.of_directory(parent)) {
            None => Place::Ignored,
            Some(Place::Home) if is_of_harness(&name) => Place::Ignored,
            Some(_) if is_bytecode(path) => Place::Ignored,
            Some(place) => place,
        }
    }

    fn of_directory(&mut self, directory: &Path) -> Place {
        if let Some(place) = self.directories.get(directory) {
            return *place;
        }

        let place = match directory.parent().map(|parent| self.of_directory(parent)) {
            Some(inherited @ (Place::Ignored | Place::Shared)) => inherited,
            _ => {
                let id = fs::metadata(directory).map(|metadata| id_of(&metadata));
                let root = id.ok().and_then(|id| self.roots.get(&id));
                root.copied().unwrap_or(Place::Elsewhere)
            }
        };
        self.directories.insert(directory.into(), place);
        place
    }

    /// Returns true for a directory that has the results of this run, and so probably those of other runs.
    pub(super) fn is_above_run(&self, directory: &Path) -> bool {
        self.run.starts_with(directory)
    }

    /// Returns the files at or below these paths that were changed after `since`.
    pub(super) fn changed_below(
        &mut self,
        roots: impl IntoIterator<Item = PathBuf>,
        since: SystemTime,
    ) -> Vec<PathBuf> {
        let mut queue = VecDeque::from_iter(roots);
        let mut changed = Vec::new();

        for _ in 0..MOST_VISITED {
            let Some(path) = queue.pop_front() else {
                break;
            };
            if self.of_file(&path) == Place::Ignored {
                continue;
            }

            if is_changed(&path, since) {
                changed.push(path);
            } else if fs::symlink_metadata(&path).is_ok_and(|metadata| metadata.is_dir())
                && self.of_directory(&path) != Place::Ignored
            {
                let entries = fs::read_dir(&path).into_iter().flatten().flatten();
                let paths = entries.take(MOST_VISITED).map(|entry| entry.path());
                queue.extend(paths.filter(|path| !self.is_above_run(path)));
            }
        }
        changed
    }
}

/// Returns true for a regular file that was changed after `since`.
pub(super) fn is_changed(path: &Path, since: SystemTime) -> bool {
    fs::symlink_metadata(path)
        .is_ok_and(|file| file.is_file() && file.modified().is_ok_and(|time| time > since))
}

/// Returns true for the name of a log or a control page that Ordeal keeps in the nodes' `HOME`.
fn is_of_harness(name: &str) -> bool {
    let owner = name.split('.').next().unwrap_or_default();
    let has_owner = NodeId::parse(owner).is_some() || ["clients", calls::HOST].contains(&owner);
    has_owner && (logs::belongs_to_log(name) || name.ends_with(".shim"))
}

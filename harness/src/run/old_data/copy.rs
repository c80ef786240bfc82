//! Copies of the data directories of a cluster with old data, which the episodes of a swarm share.
//!
//! The nodes stop cleanly for a copy. Each episode has another directory, so text files get its path in place of the old one.
//! If a copy ever fails, the swarm makes no more.
//!
//! After a slow loading, an episode stops the cluster cleanly and copies its files. Up to six more begin with that
//! copy, and with the same randomly picked settings. The newest copy with many keys also serves later episodes with
//! tasks, which get its settings. That needs `--links packets`, and one service without an image, `{shared}`, repairs
//! or commands. If the nodes do not come back with their data, that episode is unknown, and the later ones load anew.

use std::fs::{self, File};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use futures_util::future::try_join_all;
use regex::bytes::Regex;
use tracing::debug;

use cluster::deployment::SavedFiles;
use cluster::health::recovery;
use cluster::{Cluster, SUPERVISOR};
use databases::prepared::mentions;
use nemesis::support;
use records::faults::Capability;
use records::node::NodeId;
use records::plan::Plan;
use records::run::old_data::{COPIES, DataSet};
use stdx::files;

/// Most copies at a time: one for the search, one for tasks, and one for the experiments on a finding.
const MOST_COPIES: usize = 3;

/// File that rules copies out.
const FORBIDDEN: &str = "forbidden";
/// Stands in a copy for the path of the node's data directory.
const DATA: &str = "{ordeal:data}";
/// Size in bytes of the largest text file that gets the new path.
const LONGEST_TEXT: u64 = 1 << 20;

/// Place for the copy that fits a run.
pub(super) struct SharedCopy<'a> {
    cluster: &'a Cluster,
    files: &'a dyn SavedFiles,
    /// Directory of all copies.
    store: PathBuf,
    directory: PathBuf,
}

impl<'a> SharedCopy<'a> {
    /// Returns `None` if the run shares no files with others.
    pub(super) fn find(plan: &Plan, cluster: &'a Cluster, data: DataSet) -> Option<SharedCopy<'a>> {
        let store = cluster.addresses().prepared()?.join(COPIES);
        let files = cluster.protocols().saved_files?;
        if !files.are_portable()
            || plan.stimulus.commands.is_some()
            || store.join(FORBIDDEN).exists()
        {
            return None;
        }

        // Any flag may change the format of the files, and the proxy for requests changes ports.
        let inputs = (
            format!("{data:?} {:?}", plan.target),
            plan.stimulus.nodes,
            plan.stimulus.drawn(),
            support::needs(plan, Capability::Requests),
        );
        let name = BuildHasherDefault::<DefaultHasher>::new().hash_one(inputs);

        Some(SharedCopy {
            cluster,
            files,
            directory: store.join(format!("{name:016x}")),
            store,
        })
    }

    pub(super) fn exists(&self) -> bool {
        self.directory.is_dir()
    }

    pub(super) fn forbid(&self) {
        // Ignore an error: the next episode then finds out by itself.
        let _ = fs::create_dir_all(&self.store)
            .and_then(|()| fs::write(self.store.join(FORBIDDEN), ""));
    }

    /// Keeps other episodes away from the copies until the result is dropped.
    fn lock(&self) -> io::Result<File> {
        fs::create_dir_all(&self.store)?;
        let file = File::create(self.store.join("lock"))?;
        file.lock()?;
        Ok(file)
    }

    fn data_path(&self, node: NodeId) -> io::Result<String> {
        let path = self.files.data_path(node);
        path.ok_or(io::ErrorKind::Unsupported.into())
    }

    /// Replaces the files of the nodes, which have not started yet. Returns false if there is no copy.
    pub(super) fn restore(&self) -> io::Result<bool> {
        let _lock = self.lock()?;
        if !self.exists() {
            return Ok(false);
        }
        File::open(&self.directory)?.set_modified(SystemTime::now())?;

        for node in self.cluster.nodes() {
            self.cluster.disks().replace_files(node, |data| {
                for entry in fs::read_dir(data)? {
                    files::remove(&entry?.path())?;
                }
                files::copy_all(&self.directory.join(node.to_string()), data)?;
                replace_in_texts(data, DATA, &self.data_path(node)?)
            })?;
        }
        self.files.skip_setup();
        Ok(true)
    }

    /// Stops the cluster, copies its files if they allow it, and starts it again. Each step gets the time `limit`.
    ///
    /// # Errors
    /// The cluster does not stop, or does not come back.
    pub(super) async fn keep(&self, limit: Duration) -> Result<(), String> {
        let processes = self.cluster.processes();
        let nodes = self.cluster.nodes();
        try_join_all(
            nodes
                .iter()
                .map(|node| processes.term(SUPERVISOR, *node, limit)),
        )
        .await?;

        if let Err(error) = self.save() {
            debug!("the old data cannot be copied, so later episodes load it anew: {error}");
            self.forbid();
        }

        for node in nodes {
            processes.revive(SUPERVISOR, node)?;
        }
        self.cluster.forget_readiness();
        let recovered = recovery::wait(self.cluster, limit).await;
        recovered.map(drop).map_err(|problem| problem.words)
    }

    fn save(&self) -> io::Result<()> {
        let _lock = self.lock()?;
        if self.exists() {
            return Ok(());
        }
        self.make_room()?;

        // A killed episode must leave no half of a copy.
        let new = self.store.join("new");
        files::remove(&new)?;
        let mut nodes = self.cluster.nodes().into_iter();
        let saved = nodes
            .try_for_each(|node| self.save_node(node, &new.join(node.to_string())))
            .and_then(|()| fs::rename(&new, &self.directory));
        files::remove(&new).and(saved)
    }

    fn save_node(&self, node: NodeId, copy: &Path) -> io::Result<()> {
        let path = self.data_path(node)?;
        self.cluster
            .disks()
            .edit_files(node, |data| files::copy_all(data, copy))?;
        replace_in_texts(copy, &path, DATA)?;

        // With such a path, a later episode would write into the directory of this one.
        let run = self.cluster.addresses().folder().to_string_lossy();
        let paths = format!("{}|{}", regex::escape(&path), regex::escape(&run));
        if mentions(copy, &Regex::new(&paths).map_err(io::Error::other)?)? {
            return Err(io::Error::other("its files name the directory of the run"));
        }
        Ok(())
    }

    /// Deletes the least recently used copies.
    fn make_room(&self) -> io::Result<()> {
        let entries = fs::read_dir(&self.store)?.flatten();
        let mut copies: Vec<PathBuf> = entries
            .map(|entry| entry.path())
            .filter(|path| path.is_dir())
            .collect();
        copies.sort_by_cached_key(|path| path.metadata().and_then(|found| found.modified()).ok());

        let mut oldest = copies.iter().rev().skip(MOST_COPIES - 1);
        oldest.try_for_each(|path| files::remove(path))
    }
}

/// Replaces a text in all small text files below a directory, and a path in its symbolic links. Other files have lengths and checksums.
pub(in crate::run) fn replace_in_texts(directory: &Path, old: &str, new: &str) -> io::Result<()> {
    for entry in walkdir::WalkDir::new(directory)
        .min_depth(1)
        .sort_by_file_name()
    {
        let path = entry?.into_path();
        let found = path.symlink_metadata()?;

        if found.is_symlink() {
            // An absolute link would lead to the files of the earlier run.
            if let Ok(inside) = fs::read_link(&path)?.strip_prefix(old) {
                fs::remove_file(&path)?;
                std::os::unix::fs::symlink(Path::new(new).join(inside), &path)?;
            }
        } else if found.is_file()
            && found.len() <= LONGEST_TEXT
            && let Ok(text) = String::from_utf8(fs::read(&path)?)
            && !text.contains('\0')
            && text.contains(old)
        {
            fs::write(&path, text.replace(old, new))?;
        }
    }
    Ok(())
}

#[test]
fn only_text_files_and_links_get_the_new_path() {
    let directory = tempfile::tempdir().unwrap();
    let file = |name| directory.path().join(name);
    fs::create_dir(file("db")).unwrap();
    fs::write(file("db/config"), "log = /first/log").unwrap();
    fs::write(file("pages"), "\0\x06/first").unwrap();
    std::os::unix::fs::symlink("/first/db", file("wal")).unwrap();

    replace_in_texts(directory.path(), "/first", "/second").unwrap();

    assert_eq!(fs::read_link(file("wal")).unwrap(), Path::new("/second/db"));
    assert_eq!(fs::read(file("db/config")).unwrap(), b"log = /second/log");
    assert_eq!(fs::read(file("pages")).unwrap(), b"\0\x06/first");
}

//! The directories on which copies start. They go from one crash state to the next by the differences between the two.
//!
//! The first files are copied into them once. A copy records its own changes, so the next state undoes those too. The cost of
//! a state therefore depends on the bytes that differ, and not on the size or number of the files.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::fs::{self, File, OpenOptions};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, symlink};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Instant;

use rustix::fs::{CWD, FileType, Mode, SeekFrom, mknodat, seek};
use stdx::files;
use stdx::sync::lock;

use crate::attributes::{Attributes, set_modified};
use crate::content::{Content, Source};
use crate::event::{FileId, FileKind, Name};
use crate::first_files::Inodes;
use crate::model::image::{ChangedNames, FileImage, Image, file_named};
use crate::recorder::{Limits, Recorder};
use crate::state::Crashed;
use crate::store::{Store, punch_hole};
use crate::timeline::Timeline;

/// Most bytes that are copied at once.
const CHUNK: u64 = 1 << 20;

/// One directory for each disk.
#[derive(Debug)]
pub struct Workspace {
    store: Arc<Store>,
    roots: Vec<PathBuf>,
    /// Directory of the files that have no name in the present state. A later state may need them again.
    spare: PathBuf,
    /// The files from this number on were created by copies. Few states need them again, so they are not kept as spare files.
    first_of_copies: FileId,
    /// `None` if the directories have unknown content, so that the next state begins with the first files again.
    built: Option<Built>,
}

/// The present content of the directories.
#[derive(Debug, Default)]
struct Built {
    names: ChangedNames,
    /// The files that differ from the first files.
    files: HashMap<FileId, Arc<FileImage>>,
    spare: HashSet<FileId>,
    inodes: Inodes,
}

impl Workspace {
    /// Takes a directory for each disk of a timeline. They must be on the file system of the recording, and need not exist.
    pub fn new(timeline: &Timeline, roots: Vec<PathBuf>) -> Workspace {
        static WORKSPACES: AtomicUsize = AtomicUsize::new(0);

        let store = timeline.store().clone();
        let number = WORKSPACES.fetch_add(1, Relaxed);
        Workspace {
            spare: store.directory.join(format!("spare-{number}")),
            first_of_copies: store.next_file(),
            store,
            roots,
            built: None,
        }
    }

    /// Gives the directories the files that a crash has left.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn build(&mut self, crashed: &Crashed) -> io::Result<()> {
        let mut built = match self.built.take() {
            Some(built) => built,
            None => self.lay_out_first_files()?,
        };
        Builder::new(self, &mut built).build(&crashed.after.image)?;
        self.built = Some(built);
        Ok(())
    }

    /// Begins to record a copy on the state that was built last. `began` is the start of the first run.
    pub fn record(&mut self, crashed: &Crashed, began: Instant, limits: Limits) -> Arc<Recorder> {
        let recorder = Recorder::idle(began, limits);
        self.record_with(&recorder, crashed);
        recorder
    }

    /// Does the same with a recorder that is idle or finished.
    pub fn record_with(&mut self, recorder: &Recorder, crashed: &Crashed) {
        let built = self.built.as_mut();
        let inodes = built.map(|built| std::mem::take(&mut built.inodes));
        recorder.restart(
            self.store.clone(),
            inodes.unwrap_or_default(),
            crashed.after.position,
            Some(crashed.after.now_ns),
        );
    }

    /// Lets a new recording of the directories show the inode numbers that programs have seen for these files.
    pub fn pass_on_inodes(&self, recorder: &Arc<Recorder>) {
        let disk = recorder.of_disk(0);
        let writer = disk.writer(Instant::now());
        let shown = lock(&self.store.shown_inodes);

        for (inode, file) in self.built.iter().flat_map(|built| &built.inodes) {
            if let Some(number) = shown.get(file) {
                writer.shown_inode(*inode, *number);
            }
        }
    }

    /// Notes that the directories have changed without a record, so the next state begins with the first files again.
    pub fn forget(&mut self) {
        self.built = None;
    }

    /// Ends that recording, after all programs of the copy have ended. Returns the copy's timeline, which continues `parent`.
    pub fn finish(
        &mut self,
        recorder: &Recorder,
        parent: &Arc<Timeline>,
        crashed: &Crashed,
    ) -> Option<Timeline> {
        let built = self.built.take();
        let (recording, inodes) = recorder.take()?;
        let timeline = Timeline::replay(recording, Some(parent.clone()), crashed.after.clone());

        // An incomplete recording does not say which files the copy has changed.
        if let Some(mut built) = built.filter(|_| timeline.early_end().is_none()) {
            let image = timeline.last_image();
            for file in timeline.changed_files() {
                built
                    .files
                    .insert(file, image.file(file, &self.store.first));
            }
            built.names.clone_from(&image.names);
            built.inodes = inodes;
            self.built = Some(built);
        }
        Some(timeline)
    }

    /// Copies one disk of the state that was built last to a new directory.
    ///
    /// # Errors
    /// A file cannot be copied.
    pub fn export(&self, disk: usize, target: &Path) -> io::Result<()> {
        self.export_directory(&self.roots[disk], target)
    }

    /// Does the same for one directory of a disk.
    ///
    /// # Errors
    /// A file cannot be copied.
    pub fn export_directory(&self, root: &Path, target: &Path) -> io::Result<()> {
        files::copy(root, target, &mut |path, metadata| {
            // A large file that never changed would otherwise take its time and space again for each failed state.
            let Some(first) = self.unchanged_first_file(metadata) else {
                return Ok(true);
            };
            let link = target.join(path.strip_prefix(root).unwrap_or(path));
            Ok(fs::hard_link(first, link).is_err())
        })
    }

    fn unchanged_first_file(&self, metadata: &fs::Metadata) -> Option<&Path> {
        let built = self.built.as_ref()?;
        let file = built.inodes.get(&metadata.ino())?;
        let is_large = metadata.is_file() && metadata.nlink() == 1 && metadata.len() > CHUNK;
        let first = self.store.first.get(*file)?;
        (is_large && !built.files.contains_key(file)).then_some(&first.path)
    }

    fn lay_out_first_files(&self) -> io::Result<Built> {
        files::remove(&self.spare)?;
        fs::create_dir(&self.spare)?;
        let first = &self.store.first;
        for (root, id) in self.roots.iter().zip(&first.roots) {
            // The directory itself stays, because a disk may be mounted on it.
            for entry in fs::read_dir(root).into_iter().flatten() {
                files::remove(&entry?.path())?;
            }
            let original = first.get(*id).ok_or(io::ErrorKind::NotFound)?;
            files::copy(&original.path, root, &mut |_, _| Ok(true))?;
        }

        let mut built = Built::default();
        let mut builder = Builder::new(self, &mut built);
        for file in first.ids() {
            let path = builder.path(file)?;
            let inode = fs::symlink_metadata(path)?.ino();
            builder.built.inodes.insert(inode, file);
        }
        Ok(built)
    }
}

/// Changes the directories from one image to another.
struct Builder<'a> {
    workspace: &'a Workspace,
    store: &'a Store,
    built: &'a mut Built,
    /// The names of the files whose names differ from the first ones.
    names_of: HashMap<FileId, Vec<Name>>,
    /// Files that were made anew, and are still empty.
    made: Vec<FileId>,
    /// Directories whose entries have changed. That has given them the present time.
    touched: BTreeSet<FileId>,
}

impl<'a> Builder<'a> {
    fn new(workspace: &'a Workspace, built: &'a mut Built) -> Builder<'a> {
        let mut builder = Builder {
            workspace,
            store: &workspace.store,
            built,
            names_of: HashMap::new(),
            made: Vec::new(),
            touched: BTreeSet::new(),
        };
        for (name, file) in builder.built.names.clone() {
            if let Some(first) = builder.store.first.named(&name) {
                builder.names_mut(first).retain(|other| *other != name);
            }
            if let Some(file) = file {
                builder.names_mut(file).push(name);
            }
        }
        builder
    }

    fn names_mut(&mut self, file: FileId) -> &mut Vec<Name> {
        let first = self.store.first.get(file);
        let names = self.names_of.entry(file);
        names.or_insert_with(|| first.map_or(Vec::new(), |first| first.names.clone()))
    }

    fn build(mut self, image: &Image) -> io::Result<()> {
        let first = &self.store.first;
        let names: BTreeSet<&Name> = self.built.names.keys().chain(image.names.keys()).collect();
        let mut changes = Vec::new();
        for name in names {
            let present = file_named(&self.built.names, name, first);
            let wanted = file_named(&image.names, name, first);
            if present != wanted {
                changes.push((name.clone(), present, wanted));
            }
        }

        // All old names go first, so that each new name is free.
        for (name, present, _) in &changes {
            self.touched.insert(name.directory);
            if let Some(file) = present {
                self.detach(*file, name)?;
            }
        }
        for (name, _, wanted) in &changes {
            if let Some(file) = wanted {
                self.attach(*file, name, image)?;
            }
        }
        self.built.names.clone_from(&image.names);

        let mut files: BTreeSet<FileId> = image.changed_files(first).collect();
        files.extend(self.built.files.keys().filter(|file| **file < first.end()));
        files.extend(&self.made);
        files.extend(&self.touched);
        for file in files {
            let is_root = first.roots.contains(&file);
            if is_root || !self.names_mut(file).is_empty() {
                self.update(file, image.file(file, first))?;
            }
        }
        self.discard_files_of_copies();
        Ok(())
    }

    /// Deletes the files without a name that copies have created. Otherwise they would pile up with each state.
    fn discard_files_of_copies(&mut self) {
        let files = self.built.files.keys().copied();
        let of_copies = files.filter(|file| *file >= self.workspace.first_of_copies);

        for file in Vec::from_iter(of_copies) {
            if !self.names_mut(file).is_empty() {
                continue;
            }
            // A directory stays while it has entries.
            let path = self.spare_path(file);
            let is_gone = !self.built.spare.contains(&file)
                || fs::remove_file(&path)
                    .or_else(|_| fs::remove_dir(&path))
                    .is_ok();
            if is_gone {
                self.built.spare.remove(&file);
                self.built.files.remove(&file);
            }
        }
    }

    fn spare_path(&self, file: FileId) -> PathBuf {
        self.workspace.spare.join(file.0.to_string())
    }

    /// Returns a path of a file. A directory that exists nowhere is made among the spare files.
    fn path(&mut self, file: FileId) -> io::Result<PathBuf> {
        if let Some(disk) = self.store.first.roots.iter().position(|root| *root == file) {
            return Ok(self.workspace.roots[disk].clone());
        }
        if let Some(name) = self.names_mut(file).first().cloned() {
            return self.path_of(&name);
        }
        if !self.built.spare.contains(&file) {
            self.make(file, &FileKind::Directory)?;
        }
        Ok(self.spare_path(file))
    }

    fn path_of(&mut self, name: &Name) -> io::Result<PathBuf> {
        Ok(self.path(name.directory)?.join(&*name.name))
    }

    /// Makes an empty file among the spare files.
    fn make(&mut self, file: FileId, kind: &FileKind) -> io::Result<()> {
        let path = self.spare_path(file);
        match kind {
            FileKind::Regular => drop(File::create_new(&path)?),
            FileKind::Directory => fs::create_dir(&path)?,
            FileKind::Symlink(target) => symlink(target, &path)?,
            FileKind::Special { mode, device } => {
                mknodat(
                    CWD,
                    &path,
                    FileType::from_raw_mode(*mode),
                    Mode::empty(),
                    *device,
                )?;
            }
        }

        let empty = FileImage {
            content: Content::default(),
            attributes: Some(Arc::new(Attributes::read(&path)?)),
            ..FileImage::unchanged(file, &self.store.first)
        };
        self.built.files.insert(file, Arc::new(empty));
        let inode = fs::symlink_metadata(&path)?.ino();
        self.built.inodes.insert(inode, file);
        self.built.spare.insert(file);
        self.made.push(file);
        Ok(())
    }

    fn detach(&mut self, file: FileId, name: &Name) -> io::Result<()> {
        let path = self.path_of(name)?;
        let names = self.names_mut(file);
        names.retain(|other| other != name);
        if !names.is_empty() {
            return fs::remove_file(path);
        }
        self.built.spare.insert(file);
        fs::rename(path, self.spare_path(file))
    }

    fn attach(&mut self, file: FileId, name: &Name, image: &Image) -> io::Result<()> {
        let path = self.path_of(name)?;
        if !self.names_mut(file).is_empty() {
            fs::hard_link(self.path(file)?, path)?;
        } else {
            if !self.built.spare.contains(&file) {
                self.make(file, &image.file(file, &self.store.first).kind)?;
            }
            fs::rename(self.spare_path(file), path)?;
            self.built.spare.remove(&file);
        }
        self.names_mut(file).push(name.clone());
        Ok(())
    }

    /// Gives a file its data, time and attributes.
    fn update(&mut self, file: FileId, wanted: Arc<FileImage>) -> io::Result<()> {
        let is_touched = self.touched.contains(&file);
        let present = match self.built.files.get(&file) {
            Some(present) if Arc::ptr_eq(present, &wanted) && !is_touched => return Ok(()),
            Some(present) => present.clone(),
            None => Arc::new(FileImage::unchanged(file, &self.store.first)),
        };
        let path = self.path(file)?;

        let has_new_data = wanted.kind == FileKind::Regular && present.content != wanted.content;
        if has_new_data {
            let target = OpenOptions::new().write(true).open(&path)?;
            target.set_len(wanted.content.length())?;
            for (bytes, source) in wanted.content.writes_from(&present.content) {
                self.write(file, &target, bytes, source)?;
            }
        }

        // A file that was made anew has the present time too.
        let is_new = present.attributes != wanted.attributes;
        if has_new_data || is_touched || is_new || present.modified != wanted.modified {
            let modified = match wanted.modified {
                Some(time) => time,
                None => self.first_attributes(file)?.modified,
            };
            set_modified(&path, modified)?;
        }

        if present.attributes != wanted.attributes {
            match &wanted.attributes {
                Some(attributes) => attributes.apply(&path)?,
                None => self.first_attributes(file)?.apply(&path)?,
            }
        }
        self.built.files.insert(file, wanted);
        Ok(())
    }

    fn first_attributes(&self, file: FileId) -> io::Result<Attributes> {
        let first = self.store.first.get(file).ok_or(io::ErrorKind::NotFound)?;
        Attributes::read(&first.path)
    }

    fn write(
        &self,
        file: FileId,
        target: &File,
        bytes: Range<u64>,
        source: Option<Source>,
    ) -> io::Result<()> {
        let Some(source) = source else {
            return write_zeros(target, &bytes);
        };
        if source != Source::FirstFile {
            return self.copy(file, target, bytes, source);
        }

        // A first file may be a large map that consists mostly of holes.
        let first = self.store.open_first(file)?;
        let mut offset = bytes.start;
        while offset < bytes.end {
            let data =
                seek(&first, SeekFrom::Data(offset)).map_or(bytes.end, |at| at.min(bytes.end));
            write_zeros(target, &(offset..data))?;
            offset = seek(&first, SeekFrom::Hole(data)).map_or(bytes.end, |at| at.min(bytes.end));
            self.copy(file, target, data..offset, source)?;
        }
        Ok(())
    }

    fn copy(
        &self,
        file: FileId,
        target: &File,
        bytes: Range<u64>,
        source: Source,
    ) -> io::Result<()> {
        for offset in bytes.clone().step_by(CHUNK as usize) {
            let mut buffer = vec![0; CHUNK.min(bytes.end - offset) as usize];
            self.store.read(file, source, offset, &mut buffer)?;
            target.write_all_at(&buffer, offset)?;
        }
        Ok(())
    }
}

fn write_zeros(target: &File, bytes: &Range<u64>) -> io::Result<()> {
    // Some file systems cannot punch holes.
    if bytes.is_empty() || punch_hole(target, bytes).is_ok() {
        return Ok(());
    }
    for offset in bytes.clone().step_by(CHUNK as usize) {
        let zeros = vec![0; CHUNK.min(bytes.end - offset) as usize];
        target.write_all_at(&zeros, offset)?;
    }
    Ok(())
}

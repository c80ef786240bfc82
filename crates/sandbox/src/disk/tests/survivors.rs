//! Random calls and power losses, compared with a naive model of what may survive.
//!
//! The model shares nothing with the disk's bookkeeping. The same calls run in a plain folder, and the model keeps a
//! picture of that after each call. Syncs only say which pictures are too old.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::ffi::OsString;
use std::os::unix::fs::PermissionsExt as _;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::calls::{Call, Program, content};
use super::*;

/// Identity of a file on both disks. The permission bits of its creation hold it, which do not restrict root.
type Tag = u32;

/// State of a disk.
#[derive(Clone, Debug, Default)]
struct Picture {
    root: Tag,
    names: BTreeMap<(Tag, OsString), Tag>,
    contents: HashMap<Tag, Vec<u8>>,
}

fn tag(file: &File) -> Tag {
    file.metadata().unwrap().mode() & 0o777
}

/// Opens all files of a program, by their names and by its descriptors.
fn files(program: &Program) -> Vec<File> {
    let named = program
        .paths()
        .into_iter()
        .map(|path| File::open(path).unwrap());
    let open = program
        .slots
        .iter()
        .flatten()
        .map(|file| file.try_clone().unwrap());
    named.chain(open).collect()
}

fn picture(program: &Program) -> Picture {
    let at = |path: &Path| fs::metadata(path).unwrap().mode() & 0o777;
    let name = |path: &PathBuf| {
        (
            (at(path.parent().unwrap()), path.file_name().unwrap().into()),
            at(path),
        )
    };
    Picture {
        root: at(&program.root),
        names: program.paths()[1..].iter().map(name).collect(),
        contents: (files(program).iter())
            .map(|file| (tag(file), content(file)))
            .collect(),
    }
}

/// All states since the last power loss, and the oldest one that each part of the disk may return to.
struct Oracle {
    model: DiskModel,
    pictures: Vec<Picture>,
    /// For the names of all folders.
    committed: usize,
    /// For the names in a folder, or the content of a file.
    synced: HashMap<Tag, usize>,
    /// State in which a call last set the length of a file.
    resized: HashMap<Tag, usize>,
    /// Files that have lost a name to a rename.
    replaced: HashSet<Tag>,
    /// The replaced files whose last sync may have had no effect.
    may_be_ignored: HashSet<Tag>,
}

impl Oracle {
    /// Notes a call that has succeeded. `program` is the one on the plain folder.
    fn saw(&mut self, call: &Call, program: &Program) {
        let now = self.pictures.len();
        self.pictures.push(picture(program));
        let open = |path: &Path| File::open(program.root.join(path)).unwrap();
        let (file, only_data) = match call {
            Call::Sync { slot, only_data } => (
                program.slots[*slot].as_ref().unwrap().try_clone().unwrap(),
                *only_data,
            ),
            Call::SyncFolder(path) => (open(path), false),
            Call::Resize(slot, _) | Call::Allocate(slot, ..) => {
                self.resized
                    .insert(tag(program.slots[*slot].as_ref().unwrap()), now);
                return;
            }
            Call::Rename(..) => {
                let [before, after] = [now - 1, now].map(|at| &self.pictures[at].names);
                let overwritten = before.iter().filter(|(name, _)| after.contains_key(name));
                let replaced = overwritten.filter(|(name, tag)| after[*name] != **tag);
                self.replaced.extend(replaced.map(|(_, tag)| *tag));
                return;
            }
            _ => return,
        };
        let is_nameless = file.metadata().unwrap().nlink() == 0;
        if is_nameless && self.replaced.contains(&tag(&file)) && self.model == DiskModel::Common {
            self.may_be_ignored.insert(tag(&file));
            return;
        }

        // A sync commits the journal at least up to the change of metadata that it needs.
        let metadata = |picture: &Picture| {
            let names = picture
                .names
                .iter()
                .filter(|(_, its)| !only_data && **its == tag(&file));
            let names: Vec<_> = names.map(|(name, _)| name.clone()).collect();
            (names, picture.contents.get(&tag(&file)).map(Vec::len))
        };
        let is_change =
            |at: &usize| metadata(&self.pictures[at - 1]) != metadata(&self.pictures[*at]);
        let needed = match file.metadata().unwrap() {
            found if found.is_dir() => now,
            found if found.nlink() == 0 || found.len() == 0 => 0,
            _ => (1..now).rfind(is_change).unwrap_or(0),
        };
        if self.model.syncs_in_order() {
            self.committed = self.committed.max(needed);
        }
        self.synced.insert(tag(&file), now);
    }

    /// Returns the states since the last sync of a file or folder.
    fn since_sync(&self, tag: Tag) -> &[Picture] {
        &self.pictures[self.synced.get(&tag).copied().unwrap_or(0)..]
    }

    /// Returns the contents of a file since its last sync.
    fn versions(&self, tag: Tag) -> Vec<&Vec<u8>> {
        let pictures = self.since_sync(tag).iter();
        pictures
            .filter_map(|picture| picture.contents.get(&tag))
            .collect()
    }

    /// Returns what is impossible about a state after a power loss.
    fn judge(&self, left: &Picture, loss: Loss) -> Result<(), String> {
        if !self.model.syncs_in_order() {
            let folders = left.names.values().chain([&left.root]);
            for name in
                folders.flat_map(|folder| ["a", "b", "c"].map(|name| (*folder, name.into())))
            {
                let is_same = |old: &Picture| old.names.get(&name) == left.names.get(&name);
                if !self.since_sync(name.0).iter().any(is_same) {
                    return Err(format!(
                        "the name {name:?} was not so since the sync of its folder"
                    ));
                }
            }
        } else if !(self.pictures[self.committed..].iter()).any(|old| old.names == left.names) {
            return Err(format!("the names were never {:?}", left.names));
        }
        for (tag, bytes) in &left.contents {
            let mut versions = self.versions(*tag);
            versions.dedup();
            let is_resized = self.resized.get(tag) > self.synced.get(tag)
                || !versions.is_sorted_by_key(|old| old.len());
            let keeps_nothing =
                self.model == DiskModel::Posix || self.model != DiskModel::Ext4 && !is_resized;
            let is_certain = loss == Loss::All && !self.may_be_ignored.contains(tag);
            if is_certain && keeps_nothing && bytes != versions[0] {
                return Err(format!("file {tag} is not as at its last sync"));
            }
            let lengths = || versions.iter().map(|version| version.len());
            if Some(bytes.len()) < lengths().min() || Some(bytes.len()) > lengths().max() {
                return Err(format!("file {tag} cannot have {} bytes", bytes.len()));
            }
            // Only ext4 writes new blocks before the length that covers them, and not if a call sets that length.
            let had = |at: usize| {
                let is_new = !versions
                    .iter()
                    .any(|old| (old.len()..old.len().next_multiple_of(4096)).contains(&at));
                let unwritten =
                    (self.model != DiskModel::Ext4 || is_resized || !is_new).then_some(0);
                (versions.iter()).any(|old| old.get(at).copied().or(unwritten) == Some(bytes[at]))
            };
            if let Some(at) = (0..bytes.len()).step_by(37).find(|at| !had(*at)) {
                return Err(format!("byte {at} of file {tag} was never {}", bytes[at]));
            }
        }
        Ok(())
    }
}

#[test]
fn only_what_the_model_allows_survives_a_power_loss() {
    for seed in 0..seeds(96) {
        let model = DiskModel::ALL[seed as usize % 4];
        let loss = [Loss::All, Loss::Some, Loss::Torn][seed as usize / 4 % 3];
        let Some((folder, disk)) = mounted_as(model) else {
            return;
        };
        fs::create_dir(folder.path().join("plain")).unwrap();
        let mut programs = ["n1", "plain"].map(|name| Program::new(folder.path().join(name)));
        for program in &programs {
            fs::set_permissions(&program.root, fs::Permissions::from_mode(0o1)).unwrap();
        }
        disk.settle();
        let pictures = vec![picture(&programs[1])];
        let mut oracle = Oracle {
            model,
            pictures,
            committed: 0,
            synced: HashMap::new(),
            resized: HashMap::new(),
            replaced: HashSet::new(),
            may_be_ignored: HashSet::new(),
        };
        let mut rng = StdRng::seed_from_u64(seed);
        let mut calls = Vec::new();

        // A usual umask removes none of these bits.
        let tags = (2..=0o755).filter(|tag| tag & 0o022 == 0);
        for tag in tags.take(rng.random_range(10..120)) {
            programs.iter_mut().for_each(|program| program.mode = tag);
            let call = Call::draw(&mut rng);
            let is_left_out = matches!(
                call,
                Call::Chmod(..) | Call::Symlink(_) | Call::OpenInside { .. }
            );
            if !is_left_out && programs[1].run(&call).is_ok() {
                programs[0].run(&call).unwrap();
                oracle.saw(&call, &programs[1]);
                calls.push(call);
            }
        }
        programs[0].slots = Default::default();
        let lost = disk.lose_power(loss, seed).unwrap();
        let left = picture(&programs[0]);
        if let Err(problem) = oracle.judge(&left, loss) {
            panic!("seed {seed}, {model}, {loss:?}: {problem}, after {calls:?}");
        }
        let newest = &oracle.pictures[oracle.pictures.len() - 1];
        let is_same = |(tag, bytes)| newest.contents.get(tag) == Some(bytes);
        let is_whole = left.names == newest.names && left.contents.iter().all(is_same);
        assert!(
            is_whole || !lost.is_empty(),
            "seed {seed}: a loss without a record"
        );
    }
}

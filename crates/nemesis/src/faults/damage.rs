//! Damages a node's files, and restores them, without knowledge of their formats.

use std::fmt;
use std::fs::{File, Metadata, OpenOptions};
use std::io::{self, Seek as _};
use std::ops::Range;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, chown};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use rand::RngExt as _;
use rand::rngs::StdRng;

use records::faults::damage::Damage;

/// Number of places that are chosen in a file.
const PLACES: usize = 8;
/// This many bytes before and after a chosen one are compared. If the node has changed one, it has written there.
const AROUND: u64 = 16;
/// Size of a zeroed block: one sector.
const BLOCK: u64 = 512;
/// Most bytes that a file loses at its end. They stay in memory until the heal.
const LONGEST_CUT: u64 = 64 << 20;
/// Words in the paths to which stores move damaged files.
const SET_ASIDE: [&str; 5] = ["quarantine", "corrupt", "broken", "damaged", "lost"];

/// A file in the node's folder, and the position of a byte.
pub(super) type Place = (PathBuf, u64);

/// Identifies a file under any name. A new file often gets the inode number of a deleted one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct FileId {
    inode: u64,
    created: Option<SystemTime>,
}

impl FileId {
    fn of(metadata: &Metadata) -> FileId {
        FileId {
            inode: metadata.ino(),
            created: metadata.created().ok(),
        }
    }
}

/// Damage that was done to a file, from this place on.
#[derive(Clone, Debug)]
pub(super) struct Damaged {
    pub(super) place: Place,
    file: FileId,
    /// Keeps its content within reach, wherever the node puts it.
    content: Arc<File>,
    damage: Damage,
    /// The bytes before.
    was: Vec<u8>,
    /// The bytes around it afterwards, and the position of the first. The node may write the damaged value by chance.
    around: (Vec<u8>, u64),
}

impl Damaged {
    /// Lets only the byte itself decide whether the damage is still there.
    pub(super) fn alone(self) -> Damaged {
        let ((bytes, begin), offset) = (self.around, self.place.1);
        let around = (vec![bytes[(offset - begin) as usize]], offset);
        Damaged { around, ..self }
    }

    /// Returns true if the node has neither overwritten it nor deleted its file.
    pub(super) fn is_there(&self, folder: &Path) -> bool {
        self.is_in(&folder.join(&self.place.0))
    }

    /// Restores the bytes in a file that has the damage. Returns true if it did.
    fn undo_in(&self, path: &Path) -> bool {
        let write = || {
            let file = open(path)?;
            file.write_all_at(&self.was, self.place.1)?;
            file.sync_data()
        };
        self.is_in(path) && write().is_ok()
    }

    fn is_in(&self, path: &Path) -> bool {
        let offset = self.place.1;
        let Ok(file) = File::open(path) else {
            return false;
        };

        let (bytes, begin) = &self.around;
        let has_new_end =
            self.damage == Damage::Cut && !file.metadata().is_ok_and(|now| now.len() == offset);
        !has_new_end
            && read(&file, *begin..begin + bytes.len() as u64).is_ok_and(|now| now == *bytes)
    }
}

impl fmt::Display for Damaged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let file = self.place.0.display();
        let first = self.place.1;
        let last = first + self.was.len() as u64 - 1;

        match self.damage {
            Damage::Flip => write!(f, "a bit flipped in byte {first} of {file}"),
            Damage::Zero => write!(f, "zeros replaced bytes {first} to {last} of {file}"),
            Damage::Cut => write!(f, "bytes {first} to {last} were cut off {file}"),
        }
    }
}

/// Bytes that a running node has written, and the damage that they may get.
pub(super) struct Written {
    place: Place,
    length: u64,
    damage: Damage,
    /// These bytes and their neighbours at that time.
    around: Vec<u8>,
}

impl Written {
    /// Chooses a few places in a file. They are not zero, because a log is often allocated in advance.
    pub(super) fn in_file(
        folder: &Path,
        name: &Path,
        damage: Damage,
        rng: &mut StdRng,
    ) -> io::Result<Vec<Written>> {
        let file = open(&folder.join(name))?;
        let size = file.metadata()?.len();
        let first = match damage {
            Damage::Cut => size.saturating_sub(LONGEST_CUT),
            Damage::Flip | Damage::Zero => 0,
        };

        // Such a log has its data at its beginning, so the search narrows to that.
        let spans = std::iter::successors(Some(size - first), |span| Some(span / 2));
        let mut chosen = Vec::new();
        for span in spans
            .take_while(|span| *span > 0)
            .flat_map(|span| [span; PLACES])
        {
            let byte = first + rng.random_range(0..span);
            if read(&file, byte..byte + 1)? == [0] {
                continue;
            }

            // A block ends where the file does now, so that it spares all later records.
            let range = match damage {
                Damage::Zero => byte / BLOCK * BLOCK..size.min((byte / BLOCK + 1) * BLOCK),
                Damage::Flip | Damage::Cut => byte..byte + 1,
            };
            chosen.push(Written {
                place: (name.to_owned(), range.start),
                length: range.end - range.start,
                damage,
                around: surroundings(&file, range)?.0,
            });
            if chosen.len() == PLACES {
                break;
            }
        }
        Ok(chosen)
    }

    /// Returns the path of their file in the node's folder.
    pub(super) fn file(&self) -> &Path {
        &self.place.0
    }

    /// Returns true if the node has neither written there nor deleted the file.
    pub(super) fn is_unchanged(&self, folder: &Path) -> bool {
        let (name, offset) = &self.place;
        let now = File::open(folder.join(name))
            .and_then(|file| surroundings(&file, *offset..offset + self.length));
        now.is_ok_and(|(around, _)| around == self.around)
    }

    /// Does the damage. `bit` is the one that a flip changes.
    pub(super) fn damage(&self, folder: &Path, bit: u32) -> io::Result<Damaged> {
        apply(folder, &self.place, self.length, self.damage, bit)
    }
}

/// Flips one bit of a byte.
pub(super) fn flip(folder: &Path, place: &Place, bit: u32) -> io::Result<Damaged> {
    apply(folder, place, 1, Damage::Flip, bit)
}

fn apply(
    folder: &Path,
    place: &Place,
    length: u64,
    damage: Damage,
    bit: u32,
) -> io::Result<Damaged> {
    let file = open(&folder.join(&place.0))?;
    let offset = place.1;
    let end = match damage {
        Damage::Cut => file.metadata()?.len(),
        Damage::Flip | Damage::Zero => offset + length,
    };
    let was = read(&file, offset..end)?;

    match damage {
        Damage::Flip => file.write_all_at(&[was[0] ^ (1 << bit)], offset)?,
        Damage::Zero => file.write_all_at(&vec![0; was.len()], offset)?,
        Damage::Cut => file.set_len(offset)?,
    }
    file.sync_data()?;

    Ok(Damaged {
        place: place.clone(),
        file: FileId::of(&file.metadata()?),
        damage,
        was,
        around: surroundings(&file, offset..end)?,
        content: Arc::new(file),
    })
}

/// Restores the bytes wherever the damage still is. Returns true if it did.
pub(super) fn restore(folder: &Path, damaged: &Damaged) -> bool {
    let path = folder.join(&damaged.place.0);
    let is_damaged_file = |metadata: &Metadata| FileId::of(metadata) == damaged.file;
    if path.metadata().is_ok_and(|now| is_damaged_file(&now)) {
        return damaged.undo_in(&path);
    }

    // The node may have copied the damage into a new file. Zeros alone do not show that.
    let is_distinct = damaged.around.0.iter().any(|byte| *byte != 0);
    let is_copy_restored = is_distinct && damaged.undo_in(&path);

    let files = stdx::files::below(folder).unwrap_or_default();
    let renamed = files.iter().find(|(_, metadata)| is_damaged_file(metadata));
    let is_renamed_restored = renamed.is_some_and(|(name, _)| {
        let renamed = folder.join(name);
        let is_aside = is_set_aside(name, &damaged.place.0);
        damaged.undo_in(&renamed) && (!is_aside || put_back(folder, damaged).is_ok())
    });

    is_copy_restored || is_renamed_restored
}

/// Returns true if the new path of a file says that its node has set it aside, and not recycled or archived it.
fn is_set_aside(new: &Path, old: &Path) -> bool {
    let new = new.to_string_lossy().to_lowercase();
    let old = old.to_string_lossy().to_lowercase();
    let is_new_word = |word: &&str| new.contains(word) && !old.contains(word);

    new.starts_with(&format!("{old}.")) || SET_ASIDE.iter().any(is_new_word)
}

/// Creates a damaged file again without its damage, if it is gone. The node may never start without it.
pub(super) fn put_back(folder: &Path, damaged: &Damaged) -> io::Result<()> {
    let path = folder.join(&damaged.place.0);
    if path.exists() {
        return Ok(());
    }

    // The disk would not notice a rename below it.
    let mut content = &*damaged.content;
    let metadata = content.metadata()?;
    let mut copy = File::create(&path)?;
    content.rewind()?;
    io::copy(&mut content, &mut copy)?;
    copy.set_permissions(metadata.permissions())?;

    damaged.undo_in(&path);
    chown(path, Some(metadata.uid()), Some(metadata.gid()))
}

/// Reads bytes with their neighbours, as far as the file has them. Also returns the position of the first.
fn surroundings(file: &File, range: Range<u64>) -> io::Result<(Vec<u8>, u64)> {
    let begin = range.start.saturating_sub(AROUND);
    let end = file.metadata()?.len().min(range.end + AROUND - 1);
    Ok((read(file, begin..end)?, begin))
}

fn open(path: &Path) -> io::Result<File> {
    OpenOptions::new().read(true).write(true).open(path)
}

fn read(file: &File, range: Range<u64>) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; range.end.saturating_sub(range.start) as usize];
    file.read_exact_at(&mut bytes, range.start)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use rand::SeedableRng as _;

    use super::*;

    #[test]
    fn written_bytes_are_found_in_a_log_that_is_allocated_in_advance() {
        let folder = tempfile::tempdir().unwrap();
        let log = File::create(folder.path().join("wal-1")).unwrap();
        log.set_len(64 << 20).unwrap();
        log.write_all_at(&[7; 3000], 0).unwrap();
        for seed in 0..20 {
            let rng = &mut StdRng::seed_from_u64(seed);
            let chosen =
                Written::in_file(folder.path(), Path::new("wal-1"), Damage::Flip, rng).unwrap();
            assert_eq!(chosen.len(), PLACES);
            for one in &chosen {
                assert!(one.place.1 < 3000);
                assert!(one.is_unchanged(folder.path()));
            }
            log.write_all_at(&[8 + seed as u8], chosen[0].place.1)
                .unwrap();
            assert!(!chosen[0].is_unchanged(folder.path()));
        }
    }

    #[test]
    fn all_damage_changes_a_file_and_is_restored_and_only_a_cut_reaches_later_records() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        let log = folder.join("log");

        let mut done = std::collections::BTreeSet::new();
        for seed in 0..60 {
            let rng = &mut StdRng::seed_from_u64(seed);
            let damage = [Damage::Flip, Damage::Zero, Damage::Cut][seed as usize % 3];
            let old = rng.random_range(1..2000);
            let mut bytes = vec![7; old];
            if rng.random_bool(0.5) {
                bytes.resize(4096, 0);
            }
            fs::write(&log, &bytes).unwrap();
            let chosen = Written::in_file(folder, Path::new("log"), damage, rng).unwrap();

            bytes.resize(bytes.len().max(old + 40), 0);
            bytes[old..old + 40].fill(9);
            fs::write(&log, &bytes).unwrap();
            let Some(kept) = chosen.iter().find(|written| written.is_unchanged(folder)) else {
                continue;
            };

            let damaged = kept.damage(folder, 0).unwrap();
            let now = fs::read(&log).unwrap();
            assert_ne!(now, bytes, "seed {seed}");
            assert_eq!(now.get(old..) == bytes.get(old..), damage != Damage::Cut);
            assert!(restore(folder, &damaged));
            assert_eq!(fs::read(&log).unwrap(), bytes, "seed {seed}");
            done.insert(damage);
        }
        assert_eq!(done.len(), 3);
    }

    #[test]
    fn a_file_that_was_set_aside_comes_back_but_a_recycled_one_does_not() {
        for (new_name, expected) in [
            ("1.snap.broken", Some("data")),
            ("1.snap.bad.7", Some("data")),
            ("Corrupt-1.snap", Some("data")),
            ("2.snap", None),
        ] {
            let folder = tempfile::tempdir().unwrap();
            let file = folder.path().join("1.snap");
            fs::write(&file, "data").unwrap();
            let flipped = flip(folder.path(), &("1.snap".into(), 2), 0).unwrap();

            fs::rename(&file, folder.path().join(new_name)).unwrap();
            restore(folder.path(), &flipped);
            assert_eq!(fs::read_to_string(&file).ok().as_deref(), expected);
            assert_eq!(fs::read(folder.path().join(new_name)).unwrap(), b"data");
        }
    }

    #[test]
    fn a_deleted_file_can_be_put_back_without_its_damage() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("snapshot");
        fs::write(&file, "data").unwrap();
        let flipped = flip(folder.path(), &("snapshot".into(), 2), 0).unwrap();

        fs::remove_file(&file).unwrap();
        put_back(folder.path(), &flipped).unwrap();
        assert_eq!(fs::read(&file).unwrap(), b"data");
    }

    #[test]
    fn a_copy_of_the_damage_is_restored_but_a_new_file_of_zeros_stays() {
        for (damage, expected) in [(Damage::Flip, [7; 4]), (Damage::Zero, [0; 4])] {
            let folder = tempfile::tempdir().unwrap();
            let [file, new] = ["cache", "new"].map(|name| folder.path().join(name));
            fs::write(&file, [7; 4]).unwrap();
            let damaged = apply(folder.path(), &("cache".into(), 0), 4, damage, 0).unwrap();

            fs::copy(&file, &new).unwrap();
            fs::rename(&new, &file).unwrap();
            restore(folder.path(), &damaged);
            assert_eq!(fs::read(&file).unwrap(), expected);
        }
    }

    #[test]
    fn an_end_is_not_restored_over_new_records() {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("log");
        fs::write(&log, "kept lost").unwrap();
        let cut = apply(folder.path(), &("log".into(), 5), 1, Damage::Cut, 0).unwrap();

        fs::write(&log, "kept new").unwrap();
        assert!(!restore(folder.path(), &cut));
    }

    #[test]
    fn what_the_node_has_written_since_stays_even_if_it_has_the_damaged_value() {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("log");
        fs::write(&log, [0; 100]).unwrap();
        let flipped = flip(folder.path(), &("log".into(), 50), 3).unwrap();
        let mut written = fs::read(&log).unwrap();
        written[52] = 7;
        fs::write(&log, &written).unwrap();
        assert!(!restore(folder.path(), &flipped));
        assert!(flipped.alone().is_there(folder.path()));
        assert_eq!(fs::read(&log).unwrap(), written);
    }
}

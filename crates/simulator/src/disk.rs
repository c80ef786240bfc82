//! Simulated disk. It loses unsynced data, tears writes, runs out of space, reports I/O errors, and
//! loses power during an operation.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use node::storage::files::{File, Files};

use crate::rng::Rng;

const SECTOR: usize = 512;
/// Error text of all operations after a power loss. The simulator then ends the process.
const POWER: &str = "power is gone";

/// One node's directory. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Disk(Arc<Mutex<State>>);

/// Counts of failures since the last call of [`Disk::toll`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Toll {
    /// Unsynced sectors that a power loss discarded.
    pub sectors_lost: u64,
    /// Unsynced sectors that survived a power loss.
    pub sectors_kept: u64,
    /// Power losses that undid unsynced changes of the directory.
    pub names_lost: u64,
    /// Syncs and writes that failed with an I/O error.
    pub errors: u64,
    /// Operations that failed for lack of space.
    pub refused: u64,
}

#[derive(Debug, Default)]
struct State {
    /// Number of disks that the node had before this one.
    number: u64,
    inodes: Vec<Inode>,
    seen: BTreeMap<String, usize>,
    durable: BTreeMap<String, usize>,
    /// Whether names may have changed since the last sync of the directory.
    renamed: bool,
    operations: u64,
    /// Free space in bytes; `None` if unlimited. Writes into reserved blocks do not use it.
    space: Option<u64>,
    /// Number of the operation at which the power fails; `None` if it does not.
    dies_at: Option<u64>,
    fails: Option<Failing>,
    toll: Toll,
}

/// Disk error that occurs once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failing {
    /// The next write to a file stores half of its bytes and fails.
    Write,
    /// The next sync of a file fails, and the cache drops the unsynced data.
    SyncAndForget,
    /// The next sync of a file fails. The cache keeps the unsynced data and marks it as clean.
    SyncAndPretend,
}

#[derive(Debug, Default)]
struct Inode {
    seen: Vec<u8>,
    durable: Vec<u8>,
    /// Ranges that were written and not synced.
    dirty: Vec<Range<usize>>,
    /// Highest offset at which a sync began to write. The bytes before it were synced earlier. So a
    /// flipped bit there is damage, not the torn end of a write.
    vouched: usize,
    /// Whether a failed sync left bytes in the cache that count as clean but are not on the disk.
    pretends: bool,
}

impl Disk {
    /// Creates an empty disk for a node that had `number` disks before.
    pub fn another(number: u64) -> Disk {
        Disk(Arc::new(Mutex::new(State {
            number,
            ..State::default()
        })))
    }

    /// Returns how many disks the node had before this one.
    pub fn number(&self) -> u64 {
        self.lock().number
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // The simulator catches panics of a node. They do not damage the simulated disk.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the number of operations so far that change the disk.
    pub fn operations(&self) -> u64 {
        self.lock().operations
    }

    /// Schedules a power loss at the `operations`-th operation from now; 1 means the next one. This
    /// operation and all later ones fail until [`Disk::lose_power`].
    pub fn die_after(&self, operations: u64) {
        let mut state = self.lock();
        state.dies_at = Some(state.operations + operations);
    }

    /// Reports whether the power has failed.
    pub fn is_dead(&self) -> bool {
        let state = self.lock();
        state.dies_at.is_some_and(|at| state.operations >= at)
    }

    /// Cancels a scheduled power loss, or restores power without any loss of data.
    pub fn revive(&self) {
        self.lock().dies_at = None;
    }

    /// Sets the free space in bytes; `None` for unlimited. Writes into reserved blocks do not use
    /// it.
    pub fn set_space(&self, bytes: Option<u64>) {
        self.lock().space = bytes;
    }

    /// Changes the free space, unless it is unlimited.
    pub fn change_space(&self, bytes: u64) {
        let space = &mut self.lock().space;
        *space = space.map(|_| bytes);
    }

    /// Makes the next matching operation fail once; `None` cancels this.
    pub fn set_failing(&self, failing: Option<Failing>) {
        self.lock().fails = failing;
    }

    /// Reports whether a log segment, the hard state or a snapshot has unsynced data or an unsynced
    /// name. Files whose name ends in `.new` do not count, because the node is still preparing
    /// them.
    pub fn is_dirty(&self) -> bool {
        const COUNTS: [&str; 3] = ["wal-", "hard-state", "snapshot-"];
        let counts = |name: &str| {
            COUNTS.iter().any(|start| name.starts_with(start)) && !name.ends_with(".new")
        };
        let state = self.lock();
        let named = |(name, inode): (&String, &usize)| {
            let unsynced = !state.inodes[*inode].dirty.is_empty();
            (unsynced || state.renamed) && counts(name) && {
                unsynced || state.durable.get(name) != Some(inode)
            }
        };
        state.seen.iter().any(named)
    }

    /// Simulates a power loss. Each unsynced sector survives with a probability of `percent` %. The
    /// unsynced changes of the directory survive together, with the same probability, or not at
    /// all.
    pub fn lose_power(&self, rng: &mut Rng, percent: u64) {
        let mut state = self.lock();
        state.dies_at = None;
        state.fails = None;
        let State {
            inodes, seen, toll, ..
        } = &mut *state;
        for inode in seen.values() {
            inodes[*inode].lose(rng, percent, toll);
        }
        if state.seen != state.durable {
            let lost = if rng.chance(percent) {
                let seen = state.seen.clone();
                std::mem::replace(&mut state.durable, seen)
            } else {
                state.toll.names_lost += 1;
                let durable = state.durable.clone();
                std::mem::replace(&mut state.seen, durable)
            };
            lost.into_values().for_each(|inode| state.forget(inode));
        }
        state.renamed = false;
        // Files whose removal was not synced may be back, and their unsynced sectors can be lost,
        // too.
        let State {
            inodes, seen, toll, ..
        } = &mut *state;
        for inode in seen.values() {
            inodes[*inode].lose(rng, percent, toll);
        }
    }

    /// Returns the counts of failures and resets them.
    pub fn toll(&self) -> Toll {
        std::mem::take(&mut self.lock().toll)
    }

    /// Flips a random bit in data that a node must not mistake for the torn end of a write. Returns
    /// the file's name, the offset of the byte and the bit as a mask; `None` if there is no such
    /// data.
    pub fn flip(&self, rng: &mut Rng) -> Option<(String, usize, u8)> {
        let mut state = self.lock();
        let State { inodes, seen, .. } = &mut *state;
        // A node writes a snapshot once and checks all of it, so any of its bytes can be hit.
        let end = |name: &str, inode: &Inode| match name.starts_with("snapshot-") {
            true => inode.seen.len(),
            false => inode.vouched.min(inode.seen.len()),
        };
        let places = seen
            .iter()
            .map(|(name, inode)| (name, end(name, &inodes[*inode])));
        let places: Vec<(&String, usize)> = places.filter(|(_, end)| *end > 0).collect();
        if places.is_empty() {
            return None;
        }
        // Half of the flips hit a snapshot if there is one. Otherwise the many log segments would
        // get almost all.
        let snapshot = places
            .iter()
            .find(|(name, _)| name.starts_with("snapshot-"));
        let (name, end) = match snapshot.filter(|_| rng.chance(50)) {
            Some(snapshot) => *snapshot,
            None => places[rng.below(places.len() as u64) as usize],
        };
        let (at, bits) = (rng.below(end as u64) as usize, 1 << rng.below(8));
        let name = name.clone();
        drop(state);
        self.flip_at(&name, at, bits);
        Some((name, at, bits))
    }

    /// Flips bits of one byte, on the disk and in the cache. `bits` is a mask.
    pub fn flip_at(&self, name: &str, at: usize, bits: u8) {
        let mut state = self.lock();
        let Some(inode) = state.seen.get(name).copied() else {
            return;
        };
        let inode = &mut state.inodes[inode];
        for bytes in [&mut inode.seen, &mut inode.durable] {
            if let Some(byte) = bytes.get_mut(at) {
                *byte ^= bits;
            }
        }
    }

    /// Returns an independent copy of the disk without scheduled failures.
    pub fn copy(&self) -> Disk {
        let state = self.lock();
        let copy = |inode: &Inode| Inode {
            seen: inode.seen.clone(),
            durable: inode.durable.clone(),
            dirty: inode.dirty.clone(),
            ..*inode
        };
        Disk(Arc::new(Mutex::new(State {
            number: state.number,
            inodes: state.inodes.iter().map(copy).collect(),
            seen: state.seen.clone(),
            durable: state.durable.clone(),
            renamed: state.renamed,
            ..State::default()
        })))
    }
}

impl Inode {
    fn lose(&mut self, rng: &mut Rng, percent: u64, toll: &mut Toll) {
        let dirty = std::mem::take(&mut self.dirty);
        let pretends = std::mem::take(&mut self.pretends);
        if dirty.is_empty() && !pretends && self.seen.len() == self.durable.len() {
            return;
        }
        // The length is metadata. It is durable after a sync, or as far as a later sector survives.
        let mut last = None;
        for range in dirty {
            let first = range.start / SECTOR * SECTOR;
            for start in (first..range.end).step_by(SECTOR) {
                if last.is_some_and(|last| start <= last) {
                    continue;
                }
                last = Some(start);
                let end = (start + SECTOR).min(self.seen.len());
                if start >= end || self.durable.get(start..end) == Some(&self.seen[start..end]) {
                    continue;
                }
                if !rng.chance(percent) {
                    toll.sectors_lost += 1;
                    continue;
                }
                toll.sectors_kept += 1;
                if self.durable.len() < end {
                    self.durable.resize(end, 0);
                }
                self.durable[start..end].copy_from_slice(&self.seen[start..end]);
            }
        }
        self.seen.clone_from(&self.durable);
    }

    /// Adds a range to the unsynced ranges, which are sorted by start. If it touches the last one,
    /// which is the usual case, the two are merged.
    fn soil(&mut self, range: Range<usize>) {
        if let Some(last) = self.dirty.last_mut()
            && last.start <= range.start
            && range.start <= last.end
        {
            last.end = last.end.max(range.end);
            return;
        }
        let at = self.dirty.partition_point(|r| r.start <= range.start);
        self.dirty.insert(at, range);
    }

    fn sync(&mut self) {
        if self.durable.len() != self.seen.len() {
            self.durable.resize(self.seen.len(), 0);
        }
        if let Some(first) = self.dirty.first() {
            self.vouched = self.vouched.max(first.start);
        }
        for range in self.dirty.drain(..) {
            let end = range.end.min(self.seen.len());
            if range.start < end {
                self.durable[range.start..end].copy_from_slice(&self.seen[range.start..end]);
            }
        }
    }
}

impl State {
    fn operate(&mut self) -> io::Result<()> {
        self.operations += 1;
        match self.dies_at.is_some_and(|at| self.operations >= at) {
            true => Err(io::Error::other(POWER)),
            false => Ok(()),
        }
    }

    /// Takes `bytes` of the free space. If there is less, takes all of it and returns its size as
    /// the error.
    fn take_space(&mut self, bytes: u64) -> Result<(), u64> {
        match &mut self.space {
            None => Ok(()),
            Some(space) if *space >= bytes => {
                *space -= bytes;
                Ok(())
            }
            Some(space) => {
                self.toll.refused += 1;
                Err(std::mem::take(space))
            }
        }
    }
}

fn full() -> io::Error {
    io::Error::from_raw_os_error(libc::ENOSPC)
}

fn broken() -> io::Error {
    io::Error::from_raw_os_error(libc::EIO)
}

impl Files for Disk {
    fn create(&self, name: &str) -> io::Result<Box<dyn File>> {
        let mut state = self.lock();
        state.operate()?;
        if state.seen.contains_key(name) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        if state.space == Some(0) {
            state.toll.refused += 1;
            return Err(full());
        }
        let inode = state.inodes.len();
        state.inodes.push(Inode::default());
        state.seen.insert(name.to_owned(), inode);
        state.renamed = true;
        Ok(Box::new(Open(self.clone(), inode)))
    }

    fn open(&self, name: &str) -> io::Result<Box<dyn File>> {
        match self.lock().seen.get(name) {
            Some(&inode) => Ok(Box::new(Open(self.clone(), inode))),
            None => Err(io::ErrorKind::NotFound.into()),
        }
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut state = self.lock();
        state.operate()?;
        let inode = state.seen.remove(from).ok_or(io::ErrorKind::NotFound)?;
        // The file gets a new purpose, so earlier syncs prove nothing about its new content.
        state.inodes[inode].vouched = 0;
        if let Some(replaced) = state.seen.insert(to.to_owned(), inode) {
            state.forget(replaced);
        }
        state.renamed = true;
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let mut state = self.lock();
        state.operate()?;
        let removed = state.seen.remove(name).ok_or(io::ErrorKind::NotFound)?;
        state.forget(removed);
        state.renamed = true;
        Ok(())
    }

    fn list(&self) -> io::Result<Vec<String>> {
        Ok(self.lock().seen.keys().cloned().collect())
    }

    fn sync_dir(&self) -> io::Result<()> {
        let mut state = self.lock();
        state.operate()?;
        if std::mem::take(&mut state.renamed) {
            let before = state.seen.clone();
            let before = std::mem::replace(&mut state.durable, before);
            before.into_values().for_each(|inode| state.forget(inode));
        }
        Ok(())
    }
}

impl State {
    /// Frees a file's content if no name leads to it any more.
    fn forget(&mut self, inode: usize) {
        let mut names = self.seen.values().chain(self.durable.values());
        if names.all(|other| *other != inode) {
            self.inodes[inode] = Inode::default();
        }
    }
}

#[derive(Debug)]
struct Open(Disk, usize);

impl File for Open {
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let mut state = self.0.lock();
        state.operate()?;
        let mut written = bytes;
        let mut result = Ok(());
        if state.fails == Some(Failing::Write) {
            state.fails = None;
            state.toll.errors += 1;
            written = &bytes[..bytes.len() / 2];
            result = Err(broken());
        }
        let start = offset as usize;
        let reserved = state.inodes[self.1].seen.len();
        let beyond = (start + written.len()).saturating_sub(reserved.max(start));
        if let Err(left) = state.take_space(beyond as u64) {
            let short = written.len() - beyond + left as usize;
            written = &written[..short];
            result = Err(full());
        }
        let inode = &mut state.inodes[self.1];
        let end = start + written.len();
        if inode.seen.len() < end {
            inode.seen.resize(end, 0);
        }
        inode.seen[start..end].copy_from_slice(written);
        if start < end {
            inode.soil(start..end);
        }
        result
    }

    fn read_all(&self) -> io::Result<Vec<u8>> {
        Ok(self.0.lock().inodes[self.1].seen.clone())
    }

    fn length(&self) -> io::Result<u64> {
        Ok(self.0.lock().inodes[self.1].seen.len() as u64)
    }

    fn preallocate(&self, length: u64) -> io::Result<()> {
        let mut state = self.0.lock();
        state.operate()?;
        let present = state.inodes[self.1].seen.len();
        let grown = (length as usize).saturating_sub(present);
        if state.take_space(grown as u64).is_err() {
            return Err(full());
        }
        let seen = &mut state.inodes[self.1].seen;
        seen.resize(present.max(length as usize), 0);
        Ok(())
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        let mut state = self.0.lock();
        state.operate()?;
        let inode = &mut state.inodes[self.1];
        let before = inode.seen.len();
        inode.seen.resize(length as usize, 0);
        if before < inode.seen.len() {
            inode.soil(before..length as usize);
        }
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let mut state = self.0.lock();
        state.operate()?;
        let failing = state.fails;
        if matches!(
            failing,
            Some(Failing::SyncAndForget | Failing::SyncAndPretend)
        ) {
            state.fails = None;
            state.toll.errors += 1;
            let inode = &mut state.inodes[self.1];
            let dirty = std::mem::take(&mut inode.dirty);
            if failing == Some(Failing::SyncAndPretend) {
                inode.pretends |= !dirty.is_empty();
            } else {
                for at in dirty.into_iter().flatten() {
                    if at < inode.seen.len() {
                        inode.seen[at] = inode.durable.get(at).copied().unwrap_or(0);
                    }
                }
            }
            return Err(broken());
        }
        state.inodes[self.1].sync();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn synced(disk: &Disk, bytes: &[u8]) -> Box<dyn File> {
        let file = disk.create("wal-a").unwrap();
        file.write_at(0, bytes).unwrap();
        file.sync().unwrap();
        disk.sync_dir().unwrap();
        file
    }

    #[test]
    fn a_power_loss_takes_what_was_not_synced_sector_by_sector() {
        let disk = Disk::default();
        let file = synced(&disk, &[1; 2048]);
        file.write_at(100, &[2; 1500]).unwrap();
        assert!(disk.is_dirty());
        let torn = disk.copy();
        torn.lose_power(&mut Rng::new(1, 0), 50);
        let bytes = torn.open("wal-a").unwrap().read_all().unwrap();
        let kept = |at: usize| bytes[at] == 2;
        assert!((0..3).any(|sector| kept(sector * 512 + 300)));
        assert!((0..3).any(|sector| !kept(sector * 512 + 300)));
        disk.lose_power(&mut Rng::new(1, 0), 0);
        assert_eq!(file.read_all().unwrap(), [1; 2048]);
        assert!(!disk.is_dirty());
    }

    #[test]
    fn a_name_is_lost_unless_its_directory_was_synced() {
        let disk = Disk::default();
        synced(&disk, b"old");
        disk.create("b").unwrap().sync().unwrap();
        disk.rename("wal-a", "c").unwrap();
        disk.lose_power(&mut Rng::new(1, 0), 0);
        assert_eq!(disk.list().unwrap(), ["wal-a"]);
        assert_eq!(disk.open("wal-a").unwrap().read_all().unwrap(), b"old");
    }

    #[test]
    fn a_failed_sync_is_not_made_good_by_the_next_one() {
        for failing in [Failing::SyncAndForget, Failing::SyncAndPretend] {
            let disk = Disk::default();
            let file = synced(&disk, b"old");
            file.write_at(0, b"new").unwrap();
            disk.set_failing(Some(failing));
            file.sync().unwrap_err();
            file.sync().unwrap();
            let pretends = failing == Failing::SyncAndPretend;
            assert_eq!(file.read_all().unwrap() == b"new", pretends);
            disk.lose_power(&mut Rng::new(1, 0), 100);
            assert_eq!(file.read_all().unwrap(), b"old");
        }
    }

    #[test]
    fn a_full_disk_takes_what_fits_and_reserved_blocks_need_no_space() {
        let disk = Disk::default();
        let file = disk.create("a").unwrap();
        file.preallocate(10).unwrap();
        disk.set_space(Some(3));
        file.write_at(0, &[1; 10]).unwrap();
        let error = file.write_at(8, &[2; 10]).unwrap_err();
        assert_eq!(error.raw_os_error(), Some(libc::ENOSPC));
        assert_eq!(file.read_all().unwrap().len(), 13);
    }

    #[test]
    fn nothing_happens_any_more_once_power_is_gone() {
        let disk = Disk::default();
        let file = synced(&disk, b"old");
        disk.die_after(2);
        file.write_at(0, b"new").unwrap();
        assert!(!disk.is_dead());
        file.sync().unwrap_err();
        file.sync().unwrap_err();
        assert!(disk.is_dead());
        disk.lose_power(&mut Rng::new(1, 0), 0);
        assert_eq!(file.read_all().unwrap(), b"old");
    }
}

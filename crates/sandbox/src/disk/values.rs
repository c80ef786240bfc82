//! Finds the values of clients in the writes of nodes, and reports whether a power loss could still take them.
//!
//! All values of a run begin with the same few bytes. So a vectorized search for their first two rules out nearly every
//! position before any hash is computed.
//!
//! A disk searches each write for the first 24 bytes of the values that clients are writing. A value is durable if no
//! unsynced change concerns those bytes, the name of their file, or a directory above it.

use std::collections::{BTreeMap, HashMap};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError, RwLock};

use memchr::memmem::Finder;

use super::authors::Author;
use super::data::Found;
use super::files::{Files, Open};
use super::old_bytes::read;
use crate::util::sync::lock;

/// Bytes that a value must have. Shorter ones turn up in any file by chance.
pub const SHORTEST_VALUE: usize = 8;
/// First bytes of a value that count. Databases split longer ones at the ends of their pages more often.
pub const MATCHED_BYTES: usize = 24;
/// Places that one value remembers, on all disks together.
const MOST_SIGHTINGS: usize = 256;

/// State of a value on one disk, with the present path of its file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Durability {
    /// No write since the last power loss has left it in a file that still has a name.
    Absent,
    /// A power loss can take its bytes, or the name of the file or of a directory above.
    Unsynced(PathBuf),
    /// A power loss that takes all unsynced changes leaves it at this path.
    Durable(PathBuf),
}

/// The values for which disks look in each write.
#[derive(Clone, Debug, Default)]
pub struct Values(Arc<RwLock<Index>>);

/// A value for which the disks look until it is dropped.
#[derive(Debug)]
pub struct WatchedValue {
    values: Values,
    value: Arc<Value>,
}

type Head = [u8; SHORTEST_VALUE];

#[derive(Debug)]
struct Value {
    head: Head,
    bytes: Vec<u8>,
    sightings: Mutex<Vec<Sighting>>,
}

/// Place to which a value was written.
#[derive(Clone, Debug)]
struct Sighting {
    opened: Arc<Open>,
    offset: u64,
}

#[derive(Debug, Default)]
struct Index {
    by_head: HashMap<Head, Vec<Arc<Value>>>,
    beginnings: BTreeMap<[u8; 2], Beginning>,
}

/// Two bytes with which values begin.
#[derive(Debug)]
struct Beginning {
    finder: Finder<'static>,
    values: usize,
}

impl Values {
    /// Lets the disks look for a value from now on. `None` if it is shorter than [`SHORTEST_VALUE`].
    pub fn register(&self, bytes: &[u8]) -> Option<WatchedValue> {
        let head: Head = *bytes.first_chunk()?;
        let value = Arc::new(Value {
            head,
            bytes: bytes[..bytes.len().min(MATCHED_BYTES)].to_vec(),
            sightings: Mutex::default(),
        });

        let mut index = self.0.write().unwrap_or_else(PoisonError::into_inner);
        index.by_head.entry(head).or_default().push(value.clone());
        let pair = [head[0], head[1]];
        let beginning = index.beginnings.entry(pair).or_insert_with(|| Beginning {
            finder: Finder::new(&pair).into_owned(),
            values: 0,
        });
        beginning.values += 1;

        Some(WatchedValue {
            values: self.clone(),
            value,
        })
    }

    /// Looks for the values in data that was just written, and across its ends.
    pub(super) fn scan(&self, opened: &Arc<Open>, offset: u64, data: &[u8]) {
        const REACH: u64 = MATCHED_BYTES as u64 - 1;

        let index = self.0.read().unwrap_or_else(PoisonError::into_inner);
        if index.by_head.is_empty() {
            return;
        }
        index.search(opened, offset, data);

        for seam in [offset, offset + data.len() as u64] {
            let start = seam.saturating_sub(REACH);
            // After an error, a value across this seam counts as absent.
            if let Ok(around) = read(&opened.file, start, 2 * REACH as usize) {
                index.search(opened, start, &around);
            }
        }
    }
}

impl Index {
    fn search(&self, opened: &Arc<Open>, offset: u64, data: &[u8]) {
        for Beginning { finder, .. } in self.beginnings.values() {
            let mut from = 0;
            while let Some(skipped) = finder.find(&data[from..]) {
                let position = from + skipped;
                from = position + 1;

                let rest = &data[position..];
                let Some(head) = rest.first_chunk::<SHORTEST_VALUE>() else {
                    break;
                };
                for value in self.by_head.get(head).into_iter().flatten() {
                    if rest.starts_with(&value.bytes) {
                        value.seen(opened, offset + position as u64);
                    }
                }
            }
        }
    }
}

impl Value {
    fn seen(&self, opened: &Arc<Open>, offset: u64) {
        let mut sightings = lock(&self.sightings);
        let is_same = |earlier: &Sighting| {
            earlier.offset == offset && Arc::ptr_eq(&earlier.opened.cached, &opened.cached)
        };

        if sightings.len() < MOST_SIGHTINGS && !sightings.iter().any(is_same) {
            let opened = opened.clone();
            sightings.push(Sighting { opened, offset });
        }
    }
}

impl WatchedValue {
    /// Returns its best state on these disks, each with the identity of the node there.
    pub(super) fn durability(&self, disks: &[(Arc<Files>, Author)]) -> Durability {
        let sightings = lock(&self.value.sightings).clone();
        let mut best = Durability::Absent;

        for (disk, author) in disks {
            for sighting in &sightings {
                if sighting.opened.author != *author {
                    continue;
                }
                match sighting.durability(disk, &self.value.bytes) {
                    durable @ Durability::Durable(_) => return durable,
                    found if best == Durability::Absent => best = found,
                    _ => {}
                }
            }
        }
        best
    }
}

impl Sighting {
    fn durability(&self, disk: &Files, bytes: &[u8]) -> Durability {
        let opened = &self.opened;
        let mut names = disk.names();

        let known = names.tree.cached(opened.id);
        if !known.is_ok_and(|known| Arc::ptr_eq(known, &opened.cached)) {
            return Durability::Absent;
        }
        let Some(path) = names.tree.shown_paths(opened.id).into_iter().min() else {
            return Durability::Absent;
        };

        let has_durable_name = names.has_durable_name(opened.id);
        match names.find(opened, self.offset, bytes) {
            Ok(Found::OnDisk) if has_durable_name => Durability::Durable(path),
            Ok(Found::OnDisk | Found::InCache) => Durability::Unsynced(path),
            Ok(Found::Nowhere) | Err(_) => Durability::Absent,
        }
    }
}

impl Drop for WatchedValue {
    fn drop(&mut self) {
        let head = self.value.head;
        let index = self.values.0.write();
        let mut index = index.unwrap_or_else(PoisonError::into_inner);

        if let Some(alike) = index.by_head.get_mut(&head) {
            alike.retain(|other| !Arc::ptr_eq(other, &self.value));
            if alike.is_empty() {
                index.by_head.remove(&head);
            }
        }

        let pair = [head[0], head[1]];
        if let Some(beginning) = index.beginnings.get_mut(&pair) {
            beginning.values -= 1;
            if beginning.values == 0 {
                index.beginnings.remove(&pair);
            }
        }
    }
}

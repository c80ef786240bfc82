//! Snapshots on disk. Each snapshot is one file, named `snapshot-` plus the index of its last
//! entry.
//!
//! ```text
//!  0 crc      u32  crc32c over everything after this field up to the data
//!  4 version  u32  2
//!  8 magic    8 bytes, "ordeal.s"
//! 16 node     u16
//! 18 origin   u16  0: taken by this node, 1: sent by a leader to replace the log
//! 20 members  u32  length of the configuration in bytes
//! 24 cluster  u64
//! 32 log      u64  random ID, drawn when the data directory was made
//! 40 index    u64  of the last entry that it covers
//! 48 term     u64  of that entry
//! 56 length   u64  length of the data in bytes
//! 64 whole    u32  crc32c over the data
//! 68 chunk    u32  bytes of data in a chunk; the last may be shorter
//! 72          u32  crc32c of each chunk
//!                  the configuration and the ID of the entry that set it (postcard), then the data
//! ```
//!
//! All numbers are little endian. The node saves a snapshot in this order:
//!
//! 1. It writes the file under another name and syncs the content.
//! 2. It renames the file and syncs the directory.
//! 3. It removes older snapshots and cuts the log.
//!
//! A chunk has 65,536 bytes. The encoded configuration begins with the ID of its entry. The data is
//! the state machine, as `kv::snapshot` encodes it.

use std::io;

use super::files::{Files, remove_if_there, remove_part};
use super::wal::record::{u32_at, u64_at};
use super::{Damage, Identity, OpenError};
use crate::bugs::{self, Bug};
use crate::raft::{LogId, Snapshot};

const HEADER: usize = 72;
const VERSION: u32 = 2;
const MAGIC: &[u8; 8] = b"ordeal.s";
const CHUNK: usize = 64 << 10;
const PREFIX: &str = "snapshot-";
/// Name of a snapshot while the storage thread writes it.
const MAKING: &str = "snapshot.tmp";
/// Name of a snapshot that was written in advance.
pub(super) const ASIDE: &str = "snapshot.aside";
/// Number of bytes written between two syncs. It is limited so that the log's own syncs do not wait
/// for all of a large snapshot.
const STRIDE: usize = 512 << 10;

/// A snapshot that was found on disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// The snapshot itself.
    pub snapshot: Snapshot,
    /// Whether a leader sent the snapshot to replace the whole log. If so, a starting node drops a
    /// log that does not connect to the snapshot.
    pub installed: bool,
}

/// Returns the file name of the snapshot whose last entry has this index.
pub fn name(index: u64) -> String {
    format!("{PREFIX}{index:020}")
}

/// Returns the index in a snapshot's file name, or `None` if the file is not a snapshot.
pub fn index(name: &str) -> Option<u64> {
    let number: u64 = name.strip_prefix(PREFIX)?.parse().ok()?;
    (self::name(number) == name).then_some(number)
}

/// Reads the newest snapshot and changes nothing on disk. Takes time linear in the snapshot's size.
///
/// # Errors
/// Returns [`OpenError::Damage`] if the snapshot is damaged. The log before it may already be gone,
/// so neither an older snapshot nor an empty state can replace it. Otherwise returns the operating
/// system's I/O error.
pub fn load(files: &dyn Files, identity: Identity) -> Result<Option<Found>, OpenError> {
    let newest = files.list()?.iter().filter_map(|name| index(name)).max();
    let Some(index) = newest else {
        return Ok(None);
    };
    let bytes = files.open(&name(index))?.read_all()?;
    let found = decode(&bytes, identity, index)
        .map_err(|(offset, what)| Damage::new(&name(index), offset as u64, what))?;
    Ok(Some(found))
}

/// Saves a snapshot and removes all others. A retry after an error starts from the beginning.
///
/// # Errors
/// Returns the operating system's I/O error. The newest snapshot on disk is still intact then.
pub fn save(
    files: &dyn Files,
    identity: Identity,
    snapshot: &Snapshot,
    installed: bool,
) -> io::Result<()> {
    write(files, MAKING, identity, snapshot, installed)?;
    publish(files, MAKING, snapshot.last)?;
    sweep(files, false)
}

/// Writes a snapshot that this node took, so that [`publish`] can rename it later. Changes nothing
/// else.
///
/// # Errors
/// Returns the operating system's I/O error.
pub(super) fn write_aside(
    files: &dyn Files,
    identity: Identity,
    snapshot: &Snapshot,
) -> io::Result<()> {
    write(files, ASIDE, identity, snapshot, false)
}

/// Makes the synced file `whole` the newest snapshot. [`sweep`] can then remove all others.
///
/// # Errors
/// Returns the operating system's I/O error. The newest snapshot on disk is still intact then.
pub(super) fn publish(files: &dyn Files, whole: &str, last: LogId) -> io::Result<()> {
    files.rename(whole, &name(last.index.0))?;
    files.sync_dir()
}

fn write(
    files: &dyn Files,
    name: &str,
    identity: Identity,
    snapshot: &Snapshot,
    installed: bool,
) -> io::Result<()> {
    remove_if_there(files, name)?;
    let header = encode(identity, snapshot, installed);
    let file = files.create(name)?;
    file.write_at(0, &header)?;
    let mut offset = header.len() as u64;
    for stride in snapshot.data.chunks(STRIDE) {
        file.write_at(offset, stride)?;
        file.sync()?;
        // The node has the snapshot in memory already.
        file.uncache();
        offset += stride.len() as u64;
    }
    file.sync()
}

/// Removes a part of an outdated snapshot. Returns false if there was none.
///
/// A power loss may undo this. The next start removes the rest then.
///
/// # Errors
/// Returns the operating system's I/O error.
pub(super) fn sweep_part(files: &dyn Files) -> io::Result<bool> {
    let names = files.list()?;
    let mut snapshots = names.iter().filter(|name| index(name).is_some());
    match (snapshots.next(), snapshots.next()) {
        (Some(oldest), Some(_)) => remove_part(files, oldest).map(|_| true),
        _ => Ok(false),
    }
}

/// Removes all snapshots except the newest. If `start` is true, it also removes unpublished
/// snapshots that an earlier process left.
///
/// # Errors
/// Returns the operating system's I/O error.
pub fn sweep(files: &dyn Files, start: bool) -> io::Result<()> {
    let names = files.list()?;
    let newest = names.iter().filter_map(|name| index(name)).max();
    let mut removed = false;
    for name in &names {
        let unfinished = start && (name == MAKING || name == ASIDE);
        if unfinished || index(name).is_some_and(|index| Some(index) < newest) {
            files.remove(name)?;
            removed = true;
        }
    }
    if removed {
        files.sync_dir()?;
    }
    Ok(())
}

/// Encodes everything that precedes the data.
fn encode(identity: Identity, snapshot: &Snapshot, installed: bool) -> Vec<u8> {
    let mut bytes = vec![0; HEADER];
    bytes[4..8].copy_from_slice(&VERSION.to_le_bytes());
    bytes[8..16].copy_from_slice(MAGIC);
    bytes[16..18].copy_from_slice(&identity.node.0.to_le_bytes());
    bytes[18] = u8::from(installed);
    // Serializing our own types into memory cannot fail.
    let configured = postcard::to_vec(&snapshot.configured).unwrap_or_default();
    bytes[20..24].copy_from_slice(&(configured.len() as u32).to_le_bytes());
    bytes[24..32].copy_from_slice(&identity.cluster.to_le_bytes());
    bytes[32..40].copy_from_slice(&identity.log.to_le_bytes());
    bytes[40..48].copy_from_slice(&snapshot.last.index.0.to_le_bytes());
    bytes[48..56].copy_from_slice(&snapshot.last.term.0.to_le_bytes());
    bytes[56..64].copy_from_slice(&(snapshot.data.len() as u64).to_le_bytes());
    bytes[64..68].copy_from_slice(&crc32c::crc32c(&snapshot.data).to_le_bytes());
    bytes[68..72].copy_from_slice(&(CHUNK as u32).to_le_bytes());
    for chunk in snapshot.data.chunks(CHUNK) {
        bytes.extend_from_slice(&crc32c::crc32c(chunk).to_le_bytes());
    }
    bytes.extend_from_slice(&configured);
    let crc = crc32c::crc32c(&bytes[4..]);
    bytes[..4].copy_from_slice(&crc.to_le_bytes());
    bytes
}

/// Returns whether a planted bug accepts a damaged snapshot.
fn is_unchecked() -> bool {
    bugs::on(Bug::SnapshotNoChecksum) || bugs::on(Bug::CorruptSnapshotStartsEmpty)
}

fn decode(bytes: &[u8], identity: Identity, index: u64) -> Result<Found, (usize, &'static str)> {
    if bytes.len() < HEADER {
        return Err((bytes.len(), "the file ends within the snapshot's header"));
    }
    if &bytes[8..16] != MAGIC {
        return Err((8, "no snapshot begins here"));
    }
    if u32_at(bytes, 4) != VERSION {
        return Err((
            4,
            "the snapshot has a format that this version does not know",
        ));
    }
    let short = (bytes.len(), "the file ends within the snapshot");
    let size = usize::try_from(u64_at(bytes, 56)).map_err(|_| short)?;
    let table = size.div_ceil(CHUNK).checked_mul(4).ok_or(short)?;
    let members = HEADER.checked_add(table).ok_or(short)?;
    let start = members
        .checked_add(u32_at(bytes, 20) as usize)
        .ok_or(short)?;
    let head = bytes.get(..start).ok_or(short)?;
    if crc32c::crc32c(&head[4..]) != u32_at(head, 0) {
        return Err((0, "the snapshot's header does not match its checksum"));
    }
    let data = &bytes[start..];
    for (number, chunk) in data.chunks(CHUNK).take(size.div_ceil(CHUNK)).enumerate() {
        if crc32c::crc32c(chunk) != u32_at(head, HEADER + 4 * number) && !is_unchecked() {
            let offset = start + number * CHUNK;
            return Err((
                offset,
                "a chunk of the snapshot does not match its checksum",
            ));
        }
    }
    if data.len() != size {
        return Err((
            start + size.min(data.len()),
            "the snapshot has another length than it says",
        ));
    }
    if crc32c::crc32c(data) != u32_at(head, 64) && !is_unchecked() {
        return Err((start, "the snapshot does not match its checksum"));
    }
    let Ok(configured) = postcard::from_bytes_exact(&head[members..]) else {
        return Err((members, "the snapshot's configuration cannot be read"));
    };
    let found = Found {
        snapshot: Snapshot {
            last: LogId::new(u64_at(head, 40), u64_at(head, 48)),
            configured,
            data: data.into(),
        },
        installed: head[18] == 1,
    };
    if found.snapshot.last.index.0 != index
        || (head != encode(identity, &found.snapshot, found.installed) && !is_unchecked())
    {
        return Err((
            16,
            "the snapshot belongs to another node, cluster or position",
        ));
    }
    Ok(found)
}

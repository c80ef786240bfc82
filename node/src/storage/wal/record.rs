//! The encoding of one log entry: a header of 40 bytes, the payload, and zeros that fill the record
//! up to a multiple of 8 bytes.
//!
//! ```text
//!  0 crc       u32  crc32c over the segment's id and everything after this field, padding included
//!  4 previous  u32  crc of the record before; for the first record, crc of the segment's header
//!  8 length    u32  length of the payload in bytes
//! 12 kind      u8   1 no-op, 2 command, 3 configuration (postcard)
//! 13 mark      3 bytes, a5 52 57
//! 16 index     u64
//! 24 term      u64
//! 32 floor     u32  all bytes below this offset were synced before this record was written
//! 36 life      u32  lower half of the segment's id; differs in old records of a reused file
//! ```
//!
//! All numbers are little endian. Each checksum covers the checksum of the record before. A record
//! is therefore valid only after the same records that preceded it when it was written.
//!
//! The floor distinguishes a torn tail from damage: a valid record proves that everything below its
//! floor was once on disk.
//!
//! # Payloads
//!
//! A **configuration** payload has three lists of `u16` (voters, outgoing voters, learners) and a
//! map from node id (`u16`) to address. A **command** payload has `token?` (session and sequence
//! number), then a numbered variant:
//!
//! | type | variants |
//! |---|---|
//! | command | 0 put (`key`, `value`); 1 delete (`key`); 2 compare-and-set (`key`, `expected?`, `new?`); 3 compare-and-set by revision (`key`, `revision`, `new?`); 4 one operation; 5 transaction (three lists: compares, success operations, failure operations); 6 open session (`lifetime`); 7 close session (`session`); 8 grant lease (`ttl_ms`); 9 renew (`lease`); 10 revoke (`lease`); 11 clock (`now_ms`) |
//! | operation | 0 get (`key`); 1 put (`key`, `value`, `lease?`); 2 delete (`key`); 3 append (`key`, `value`); 4 add (`key`, `by` i64) |
//! | compare | 0 value (`key`, `value?`); 1 revision (`key`, `revision`) |

use std::borrow::Cow;
use std::sync::Arc;

use crate::bugs::{self, Bug};
use crate::raft::{Entry, LogId, Payload};

/// Length of a record's header, in bytes.
pub const HEADER: usize = 40;
/// Alignment of records: each begins at a multiple of this number of bytes.
pub const ALIGN: usize = 8;

const MARK: [u8; 3] = [0xa5, 0x52, 0x57];
const NOOP: u8 = 1;
const COMMAND: u8 = 2;
const CONFIGURATION: u8 = 3;

/// A record with a correct checksum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// Checksum of this record. The next record is chained to it.
    pub crc: u32,
    /// Checksum of the record before.
    pub previous: u32,
    /// Offset in the segment below which all bytes were synced before this record was written.
    pub floor: u32,
    /// Offset in the segment where the record ends.
    pub end: usize,
    /// The log entry in the record.
    pub entry: Entry,
}

/// Reason why bytes are not a valid record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The bytes may be a record that a power loss tore.
    Unreadable(&'static str),
    /// The checksum is correct, so a node wrote this record, but it does not belong here.
    Misplaced(&'static str),
}

/// Returns the number of bytes that an entry takes in the log.
pub fn size(entry: &Entry) -> usize {
    (HEADER + payload(entry).1.len()).next_multiple_of(ALIGN)
}

/// Appends an entry's record to `bytes` and returns its checksum.
pub fn encode(bytes: &mut Vec<u8>, segment: u64, previous: u32, floor: u32, entry: &Entry) -> u32 {
    let (kind, payload) = payload(entry);
    let start = bytes.len();
    bytes.reserve(size(entry));
    bytes.extend_from_slice(&[0; 4]);
    bytes.extend_from_slice(&previous.to_le_bytes());
    // The API's limits keep a command far below 4 GiB.
    bytes.extend_from_slice(&(payload.len() as u32).to_le_bytes());
    bytes.push(kind);
    bytes.extend_from_slice(&MARK);
    bytes.extend_from_slice(&entry.id.index.0.to_le_bytes());
    bytes.extend_from_slice(&entry.id.term.0.to_le_bytes());
    bytes.extend_from_slice(&floor.to_le_bytes());
    bytes.extend_from_slice(&life(segment));
    bytes.extend_from_slice(&payload);
    bytes.resize(start + size(entry), 0);
    let crc = checksum(segment, &bytes[start + 4..]);
    bytes[start..start + 4].copy_from_slice(&crc.to_le_bytes());
    crc
}

/// Decodes the record that begins at `offset`.
///
/// # Errors
/// Returns a [`Fault`] with a readable description.
pub fn decode(bytes: &[u8], segment: u64, offset: usize) -> Result<Record, Fault> {
    let rest = bytes.get(offset..).unwrap_or_default();
    let Some(header) = rest.get(..HEADER) else {
        return Err(Fault::Unreadable("the file ends within a record's header"));
    };
    let Some(end) = claimed_end(bytes, segment, offset) else {
        return Err(Fault::Unreadable("no record begins here"));
    };
    let length = u32_at(header, 8) as usize;
    let Some(record) = bytes.get(offset..end) else {
        return Err(Fault::Unreadable("the file ends within a record"));
    };
    let crc = u32_at(header, 0);
    if checksum(segment, &record[4..]) != crc && !bugs::on(Bug::TornTailNoCrc) {
        return Err(Fault::Unreadable("the record's checksum is wrong"));
    }
    let payload = match header[12] {
        NOOP => Payload::Noop,
        COMMAND => Payload::Command(Arc::from(&record[HEADER..HEADER + length])),
        CONFIGURATION => match postcard::from_bytes_exact(&record[HEADER..HEADER + length]) {
            Ok(configuration) => Payload::Configuration(Arc::new(configuration)),
            _ => {
                return Err(Fault::Misplaced(
                    "the record's configuration is one that only a newer version can read",
                ));
            }
        },
        _ => {
            return Err(Fault::Misplaced(
                "the record is of a kind that only a newer version knows",
            ));
        }
    };
    Ok(Record {
        crc,
        previous: u32_at(header, 4),
        floor: u32_at(header, 32),
        end,
        entry: Entry {
            id: LogId::new(u64_at(header, 16), u64_at(header, 24)),
            payload,
        },
    })
}

/// Returns the kind of an entry and its encoded payload.
fn payload(entry: &Entry) -> (u8, Cow<'_, [u8]>) {
    match &entry.payload {
        Payload::Noop => (NOOP, Cow::Borrowed(&[])),
        Payload::Command(command) => (COMMAND, Cow::Borrowed(command)),
        Payload::Configuration(configuration) => {
            // Serializing our own types into memory cannot fail.
            let bytes = postcard::to_vec(configuration).unwrap_or_default();
            (CONFIGURATION, Cow::Owned(bytes))
        }
    }
}

/// Returns the offset where the record at `offset` ends according to its header. This may be after
/// the end of the file. Returns `None` if there is no record header of this segment at `offset`.
pub fn claimed_end(bytes: &[u8], segment: u64, offset: usize) -> Option<usize> {
    let header = bytes.get(offset..)?.get(..HEADER)?;
    let ours = header[13..16] == MARK && header[36..40] == life(segment);
    let size = (HEADER + u32_at(header, 8) as usize).next_multiple_of(ALIGN);
    ours.then_some(offset + size)
}

/// Returns the lower half of a segment's ID. The ID contains the segment's number times an odd
/// number. Two segments therefore share this half only if their numbers differ by a multiple of
/// 2^32.
fn life(segment: u64) -> [u8; 4] {
    (segment as u32).to_le_bytes()
}

fn checksum(segment: u64, bytes: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&segment.to_le_bytes()), bytes)
}

pub(in crate::storage) fn u32_at(bytes: &[u8], offset: usize) -> u32 {
    let mut number = [0; 4];
    number.copy_from_slice(&bytes[offset..offset + 4]);
    u32::from_le_bytes(number)
}

pub(in crate::storage) fn u64_at(bytes: &[u8], offset: usize) -> u64 {
    let mut number = [0; 8];
    number.copy_from_slice(&bytes[offset..offset + 8]);
    u64::from_le_bytes(number)
}

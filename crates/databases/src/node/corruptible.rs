//! Choice of a byte in a node's data folder that the node cannot do without.
//!
//! It relies on the file names and formats in the node's documentation.

use std::path::{Path, PathBuf};

/// Length of a segment's header in bytes. One checksum covers the whole header.
const HEADER: usize = 64;
/// Length of a record's header in bytes.
const RECORD: usize = 40;
/// Factor between a segment's number and its id.
const IDS: u64 = 0x9e37_79b9_7f4a_7c15;
/// Bytes 13 to 15 of every record.
const MARK: [u8; 3] = [0xa5, 0x52, 0x57];

/// Chooses a byte that was certainly synced and is covered by a checksum. `None` if there are no files yet.
///
/// The byte is in the newest snapshot or in any segment of the log.
pub(super) fn byte(folder: &Path, draw: u64) -> Option<(PathBuf, u64)> {
    let mut names: Vec<String> = std::fs::read_dir(folder)
        .ok()?
        .filter_map(|entry| entry.ok()?.file_name().into_string().ok())
        .collect();
    names.sort();
    let with = |prefix: &str| {
        let numbered = |name: &&String| {
            name.strip_prefix(prefix)
                .is_some_and(|number| number.bytes().all(|byte| byte.is_ascii_digit()))
        };
        names.iter().filter(numbered).collect::<Vec<_>>()
    };
    let (segments, snapshots) = (with("wal-"), with("snapshot-"));
    let rest = draw / 2;
    if let Some(snapshot) = snapshots.last()
        && draw.is_multiple_of(2)
    {
        let file = folder.join(snapshot);
        let length = std::fs::metadata(&file).ok()?.len().max(1);
        return Some((file, rest % length));
    }
    let sure = segments.iter().enumerate().filter_map(|(position, name)| {
        let file = folder.join(name);
        let is_last = position + 1 == segments.len();
        let end = match synced(&std::fs::read(&file).ok()?, is_last) {
            // The header of a last segment without records may be unfinished.
            0 if position > 0 => return None,
            0 => HEADER,
            end => end,
        };
        Some((file, end as u64))
    });
    let sure: Vec<(PathBuf, u64)> = sure.collect();
    let count = sure.len() as u64;
    let (file, end) = sure.get((rest % count.max(1)) as usize)?;
    Some((file.clone(), rest / count % end))
}

/// Returns the position up to which a segment was certainly synced, or 0 if its records do not prove that.
///
/// A segment is whole before the next one begins. In the last segment each record names the position up to which
/// everything was synced before.
fn synced(bytes: &[u8], is_last: bool) -> usize {
    let number = |at: usize| {
        let bytes = bytes.get(at..at + 4)?;
        Some(u32::from_le_bytes(bytes.try_into().ok()?) as usize)
    };
    // A reused file still has old records, which the node does not need. They have another `life`.
    let life = life(bytes);
    let (mut end, mut floor) = (HEADER, 0);
    while bytes.get(end + 13..end + 16) == Some(&MARK[..]) && number(end + 36) == life {
        let Some((length, below)) = number(end + 8).zip(number(end + 32)) else {
            break;
        };
        floor = floor.max(below);
        end += (RECORD + length).next_multiple_of(8);
    }
    match is_last {
        true if floor > HEADER => floor,
        true => 0,
        false => end.min(bytes.len()),
    }
}

/// Returns the `life` of a segment's records: the lower half of the segment's id, which its header determines.
fn life(bytes: &[u8]) -> Option<usize> {
    let number = |at: usize| Some(u64::from_le_bytes(bytes.get(at..at + 8)?.try_into().ok()?));
    let (log, sequence) = (number(32)?, number(40)?);
    let id = log.wrapping_add(sequence.wrapping_mul(IDS));
    Some(id as u32 as usize)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Creates a segment. Each record has a payload of 8 bytes and this floor.
    fn segment(floors: &[u32]) -> Vec<u8> {
        let mut bytes = vec![0; HEADER];
        bytes[32] = 5;
        for floor in floors {
            let mut record = [0; RECORD + 8];
            record[8] = 8;
            record[13..16].copy_from_slice(&MARK);
            record[32..36].copy_from_slice(&floor.to_le_bytes());
            record[36] = 5;
            bytes.extend(record);
        }
        bytes.resize(1000, 0);
        bytes
    }

    #[test]
    fn only_bytes_that_were_synced_are_chosen() {
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(byte(folder.path(), 0), None);
        let make = |name: &str, bytes: Vec<u8>| std::fs::write(folder.path().join(name), bytes);
        make("hard-state", vec![0; 100]).unwrap();
        make("spare-0000000001", vec![0; 100]).unwrap();
        make("wal-0000000002", segment(&[])).unwrap();
        // Returns the last byte that is chosen in each file.
        let chosen = || {
            let draws = (1..8000).step_by(2);
            let mut ends = std::collections::BTreeMap::new();
            for (file, offset) in draws.map(|draw| byte(folder.path(), draw).unwrap()) {
                let name = file.file_name().unwrap().to_string_lossy().into_owned();
                let end = ends.entry(name).or_insert(0);
                *end = offset.max(*end);
            }
            ends.into_iter().collect::<Vec<_>>()
        };
        let in_segment = |number: u8, end: u64| (format!("wal-000000000{number}"), end);
        assert_eq!(chosen(), [in_segment(2, 63)]);
        // The file was another segment before, and has no new records yet.
        let mut reused = segment(&[64, 64, 112]);
        reused[40] = 1;
        make("wal-0000000002", reused).unwrap();
        assert_eq!(chosen(), [in_segment(2, 63)]);
        make("wal-0000000002", segment(&[64, 64, 112])).unwrap();
        assert_eq!(chosen(), [in_segment(2, 111)]);
        make("wal-0000000003", segment(&[64])).unwrap();
        assert_eq!(chosen(), [in_segment(2, 64 + 3 * 48 - 1)]);
        make("wal-0000000003", segment(&[64, 112])).unwrap();
        assert_eq!(chosen(), [in_segment(2, 207), in_segment(3, 111)]);
        make("snapshot-00000000000000000007", vec![0; 100]).unwrap();
        make("snapshot.tmp", Vec::new()).unwrap();
        let snapshot = folder.path().join("snapshot-00000000000000000007");
        assert_eq!(byte(folder.path(), 4), Some((snapshot, 2)));
    }
}

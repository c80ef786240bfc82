//! Generates short sequences of calls.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

use disk_model::PAGE;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use rustix::fs::{FallocateFlags, RenameFlags};

use super::files::{NAMES, UNALIGNED, prepare};
use crate::disk::tests::calls::Call;
use crate::disk::tests::seeds;

/// Draws few calls on small files, so that random power losses meet each possible state.
fn draw(seed: u64) -> Vec<Call> {
    let rng = &mut StdRng::seed_from_u64(seed);
    let open = |slot, path, flags| Call::Open {
        slot,
        path,
        flags: libc::O_RDWR | libc::O_CREAT | flags,
    };
    let mut calls = vec![open(0, "a".into(), 0), open(1, "b".into(), 0)];
    for byte in 2..rng.random_range(5..14) {
        let [one, other] = [(); 2].map(|()| PathBuf::from(NAMES.choose(rng).unwrap()));
        let slot = rng.random_range(0..2);
        let offset = rng.random_range(0..8) * 1000;
        let length = *[20, 1000, 4096].choose(rng).unwrap();
        let write = |slot, offset| Call::Write {
            slot,
            offset,
            byte,
            length,
        };
        let hole = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
        calls.extend(match rng.random_range(0..22) {
            0..6 => vec![write(slot, offset)],
            6..8 => vec![open(2, one, libc::O_TRUNC), write(2, 0), Call::Close(2)],
            // ext4 itself can lose a synchronous write between the durable end of a file and an unsynced append.
            8 => vec![
                open(2, one, libc::O_DSYNC | libc::O_APPEND),
                write(2, 0),
                Call::Close(2),
            ],
            9 => vec![
                open(2, one, libc::O_DSYNC),
                Call::Write {
                    slot: 2,
                    offset: 0,
                    byte,
                    length: 20,
                },
                Call::Close(2),
            ],
            10 => vec![Call::Close(slot), open(slot, one, 0)],
            11..14 => vec![Call::Sync {
                slot,
                only_data: rng.random(),
            }],
            14 => vec![Call::SyncFolder(one.parent().unwrap().into())],
            15 => vec![Call::Resize(slot, offset)],
            16 => vec![Call::Allocate(
                slot,
                *[FallocateFlags::empty(), hole].choose(rng).unwrap(),
                offset,
                4096,
            )],
            17 => vec![Call::Remove(one)],
            18 => vec![Call::Link(one, other)],
            19 => vec![Call::Chmod(slot, 0o600)],
            _ => vec![Call::Rename(one, other, RenameFlags::empty())],
        });
    }
    calls
}

/// Returns the ways in which a store prepares a log, renames it, and then syncs a record with `fdatasync`. Whether the
/// rename survives depends on the extents below the record, and random calls rarely get that far.
fn renamed_logs() -> Vec<Vec<Call>> {
    let punch_hole = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
    let zeros = Call::Write {
        slot: 0,
        offset: 0,
        byte: 0,
        length: 16_384,
    };
    let preparations = [
        vec![Call::Allocate(0, FallocateFlags::empty(), 0, 16_384)],
        vec![Call::Resize(0, 16_384)],
        vec![zeros.clone()],
        vec![zeros, Call::Allocate(0, punch_hole, 8192, 4096)],
    ];

    let mut sequences = Vec::new();
    for preparation in preparations {
        let mut calls = vec![Call::Open {
            slot: 0,
            path: "a".into(),
            flags: libc::O_RDWR,
        }];
        calls.extend(preparation);
        calls.extend([
            Call::Sync {
                slot: 0,
                only_data: false,
            },
            Call::Rename("a".into(), "d/c".into(), RenameFlags::empty()),
            Call::Write {
                slot: 0,
                offset: 9000,
                byte: 2,
                length: 20,
            },
            Call::Sync {
                slot: 0,
                only_data: true,
            },
        ]);
        sequences.push(calls);
    }
    sequences
}

pub(super) fn sequences() -> Vec<Vec<Call>> {
    let random = (0..seeds(100)).map(draw);
    renamed_logs().into_iter().chain(random).collect()
}

/// Rounds the offsets and lengths of a call to whole pages.
pub(super) fn align(call: &mut Call) {
    match call {
        Call::Write { offset, length, .. } => {
            *offset -= *offset % PAGE;
            *length = length.next_multiple_of(PAGE as usize);
        }
        Call::Resize(_, length) => *length = length.next_multiple_of(PAGE),
        Call::Allocate(_, _, offset, _) => *offset -= *offset % PAGE,
        _ => {}
    }
}

/// Returns the calls up to the last sync. A later call may start a write-back, which the loop device finishes at once.
/// A drive may lose power before that.
pub(super) fn until_last_sync(calls: &[Call]) -> &[Call] {
    let mut end = 0;
    for (position, call) in calls.iter().enumerate() {
        match call {
            Call::Sync { .. } | Call::SyncFolder(_) => end = position + 1,
            // The next call is the synchronous write.
            Call::Open { flags, .. } if flags & libc::O_DSYNC != 0 => end = position + 2,
            _ => {}
        }
    }
    &calls[..end]
}

/// Returns true if a synced file loses its last name, and another sync follows. Btrfs can then drop that file from its log
/// although the removal is not durable, so the name leads to older data than a completed sync had promised. No program can
/// guard against that, and so no model has such a state.
pub(super) fn syncs_after_removal_of_synced_file(calls: &[Call]) -> bool {
    let directory = tempfile::tempdir().unwrap();
    let mut program = prepare(directory.path(), UNALIGNED);
    let mut synchronous_slots = BTreeSet::new();
    let mut synced = Vec::new();

    for call in calls {
        if program.run(call).is_err() {
            continue;
        }
        let slot = match call {
            Call::Open { slot, flags, .. } => {
                synchronous_slots.remove(slot);
                synchronous_slots.extend((flags & libc::O_DSYNC != 0).then_some(*slot));
                continue;
            }
            Call::Write { slot, .. } if synchronous_slots.contains(slot) => Some(*slot),
            Call::Sync { slot, .. } => Some(*slot),
            Call::SyncFolder(_) => None,
            _ => continue,
        };

        let is_removed = |file: &std::fs::File| file.metadata().unwrap().nlink() == 0;
        if synced.iter().any(is_removed) {
            return true;
        }
        let file = slot.and_then(|slot| program.slots[slot].as_ref());
        synced.extend(file.map(|file| file.try_clone().unwrap()));
    }
    false
}

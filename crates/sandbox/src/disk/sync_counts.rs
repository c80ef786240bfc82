//! Counts how a program syncs each kind of file. The last calls on one file can mislead: it may be too new for its first
//! sync, or only its header may get one.

use std::collections::BTreeMap;
use std::path::Path;

pub use sandbox_types::disk::SyncCounts;

use super::call_log::{Entry, Outcome, WHOLE_DISK};
use super::patterns::pattern;
use super::steps::DiskCall;

/// Adds the calls before one crash to the counts of their patterns. Other patterns are left out.
pub(super) fn add<'a>(
    calls: impl Iterator<Item = &'a Entry>,
    by_pattern: &mut BTreeMap<String, SyncCounts>,
) {
    let mut waiting: BTreeMap<&Path, u64> = BTreeMap::new();
    let mut synced = Vec::new();

    for entry in calls.filter(|entry| entry.outcome == Outcome::Done) {
        let path = entry.path.as_path();
        match entry.call {
            DiskCall::Write => *waiting.entry(path).or_default() += 1,
            DiskCall::Sync if path == Path::new(WHOLE_DISK) => {
                synced.extend(std::mem::take(&mut waiting));
            }
            DiskCall::Sync => synced.extend(waiting.remove_entry(path)),
            DiskCall::Rename | DiskCall::Delete => {
                let moved = entry.from.as_deref().and_then(|from| waiting.remove(from));
                waiting.remove(path);
                waiting.extend(moved.map(|writes| (path, writes)));
            }
            _ => {}
        }
    }

    for (path, writes) in synced {
        if let Some(counts) = by_pattern.get_mut(&pattern(path)) {
            counts.syncs += 1;
            counts.synced += writes;
        }
    }
    for (path, writes) in waiting {
        if let Some(counts) = by_pattern.get_mut(&pattern(path)) {
            counts.unsynced += writes;
        }
    }
}

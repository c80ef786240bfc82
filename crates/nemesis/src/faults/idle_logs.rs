//! Finds the logs that a node's latest writes have passed by, such as those of other shards.
//!
//! Any byte of such a log may belong to its last record. Damage there looks like a torn write, which a database rightly
//! drops.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use sandbox::disk;

/// A file with its times.
struct Dated {
    path: PathBuf,
    /// `None` if the file system does not record it.
    created: Option<SystemTime>,
    modified: Option<SystemTime>,
}

/// Returns the logs in a folder that have been idle since a moment.
pub(super) fn since(folder: &Path, moment: SystemTime) -> BTreeSet<PathBuf> {
    let files = stdx::files::below(folder).unwrap_or_default();
    let dated = files.into_iter().map(|(path, metadata)| Dated {
        path,
        created: metadata.created().ok(),
        modified: metadata.modified().ok(),
    });
    among(dated.collect(), moment)
}

/// A full segment or an old snapshot gets no write once its successor exists. Logs of shards get theirs side by side.
fn among(files: Vec<Dated>, moment: SystemTime) -> BTreeSet<PathBuf> {
    let (busy, idle): (Vec<_>, Vec<_>) = files
        .into_iter()
        .partition(|file| file.modified > Some(moment));

    let mut oldest_busy = BTreeMap::new();
    for file in busy {
        let oldest = oldest_busy
            .entry(disk::pattern(&file.path))
            .or_insert(file.created);
        *oldest = file.created.min(*oldest);
    }

    let was_written_beside = |file: &Dated| {
        let created = oldest_busy.get(&disk::pattern(&file.path));
        created.is_some_and(|created| *created < file.modified)
    };
    idle.into_iter()
        .filter(was_written_beside)
        .map(|file| file.path)
        .collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn the_log_of_another_shard_is_idle_but_a_full_segment_or_a_snapshot_is_not() {
        let at = |second| SystemTime::UNIX_EPOCH + Duration::from_secs(second);
        let files = [
            ("shard-1", 1, 8),
            ("shard-2", 2, 11),
            ("segment-1", 1, 5),
            ("segment-2", 5, 11),
            ("snapshot-1", 7, 8),
        ];
        let files = files.map(|(name, created, modified)| Dated {
            path: name.into(),
            created: Some(at(created)),
            modified: Some(at(modified)),
        });

        assert_eq!(
            among(files.into(), at(10)),
            BTreeSet::from(["shard-1".into()])
        );
    }
}

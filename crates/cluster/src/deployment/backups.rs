//! Gives each backup a directory, and keeps the few that are most worth a restore.

use std::cmp::Reverse;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::Instant;

use workloads::allowances::When;

use crate::deployment::BoxFuture;
use records::node::NodeId;
use records::run::backups::Backup;
use records::run::copies::Outcome;
use stdx::clock::nanos;
use stdx::files;
use stdx::sparse_files::disk_use;
use stdx::sync::lock;

/// Name of the action that the table `[backup]` adds.
pub const BACKUP: &str = "backup";
/// Most backups on the disk, and their most bytes. The newest stays whatever its size.
const MOST_KEPT: usize = 6;
const MOST_BYTES: u64 = 500_000_000;

/// The backups of a deployment. One that was made for a restore has just that backup.
pub trait Backups: Send + Sync {
    /// Returns their directories.
    fn archive(&self) -> &Archive;

    /// Returns when a backup may lack acknowledged writes.
    fn may_lag(&self) -> When;

    /// Returns true if the nodes begin with the backup in their files.
    fn is_in_files(&self) -> bool;

    /// Returns why the restore into the files of a node has failed, if it has.
    fn failed_restore(&self) -> Option<Outcome>;

    /// Restores the backup into the cluster, which has started, unless its files have it already.
    fn finish_restore(&self) -> BoxFuture<'_, Result<(), Outcome>>;
}

/// The directories of the backups.
pub struct Archive {
    directory: PathBuf,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    begun: u32,
    taken: usize,
    /// Backups with their bytes, in the order of [`rank`].
    kept: Vec<(Backup, u64)>,
    /// The newest try, if it has not succeeded.
    failed: Option<Backup>,
    /// Its error, if the recovered cluster could take no backup either.
    lasting_error: Option<String>,
}

/// A backup in progress. Its directory is deleted unless it succeeds.
pub struct Attempt<'a> {
    archive: &'a Archive,
    run_began: Instant,
    pub backup: Backup,
}

impl Archive {
    pub fn new(directory: PathBuf) -> Archive {
        Archive {
            directory,
            state: Mutex::default(),
        }
    }

    pub fn path(&self, number: u32) -> PathBuf {
        self.directory.join(number.to_string())
    }

    pub fn begin(&self, node: NodeId, run_began: Instant) -> io::Result<Attempt<'_>> {
        let mut state = lock(&self.state);
        state.begun += 1;

        // The command runs as the user of its node.
        let path = self.path(state.begun);
        fs::create_dir(&path)?;
        fs::set_permissions(path, Permissions::from_mode(0o777))?;

        let began_ns = nanos(run_began.elapsed());
        let backup = Backup {
            number: state.begun,
            node: node.to_string(),
            began_ns,
            ended_ns: began_ns,
        };
        state.failed = Some(backup.clone());
        Ok(Attempt {
            archive: self,
            run_began,
            backup,
        })
    }

    /// Returns the number of backups that reported success.
    pub fn taken(&self) -> usize {
        lock(&self.state).taken
    }

    /// Returns true if the newest try has not succeeded.
    pub fn has_last_failed(&self) -> bool {
        lock(&self.state).failed.is_some()
    }

    /// Notes that the recovered cluster takes no backup either.
    pub fn note_broken(&self, error: String) {
        lock(&self.state).lasting_error = Some(error);
    }

    /// Returns the last try of such a cluster, and its error.
    pub fn broken(&self) -> Option<(Backup, String)> {
        let state = lock(&self.state);
        state.failed.clone().zip(state.lasting_error.clone())
    }

    /// Returns those that are still there, in the order in which to restore them.
    pub fn kept(&self) -> Vec<Backup> {
        lock(&self.state)
            .kept
            .iter()
            .map(|(backup, _)| backup.clone())
            .collect()
    }

    fn add(&self, backup: Backup) {
        let bytes = disk_use(&self.path(backup.number));
        let mut state = lock(&self.state);
        state.taken += 1;
        state
            .failed
            .take_if(|failed| failed.number <= backup.number);
        state.kept.push((backup, bytes));
        rank(&mut state.kept);

        let is_too_much = |kept: &[(Backup, u64)]| {
            let bytes: u64 = kept.iter().map(|(_, bytes)| bytes).sum();
            kept.len() > MOST_KEPT || kept.len() > 1 && bytes > MOST_BYTES
        };
        while is_too_much(&state.kept)
            && let Some((last, _)) = state.kept.pop()
        {
            self.delete(last.number);
        }
    }

    fn delete(&self, number: u32) {
        // Ignore an error: the end of the run tries again.
        let _ = files::remove(&self.path(number));
    }
}

/// The newest backup owes the most writes. The slowest has met a fault, or the most changes. The quickest has left the
/// database the least time to flush by itself. The rest are a fair sample.
fn rank(kept: &mut [(Backup, u64)]) {
    kept.sort_by_key(|(backup, _)| Reverse(backup.number));
    if let [_, others @ ..] = kept {
        others.sort_by_key(|(backup, _)| Reverse(backup.ended_ns - backup.began_ns));
    }
    if let [_, _, others @ ..] = kept {
        others.reverse();
    }
    if let [_, _, _, rest @ ..] = kept {
        rest.sort_by_key(|(backup, _)| crc32c::crc32c(&backup.began_ns.to_le_bytes()));
    }
}

impl Attempt<'_> {
    pub fn succeed(self) {
        let ended_ns = nanos(self.run_began.elapsed());
        self.archive.add(Backup {
            ended_ns,
            ..self.backup.clone()
        });
    }
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        let number = self.backup.number;
        if self.archive.kept().iter().all(|kept| kept.number != number) {
            self.archive.delete(number);
        }
    }
}

#[test]
fn only_a_few_backups_stay_with_the_newest_slowest_and_quickest_first() {
    let directory = tempfile::tempdir().unwrap();
    let archive = Archive::new(directory.path().into());

    for number in 1..=20 {
        let attempt = archive.begin(NodeId(1), Instant::now()).unwrap();
        let ended_ns = attempt.backup.began_ns + (number + 12) % 20;
        if number < 20 {
            archive.add(Backup {
                ended_ns,
                ..attempt.backup.clone()
            });
        }
    }

    let kept: Vec<u32> = archive.kept().iter().map(|backup| backup.number).collect();
    assert_eq!(kept[..3], [19, 7, 8]);
    assert_eq!(archive.taken(), 19);
    assert!(kept.iter().all(|number| archive.path(*number).is_dir()));
    assert_eq!(fs::read_dir(&directory).unwrap().count(), MOST_KEPT);
}

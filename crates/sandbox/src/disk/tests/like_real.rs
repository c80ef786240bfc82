//! The same random calls on a real file system and on a disk. The disk must be able to lose what the real one loses.
//!
//! The real one is on a loop device. A copy of its image, taken while it is mounted, is what a power loss leaves.

use std::collections::BTreeMap;
use std::process::Command;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use rustix::fs::{FallocateFlags, RenameFlags};

use super::calls::{Call, Program};
use super::*;

/// Power losses after which a state counts as impossible.
const MOST_TRIES: u64 = 10_000;
const NAMES: [&str; 3] = ["a", "b", "d/c"];

/// Content of each file, as runs of one byte with their lengths.
type State = BTreeMap<&'static str, Vec<(u8, usize)>>;

fn state(root: &Path) -> State {
    let runs = |bytes: Vec<u8>| {
        bytes
            .chunk_by(u8::eq)
            .map(|run| (run[0], run.len()))
            .collect()
    };
    let file = |name| Some((name, runs(fs::read(root.join(name)).ok()?)));
    NAMES.into_iter().filter_map(file).collect()
}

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
        let (slot, offset) = (rng.random_range(0..2), rng.random_range(0..8) * 1000);
        let length = *[20, 1000, 4096].choose(rng).unwrap();
        let write = |slot, offset| Call::Write {
            slot,
            offset,
            byte,
            length,
        };
        let hole = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
        calls.extend(match rng.random_range(0..21) {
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
            _ => vec![Call::Rename(one, other, RenameFlags::empty())],
        });
    }
    calls
}

/// Makes the first files, lets `settle` make them durable, and runs the calls.
fn play(root: &Path, calls: &[Call], settle: impl Fn()) -> Program {
    fs::create_dir_all(root.join("d")).unwrap();
    for name in NAMES {
        let _ = fs::remove_file(root.join(name));
    }
    fs::write(root.join("a"), [1; 6000]).unwrap();
    fs::write(root.join("b"), [1; 20]).unwrap();
    settle();
    let mut program = Program::new(root.into());
    for call in calls {
        // A call on a missing name fails on both sides.
        let _ = program.run(call);
    }
    program
}

fn shell(directory: &Path, script: &str) {
    let status = Command::new("sh")
        .args(["-ec", script])
        .current_dir(directory)
        .status();
    assert!(status.unwrap().success(), "{script}");
}

/// Returns the files of `real` that no power loss leaves with that content and beside the same names.
fn impossible(model: DiskModel, calls: &[Call], real: &State) -> Option<State> {
    let (directory, disk) = mounted_as(model).unwrap();
    let (root, mut missing) = (directory.path().join("n1"), real.clone());
    for seed in 0..MOST_TRIES {
        drop(play(&root, calls, || disk.settle()));
        disk.lose_power(if seed == 0 { Loss::All } else { Loss::Some }, seed)
            .unwrap();
        let left = state(disk.below());
        if left.keys().eq(real.keys()) {
            missing.retain(|name, content| left[name] != *content);
            if missing.is_empty() {
                return None;
            }
        }
    }
    Some(missing)
}

/// Directory with a mounted image.
struct Mounted(tempfile::TempDir);

impl Drop for Mounted {
    fn drop(&mut self) {
        shell(self.0.path(), "umount -lq live after || true");
    }
}

fn compare(mkfs: &str, options: &str, models: &[DiskModel]) {
    // In memory, a copy takes no time, and the syncs of the loop device do not wait for a drive.
    let mounted = Mounted(tempfile::tempdir_in("/dev/shm").unwrap());
    let (at, mount) = (mounted.0.path(), format!("mount -o loop,{options}"));
    shell(at, &format!("mkdir live after; {mkfs}; {mount} image live"));
    let mut losses = 0;
    for seed in 0..seeds(100) {
        let (calls, live) = (draw(seed), at.join("live"));
        let program = play(&live, &calls, || {
            rustix::fs::syncfs(File::open(&live).unwrap()).unwrap()
        });
        shell(
            at,
            &format!("cp --sparse=always image copy; {mount} copy after"),
        );
        let real = state(&at.join("after"));
        shell(at, "umount -l after; rm copy");
        losses += u64::from(real != state(&program.root));
        for model in models {
            if let Some(files) = impossible(*model, &calls, &real) {
                panic!("seed {seed}: {model} never leaves {files:?} of {real:?} after {calls:?}");
            }
        }
    }
    assert!(
        losses > seeds(100) / 2,
        "only {losses} copies lost anything"
    );
}

const EXT4: &str = "mkfs.ext4 -q -b 4096 image 16M";

#[test]
#[ignore = "needs root and loop devices"]
fn ext4_with_its_defaults() {
    compare(EXT4, "defaults", &[DiskModel::Journaled, DiskModel::Posix]);
}

/// Without this option, a commit can overtake the data that `data=ordered` should write first.
#[test]
#[ignore = "needs root and loop devices"]
fn ext4_as_documented() {
    compare(EXT4, "dioread_lock", &[DiskModel::Ext4]);
}

#[test]
#[ignore = "needs root and loop devices"]
fn ext4_without_its_safeguards() {
    compare(
        EXT4,
        "data=writeback,noauto_da_alloc",
        &[DiskModel::Journaled, DiskModel::Posix],
    );
}

#[test]
#[ignore = "needs root, loop devices and xfsprogs"]
fn xfs() {
    compare(
        "truncate -s 300M image; mkfs.xfs -q image; fallocate -d image",
        "nouuid",
        &[DiskModel::Posix],
    );
}

#[test]
fn two_disks_have_no_inode_number_in_common() {
    use std::os::unix::fs::MetadataExt as _;

    let Some((folder, _first)) = mounted() else {
        return;
    };
    fs::create_dir(folder.path().join("n2")).unwrap();
    let _second = Disk::mount(&folder.path().join("n2"), DiskModel::default()).unwrap();

    let inodes = ["n1", "n1/db", "n2", "n2/db"].map(|name| {
        let path = folder.path().join(name);
        fs::create_dir_all(&path).unwrap();
        fs::metadata(path).unwrap().ino()
    });
    assert_eq!(std::collections::BTreeSet::from(inodes).len(), 4);
}

//! A real example for each rule by which a model allows a loss.

use std::fs;
use std::os::unix::fs::FileExt as _;

use disk_model::{PAGE, SECTOR};
use recording::Timeline;
use rustix::fs::{FallocateFlags, RenameFlags};

use super::files::{ALIGNED, FirstFiles, State, UNALIGNED, prepare};
use super::modelled::Modelled;
use super::mounted::{Background, Kind, Real};
use crate::disk::tests::calls::Call;
use crate::disk::tests::recorded::begin;
use crate::disk::tests::{all, mounted};
use crate::disk::{self, DiskModel, Trouble};

enum Action {
    Program(Call),
    Kernel(Background),
}

struct Example {
    rule: &'static str,
    kinds: &'static [Kind],
    first: FirstFiles,
    actions: Vec<Action>,
    left: &'static [(&'static str, &'static str)],
    /// A model that lacks the rule, and so must not allow the state.
    stricter: Option<DiskModel>,
}

const ALL_THREE: &[Kind] = &[Kind::Ext4, Kind::Xfs, Kind::Btrfs];
const IN_PLACE: &[Kind] = &[Kind::Ext4, Kind::Xfs];
const OLD_A: (&str, &str) = ("a", "8192×1");
const OLD_B: (&str, &str) = ("b", "4096×1");
const COMMIT: Action = Action::Kernel(Background::Commit);

fn example(
    rule: &'static str,
    kinds: &'static [Kind],
    actions: impl Into<Vec<Action>>,
    left: &'static [(&'static str, &'static str)],
) -> Example {
    Example {
        rule,
        kinds,
        first: ALIGNED,
        actions: actions.into(),
        left,
        stricter: None,
    }
}

impl Example {
    fn but_not_in(self, stricter: DiskModel) -> Example {
        Example {
            stricter: Some(stricter),
            ..self
        }
    }
}

fn open(path: &str, flags: i32) -> Action {
    Action::Program(Call::Open {
        slot: 0,
        path: path.into(),
        flags: libc::O_RDWR | libc::O_CREAT | flags,
    })
}

fn write(page: u64, byte: u8) -> Action {
    Action::Program(Call::Write {
        slot: 0,
        offset: page * PAGE,
        byte,
        length: PAGE as usize,
    })
}

fn sync(only_data: bool) -> Action {
    Action::Program(Call::Sync { slot: 0, only_data })
}

fn sync_directory(path: &str) -> Action {
    Action::Program(Call::SyncFolder(path.into()))
}

fn rename(from: &str, to: &str) -> Action {
    Action::Program(Call::Rename(from.into(), to.into(), RenameFlags::empty()))
}

fn remove(path: &str) -> Action {
    Action::Program(Call::Remove(path.into()))
}

fn resize(length: u64) -> Action {
    Action::Program(Call::Resize(0, length))
}

fn written_back(page: u64) -> Action {
    Action::Kernel(Background::WritePage("a", page))
}

#[rustfmt::skip]
fn examples_of_data() -> Vec<Example> {
    let punch_hole = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
    let short_append = Call::Write { slot: 0, offset: 20, byte: 2, length: 30 };
    vec![
        example("unsynced writes and appends are lost", ALL_THREE,
            [open("a", 0), write(0, 2), write(2, 3)],
            &[OLD_A, OLD_B]),
        example("a later page survives without an earlier one", IN_PLACE,
            [open("a", 0), write(0, 2), write(1, 3), written_back(1)],
            &[("a", "4096×1 4096×3"), OLD_B]),
        example("a page has a content between its synced and its newest one", IN_PLACE,
            [open("a", 0), write(0, 2), written_back(0), write(0, 3)],
            &[("a", "4096×2 4096×1"), OLD_B]),
        example("a file ends within its appends", IN_PLACE,
            [open("a", 0), write(2, 2), write(3, 3), written_back(2), COMMIT],
            &[("a", "8192×1 4096×2"), OLD_B]),
        example("appends have a gap of zeros", &[Kind::Xfs],
            [open("a", 0), write(2, 2), write(3, 3), written_back(3), COMMIT],
            &[("a", "8192×1 4096×0 4096×3"), OLD_B]).but_not_in(DiskModel::Ext4),
        Example { first: UNALIGNED, ..example("a file has the length of an append without its data", &[Kind::Ext4],
            [open("b", 0), Action::Program(short_append), COMMIT],
            &[("a", "6000×1"), ("b", "20×1 30×0")]) },
        example("a synchronous write makes only its own pages durable", &[Kind::Ext4],
            [open("a", 0), write(0, 2), open("a", libc::O_DSYNC), write(1, 3)],
            &[("a", "4096×1 4096×3"), OLD_B]),
        example("an extension survives without the data in it", IN_PLACE,
            [open("a", 0), resize(3 * PAGE), write(2, 2), COMMIT],
            &[("a", "8192×1 4096×0"), OLD_B]),
        example("an extension is lost, and a later overwrite survives", IN_PLACE,
            [open("a", 0), resize(4 * PAGE), write(0, 2), written_back(0)],
            &[("a", "4096×2 4096×1"), OLD_B]),
        example("an append is lost, and a later overwrite survives", IN_PLACE,
            [open("a", 0), write(2, 3), write(0, 2), written_back(0)],
            &[("a", "4096×2 4096×1"), OLD_B]),
        example("a truncation is lost, and a later overwrite survives", &[Kind::Ext4],
            [open("a", 0), resize(PAGE), write(0, 2), written_back(0)],
            &[("a", "4096×2 4096×1"), OLD_B]),
        example("a truncation and a hole are lost", ALL_THREE,
            [open("a", 0), Action::Program(Call::Allocate(0, punch_hole, 0, PAGE)), resize(PAGE)],
            &[OLD_A, OLD_B]),
        example("a lost truncation has zeroed the rest of its last page", &[Kind::Ext4],
            [open("a", 0), resize(100), written_back(0)],
            &[("a", "100×1 3996×0 4096×1"), OLD_B]),
        example("a truncation survives without the new content", IN_PLACE,
            [open("a", libc::O_TRUNC), write(0, 2), COMMIT],
            &[("a", ""), OLD_B]),
    ]
}

#[rustfmt::skip]
fn examples_of_metadata() -> Vec<Example> {
    vec![
        example("unsynced creations, renames and removals are lost", ALL_THREE,
            [open("d/c", 0), rename("a", "b"), remove("b")],
            &[OLD_A, OLD_B]),
        example("only the earlier changes of names survive", IN_PLACE,
            [remove("a"), COMMIT, remove("b")],
            &[OLD_B]),
        example("a change of the mode is lost in spite of an fdatasync", &[Kind::Ext4],
            [open("a", 0), Action::Program(Call::Chmod(0, 0o600)), sync(true)],
            &[OLD_A, OLD_B]),
        example("the fdatasync of an overwrite leaves a rename unsynced", &[Kind::Ext4],
            [open("a", 0), rename("a", "d/c"), write(0, 2), sync(true)],
            &[("a", "4096×2 4096×1"), OLD_B]),
        example("a new name survives without its file's data", ALL_THREE,
            [open("d/c", 0), write(0, 2), sync_directory("d")],
            &[OLD_A, OLD_B, ("d/c", "")]),
        example("a replacement survives without its data", &[Kind::Ext4WithoutSafeguards, Kind::Xfs],
            [open("d/c", 0), write(0, 2), rename("d/c", "a"), COMMIT],
            &[("a", ""), OLD_B]).but_not_in(DiskModel::Ext4),
        example("the sync of a directory leaves a removal elsewhere unsynced", &[Kind::Btrfs],
            [remove("b"), open("d/c", 0), sync_directory("d")],
            &[OLD_A, OLD_B, ("d/c", "")]).but_not_in(DiskModel::Journaled),
        example("the sync of a file leaves the removal of another file unsynced", &[Kind::Btrfs],
            [remove("b"), open("a", 0), write(2, 2), sync(false)],
            &[("a", "8192×1 4096×2"), OLD_B]).but_not_in(DiskModel::Journaled),
        example("a moved file has both names after the sync of its new directory", &[Kind::Btrfs],
            [rename("a", "d/c"), sync_directory("d")],
            &[OLD_A, OLD_B, ("d/c", "8192×1")]).but_not_in(DiskModel::Journaled),
        example("the sync of a replaced file does nothing", &[Kind::Btrfs],
            [open("a", 0), rename("b", "a"), write(0, 2), sync(false)],
            &[OLD_A, OLD_B]).but_not_in(DiskModel::Journaled),
    ]
}

/// Returns the ways in which an example is wrong.
fn problems_of(example: &Example) -> Vec<String> {
    let expected = state_of(example.left);
    let mut problems = Vec::new();

    for kind in example.kinds {
        let real = Real::mount(*kind);
        let mut program = real.prepare(example.first);
        for action in &example.actions {
            match action {
                Action::Program(call) => program.run(call).unwrap(),
                Action::Kernel(work) => real.provoke(*work),
            }
        }
        let left = real.after_power_loss();
        if left != expected {
            problems.push(format!("{kind:?} leaves {left:?}"));
        }
    }

    let calls = Vec::from_iter(example.actions.iter().filter_map(|action| match action {
        Action::Program(call) => Some(call.clone()),
        Action::Kernel(_) => None,
    }));
    for model in [DiskModel::Common].into_iter().chain(example.stricter) {
        let mut modelled = Modelled::slowly_after(model, example.first, &calls);
        let is_allowed = modelled.impossible(&expected).is_none();
        if is_allowed != (model == DiskModel::Common) {
            problems.push(format!("{model} allows the state: {is_allowed}"));
        }
    }
    problems
}

fn state_of(files: &[(&'static str, &str)]) -> State {
    State::from_iter(files.iter().map(|(name, text)| (*name, text.to_string())))
}

#[test]
#[ignore = "needs root, loop devices, xfsprogs and btrfs-progs"]
fn each_rule_has_a_real_example() {
    let mut wrong = Vec::new();
    for example in examples_of_data().iter().chain(&examples_of_metadata()) {
        let problems = problems_of(example);
        wrong.extend(problems.iter().map(|it| format!("{}: {it}", example.rule)));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// The drive loses power after the first sector of a page.
#[test]
#[ignore = "needs root and loop devices"]
fn a_page_is_torn_between_its_sectors() {
    let real = Real::mount(Kind::Ext4);
    let mut program = real.prepare(ALIGNED);
    let calls = [open("a", 0), write(0, 2)].map(|action| match action {
        Action::Program(call) => call,
        Action::Kernel(_) => unreachable!("both actions are calls"),
    });
    calls.iter().for_each(|call| program.run(call).unwrap());

    let mut torn = fs::read(real.path("drive/image")).unwrap();
    real.provoke(Background::WritePage("a", 0));
    let written = fs::read(real.path("drive/image")).unwrap();
    let start = torn.iter().zip(&written).position(|(old, new)| old != new);
    let sector = start.unwrap()..start.unwrap() + SECTOR as usize;
    torn[sector.clone()].copy_from_slice(&written[sector]);
    fs::write(real.path("drive/copy"), torn).unwrap();

    let left = real.files_of_copy();
    assert_eq!(left, state_of(&[("a", "512×2 7680×1"), OLD_B]));
    let mut modelled = Modelled::after(DiskModel::Common, ALIGNED, &calls);
    assert_eq!(modelled.impossible(&left), None);
}

/// Overwrites the first page of `a`, and syncs it twice. `set_failing` starts and ends the errors of the drive.
fn retry_failed_sync(root: &std::path::Path, set_failing: impl Fn(bool)) {
    let file = fs::OpenOptions::new()
        .write(true)
        .open(root.join("a"))
        .unwrap();
    file.write_all_at(&[2; PAGE as usize], 0).unwrap();

    set_failing(true);
    file.sync_data().unwrap_err();
    set_failing(false);
    file.sync_data().unwrap();
}

#[test]
#[ignore = "needs root and loop devices"]
fn a_second_sync_does_not_write_what_the_first_has_failed_to_write() {
    // The page has a block in the file system, but none in the image. So its write fails while the memory for the image is full.
    let real = Real::mount(Kind::Ext4);
    drop(real.prepare(ALIGNED));
    real.shell("dd if=/dev/zero of=live/a bs=4096 count=1 conv=notrunc status=none; sync -f live");
    real.shell("fallocate -d drive/image; mount -o remount,size=64M drive");
    retry_failed_sync(&real.path("live"), |is_failing| {
        real.shell(if is_failing {
            "cat /dev/zero >drive/filler 2>/dev/null || true"
        } else {
            "rm drive/filler"
        });
    });
    let left = real.after_power_loss();
    assert_eq!(left, state_of(&[("a", "4096×0 4096×1"), OLD_B]));

    let (directory, disk) = mounted().unwrap();
    prepare(&disk.folder, ALIGNED);
    let first = fs::OpenOptions::new()
        .write(true)
        .open(disk.folder.join("a"));
    first.unwrap().write_all_at(&[0; PAGE as usize], 0).unwrap();
    let recorder = begin(&disk, directory.path(), DiskModel::Common);
    retry_failed_sync(&disk.folder, |is_failing| {
        disk.want(
            1,
            all(Trouble::Fails(disk::Call::Sync, 0)).filter(|_| is_failing),
        );
    });

    let timeline = Timeline::new(recorder.finish().unwrap());
    assert_eq!(Modelled::of(directory, timeline).impossible(&left), None);
}

/// Fills a disk with `fill`, and then extends a file and writes into its new hole.
fn grow_hole_on_full_disk(root: &std::path::Path, fill: impl FnOnce()) {
    let file = fs::File::create(root.join("sparse")).unwrap();
    fill();

    file.set_len(1 << 30).unwrap();
    let written = file.write_all_at(&vec![1; 8 << 20], PAGE);
    assert_eq!(written.unwrap_err().raw_os_error(), Some(libc::ENOSPC));
}

#[test]
#[ignore = "needs root and loop devices"]
fn a_hole_grows_on_a_full_disk() {
    let real = Real::mount(Kind::Ext4);
    drop(real.prepare(ALIGNED));
    grow_hole_on_full_disk(&real.path("live"), || {
        real.shell("cat /dev/zero >live/filler 2>/dev/null || true");
    });

    let (_directory, disk) = mounted().unwrap();
    grow_hole_on_full_disk(&disk.folder, || disk.want(1, all(Trouble::Full)));
}

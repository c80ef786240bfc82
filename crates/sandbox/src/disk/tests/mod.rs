//! Tests of a mounted disk, with the calls that databases make.

mod cached;
mod calls;
mod direct;
mod like_below;
mod power;
mod real;
mod recorded;
mod shared;
mod spared;
mod survivors;
mod syncs;
mod values;

use std::fs::{self, File, OpenOptions};
use std::io::{Read as _, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::{Duration, Instant};

use super::*;

/// Mounts a disk over a new folder. `None` if this user is not root, or there is no device for that. A plain
/// user may mount only in a sandbox, which a test has not.
fn mounted_as(model: DiskModel) -> Option<(tempfile::TempDir, Disk)> {
    let device = OpenOptions::new().read(true).write(true).open("/dev/fuse");
    let is_root = fs::metadata("/proc/self").unwrap().uid() == 0;
    let device = device.and_then(|_| match is_root {
        true => Ok(()),
        false => Err(io::ErrorKind::PermissionDenied.into()),
    });
    if let Err(error) = device {
        crate::util::left_out(&format!("no disk can be mounted: /dev/fuse: {error}"));
        return None;
    }
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("n1");
    fs::create_dir(&data).unwrap();
    let disk = Disk::mount(&data, model).unwrap();
    Some((folder, disk))
}

fn mounted() -> Option<(tempfile::TempDir, Disk)> {
    mounted_as(DiskModel::default())
}

/// Returns a rule for all files.
fn all(trouble: Trouble) -> Option<Rule> {
    Some(Rule {
        trouble,
        files: None,
    })
}

/// Returns how many seeds a random test tries. The variable `DISK_SEEDS` asks for another number.
fn seeds(usual: u64) -> u64 {
    std::env::var("DISK_SEEDS").map_or(usual, |count| count.parse().unwrap())
}

fn wait_until(is_so: impl Fn() -> bool) {
    let began = Instant::now();
    while !is_so() {
        assert!(began.elapsed() < Duration::from_secs(60));
        std::thread::sleep(Duration::from_millis(2));
    }
}

fn write(path: &Path, text: &str) -> File {
    let mut file = File::create(path).unwrap();
    file.write_all(text.as_bytes()).unwrap();
    file
}

fn sync_folder(path: &Path) {
    File::open(path).unwrap().sync_all().unwrap();
}

#[test]
fn a_power_loss_takes_exactly_what_was_not_synced() {
    let Some((folder, disk)) = mounted() else {
        return;
    };
    let data = folder.path().join("n1");
    let synced = write(&data.join("synced"), "one");
    synced.sync_all().unwrap();
    write(&data.join("old"), "old").sync_all().unwrap();
    write(&data.join("gone"), "gone").sync_all().unwrap();
    sync_folder(&data);

    (&synced).write_all(b"two").unwrap();
    write(&data.join("new"), "new");
    fs::create_dir(data.join("folder")).unwrap();
    write(&data.join("folder/inside"), "inside");
    fs::rename(data.join("old"), data.join("moved")).unwrap();
    fs::remove_file(data.join("gone")).unwrap();
    assert_eq!(fs::read_to_string(data.join("synced")).unwrap(), "onetwo");
    drop(synced);

    let lost = disk.lose_power(Loss::All, 1).unwrap();
    let named: Vec<String> = lost.files.iter().map(ToString::to_string).collect();
    let expected = [
        "1 page of synced",
        "the creation of new",
        "the creation of folder",
        "the creation of folder/inside",
        "the rename of old to moved",
        "the removal of gone",
    ];
    assert_eq!(named, expected);
    let mut left: Vec<_> = fs::read_dir(&data)
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    left.sort();
    assert_eq!(left, ["gone", "old", "synced"]);
    for (name, text) in [("gone", "gone"), ("old", "old"), ("synced", "one")] {
        assert_eq!(fs::read_to_string(data.join(name)).unwrap(), text);
    }
    assert_eq!(disk.lose_power(Loss::All, 1).unwrap(), Lost::default());
    drop(disk);
    // Without the disk the folder has the same files.
    assert_eq!(fs::read_to_string(data.join("synced")).unwrap(), "one");
}

#[test]
fn a_new_disk_has_the_first_files_and_the_old_one_can_come_back() {
    let Some((folder, disk)) = mounted() else {
        return;
    };
    let data = folder.path().join("n1");
    fs::create_dir(data.join("set-up")).unwrap();
    write(&data.join("set-up/id"), "1");
    disk.keep_first().unwrap();
    write(&data.join("set-up/id"), "changed");
    write(&data.join("wal"), "all data");
    let names = || {
        let entries = fs::read_dir(&data).unwrap();
        let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name()).collect();
        names.sort();
        names
    };
    for _ in 0..2 {
        disk.replace().unwrap();
        assert_eq!(names(), ["set-up"]);
        assert_eq!(fs::read_to_string(data.join("set-up/id")).unwrap(), "1");
        write(&data.join("new"), "new");
        disk.take_back().unwrap();
        assert_eq!(names(), ["set-up", "wal"]);
        let id = fs::read_to_string(data.join("set-up/id")).unwrap();
        assert_eq!(id, "changed");
    }
    disk.replace().unwrap();
    drop(disk);
    assert_eq!(names(), ["set-up"], "the new disk stays");
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1, "no copies");
}

#[test]
fn a_program_can_ask_for_the_length_of_an_extended_attribute() {
    use rustix::fs::{XattrFlags, lgetxattr_query, llistxattr_query, lsetxattr};

    let Some((_directory, disk)) = mounted() else {
        return;
    };
    lsetxattr(&disk.folder, "user.a", b"abc", XattrFlags::empty()).unwrap();
    assert_eq!(lgetxattr_query(&disk.folder, "user.a"), Ok(3));
    assert!(llistxattr_query(&disk.folder).unwrap() >= "user.a\0".len());
}

#[test]
fn a_full_disk_takes_the_rest_of_a_sector() {
    let Some((folder, disk)) = mounted() else {
        return;
    };
    let path = folder.path().join("n1/wal");
    let mut file = write(&path, "one");
    disk.want(1, all(Trouble::Full));
    assert_eq!(file.write(&[7; 2000]).unwrap(), 509);
    assert!(file.write(&[7; 2000]).is_err());
    assert_eq!(fs::read(&path).unwrap().len(), 512);
}

#[test]
fn a_full_disk_tears_the_write_that_crosses_its_end() {
    let Some((folder, disk)) = mounted() else {
        return;
    };
    let mut log = write(&folder.path().join("n1/log"), "1");
    disk.want(1, all(Trouble::Full));
    let written = Vec::from_iter(std::iter::from_fn(|| log.write(&[7; 100]).ok()));
    assert_eq!(written, [100, 100, 100, 100, 100, 11]);

    let mut blocks = write(&folder.path().join("n1/blocks"), "");
    disk.want(1, all(Trouble::Full));
    assert_eq!(blocks.write(&[7; 12_288]).unwrap(), 8192);
    assert!(blocks.write(&[7; 12_288]).is_err());
}

#[test]
fn a_read_shows_only_the_written_part_of_a_short_or_failed_overwrite() {
    use std::os::unix::fs::FileExt as _;
    let Some((directory, disk)) = mounted() else {
        return;
    };

    // The first write ends at a page's end, and the second within a page.
    for length in [8128, 6000] {
        for (trouble, is_short) in [
            (Trouble::Full, true),
            (Trouble::Fails(Call::Write, 0), false),
        ] {
            disk.heal();
            let path = directory.path().join(format!("n1/{length}-{is_short}"));
            fs::write(&path, [1; 8320]).unwrap();
            let file = OpenOptions::new().write(true).open(&path).unwrap();

            disk.want(1, all(trouble));
            let written = file.write_at(&vec![7; length], 64).unwrap_or(0);

            let content = fs::read(&path).unwrap();
            let visible = content.iter().filter(|byte| **byte == 7).count();
            assert_eq!(visible, written);
            assert!(written < length && (written > 0) == is_short);
        }
    }
}

#[test]
fn a_full_disk_has_no_free_blocks_and_lets_a_file_shrink() {
    use rustix::fs::{FallocateFlags, fallocate, fstatvfs};
    let Some((directory, disk)) = mounted() else {
        return;
    };
    let file = write(&directory.path().join("n1/wal"), "one and a half");
    disk.want(1, all(Trouble::Full));
    assert_eq!(fstatvfs(&file).unwrap().f_bavail, 0);
    file.set_len(3).unwrap();
    fallocate(
        &file,
        FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE,
        0,
        1,
    )
    .unwrap();
    assert_eq!(disk.affected(1), 0);
    assert!(fallocate(&file, FallocateFlags::empty(), 0, 9000).is_err());
    disk.heal();
    assert!(fstatvfs(&file).unwrap().f_bavail > 0);
}

#[test]
fn each_trouble_shows_and_ends_with_its_rule() {
    let Some((folder, disk)) = mounted() else {
        return;
    };
    let data = folder.path().join("n1");
    let mut file = write(&data.join("wal"), "one");
    disk.want(1, all(Trouble::Full));
    let full = write(&data.join("empty"), "")
        .write_all(&[7; 600])
        .unwrap_err();
    assert_eq!(full.raw_os_error(), Some(libc::ENOSPC));
    disk.want(1, all(Trouble::Fails(Call::Sync, 0)));
    assert_eq!(
        file.sync_data().unwrap_err().raw_os_error(),
        Some(libc::EIO)
    );
    file.sync_data().unwrap();
    disk.want(1, all(Trouble::Slow(Duration::from_millis(60))));
    let began = Instant::now();
    file.write_all(b"two").unwrap();
    assert!(began.elapsed() >= Duration::from_millis(60));
    disk.want(1, None);

    disk.want(2, all(Trouble::Stalls));
    let syncing = std::thread::spawn(move || {
        file.sync_data().unwrap();
        file
    });
    std::thread::sleep(Duration::from_millis(100));
    assert!(!syncing.is_finished());
    let mut text = String::new();
    let mut read = File::open(data.join("wal")).unwrap();
    read.read_to_string(&mut text).unwrap();
    assert_eq!(text, "onetwo", "reads go on");
    disk.want(2, None);
    let mut file = syncing.join().unwrap();

    disk.want(3, all(Trouble::Lies));
    file.write_all(b"three").unwrap();
    file.sync_all().unwrap();
    disk.heal();
    drop((file, read));
    disk.lose_power(Loss::All, 1).unwrap();
    assert_eq!(fs::read_to_string(data.join("wal")).unwrap(), "onetwo");
    assert!((1..=3).all(|owner| disk.affected(owner) > 0));
}

#[test]
fn an_open_during_a_write_leaves_no_old_bytes_in_the_cache() {
    use std::os::unix::fs::FileExt as _;

    let Some((directory, disk)) = mounted() else {
        return;
    };
    let path = directory.path().join("n1/wal");
    let mut page = [0; 4096];
    fs::write(&path, page).unwrap();
    let mut writer = OpenOptions::new().write(true).open(&path).unwrap();

    disk.want(1, all(Trouble::Slow(Duration::from_millis(500))));
    let writing = std::thread::spawn(move || writer.write_all(&[1; 4096]));
    while disk.affected(1) == 0 && !writing.is_finished() {
        std::thread::sleep(Duration::from_millis(1));
    }
    disk.want(1, None);

    let reader = File::open(&path).unwrap();
    reader.read_exact_at(&mut page, 0).unwrap();
    writing.join().unwrap().unwrap();

    reader.read_exact_at(&mut page, 0).unwrap();
    assert_eq!(page[0], 1);
}

#[test]
fn two_disks_have_no_inode_number_in_common() {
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

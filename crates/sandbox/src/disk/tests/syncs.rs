//! Syncs that hang, that cover the whole disk, or that follow a full disk.

use std::num::NonZeroUsize;
use std::os::fd::AsRawFd as _;
use std::process::Command;

use nix::sys::mman::{MapFlags, ProtFlags, mmap, munmap};

use super::*;

/// Changes the first byte of a file through a memory map, and calls `then` while the page is still mapped.
#[allow(unsafe_code)]
fn change_mapped(path: &Path, byte: u8, then: impl FnOnce()) {
    let file = OpenOptions::new()
        .read(true)
        .write(true)
        .open(path)
        .unwrap();
    let both = ProtFlags::PROT_READ | ProtFlags::PROT_WRITE;
    // SAFETY: the map is new, has one byte of a file that is not empty, and is not used after its end.
    unsafe {
        let map = mmap(
            None,
            NonZeroUsize::MIN,
            both,
            MapFlags::MAP_SHARED,
            &file,
            0,
        )
        .unwrap();
        map.cast::<u8>().write_volatile(byte);
        then();
        munmap(map, 1).unwrap();
    }
}

#[test]
fn a_sync_that_hangs_when_its_process_is_killed_makes_nothing_durable() {
    let syncs: [&[&str]; 4] = [
        &["sync", "wal"],
        &["sync", "--data", "wal"],
        &["sync", "."],
        &[
            "dd",
            "if=/dev/zero",
            "of=wal",
            "count=1",
            "oflag=dsync",
            "conv=notrunc",
        ],
    ];
    let troubles = [Trouble::Stalls, Trouble::Slow(Duration::from_secs(3600))];
    // `dd` also writes, and would wait for that on a slow disk.
    let cases = syncs.iter().map(|sync| (sync, troubles[0]));
    for (sync, trouble) in cases.chain([(&syncs[0], troubles[1])]) {
        let Some((folder, disk)) = mounted() else {
            return;
        };
        let data = folder.path().join("n1");
        write(&data.join("wal"), "one");
        disk.want(1, all(trouble));
        let mut child = Command::new(sync[0])
            .args(&sync[1..])
            .current_dir(&data)
            .spawn()
            .unwrap();
        wait_until(|| disk.affected(1) > 0);
        assert!(child.try_wait().unwrap().is_none(), "{sync:?}");
        child.kill().unwrap();
        if sync.len() == 2 {
            // A heal right after the kill must not carry the sync out.
            disk.heal();
        }
        assert!(!child.wait().unwrap().success());
        disk.heal();
        disk.lose_power(Loss::All, 1).unwrap();
        assert!(!data.join("wal").exists(), "{sync:?}");
    }
}

#[test]
fn a_sync_of_the_whole_disk_includes_memory_maps_and_obeys_the_rules() {
    let Some((folder, disk)) = mounted_as(DiskModel::Posix) else {
        return;
    };
    let [wal, table] = ["n1/wal", "n1/table"].map(|name| folder.path().join(name));
    let (syncs, me) = (disk.syncs(), std::process::id());
    assert!(syncs.covers(me, write(&wal, "one").as_raw_fd()));
    assert!(!syncs.covers(me, File::open(folder.path()).unwrap().as_raw_fd()));
    write(&table, "one");
    change_mapped(&wal, b'O', || syncs.sync_all(me).unwrap());
    assert_eq!(disk.lose_power(Loss::All, 1).unwrap(), Lost::default());

    write(&wal, "two");
    write(&table, "two");
    let files = glob::Pattern::new("wal").ok();
    disk.want(
        1,
        Some(Rule {
            trouble: Trouble::Lies,
            files,
        }),
    );
    syncs.sync_all(me).unwrap();
    disk.lose_power(Loss::All, 1).unwrap();
    assert_eq!(
        [&wal, &table].map(|path| fs::read_to_string(path).unwrap()),
        ["", "two"]
    );

    disk.want(1, all(Trouble::Fails(Call::Sync, 0)));
    assert_eq!(
        syncs.sync_all(me).unwrap_err().raw_os_error(),
        Some(libc::EIO)
    );

    write(&table, "three");
    disk.want(2, all(Trouble::Stalls));
    let mut child = Command::new("sleep").arg("600").spawn().unwrap();
    let caller = child.id();
    let syncing = std::thread::spawn(move || syncs.sync_all(caller));
    wait_until(|| disk.affected(2) > 0);
    child.kill().unwrap();
    assert!(syncing.join().unwrap().is_err());
    child.wait().unwrap();
    assert_eq!(
        disk.lose_power(Loss::All, 1).unwrap().to_string(),
        "1 page of table"
    );
}

#[test]
fn a_full_disk_leaves_no_error_for_the_next_process() {
    let Some((folder, disk)) = mounted() else {
        return;
    };
    let path = folder.path().join("n1/table");
    write(&path, "one").sync_all().unwrap();
    change_mapped(&path, b'O', || disk.want(1, all(Trouble::Full)));
    disk.heal();
    File::open(&path).unwrap().sync_all().unwrap();
    assert_eq!(fs::read_to_string(&path).unwrap(), "One");
}

#[test]
fn a_rule_follows_an_open_file_to_its_new_name() {
    let Some((folder, disk)) = mounted() else {
        return;
    };
    let [old, new] = ["n1/0.tmp", "n1/0.wal"].map(|name| folder.path().join(name));
    let mut file = write(&old, "one");
    fs::rename(old, new).unwrap();
    let files = glob::Pattern::new("*.wal").ok();
    disk.want(
        1,
        Some(Rule {
            trouble: Trouble::Full,
            files,
        }),
    );
    assert!(file.write_all(&[7; 600]).is_err());
}

//! Writes with `O_DSYNC` and `O_DIRECT`.

use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};

use super::*;

#[repr(align(4096))]
struct Page([u8; 4096]);

static PAGE: Page = Page([b'n'; 4096]);

fn open(path: &Path, flags: i32) -> File {
    OpenOptions::new()
        .write(true)
        .custom_flags(flags)
        .open(path)
        .unwrap()
}

/// Before Linux 6.6, a disk cannot bypass `fuse_cache_write_iter`, whose sync looks like the program's own.
fn syncs_after_direct_write() -> bool {
    crate::util::kernel::Release::running().is_before(6, 6)
}

#[test]
fn a_synchronous_write_makes_only_its_own_pages_durable() {
    let Some((directory, disk)) = mounted() else {
        return;
    };
    let path = directory.path().join("n1/table");
    for flags in [libc::O_DSYNC, libc::O_SYNC, libc::O_DSYNC | libc::O_DIRECT] {
        for (then_syncs, expected) in [(false, b"no"), (true, b"nn")] {
            write(&path, &"o".repeat(8192)).sync_all().unwrap();
            open(&path, 0).write_all_at(&PAGE.0, 4096).unwrap();
            let header = open(&path, flags);
            header.write_all_at(&PAGE.0, 0).unwrap();
            if then_syncs {
                header.sync_data().unwrap();
            }
            drop(header);
            disk.lose_power(Loss::All, 1).unwrap();

            let exact = if flags & libc::O_DIRECT != 0 && syncs_after_direct_write() {
                1
            } else {
                2
            };
            let left = fs::read(&path).unwrap();
            assert_eq!(left[4095..][..exact], expected[..exact], "{flags:o}");
        }
    }
}

#[test]
fn a_synchronous_write_is_durable_after_o_direct_was_cleared() {
    let Some((directory, disk)) = mounted() else {
        return;
    };
    let path = directory.path().join("n1/wal");
    write(&path, "old").sync_all().unwrap();

    let file = open(&path, libc::O_DSYNC | libc::O_DIRECT);
    rustix::fs::fcntl_setfl(&file, rustix::fs::OFlags::empty()).unwrap();
    file.write_all_at(b"new", 0).unwrap();
    drop(file);

    disk.lose_power(Loss::All, 1).unwrap();
    assert_eq!(fs::read(&path).unwrap(), b"new");
}

/// Writes the first pages of a file with one `io_submit(2)`, and waits for them.
#[allow(unsafe_code)]
fn submit(file: &File, pages: usize) {
    const IOCB_CMD_PWRITE: u16 = 1;
    // SAFETY: the requests consist of numbers, their buffer is static, and `io_destroy` waits for their end.
    unsafe {
        let mut requests: Vec<libc::iocb> = vec![std::mem::zeroed(); pages];
        for (page, request) in (0..).zip(&mut requests) {
            (request.aio_lio_opcode, request.aio_fildes) =
                (IOCB_CMD_PWRITE, file.as_raw_fd() as u32);
            (request.aio_buf, request.aio_nbytes) = (PAGE.0.as_ptr() as u64, 4096);
            request.aio_offset = page * 4096;
        }
        let (list, mut context) = (Vec::from_iter(&mut requests), 0usize);
        assert_eq!(
            libc::syscall(libc::SYS_io_setup, pages, &raw mut context),
            0
        );
        assert_eq!(
            libc::syscall(libc::SYS_io_submit, context, pages, list.as_ptr()),
            pages as i64
        );
        libc::syscall(libc::SYS_io_destroy, context);
    }
}

#[test]
fn asynchronous_writes_are_under_way_together_and_end_up_durable() {
    let Some((directory, disk)) = mounted() else {
        return;
    };
    let path = directory.path().join("n1/wal");
    write(&path, &"o".repeat(32 * 4096)).sync_all().unwrap();
    disk.want(1, all(Trouble::Stalls));
    let file = open(&path, libc::O_DSYNC | libc::O_DIRECT);
    let writer = std::thread::spawn(move || submit(&file, 32));
    wait_until(|| disk.affected(1) == 32);
    disk.heal();
    writer.join().unwrap();
    disk.lose_power(Loss::All, 1).unwrap();
    assert!(fs::read(&path).unwrap() == PAGE.0.repeat(32));
}

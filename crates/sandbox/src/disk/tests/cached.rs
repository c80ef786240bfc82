//! Programs that race with each other, or use maps, see one file although the kernel has a cache of its own.

use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;

const PAGE: usize = 4096;

/// Python that maps `length` bytes of the file `path` as `memory`. Its own module refuses to map beyond the end of a file.
const MAPS: &str = "
import ctypes, mmap, os, sys
path, length = sys.argv[1], int(sys.argv[2])
file = os.open(path, os.O_RDWR)
call = ctypes.CDLL(None).mmap
call.restype = ctypes.POINTER(ctypes.c_ubyte)
access = mmap.PROT_READ | mmap.PROT_WRITE
memory = call(None, ctypes.c_size_t(length), access, mmap.MAP_SHARED, file, ctypes.c_long(0))
";

/// Returns a program that maps a file and runs a script. The test's own process must not map one: a page fault may hold
/// the lock of its address space, which the threads of the disk need to answer.
fn mapping(path: &Path, length: usize, script: &str) -> Command {
    let mut python = Command::new("python3");
    python.args(["-uISc", &format!("{MAPS}{script}")]);
    python.arg(path).arg(length.to_string());
    python
}

/// Shared map of a file, in another process.
pub(super) struct Map(Child);

impl Map {
    pub(super) fn of(path: &Path, length: usize) -> Map {
        let script =
            "for line in sys.stdin: at, byte = map(int, line.split()); memory[at] = byte; print()";
        let mut python = mapping(path, length, script);
        python.stdin(Stdio::piped()).stdout(Stdio::piped());
        Map(python.spawn().unwrap())
    }

    pub(super) fn set(&mut self, offset: usize, byte: u8) {
        writeln!(self.0.stdin.as_mut().unwrap(), "{offset} {byte}").unwrap();
        let replies = self.0.stdout.as_mut().unwrap();
        replies.read_exact(&mut [0]).unwrap();
    }
}

impl Drop for Map {
    fn drop(&mut self) {
        // This closes its input, and so ends it.
        let _ = self.0.wait();
    }
}

pub(super) fn sparse_file(path: &Path, length: usize) -> File {
    let file = File::create_new(path).unwrap();
    file.set_len(length as u64).unwrap();
    file
}

fn first_byte(file: &File) -> u8 {
    let mut byte = [0];
    file.read_exact_at(&mut byte, 0).unwrap();
    byte[0]
}

/// Runs `round` again and again for a second, while four threads repeat `disturb`. Returns false if a round does.
fn holds_during(disturb: impl Fn() + Sync, round: impl FnMut(u8) -> bool) -> bool {
    let is_over = AtomicBool::new(false);
    let began = Instant::now();
    let is_running = || !is_over.load(Relaxed) && began.elapsed() < Duration::from_secs(1);

    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                while is_running() {
                    disturb();
                }
            });
        }
        let holds = (1..=255).cycle().take_while(|_| is_running()).all(round);
        is_over.store(true, Relaxed);
        holds
    })
}

#[test]
fn a_store_through_a_map_is_neither_a_hole_nor_unallocated() {
    const LENGTH: usize = 64 << 20;
    let Some((directory, _disk)) = mounted() else {
        return;
    };

    for seed in 0..3 {
        let mut rng = StdRng::seed_from_u64(seed);
        let path = directory.path().join(format!("n1/{seed}"));
        let file = sparse_file(&path, LENGTH);
        let mut map = Map::of(&path, LENGTH);
        assert_eq!(file.metadata().unwrap().blocks(), 0);

        let offsets = [(); 3].map(|()| rng.random_range(0..LENGTH));
        map.set(offsets[0], 1);
        assert!(file.metadata().unwrap().blocks() > 0, "seed {seed}");
        map.set(offsets[1], 1);
        file.write_all_at(&[1], offsets[2] as u64).unwrap();

        let data = holes::data_within(&file, 0..LENGTH as u64);
        for offset in offsets {
            let is_data = data.iter().any(|part| part.contains(&(offset as u64)));
            assert!(is_data, "seed {seed}: {offset} is not in {data:?}");
        }
        let bytes: u64 = data.iter().map(|part| part.end - part.start).sum();
        assert!(bytes < LENGTH as u64 / 2, "seed {seed}: holes remain");
    }
}

#[test]
fn a_write_is_read_back_while_others_open_and_read_the_file() {
    let Some((directory, _disk)) = mounted() else {
        return;
    };
    let path = directory.path().join("n1/log");
    fs::write(&path, [0; PAGE]).unwrap();
    let reader = File::open(&path).unwrap();

    for flags in [0, libc::O_DIRECT] {
        let look = || {
            first_byte(&File::open(&path).unwrap());
        };
        let write_and_read = |byte| {
            let mut options = OpenOptions::new();
            let writer = options.write(true).custom_flags(flags).open(&path).unwrap();
            writer.write_all_at(&[byte; PAGE], 0).unwrap();
            first_byte(&reader) == byte
        };
        assert!(holds_during(look, write_and_read), "flags {flags:o}");
    }
}

#[test]
fn a_read_during_a_direct_write_leaves_no_old_bytes_in_the_cache() {
    let Some((directory, disk)) = mounted() else {
        return;
    };
    let path = directory.path().join("n1/table");
    fs::write(&path, [0; PAGE]).unwrap();
    let mut options = OpenOptions::new();
    options.write(true).custom_flags(libc::O_DIRECT);
    let writer = options.open(&path).unwrap();
    let reader = File::open(&path).unwrap();

    disk.want(1, all(Trouble::Slow(Duration::from_millis(300))));
    let writing = std::thread::spawn(move || writer.write_all_at(&[1; PAGE], 0));
    wait_until(|| disk.affected(1) > 0);
    disk.want(1, None);

    first_byte(&reader);
    writing.join().unwrap().unwrap();
    assert_eq!(first_byte(&reader), 1);
}

#[test]
fn an_append_after_a_cut_ignores_the_length_that_others_have_seen() {
    let Some((directory, _disk)) = mounted() else {
        return;
    };
    let path = directory.path().join("n1/log");
    let reader = sparse_file(&path, 0);
    let writer = OpenOptions::new().append(true).open(path).unwrap();

    let look = || _ = reader.metadata().unwrap();
    let cut_and_append = |byte| {
        writer.set_len(0).unwrap();
        (&writer).write_all(&[byte; 100]).unwrap();
        writer.metadata().unwrap().len() == 100 && first_byte(&reader) == byte
    };
    assert!(holds_during(look, cut_and_append));
}

#[test]
fn the_last_byte_that_fstat_reports_during_an_append_can_be_read_through_a_map() {
    let Some((directory, _disk)) = mounted() else {
        return;
    };
    let path = directory.path().join("n1/log");
    fs::write(&path, [0; PAGE]).unwrap();
    let mut writer = OpenOptions::new().append(true).open(&path).unwrap();

    let script = "for _ in range(20000): memory[os.fstat(file).st_size - 1]";
    let mut reader = mapping(&path, 1 << 32, script).spawn().unwrap();
    while reader.try_wait().unwrap().is_none() {
        writer.write_all(&[1; PAGE]).unwrap();
        std::thread::sleep(Duration::from_micros(100));
    }

    assert_eq!(reader.wait().unwrap().code(), Some(0));
}

#[test]
fn an_open_keeps_the_cache_unless_a_fault_edits_the_file_or_fails_reads() {
    let Some((directory, disk)) = mounted() else {
        return;
    };
    let path = directory.path().join("n1/table");
    fs::write(&path, [1; PAGE]).unwrap();
    assert_eq!(fs::read(&path).unwrap()[0], 1);

    disk.want(1, all(Trouble::Slow(Duration::from_millis(1))));
    assert_eq!(first_byte(&File::open(&path).unwrap()), 1);
    assert_eq!(disk.affected(1), 0);

    disk.edit(|root| fs::write(root.join("table"), [2; PAGE]).unwrap());
    assert_eq!(fs::read(&path).unwrap()[0], 2);

    disk.want(2, all(Trouble::Fails(Call::Read, 0)));
    assert_eq!(fs::read(&path).unwrap_err().raw_os_error(), Some(libc::EIO));
    assert_eq!(disk.affected(2), 1);
}

#[test]
fn a_sync_of_the_whole_disk_covers_a_store_through_a_map() {
    let Some((directory, disk)) = mounted() else {
        return;
    };
    let path = directory.path().join("n1/log");
    let file = sparse_file(&path, PAGE);
    let mut map = Map::of(&path, PAGE);

    map.set(0, 1);
    disk.syncs().sync_all(std::process::id()).unwrap();
    map.set(0, 2);
    drop((map, file));

    disk.lose_power(Loss::All, 1).unwrap();
    assert_eq!(fs::read(path).unwrap()[0], 1);
}

#[test]
fn an_msync_covers_only_its_range() {
    let Some((directory, disk)) = mounted() else {
        return;
    };
    let path = directory.path().join("n1/map");
    fs::write(&path, [0; 2 * PAGE]).unwrap();
    disk.settle();

    let script = "
memory[0] = memory[4096] = 1
second = ctypes.c_void_p(ctypes.addressof(memory.contents) + 4096)
sys.exit(ctypes.CDLL(None).msync(second, ctypes.c_size_t(4096), 4))";
    assert!(mapping(&path, 2 * PAGE, script).status().unwrap().success());

    disk.lose_power(Loss::All, 0).unwrap();
    let left = fs::read(&path).unwrap();
    assert_eq!([left[0], left[PAGE]], [0, 1]);
}

//! The allocator keeps every byte, and holds far less memory than its blocks have. A process can start to spill only
//! once, so this is one test.

use std::collections::BTreeMap;
use std::{fs, thread};

#[global_allocator]
static ALLOCATOR: spill::Allocator = spill::Allocator;

const MB: usize = 1 << 20;
/// Largest size of the scratch file.
const CAPACITY: usize = 700 * MB;

/// Returns a size from the status of this process, in bytes.
fn status(name: &str) -> usize {
    let text = fs::read_to_string("/proc/self/status").unwrap();
    let line = text.lines().find_map(|line| line.strip_prefix(name));
    let kib = line.unwrap().trim().trim_end_matches(" kB");
    kib.parse::<usize>().unwrap() << 10
}

/// Waits up to ten seconds for the thread that watches the memory.
fn soon(holds: impl Fn() -> bool) -> bool {
    (0..1000).any(|_| {
        thread::sleep(std::time::Duration::from_millis(10));
        holds()
    })
}

/// Grows, shrinks and frees blocks on both sides of every threshold, and compares them with their patterns.
fn churn(seed: usize) {
    let mut blocks: BTreeMap<usize, Vec<u8>> = BTreeMap::new();
    for step in 0..4_000_usize {
        let random = (step + seed).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 20;
        let (slot, length) = (random % 50, (random >> 8) % (1 << (random % 17)));
        let block = blocks.entry(slot).or_default();
        assert!(block.iter().all(|byte| *byte == slot as u8));
        if step % 7 == 0 {
            *block = vec![0; length];
            assert!(block.iter().all(|byte| *byte == 0));
            block.clear();
        }
        block.resize(length, slot as u8);
        block.shrink_to_fit();
    }
}

#[derive(Clone)]
#[repr(align(4096))]
struct Aligned(u8);

#[test]
fn blocks_keep_their_bytes_and_take_little_memory() {
    // The usual folder for temporary files may be in memory.
    let folder = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    assert!(spill::start(&folder.path().join("missing"), CAPACITY).is_err());
    let mut table: Vec<usize> = (0..1000).collect();
    spill::start(folder.path(), CAPACITY).unwrap();
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);

    // A large table moves to the file when it grows.
    table.extend(1000..25 * MB);
    assert!(status("RssAnon:") < 20 * MB);
    assert!(soon(|| status("VmRSS:") < 150 * MB));

    thread::scope(|scope| {
        scope.spawn(|| churn(1));
        scope.spawn(|| churn(1 << 20));
    });
    let mut aligned = vec![Aligned(7); 3];
    aligned.resize(300, Aligned(7));
    assert!(aligned.as_ptr().is_aligned() && aligned.iter().all(|page| page.0 == 7));

    // Small blocks follow once they have taken much ordinary memory.
    let mut small = Vec::new();
    for _ in 0..200 {
        small.extend((0..1000).map(|_| vec![3_u8; 1000]));
        thread::sleep(std::time::Duration::from_millis(2));
    }
    assert!(status("RssAnon:") < 130 * MB);
    churn(2);
    assert!(small.iter().all(|block| block[..] == [3; 1000]));

    // The file has no room for this, so the table moves back.
    table.reserve_exact(CAPACITY / 8);
    assert!(status("RssAnon:") > 200 * MB);
    assert!(table.into_iter().eq(0..25 * MB));
}

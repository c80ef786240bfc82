//! The durability of values, compared with what a power loss leaves.

use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;

const VALUE: &[u8] = b"v1234_60_bcdfghjklmnpqrstvwxz";

fn has(file: &Path, value: &[u8]) -> bool {
    let content = fs::read(file).unwrap_or_default();
    memchr::memmem::find(&content, value).is_some()
}

fn watched(disk: &Disk) -> Values {
    let values = Values::default();
    disk.watch_values(&values);
    values
}

#[test]
fn a_value_is_durable_exactly_if_a_power_loss_leaves_it() {
    let mut counts = [0; 3];

    for seed in 0..seeds(30) {
        let Some((directory, disk)) = mounted_as(DiskModel::ALL[seed as usize % 3]) else {
            return;
        };
        let mut rng = StdRng::seed_from_u64(seed);
        let values = watched(&disk);
        let log = directory.path().join("n1/log");
        let plain = write(&log, "");
        disk.settle();
        let mut options = OpenOptions::new();
        options.write(true).custom_flags(libc::O_DSYNC);
        let synchronous = options.open(&log).unwrap();

        let mut written = Vec::new();
        for number in 0..30 {
            let value = format!("v{number:03}_20_{:012}", rng.random::<u32>()).into_bytes();
            let watched = values.register(&value).unwrap();

            // Two writes in any order, close to the end of a page.
            let offset = 4096 * rng.random_range(1..6_u64) - rng.random_range(0..200_u64);
            let seam = rng.random_range(0..value.len());
            let mut parts = [(0, &value[..seam]), (seam, &value[seam..])];
            parts.rotate_left(rng.random_range(0..2));
            for (start, part) in parts {
                let file = [&plain, &plain, &synchronous][rng.random_range(0..3)];
                file.write_all_at(part, offset + start as u64).unwrap();
            }
            written.push((value, watched));

            match rng.random_range(0..15) {
                0 => plain.sync_data().unwrap(),
                1 => plain.set_len(rng.random_range(10_000..30_000)).unwrap(),
                2 => {
                    disk.want(1, all(Trouble::Fails(Call::Sync, 0)));
                    plain.sync_data().unwrap_err();
                }
                _ => {}
            }
        }

        // Only the power loss shows what was durable, and it also ends the search for the values.
        let mut found = Vec::new();
        for (value, watched) in &written {
            found.push((value, disk.handle().durability(watched), has(&log, value)));
        }
        drop((plain, synchronous));
        disk.lose_power(Loss::All, 0).unwrap();

        for (value, durability, was_cached) in found {
            let (kind, expected) = if has(&log, value) {
                (0, Durability::Durable("log".into()))
            } else if was_cached {
                (1, Durability::Unsynced("log".into()))
            } else {
                (2, Durability::Absent)
            };
            assert_eq!(durability, expected, "seed {seed}");
            counts[kind] += 1;
        }
    }
    assert!(counts.iter().all(|count| *count > 0), "{counts:?}");
}

#[test]
fn a_value_follows_its_file_and_needs_a_durable_name() {
    let Some((directory, disk)) = mounted_as(DiskModel::Posix) else {
        return;
    };
    let data = directory.path().join("n1");
    let value = watched(&disk).register(VALUE).unwrap();
    let durability = || disk.handle().durability(&value);
    assert_eq!(durability(), Durability::Absent);

    fs::create_dir(data.join("db")).unwrap();
    fs::write(data.join("db/tmp"), VALUE).unwrap();
    for path in ["db/tmp", "db", "."] {
        assert_eq!(durability(), Durability::Unsynced("db/tmp".into()));
        File::open(data.join(path)).unwrap().sync_all().unwrap();
    }
    assert_eq!(durability(), Durability::Durable("db/tmp".into()));

    fs::rename(data.join("db/tmp"), data.join("db/meta")).unwrap();
    assert_eq!(durability(), Durability::Unsynced("db/meta".into()));
    sync_folder(&data.join("db"));
    assert_eq!(durability(), Durability::Durable("db/meta".into()));

    fs::remove_file(data.join("db/meta")).unwrap();
    assert_eq!(durability(), Durability::Absent);
}

#[test]
fn a_value_counts_only_on_the_disk_that_wrote_it() {
    let (Some((_first_directory, first)), Some((_second_directory, second))) =
        (mounted(), mounted())
    else {
        return;
    };
    let values = watched(&first);
    second.watch_values(&values);
    assert!(values.register(b"1234567").is_none());

    // Forgetting one value must not hide another with the same beginning.
    let value = values.register(VALUE).unwrap();
    drop(values.register(b"v1234_60_other"));
    fs::write(first.folder.join("log"), VALUE).unwrap();

    let found = [&first, &second].map(|disk| disk.handle().durability(&value));
    assert_eq!(
        found,
        [Durability::Unsynced("log".into()), Durability::Absent]
    );
}

//! Saved crash states, and the hook that asks for them.

use std::collections::BTreeMap;
use std::os::unix::fs::{FileExt as _, chown};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::cached::{Map, sparse_file};
use super::calls::{Call, Program};
use super::*;

pub(super) const LOSES_ALL: CrashKind = CrashKind::PowerLoss {
    loss: Loss::All,
    seed: 0,
};

fn wanted(disk: &DiskHandle, states: &[(CrashKind, &Path)]) -> WantedStates {
    let state = |(crash, directory): &(CrashKind, &Path)| WantedState {
        crash: *crash,
        directory: directory.into(),
    };
    WantedStates {
        disk: disk.clone(),
        states: states.iter().map(state).collect(),
    }
}

fn begin(disk: &Disk, states: &[(CrashKind, &Path)]) -> Saving {
    save_states(vec![wanted(&disk.handle(), states)], Space::new(u64::MAX))
}

pub(super) fn save(disk: &Disk, crash: CrashKind, directory: &Path) -> Lost {
    let mut saved = begin(disk, &[(crash, directory)]).wait().unwrap();
    match saved.disks[0].states.remove(0) {
        SavedState::Written(lost) => lost,
        SavedState::Mapped => panic!("nothing was mapped"),
    }
}

/// Describes each file by all that a state must keep of it.
fn picture(root: &Path) -> BTreeMap<PathBuf, String> {
    let mut first_names = BTreeMap::new();
    let mut picture = BTreeMap::new();

    for path in Program::new(root.into()).paths() {
        let name = path.strip_prefix(root).unwrap().to_path_buf();
        let found = fs::symlink_metadata(&path).unwrap();
        let first_name = first_names.entry(found.ino()).or_insert(name.clone());
        let content = found.is_file().then(|| fs::read(&path).unwrap());

        let mut attribute = [0];
        let attribute_length = rustix::fs::lgetxattr(&path, "user.a", &mut attribute[..]).ok();
        let facts = (
            (found.mode(), found.uid(), found.gid(), found.nlink()),
            content.map(|bytes| (bytes.len(), crc32c::crc32c(&bytes))),
            fs::read_link(&path).ok(),
            (attribute_length, attribute),
            first_name,
        );
        picture.insert(name, format!("{facts:?}"));
    }
    picture
}

fn run_random_calls(program: &mut Program, rng: &mut StdRng) {
    for _ in 0..rng.random_range(10..150) {
        // Many random calls make no sense, and fail.
        let _ = program.run(&Call::draw(rng));
    }
}

fn names_in(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).unwrap();
    let mut names: Vec<String> = entries
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    names.sort();
    names
}

#[test]
#[ignore = "takes seconds"]
fn slow_a_saved_state_is_what_the_same_crash_leaves_and_the_live_files_stay() {
    for seed in 0..seeds(90) {
        let model = DiskModel::ALL[seed as usize % 3];
        let loss = [Loss::All, Loss::Some, Loss::Torn][seed as usize / 3 % 3];
        let Some((directory, disk)) = mounted_as(model) else {
            return;
        };
        let [data, killed, cut] =
            ["n1", "states/killed", "states/cut"].map(|name| directory.path().join(name));

        let mut program = Program::new(data.clone());
        run_random_calls(&mut program, &mut StdRng::seed_from_u64(seed));
        program.slots = Default::default();
        let before = picture(&data);

        let mut states = [
            (CrashKind::Kill, killed.as_path()),
            (CrashKind::PowerLoss { loss, seed }, cut.as_path()),
        ];
        states.rotate_left(seed as usize % 2);
        let saved = begin(&disk, &states).wait().unwrap();
        assert_eq!(picture(&data), before, "seed {seed}");
        assert_eq!(picture(&killed), before, "seed {seed}");

        let lost = disk.lose_power(loss, seed).unwrap();
        assert_eq!(picture(&cut), picture(&data), "seed {seed}");
        let record = &saved.disks[0].states[1 - seed as usize % 2];
        assert_eq!(*record, SavedState::Written(lost), "seed {seed}");
        assert_eq!(names_in(cut.parent().unwrap()), ["cut", "killed"]);
    }
}

#[test]
fn nothing_that_follows_the_instant_reaches_its_states() {
    for seed in 0..seeds(30) {
        let Some((directory, disk)) = mounted_as(DiskModel::ALL[seed as usize % 3]) else {
            return;
        };
        let (_busy_directory, busy) = mounted().unwrap();
        let path = |name: &str| directory.path().join(name);
        let mut rng = StdRng::seed_from_u64(seed);

        let mut program = Program::new(path("n1"));
        run_random_calls(&mut program, &mut rng);
        save(&disk, LOSES_ALL, &path("expected"));

        // The writer begins with the other disk, so the lock of that one keeps it from copying.
        let late = path("late");
        fs::write(busy.below().join("large"), vec![1; 8 << 20]).unwrap();
        let both = vec![
            wanted(&busy.handle(), &[(LOSES_ALL, &path("other"))]),
            wanted(&disk.handle(), &[(LOSES_ALL, &late)]),
        ];
        let saving = save_states(both, Space::new(u64::MAX));
        let stopped = busy.files.names();

        run_random_calls(&mut program, &mut rng);
        program.slots = Default::default();
        match seed / 3 % 4 {
            0 => drop(disk.lose_power(Loss::Some, seed).unwrap()),
            1 => disk.start_over(|root| drop(fs::write(root.join("a"), "new"))),
            2 => disk.edit(|root| drop(fs::write(root.join("a"), "new"))),
            _ => {}
        }

        drop(stopped);
        saving.wait().unwrap();
        assert_eq!(picture(&late), picture(&path("expected")), "seed {seed}");
    }
}

#[test]
fn two_disks_are_saved_at_one_instant_from_the_hooks_of_both() {
    let (Some(first), Some(second)) = (mounted(), mounted()) else {
        return;
    };
    let states = tempfile::tempdir().unwrap();
    let handles = [&first, &second].map(|(_, disk)| disk.handle());
    let open = |name| [&first, &second].map(|(_, disk)| write(&disk.folder.join(name), "00000000"));
    let counters = open("counter");
    let noise = open("noise");

    let savings = Arc::new(Mutex::new(Vec::new()));
    for (number, (_, disk)) in [&first, &second].into_iter().enumerate() {
        let handles = handles.clone();
        let savings = savings.clone();
        let root = states.path().join(number.to_string());
        disk.on_step(Some(Arc::new(move |step: &Step| {
            if step.path == Path::new("noise") && step.times <= 20 {
                let pair = root.join(format!("{} {}", step.kind, step.times));
                let both = [0, 1].map(|disk| {
                    let directory = pair.join(disk.to_string());
                    wanted(&handles[disk], &[(CrashKind::Kill, &directory)])
                });
                let saving = save_states(both.into(), Space::new(u64::MAX));
                lock(&savings).push((pair, saving));
            }
        })));
    }

    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for count in (1..).take_while(|_| !is_over.load(Relaxed)) {
                for counter in &counters {
                    let text = format!("{count:08}");
                    counter.write_all_at(text.as_bytes(), 0).unwrap();
                }
            }
        });
        let steppers = noise
            .each_ref()
            .map(|file| scope.spawn(move || (0..20).try_for_each(|_| file.write_all_at(b"x", 0))));
        let results = steppers.map(|stepper| stepper.join());
        is_over.store(true, Relaxed);
        assert!(results.iter().all(|result| matches!(result, Ok(Ok(())))));
    });

    let savings = std::mem::take(&mut *lock(&savings));
    assert_eq!(savings.len(), 40);
    for (pair, saving) in savings {
        saving.wait().unwrap();
        let [ahead, behind]: [u64; 2] = ["0/counter", "1/counter"]
            .map(|name| fs::read_to_string(pair.join(name)).unwrap())
            .map(|text| text.parse().unwrap());
        assert!((behind..=behind + 1).contains(&ahead), "{ahead}, {behind}");
    }
}

#[test]
fn the_hook_sees_the_state_right_after_each_step_that_no_trap_fails() {
    let Some((directory, disk)) = mounted() else {
        return;
    };
    let data = directory.path().join("n1");
    let savings = Arc::new(Mutex::new(Vec::new()));

    let handle = disk.handle();
    let seen = savings.clone();
    let root = data.with_extension("all");
    disk.on_step(Some(Arc::new(move |step: &Step| {
        let state = root.join(step.kind.to_string());
        let states = vec![wanted(&handle, &[(CrashKind::Kill, &state)])];
        lock(&seen).push((
            step.clone(),
            state,
            save_states(states, Space::new(u64::MAX)),
        ));
    })));
    let trap = Trap::new(|step| step.kind.call == DiskCall::Sync, 0, Means::Error);
    disk.arm(1, Some((1, Arc::new(trap))));

    let file = write(&data.join("tmp"), "new");
    file.sync_all().unwrap_err();
    file.sync_all().unwrap();
    file.set_len(1).unwrap();
    fs::rename(data.join("tmp"), data.join("meta")).unwrap();
    fs::remove_file(data.join("meta")).unwrap();

    let mut lines = Vec::new();
    for (step, state, saving) in std::mem::take(&mut *lock(&savings)) {
        let calls = saving.wait().unwrap().disks[0].calls(&[step.path]);
        let last = calls.last().unwrap();
        assert_eq!((last.call, last.outcome), (step.kind.call, Outcome::Done));

        let read = |name| fs::read_to_string(state.join(name)).unwrap_or("-".into());
        lines.push(format!("{}: {} {}", step.kind, read("tmp"), read("meta")));
    }
    let expected = [
        "create tmp:  -",
        "write tmp after create: new -",
        "sync tmp after sync: new -",
        "truncate tmp after sync: n -",
        "rename meta after truncate: - n",
        "delete meta after rename: - -",
    ];
    assert_eq!(lines, expected);
}

#[test]
fn a_state_keeps_owners_times_and_devices_and_stores_no_zeros() {
    let Some((directory, disk)) = mounted() else {
        return;
    };
    let [data, state] = ["n1", "state"].map(|name| directory.path().join(name));
    let wal = sparse_file(&data.join("wal"), 1 << 36);
    wal.write_all_at(&vec![0; 1 << 20], 0).unwrap();
    wal.write_all_at(b"end", 1 << 35).unwrap();
    chown(data.join("wal"), Some(12), Some(34)).unwrap();
    let whiteout = rustix::fs::FileType::CharacterDevice;
    let mode = rustix::fs::Mode::empty();
    rustix::fs::mknodat(rustix::fs::CWD, data.join("hidden"), whiteout, mode, 0).unwrap();

    save(&disk, CrashKind::Kill, &state);
    for name in ["", "wal", "hidden"] {
        let [live, saved] = [&data, &state].map(|root| {
            let found = fs::metadata(root.join(name)).unwrap();
            (
                found.mode(),
                found.uid(),
                found.gid(),
                found.modified().ok(),
            )
        });
        assert_eq!(live, saved, "{name}");
    }

    let saved = File::open(state.join("wal")).unwrap();
    assert_eq!(unsynced::read(&saved, 1 << 35, 3).unwrap(), b"end");
    assert_eq!(saved.metadata().unwrap().len(), 1 << 36);
    assert!(saved.metadata().unwrap().blocks() < 1000);
}

#[test]
fn a_kill_is_not_saved_while_only_the_kernel_has_a_change() {
    let Some((directory, disk)) = mounted() else {
        return;
    };
    let path = |name: &str| directory.path().join(name);
    let file = sparse_file(&path("n1/index"), 4096);
    let mut map = Map::of(&path("n1/index"), 4096);
    file.sync_all().unwrap();

    map.set(0, 1);
    let states = [(CrashKind::Kill, &*path("a")), (LOSES_ALL, &*path("b"))];
    let saved = begin(&disk, &states).wait().unwrap();
    assert_eq!(saved.disks[0].states[0], SavedState::Mapped);
    assert!(!path("a").exists());
    assert_eq!(fs::read(path("b/index")).unwrap()[0], 0);

    save(&disk, CrashKind::Kill, &path("c"));
    assert_eq!(fs::read(path("c/index")).unwrap()[0], 1);
}

#[test]
fn a_limit_or_a_full_disk_leaves_nothing_and_fails_no_call() {
    use nix::mount::{MsFlags, mount};

    let Some((directory, disk)) = mounted() else {
        return;
    };
    let small = directory.path().join("small");
    fs::create_dir(&small).unwrap();
    let tmpfs = Some("tmpfs");
    mount(tmpfs, &small, tmpfs, MsFlags::empty(), Some("size=1m")).unwrap();
    let file = sparse_file(&directory.path().join("n1/table"), 0);

    let outcomes = [100_000, u64::MAX].map(|limit| {
        file.write_all_at(&vec![1; 4 << 20], 0).unwrap();
        let states = [
            (LOSES_ALL, &*small.join("a")),
            (LOSES_ALL, &*small.join("b")),
        ];
        let saving = save_states(vec![wanted(&disk.handle(), &states)], Space::new(limit));
        let written = file.write_all_at(&vec![2; 4 << 20], 0);
        (saving.wait().err(), written.is_ok(), names_in(&small).len())
    });
    umount2(&small, MntFlags::MNT_DETACH).unwrap();

    let expected = matches!(
        outcomes,
        [
            (Some(SaveError::TooLarge { .. }), true, 0),
            (Some(SaveError::NoSpace), true, 0)
        ]
    );
    assert!(expected, "{outcomes:?}");
}

#[test]
fn instants_that_are_still_being_written_share_one_limit() {
    let Some((directory, disk)) = mounted() else {
        return;
    };
    fs::write(directory.path().join("n1/table"), vec![1; 1 << 20]).unwrap();
    let space = Space::new(5 << 19);

    let savings = ["a", "b", "c", "d"].map(|name| {
        let states = [(CrashKind::Kill, &*directory.path().join(name))];
        save_states(vec![wanted(&disk.handle(), &states)], space.clone())
    });

    let written = savings.into_iter().filter_map(|saving| saving.wait().ok());
    assert_eq!(written.count(), 2);
}

#[test]
fn a_directory_that_exists_is_refused_and_stays() {
    let Some((directory, disk)) = mounted() else {
        return;
    };
    let taken = directory.path().join("taken");
    fs::create_dir(&taken).unwrap();

    let result = begin(&disk, &[(LOSES_ALL, &taken)]).wait();
    assert!(matches!(result, Err(SaveError::Io(_))));
    assert!(taken.exists());
}

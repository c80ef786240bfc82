//! Without a fault, a program cannot distinguish the disk from the one below it.

use std::collections::HashMap;
use std::os::unix::fs::DirEntryExt as _;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use rand::SeedableRng as _;
use rand::rngs::StdRng;

use super::calls::{Call, Program, content};
use super::*;

/// Describes all that a program sees, by its paths and its descriptors. Files are numbered in the order of their first
/// appearance, which shows hard links.
fn view(program: &Program) -> Vec<String> {
    let mut numbers = HashMap::new();
    let mut describe = |found: fs::Metadata, file: Option<&File>| {
        let next = numbers.len();
        let number = *numbers.entry(found.ino()).or_insert(next);
        let inside = file.map(|file| {
            let (content, mut value) = (content(file), [0; 8]);
            let attribute = rustix::fs::fgetxattr(file, "user.a", &mut value[..]);
            (content.len(), crc32c::crc32c(&content), attribute, value[0])
        });
        format!(
            "file {number}, mode {:o}, {} links, {inside:?}",
            found.mode(),
            found.nlink()
        )
    };
    let mut view = Vec::new();
    for path in program.paths() {
        let found = fs::symlink_metadata(&path).unwrap();
        let file = (!found.is_symlink()).then(|| File::open(&path).unwrap());
        let name = path.strip_prefix(&program.root).unwrap().display();
        view.push(format!("{name}: {}", describe(found, file.as_ref())));
    }
    let open = program.slots.iter().flatten();
    view.extend(open.map(|file| describe(file.metadata().unwrap(), Some(file))));
    view
}

#[test]
fn random_calls_have_the_same_results_on_both_disks() {
    for seed in 0..seeds(6) {
        let Some((folder, disk)) = mounted_as(DiskModel::ALL[seed as usize % 3]) else {
            return;
        };
        fs::create_dir(folder.path().join("below")).unwrap();
        let mut programs = ["n1", "below"].map(|name| Program::new(folder.path().join(name)));
        let mut rng = StdRng::seed_from_u64(seed);
        for step in 0..250 {
            let call = Call::draw(&mut rng);
            let [ours, below] = (programs.each_mut())
                .map(|program| program.run(&call).map_err(|error| error.to_string()));
            assert_eq!(ours, below, "seed {seed}, step {step}: {call:?}");
            if ours.is_ok() {
                let [ours, below] = programs.each_ref().map(view);
                assert_eq!(ours, below, "seed {seed}, step {step}: {call:?}");
            }
        }
        programs
            .iter_mut()
            .for_each(|program| program.slots = Default::default());
        drop(disk);
        let [ours, below] = programs.each_ref().map(view);
        assert_eq!(ours, below, "seed {seed}, without the mount");
    }
}

#[test]
fn a_rename_over_a_file_is_atomic() {
    let Some((folder, _disk)) = mounted() else {
        return;
    };
    let [new, path] = ["n1/new", "n1/file"].map(|name| folder.path().join(name));
    write(&path, "text");
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                while !is_done.load(Relaxed) {
                    assert_eq!(fs::read_to_string(&path).unwrap(), "text");
                }
            });
        }
        let renamed = (0..500)
            .try_for_each(|_| fs::write(&new, "text").and_then(|()| fs::rename(&new, &path)));
        is_done.store(true, Relaxed);
        renamed.unwrap();
    });
}

#[test]
fn a_removed_file_frees_its_space_once_it_is_closed_and_the_removal_is_durable() {
    let Some((folder, _disk)) = mounted() else {
        return;
    };
    let data = folder.path().join("n1");
    let file = write(&data.join("file"), "text");
    let entry = fs::read_dir(&data).unwrap().next().unwrap().unwrap();
    assert_eq!(entry.ino(), file.metadata().unwrap().ino());
    fs::remove_file(data.join("file")).unwrap();
    sync_folder(&data);
    let kept = || {
        fs::read_dir(folder.path().join("n1.removed"))
            .unwrap()
            .count()
    };
    assert_eq!(kept(), 1);
    drop(file);
    wait_until(|| kept() == 0);
}

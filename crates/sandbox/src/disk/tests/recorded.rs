//! A recorded disk: its crash states against the running disk's own crashes.

use std::collections::BTreeMap;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use recording::{Answer, Choice, Limits, Mark, Reply, Rules, Survivors, Timeline, Workspace};

use super::cached::{Map, sparse_file};
use super::calls::{Call, Program};
use super::*;

const LIMITS: Limits = Limits {
    bytes: 1 << 30,
    events: 1 << 20,
};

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

pub(super) fn begin(disk: &Disk, directory: &Path, model: DiskModel) -> Arc<Recorder> {
    let store = directory.join("recording");
    let begun = record(&[disk], |roots| {
        Recorder::begin(&store, roots, 1, model, Instant::now(), LIMITS)
    });
    let recorder = begun.unwrap();
    recorder.mark(Mark::Ready);
    recorder
}

fn acknowledge(recorder: &Recorder) {
    recorder.mark(Mark::Reply(Reply {
        invocation: 0,
        answer: Answer::Write,
        watched: None,
    }));
}

fn choice(timeline: &Arc<Timeline>) -> Choice<()> {
    let rules = Rules {
        has_power_losses: true,
        ..Rules::default()
    };
    Choice::new(timeline, (), rules, 1, BTreeMap::new())
}

/// The running disk undoes changes in place, and the recording builds files from its events. Both must give the model the same calls.
#[test]
#[ignore = "takes seconds"]
fn slow_a_state_that_loses_everything_has_the_files_that_a_real_power_loss_leaves() {
    for seed in 0..seeds(60) {
        let model = DiskModel::ALL[seed as usize % DiskModel::ALL.len()];
        let Some((directory, disk)) = mounted_as(model) else {
            return;
        };
        let data = directory.path().join("n1");
        let rng = &mut StdRng::seed_from_u64(seed);
        let mut program = Program::new(data.clone());
        run_random_calls(&mut program, rng);
        program.slots = Default::default();

        // A real power loss in the middle shows that the recording follows it.
        let recorder = begin(&disk, directory.path(), model);
        run_random_calls(&mut program, rng);
        program.slots = Default::default();
        disk.lose_power(Loss::Some, seed).unwrap();
        run_random_calls(&mut program, rng);
        program.slots = Default::default();
        acknowledge(&recorder);

        let timeline = Arc::new(Timeline::new(recorder.finish().unwrap()));
        assert_eq!(timeline.early_end(), None, "seed {seed}");
        let state = directory.path().join("state");
        let mut workspace = Workspace::new(&timeline, vec![state.clone()]);
        let crashed = choice(&timeline).power_loss_after_last(&timeline, |_| true);
        workspace.build(&crashed.unwrap()).unwrap();

        disk.lose_power(Loss::All, 0).unwrap();
        assert_eq!(picture(&state), picture(&data), "seed {seed}");
    }
}

#[test]
#[ignore = "takes seconds"]
fn slow_a_state_has_the_same_files_after_other_states_and_their_copies_as_in_a_new_directory() {
    let mut states = 0;
    for seed in 0..seeds(12) {
        let model = DiskModel::ALL[seed as usize % DiskModel::ALL.len()];
        let Some((directory, disk)) = mounted_as(model) else {
            return;
        };
        let path = |name: &str| directory.path().join(name);
        let rng = &mut StdRng::seed_from_u64(seed);
        run_random_calls(&mut Program::new(path("n1")), rng);
        let recorder = begin(&disk, directory.path(), model);
        run_random_calls(&mut Program::new(path("n1")), rng);

        let timeline = Arc::new(Timeline::new(recorder.finish().unwrap()));
        let mut choice = choice(&timeline);
        let mut workspace = Workspace::new(&timeline, vec![path("reused")]);
        let mut pictures = Vec::new();
        while let Some(candidate) = choice.next(false).filter(|_| pictures.len() < 25) {
            workspace.build(&candidate.crashed).unwrap();
            pictures.push((candidate.crashed.clone(), picture(&path("reused"))));

            let copy = Disk::mount(&path("reused"), model).unwrap();
            let recorder = record(&[&copy], |_| {
                Ok(workspace.record(&candidate.crashed, Instant::now(), LIMITS))
            });
            run_random_calls(&mut Program::new(path("reused")), rng);
            copy.unmount();
            let of_copy =
                workspace.finish(&recorder.unwrap(), &candidate.timeline, &candidate.crashed);
            choice.add(&Arc::new(of_copy.unwrap()), ());
        }

        for (crashed, reused) in pictures {
            let mut fresh = Workspace::new(&timeline, vec![path("fresh")]);
            fresh.build(&crashed).unwrap();
            assert_eq!(reused, picture(&path("fresh")), "seed {seed}");
            states += 1;
        }
    }
    assert!(states > 100, "{states}");
}

#[test]
fn no_state_is_a_kill_while_only_the_kernel_may_have_a_change() {
    let Some((directory, disk)) = mounted() else {
        return;
    };
    let index = directory.path().join("n1/index");
    let file = sparse_file(&index, 4096);
    let mut map = Map::of(&index, 4096);
    let recorder = begin(&disk, directory.path(), DiskModel::default());

    map.set(0, 1);
    acknowledge(&recorder);
    file.sync_all().unwrap();

    let timeline = Arc::new(Timeline::new(recorder.finish().unwrap()));
    let mut choice = choice(&timeline);
    let state = directory.path().join("state");
    let mut workspace = Workspace::new(&timeline, vec![state.clone()]);
    let mut found = Vec::new();
    while let Some(candidate) = choice.next(false) {
        if candidate.survivors == Survivors::Everything {
            workspace.build(&candidate.crashed).unwrap();
            let first_byte = fs::read(state.join("index")).unwrap()[0];
            found.push((candidate.crashed.state().is_power_loss(), first_byte));
        }
    }
    assert_eq!(found, [(true, 0), (false, 1)]);
    assert_eq!(choice.coverage().mapped_kills, 1);
}

fn inodes(root: &Path) -> [u64; 4] {
    ["", "first", "d", "d/log"].map(|name| fs::metadata(root.join(name)).unwrap().ino())
}

#[test]
fn inode_numbers_survive_a_power_loss_and_are_the_same_in_a_crash_state() {
    let Some((directory, disk)) = mounted() else {
        return;
    };
    let data = directory.path().join("n1");
    fs::write(data.join("first"), "old").unwrap();
    let recorder = begin(&disk, directory.path(), DiskModel::default());

    fs::create_dir(data.join("d")).unwrap();
    fs::write(data.join("d/log"), "synced").unwrap();
    File::open(data.join("d/log")).unwrap().sync_all().unwrap();
    let mut first = OpenOptions::new().write(true).open(data.join("first"));
    first.as_mut().unwrap().write_all(b"new").unwrap();
    assert_eq!(fs::read(data.join("first")).unwrap(), b"new");
    drop(first);
    acknowledge(&recorder);
    let before = inodes(&data);
    let timeline = Arc::new(Timeline::new(recorder.finish().unwrap()));

    disk.lose_power(Loss::All, 0).unwrap();
    assert_eq!(inodes(&data), before);
    assert_eq!(fs::read(data.join("first")).unwrap(), b"old");

    let state = directory.path().join("state");
    let mut workspace = Workspace::new(&timeline, vec![state.clone()]);
    let crashed = choice(&timeline).power_loss_after_last(&timeline, |_| true);
    let crashed = crashed.unwrap();
    workspace.build(&crashed).unwrap();
    let copy = Disk::mount(&state, DiskModel::default()).unwrap();
    let recorder = workspace.record(&crashed, Instant::now(), LIMITS);
    record(&[&copy], |_| Ok(recorder)).unwrap();
    assert_eq!(inodes(&state), before);
}

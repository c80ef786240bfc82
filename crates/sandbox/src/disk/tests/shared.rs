//! Tests of a disk that two containers share.

use std::collections::BTreeMap;
use std::process::{Command, Stdio};

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::*;

struct Pair {
    _shared: Disk,
    disks: [Disk; 2],
    volume: PathBuf,
    _directory: tempfile::TempDir,
}

impl Pair {
    fn new(model: DiskModel) -> Option<Pair> {
        let (directory, first) = mounted_as(model)?;
        let path = |name| directory.path().join(name);
        for name in ["n2", "volumes/v"] {
            fs::create_dir_all(path(name)).unwrap();
        }

        let disks = [first, Disk::mount(&path("n2"), model).unwrap()];
        let shared = Disk::mount_shared(&path("volumes"), model, &disks.each_ref()).unwrap();
        Some(Pair {
            _shared: shared,
            disks,
            volume: path("volumes/v"),
            _directory: directory,
        })
    }

    /// Returns a shell that has the mount by which the disk recognises a container.
    fn shell(&self, container: usize, script: &str) -> Command {
        let source = overlay::root_source(&self.disks[container].folder);
        let script = format!("mount -t tmpfs {source} $0/../../n2; cd $0; {script}");
        let mut shell = Command::new("unshare");
        shell.args(["-m", "sh", "-c", &script]).arg(&self.volume);
        shell
    }

    fn run(&self, container: usize, script: &str) -> bool {
        self.shell(container, script)
            .output()
            .unwrap()
            .status
            .success()
    }

    fn files(&self) -> BTreeMap<PathBuf, String> {
        let paths = glob::glob(&format!("{}/**/*", self.volume.display()))
            .unwrap()
            .flatten();
        paths
            .filter_map(|path| Some((path.clone(), fs::read_to_string(path).ok()?)))
            .collect()
    }

    fn contents(&self) -> String {
        self.files().into_values().collect()
    }
}

#[test]
fn each_power_loss_takes_only_the_changes_of_its_container() {
    let Some(pair) = Pair::new(DiskModel::default()) else {
        return;
    };
    pair.run(0, "mkdir a; printf A >a/log; sync a/log a .");
    pair.run(1, "mkdir b; printf B >b/log; sync b/log b .");
    pair.run(0, "printf 1 >>a/log; printf 2 >a/new");
    pair.run(1, "printf 3 >>b/log; printf 4 >b/new");
    let reader = File::open(pair.volume.join("a/log")).unwrap();

    let lost = pair.disks[0].lose_power(Loss::All, 1).unwrap();
    assert_eq!(lost.files[0].to_string(), "1 page of volumes/v/a/log");
    assert_eq!(io::read_to_string(reader).unwrap(), "A");
    assert_eq!(pair.contents(), "AB34");

    pair.disks[1].lose_power(Loss::All, 1).unwrap();
    assert_eq!(pair.contents(), "AB");
}

#[test]
fn a_saved_power_loss_of_the_shared_disk_is_that_of_all_its_containers() {
    let Some(pair) = Pair::new(DiskModel::default()) else {
        return;
    };
    let values = Values::default();
    let value = values.register(b"a long value").unwrap();
    pair.disks
        .iter()
        .for_each(|disk| disk.watch_values(&values));
    pair.run(0, "mkdir a; printf A >a/log; sync a/log a .");
    pair.run(1, "mkdir b; printf B >b/log; sync b/log b .");
    pair.run(0, "printf 1 >>a/log; printf 2 >a/new");
    pair.run(1, "printf 'a long value' >>b/log");

    let found = [0, 1].map(|node| pair.disks[node].handle().durability(&value));
    let unsynced = Durability::Unsynced("volumes/v/b/log".into());
    assert_eq!(found, [Durability::Absent, unsynced]);

    assert_eq!(pair.contents(), "A12Ba long value");
}

#[test]
fn random_calls_on_the_same_names_never_cost_the_survivor_a_file() {
    let names = ["x", "y", "d", "e", "d/x", "d/e", "e/x", "d/e/x"];
    let mut losses = 0;

    for seed in 0..seeds(9) {
        let Some(pair) = Pair::new(DiskModel::ALL[seed as usize % 3]) else {
            return;
        };
        let rng = &mut StdRng::seed_from_u64(seed);

        for turn in 0..20 {
            let writer = rng.random_range(0..2);
            let mut script = String::new();
            for _ in 0..3 {
                let [name, other] = [(); 2].map(|()| names.choose(rng).unwrap());
                script += &match rng.random_range(0..8) {
                    0 | 1 => format!("mkdir -p {name};"),
                    2 => format!("rm -r {name};"),
                    3 => format!("mv -T {name} {other};"),
                    4 => format!("sync {name};"),
                    _ => format!("printf {writer} >>{name};"),
                };
            }
            pair.run(writer, &script);
            if turn % 4 != 3 {
                continue;
            }

            let victim = rng.random_range(0..2);
            let mut expected = pair.files();
            expected.retain(|_, text| text.ends_with(['1', '0'][victim]));
            let loss = *[Loss::All, Loss::Some, Loss::Torn].choose(rng).unwrap();
            losses += pair.disks[victim]
                .lose_power(loss, seed)
                .unwrap()
                .files
                .len();

            let left: Vec<String> = pair.files().into_values().collect();
            assert!(
                expected.values().all(|text| left.contains(text)),
                "seed {seed}: {expected:?} {left:?}"
            );
        }
    }
    assert!(losses > 0);
}

#[test]
fn a_rule_acts_on_the_calls_of_its_container() {
    let Some(pair) = Pair::new(DiskModel::default()) else {
        return;
    };
    pair.disks[0].want(7, all(Trouble::Full));
    assert!(!pair.run(0, "echo >a"));
    assert!(pair.run(1, "echo >b"));
    assert_eq!(pair.disks[0].affected(7), 1);
}

#[test]
fn files_beside_one_that_another_container_may_have_mapped_are_spared() {
    let Some(pair) = Pair::new(DiskModel::default()) else {
        return;
    };
    pair.run(
        0,
        "mkdir db; printf 1 >db/index; printf 2 >db/log; printf 3 >other",
    );
    let mut holder = pair.shell(1, "exec 3<>db/index; echo; read _");
    let mut holder = holder
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    holder.stdout.take().unwrap().read_exact(&mut [0]).unwrap();

    let written = pair.disks[0].written();
    assert_eq!((written.own.len(), written.concurrent.len()), (1, 2));
    pair.disks[0].lose_power(Loss::All, 1).unwrap();
    assert_eq!(pair.contents(), "12");
    holder.wait().unwrap();
}

#[test]
fn edits_and_new_disks_reach_the_files_of_their_container() {
    let Some(pair) = Pair::new(DiskModel::default()) else {
        return;
    };
    let disk = &pair.disks[0];
    disk.keep_first().unwrap();
    pair.run(0, "mkdir -p all/a; printf A >all/a/log");
    pair.run(1, "printf B >all/b");

    disk.edit(|root| {
        assert!(!root.join("volumes/v/all/b").exists());
        fs::write(root.join("volumes/v/all/a/log"), "a").unwrap();
    });
    assert_eq!(pair.contents(), "aB");

    disk.replace().unwrap();
    assert!(pair.run(0, "mkdir all/a && printf N >all/a/new"));
    assert_eq!(pair.contents(), "NB");
    disk.take_back().unwrap();
    assert_eq!(pair.contents(), "aB");

    assert_eq!(disk.irreplaceable(), None);
    pair.run(0, "printf A >>all/b");
    assert_eq!(disk.irreplaceable(), Some("volumes/v/all/b".into()));
}

#[test]
fn sparing_some_paths_leaves_earlier_changes_of_others_at_risk() {
    let Some(pair) = Pair::new(DiskModel::default()) else {
        return;
    };
    pair.run(
        0,
        "printf 1 >data; mkdir etc; printf 2 >etc/new; mv etc/new etc/settings",
    );
    pair.disks[0].settle_where(|path| path.starts_with("volumes/v/etc"));
    pair.disks[0].lose_power(Loss::All, 1).unwrap();
    assert_eq!(
        pair.files(),
        [(pair.volume.join("etc/settings"), "2".into())].into()
    );
}

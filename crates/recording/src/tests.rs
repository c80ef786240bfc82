//! Compares the states of recorded programs with a naive disk, and lets the search find the causes of known bugs.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Instant;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use sandbox_types::disk::DiskModel;
use sandbox_types::disk::crash::CrashCause;
use tempfile::TempDir;

use super::*;

const NO_LIMITS: Limits = Limits {
    bytes: u64::MAX,
    events: usize::MAX,
};

type Files = BTreeMap<String, Vec<u8>>;

/// A disk that keeps two versions of everything: the present one, and that of the last sync.
#[derive(Clone, Default)]
struct NaiveDisk {
    names: BTreeMap<String, u64>,
    synced_names: BTreeMap<String, u64>,
    data: BTreeMap<u64, Vec<u8>>,
    synced_data: BTreeMap<u64, Vec<u8>>,
}

impl NaiveDisk {
    fn files(names: &BTreeMap<String, u64>, data: &BTreeMap<u64, Vec<u8>>) -> Files {
        let content = |inode| data.get(inode).cloned().unwrap_or_default();
        names
            .iter()
            .map(|(name, inode)| (name.clone(), content(inode)))
            .collect()
    }
}

/// A program that works in one directory, on a recorded disk and on a naive one.
struct Program {
    directory: TempDir,
    recorder: Arc<Recorder>,
    root: u64,
    disk: NaiveDisk,
    /// The naive disk before each event.
    before: Vec<NaiveDisk>,
    replies: u64,
}

impl Program {
    fn start(model: DiskModel, limits: Limits) -> Program {
        let directory = tempfile::tempdir().unwrap();
        let [root, store] = ["root", "recording"].map(|name| directory.path().join(name));
        fs::create_dir(&root).unwrap();
        fs::create_dir(&store).unwrap();
        fs::write(directory.path().join("model"), "").unwrap();

        let recorder = Recorder::begin(&store, &[&root], 1, model, Instant::now(), limits).unwrap();
        let mut program = Program {
            root: root.metadata().unwrap().ino(),
            directory,
            recorder,
            disk: NaiveDisk::default(),
            before: Vec::new(),
            replies: 0,
        };
        program.mark(Mark::Ready);
        program
    }

    fn mark(&mut self, mark: Mark) {
        self.before.push(self.disk.clone());
        self.recorder.mark(mark);
    }

    fn push(&mut self, event: impl FnOnce(&mut Writer<'_>) -> Option<DiskEvent>) {
        self.before.push(self.disk.clone());
        let disk = self.recorder.of_disk(0);
        let mut writer = disk.writer(Instant::now());
        if let Some(event) = event(&mut writer) {
            writer.push(event);
        }
    }

    fn create(&mut self, name: &str) {
        let inode = u64::MAX - self.before.len() as u64;
        let model = self.directory.path().join("model");
        let root = self.root;
        self.push(|writer| {
            let name = writer.name(root, name.as_ref());
            writer.created(inode, &model, name).map(DiskEvent::Change)
        });
        self.disk.names.insert(name.into(), inode);
    }

    fn write(&mut self, name: &str, offset: usize, bytes: &[u8]) {
        let inode = self.disk.names[name];
        self.push(|writer| {
            writer
                .written(inode, &Piece::plain(offset as u64, bytes))
                .map(DiskEvent::Change)
        });

        let data = self.disk.data.entry(inode).or_default();
        data.resize(data.len().max(offset + bytes.len()), 0);
        data[offset..offset + bytes.len()].copy_from_slice(bytes);
    }

    fn rename(&mut self, from: &str, to: &str) {
        let (root, inode) = (self.root, self.disk.names[from]);
        self.push(|writer| {
            Some(DiskEvent::Change(Change::Renamed {
                file: writer.file(inode)?,
                from: writer.name(root, from.as_ref())?,
                to: writer.name(root, to.as_ref())?,
            }))
        });
        self.disk.names.remove(from);
        self.disk.names.insert(to.into(), inode);
    }

    fn remove(&mut self, name: &str) {
        let (root, inode) = (self.root, self.disk.names[name]);
        self.push(|writer| {
            Some(DiskEvent::Change(Change::Removed {
                file: writer.file(inode)?,
                name: writer.name(root, name.as_ref())?,
            }))
        });
        self.disk.names.remove(name);
    }

    fn sync_inode(&mut self, inode: u64, outcome: SyncOutcome) {
        let above = Some(self.root).filter(|root| *root != inode);
        self.push(|writer| {
            Some(DiskEvent::Sync {
                call: SyncCall::Fsync,
                file: writer.file(inode),
                directories: above
                    .and_then(|root| writer.file(root))
                    .into_iter()
                    .collect(),
                bytes: 0..u64::MAX,
                outcome,
            })
        });
    }

    fn sync(&mut self, name: &str) {
        let inode = self.disk.names[name];
        self.sync_inode(inode, SyncOutcome::Done);
        let data = self.disk.data.get(&inode).cloned().unwrap_or_default();
        self.disk.synced_data.insert(inode, data);
    }

    fn sync_directory(&mut self) {
        self.sync_inode(self.root, SyncOutcome::Done);
        self.disk.synced_names = self.disk.names.clone();
    }

    /// Records a write of a client around some calls.
    fn serve(&mut self, calls: impl FnOnce(&mut Program)) {
        let invocation = self.replies;
        self.replies += 1;
        self.mark(Mark::Request(invocation));
        calls(self);
        self.mark(Mark::Reply(Reply {
            invocation,
            answer: Answer::Write,
            watched: None,
        }));
    }

    fn finish(mut self) -> Recorded {
        self.before.push(self.disk.clone());
        let timeline = Arc::new(Timeline::new(self.recorder.finish().unwrap()));
        Recorded {
            workspace: Workspace::new(&timeline, vec![self.directory.path().join("copy")]),
            timeline,
            before: self.before,
            directory: self.directory,
        }
    }
}

struct Recorded {
    timeline: Arc<Timeline>,
    workspace: Workspace,
    before: Vec<NaiveDisk>,
    directory: TempDir,
}

impl Recorded {
    fn choice(&self) -> Choice<()> {
        let rules = Rules {
            has_power_losses: true,
            ..Rules::default()
        };
        Choice::new(&self.timeline, (), rules, 1, BTreeMap::new())
    }

    fn files(&mut self, crashed: &Crashed) -> Files {
        self.workspace.build(crashed).unwrap();
        read_files(&self.directory.path().join("copy"))
    }

    /// Returns the cause of the first state that has the sought failure. `judge` gets the files of a state, and the number of
    /// acknowledged writes.
    fn cause(mut self, judge: impl Fn(&Files, u64) -> Retest) -> Option<CrashCause> {
        let timeline = self.timeline.clone();
        let mut choice = self.choice();
        let mut retest = |crashed: &Crashed| {
            let cut = timeline.cut(crashed.state());
            judge(
                &self.files(crashed),
                cut.invoked_before - cut.open.len() as u64,
            )
        };
        let failed = std::iter::from_fn(|| choice.next(false))
            .find(|candidate| retest(&candidate.crashed) == Retest::SameFailure)?;

        let operations = |number| format!("write {number}");
        let search = find_cause(
            &timeline,
            failed.crashed.state(),
            &operations,
            async |crashed| Some(retest(crashed)),
        );
        match pin!(search).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready((_, cause)) => Some(cause),
            Poll::Pending => unreachable!("the search waits for nothing"),
        }
    }
}

fn read_files(directory: &Path) -> Files {
    let entries = fs::read_dir(directory).unwrap().map(Result::unwrap);
    let read = |entry: fs::DirEntry| {
        (
            entry.file_name().into_string().unwrap(),
            fs::read(entry.path()).unwrap(),
        )
    };
    entries.map(read).collect()
}

fn random_program(seed: u64) -> Recorded {
    let mut rng = StdRng::seed_from_u64(seed);
    let mut program = Program::start(DiskModel::Posix, NO_LIMITS);
    for step in 0..30_u8 {
        let [name, other] = [(); 2].map(|()| ["a", "b", "c"][rng.random_range(0..3)]);
        if !program.disk.names.contains_key(name) {
            program.create(name);
            continue;
        }
        match rng.random_range(0..10) {
            0..4 => program.write(
                name,
                rng.random_range(0..6000),
                &vec![step + 1; rng.random_range(1..5000)],
            ),
            4 | 5 => program.sync(name),
            6 => program.sync_directory(),
            7 if name != other => program.rename(name, other),
            8 => program.remove(name),
            _ => program.serve(|_| {}),
        }
    }
    program.finish()
}

#[test]
fn each_state_lies_between_the_synced_and_the_present_files_of_a_naive_disk() {
    let mut compared = BTreeSet::new();
    for seed in 0..40 {
        let mut recorded = random_program(seed);
        let mut choice = recorded.choice();
        while let Some(candidate) = choice.next(false) {
            choice.report(&candidate, Outcome::Opened);
            let files = recorded.files(&candidate.crashed);
            let naive = &recorded.before[candidate.crashed.state.position];
            let present = NaiveDisk::files(&naive.names, &naive.data);
            let synced = NaiveDisk::files(&naive.synced_names, &naive.synced_data);

            let context = format!(
                "seed {seed}, {:?} at {}",
                candidate.survivors, candidate.kind
            );
            match candidate.survivors {
                Survivors::Everything => assert!(files == present, "{context}"),
                Survivors::Nothing => assert!(files == synced, "{context}"),
                _ if naive.names == naive.synced_names => {
                    let durable = present
                        .iter()
                        .filter(|(name, data)| synced[*name] == **data);
                    assert!(
                        durable.into_iter().all(|(name, data)| files[name] == *data),
                        "{context}"
                    );
                }
                _ => continue,
            }
            compared.insert(candidate.survivors);
        }
        assert!(choice.coverage().is_complete && choice.coverage().untested_kinds.is_empty());
    }
    assert!(compared.len() > 6, "{compared:?}");
}

#[test]
fn a_rare_kind_comes_before_the_second_state_of_a_frequent_one() {
    let mut program = Program::start(DiskModel::Journaled, NO_LIMITS);
    program.create("log");
    program.sync_directory();
    for number in 0..500 {
        program.serve(|program| {
            program.write("log", 10 * number, b"0123456789");
            program.sync("log");
        });
        if number == 321 {
            program.create("checkpoint");
        }
    }

    let mut choice = program.finish().choice();
    let first = Vec::from_iter((0..12).filter_map(|_| Some(choice.next(false)?.kind)));
    assert!(
        first
            .iter()
            .any(|kind| kind.starts_with("create checkpoint")),
        "{first:?}"
    );
}

#[test]
fn a_recording_ends_at_its_limit_and_keeps_the_states_before_it() {
    let limits = Limits {
        bytes: 25,
        ..NO_LIMITS
    };
    let mut program = Program::start(DiskModel::Journaled, limits);
    program.create("log");
    for number in 0..5 {
        program.serve(|program| program.write("log", 10 * number, b"0123456789"));
    }

    let mut recorded = program.finish();
    assert_eq!(recorded.timeline.early_end(), Some(End::Limit));
    let mut choice = recorded.choice();
    let states = std::iter::from_fn(|| choice.next(false));
    let lengths = states.filter_map(|state| Some(recorded.files(&state.crashed).get("log")?.len()));
    assert_eq!(lengths.max(), Some(20));
}

/// Records a store that replaces its one file at each write. `steps` gets the new content.
fn replacing_store(steps: impl Fn(&mut Program, &[u8])) -> Option<CrashCause> {
    let mut program = Program::start(DiskModel::Journaled, NO_LIMITS);
    program.create("db");
    program.write("db", 0, &[1; 2000]);
    program.sync("db");
    program.sync_directory();
    for version in 2..6 {
        program.serve(|program| steps(program, &[version; 2000]));
    }

    program.finish().cause(|files, acknowledged| {
        let is_whole =
            |data: &Vec<u8>| data.len() == 2000 && data.iter().all(|byte| *byte == data[0]);
        let has_all = files
            .get("db")
            .is_some_and(|data| is_whole(data) && u64::from(data[0]) > acknowledged);
        let is_first = files
            .get("db")
            .is_none_or(|data| data.iter().all(|byte| *byte <= 1));
        if has_all || is_first && acknowledged == 0 {
            Retest::Passed
        } else {
            Retest::SameFailure
        }
    })
}

fn write_new_file(program: &mut Program, data: &[u8]) {
    program.create("new");
    program.write("new", 0, data);
}

#[test]
fn a_correct_store_has_no_failed_state() {
    let cause = replacing_store(|program, data| {
        write_new_file(program, data);
        program.sync("new");
        program.rename("new", "db");
        program.sync_directory();
    });
    assert_eq!(cause, None);
}

#[test]
fn a_reply_before_the_sync_of_the_directory_lacks_that_sync() {
    let cause = replacing_store(|program, data| {
        write_new_file(program, data);
        program.sync("new");
        program.rename("new", "db");
    });
    let words = cause.unwrap().to_string();
    assert!(
        words.starts_with("an fsync of the data directory is missing before the reply"),
        "{words}"
    );
}

#[test]
fn a_rename_before_the_sync_of_its_file_needs_an_order() {
    let cause = replacing_store(|program, data| {
        write_new_file(program, data);
        program.rename("new", "db");
        program.sync("db");
        program.sync_directory();
    });
    assert!(matches!(cause, Some(CrashCause::Order { .. })), "{cause:?}");
}

#[test]
fn a_removal_before_the_rename_needs_only_a_kill() {
    let cause = replacing_store(|program, data| {
        write_new_file(program, data);
        program.sync("new");
        program.remove("db");
        program.rename("new", "db");
        program.sync_directory();
    });
    assert_eq!(cause, Some(CrashCause::Kill));
}

#[test]
fn an_overwrite_in_place_is_not_atomic() {
    let cause = replacing_store(|program, data| {
        program.write("db", 0, data);
        program.sync("db");
    });
    assert!(
        matches!(cause, Some(CrashCause::NotAtomic { .. })),
        "{cause:?}"
    );
}

#[test]
fn a_loss_that_only_changes_the_symptom_is_not_in_the_cause() {
    let mut program = Program::start(DiskModel::Journaled, NO_LIMITS);
    program.create("table");
    program.write("table", 0, &[1; 100]);
    program.sync("table");
    program.sync_directory();
    program.serve(|program| {
        program.create("version");
        program.write("table", 0, &[2; 100]);
    });

    // Without the version, the old table shows a lost write, and the new table looks corrupted.
    let cause = program.finish().cause(|files, acknowledged| {
        if acknowledged == 0 || files.contains_key("version") {
            Retest::Passed
        } else if files["table"][0] == 1 {
            Retest::SameFailure
        } else {
            Retest::OtherFailure
        }
    });
    let words = cause.unwrap().to_string();
    assert!(
        words.contains("version") && !words.contains("table"),
        "{words}"
    );
}

#[test]
fn under_posix_a_small_append_may_leave_old_bytes_of_the_disk() {
    let mut program = Program::start(DiskModel::Posix, NO_LIMITS);
    program.create("log");
    program.write("log", 0, &[1; 100]);
    program.sync("log");
    program.sync_directory();
    program.serve(|program| {
        program.write("log", 100, &[1; 20]);
        program.sync("log");
    });

    let cause = program.finish().cause(|files, _| {
        let log = files.get("log").map_or(&[][..], Vec::as_slice);
        if log.len() == 120 && log[..100] == [1; 100] && log.iter().any(|byte| *byte > 1) {
            Retest::SameFailure
        } else {
            Retest::Passed
        }
    });
    let words = cause.unwrap().to_string();
    assert!(words.contains("old bytes of the disk"), "{words}");
}

#[test]
fn a_cause_says_that_sync_file_range_is_no_fsync() {
    let cause = replacing_store(|program, data| {
        write_new_file(program, data);
        let inode = program.disk.names["new"];
        program.push(|writer| writer.file(inode).map(DiskEvent::RangeSynced));
        program.rename("new", "db");
        program.sync_directory();
    });
    let words = cause.unwrap().to_string();
    assert!(words.contains("calls sync_file_range"), "{words}");
}

#[test]
fn a_torn_write_of_a_frequent_kind_does_not_wait_for_all_rare_kinds() {
    let mut program = Program::start(DiskModel::Journaled, NO_LIMITS);
    program.create("log");
    program.sync_directory();
    for number in 0..200 {
        program.serve(|program| {
            program.write("log", 700 * number, &[1; 700]);
            program.sync("log");
        });
        if number % 20 == 0 {
            let name = format!("rare-{}", char::from(b'a' + (number / 20) as u8));
            program.create(&name);
            program.create("other");
            program.remove("other");
        }
    }

    let mut choice = program.finish().choice();
    let mut survivors = Vec::new();
    for _ in 0..12 {
        let candidate = choice.next(false).unwrap();
        choice.report(&candidate, Outcome::Opened);
        survivors.push(candidate.survivors);
    }
    assert!(survivors.contains(&Survivors::Torn), "{survivors:?}");
    let coverage = choice.coverage();
    assert!(!coverage.untested_kinds.is_empty() && coverage.partly_tested_kinds > 0);
}

#[test]
fn a_header_can_survive_without_the_length_that_it_names() {
    for model in DiskModel::ALL {
        let mut program = Program::start(model, NO_LIMITS);
        program.create("db");
        program.write("db", 0, &[1; 4096]);
        program.sync("db");
        program.sync_directory();
        program.serve(|program| {
            program.write("db", 4096, &[2; 8192]);
            program.write("db", 0, &[3; 4096]);
            program.sync("db");
        });

        let mut recorded = program.finish();
        let mut choice = recorded.choice();
        let mut states = std::iter::from_fn(|| choice.next(false));
        let is_found = states.any(|state| {
            let files = recorded.files(&state.crashed);
            files.get("db").is_some_and(|db| *db == [3; 4096])
        });
        assert!(is_found, "{model}");
    }
}

#[test]
fn a_failed_sync_of_the_directory_is_ignored_and_not_missing() {
    let cause = replacing_store(|program, data| {
        write_new_file(program, data);
        program.sync("new");
        program.rename("new", "db");
        program.sync_inode(program.root, SyncOutcome::Failed);
    });
    assert!(
        matches!(cause, Some(CrashCause::FailedSync { .. })),
        "{cause:?}"
    );
}

#[test]
fn a_kind_with_an_untested_step_comes_before_other_untested_kinds() {
    let mut program = Program::start(DiskModel::Common, NO_LIMITS);
    for name in ["apple", "berry", "cherry", "date"] {
        program.create(name);
    }
    let recorded = program.finish();

    let first_kind = |tested_files: [&str; 3]| {
        let kinds = tested_files.map(|name| (format!("sync log after create {name}"), 1));
        let mut choice = Choice::new(&recorded.timeline, (), Rules::default(), 1, kinds.into());
        choice.next(true).unwrap().kind
    };
    assert!(first_kind(["apple", "berry", "cherry"]).contains("date"));
    assert!(first_kind(["berry", "cherry", "date"]).contains("apple"));
}

#[test]
fn a_record_is_torn_within_its_header_among_the_first_states() {
    const RECORD: usize = 1400;
    let mut program = Program::start(DiskModel::Common, NO_LIMITS);
    program.create("log");
    program.sync_directory();
    for number in 0..300 {
        program.serve(|program| {
            program.write("log", RECORD * number, &[1; RECORD]);
            program.sync("log");
        });
    }

    let mut recorded = program.finish();
    let mut choice = recorded.choice();
    let first = Vec::from_iter(std::iter::from_fn(|| choice.next(false)).take(25));
    let mut lengths = first
        .iter()
        .filter_map(|state| Some(recorded.files(&state.crashed).get("log")?.len()));
    assert!(lengths.any(|length| (1..16).contains(&(length % RECORD))));
}

#[test]
fn the_last_calls_include_those_of_each_involved_node() {
    let directory = tempfile::tempdir().unwrap();
    let [store, first, second] = ["recording", "n1", "n2"].map(|name| directory.path().join(name));
    for path in [&store, &first, &second] {
        fs::create_dir(path).unwrap();
    }
    let model = directory.path().join("model");
    fs::write(&model, "").unwrap();
    let roots = [&*first, &*second];
    let began = Instant::now();
    let recorder =
        Recorder::begin(&store, &roots, 2, DiskModel::default(), began, NO_LIMITS).unwrap();

    for (number, disk) in [0, 1, 1, 0, 1].into_iter().enumerate() {
        let root = roots[disk].metadata().unwrap().ino();
        let disk = recorder.of_disk(disk);
        let mut writer = disk.writer(Instant::now());
        let name = writer.name(root, format!("file{number}").as_ref());
        let created = writer.created(u64::MAX - number as u64, &model, name);
        writer.push(DiskEvent::Change(created.unwrap()));
        std::thread::sleep(std::time::Duration::from_millis(1));
    }
    let timeline = Timeline::new(recorder.finish().unwrap());
    let crashed = timeline.crash(State {
        position: 5,
        event: 4,
        losses: None,
    });
    let description = Description {
        timeline: &timeline,
        crashed: &crashed,
        operations: &|_| String::new(),
    };

    let files = |has_all| {
        let calls = description.last_calls(|_| has_all);
        Vec::from_iter(calls.into_iter().map(|call| call.subject))
    };
    assert_eq!(files(false), ["file1", "file2", "file4"]);
    assert_eq!(files(true), ["file0", "file1", "file2", "file3", "file4"]);
}

//! Tests of the output, the scratch directories and the wrecks of a program.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use disk_model::PAGE;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use sandbox_types::disk::DiskModel;
use tempfile::TempDir;

use super::Printing;
use crate::{Limits, Mark, Piece, Recorder, Timeline, Workspace};

const NO_LIMITS: Limits = Limits {
    bytes: u64::MAX,
    events: usize::MAX,
};

/// A program that appends to `data/log`, and prints.
struct Program {
    directory: TempDir,
    recorder: Arc<Recorder>,
    logged: u64,
    printed: u64,
}

fn inode(path: &Path) -> u64 {
    path.metadata().unwrap().ino()
}

impl Program {
    fn start() -> Program {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        for name in ["disk/data", "disk/home", "disk/tmp", "work"] {
            fs::create_dir_all(path(name)).unwrap();
        }
        fs::write(path("disk/data/log"), "").unwrap();

        let roots = [&*path("disk"), &*path("work")].map(Path::to_owned);
        let roots = Vec::from_iter(roots.iter().map(PathBuf::as_path));
        let model = DiskModel::default();
        let recorder = Recorder::begin(
            &path("recording"),
            &roots,
            1,
            model,
            Instant::now(),
            NO_LIMITS,
        )
        .unwrap();
        recorder.mark(Mark::Ready);
        create(&recorder, 1, &path("work/output"));

        Program {
            directory,
            recorder,
            logged: 0,
            printed: 0,
        }
    }

    fn write(&self, disk: usize, path: &str, offset: u64, bytes: &[u8]) {
        let disk = self.recorder.of_disk(disk);
        let mut writer = disk.writer(Instant::now());
        let file = inode(&self.directory.path().join(path));
        let change = writer.written(file, &Piece::plain(offset, bytes)).unwrap();
        writer.push_change(change, None);
    }

    fn log(&mut self) {
        self.write(0, "disk/data/log", self.logged, b"record");
        self.logged += 6;
    }

    /// Divides the call at the end of each page, as the kernel may.
    fn print(&mut self, mut text: &[u8]) {
        while !text.is_empty() {
            let room = (PAGE - self.printed % PAGE) as usize;
            let (piece, rest) = text.split_at(room.min(text.len()));
            self.write(1, "work/output", self.printed, piece);
            self.printed += piece.len() as u64;
            text = rest;
        }
    }

    fn finish(self) -> (Arc<Timeline>, Printing, Workspace, TempDir) {
        let (timeline, printing) = Timeline::of_program(self.recorder.finish().unwrap()).unwrap();
        let roots = ["copy", "copy-of-work"].map(|name| self.directory.path().join(name));
        let workspace = Workspace::new(&timeline, roots.into());
        (Arc::new(timeline), printing, workspace, self.directory)
    }
}

fn create(recorder: &Arc<Recorder>, disk: usize, path: &Path) {
    fs::write(path, "").unwrap();
    let disk = recorder.of_disk(disk);
    let mut writer = disk.writer(Instant::now());
    let name = writer.name(inode(path.parent().unwrap()), path.file_name().unwrap());
    let change = writer.created(inode(path), path, name).unwrap();
    writer.push_change(change, None);
}

#[test]
fn each_state_has_exactly_the_whole_lines_that_were_printed() {
    for seed in 0..20 {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut program = Program::start();
        let mut text = Vec::new();
        let mut expected = Vec::new();

        for _ in 0..40 {
            program.log();
            let mut call = vec![b'x'; rng.random_range(1..3000)];
            call.extend(rng.random_bool(0.7).then_some(b'\n'));
            program.print(&call);

            text.extend(call);
            let whole = text
                .iter()
                .rposition(|byte| *byte == b'\n')
                .map_or(0, |at| at + 1);
            expected.push((program.recorder.events(), text[..whole].to_vec()));
        }
        program.print(b"\n");

        let (timeline, _, mut workspace, directory) = program.finish();
        let mut output_at = |position| {
            workspace.build(&timeline.kill_at(position)).unwrap();
            fs::read(directory.path().join("copy-of-work/output")).unwrap()
        };
        for position in 2..timeline.positions().end {
            assert_eq!(
                output_at(position).last().unwrap_or(&b'\n'),
                &b'\n',
                "{seed}"
            );
        }
        for (position, lines) in expected {
            assert_eq!(output_at(position), lines, "{seed}");
        }
    }
}

/// Each `None` is a write to the log.
fn program_with(calls: &[Option<&str>]) -> Program {
    let mut program = Program::start();
    for call in calls {
        match call {
            Some(text) => program.print(text.as_bytes()),
            None => program.log(),
        }
    }
    program
}

fn printing_of(calls: &[Option<&str>]) -> Printing {
    program_with(calls).finish().1
}

#[test]
fn a_greeting_and_a_farewell_are_no_burst_of_lines() {
    let line = Some("line\n");
    for (calls, is_burst) in [
        (&[None, None, line, line][..], true),
        (&[None, Some("1\n2\n"), None, Some("3\n4\n")], true),
        (&[line, line, None, line, None, line, line], false),
        (&[None], false),
    ] {
        let (timeline, _, _workspace, _directory) = program_with(calls).finish();
        let lines = timeline.acknowledgements(|_| true).unwrap();
        assert_eq!(lines.come_in_bursts(), is_burst, "{calls:?}");
    }
}

#[test]
fn lines_that_have_waited_in_a_buffer_are_recognized() {
    let full = "1234567\n".repeat(512);
    let full = Some(full.as_str());

    assert_eq!(
        printing_of(&[None, Some("1\n"), None, Some("2\n")]),
        Printing::Prompt
    );
    assert_eq!(
        printing_of(&[None, Some("1\n2\n"), None, Some("3\n4\n")]),
        Printing::Prompt
    );
    assert_eq!(printing_of(&[None, None, Some("done\n")]), Printing::Prompt);
    assert_eq!(printing_of(&[Some("starting\n"), None]), Printing::Silent);
    assert_eq!(
        printing_of(&[Some("starting\n"), None, None, Some("1\n2\n")]),
        Printing::Buffered
    );
    assert_eq!(
        printing_of(&[None, full, None, full, None, Some("1\n")]),
        Printing::Buffered
    );
}

#[test]
fn only_marked_lines_are_acknowledgements_and_a_later_output_grows_line_by_line() {
    let mut program = Program::start();
    for text in ["hello\n", "saved 1\n", "note\nsaved 2\n", "done\n"] {
        program.log();
        program.print(text.as_bytes());
    }
    let (timeline, ..) = program.finish();

    let marked = timeline.acknowledgements(|line| line.starts_with(b"saved"));
    let marked = marked.unwrap();
    let texts = (0..=marked.end()).map(|number| str::from_utf8(marked.text(number)).unwrap());
    assert!(texts.eq(["", "saved 1\n", "note\nsaved 2\n", ""]));

    let later = marked.later_outputs(1).map(<[u8]>::len);
    assert!(later.eq([19, 27, 32]));
    assert_eq!(marked.later_outputs(marked.end()).count(), 0);
}

#[test]
fn alternating_appends_keep_one_extent_for_many_writes() {
    let mut program = Program::start();
    for _ in 0..20_000 {
        program.log();
        program.print(b"saved\n");
    }

    let (timeline, ..) = program.finish();
    for file in timeline.last_image().files.values() {
        assert!(file.content.extents() < 20);
    }
}

#[test]
fn wrecks_damage_the_files_and_keep_the_output() {
    let mut program = Program::start();
    program.log();
    program.print(b"saved\n");

    let (timeline, _, mut workspace, directory) = program.finish();
    let mut lengths = Vec::new();
    for wreck in timeline.wrecks() {
        workspace.build(&wreck).unwrap();
        let read = |name| fs::read(directory.path().join(name)).ok();
        assert_eq!(read("copy-of-work/output").unwrap(), b"saved\n");

        let log = read("copy/data/log");
        assert_ne!(log.as_deref(), Some(&b"record"[..]));
        lengths.push(log.map(|log| log.len()));
    }
    assert_eq!(lengths[..4], [Some(0), Some(6), Some(0), None]);
}

#[test]
fn a_second_crash_keeps_the_data_of_a_check_but_not_its_scratch_files() {
    let mut program = Program::start();
    program.log();
    let (timeline, _, mut workspace, directory) = program.finish();
    let path = |name| directory.path().join(name);

    let crashed = timeline.final_files();
    workspace.build(&crashed).unwrap();
    let recorder = workspace.record(&crashed, Instant::now(), NO_LIMITS);
    create(&recorder, 0, &path("copy/tmp/export"));
    create(&recorder, 0, &path("copy/data/table"));
    let check = workspace.finish(&recorder, &timeline, &crashed).unwrap();

    workspace.build(&check.final_files()).unwrap();
    assert!(path("copy/data/table").exists());
    assert!(!path("copy/tmp/export").exists());
}

//! Notices if the program's lines pass through another process, as in `./load | tee log` or `lines=$(./load)`. The program goes
//! on meanwhile, so the recording has those lines too late.

use std::collections::{BTreeSet, HashMap};
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use sandbox::disk::{ALL_FILES, Callers, Disk, DiskCall};

use stdx::sync::lock;

/// The permissions of a link in `/proc/*/fd` show how its file was opened.
const READS: u32 = 0o400;
const WRITES: u32 = 0o200;

/// Where the standard output of the processes that change files has gone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Route {
    /// To the program's own standard output or standard error, or nowhere.
    Direct,
    /// To a pipe or a file that was closed when a line was printed. That line may be a copy, or a script's own acknowledgement.
    Captured,
    /// To a process that has printed while it could read that output.
    Relayed,
}

/// The open files of the threads that have called a disk. A *writer* changes the program's files, and a *printer* writes to its
/// output. Each file has the name that `/proc` shows, such as `pipe:[4711]`.
#[derive(Default)]
pub(super) struct Streams {
    /// Number of calls of each writer.
    calls: HashMap<u32, u32>,
    /// The standard outputs of the writers, and all later pipes of the same pipelines.
    of_writers: BTreeSet<PathBuf>,
    /// The writers whose standard output is a socket, as in the child processes of Node.js. Its other end has another name.
    sockets: HashMap<u32, PathBuf>,
    read_by_printers: BTreeSet<PathBuf>,
    written_by_printers: BTreeSet<PathBuf>,
}

impl Streams {
    /// Watches the disk with the program's files and the disk with its output.
    pub(super) fn watch(data: &Disk, output: &Disk) -> Arc<Mutex<Streams>> {
        let streams: Arc<Mutex<Streams>> = Arc::default();

        let shared = streams.clone();
        data.trace(vec![ALL_FILES.into()], move |thread, call, path| {
            // `$(mktemp)` prints a name, and saves no data.
            if call != DiskCall::Create {
                lock(&shared).note_writer(thread, path);
            }
            Callers::default()
        });

        let shared = streams.clone();
        output.trace(vec![ALL_FILES.into()], move |thread, _, _| {
            lock(&shared).note_printer(thread);
            Callers::default()
        });
        streams
    }

    pub(super) fn route(&self) -> Route {
        if !self.of_writers.is_disjoint(&self.read_by_printers) {
            Route::Relayed
        } else if self.is_direct() {
            Route::Direct
        } else {
            Route::Captured
        }
    }

    fn is_direct(&self) -> bool {
        self.of_writers.is_subset(&self.written_by_printers)
    }

    fn note_printer(&mut self, thread: u32) {
        if self.is_direct() {
            return;
        }
        let descriptors = fs::read_dir(directory_of(thread).join("fd"));
        for descriptor in descriptors.into_iter().flatten().flatten() {
            let file = fs::read_link(descriptor.path());
            match descriptor.metadata().map(|it| it.mode() & (READS | WRITES)) {
                Ok(READS) => self.read_by_printers.extend(file),
                Ok(WRITES) => self.written_by_printers.extend(file),
                _ => {}
            }
        }

        // A writer that still has its socket may have gone on since it sent this line.
        self.sockets
            .retain(|writer, socket| file_of(&directory_of(*writer), 1).as_ref() == Some(&*socket));
        self.read_by_printers.extend(self.sockets.values().cloned());
    }

    fn note_writer(&mut self, thread: u32, changed: &Path) {
        // The rest of a pipeline may start after its first process, but a search at each call would slow that process down.
        let calls = self.calls.entry(thread).or_default();
        *calls += 1;
        if !calls.is_power_of_two() {
            return;
        }

        // In `seq 3 >data`, the standard output is the data itself.
        let is_data = |file: &Path| changed.file_name().is_some() && file.ends_with(changed);
        let output = file_of(&directory_of(thread), 1);
        let Some(output) = output.filter(|file| file != "/dev/null" && !is_data(file)) else {
            return;
        };
        if output.to_string_lossy().starts_with("socket:") {
            self.sockets.insert(thread, output.clone());
        }

        let mut pipeline = BTreeSet::new();
        let mut next = pipe_of(&directory_of(thread), 1);
        while let Some(pipe) = next.filter(|pipe| pipeline.insert(pipe.clone())) {
            let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
            next = processes
                .filter(|process| pipe_of(&process.path(), 0).as_ref() == Some(&pipe))
                .find_map(|reader| pipe_of(&reader.path(), 1));
        }
        self.of_writers.insert(output);
        self.of_writers.extend(pipeline);
    }
}

fn directory_of(thread: u32) -> PathBuf {
    format!("/proc/{thread}").into()
}

fn file_of(process: &Path, descriptor: u8) -> Option<PathBuf> {
    fs::read_link(process.join(format!("fd/{descriptor}"))).ok()
}

fn pipe_of(process: &Path, descriptor: u8) -> Option<PathBuf> {
    file_of(process, descriptor).filter(|file| file.to_string_lossy().starts_with("pipe:"))
}

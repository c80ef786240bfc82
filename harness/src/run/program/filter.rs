//! Notices if the program's lines pass through a filter, as in `./load | tee log`. The program goes on while the filter works, so
//! the recording has those lines too late.

use std::collections::{BTreeSet, HashMap};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use sandbox::disk::{ALL_FILES, Callers, Disk};

use stdx::sync::lock;

/// The pipes of the threads that have called a disk.
#[derive(Default)]
pub(super) struct Pipes {
    /// Number of calls of each thread that changes files.
    calls: HashMap<u32, u32>,
    /// The pipes into which those threads print, and all later pipes of the same pipelines.
    of_writers: BTreeSet<PathBuf>,
    /// The standard inputs of the threads that write to the output.
    of_printers: BTreeSet<PathBuf>,
}

impl Pipes {
    /// Watches the disk with the program's files and the disk with its output.
    pub(super) fn watch(data: &Disk, output: &Disk) -> Arc<Mutex<Pipes>> {
        let pipes = Arc::default();
        let notes: [fn(&mut Pipes, u32); 2] = [Pipes::note_writer, Pipes::note_printer];
        for (disk, note) in [data, output].into_iter().zip(notes) {
            let pipes: Arc<Mutex<Pipes>> = Arc::clone(&pipes);
            disk.trace(vec![ALL_FILES.into()], move |thread| {
                note(&mut lock(&pipes), thread);
                Callers::default()
            });
        }
        pipes
    }

    pub(super) fn has_filter(&self) -> bool {
        !self.of_writers.is_disjoint(&self.of_printers)
    }

    fn note_printer(&mut self, thread: u32) {
        self.of_printers.extend(pipe_of(&directory_of(thread), 0));
    }

    fn note_writer(&mut self, thread: u32) {
        // The rest of a pipeline may start after its first process, but a search at each call would slow that process down.
        let calls = self.calls.entry(thread).or_default();
        *calls += 1;
        if !calls.is_power_of_two() {
            return;
        }

        let mut pipeline = BTreeSet::new();
        let mut next = pipe_of(&directory_of(thread), 1);
        while let Some(pipe) = next.filter(|pipe| pipeline.insert(pipe.clone())) {
            let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
            next = processes
                .filter(|process| pipe_of(&process.path(), 0).as_ref() == Some(&pipe))
                .find_map(|reader| pipe_of(&reader.path(), 1));
        }
        self.of_writers.extend(pipeline);
    }
}

fn directory_of(thread: u32) -> PathBuf {
    format!("/proc/{thread}").into()
}

/// Returns a name such as `pipe:[4711]`, if the descriptor of a process is a pipe.
fn pipe_of(process: &Path, descriptor: u8) -> Option<PathBuf> {
    let target = fs::read_link(process.join(format!("fd/{descriptor}"))).ok()?;
    target.to_str()?.starts_with("pipe:").then_some(target)
}

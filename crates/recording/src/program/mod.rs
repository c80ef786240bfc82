//! The recording of `ordeal crash`: one program on one disk, whose printed lines are its acknowledgements.
//!
//! The first disk has the data directory, `$HOME` and `$TMPDIR`. The second disk has only the file with the output.

mod output;
#[cfg(test)]
mod tests;
mod wrecks;

use std::ffi::OsStr;
use std::io;
use std::ops::Range;

use sandbox_types::disk::crash::{HOME, TEMPORARY};

use crate::event::{Body, Change, DiskEvent, FileId, Name, Position};
use crate::model::image::{Image, file_named};
use crate::recorder::Recording;
use crate::state::{Crashed, State};
use crate::timeline::Timeline;

pub use output::Printing;

/// The moments at which a program has promised its files: its start, each printed line, and its end.
#[derive(Debug)]
pub struct Acknowledgements {
    /// The position of each, with the part of the output that it has added.
    moments: Vec<(Position, Range<usize>)>,
    output: Vec<u8>,
    /// Number of the marked lines after the first call on the program's files.
    lines: usize,
    /// Number of those that have followed another line without such a call in between.
    following_lines: usize,
}

impl Acknowledgements {
    /// Returns the number of the last one before a crash of the program. The start has the number 0.
    pub fn last_before(&self, state: &State) -> usize {
        self.moments[1..].partition_point(|(at, _)| *at <= state.position)
    }

    /// Returns the number of the program's end.
    pub fn end(&self) -> usize {
        self.moments.len() - 1
    }

    /// Returns true if at least half of the lines have followed another line, without a call on the program's files in between.
    pub fn come_in_bursts(&self) -> bool {
        2 * self.following_lines >= self.lines.max(1)
    }

    /// Returns the files that the program had at one of them.
    pub fn files_at(&self, number: usize, timeline: &Timeline) -> Crashed {
        timeline.kill_at(self.moments[number].0)
    }

    /// Returns the text that the program has printed for one of them.
    pub fn text(&self, number: usize) -> &[u8] {
        &self.output[self.moments[number].1.clone()]
    }

    /// Returns all that the program has printed.
    pub fn output(&self) -> &[u8] {
        &self.output
    }

    /// Returns the output up to each line that follows one of them, even if several of those lines came at once.
    pub fn later_outputs(&self, number: usize) -> impl Iterator<Item = &[u8]> {
        let mut end = self.moments[number].1.end;
        let lines = self.output[end..].split_inclusive(|byte| *byte == b'\n');
        lines.map(move |line| {
            end += line.len();
            &self.output[..end]
        })
    }
}

impl Timeline {
    /// Takes the recording of a program. Also returns how the program has printed its lines.
    ///
    /// # Errors
    /// The recorded output cannot be read or written.
    pub fn of_program(mut recording: Recording) -> io::Result<(Timeline, Printing)> {
        let first = &recording.store.first;
        first.program_root.get_or_init(|| first.roots[0]);

        let printing = output::join_lines(&mut recording)?;
        let mut timeline = Timeline::new(recording);
        timeline.scratch = timeline.directories_without_data();
        Ok((timeline, printing))
    }

    pub(crate) fn is_of_program(&self) -> bool {
        self.store().first.program_root.get().is_some()
    }

    /// Returns the moments at which its program has promised its files. Only the lines that `is_marked` accepts are promises.
    ///
    /// # Errors
    /// The recorded output cannot be read.
    pub fn acknowledgements(
        &self,
        is_marked: impl Fn(&[u8]) -> bool,
    ) -> io::Result<Acknowledgements> {
        // The program starts right after its shell has created the file for the output.
        let start = self.events().find(|(_, event)| self.is_output(event));
        let mut moments = vec![(start.map_or(0, |(position, _)| position + 1), 0..0)];
        let mut output = Vec::new();
        let (mut lines, mut following_lines) = (0, 0);
        let mut has_line_since_call = None;

        for (position, event) in self.events() {
            if matches!(event.body, Body::Disk { disk, .. } if disk < self.store().nodes) {
                has_line_since_call = Some(false);
                continue;
            }
            let Some(Change::Written {
                file,
                bytes,
                source: Some(source),
                ..
            }) = self.change_at(position).filter(|_| self.is_output(event))
            else {
                continue;
            };

            let added = bytes.start as usize..bytes.end as usize;
            output.resize(added.end, 0);
            let text = &mut output[added.clone()];
            self.store().read(*file, *source, bytes.start, text)?;

            let text = text.strip_suffix(b"\n").unwrap_or(text);
            let printed = text.split(|byte| *byte == b'\n');
            let marked = printed.filter(|line| is_marked(line)).count();
            if marked == 0 {
                continue;
            }
            moments.push((position + 1, added));

            if let Some(has_line) = &mut has_line_since_call {
                lines += marked;
                following_lines += marked - usize::from(!*has_line);
                *has_line = true;
            }
        }

        moments.push((self.positions().end, output.len()..output.len()));
        Ok(Acknowledgements {
            moments,
            output,
            lines,
            following_lines,
        })
    }

    /// Returns the files before all its events.
    pub fn first_files(&self) -> Crashed {
        self.kill_at(self.positions().start)
    }

    /// Returns the files after all its events.
    pub fn final_files(&self) -> Crashed {
        self.kill_at(self.positions().end)
    }

    fn kill_at(&self, position: Position) -> Crashed {
        self.crash(State {
            position,
            event: position.saturating_sub(1),
            losses: None,
        })
    }

    /// Returns `$HOME` and `$TMPDIR`, unless the program has left a file there or has synced that directory.
    fn directories_without_data(&self) -> Vec<FileId> {
        let first = &self.store().first;
        let image = self.last_image();

        let mut directories = Vec::new();
        for name in [HOME, TEMPORARY] {
            let name = Name {
                directory: first.roots[0],
                name: OsStr::new(name).into(),
            };
            let Some(directory) = file_named(&image.names, &name, first) else {
                continue;
            };

            let mut changed = image.changed_files(first).filter(|file| *file != directory);
            let has_files = changed.any(|file| image.is_within(file, &[directory], first));
            let is_synced = self.events().any(|(_, event)| {
                matches!(event.on_disk(), Some(DiskEvent::Sync { file, .. }) if *file == Some(directory))
            });
            if !has_files && !is_synced {
                directories.push(directory);
            }
        }
        directories
    }

    /// Returns true if a copy has made this change to its scratch files. `image` must have the change.
    pub(crate) fn is_scratch(&self, change: &Change, image: &Image) -> bool {
        let mut files = Vec::from_iter(change.directories());
        if files.is_empty() {
            files.extend(change.file());
        }
        files.iter().all(|file| self.is_scratch_file(*file, image))
    }

    pub(crate) fn is_scratch_file(&self, file: FileId, image: &Image) -> bool {
        self.is_of_copy()
            && !self.scratch.is_empty()
            && image.is_within(file, &self.scratch, &self.store().first)
    }

    /// Gives the scratch directories in an image of a copy the files with which that copy has begun.
    pub(crate) fn discard_scratch(&self, image: &mut Image) {
        let first = &self.store().first;
        let start = self.first_image();

        let mut names = Vec::new();
        for name in image.names.keys().chain(start.names.keys()) {
            let original = file_named(&start.names, name, first);
            if file_named(&image.names, name, first) != original
                && self.is_scratch_file(name.directory, image)
            {
                names.push((name.clone(), original));
            }
        }
        for (name, original) in names {
            image.assign(&name, original, first);
        }

        for file in Vec::from_iter(image.changed_files(first)) {
            let original = start.file(file, first);
            if original != image.file(file, first) && self.is_scratch_file(file, start) {
                let changed = image.file_mut(file, first);
                changed.content = original.content.clone();
                changed.attributes = original.attributes.clone();
                changed.modified = original.modified;
            }
        }
    }
}

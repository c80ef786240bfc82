//! Damages a program's final files on purpose. A check that accepts all these states cannot detect what a crash does.

use std::collections::BTreeSet;

use crate::content::Source;
use crate::event::{FileKind, Name};
use crate::first_files::FirstFiles;
use crate::model::image::{Image, file_named};
use crate::state::Crashed;
use crate::timeline::Timeline;

/// Most names that are damaged one at a time.
const MOST_ALONE: usize = 12;

/// Most bytes of a file that get garbage. A sparse file may be much longer than the disk.
const MOST_GARBAGE: u64 = 64 << 20;

/// Damage to the files that a program has changed.
#[derive(Clone, Debug)]
enum Wreck {
    Garbage,
    Emptied,
    /// The program's work is undone.
    Undone,
    Removed(Vec<Name>),
    /// The program's work is undone, and a file that it has removed or replaced is missing.
    RemovedEarly(Name),
}

impl Timeline {
    /// Returns wrecked files, each with the program's whole output. The damage that most checks notice comes first.
    pub fn wrecks(&self) -> impl Iterator<Item = Crashed> {
        let names = self.touched_names();
        let mut wrecks = vec![
            Wreck::Undone,
            Wreck::Garbage,
            Wreck::Emptied,
            Wreck::Removed(names.clone()),
        ];

        // A check of references between files accepts all of them being gone.
        let first = &self.store().first;
        let step = names.len().div_ceil(MOST_ALONE).max(1);
        for name in names.into_iter().step_by(step) {
            if file_named(&self.last_image().names, &name, first).is_some() {
                wrecks.push(Wreck::Removed(vec![name]));
            } else {
                wrecks.push(Wreck::RemovedEarly(name));
            }
        }

        wrecks.into_iter().map(|wreck| {
            let mut crashed = self.final_files();
            wreck.apply(&mut crashed.after.image, first);
            crashed
        })
    }

    /// Returns the names that the program has changed, and those of the files whose data it has changed.
    fn touched_names(&self) -> Vec<Name> {
        let first = &self.store().first;
        let image = self.last_image();

        let mut names = BTreeSet::from_iter(image.names.keys());
        for file in image.changed_files(first) {
            if image.file(file, first).kind == FileKind::Regular {
                names.extend(image.last_name(file, first));
            }
        }
        names.retain(|name| !is_output(name, first));
        names.into_iter().cloned().collect()
    }
}

fn is_output(name: &Name, first: &FirstFiles) -> bool {
    first.roots[1..].contains(&name.directory)
}

impl Wreck {
    fn apply(&self, image: &mut Image, first: &FirstFiles) {
        match self {
            Wreck::Garbage | Wreck::Emptied => {
                for file in Vec::from_iter(image.changed_files(first)) {
                    let changed = image.file_mut(file, first);
                    let name = changed.last_name.as_ref();
                    if name.is_some_and(|name| is_output(name, first)) {
                        continue;
                    }

                    let length = changed.content.length().min(MOST_GARBAGE);
                    if matches!(self, Wreck::Garbage) {
                        changed.content.write(0..length, Some(Source::OldBlock));
                    } else {
                        changed.content.resize(0);
                    }
                }
            }
            Wreck::Undone => {
                image.names.retain(|name, _| is_output(name, first));
                let outputs = Vec::from_iter(image.names.values().flatten().copied());
                image.files.retain(|file, _| outputs.contains(file));
            }
            Wreck::Removed(names) => {
                for name in names {
                    image.assign(name, None, first);
                }
            }
            Wreck::RemovedEarly(name) => {
                Wreck::Undone.apply(image, first);
                image.assign(name, None, first);
            }
        }
    }
}

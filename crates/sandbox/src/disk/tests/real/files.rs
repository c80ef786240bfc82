//! The few files on which the comparisons work.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io::Write as _;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::Path;

use disk_model::PAGE;

use crate::disk::tests::calls::{Call, Program};

pub(super) const NAMES: [&str; 3] = ["a", "b", "d/c"];
const USUAL_MODE: u32 = 0o700;

/// Names and lengths of the files that exist before the calls. All their bytes are 1.
pub(super) type FirstFiles = [(&'static str, usize); 2];
pub(super) const UNALIGNED: FirstFiles = [("a", 6000), ("b", 20)];
pub(super) const ALIGNED: FirstFiles = [("a", 8192), ("b", 4096)];

/// Describes each file by the runs of its bytes, and by its mode if that has changed: `4096×1 20×2 mode 600`.
pub(super) type State = BTreeMap<&'static str, String>;

pub(super) fn state(root: &Path) -> State {
    let files = NAMES.into_iter();
    files
        .filter_map(|name| Some((name, describe(&root.join(name))?)))
        .collect()
}

fn describe(path: &Path) -> Option<String> {
    let bytes = fs::read(path).ok()?;
    let runs = bytes.chunk_by(u8::eq);
    let mut words = Vec::from_iter(runs.map(|run| format!("{}×{}", run.len(), run[0])));

    let mode = fs::metadata(path).unwrap().mode() & 0o777;
    if mode != USUAL_MODE {
        words.push(format!("mode {mode:o}"));
    }
    Some(words.join(" "))
}

/// Replaces all files by the first files, and returns a program that works on them.
pub(super) fn prepare(root: &Path, first: FirstFiles) -> Program {
    fs::create_dir_all(root.join("d")).unwrap();
    for name in NAMES {
        let _ = fs::remove_file(root.join(name));
    }

    for (name, length) in first {
        let mut file = File::create(root.join(name)).unwrap();
        file.set_permissions(Permissions::from_mode(USUAL_MODE))
            .unwrap();

        // One page at a time, because a larger write gets a large folio, which the kernel writes back as a whole.
        for page in vec![1; length].chunks(PAGE as usize) {
            file.write_all(page).unwrap();
        }
    }

    let mut program = Program::new(root.into());
    program.mode = USUAL_MODE;
    program
}

pub(super) fn run_all(program: &mut Program, calls: &[Call]) {
    for call in calls {
        // A call on a missing name fails on both sides.
        let _ = program.run(call);
    }
}

/// Removes the files from `missing` that a power loss has `left`, if it has also left the names of `wanted`. Returns true
/// once all files have been found.
pub(super) fn strike_off(missing: &mut State, wanted: &State, left: &State) -> bool {
    if !left.keys().eq(wanted.keys()) {
        return false;
    }
    missing.retain(|name, content| left[name] != *content);
    missing.is_empty()
}

//! `masks.json`: the places of secrets in the raw files of a run.
//!
//! A later process does not know the secrets, but must mask them when it writes the run's pages again. So it reads them from
//! these places. The list has no value, and reveals nothing that the raw files do not have.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::run::{calls, copies, crash_states, logs};
use console::exit::Error;
use console::secrets::{self, Secrets};

/// Name of the file. A run without secrets has none.
pub const FILE: &str = "masks.json";
/// Size of the pieces in which a file is searched.
const PIECE_BYTES: u64 = 1 << 20;
/// Most bytes of a secret in any spelling. So many bytes of a piece are searched again with the next piece.
const LONGEST_BYTES: usize = 16 << 10;

/// The first place of one spelling of a secret in a file.
#[derive(Serialize, Deserialize)]
struct Place {
    /// Path below the run's directory.
    file: String,
    offset: u64,
    length: usize,
}

/// Records where the secrets of this process are in the files of a run.
///
/// # Errors
/// Exit code 73 if a file cannot be read, or the list cannot be written.
pub fn write(run: &Path) -> Result<(), Error> {
    let secrets = secrets::current();
    if !secrets.is_used() {
        return Ok(());
    }

    let path = run.join(FILE);
    places(run, &secrets)
        .and_then(|places| crate::write_json(&path, &places))
        .map_err(|error| crate::cannot_write(&path, &error))
}

/// Makes this process mask the secrets in the files of a run. Returns false if the run has no list of them.
pub fn restore(run: &Path) -> bool {
    let Ok(places) = crate::read_json::<Vec<Place>>(&run.join(FILE)) else {
        return false;
    };

    let mut values = Vec::new();
    for place in places.iter().filter(|place| place.length <= LONGEST_BYTES) {
        let mut bytes = vec![0; place.length];
        let file = File::open(run.join(&place.file));

        // A deleted file shows no secret.
        if file.is_ok_and(|file| file.read_exact_at(&mut bytes, place.offset).is_ok()) {
            let spelling = String::from_utf8_lossy(&bytes).into_owned();
            // A page shows the texts of a JSON file without their escapes.
            values.extend(serde_json::from_str::<String>(&format!("\"{spelling}\"")));
            values.push(spelling);
        }
    }
    secrets::add_credentials(values);
    true
}

/// Returns the lengths that the secrets of this process have in the files of a run.
pub fn lengths(run: &Path) -> BTreeSet<usize> {
    let places = places(run, &secrets::current()).unwrap_or_default();
    places.iter().map(|place| place.length).collect()
}

fn places(run: &Path, secrets: &Secrets) -> io::Result<Vec<Place>> {
    let mut places = Vec::new();
    if !secrets.is_empty() {
        for file in raw_files(run) {
            places.extend(places_in(run, &file, secrets)?);
        }
    }
    Ok(places)
}

/// Returns the files that a verdict or a page may quote, by their paths below the run's directory.
fn raw_files(run: &Path) -> Vec<PathBuf> {
    let below = |directory: &Path| {
        let entries = fs::read_dir(run.join(directory)).into_iter().flatten();
        Vec::from_iter(
            entries
                .flatten()
                .map(|entry| directory.join(entry.file_name())),
        )
    };

    let mut with_logs = vec![PathBuf::from(logs::FOLDER)];
    with_logs.extend(below(crash_states::DIRECTORY.as_ref()));
    with_logs.extend(below(copies::DIRECTORY.as_ref()));

    let mut files = Vec::from_iter(with_logs.iter().flat_map(|directory| below(directory)));
    files.retain(|file| logs::belongs_to_log(&file.to_string_lossy()));
    files.extend(below("".as_ref()));
    files.extend(below(calls::SCRIPTS.as_ref()));

    // These are written again, so their offsets change.
    let rewritten = [
        FILE,
        crate::VERDICT,
        crate::ACCOUNTS,
        crate::REPORT,
        crate::DEBUG_LOG,
    ];
    files.retain(|file| {
        run.join(file).is_file() && rewritten.iter().all(|name| file.as_os_str() != *name)
    });
    files
}

fn places_in(run: &Path, name: &Path, secrets: &Secrets) -> io::Result<Vec<Place>> {
    let mut file = File::open(run.join(name))?;
    let mut places = Vec::new();
    let mut spellings = BTreeSet::new();

    let mut piece = Vec::new();
    let mut start = 0;
    while file.by_ref().take(PIECE_BYTES).read_to_end(&mut piece)? > 0 {
        for secret in secrets.find(&piece) {
            if spellings.insert(piece[secret.clone()].to_vec()) {
                places.push(Place {
                    file: name.to_string_lossy().into(),
                    offset: (start + secret.start) as u64,
                    length: secret.len(),
                });
            }
        }
        start += piece
            .drain(..piece.len().saturating_sub(LONGEST_BYTES))
            .len();
    }
    Ok(places)
}

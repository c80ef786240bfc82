//! The version of the stored files.

use std::fs::File;
use std::io::BufReader;
use std::path::Path;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::own_files::RUN_FILES;
use crate::series::campaign::{COVERAGE, FINDING, FINDINGS};
use console::exit::{self, Error};

/// The field that all formats of a file have in common.
#[derive(Deserialize)]
pub(crate) struct Header {
    pub(crate) format: Option<u64>,
}

/// The field `format` of a file that Ordeal writes and reads again. Reading refuses any other number.
///
/// Adding a field keeps the number. Removing a field or changing its meaning raises it, and needs a step in [`crate::migrate`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Format;

impl Format {
    pub const NUMBER: u64 = 2;
    /// The format of `findings.json` and `coverage.json`, which are for other programs.
    pub const OF_LISTS: u64 = 1;

    /// Refuses a JSON file that a later release has written. Its reader reports a missing or damaged file.
    ///
    /// # Errors
    /// Exit code 65.
    pub fn check(path: &Path) -> Result<(), Error> {
        let file = path.is_file().then(|| File::open(path).ok()).flatten();
        let header = file.and_then(|file| serde_json::from_reader(BufReader::new(file)).ok());

        let is_list = path.ends_with(FINDINGS) || path.ends_with(COVERAGE);
        let newest = if is_list {
            Format::OF_LISTS
        } else {
            Format::NUMBER
        };
        refuse_newer(path, header.and_then(|it: Header| it.format), newest)
    }

    /// Does the same for all files of a run or a finding, before a command reads or replaces any of them.
    ///
    /// # Errors
    /// Exit code 65.
    pub fn check_directory(directory: &Path) -> Result<(), Error> {
        let mut names = RUN_FILES.iter().filter(|name| name.ends_with(".json"));
        names.try_for_each(|name| Format::check(&directory.join(name)))?;
        Format::check(&directory.join(FINDING))
    }
}

/// `scripts/nightly-job` tells this refusal from damage by its first words.
pub(crate) fn refuse_newer(path: &Path, format: Option<u64>, newest: u64) -> Result<(), Error> {
    let Some(format) = format.filter(|format| *format > newest) else {
        return Ok(());
    };

    let text = format!(
        "a newer Ordeal wrote {}: it has format {format}, but this Ordeal reads formats up to {newest}; upgrade Ordeal",
        path.display()
    );
    Err(Error::new(exit::DAMAGED, text))
}

impl Serialize for Format {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u64(Format::NUMBER)
    }
}

impl<'de> Deserialize<'de> for Format {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Format, D::Error> {
        match u64::deserialize(deserializer)? {
            Format::NUMBER => Ok(Format),
            other => Err(D::Error::custom(format!(
                "it has format {other}, but this Ordeal reads formats up to {}",
                Format::NUMBER
            ))),
        }
    }
}

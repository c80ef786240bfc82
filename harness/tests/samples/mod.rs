//! Two tests that search stored runs for wrong verdicts, and the runs that they need.
//!
//! `runs.toml` lists those runs, and `runs/NAME.tar.xz` has the files of each. The runs need real databases or some luck, so
//! the nightly does not record them again.

mod planted;
mod raw;
mod sentences;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde_json::{Map, Value};

use crate::runner::{self, FLAGS};

/// One table of `runs.toml`, whose header explains the fields.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Sample {
    #[serde(skip)]
    name: String,
    flags: Option<String>,
    copy_of: Option<String>,
    #[serde(default)]
    plant: bool,
    known: Option<String>,
    system: Option<String>,
    version: Option<String>,
    #[serde(default)]
    promises: Map<String, Value>,
}

/// Returns the path of a file of the workspace.
fn source(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).with_file_name(name)
}

fn all() -> Vec<Sample> {
    let file = fs::read_to_string(source("harness/tests/samples/runs.toml")).expect("a file");
    let tables: BTreeMap<String, Sample> = toml::from_str(&file).expect("runs.toml is valid");

    let named = tables.into_iter();
    Vec::from_iter(named.map(|(name, sample)| Sample { name, ..sample }))
}

impl Sample {
    fn archive(&self) -> PathBuf {
        let own = format!("samples/runs/{}", self.name);
        let name = self.copy_of.as_ref().unwrap_or(&own);
        source(&format!("harness/tests/{name}.tar.xz"))
    }
}

/// With `RECORD_RUNS`, it records the runs whose archives are missing.
#[test]
fn each_sample_has_the_archive_of_its_flags() {
    let mut listed = Vec::new();
    for sample in all() {
        let Some(flags) = &sample.flags else { continue };
        let archive = sample.archive();
        if runner::is_recording() && !archive.exists() {
            record(flags, &archive);
        }

        let advice = format!("delete {archive:?}, and run this test with RECORD_RUNS=1");
        assert!(archive.is_file(), "{advice}");
        let run = tempfile::tempdir().expect("a directory");
        runner::unpack(&archive, run.path());
        let recorded = fs::read_to_string(run.path().join(FLAGS)).expect("the flags");
        assert_eq!(&recorded, flags, "{advice}");
        listed.push(archive);
    }

    for archive in files_in(&source("harness/tests/samples/runs")) {
        assert!(listed.contains(&archive), "runs.toml lacks {archive:?}");
    }
}

fn record(flags: &str, archive: &Path) {
    let directory = tempfile::tempdir().expect("a directory");
    for file in files_in(&source("harness/tests/samples/files")) {
        let name = file.file_name().expect("a name");
        fs::copy(&file, directory.path().join(name)).expect("a file");
    }
    runner::record(directory.path(), flags, archive);
}

/// Returns the paths of a directory's entries, sorted.
fn files_in(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).expect("a directory");
    let mut paths = Vec::from_iter(entries.flatten().map(|entry| entry.path()));
    paths.sort();
    paths
}

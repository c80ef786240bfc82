//! Stored runs. A verdict follows from a run's files, so its test needs no cluster.
//!
//! `harness/tests/stored/NAME.tar.xz` has the files, and `NAME.txt` what `ordeal check` prints about them.

use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::{HARNESS, LATEST, Outcome, finish, golden, run};

const STORE: &str = "harness/tests/stored";
/// File of a stored run with the flags that made it.
pub(crate) const FLAGS: &str = "flags.txt";
/// Largest size of an archive. The repository keeps each version for ever.
const MOST_BYTES: u64 = 64 << 10;
/// Size after which a log is cut off. `ending.json` has the causes and the clues of the whole log.
const MOST_LOG_BYTES: usize = 32 << 10;
/// Length up to which a path of this machine may be the end of another one by chance.
const SHORT_PATH: usize = 8;
/// Files that a check writes, or that no check reads.
const LEFT_OUT: [&str; 5] = [
    records::VERDICT,
    records::ACCOUNTS,
    records::REPORT,
    records::MESSAGES,
    "harness.log",
];

pub(crate) fn is_recording() -> bool {
    std::env::var_os("RECORD_RUNS").is_some()
}

/// Checks the stored run `name`, which these flags made in such a directory, and compares the output with its golden file.
/// The run is then the directory's last one.
///
/// With `RECORD_RUNS` it first does the run again, and stores it.
#[track_caller]
pub(crate) fn stored(directory: &Path, name: &str, flags: &str) -> Outcome {
    let flags = super::one_line(flags);
    let store = Path::new(env!("CARGO_MANIFEST_DIR")).with_file_name(STORE);
    let archive = store.join(format!("{name}.tar.xz"));
    let latest = directory.join(LATEST);
    let _ = fs::remove_dir_all(&latest);

    let live = if is_recording() {
        record(directory, &flags, &archive)
    } else {
        None
    };

    let advice = format!("run this test with RECORD_RUNS=1 to record {name}");
    assert!(archive.is_file(), "{advice}");
    unpack(&archive, &latest);
    assert_eq!(super::read(directory, FLAGS), flags, "{advice}");

    let checked = run(directory, &format!("check {LATEST}"));
    if let Some(live) = live {
        assert_eq!(
            (live.code, &live.failures),
            (checked.code, &checked.failures),
            "the run and its stored files have different verdicts:\n{}\n{}",
            live.said,
            checked.said
        );
    }

    // The verdict offers commands that begin with the path of this build.
    let said = checked.said.replace(HARNESS, "ordeal");
    let text = format!("{said}[exit code {}]\n", checked.code);
    golden(&format!("{STORE}/{name}.txt"), &text);
    checked
}

/// Unpacks an archive into a directory, which need not exist.
pub(crate) fn unpack(archive: &Path, directory: &Path) {
    fs::create_dir_all(directory).expect("a directory");
    tar("--extract", archive, directory);
}

/// Does a run, and packs it. Returns its outcome, unless the machine was starved: the stored verdict may then differ.
pub(crate) fn record(directory: &Path, flags: &str, archive: &Path) -> Option<Outcome> {
    let live = run(directory, flags);
    let latest = directory.join(LATEST);
    assert!(latest.join(records::HISTORY).is_file(), "{}", live.said);

    let copy = tempfile::tempdir().expect("a directory");
    fs::create_dir(copy.path().join("nodes")).expect("a directory");
    for name in records_in(&latest) {
        let mut bytes = fs::read(latest.join(&name)).expect("a file of the run");
        if name.extension() == Some(OsStr::new("log")) {
            bytes.truncate(MOST_LOG_BYTES);
        }
        fs::write(copy.path().join(name), without_paths(bytes, directory)).expect("a file");
    }
    fs::write(copy.path().join(FLAGS), flags).expect("a file");
    let was_starved = hide_starvation(copy.path());

    tar("--create", archive, copy.path());
    let bytes = fs::metadata(archive).expect("an archive").len();
    assert!(
        bytes <= MOST_BYTES,
        "{archive:?} has {bytes} bytes: lower --rate or --time"
    );

    fs::remove_file(latest).expect("a link");
    (!was_starved).then_some(live)
}

/// Returns the names of a run's records and logs. Programs, plots and the nodes' data are in deeper directories.
fn records_in(run: &Path) -> Vec<PathBuf> {
    let is_record = |name: &PathBuf| {
        run.join(name).is_file()
            && name.extension() != Some(OsStr::new("shim"))
            && !LEFT_OUT.iter().any(|left_out| name.ends_with(left_out))
    };

    let mut names = Vec::new();
    for below in ["", "nodes"].map(Path::new) {
        let entries = fs::read_dir(run.join(below)).expect("a directory");
        names.extend(entries.flatten().map(|entry| below.join(entry.file_name())));
    }
    names.retain(is_record);
    names
}

/// Replaces the paths of this machine. Each keeps its length, because a run notes the sizes of its files.
fn without_paths(mut bytes: Vec<u8>, directory: &Path) -> Vec<u8> {
    let home = std::env::home_dir().filter(|home| home.parent().is_some());
    let places = [
        (Path::new(HARNESS).parent(), "/bin"),
        (Path::new(env!("CARGO_TARGET_TMPDIR")).parent(), "/target"),
        (Path::new(env!("CARGO_MANIFEST_DIR")).parent(), "/src"),
        (Some(directory), "/test"),
        (home.as_deref(), "/home"),
    ];

    for (path, name) in places {
        let Some(path) = path else { continue };
        let path = path.as_os_str().as_encoded_bytes();
        let mut neutral = name.as_bytes().to_vec();
        neutral.resize(path.len(), b'_');

        for at in 0..bytes.len() {
            // A relative path such as `built/root` stays.
            let is_absolute = at == 0 || !bytes[at - 1].is_ascii_alphanumeric();
            if bytes[at..].starts_with(path) && (is_absolute || path.len() > SHORT_PATH) {
                bytes[at..at + path.len()].copy_from_slice(&neutral);
            }
        }
    }
    bytes
}

/// Takes the signs of a starved machine from a run, because other tests may starve this one. Returns true if it had any.
fn hide_starvation(run: &Path) -> bool {
    let path = run.join(records::OBSERVATIONS);
    let original = fs::read_to_string(&path).expect("observations");

    let mut text = original.clone();
    for kind in ["\"overload\"", "\"stall\"", "\"busy-disk\""] {
        // A shorter file would count as damaged.
        text = text.replace(kind, &format!("{:1$}", "\"quiet\"", kind.len()));
    }

    fs::write(path, &text).expect("a file");
    text != original
}

fn tar(action: &str, archive: &Path, directory: &Path) {
    let mut tar = Command::new("tar");
    tar.args([
        action,
        "--xz",
        "--numeric-owner",
        "--no-same-owner",
        "--file",
    ])
    .arg(archive)
    .arg("--directory")
    .arg(directory)
    .args((action == "--create").then_some("."));
    finish(&mut tar).expect(0, &[]);
}

//! Tests that a failed crash state survives the upload to a CI system.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::Suite;

/// Copies a tree as GitHub's upload-artifact does: only the content of plain files that are not hidden. Returns their new paths.
fn upload(from: &Path, to: &Path) -> Vec<PathBuf> {
    let mut copies = Vec::new();
    for entry in fs::read_dir(from).expect("a directory").flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        let copy = to.join(&name);

        if entry.path().is_dir() {
            copies.extend(upload(&entry.path(), &copy));
        } else if !name.starts_with('.') {
            fs::create_dir_all(to).expect("a directory");
            fs::write(&copy, fs::read(entry.path()).expect("a file")).expect("a file");
            copies.push(copy);
        }
    }
    copies
}

#[test]
#[ignore = "a live run"]
fn live_an_uploaded_state_fails_as_before_and_one_that_has_lost_files_is_refused() {
    let suite = Suite::new("", &[]);
    suite.script(
        "load",
        "echo 1 >127.0.0.1:7000; mkdir busy; rmdir busy; echo done",
    );
    suite.script(
        "verify",
        "[ ! -d busy ] || { echo the store is locked; exit 3; }",
    );
    suite.harness(
        "crash --seed 1 --artifacts out --check ./verify -- ./load",
        1,
        &[],
    );

    let files = upload(&suite.path("out"), &suite.path("download"));
    assert!(
        files
            .iter()
            .all(|file| !file.to_string_lossy().contains(':'))
    );
    let archive = files
        .iter()
        .find(|file| file.extension() == Some("gz".as_ref()));
    let archive = archive.expect("an archive");
    let run = archive.ancestors().nth(2).expect("a run");
    let state = archive.with_extension("").with_extension("");

    for path in [archive, &state, run] {
        let replay = format!("--replay {} --out again", path.display());
        suite.harness(
            &replay,
            1,
            &["starting on the files of", "the store is locked"],
        );
    }

    let unpacked = Command::new("tar")
        .arg("-xpf")
        .arg(archive)
        .current_dir(run)
        .status();
    assert!(unpacked.expect("tar runs").success());
    let output = Command::new(state.join("start-n1.sh"))
        .output()
        .expect("a script");
    assert_eq!(output.status.code(), Some(3));

    upload(&state, &suite.path("bare"));
    suite.harness("--replay bare --out again", 65, &["has lost n1/busy"]);
}

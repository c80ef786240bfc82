//! Test of an installed Ordeal: only its programs, in an empty folder, without the sources and without cargo.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use crate::runner::{HARNESS, NODE};

const PROGRAMS: [&str; 4] = [
    HARNESS,
    env!("CARGO_BIN_EXE_ordeal"),
    env!("CARGO_BIN_EXE_ordeal-client"),
    NODE,
];

/// Runs the installed command `ordeal`.
fn ordeal(folder: &Path, flags: &str) -> Output {
    let mut command = Command::new(folder.join("bin/ordeal"));
    command
        .args(flags.split(' '))
        .current_dir(folder.join("empty"))
        .env_clear()
        .env("PATH", "/usr/bin:/bin")
        .env("HOME", folder.join("home"));
    command.output().expect("it starts")
}

#[test]
fn the_installed_programs_need_nothing_else() {
    let folder = tempfile::tempdir().expect("a folder");
    let folder = folder.path();
    for name in ["bin", "empty", "home"] {
        fs::create_dir(folder.join(name)).expect("a folder");
    }
    // If this process wrote the copies, a child of another test could inherit one open, and it could not start.
    let copied = Command::new("cp")
        .args(PROGRAMS)
        .arg(folder.join("bin"))
        .status();
    assert!(copied.expect("cp starts").success());

    let run = "--nodes 3 --nemesis clock-skew --interval 0.3 --time 3 --rate 300 --quiet";
    let output = ordeal(folder, run);
    let said = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    assert!(said.contains("bin/ordeal --system node"), "{said}");

    let output = ordeal(folder, "list systems");
    let said = String::from_utf8_lossy(&output.stdout);
    let sources = Path::new(env!("CARGO_MANIFEST_DIR")).with_file_name("systems");
    for file in fs::read_dir(sources).expect("systems").flatten() {
        let name = file.file_name().into_string().expect("a name");
        let carried = fs::read_dir(folder.join("home/.local/share/ordeal"))
            .expect("a folder")
            .flatten()
            .any(|version| version.path().join("systems").join(&name).is_file());
        assert!(carried, "add {name} to SYSTEM_FILES in harness/src/main.rs");
        if let Some(system) = name.strip_suffix(".toml") {
            assert!(said.contains(system), "{system} is missing in {said}");
        }
    }

    let output = ordeal(folder, "--bug leader-local-read --time 1");
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(66), "{said}");
    assert_eq!(said.lines().count(), 1, "{said}");
    assert!(said.contains("in Ordeal's sources"), "{said}");

    let noted = r#""harness 0.1.0 (git+file:///src?branch=b#abc)" = ["harness"]"#;
    fs::write(folder.join(".crates.toml"), noted).expect("a file");
    let output = ordeal(folder, "--system redis --binary /bin/true --time 1");
    let said = String::from_utf8_lossy(&output.stderr);
    let command = "`cargo install --locked --git file:///src --rev abc harness checker drivers`";
    assert_eq!(output.status.code(), Some(66), "{said}");
    assert!(said.contains(command), "{said}");

    let output = ordeal(folder, "completions bash");
    assert!(String::from_utf8_lossy(&output.stdout).contains("complete -F _ordeal"));
}

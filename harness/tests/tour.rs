//! Test of `ordeal tour`, which runs every command of its text.

use std::path::Path;
use std::process::{Command, Stdio};

#[test]
#[ignore = "builds the example server and planted bugs"]
fn every_command_of_the_tour_ends_as_its_page_says() {
    let out = tempfile::tempdir().expect("a folder");
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).parent();
    let output = Command::new(env!("CARGO_BIN_EXE_harness"))
        .args(["tour", "--out"])
        .arg(out.path())
        .current_dir(workspace.expect("it is in the workspace"))
        .stdin(Stdio::null())
        .output()
        .expect("the harness starts");
    let said = String::from_utf8_lossy(&output.stdout);
    println!("{said}");
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    assert_eq!(said.matches("(exit code ").count(), 10, "{said}");
}

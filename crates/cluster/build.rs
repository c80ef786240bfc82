//! Builds the library for the SDKs of assertions, and records the commit in a release build.

use std::env;
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if let Err(problem) = library() {
        println!("cargo::error=cannot build libvoidstar.so: {problem}");
    }
    // A commit would otherwise compile the harness again. Without this variable, a harness in a checkout
    // asks git.
    if env::var("PROFILE").is_ok_and(|profile| profile == "release") {
        for name in ["HEAD", "logs/HEAD"] {
            if let Some(file) = git(&["rev-parse", "--git-path", name]) {
                println!("cargo::rerun-if-changed={file}");
            }
        }
        if let Some(commit) = git(&["rev-parse", "--short=8", "HEAD"]) {
            println!("cargo::rustc-env=COMMIT={commit}");
        }
    }
}

/// Returns the first line that git prints. `None` without git or outside a repository.
fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    let line = String::from_utf8(output.stdout).ok()?;
    let line = line.lines().next().filter(|_| output.status.success())?;
    Some(line.to_owned())
}

/// Cargo cannot build a library without `std` beside tests, so this calls the compiler itself.
fn library() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed=../voidstar");
    let status = Command::new(env::var("RUSTC")?)
        .args([
            "../voidstar/lib.rs",
            "--crate-name=voidstar",
            "--crate-type=cdylib",
            "--edition=2024",
        ])
        .args([
            "-O",
            "-Cpanic=abort",
            "-Cstrip=symbols",
            "-Clink-arg=-nostdlib",
        ])
        .args([
            "--target",
            &env::var("TARGET")?,
            "--out-dir",
            &env::var("OUT_DIR")?,
        ])
        .args(env::var("RUSTC_LINKER").map(|linker| format!("-Clinker={linker}")))
        .status()?;
    Ok(status
        .success()
        .then_some(())
        .ok_or(format!("rustc ended with {status}"))?)
}

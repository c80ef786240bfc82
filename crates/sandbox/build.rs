//! Builds the preloaded library, so that this crate can carry it: cargo installs only programs.

use std::env;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

fn main() -> ExitCode {
    println!("cargo::rerun-if-changed=../shim");
    match library().map(|path| path.display().to_string()) {
        Ok(path) => println!("cargo::rustc-env=SHIM_LIBRARY={path}"),
        Err(problem) => {
            println!("cargo::error=cannot build the preloaded library: {problem}");
            return ExitCode::FAILURE;
        }
    }
    ExitCode::SUCCESS
}

fn variable(name: &str) -> Result<String, String> {
    env::var(name).map_err(|error| format!("{name}: {error}"))
}

/// Builds the library and returns its path.
fn library() -> Result<PathBuf, String> {
    let (out, system) = (variable("OUT_DIR")?, variable("TARGET")?);
    let folder = Path::new(&out).join("shim");
    let mut cargo = Command::new(variable("CARGO")?);
    cargo
        .args(["build", "--quiet", "--release", "--target", &system])
        .args(["--manifest-path", "../shim/Cargo.toml", "--target-dir"])
        .arg(&folder)
        .env("CARGO_PROFILE_RELEASE_DEBUG", "false")
        .env("CARGO_PROFILE_RELEASE_STRIP", "symbols")
        .env("CARGO_INCREMENTAL", "0")
        // Clippy puts itself in place of the compiler.
        .env_remove("RUSTC_WORKSPACE_WRAPPER");
    let status = cargo.status().map_err(|error| error.to_string())?;
    if !status.success() {
        return Err(format!("cargo ended with {status}"));
    }
    Ok(folder.join(system).join("release/libshim.so"))
}

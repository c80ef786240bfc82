//! Recognises programs that were built for another processor.

use std::env::consts::ARCH;
use std::fs::File;
use std::io::Read as _;
use std::path::Path;
use std::process::{Command, Stdio};

use console::exit::{self, Error};

/// Refuses a program that this machine cannot execute. A shell would otherwise take it for a script, and its node
/// would seem to crash.
///
/// # Errors
/// It is for the other processor, and the kernel has no emulator for it: exit code 69.
pub fn check_program(path: &Path) -> Result<(), Error> {
    let Some(its) = processor_of(path).filter(|its| *its != ARCH && !is_emulated(path)) else {
        return Ok(());
    };

    let text = format!(
        "{} is a program for {its}, and this machine is {ARCH}: use a build for {ARCH}",
        path.display()
    );
    Err(Error::new(exit::UNAVAILABLE, text))
}

/// Returns the processor in the header of an ELF file, as `uname -m` names it.
fn processor_of(path: &Path) -> Option<&'static str> {
    let mut head = [0; 20];
    File::open(path).ok()?.read_exact(&mut head).ok()?;
    let [0x7f, b'E', b'L', b'F', .., low, high] = head else {
        return None;
    };

    match u16::from_le_bytes([low, high]) {
        libc::EM_X86_64 => Some("x86_64"),
        libc::EM_AARCH64 => Some("aarch64"),
        _ => None,
    }
}

/// Only a try shows that, because a container does not see the kernel's list of emulators.
fn is_emulated(path: &Path) -> bool {
    let started = Command::new(Path::new(".").join(path))
        .arg("--version")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn();

    match started {
        Ok(mut child) => {
            let _ = child.kill();
            let _ = child.wait();
            true
        }
        Err(error) => error.raw_os_error() != Some(libc::ENOEXEC),
    }
}

//! Files that appear in a directory of the machine, but only inside the sandbox.

use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd as _;
use std::path::Path;

use nix::mount::{MsFlags, mount};

/// Shows the files of `layer` in `directory`, beside its own, and makes it read-only. Then binds `shared` at the entry `name`
/// of the layer, where it stays writable.
///
/// # Errors
/// This process is in no sandbox, or the kernel refuses the overlay.
pub fn overlay(directory: &Path, layer: &Path, (shared, name): (&Path, &str)) -> io::Result<()> {
    if !super::entered() {
        return Err(io::Error::other("the run has no sandbox"));
    }
    // Descriptors need no escaping in the options, and still reach what the overlay covers.
    let path = |file: &File| format!("/proc/self/fd/{}", file.as_raw_fd());
    let (upper, lower) = (File::open(layer)?, File::open(directory)?);
    let mounts = fs::read("/proc/self/mounts")?;
    let mounts = String::from_utf8_lossy(&mounts);
    // An overlay does not show mounts below its layers, such as the drivers that WSL adds.
    let covered = (mounts.lines().filter_map(|line| line.split(' ').nth(1)))
        .map(Path::new)
        .filter(|point| point.starts_with(directory) && *point != directory);
    let mut binds: Vec<_> =
        (covered.filter_map(|point| Some((File::open(point).ok()?, point.to_owned())))).collect();
    binds.push((File::open(shared)?, directory.join(name)));
    let (kind, none) = (Some("overlay"), None::<&str>);
    let options = format!("lowerdir={}:{}", path(&upper), path(&lower));
    mount(kind, directory, kind, MsFlags::MS_RDONLY, Some(&*options))?;
    for (source, target) in binds {
        mount(
            Some(&*path(&source)),
            &target,
            none,
            MsFlags::MS_BIND | MsFlags::MS_REC,
            none,
        )?;
    }
    Ok(())
}

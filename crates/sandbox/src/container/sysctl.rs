//! Kernel settings that belong to a container's network or IPC namespace.

use std::collections::BTreeMap;
use std::{fs, io};

use super::system;
use crate::isolation::namespaces::elsewhere;

/// Beginnings of the names that Docker allows. All others would change the whole machine.
const NAMESPACED: [&str; 5] = [
    "net.",
    "fs.mqueue.",
    "kernel.msg",
    "kernel.sem",
    "kernel.shm",
];

/// Docker's defaults. A user namespace accepts only ranges of groups that it has, so the widest comes last.
const DEFAULTS: [(&str, &str); 4] = [
    ("net.ipv4.ip_unprivileged_port_start", "0"),
    ("net.ipv4.ping_group_range", "0 0"),
    ("net.ipv4.ping_group_range", "0 65535"),
    ("net.ipv4.ping_group_range", "0 2147483647"),
];

/// Returns true if a setting acts on one container alone.
pub fn is_namespaced(name: &str) -> bool {
    NAMESPACED.iter().any(|prefix| name.starts_with(prefix))
}

/// Tries a setting in new namespaces. Call it in a sandbox.
///
/// # Errors
/// The kernel lacks the setting there, or refuses the value.
pub fn try_out(name: &str, value: &str) -> io::Result<()> {
    elsewhere(|| {
        system::unshare(libc::CLONE_NEWNET | libc::CLONE_NEWIPC)?;
        // A new network has no other device.
        set(&name.replace(".eth0.", ".lo."), value)
    })
}

/// Sets Docker's defaults, and then these settings.
pub(super) fn apply(settings: &BTreeMap<String, String>) -> io::Result<()> {
    for (name, value) in DEFAULTS {
        // Ignore an error: few programs need these.
        let _ = set(name, value);
    }
    for (name, value) in settings {
        set(name, value)
            .map_err(|error| io::Error::other(format!("cannot set {name}: {error}")))?;
    }
    Ok(())
}

fn set(name: &str, value: &str) -> io::Result<()> {
    if !is_namespaced(name) {
        return Err(io::ErrorKind::PermissionDenied.into());
    }
    fs::write(format!("/proc/sys/{}", name.replace('.', "/")), value)
}

//! Tells a container's data, which a power loss must reach, from its image's housekeeping, which it should spare.
//!
//! Entry scripts rewrite settings at each start, without a sync. Their loss says nothing about the database. But many
//! images declare a volume and then keep their data elsewhere. So only a volume that the container writes counts.

use std::path::{Path, PathBuf};

use sandbox::container::{UPPER, VOLUMES, is_bytecode};
use sandbox::disk::Written;

/// The places that a container can write.
#[derive(Debug, Default)]
pub struct Storage {
    /// Its volumes and writable bind mounts.
    pub mounts: Vec<WritableMount>,
    /// The user's choice whether a power loss reaches the files outside them.
    pub root_at_risk: Option<bool>,
}

/// A volume or bind mount.
#[derive(Debug)]
pub struct WritableMount {
    /// Its path on the disk.
    pub on_disk: PathBuf,
    /// Its path in the container.
    pub target: PathBuf,
    /// True if it is a single file.
    pub is_file: bool,
    /// The `FILE:LINE` that declares it.
    pub place: String,
}

impl WritableMount {
    fn has_settings(&self) -> bool {
        self.is_file || self.target.starts_with("/etc")
    }

    fn has(&self, path: &Path) -> bool {
        (path.starts_with(&self.on_disk) || self.on_disk.starts_with(path)) && !is_bytecode(path)
    }
}

/// Returns true for the usual directories of text logs and sockets.
fn is_for_logs_or_sockets(directory: &Path) -> bool {
    ["/var/log", "/var/run", "/run"]
        .iter()
        .any(|top| directory.starts_with(top))
        || ["log", "logs"].iter().any(|name| directory.ends_with(name))
}

impl Storage {
    fn data_mounts(&self) -> impl Iterator<Item = &WritableMount> {
        self.mounts
            .iter()
            .filter(|mount| !mount.has_settings() && !is_for_logs_or_sockets(&mount.target))
    }

    /// Returns the mount that has a path of the disk, unless it is one for logs.
    pub(crate) fn mount_of(&self, path: &Path) -> Option<&WritableMount> {
        self.mounts
            .iter()
            .find(|mount| !is_for_logs_or_sockets(&mount.target) && mount.has(path))
    }

    /// Returns true if the container has data in a volume that its power loss reaches.
    pub(crate) fn has_own_data(&self, written: &Written) -> bool {
        self.data_mounts()
            .any(|mount| written.own.iter().any(|path| mount.has(path)))
    }

    /// Returns true for a path of the disk that is in the root, or in a mount of settings.
    pub(crate) fn is_outside_volumes(&self, path: &Path) -> bool {
        path.starts_with(UPPER)
            || self
                .mounts
                .iter()
                .any(|mount| mount.has_settings() && path.starts_with(&mount.on_disk))
    }

    /// Returns the place in the container of a spared file, if it could be data. In the root that is its directory.
    pub(crate) fn possible_data(&self, spared: &Path) -> Option<PathBuf> {
        let place = match spared.strip_prefix(UPPER) {
            Ok(inside) => Path::new("/").join(inside).parent()?.to_owned(),
            Err(_) => self.mount_of(spared)?.target.clone(),
        };
        let is_housekeeping =
            is_bytecode(spared) || is_for_logs_or_sockets(&place) || place.starts_with("/etc");
        (!is_housekeeping).then_some(place)
    }

    /// Returns a test for the paths that a power loss spares.
    pub(crate) fn spared(&self, written: &Written) -> impl Fn(&Path) -> bool {
        let spares_root = self.root_at_risk == Some(false) || self.has_own_data(written);
        // A server may be killed before its first write to its volume.
        let has_volume = self
            .data_mounts()
            .any(|mount| mount.on_disk.starts_with(VOLUMES));
        let settings = Path::new(UPPER).join("etc");

        move |path| {
            let is_housekeeping = is_bytecode(path)
                || spares_root && self.is_outside_volumes(path)
                || has_volume && path.starts_with(&settings);
            is_housekeeping && self.root_at_risk != Some(true)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_data_in_a_volume_makes_the_root_safe() {
        let paths = [
            "root/etc/db.conf",
            "root/tmp/wal",
            "root/lib/__pycache__/a.pyc",
            "volumes/v/wal",
        ];
        for (target, is_written, root_at_risk, expected) in [
            ("/data", true, None, [true, true, true, false]),
            ("/data", false, None, [true, false, true, false]),
            ("/data", false, Some(false), [true, true, true, false]),
            ("/data", true, Some(true), [false; 4]),
            ("/opt/db/logs", true, None, [false, false, true, false]),
            ("/etc/db", true, None, [false, false, true, false]),
        ] {
            let mount = WritableMount {
                on_disk: "volumes/v".into(),
                target: target.into(),
                is_file: false,
                place: String::new(),
            };
            let storage = Storage {
                mounts: vec![mount],
                root_at_risk,
            };
            let mut written = Written::default();
            written
                .own
                .extend(is_written.then(|| "volumes/v/wal".into()));

            let is_spared = storage.spared(&written);
            assert_eq!(
                paths.map(|path| is_spared(path.as_ref())),
                expected,
                "{storage:?} {written:?}"
            );
        }
    }
}

//! The file systems whose power losses a disk can imitate. `disk/model.rs` of the sandbox has their rules.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Rules for what may survive a power loss. In all of them, a sync of a file makes its data and its length durable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiskModel {
    /// A journal keeps the changes of names in order, and data reaches the disk independently of it.
    #[default]
    Journaled,
    /// ext4 with its default options `data=ordered`, `commit=5`, `delalloc` and `auto_da_alloc`, as the kernel's
    /// `Documentation/admin-guide/ext4.rst` describes them.
    Ext4,
    /// Only what `fsync(2)` promises: a name is durable after a sync of its folder.
    Posix,
}

impl DiskModel {
    /// All models, the default first.
    pub const ALL: [DiskModel; 3] = [DiskModel::Journaled, DiskModel::Ext4, DiskModel::Posix];

    /// Returns whether this is the model of a run without `--disk-model`.
    pub fn is_default(&self) -> bool {
        *self == DiskModel::default()
    }

    /// Returns the name for `--disk-model`.
    pub fn name(self) -> &'static str {
        match self {
            DiskModel::Journaled => "journaled",
            DiskModel::Ext4 => "ext4",
            DiskModel::Posix => "posix",
        }
    }
}

impl fmt::Display for DiskModel {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.name())
    }
}

//! The file systems whose power losses a disk can imitate. The crate `disk-model` has their rules.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Rules for what may survive a power loss. In all of them, a sync of a file makes its data and its length durable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiskModel {
    /// All that ext4, XFS or Btrfs can leave with default options. It is `Journaled`, but a sync makes only the names of its
    /// own file or directory durable, as the log tree of Btrfs does.
    #[default]
    Common,
    /// A journal keeps the changes of names in order, and data reaches the disk independently of it.
    Journaled,
    /// ext4 with its default options `data=ordered`, `commit=5`, `delalloc` and `auto_da_alloc`, as the kernel's
    /// `Documentation/admin-guide/ext4.rst` describes them.
    Ext4,
    /// Only what `fsync(2)` promises: a name is durable after a sync of its folder.
    Posix,
}

impl DiskModel {
    /// All models, the default first.
    pub const ALL: [DiskModel; 4] = [
        DiskModel::Common,
        DiskModel::Journaled,
        DiskModel::Ext4,
        DiskModel::Posix,
    ];

    /// Returns whether this is the model of a run without `--disk-model`.
    pub fn is_default(&self) -> bool {
        *self == DiskModel::default()
    }

    /// Returns true if changes of metadata that no sync has covered reach the disk in their order.
    pub fn keeps_order(self) -> bool {
        self != DiskModel::Posix
    }

    /// Returns true if a sync that makes one change of metadata durable also does so for all earlier ones.
    pub fn syncs_in_order(self) -> bool {
        matches!(self, DiskModel::Journaled | DiskModel::Ext4)
    }

    /// Returns the name for `--disk-model`.
    pub fn name(self) -> &'static str {
        match self {
            DiskModel::Common => "common",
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

/// A file system with its default options.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[expect(
    missing_docs,
    reason = "the variants have the names of the file systems"
)]
pub enum FileSystem {
    Ext4,
    Xfs,
    Btrfs,
}

impl FileSystem {
    /// The file systems that the default model covers.
    pub const ALL: [FileSystem; 3] = [FileSystem::Ext4, FileSystem::Xfs, FileSystem::Btrfs];
}

impl fmt::Display for FileSystem {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            FileSystem::Ext4 => "ext4",
            FileSystem::Xfs => "XFS",
            FileSystem::Btrfs => "Btrfs",
        })
    }
}

/// The facts that decide where one lost change is possible.
#[derive(Clone, Copy, Debug, Default)]
pub struct LossFacts {
    /// True if the model `journaled` allows the loss.
    pub in_journaled: bool,
    /// True if the model `ext4` allows the loss.
    pub in_ext4: bool,
    /// True if a page has changed in place, but only in part or without its metadata. Btrfs writes a page to a new place, and then refers to that place.
    pub tears_page: bool,
    /// True if a file has the length of an append without its last bytes. XFS and Btrfs store a length after its data.
    pub ends_in_zeros: bool,
    /// True if a file has old bytes of the disk, which none of the three file systems exposes.
    pub has_old_blocks: bool,
}

impl LossFacts {
    /// Returns the models that allow the loss. `own` is the model in which it has occurred.
    pub fn models(self, own: DiskModel) -> Vec<DiskModel> {
        let mut models = DiskModel::ALL.to_vec();
        models.retain(|model| match model {
            _ if *model == own => true,
            DiskModel::Posix => true,
            _ if self.has_old_blocks => false,
            DiskModel::Common => self.in_journaled || own.keeps_order(),
            DiskModel::Journaled => self.in_journaled,
            DiskModel::Ext4 => self.in_ext4,
        });
        models
    }

    /// Returns the file systems on which the loss can occur.
    pub fn file_systems(self, own: DiskModel) -> Vec<FileSystem> {
        let models = self.models(own);
        let in_journaled = models.contains(&DiskModel::Journaled);

        let mut all = FileSystem::ALL.to_vec();
        all.retain(|file_system| match file_system {
            // By default, a commit of ext4 can overtake the data, although its documentation says otherwise.
            FileSystem::Ext4 => {
                models.contains(&DiskModel::Ext4) || in_journaled && self.ends_in_zeros
            }
            FileSystem::Xfs => in_journaled && !self.ends_in_zeros,
            FileSystem::Btrfs => {
                models.contains(&DiskModel::Common) && !self.ends_in_zeros && !self.tears_page
            }
        });
        all
    }
}

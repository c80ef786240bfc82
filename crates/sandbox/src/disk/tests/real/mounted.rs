//! Real file systems on loop devices. A copy of the image, taken while it is mounted, is what a power loss leaves.

use std::fs::{self, File};
use std::os::fd::AsRawFd as _;
use std::path::PathBuf;
use std::process::Command;

use disk_model::PAGE;

use super::files::{FirstFiles, State, prepare, state};
use crate::disk::tests::calls::Program;

/// A file system with its options.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Ext4,
    /// Without `dioread_lock`, a commit can overtake the data that `data=ordered` should write first.
    Ext4AsDocumented,
    Ext4WithoutSafeguards,
    Xfs,
    Btrfs,
}

impl Kind {
    fn mkfs(self) -> &'static str {
        match self {
            Kind::Xfs => "truncate -s 300M image; mkfs.xfs -q image; fallocate -d image",
            Kind::Btrfs => {
                "truncate -s 128M image; mkfs.btrfs -q image >/dev/null; fallocate -d image"
            }
            _ => "mkfs.ext4 -q -b 4096 image 16M >/dev/null",
        }
    }

    fn options(self) -> &'static str {
        match self {
            Kind::Ext4 | Kind::Btrfs => "defaults",
            Kind::Ext4AsDocumented => "dioread_lock",
            Kind::Ext4WithoutSafeguards => "data=writeback,noauto_da_alloc",
            Kind::Xfs => "nouuid",
        }
    }
}

/// Work that the kernel may do between any two calls, although the program has not asked for it.
#[derive(Clone, Copy, Debug)]
pub(super) enum Background {
    /// The timer of the journal commits the running transaction. Only for ext4 and XFS.
    Commit,
    /// The kernel writes one page of a file back.
    WritePage(&'static str, u64),
    /// The kernel writes all dirty pages back, and then commits.
    WriteBackAndCommit,
}

/// A real file system, mounted from an image.
pub(super) struct Real {
    directory: tempfile::TempDir,
    kind: Kind,
}

impl Real {
    pub(super) fn mount(kind: Kind) -> Real {
        let real = Real {
            directory: tempfile::tempdir().unwrap(),
            kind,
        };

        // In memory, a copy takes no time, and the syncs of the loop device do not wait for a drive.
        real.shell("mkdir live after drive; mount -t tmpfs drive drive");
        real.shell(&format!("cd drive; {}", kind.mkfs()));
        real.shell(&format!(
            "mount -o loop,{} drive/image live",
            kind.options()
        ));
        real
    }

    pub(super) fn shell(&self, script: &str) {
        let status = Command::new("sh")
            .args(["-ec", script])
            .current_dir(self.directory.path())
            .status();
        assert!(status.unwrap().success(), "{script}");
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Makes the first files durable, and returns a program that works on them.
    pub(super) fn prepare(&self, first: FirstFiles) -> Program {
        let program = prepare(&self.path("live"), first);
        self.provoke(Background::WriteBackAndCommit);
        program
    }

    pub(super) fn provoke(&self, work: Background) {
        let live = self.path("live");
        match work {
            Background::Commit => {
                // The `fsync` of a new, empty file commits the journal, and writes no other file.
                let unrelated = live.join("unrelated");
                let _ = fs::remove_file(&unrelated);
                File::create(unrelated).unwrap().sync_all().unwrap();
            }
            Background::WritePage(name, page) => {
                write_back(&File::open(live.join(name)).unwrap(), page)
            }
            Background::WriteBackAndCommit => {
                rustix::fs::syncfs(File::open(live).unwrap()).unwrap()
            }
        }
    }

    /// Returns what a power loss would leave now.
    pub(super) fn after_power_loss(&self) -> State {
        self.shell("cp --sparse=always drive/image drive/copy");
        self.files_of_copy()
    }

    /// Mounts the image `drive/copy`, which replays its journal, and returns its files.
    pub(super) fn files_of_copy(&self) -> State {
        let options = self.kind.options();
        self.shell(&format!("mount -o loop,{options} drive/copy after"));
        let left = state(&self.path("after"));
        self.shell("umount -l after; rm drive/copy");
        left
    }
}

impl Drop for Real {
    fn drop(&mut self) {
        self.shell("umount -lq live after drive || true");
    }
}

#[allow(
    unsafe_code,
    reason = "no crate of the workspace wraps sync_file_range"
)]
fn write_back(file: &File, page: u64) {
    let flags = libc::SYNC_FILE_RANGE_WRITE | libc::SYNC_FILE_RANGE_WAIT_AFTER;
    // SAFETY: the call gets an open descriptor, and no memory.
    let result = unsafe {
        libc::sync_file_range(file.as_raw_fd(), (page * PAGE) as i64, PAGE as i64, flags)
    };
    assert_eq!(result, 0);
}

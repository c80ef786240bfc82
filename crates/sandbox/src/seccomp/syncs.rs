//! Passes a node's syncs and memory maps on to its disk, where FUSE does not pass them on or would block writes meanwhile.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::{Call, Condition, Interceptor, Job, Pattern};
use crate::disk::Syncs;

impl Syncs {
    /// Returns whether `syncfs` on this descriptor would reach the data folder without a disk of the harness.
    fn reaches_data(&self, thread: u32, descriptor: i32) -> bool {
        let device = |path: &Path| std::fs::metadata(path).ok().map(|file| file.dev());
        let open = PathBuf::from(format!("/proc/{thread}/fd/{descriptor}"));
        self.covers(thread, descriptor)
            || device(&open).is_some_and(|its| Some(its) == self.folder.parent().and_then(device))
    }

    /// Does what `sync` or `syncfs` asks for. The machine's own disks never lose power, so they need no sync, which
    /// could take seconds.
    fn answer_sync(&self, call: Call) {
        let (thread, descriptor) = (call.thread as u32, call.arguments[0] as i32);
        if call.number == libc::SYS_sync {
            // This call has no way to report an error.
            let _ = self.sync_all(thread);
            call.reply(Ok(0));
        } else if self.reaches_data(thread, descriptor) {
            let synced = self.sync_all(thread).map(|()| 0);
            call.reply(synced.map_err(|error| error.raw_os_error().unwrap_or(libc::EIO)));
        }
    }
}

impl Interceptor for Syncs {
    fn patterns(&self) -> Vec<Pattern> {
        // A signal can end a caught call with EINTR, so only the calls that the disk needs are caught.
        let mut numbers = vec![libc::SYS_sync, libc::SYS_syncfs, libc::SYS_sync_file_range];
        if self.can_stall {
            numbers.extend([libc::SYS_fsync, libc::SYS_fdatasync]);
        }
        let pattern = |number| Pattern {
            number,
            conditions: Vec::new(),
        };
        let mut patterns = Vec::from_iter(numbers.into_iter().map(pattern));

        // `MAP_SHARED_VALIDATE` has the bit of `MAP_SHARED` too.
        let writable = Condition::Bits {
            argument: 2,
            mask: libc::PROT_WRITE as u32,
            value: libc::PROT_WRITE as u32,
        };
        let of_shared_file = Condition::Bits {
            argument: 3,
            mask: (libc::MAP_SHARED | libc::MAP_ANONYMOUS) as u32,
            value: libc::MAP_SHARED as u32,
        };
        patterns.push(Pattern {
            number: libc::SYS_mmap,
            conditions: vec![writable, of_shared_file],
        });
        patterns
    }

    fn answer(self: Arc<Self>, call: Call) -> Option<Job> {
        if matches!(call.number, libc::SYS_sync | libc::SYS_syncfs) {
            return Some(Box::new(move || self.answer_sync(call)));
        }
        let thread = call.thread as u32;
        if call.number == libc::SYS_mmap {
            let descriptor = call.arguments[4] as i32;
            if !self.can_watch_map(thread, descriptor) {
                return None;
            }
            return Some(Box::new(move || {
                self.watch_map(thread, descriptor);
                drop(call);
            }));
        }

        let descriptor = call.arguments[0] as i32;
        if call.number == libc::SYS_sync_file_range {
            if !self.covers(thread, descriptor) {
                return None;
            }
            return Some(Box::new(move || {
                self.record_range(thread, descriptor);
                drop(call);
            }));
        }
        let stall = self.stall(thread, descriptor)?;
        Some(Box::new(move || {
            stall.wait();
            drop(call);
        }))
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;
    use crate::disk::{Disk, DiskModel, Loss};
    use crate::seccomp::intercept;

    #[test]
    fn sync_and_syncfs_make_the_data_folder_durable() {
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path().join("n1");
        std::fs::create_dir(&data).unwrap();
        let Ok(disk) = Disk::mount(&data, DiskModel::default()) else {
            crate::util::left_out("no disk can be mounted");
            return;
        };
        let syncs = [
            ("sync", true),
            ("sync -f n1", true),
            ("sync -f .", true),
            ("sync -f /proc", false),
            ("true", false),
        ];
        for (number, (sync, is_durable)) in syncs.into_iter().enumerate() {
            let mut shell = Command::new("sh");
            let script = format!("echo kept >n1/{number} && {sync}");
            shell.args(["-c", &script]).current_dir(folder.path());
            let calls = disk.syncs();
            intercept(&mut shell, vec![Arc::new(calls)]).unwrap();
            assert!(shell.status().unwrap().success(), "{sync}");
            disk.lose_power(Loss::All, 1).unwrap();
            let text = std::fs::read_to_string(data.join(number.to_string()));
            assert_eq!(
                text.is_ok_and(|text| text == "kept\n"),
                is_durable,
                "{sync}"
            );
        }
    }
}

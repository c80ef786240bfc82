//! Answers a write, and removes the bytes that were not written from the kernel's cache.
//!
//! The kernel copies the data of a write into its cache before it sends the write (`fuse_fill_write_pages`). Linux 7.3
//! keeps those pages if the write fails or is short. A program would then read bytes that no file has, and a correct
//! program would rely on them.

use std::ops::Range;
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use fuser::{Errno, ReplyWrite};

use super::files::Files;
use super::tree::Id;

/// Longest time for which an answer waits until the kernel has dropped the pages.
///
/// The kernel locks the last page of a write until the answer if the page is incomplete, so the drop cannot always come
/// first. No read gets its data from such a page.
const PATIENCE: Duration = Duration::from_millis(20);

/// The answer to one write.
pub(super) struct WriteReply {
    pub(super) reply: ReplyWrite,
    pub(super) files: Arc<Files>,
    pub(super) file: Id,
    /// The bytes that the write asks for.
    pub(super) bytes: Range<u64>,
    /// True if the kernel saves a page that a program has changed through a map. That page stays in the cache.
    pub(super) is_write_back: bool,
}

impl WriteReply {
    pub(super) fn written(self, length: u32) {
        self.send(length.into(), move |reply| reply.written(length));
    }

    pub(super) fn error(self, error: Errno) {
        self.send(0, move |reply| reply.error(error));
    }

    fn send(self, written: u64, answer: impl FnOnce(ReplyWrite) + Send + 'static) {
        let unwritten = self.bytes.start + written..self.bytes.end;
        if unwritten.is_empty() || self.is_write_back {
            return answer(self.reply);
        }

        // The drop may wait for a read, so no thread of the disk may do it.
        thread::spawn(move || {
            let (dropping, dropped) = mpsc::channel::<()>();
            thread::spawn(move || {
                // The wait ends when the sender is gone, or at its limit.
                let _ = dropped.recv_timeout(PATIENCE);
                answer(self.reply);
            });

            self.files.drop_bytes(self.file, unwritten);
            drop(dropping);
        });
    }
}

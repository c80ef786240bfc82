//! Marks in the recording of the disks while a command runs. A kill of the nodes would let such a command finish its work.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use recording::{Mark, Recorder};

/// Appends marks to a recording.
#[derive(Debug)]
pub(crate) struct Marks {
    pub(crate) recorder: Arc<Recorder>,
    /// False during the first start, whose commands belong to the setup.
    pub(crate) is_ready: AtomicBool,
}

/// A command runs while this exists.
#[derive(Debug)]
pub(super) struct RecordedCommand(Arc<Marks>);

impl Marks {
    pub(super) fn command(self: &Arc<Marks>) -> RecordedCommand {
        self.recorder.mark(Mark::CommandBegins);
        RecordedCommand(self.clone())
    }
}

impl Drop for RecordedCommand {
    fn drop(&mut self) {
        self.0.recorder.mark(Mark::CommandEnds);
        if !self.0.is_ready.load(SeqCst) {
            self.0.recorder.mark(Mark::SetupStep);
        }
    }
}

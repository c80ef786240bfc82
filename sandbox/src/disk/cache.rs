//! Lets the kernel keep names and attributes for a moment. Without that, each part of each path costs two calls.
//!
//! Two things change files behind the kernel's back. A power loss gives all files new numbers: the kernel sees that at the
//! top directory, whose names it never keeps, and drops all below it. An edit waits until the kernel has dropped everything.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use super::tree::{Id, ROOT};
use crate::util::sync::lock;

pub(super) const NOT_KEPT: Duration = Duration::ZERO;
const KEPT: Duration = Duration::from_millis(200);
/// Time that the kernel may add. It counts in ticks of up to 10 ms, from the arrival of the reply.
const SLACK: Duration = Duration::from_millis(50);

/// Time of the last permission to keep anything.
#[derive(Debug, Default)]
pub(super) struct Cache(Mutex<Option<Instant>>);

impl Cache {
    /// Returns how long the kernel may keep the attributes of a file, and the names in it if it is a directory.
    pub(super) fn grant(&self, id: Id) -> Duration {
        if id == ROOT {
            return NOT_KEPT;
        }

        *lock(&self.0) = Some(Instant::now());
        KEPT
    }

    /// Blocks until all that the kernel has kept so far has expired.
    pub(super) fn wait_until_expired(&self) {
        let granted = *lock(&self.0);
        std::thread::sleep(granted.map_or(Duration::ZERO, |at| {
            (KEPT + SLACK).saturating_sub(at.elapsed())
        }));
    }
}

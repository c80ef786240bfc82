//! Lets the kernel keep names and attributes for a moment. Without that, each part of each path costs two calls.
//!
//! Two things change files behind the kernel's back. A power loss gives all files new numbers: the kernel sees that at the
//! top directory, whose names it may not keep, and drops all below it. An edit waits until the kernel has dropped everything.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use super::tree::{Id, ROOT};
use crate::util::sync::lock;

pub(super) const NOT_KEPT: Duration = Duration::ZERO;
const KEPT: Duration = Duration::from_millis(200);
/// Time that the kernel may add. It counts in ticks of up to 10 ms, from the arrival of the reply.
const SLACK: Duration = Duration::from_millis(50);

/// Times at which the kernel last got something to keep.
#[derive(Debug, Default)]
pub(super) struct Cache {
    granted: Mutex<Option<Instant>>,
    /// A name takes its permission along when it moves to the top directory.
    moved_to_top: Mutex<Option<Instant>>,
}

impl Cache {
    /// Returns how long the kernel may keep the attributes of a file, and the names in it if it is a directory.
    pub(super) fn grant(&self, id: Id) -> Duration {
        if id == ROOT {
            return NOT_KEPT;
        }

        *lock(&self.granted) = Some(Instant::now());
        KEPT
    }

    /// Notes a rename between two directories. It may be an exchange, which moves a name in each direction.
    pub(super) fn renamed(&self, from: Id, to: Id) {
        if from != to && [from, to].contains(&ROOT) {
            *lock(&self.moved_to_top) = Some(Instant::now());
        }
    }

    /// Blocks until all that the kernel has kept so far has expired.
    pub(super) fn wait_for_all(&self) {
        wait_until_expired(&self.granted);
    }

    /// Blocks until the kernel has no name of the top directory.
    pub(super) fn wait_for_top(&self) {
        wait_until_expired(&self.moved_to_top);
    }
}

fn wait_until_expired(granted: &Mutex<Option<Instant>>) {
    let left = lock(granted).map(|at| (KEPT + SLACK).saturating_sub(at.elapsed()));
    std::thread::sleep(left.unwrap_or_default());
}

//! Lets the kernel keep names and attributes for a moment. Without that, each part of each path costs two calls.
//!
//! Two things change files behind the kernel's back. A power loss gives all files a new generation: the kernel sees that at the
//! top directory, and drops all below it. So a power loss waits until the kernel has no name of the top directory, and an
//! edit waits until it has dropped everything.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use super::tree::{Id, ROOT};
use crate::util::sync::lock;

pub(super) const NOT_KEPT: Duration = Duration::ZERO;
const KEPT: Duration = Duration::from_millis(200);
/// The same for the top directory. It is short, because a restart after a power loss waits for it.
const TOP_KEPT: Duration = Duration::from_millis(20);
/// Calls within [`KEPT`] from which the top directory is kept at all. A program with few files then restarts at once.
const BUSY_TOP: u32 = 50;
/// Time that the kernel may add. It counts in ticks of up to 10 ms, from the arrival of the reply.
const SLACK: Duration = Duration::from_millis(50);

/// Times until which the kernel may keep what it has got.
#[derive(Debug, Default)]
pub(super) struct Cache {
    all: Expiry,
    top: Expiry,
    top_calls: Mutex<Option<Calls>>,
    /// True if the disk never loses power, and nobody waits for the top directory.
    pub(super) keeps_top: AtomicBool,
}

#[derive(Debug)]
struct Calls {
    since: Instant,
    count: u32,
}

#[derive(Debug, Default)]
struct Expiry(Mutex<Option<Instant>>);

impl Expiry {
    fn extend(&self, kept: Duration) {
        let mut until = lock(&self.0);
        *until = (*until).max(Some(Instant::now() + kept + SLACK));
    }

    fn wait(&self) {
        let left = lock(&self.0).map(|until| until.saturating_duration_since(Instant::now()));
        std::thread::sleep(left.unwrap_or_default());
    }
}

impl Cache {
    /// Returns how long the kernel may keep the attributes of a file, and the names in it if it is a directory.
    pub(super) fn grant(&self, id: Id) -> Duration {
        if id != ROOT || self.keeps_top.load(Relaxed) {
            self.all.extend(KEPT);
            return KEPT;
        }
        if self.count_top_call() <= BUSY_TOP {
            return NOT_KEPT;
        }

        self.all.extend(TOP_KEPT);
        self.top.extend(TOP_KEPT);
        TOP_KEPT
    }

    /// Returns the number of recent calls for the top directory, with this one.
    fn count_top_call(&self) -> u32 {
        let mut calls = lock(&self.top_calls);
        calls.take_if(|calls| calls.since.elapsed() > KEPT);

        let recent = calls.get_or_insert_with(|| Calls {
            since: Instant::now(),
            count: 0,
        });
        recent.count += 1;
        recent.count
    }

    /// Notes a rename between two directories. It may be an exchange, which moves a name in each direction.
    pub(super) fn renamed(&self, from: Id, to: Id) {
        // A name takes its permission along when it moves to the top directory.
        if from != to && [from, to].contains(&ROOT) {
            self.top.extend(KEPT);
        }
    }

    /// Blocks until all that the kernel has kept so far has expired.
    pub(super) fn wait_for_all(&self) {
        self.all.wait();
    }

    /// Blocks until the kernel has no earlier name of the top directory.
    pub(super) fn wait_for_top(&self) {
        self.top.wait();
    }
}

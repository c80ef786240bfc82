//! Records which sessions have used a disk. Each command has a session of its own, so that shows which ones work on its files.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::Instant;

use nix::unistd::{Pid, getsid};

use super::Disk;
use crate::util::sync::lock;

/// The last time at which each session has opened or changed a file.
#[derive(Debug, Default)]
pub(super) struct Sessions(Mutex<HashMap<u32, Instant>>);

impl Sessions {
    pub(super) fn note(&self, thread: u32) {
        if let Ok(session) = getsid(Some(Pid::from_raw(thread as i32))) {
            lock(&self.0).insert(session.as_raw() as u32, Instant::now());
        }
    }

    pub(super) fn clear(&self) {
        lock(&self.0).clear();
    }
}

impl Disk {
    /// Returns true if a process of one of these sessions has opened or changed a file since a moment.
    pub fn was_used_by(&self, sessions: &[u32], since: Instant) -> bool {
        let used = lock(&self.files.sessions.0);
        (sessions.iter()).any(|session| used.get(session).is_some_and(|last| *last >= since))
    }
}

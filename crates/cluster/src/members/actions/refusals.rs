//! Pauses a fault whose own partitions make the database refuse its removals.
//!
//! etcd removes a member only if the others have been connected for 5 s: see `mayRemoveMember` in etcdserver/server.go.
//! A system file gives its action that time.

use std::time::{Duration, Instant};

use crate::MemberControl;
use crate::deployment::actions::REMOVE_MEMBER;
use stdx::sync::lock;

/// Refusals in a row before a pause. Any database may refuse a single removal.
const BEFORE_PAUSE: u32 = 3;

/// The refusals since the last removal that the database took.
#[derive(Debug, Default)]
pub(super) struct Refusals {
    count: u32,
    last: Option<Instant>,
}

impl Refusals {
    fn note(&mut self, is_taken: bool) {
        self.count = if is_taken { 0 } else { self.count + 1 };
        self.last = Some(Instant::now());
    }

    fn need_pause(&self, length: Duration) -> bool {
        self.count >= BEFORE_PAUSE && self.last.is_some_and(|last| last.elapsed() < length)
    }
}

impl MemberControl<'_> {
    /// Notes the result of a removal during a partition.
    pub fn note_eviction(self, is_taken: bool) {
        lock(&self.0.pending.refusals).note(is_taken);
    }

    /// Returns true while another partition would only prolong the refusals.
    pub fn refuses_evictions(self) -> bool {
        let action = self.0.actions().find(REMOVE_MEMBER);
        action.is_ok_and(|(_, action)| lock(&self.0.pending.refusals).need_pause(action.timeout))
    }
}

#[test]
fn only_refusals_in_a_row_lead_to_a_pause() {
    let mut refusals = Refusals::default();
    for is_taken in [false, false, true, false, false] {
        refusals.note(is_taken);
        assert!(!refusals.need_pause(Duration::MAX));
    }

    refusals.note(false);
    assert!(refusals.need_pause(Duration::MAX));
    assert!(!refusals.need_pause(Duration::ZERO));
}

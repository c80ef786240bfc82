//! Chooses conditions that are false on purpose. Under a light load no race makes one false.

use checker::history::MISMATCH;
use checker::{Event, Kind};
use smol_str::SmolStr;

/// Operations between two false conditions.
const GAP: u32 = 24;
/// The same until the database has refused one of that form, so that a short run tests it too.
const FIRST_GAP: u32 = 6;

/// Source of false conditions. "Only if absent" and "only if unchanged" take turns.
///
/// The workload must delete no key and write no value twice. A condition that was false then stays false.
#[derive(Default)]
pub(crate) struct FalseConditions {
    absent: Form,
    unchanged: Form,
    absent_was_last: bool,
    /// Operations since the last false condition.
    gap: u32,
}

#[derive(Default)]
struct Form {
    /// A key, and a value that an acknowledged write has replaced.
    condition: Option<(SmolStr, Option<i64>)>,
    was_refused: bool,
}

impl FalseConditions {
    /// Returns a key and a value that it no longer has, if the next operation should expect that.
    pub(crate) fn due(&mut self) -> Option<(SmolStr, Option<i64>)> {
        let is_absent = !self.absent_was_last || self.unchanged.condition.is_none();
        let form = if is_absent {
            &self.absent
        } else {
            &self.unchanged
        };
        let condition = form.condition.as_ref()?;

        self.gap += 1;
        if self.gap <= if form.was_refused { GAP } else { FIRST_GAP } {
            return None;
        }

        self.gap = 0;
        self.absent_was_last = is_absent;
        Some(condition.clone())
    }

    pub(crate) fn update(&mut self, event: &Event) {
        let Some(key) = event.key.as_ref().filter(|_| event.f != "read") else {
            return;
        };
        let expected = event.value[0].as_i64();

        if event.kind == Kind::Ok {
            self.absent.condition = Some((key.clone(), None));
            if expected.is_some() {
                self.unchanged.condition = Some((key.clone(), expected));
            }
        } else if event.error.as_deref() == Some(MISMATCH) {
            self.absent.was_refused |= expected.is_none();
            self.unchanged.was_refused |= expected.is_some();
        }
    }
}

//! The time limit of a series.
//!
//! A run starts only if it is likely to fit. One that overruns is interrupted shortly before the end, and then killed.
//! It keeps the failures that it has shown, and is otherwise unknown. The next night replays the last five such runs,
//! right after its open findings. A run that was waiting for a recovery comes before those.
//!
//! A database that fails to start three times in a row gets no more runs.

use std::time::Duration;

use crate::scheduler::CHECKED_WITHIN;

/// Shortest and longest time in which interrupted runs can check their histories within a hard limit.
const RESERVE: [Duration; 2] = [Duration::from_secs(7), Duration::from_secs(60)];

/// Three moments, counted in the time for which the series has worked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budget {
    /// No run begins that is likely to end later.
    pub planned: Duration,
    /// Runs that still go on are interrupted, so that they check what they have.
    pub interrupt: Duration,
    /// They are killed.
    pub kill: Duration,
}

impl Budget {
    /// Returns a budget that ends within `limit`, whatever the database does.
    pub fn hard(limit: Duration) -> Budget {
        let reserve = (limit / 30).clamp(RESERVE[0], RESERVE[1]);

        Budget {
            planned: limit.saturating_sub(reserve * 4 / 3),
            interrupt: limit.saturating_sub(reserve),
            // The rest is for the page and the files for CI.
            kill: limit.saturating_sub(reserve / 4),
        }
    }

    /// Returns a budget that lets runs go on for `grace` after the planned end.
    pub fn soft(planned: Duration, grace: Duration) -> Budget {
        Budget {
            planned,
            interrupt: planned + grace,
            kill: planned + grace + CHECKED_WITHIN,
        }
    }

    /// Returns the time until the planned end.
    pub fn left(self, worked: Duration) -> Duration {
        self.planned.saturating_sub(worked)
    }
}

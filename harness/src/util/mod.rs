//! Helpers that do not depend on clusters.

pub mod build;
pub mod closest;
pub mod counts;
pub mod debug_log;
pub mod excerpt;
pub mod exit;
pub mod headers;
pub mod histogram;
pub mod http_server;
pub mod markdown;
pub mod median;
pub mod panics;
pub mod pattern;
pub mod program;
pub mod secrets;
pub mod servers;
pub mod signals;
pub mod stdout;
pub mod terminal;
pub mod time;
pub mod values;
pub mod whole_lines;

pub use sandbox::util::{files, sync, temporary, word};

/// Conversion of times to numbers.
pub mod clock {
    use std::time::Duration;

    /// Converts a duration to nanoseconds, the unit of a run's files. Durations above 584 years become
    /// `u64::MAX`.
    pub fn nanos(duration: Duration) -> u64 {
        u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
    }

    /// Rounds a time up to whole seconds.
    pub fn whole_seconds(time: Duration) -> Duration {
        Duration::from_secs_f64(time.as_secs_f64().ceil())
    }
}

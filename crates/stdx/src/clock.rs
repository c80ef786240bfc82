//! Conversions of times.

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

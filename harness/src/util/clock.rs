//! Conversions of times, and a common beat for tasks that poll.

use std::sync::LazyLock;
use std::time::Duration;

use tokio::time::Instant;

/// Converts a duration to nanoseconds, the unit of a run's files. Durations above 584 years become
/// `u64::MAX`.
pub fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

/// Rounds a time up to whole seconds.
pub fn whole_seconds(time: Duration) -> Duration {
    Duration::from_secs_f64(time.as_secs_f64().ceil())
}

/// Sleeps until the next multiple of `interval` since a moment that all callers share.
///
/// To wake a thread costs more than most polls do. Tasks whose intervals are multiples of each other so share one wake-up.
pub async fn tick(interval: Duration) {
    static FIRST: LazyLock<Instant> = LazyLock::new(Instant::now);

    let next = nanos(FIRST.elapsed()) / nanos(interval) + 1;
    tokio::time::sleep_until(*FIRST + Duration::from_nanos(next * nanos(interval))).await;
}

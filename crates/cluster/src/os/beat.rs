//! A common beat for tasks that poll.

use std::sync::LazyLock;
use std::time::Duration;

use tokio::time::Instant;

use stdx::clock::nanos;

/// Sleeps until the next multiple of `interval` since a moment that all callers share.
///
/// To wake a thread costs more than most polls do. Tasks whose intervals are multiples of each other so share one wake-up.
pub async fn tick(interval: Duration) {
    static FIRST: LazyLock<Instant> = LazyLock::new(Instant::now);

    let next = nanos(FIRST.elapsed()) / nanos(interval) + 1;
    tokio::time::sleep_until(*FIRST + Duration::from_nanos(next * nanos(interval))).await;
}

//! Waits until writes work again. A node can report a role and serve reads, and yet refuse every write.
//!
//! Unless a write succeeded after the last heal and within the clients' last two seconds, clients go on until a write
//! succeeds, within the time limit of the recovery. If every node took writes at the start, no node may keep refusing
//! them. The result is unknown if writes neither succeed nor fail, as when each compare-and-set finds another value.
//!
//! One write does not reach every shard. So the check also fails if the final reads get some keys, but no node reads
//! the other keys with acknowledged writes. These get the limit once more, and at least 10 s.

use std::sync::Mutex;
use std::time::Duration;

use workloads::ledger::Ledger;

use crate::health::recovery::Problem;
use stdx::sync::lock;

/// Result of the wait.
pub enum Writes {
    /// A write succeeded.
    Work,
    /// The workload has no writes, or the user has stopped it.
    Untried,
    /// None succeeded, but none failed either, as when every compare-and-set finds another value.
    Undecided,
    /// They fail.
    Fail(Problem),
}

/// Lets clients work until a write has succeeded that began at `since` or later. If all `nodes` took writes at first, none
/// may keep refusing them.
///
/// `work` runs the workload for a moment and returns when that began, or `None` if the run was stopped. It runs until one
/// round has begun after the time that `until` returns then. All times are since the run began.
pub async fn wait(
    ledger: &Mutex<Ledger>,
    nodes: u16,
    since: Duration,
    until: impl Fn() -> Duration,
    mut work: impl AsyncFnMut() -> Option<Duration>,
) -> Writes {
    let mut round = since;
    loop {
        let state = state(&lock(ledger), nodes, since, round);
        if matches!(state, Writes::Work | Writes::Untried) || round > until() {
            return state;
        }
        match work().await {
            Some(began) => round = began,
            None => return Writes::Untried,
        }
    }
}

fn state(ledger: &Ledger, nodes: u16, since: Duration, round: Duration) -> Writes {
    let writers = ledger.writers();
    let (some_work, all_must) = (
        writers.succeeded(since),
        writers.all_took_writes(nodes.into()),
    );
    // A node that clients no longer ask cannot show that it works again.
    let failing = writers
        .failing(since)
        .filter(|(_, at, _)| !some_work || all_must && *at >= round);
    match (failing.max_by_key(|(_, at, _)| *at), some_work) {
        _ if writers.is_empty() => Writes::Untried,
        (None, true) => Writes::Work,
        (None, false) => Writes::Undecided,
        (Some((node, _, error)), false) => Writes::Fail(Problem::no_writes(node, error)),
        (Some((node, _, error)), true) => {
            let words = format!("{node} takes no writes any more; its last error: {error}");
            Writes::Fail(Problem::refused_writes(node, error, words))
        }
    }
}

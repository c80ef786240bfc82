//! Holds a failed cluster as it is, so that the user can look inside.
//!
//! The nodes go on running, but for the run the hold is the end: the run's clock stops, and later log lines and ends of nodes
//! are no evidence. The faults stand still in the middle of their work. They are healed only after the nodes have been
//! killed, because the heal measures the effect that a suspect needs.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use tokio::sync::watch;

use crate::Cluster;

/// Time in which an answer reaches the history, the online check sees it, and the run reacts.
const NOTICED_WITHIN: Duration = Duration::from_millis(200);

/// The gate at which faults wait while their cluster is held.
#[derive(Default)]
pub struct Hold {
    is_expected: AtomicBool,
    /// The time at which the run's clock has stopped.
    pub(crate) since_ns: OnceLock<u64>,
    stage: watch::Sender<Stage>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    #[default]
    Free,
    Held,
    Released,
}

impl Hold {
    /// Declares that an online check will hold the cluster at its first violation.
    pub fn expect(&self) {
        self.is_expected.store(true, Relaxed);
    }

    /// Gives that check the time to see the last answers, before a step repairs the fault that may have caused them.
    pub async fn wait_for_check(&self) {
        if self.is_expected.load(Relaxed) {
            tokio::time::sleep(NOTICED_WITHIN).await;
        }
    }

    /// Returns true once the cluster was held, also after the release.
    pub fn has_begun(&self) -> bool {
        self.since_ns.get().is_some()
    }

    /// Lets the faults end.
    pub fn release(&self) {
        self.stage.send_replace(Stage::Released);
    }

    /// Waits for the release. Never returns if the cluster is never held.
    pub async fn released(&self) {
        self.reaches(Stage::Released).await;
    }

    /// Does some work, which makes no progress while the cluster is held.
    pub async fn suspends<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = std::pin::pin!(work);
        tokio::select! {
            biased;
            () = self.reaches(Stage::Held) => self.released().await,
            done = &mut work => return done,
        }
        work.await
    }

    async fn reaches(&self, stage: Stage) {
        // The sender is a field, so the wait cannot fail.
        let _ = self.stage.subscribe().wait_for(|now| *now >= stage).await;
    }
}

impl Cluster {
    /// Returns the gate at which faults wait while the cluster is held.
    pub fn hold(&self) -> &Hold {
        &self.hold
    }

    /// Holds the cluster, unless that was done already. No node starts any more.
    pub fn begin_hold(&self) {
        if self.hold.since_ns.set(self.now_ns()).is_err() {
            return;
        }
        self.hold.stage.send_replace(Stage::Held);
        self.is_over.store(true, Relaxed);

        for node in self.nodes() {
            self.processes().leave_to_user(node);
        }
        self.diagnosis().leave_to_user();
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Poll, Waker};

    use super::*;

    #[test]
    fn work_stands_still_from_the_hold_to_the_release() {
        let context = &mut Context::from_waker(Waker::noop());
        let hold = Hold::default();
        let (wake, woken) = tokio::sync::oneshot::channel();
        let mut heal = std::pin::pin!(hold.suspends(woken));
        assert!(heal.as_mut().poll(context).is_pending());

        hold.stage.send_replace(Stage::Held);
        wake.send(()).unwrap();
        assert!(heal.as_mut().poll(context).is_pending());

        hold.release();
        assert_eq!(heal.poll(context), Poll::Ready(Ok(())));
    }
}

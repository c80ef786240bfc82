//! Prepares the [observers](workloads::observers) for a sequence, and tells them which nodes are silent.

use std::time::Instant;

use records::faults::sequence::{Event, Step};
use workloads::observers::Leases;

use super::player::Player;
use crate::faults::prelude::*;

/// Longest time for which a sequence waits for the observers. It then begins with the leases that they have.
const PREPARATION: Duration = Duration::from_secs(2);
/// Time between two looks at the observers.
const LOOK: Duration = Duration::from_millis(5);

impl Player<'_> {
    /// Lets the observers take their leases and change a watched key.
    pub(super) async fn prepare_observers(&self, steps: &[Step]) {
        let serving = self.stage.cluster.serving();

        // The nodes have not agreed since the last sequence, so nothing may be written.
        if serving.is_repair_due() {
            return;
        }

        serving.observers().prepare(leases_for(steps));
        let began = Instant::now();
        while !serving.observers().are_ready() && began.elapsed() < PREPARATION {
            tokio::time::sleep(LOOK).await;
        }
        serving.observers().begin_steps();
    }

    /// Lets the observers read at the running nodes that reach no majority, unless a later step counts messages. A node
    /// repeats its messages for a waiting read, so those could not be suspended.
    pub(super) fn observe_silent(&self) {
        if self.watch.is_none() {
            let mut silent = self.running_with_clients();
            silent.retain(|node| self.cast.is_hindered(*node));
            let mut observers = self.stage.cluster.serving().observers();
            observers.set_silent(silent.iter().map(|node| node.0));
        }
    }

    /// Suspends or resumes the renewals of the observers, which a step would count as messages.
    pub(super) fn suspend_renewals(&self, are_suspended: bool) {
        let mut observers = self.stage.cluster.serving().observers();
        observers.suspend_renewals(are_suspended);
    }
}

/// The choice depends only on the steps, so that a replay makes the same choice.
fn leases_for(steps: &[Step]) -> Leases {
    // Only a sequence that waits for some time is sure to outlast a lease, which is worth the writes of logged renewals.
    if steps.iter().any(waits_for_time) && !steps.iter().any(Step::waits_for_message) {
        Leases::Always
    } else {
        Leases::UnlessLogged
    }
}

fn waits_for_time(step: &Step) -> bool {
    matches!(step, Step::Wait(Event::Time(_)))
}

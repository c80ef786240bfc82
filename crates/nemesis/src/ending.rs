//! The last phase of a run, in which one healthy core follows the other.

use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use tokio::sync::watch;

use crate::faults::Settings;
use crate::moments::Came;
use crate::{Nemesis, sleep};

/// Share of a run that its last phase takes, if other faults come before.
pub(super) const SHARE: f64 = 0.3;

/// Pause after a fault that could not act. The cluster may need time, or its operator.
const AGAIN: Duration = Duration::from_millis(200);

impl Nemesis {
    /// Injects these faults in turn until the time is over, and each at least once.
    pub(super) async fn end_with(
        &self,
        specs: &[Settings],
        rng: &mut StdRng,
        until: Instant,
        stop: &mut watch::Receiver<bool>,
    ) {
        // An earlier fault may have outlasted the clients.
        if Instant::now() >= until {
            return;
        }

        for (number, spec) in specs.iter().cycle().enumerate() {
            if *stop.borrow() || number >= specs.len() && Instant::now() >= until {
                return;
            }

            let undrawn = (None, Came::default());
            let lasts = spec.fault.least_time;
            if !self.inject(spec, undrawn, lasts, rng, until, stop).await {
                sleep(AGAIN, until, stop).await;
            }
        }
    }
}

//! Performs operator actions on a running cluster.

mod members;
mod perform;
mod refusals;
mod repairs;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::Semaphore;

use crate::deployment::actions::Scope;
use records::node::NodeId;

pub use members::tend;

/// Highest number of changes of members that run at the same time.
const AT_ONCE: usize = 4;

/// What the actions of a run have left to do.
pub(crate) struct Pending {
    /// Notified when the run is told to stop.
    stopped: tokio::sync::Notify,
    nodes: Mutex<BTreeMap<NodeId, members::Standing>>,
    /// One permit for each change of members that may begin.
    changes: Arc<Semaphore>,
    /// Actions whose undo has not succeeded yet.
    undos: Mutex<Vec<(String, Scope)>>,
    /// Time that each action took when it last succeeded.
    lengths: Arc<Mutex<BTreeMap<String, Duration>>>,
    /// Name of the action that began last.
    latest: Mutex<String>,
    /// Last failure of each action whose last call has failed.
    failures: Arc<Mutex<BTreeMap<String, String>>>,
    refusals: Mutex<refusals::Refusals>,
    repairs: Arc<Mutex<repairs::Repairs>>,
}

impl Default for Pending {
    fn default() -> Pending {
        Pending {
            stopped: Default::default(),
            nodes: Mutex::default(),
            changes: Arc::new(Semaphore::new(AT_ONCE)),
            undos: Mutex::default(),
            lengths: Arc::default(),
            latest: Mutex::default(),
            failures: Arc::default(),
            refusals: Mutex::default(),
            repairs: Arc::default(),
        }
    }
}

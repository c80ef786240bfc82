//! The tracer's state of one failpoint.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{Receiver, TryRecvError};

use nix::unistd::Pid;

use crate::failpoint::breakpoints::Place;
use crate::failpoint::process::Process;
use crate::failpoint::{ByName, Order, Progress, Scope};

/// Dropping it tells the failpoint that it has ended.
pub(in crate::failpoint) struct Armed {
    pub(super) scope: Scope,
    pub(super) holds: ByName,
    orders: Receiver<Order>,
    pub(super) progress: Arc<Progress>,
    /// Keepers, and whether all threads below them are traced.
    pub(super) keepers: BTreeMap<u32, bool>,
    /// Number of living processes with each title that have many breakpoints.
    pub(super) titles: BTreeMap<String, usize>,
    /// Places of the functions that were reported. A system call has none.
    pub(super) reported: BTreeMap<String, BTreeSet<Place>>,
    /// Places that wait for their second breakpoint.
    pub(super) again: Vec<Place>,
    pub(super) held: Option<Pid>,
}

impl Armed {
    pub(in crate::failpoint) fn new(
        scope: Scope,
        holds: ByName,
        orders: Receiver<Order>,
        progress: Arc<Progress>,
    ) -> Armed {
        Armed {
            scope,
            holds,
            orders,
            progress,
            keepers: BTreeMap::new(),
            titles: BTreeMap::new(),
            reported: BTreeMap::new(),
            again: Vec::new(),
            held: None,
        }
    }

    /// Takes all new orders. Returns false if the failpoint must end.
    pub(super) fn obeys(&mut self) -> bool {
        loop {
            match self.orders.try_recv() {
                Ok(Order::Follow(keeper)) => _ = self.keepers.entry(keeper).or_default(),
                Ok(Order::Again(name)) => {
                    let places = self.reported.remove(&name);
                    self.again.extend(places.into_iter().flatten());
                }
                Ok(Order::End) | Err(TryRecvError::Disconnected) => return false,
                Err(TryRecvError::Empty) => return self.progress.error.get().is_none(),
            }
        }
    }

    /// Returns true if all threads that it follows are traced.
    pub(super) fn is_whole(&self) -> bool {
        !self.keepers.is_empty() && self.keepers.values().all(|is_whole| *is_whole)
    }

    pub(super) fn follows(&self, process: &Process) -> bool {
        process.may_be_traced
            && (process.tree).is_none_or(|tree| self.keepers.contains_key(&tree.keeper))
    }
}

impl Drop for Armed {
    fn drop(&mut self) {
        self.progress.has_ended.store(true, Relaxed);
    }
}

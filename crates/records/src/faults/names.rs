//! Decides whether a name means a user's action or a fault of Ordeal. A new fault must not break a file that had its name first.

use std::collections::BTreeSet;
use std::sync::Mutex;

use stdx::sync::lock;

/// The names that Ordeal had before any file could have an action. Never add one.
const RESERVED: &str = "bandwidth bit-flip bit-rot client-partition clock-rate clock-skew clock-strobe corrupt crash-point \
    disk-error disk-full disk-slow disk-stall duplicate evict fd-exhaustion flaky fsync-lies half-open \
    handover hold kill latency link-scenario loss membership memory messages partition pause power-loss \
    reorder reset rolling-restart scenario slow-cpu swizzle sync-error term wipe all none swarm upgrade";

/// The actions of the systems that this process has read. Plans and records know a fault only by its name, and most of
/// their readers have no system at hand.
static CLAIMED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

/// Returns true if no action may have this name.
pub fn is_reserved(name: &str) -> bool {
    RESERVED.split(' ').any(|reserved| reserved == name)
}

/// Lets these actions hide the faults of their names.
pub fn claim<'a>(actions: impl Iterator<Item = &'a String>) {
    lock(&CLAIMED).extend(actions.filter(|name| !is_reserved(name)).cloned());
}

/// Returns true if the name means an action.
pub fn is_claimed(name: &str) -> bool {
    lock(&CLAIMED).contains(name)
}

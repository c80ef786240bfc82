//! The white-box judge checks what the nodes did against the invariants V01 to V31. The nodes leave
//! evidence of what they wrote, synced, sent, received, committed and applied.
//!
//! The evidence of a node is a stream of [`Event`]s in the node's own order. The streams are merged
//! by harness time, or in the order of a simulator. [`Judge::observe`] takes one event at a time.
//! Each [`Violation`] contains the places that prove it. The judge shares no code with the nodes:
//! [`lines`] is a separate reader of a documented format.
//!
//! The following is normal, and no violation:
//!
//! - restarts
//! - evidence that ends anywhere, or with an incomplete line
//! - after a kill, entries that were never synced and are gone, or are still there
//!
//! A node passes each event to the operating system before the action that the event announces.
//! SIGKILL can come between the two, and also between a sync and its event. Then both outcomes are
//! possible, and the next `boot` shows which one is true.

mod compact;
pub mod event;
mod facts;
mod finding;
mod judge;
pub mod lines;
mod members;
mod names;
mod rules;
mod sometimes;
mod table;
#[cfg(test)]
mod tests;

pub use crate::whitebox::event::{
    Applied, Boot, Event, File, Id, Message, Node, Record, Replication, Role, Run,
};
pub use crate::whitebox::finding::{Invariant, Place, Violation};
pub use crate::whitebox::judge::{Judge, Judgement};
pub use crate::whitebox::members::Members;
pub use crate::whitebox::sometimes::{Coverage, Sometimes};

//! Histories: the recorded events, and the operations that they form.

pub mod cell;
mod columns;
pub(crate) mod compaction;
mod event;
mod folder;
mod format;
mod formats;
mod initial;
mod input;
pub mod jsonl;
mod narrow;
mod operation;
mod reading;
mod rules;
mod scan;
mod sparse;
mod texts;
mod values;

pub use crate::history::cell::{Cell, Datum};
pub use crate::history::columns::Columns;
pub use crate::history::event::{Event, Kind, MISMATCH, Process};
pub use crate::history::format::Format;
pub use crate::history::operation::{History, Malformed, Operation, Outcome, Recorder};
pub use crate::history::reading::{Reading, open, read};
pub use crate::history::rules::Order;
pub use crate::history::scan::Scan;

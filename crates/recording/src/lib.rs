//! Records the calls of disks, and builds the files that a crash would have left.
//!
//! ```text
//! Recorder ─► Recording ─► Timeline ─► Choice ─► State ─► Workspace ─► a copy starts on the files
//!                           (points)               ▲                        │ fails
//!                                                  └────── find_cause ◄─────┘
//! ```
//!
//! The crate `disk-model` decides what a power loss can discard. Only [`Recorder`] and [`Workspace`] write files. All other types are pure functions of a recording.
//!
//! | module | what it holds |
//! |---|---|
//! | `event`, `recorder`, `store`, `allocation`, `first_files` | the events of all disks and clients in one order, their data, and the files from before the recording |
//! | `content`, `model`, `timeline` | replay a recording: the files at each position, and the changes that a power loss can still undo |
//! | `state`, `choice` | a crash state, the kinds of crash points, and the order in which states are tested |
//! | `workspace` | the directories of the copies, which go from one state to the next by their differences |
//! | `program` | for `ordeal crash`: printed lines as acknowledgements, the scratch files of a check, and wrecked states |
//! | `cause`, `calls` | the search for the cause of a failed state, and its last calls |
//!
//! The crate starts no process, so its tests need no cluster.

mod allocation;
mod attributes;
mod calls;
mod cause;
mod choice;
mod content;
mod event;
mod first_files;
mod maps;
mod model;
mod program;
mod recorder;
mod state;
mod store;
#[cfg(test)]
mod tests;
mod timeline;
mod workspace;

pub use attributes::Attributes;
pub use calls::{Description, Operations};
pub use cause::{Retest, find_cause};
pub use choice::{Candidate, Choice, Coverage, Outcome, Rules, Spares, Survivors, Turn, Wanted};
pub use content::Source;
pub use event::{
    Answer, Change, DiskEvent, FileId, FileKind, Mark, Name, Position, Reply, SyncCall,
    SyncOutcome, Watched,
};
pub use program::{Acknowledgements, Printing};
pub use recorder::{DiskRecorder, End, Limits, Piece, Recorder, Recording, Writer};
pub use state::{Crashed, State};
pub use timeline::{Cut, Timeline};
pub use workspace::Workspace;

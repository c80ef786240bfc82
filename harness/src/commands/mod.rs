//! Command line of the harness and its subcommands.

pub mod args;
mod artifacts;
pub mod bench;
pub mod campaign;
pub mod check;
pub mod check_system;
pub mod ci;
pub mod completions;
pub mod demo;
pub mod dispatch;
pub mod doctor;
pub mod fault_table;
pub mod list;
pub mod merge;
pub mod modes;
pub mod morning;
mod one_finding;
pub mod recall;
mod redraw;
pub mod repeat;
mod schedules;
pub mod shrink;
pub mod stored_runs;
mod stored_secrets;
pub mod swarm;
mod swarm_progress;
pub mod tour;
pub mod verify;

mod compare;
mod prune;
mod serve;

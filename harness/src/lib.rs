//! The phases of a run, series of runs, and the command line.
//!
//! The product is the `harness` command. The modules are private, so that the compiler reports dead code.
//!
//! A module imports only from the modules above it in this table. `harness/tests/tidy/order.rs` enforces that order, so add
//! each new module there.
//!
//! | module | what it holds |
//! |---|---|
//! | `http_server`, `signals` | pages for a browser on this machine, and the signals that end the harness |
//! | `run` | one run, phase by phase |
//! | `scheduler` | parallel runs in separate processes, within time and memory limits |
//! | `series` | the one loop for many runs. Swarms, campaigns, `--repeat`, directories of schedules, `table`, `recall` and `shrink` are its sources of plans |
//! | `commands` | the command line and its subcommands |
//!
//! | in `run` | what it does |
//! |---|---|
//! | `phases` | the phases of a run, each with the record of what it has seen |
//! | `calls` | runs the user's own commands and checks |
//! | `old_data` | loads, verifies, changes and reads old keys, outside the history |
//! | `copies` | examines the clusters that start on backups and crash states |
//! | `program` | the run of `ordeal crash`, with the workers that test its states in parallel |
//! | `copies/crash_states` | shared with `program`: `tally` counts the states, and `triage` decides about the failed ones |
//!
//! # Design
//!
//! - **Clients have a thread of their own.** An operation then wakes no second thread, and a slow fault delays no event of the history.
//! - **`run/outcome.rs` decides whether an operation ends as `ok`, `fail` or `info`.** Clients of the built-in store retry writes if they
//!   use a session. For those writes, `crates/clients/src/node/session.rs` first decides whether an earlier attempt may have taken
//!   effect. For a call of the user's own command, `run/calls/call.rs` decides.
//! - **`series` changes no verdict.** It notes facts in the run's record, and `Record::verdict` derives the night's view from them: a
//!   run that was cut short is unknown unless it has failed.
//! - **Coverage belongs to a series, not to a run.** Its runs note each hit in one shared directory, so a killed run counts, and a
//!   reached function gets no further breakpoint. `series/coverage.rs` reads that directory each second, and the next record takes the
//!   news into the journal.
//! - **`ordeal crash` is an ordinary plan.** Its commands stand in the plan where others have the path of a system file (`CrashCommand`),
//!   and its results have the form of a cluster's copies, so the verdict and the reports are shared. But it starts no node, because a
//!   cluster for each state would cost many times as much as a short check.

mod commands;
mod http_server;
mod run;
mod scheduler;
mod series;
mod signals;

#[doc(hidden)]
pub mod for_tests;

pub use cluster::os::build::Carried;
pub use cluster::os::servers::SCRIPT as INSTALL_SCRIPT;
pub use commands::dispatch::main;

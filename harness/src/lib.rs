//! The phases of a run, series of runs, and the command line.
//!
//! The product is the `harness` command. The modules are private, so that the compiler reports dead code.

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

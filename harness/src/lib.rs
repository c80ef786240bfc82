//! The harness starts a cluster, injects faults while clients work, records the history, checks
//! it and reports the result.
//!
//! The product is the `harness` command. This library exists so that each module can be tested
//! and documented on its own.

pub mod accounts;
pub mod checks;
pub mod cluster;
pub mod commands;
pub mod databases;
pub mod failures;
pub mod findings;
pub mod metrics;
pub mod nemesis;
pub mod network;
pub mod os;
pub mod report;
pub mod run;
pub mod scheduler;
pub mod series;
pub mod store;
pub mod util;

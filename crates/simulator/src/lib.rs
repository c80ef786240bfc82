//! Deterministic simulator for the database under test. It runs the real replicas, logs and state
//! machines on simulated time, networks and disks, and checks everything they do.
//!
//! A seed always gives the same run, bit for bit. So no code here may depend on the order of a hash
//! map, on threads or on a real clock.

pub mod client;
pub mod coverage;
pub mod disk;
mod drill;
mod duties;
pub mod evidence;
pub mod inflict;
pub mod injection;
pub mod introduction;
pub mod log;
pub mod network;
pub mod oracle;
pub mod process;
pub mod rng;
pub mod run;
pub mod scenario;
pub mod settings;
pub mod shrink;
pub mod swarm;
pub mod workload;
pub mod world;

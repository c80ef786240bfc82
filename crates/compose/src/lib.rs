//! Reads a Compose file into its services, as `docker compose -f FILE config` resolves it.
//!
//! Each key is understood, listed in [`Project::ignored`] or [`Project::unapplied`], or refused with its line. The crate
//! starts no program.

mod env_file;
mod extends;
mod ignored;
mod model;
mod mounts;
mod project;
mod runtime;
mod service;
mod source;
mod variables;
mod words;
mod yaml;

pub use model::{
    Build, Condition, Health, Hook, Lines, Mount, Project, Restart, Service, Storage, Ulimit,
    Unapplied,
};
pub use project::read;
pub use source::{Error, Place};
pub use variables::Variables;

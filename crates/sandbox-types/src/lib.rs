//! Plain data that the sandbox and the HTTP proxy produce, and that a run's files store.
//!
//! With these types in a crate of their own, the readers of those files need no dependency on code that starts processes.

pub mod coverage;
pub mod disk;
pub mod http;
pub mod links;
pub mod stacks;

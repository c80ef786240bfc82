//! Helpers that do not depend on clusters.

pub mod build;
pub mod clock;
pub mod closest;
pub mod counts;
pub mod debug_log;
pub(crate) mod digest;
pub mod excerpt;
pub mod exit;
pub mod headers;
pub mod histogram;
pub mod http_server;
pub mod markdown;
pub mod median;
pub mod panics;
pub mod pattern;
pub mod program;
pub mod secrets;
pub mod servers;
pub mod signals;
pub(crate) mod spelling;
pub mod stdout;
pub(crate) mod system_name;
pub mod terminal;
pub mod time;
pub mod values;
pub mod whole_lines;

pub use sandbox::util::{files, sync, temporary, word};

//! Labels of the facts about the machine and the build that a run stores.

/// Label of the time when the run ended.
pub const FINISHED: &str = "finished (UTC)";

/// Label of the name and the release of the kernel.
pub const KERNEL: &str = "kernel";

/// Label of the build under test.
pub const BUILD: &str = "build under test";

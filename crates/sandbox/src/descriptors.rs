//! Limits on the harness's own file descriptors. Each client and each link needs some. Without free
//! descriptors connections fail, and a node looks as if it were down.

use std::sync::OnceLock;

use nix::errno::Errno;
use nix::sys::resource::{Resource, getrlimit, setrlimit};

/// The soft and hard limit at the start of the harness. `None` if they could not be read.
static FOUND: OnceLock<Option<(u64, u64)>> = OnceLock::new();

/// Raises the soft limit of this process to the hard limit. Most systems start programs with a soft
/// limit of 1024, for compatibility with old programs.
pub fn raise_limit() {
    FOUND.get_or_init(|| {
        let limits = getrlimit(Resource::RLIMIT_NOFILE).ok()?;
        // If the kernel refuses, the limit stays as it is. `none_left` reports when it is too low.
        let _ = setrlimit(Resource::RLIMIT_NOFILE, limits.1, limits.1);
        Some(limits)
    });
}

/// Returns the soft and hard limit for programs under test. These are the user's limits, not the
/// raised ones.
pub fn original_limits() -> Option<(u64, u64)> {
    *FOUND.get()?
}

/// Returns true if this process cannot open another file now. It costs two system calls.
pub fn none_left() -> bool {
    match nix::unistd::dup(std::io::stderr()) {
        Ok(_closed_at_once) => false,
        Err(error) => matches!(error, Errno::EMFILE | Errno::ENFILE),
    }
}

/// Returns the current soft limit.
pub fn limit() -> u64 {
    getrlimit(Resource::RLIMIT_NOFILE).map_or(0, |(soft, _)| soft)
}

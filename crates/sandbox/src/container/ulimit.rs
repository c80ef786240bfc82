//! Limits of a container's resources, by Docker's names.

use std::io;

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use serde::{Deserialize, Serialize};

const RESOURCES: [(&str, Resource); 15] = [
    ("core", Resource::RLIMIT_CORE),
    ("cpu", Resource::RLIMIT_CPU),
    ("data", Resource::RLIMIT_DATA),
    ("fsize", Resource::RLIMIT_FSIZE),
    ("locks", Resource::RLIMIT_LOCKS),
    ("memlock", Resource::RLIMIT_MEMLOCK),
    ("msgqueue", Resource::RLIMIT_MSGQUEUE),
    ("nice", Resource::RLIMIT_NICE),
    ("nofile", Resource::RLIMIT_NOFILE),
    ("nproc", Resource::RLIMIT_NPROC),
    ("rss", Resource::RLIMIT_RSS),
    ("rtprio", Resource::RLIMIT_RTPRIO),
    ("rttime", Resource::RLIMIT_RTTIME),
    ("sigpending", Resource::RLIMIT_SIGPENDING),
    ("stack", Resource::RLIMIT_STACK),
];

/// Limit of one resource, in the units of setrlimit(2). `u64::MAX` is no limit.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Ulimit {
    /// One of [`Ulimit::names`].
    pub name: String,
    /// The limit that the kernel enforces.
    pub soft: u64,
    /// The highest value to which a program may raise it.
    pub hard: u64,
}

impl Ulimit {
    /// Returns the names of all resources.
    pub fn names() -> [&'static str; RESOURCES.len()] {
        RESOURCES.map(|(name, _)| name)
    }

    /// Returns this process's hard limit, if it is lower and cannot be raised.
    pub fn ceiling(&self) -> Option<u64> {
        let resource = self.resource().ok()?;
        let (soft, hard) = getrlimit(resource)
            .ok()
            .filter(|(_, hard)| *hard < self.hard)?;
        let tried =
            setrlimit(resource, soft, self.hard).and_then(|()| setrlimit(resource, soft, hard));
        tried.is_err().then_some(hard)
    }

    fn resource(&self) -> io::Result<Resource> {
        let found = RESOURCES.iter().find(|(name, _)| *name == self.name);
        Ok(found.ok_or(io::ErrorKind::InvalidInput)?.1)
    }
}

/// Sets the limits of this process.
pub(super) fn apply(limits: &[Ulimit]) -> io::Result<()> {
    // Images count on Docker's limit of open files, which is far above that of a login.
    if limits.iter().all(|limit| limit.name != "nofile") {
        let files = getrlimit(Resource::RLIMIT_NOFILE)?.1.min(1 << 20);
        setrlimit(Resource::RLIMIT_NOFILE, files, files)?;
    }

    for limit in limits {
        setrlimit(limit.resource()?, limit.soft, limit.hard).map_err(|error| {
            io::Error::other(format!("cannot set the limit {}: {error}", limit.name))
        })?;
    }
    Ok(())
}

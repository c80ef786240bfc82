//! The terms in which the table describes faults.

use std::fmt;

/// Property of the database and the machine that a fault needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Capability {
    /// The harness can send signals to the nodes' processes.
    Signals,
    /// The harness can limit the nodes' resources with `prlimit(2)`.
    Limits,
    /// The harness can limit the nodes' memory. The program must not reserve much more memory than
    /// it uses.
    Memory,
    /// The nodes reach each other through links that the harness controls.
    Links,
    /// Clients reach the nodes through proxies of the harness.
    Clients,
    /// The harness knows the format of the messages between nodes. Only `node` has this.
    Frames,
    /// Voters can be added and removed while the cluster runs.
    Membership,
    /// The program is linked dynamically, so it can load the library of the harness. Only `node` has this.
    Preload,
    /// The program refuses damaged files, and the harness knows their format.
    Checksums,
    /// The machine allows a private clock for each node. Any program works with it.
    Clocks,
    /// The harness can make files of a node fail: with the library of [`Capability::Preload`], or with
    /// [`Capability::Disk`].
    Files,
    /// The machine allows a file system of the harness below each node. Any program works on it.
    Disk,
    /// The machine lets the harness trace the nodes. Any program works with it.
    Tracing,
    /// A service has a port that is marked as HTTP.
    Requests,
}

impl fmt::Display for Capability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Capability::Signals => "signals",
            Capability::Limits => "prlimit",
            Capability::Memory => "prlimit, no Go",
            Capability::Links => "links",
            Capability::Clients => "clients' links",
            Capability::Frames => "frames of node",
            Capability::Membership => "changes of voters",
            Capability::Preload => "library in node",
            Capability::Checksums => "files of node",
            Capability::Clocks => "seccomp, ptrace",
            Capability::Files => "library in node, or /dev/fuse",
            Capability::Tracing => "ptrace",
            Capability::Requests => "an HTTP port",
            Capability::Disk => "/dev/fuse",
        })
    }
}

/// The effect of a fault on the writes that a node has not synced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Power {
    /// They stay.
    Kept,
    /// They are lost if a kill means a power loss.
    AsKill,
    /// They are always lost, on a disk of the harness.
    Lost,
}

/// Sign of a fault in the status of a node. The report plots it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reported {
    /// The offset of its wall clock.
    ClockOffset,
    /// That its disk is full.
    FullDisk,
}

/// Family of faults that affect the cluster in a similar way. It determines their colour.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Family {
    /// Links carry no messages.
    Cut,
    /// Links delay, repeat, reorder, damage or lose messages.
    Disturbed,
    /// Processes end.
    Down,
    /// Processes are paused or slowed down.
    Halted,
    /// Clocks show the wrong time or run at the wrong speed.
    Clock,
    /// A resource fails or runs out, such as disk or memory.
    Resource,
    /// The set of voting nodes changes.
    Members,
    /// Any other fault.
    Other,
}

/// Pattern that tells the faults of a family apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hatch {
    Plain,
    Rising,
    Falling,
    Upright,
    Level,
    Crossed,
    Grid,
    Tees,
    Dots,
    Double,
    Zigzag,
    Boxes,
}
